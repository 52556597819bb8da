//! What the Cargo features make a program compile.

use crate::tiers::cargo_tree;

/// Returns whether a program that selects a package and its features in this way compiles the entities.
fn compiles_entities(selection: &str) -> bool {
    let packages = cargo_tree(&format!("--edges=normal --package {selection}"));
    packages.iter().any(|package| package.starts_with("raft-actor-entities "))
}

#[test]
fn server_compiles_entities_only_on_request() {
    assert!(!compiles_entities("raft-actor-server"));
    assert!(compiles_entities("raft-actor-server --features entities"));
}
