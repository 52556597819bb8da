//! Lets a test prove that a snapshot keeps a state.

use std::fmt::Debug;

use super::snapshot::Snapshot;

/// Saves a state as a snapshot does, loads it again, and compares the two with `==`. Call it in a test, with a value in every field.
///
/// A node cannot make this comparison, because it sees a state only through serde. So it misses the value of a field with
/// `#[serde(skip)]`, and of one that a conversion drops. If a skipped field is a cache, leave it empty here.
///
/// ```should_panic
/// use raft_actor::state_machine::assert_survives_snapshot;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
/// struct User {
///     #[serde(skip)] // This hides the field from snapshots too.
///     password_hash: Option<String>,
/// }
///
/// assert_survives_snapshot(&User { password_hash: Some("h4sh".into()) });
/// ```
///
/// # Panics
/// If the state cannot be saved or loaded, or if the loaded state differs. The message shows the lines of `Debug` that differ.
#[track_caller]
pub fn assert_survives_snapshot<S: Snapshot + PartialEq + Debug>(state: &S) {
    let mut saved = Vec::new();
    if let Err(error) = S::save(state.freeze(), &mut saved) {
        panic!("the state cannot be saved: {error}");
    }
    let Some(load) = S::loader_of_new_state() else {
        panic!(
            "this call needs a state that serde saves. Load a state with its own `save` into a new one, and compare the two"
        );
    };
    let loaded = match load(&mut saved.as_slice()) {
        Ok(loaded) => loaded,
        Err(error) => panic!("the snapshot of the state cannot be loaded: {error}"),
    };
    assert!(loaded == *state, "{}", describe_difference(&format!("{state:#?}"), &format!("{loaded:#?}")));
}

/// Maximum number of lines that a message shows of each state.
const LINES_MAX: usize = 10;

fn describe_difference(before: &str, after: &str) -> String {
    let (only_before, only_after) = (lines_missing_from(after, before), lines_missing_from(before, after));
    if only_before.is_empty() && only_after.is_empty() {
        return "a snapshot changes the state, but `Debug` does not show where. A NaN never equals itself".to_owned();
    }
    format!(
        "a snapshot changes the state; check its serde attributes\nonly before:\n{only_before}only after:\n{only_after}"
    )
}

/// Returns the lines that `text` has more often than `other`. Their order does not count, because that of a `HashMap` changes.
fn lines_missing_from(other: &str, text: &str) -> String {
    let mut counts = std::collections::BTreeMap::<&str, isize>::new();
    other.lines().for_each(|line| *counts.entry(line).or_default() += 1);
    let is_missing = |line: &&str| {
        let count = counts.get_mut(*line).map(|count| std::mem::replace(count, *count - 1));
        count.unwrap_or(0) <= 0
    };
    text.lines().filter(is_missing).take(LINES_MAX).flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "the order of a HashMap must not show as a difference")]
mod tests {
    use std::collections::HashMap;
    use std::panic::catch_unwind;

    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct User {
        email: String,
        #[serde(skip)]
        password_hash: Option<String>,
    }

    fn users(password_hash: Option<&str>) -> HashMap<u32, User> {
        let user = |id| User { email: format!("{id}@example.org"), password_hash: None };
        let mut users = HashMap::from_iter((0..20).map(|id| (id, user(id))));
        users.insert(20, User { password_hash: password_hash.map(str::to_owned), ..user(20) });
        users
    }

    #[test]
    fn lost_value_fails_the_assertion_with_the_name_of_its_field() {
        assert_survives_snapshot(&users(None));
        let panic = catch_unwind(|| assert_survives_snapshot(&users(Some("h4sh")))).unwrap_err();
        let message = panic.downcast_ref::<String>().unwrap();
        let lines = Vec::from_iter(message.lines().skip(1).map(str::trim));
        let expected =
            ["only before:", "password_hash: Some(", "\"h4sh\",", "),", "only after:", "password_hash: None,"];
        assert_eq!(lines, expected);
    }
}
