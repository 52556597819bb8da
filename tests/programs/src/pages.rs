//! Compiles the Rust blocks of the pages, and checks that each frozen file changes only by an upgrade step.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

// The harness does not collect the tests inside a block, so the compiler checks their types and generates no code for them.
#[rustfmt::skip]
const _: () = {
    #[path = "../frozen/pages/actors.rs"] mod actors;
    #[path = "../frozen/pages/clients.rs"] mod clients;
    #[path = "../frozen/pages/compatibility_1.rs"] mod compatibility_1;
    #[path = "../frozen/pages/compatibility_2.rs"] mod compatibility_2;
    #[path = "../frozen/pages/databases_1.rs"] mod databases_1;
    #[path = "../frozen/pages/databases_2.rs"] mod databases_2;
    #[path = "../frozen/pages/databases_3.rs"] mod databases_3;
    #[path = "../frozen/pages/embedding.rs"] mod embedding;
    #[path = "../frozen/pages/entities.rs"] mod entities;
    #[path = "../frozen/pages/events.rs"] mod events;
    #[path = "../frozen/pages/examples_readme.rs"] mod examples_readme;
    #[path = "../frozen/pages/from_postgres_1.rs"] mod from_postgres_1;
    #[path = "../frozen/pages/from_postgres_2.rs"] mod from_postgres_2;
    #[path = "../frozen/pages/groups.rs"] mod groups;
    #[path = "../frozen/pages/outside.rs"] mod outside;
    #[path = "../frozen/pages/readme.rs"] mod readme;
    #[path = "../frozen/pages/server_front_page.rs"] mod server_front_page;
    #[path = "../frozen/pages/services.rs"] mod services;
    #[path = "../frozen/pages/several_actors.rs"] mod several_actors;
    #[path = "../frozen/pages/simulation.rs"] mod simulation;
};

const CHECKSUMS: &str = include_str!("../checksums.txt");

fn in_package(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn listed_lines() -> impl Iterator<Item = Vec<&'static str>> {
    CHECKSUMS.lines().filter(|line| !line.starts_with('#')).map(|line| line.splitn(4, ' ').collect())
}

fn rust_files(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| rust_files(entry.expect("it is listed").path())).collect(),
        Err(_) if path.extension().is_some_and(|ending| ending == "rs") => vec![path],
        Err(_) => Vec::new(),
    }
}

#[test]
fn frozen_file_changes_only_by_an_upgrade_step() {
    let changelog = fs::read_to_string(in_package("../../CHANGELOG.md")).expect("it is there");
    let sections = changelog.split("\n#").filter(|section| section.starts_with("## Upgrading to "));
    let steps = Vec::from_iter(sections.flat_map(str::split_whitespace)).join(" ");
    for line in listed_lines() {
        let (path, expected) = match line[..] {
            [path, released] => (path, released),
            [path, _released, changed, step] => {
                assert!(!step.is_empty() && steps.contains(step), "{path}: no upgrade step says \"{step}\"");
                (path, changed)
            }
            _ => panic!("a line has a path and a checksum, and after a change also a checksum and a step: {line:?}"),
        };
        let found = format!("{:08x}", crc32fast::hash(&fs::read(in_package("frozen").join(path)).expect(path)));
        assert_eq!(
            found, expected,
            "{path} has changed. Add {found} and the upgrade step to its line in checksums.txt"
        );
    }
}

#[test]
fn every_frozen_file_has_a_checksum() {
    let listed = BTreeSet::from_iter(listed_lines().map(|line| in_package("frozen").join(line[0])));
    assert_eq!(BTreeSet::from_iter(rust_files(in_package("frozen"))), listed);
}
