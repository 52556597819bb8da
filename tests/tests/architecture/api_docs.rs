//! Checks that the API documentation has the whole manual, and that the manual's programs are tested and exemplary.

use crate::assert_none;
use crate::documents::link_definition;
use crate::source::{SourceFile, files, read, sources};

fn pages_for_programmers() -> impl Iterator<Item = SourceFile> {
    let readme = SourceFile { path: "README.md".into(), text: read("README.md") };
    ["docs/tutorial", "docs/guide", "docs/reference"].into_iter().flat_map(|at| files(at, ".md")).chain([readme])
}

fn rust_blocks(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").skip(1).step_by(2).filter(|block| block.starts_with("rust"))
}

#[test]
fn every_page_has_a_module() {
    let modules = read("raft-actor/src/manual/mod.rs");
    // The only page directly in `docs` is the table of contents.
    let lines = files("docs", ".md").into_iter().filter(|page| page.path.matches('/').count() > 1).map(|page| {
        let path = page.path.trim_start_matches("docs/");
        let name = path.trim_end_matches(".md").trim_end_matches("/README").rsplit('/').next().expect("a name");
        format!("page!({}, \"{path}\");", name.to_lowercase())
    });
    assert_none(lines.filter(|line| !modules.contains(line)).collect(), "add these to raft-actor/src/manual/mod.rs");
}

#[test]
fn front_page_replaces_every_link_of_the_page_on_apis() {
    let page = read("docs/guide/WHICH_API.md");
    let front_page = read("raft-actor/src/lib.rs");
    assert!(!page.contains("]("), "the front page cannot replace an inline link");
    let lines = page.lines().filter_map(link_definition).map(|(label, _)| format!("//! [{label}]: "));
    assert_none(lines.filter(|line| !front_page.contains(line)).collect(), "define these in raft-actor/src/lib.rs");
}

#[test]
fn every_program_of_the_manual_is_one_doctest() {
    let roots: String = files("", "lib.rs").into_iter().map(|root| root.text).collect();
    let pages = pages_for_programmers().filter(|page| !page.path.starts_with("docs/tutorial"));
    for page in pages.filter(|page| rust_blocks(&page.text).next().is_some()) {
        assert!(!page.text.contains("```rust,ignore"), "{} has a program that is not compiled", page.path);
        let inclusions = roots.matches(&format!("../{}\")]", page.path)).count();
        assert_eq!(inclusions, 1, "exactly one lib.rs must include {} under cfg(doctest)", page.path);
    }
}

/// The program of the tutorial has several files, so it cannot be a doctest.
#[test]
fn every_page_of_the_tutorial_is_followed_by_a_test() {
    let test = read("raft-examples/tests/processes/tutorial/mod.rs");
    let paths = files("docs/tutorial", ".md").into_iter().map(|page| page.path);
    assert_none(paths.filter(|path| !test.contains(path)).collect(), "add these to the test of the tutorial");
}

#[test]
fn contents_list_every_page_for_users() {
    let contents = read("docs/README.md");
    let folders = ["docs/tutorial", "docs/guide", "docs/operate", "docs/deploy", "docs/reference"];
    let paths = folders.into_iter().flat_map(|folder| files(folder, ".md")).map(|page| page.path);
    let missing = paths.filter(|path| !contents.contains(&format!("]({})", path.trim_start_matches("docs/"))));
    assert_none(missing.collect(), "add these to docs/README.md");
}

#[test]
fn examples_and_manual_need_only_the_prelude() {
    let programs = pages_for_programmers().map(|page| SourceFile { text: rust_blocks(&page.text).collect(), ..page });
    let mut found = Vec::new();
    for program in programs.chain(sources("raft-examples/examples")) {
        let paths = program.text.lines().filter(|line| line.contains("raft_actor::"));
        let allowed = [
            "    raft_actor::state_machine::assert_survives_snapshot(",
            "    let billing: Billing = raft_actor::backup::load(",
            "use raft_actor::prelude::*;",
            "use raft_actor::messages::{HandlesCommand, HandlesQuery};",
            "use raft_actor::migrations::",
            "use raft_actor::nested::",
        ];
        let others = paths.filter(|line| !allowed.iter().any(|start| line.starts_with(start)));
        found.extend(others.map(|line| format!("{}: {line}", program.path)));
    }
    assert_none(found, "use the prelude, and add to it what is missing");
}
