//! The Cargo features of the released packages, which programs name in their manifests.

use crate::assert_none;
use crate::source::{manifest_keys, read};
use crate::tiers::cargo_tree;

/// For each package, the features that a release had.
const RELEASED: [(&str, &str); 9] = [
    ("raft-actor", "actix-web explore operator-client sim"),
    ("raft-actor/core", "explore"),
    ("raft-actor/ctl", "tls"),
    ("raft-actor/entities", "actix-web sim"),
    ("raft-actor/server", "entities operator-client tls tower"),
    ("raft-examples", "bench etcd openraft redb sqlite tls"),
    ("raft-examples/bench", "etcd openraft sqlite tls"),
    ("raft-examples/kv", "tls"),
    ("raft-transport", "sim tls"),
];

#[test]
fn released_features_can_still_be_named() {
    let mut lost = Vec::new();
    for (package, released) in RELEASED {
        let features = manifest_keys(&format!("{package}/Cargo.toml"), "features");
        let missing = released.split(' ').filter(|name| !features.iter().any(|feature| feature == name));
        lost.extend(missing.map(|name| format!("{package}: {name}")));
    }
    assert_none(lost, "Cargo refuses a manifest that names an unknown feature");
}

/// Returns whether a program that selects a package and its features in this way compiles the entities.
fn compiles_entities(selection: &str) -> bool {
    let packages = cargo_tree(&format!("--edges=normal --package {selection}"));
    packages.iter().any(|package| package.starts_with("raft-actor-entities "))
}

#[test]
fn server_has_entities_without_any_feature() {
    let why = "programs of 0.1.2 use Server::entities with default-features = false";
    assert!(compiles_entities("raft-actor-server --no-default-features"), "{why}");
}

#[test]
fn first_programs_do_not_compile_entities() {
    assert!(!compiles_entities("raft-actor-server-core"));
    for page in ["README.md", "docs/tutorial/FIRST_ACTOR.md"] {
        assert!(read(page).contains("package = \"raft-actor-server-core\""), "{page}");
    }
}

#[test]
fn server_passes_its_features_on_to_its_core() {
    let manifest = read("raft-actor/server/Cargo.toml");
    let mut features = manifest_keys("raft-actor/server-core/Cargo.toml", "features");
    features.retain(|name| name != "default" && name != "entities");
    features.retain(|name| !manifest.contains(&format!("{name} = [\"raft-actor-server-core/{name}\"]")));
    assert_none(features, "add these to raft-actor/server/Cargo.toml");
}
