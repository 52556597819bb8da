//! The rules of earlier revisions live in one module of their package.

use crate::assert_none;
use crate::source::find_forbidden_words;

#[test]
fn collections_sessions_and_sql_compare_no_revisions() {
    let mut found = find_forbidden_words("raft-actor/src", &["revision::"]);
    let parts = ["collections", "messages", "state_machine/parts/sessions"];
    found.retain(|place| parts.iter().any(|part| place.starts_with(&format!("raft-actor/src/{part}"))));
    found.extend(find_forbidden_words("raft-actor/sqlite/src", &["< revision::", ">= revision::"]));
    found.retain(|place| !place.contains("/old_rules.rs:"));
    assert_none(found, "give the rule a name in old_rules.rs");
}

#[test]
fn entities_compare_no_revisions() {
    let mut found = find_forbidden_words("raft-actor/entities/src/shard", &["revision::"]);
    found.extend(find_forbidden_words("raft-actor/entities/src", &["< revision::", ">= revision::"]));
    found.retain(|place| !place.contains("/old_rules/"));
    assert_none(found, "add a variant to `OldRule`, and ask for that");
}

#[test]
fn only_old_rules_build_the_old_form_of_keys() {
    let mut found = find_forbidden_words("raft-actor/entities/src", &["FirstCall", "FirstMessage"]);
    found.retain(|place| !place.contains("/old_rules/"));
    assert_none(found, "use the table of keys, and convert only to save or load it");
}
