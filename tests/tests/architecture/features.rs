//! The Cargo features of the released packages, which programs name in their manifests.

use crate::assert_none;
use crate::source::{find_forbidden_words, manifest_keys, read};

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

#[test]
fn server_has_entities_without_any_feature() {
    let why = "programs of 0.1.2 use Server::entities with default-features = false";
    assert_none(find_forbidden_words("raft-actor/server/src", &["cfg(feature = \"entities\")"]), why);
    let manifest = read("raft-actor/server/Cargo.toml");
    let dependency = manifest.lines().find(|line| line.starts_with("raft-actor-entities"));
    assert!(dependency.is_some_and(|line| !line.contains("optional")), "{why}");
}
