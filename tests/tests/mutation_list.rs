//! The mutations in the list match the current code. `raft-mutants --help` explains their purpose.

use std::collections::{BTreeMap, BTreeSet};

use raft_tests::mutants::{disabled_self_checks, mutations, workspace};

#[test]
fn every_mutation_still_applies_exactly_once() {
    let workspace = workspace();
    let beside = disabled_self_checks(&workspace).expect("it can be read");
    let mut misfits = Vec::new();
    for mutation in mutations(&workspace).expect("the list can be read") {
        let mut texts = BTreeMap::new();
        for each in beside.iter().chain([&mutation]) {
            if let Err(misfit) = each.apply(|file| std::fs::read_to_string(workspace.join(file)), &mut texts) {
                misfits.push(format!("{}: {misfit}", each.name));
            }
        }
    }
    assert!(misfits.is_empty(), "the code has changed, so these must be adapted:\n{}", misfits.join("\n"));
}

#[test]
fn every_mutation_has_unique_name_and_description() {
    let list = mutations(&workspace()).expect("the list can be read");
    assert!(list.len() >= 25, "{} mutations", list.len());
    let names: BTreeSet<&str> = list.iter().map(|mutation| mutation.name.as_str()).collect();
    assert_eq!(names.len(), list.len());
    for mutation in &list {
        assert!(mutation.breaks.ends_with('.') && !mutation.replacements.is_empty(), "{}", mutation.name);
    }
}

#[test]
fn named_scopes_exist() {
    let list = mutations(&workspace()).expect("the list can be read");
    let named: Vec<&String> = list.iter().filter_map(|mutation| mutation.scope.as_ref()).collect();
    assert!(named.len() >= 45, "the explorer has to find at least 45 mutations, not {}", named.len());
    for name in named {
        assert!(raft_explorer::scopes().iter().any(|scope| scope.name == name), "no scope is called {name}");
    }
}

#[test]
fn mutations_change_product_code_not_checkers() {
    for mutation in mutations(&workspace()).expect("the list can be read") {
        for file in mutation.replacements.iter().map(|replacement| &replacement.file) {
            let judges = ["/sim_disk/", "/simulator/", "/tests"].iter().any(|part| file.contains(part));
            let is_ours = (file.starts_with("raft-actor/") || file.starts_with("raft-transport/")) && !judges;
            assert!(is_ours, "{} changes {file}", mutation.name);
        }
    }
}
