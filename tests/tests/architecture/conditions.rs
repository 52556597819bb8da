//! Conditions read as sentences.

use crate::source::find_forbidden_words;
use crate::{CRATES, assert_none};

/// The directories that hold no library for users.
const OTHERS: [&str; 4] = ["raft-actor/explorer/src", "raft-examples/src", "raft-examples/bench/src", "tests"];

#[test]
fn no_filter_ignores_its_value() {
    let libraries = CRATES.into_iter().filter(|folder| !OTHERS.contains(folder));
    let found = libraries.flat_map(|folder| find_forbidden_words(folder, &[".filter(|_|", ".filter(move |_|"]));
    assert_none(found.collect(), "write `if`, `let .. else` or a named condition");
}
