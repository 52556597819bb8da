//! The layers inside the guard, and the walls between its files.

use std::collections::{BTreeMap, BTreeSet};

use crate::assert_none;
use crate::boundaries::{assert_no_cycle_in, code_in, names, uses_of_modules};
use crate::source::find_forbidden_words;

const GUARD: &str = "raft-actor/src/state_machine/parts/guard";
const MODULE: &str = "crate::state_machine::parts::guard";

const DECISIONS: &str = "loss_decision recorded replay_decision replay_refusal rules start_decision";
const TOOLS: &str = "any_state command_comparison development job_keys machine messages nested_actors recent_digests setup survey \
    unstable_digest";
const RECORD: &str = "record record_writer";
const PARTS: &str = "checks command_digests comparison inherited_log lost_fields repair skipped_fields";
const STORED_STATES: &str = "at_stop first_state";
/// From the bottom to the top.
const LAYERS: [&str; 8] = [DECISIONS, TOOLS, RECORD, PARTS, STORED_STATES, "replay", "state_guard", "link"];

/// The types whose fields change while a member runs.
const OWNERS: &str = "StateGuard GuardLink Record RecordFile StopRecord StateRecord InheritedLog RecordWriter Checks LossWatch \
    SkippedFields ForeignCommands RepairGate ReplayCheck ReplayProgress RecentDigests CommandDigests";

/// Returns the file of the guard that a module belongs to. That is empty for `mod.rs`.
fn file_of(module: &str) -> Option<String> {
    let path = module.strip_prefix(MODULE)?;
    Some(names(path).next().unwrap_or_default().to_owned())
}

/// Returns each file of the guard, with the others that it uses.
fn uses_of_files() -> BTreeMap<String, BTreeSet<String>> {
    let mut uses = BTreeMap::<String, BTreeSet<String>>::new();
    for (module, used) in uses_of_modules("raft-actor/src") {
        let Some(own) = file_of(&module) else { continue };
        if !own.is_empty() {
            let others = Vec::from_iter(used.iter().filter_map(|used| file_of(used)).filter(|used| *used != own));
            uses.entry(own).or_default().extend(others);
        }
    }
    assert!(uses["replay"].contains("at_stop"), "the test finds no imports: {uses:?}");
    uses
}

/// `mod.rs` counts as the top, because its re-exports would hide what a file depends on.
fn layer_of(file: &str) -> usize {
    LAYERS.iter().position(|layer| names(layer).any(|name| name == file)).unwrap_or(LAYERS.len())
}

#[test]
fn guard_uses_only_lower_layers() {
    let uses = uses_of_files();
    let mut found = Vec::new();
    for (own, used) in &uses {
        let layer = layer_of(own);
        assert!(layer < LAYERS.len(), "{own} is in no layer of the guard");
        let may_use_own_layer = ![PARTS, STORED_STATES].contains(&LAYERS[layer]);
        for used in used {
            let is_allowed = layer_of(used) < layer || (layer_of(used) == layer && may_use_own_layer);
            if !is_allowed {
                found.push(format!("{own} uses guard::{used}"));
            }
        }
    }
    assert_none(found, "move the shared item down, or let a higher layer pass the value");
    assert_no_cycle_in(uses);
}

/// A method in another file would need the fields of its type, and would hide a dependency from the test of the layers.
#[test]
fn types_of_the_guard_have_their_methods_in_their_own_file() {
    let mut found = Vec::new();
    let mut blocks = 0;
    for (file, code) in code_in(GUARD) {
        for line in code.lines().filter(|line| line.starts_with("impl") && !line.contains(" for ")) {
            // The parameters of the block come before the name of the type.
            let head = if line.starts_with("impl<") {
                line.split_once("> ").expect("the parameters end").1
            } else {
                &line[4..]
            };
            let name = names(head).next().expect("a block names its type");
            let words = Vec::from_iter(names(&code));
            let is_declared_here =
                words.windows(2).any(|pair| ["struct", "enum"].contains(&pair[0]) && pair[1] == name);
            if !is_declared_here {
                found.push(format!("{file}: {line}"));
            }
            blocks += 1;
        }
    }
    assert!(blocks > 0, "the test finds no methods");
    assert_none(found, "move the method to the file of its type, or make it a function that gets what it needs");
}

#[test]
fn state_of_the_guard_is_private_to_its_files() {
    let code: String = code_in(GUARD).into_values().collect();
    let mut found = Vec::new();
    for owner in names(OWNERS) {
        let mut declarations = code.split("struct ").filter(|item| names(item).next() == Some(owner));
        let declaration = declarations.next().unwrap_or_else(|| panic!("the guard has no type {owner}"));
        let fields = declaration.split("\n}").next().unwrap_or_default();
        if names(fields).any(|word| word == "pub") {
            found.push(owner.to_owned());
        }
    }
    assert_none(found, "give these types an operation that says what has happened, instead of a visible field");
}

#[test]
fn record_of_the_guard_has_one_owner() {
    for (word, owner) in [("StateRecord", "record"), ("WriterOwner::new", "record"), ("store_record", "record_writer")]
    {
        let places = find_forbidden_words("raft-actor/src", &[word]);
        let module = [format!("{GUARD}/{owner}.rs"), format!("{GUARD}/{owner}/")];
        let (inside, mut outside): (Vec<_>, Vec<_>) =
            places.into_iter().partition(|place| module.iter().any(|path| place.starts_with(path)));
        assert!(!inside.is_empty(), "{owner}.rs does not use {word}: was it renamed?");
        outside.retain(|place| !place.contains("fn store_record"));
        assert_none(outside, "add an operation to `Record` instead");
    }
}

#[test]
fn decisions_of_the_guard_and_of_a_start_are_pure() {
    let effects = [
        "tracing",
        "crate::log",
        "Clock",
        "Mutex",
        "actix",
        "tokio",
        "do_send",
        "SnapshotStore",
        "std::io",
        "Record",
        "RecordFile",
        "StateGuard",
    ];
    let mut found = find_forbidden_words(GUARD, &effects);
    found.retain(|place| names(DECISIONS).any(|file| place.starts_with(&format!("{GUARD}/{file}.rs"))));
    let of_host = find_forbidden_words("raft-actor/src/host", &effects);
    found.extend(of_host.into_iter().filter(|place| place.starts_with("raft-actor/src/host/start_decision.rs")));
    assert_none(found, "pass the fact in, and return what has to happen");
}
