//! The rules of earlier revisions live in one module of their package.

use crate::assert_none;
use crate::source::find_forbidden_words;

#[test]
fn collections_sessions_and_sql_compare_no_revisions() {
    let mut found = find_forbidden_words("raft-actor/src", &["revision::"]);
    let parts = ["collections", "messages", "state_machine/sessions"];
    found.retain(|place| parts.iter().any(|part| place.starts_with(&format!("raft-actor/src/{part}"))));
    found.extend(find_forbidden_words("raft-actor/sqlite/src", &["< revision::", ">= revision::"]));
    found.retain(|place| !place.contains("/old_rules.rs:"));
    assert_none(found, "give the rule a name in old_rules.rs");
}
