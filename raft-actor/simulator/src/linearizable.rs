//! Checks whether a [history](super::history) is linearizable: whether there is one order of all operations that agrees
//! with real time and explains every answer.
//!
//! The algorithm is that of Wing and Gong (1993), with Lowe's cache of visited configurations (2017). It places one
//! operation after another. The next one must have been called before any other unplaced operation returned. The search
//! never continues twice from the same set of placed operations with the same state. Keys are independent of each other
//! (Herlihy and Wing 1990), so each is checked separately.
//!
//! The difference to other implementations is the treatment of operations with an *unknown* outcome. They stay
//! concurrent with everything that follows, and a faulty network causes many of them. If a checker treats them like all
//! others, the number of configurations explodes. Therefore: * an unknown operation whose effect no client can have
//! seen is left out; * an unknown operation is placed only directly before an operation that needs its effect; *
//! unknown operations with the same effect are placed in the order of their calls; * a read that fits is placed at
//! once.
//!
//! None of these rules misses an explanation (a test compares the results with all permutations). If each value is
//! written only once, the number of configurations grows with the length of the history times the overlap of
//! operations, and not with the number of unknown outcomes. So write each value only once, or else avoid unknown
//! writes.
//!
//! Two published checkers were too slow for unknown outcomes: for 200 operations of 8 clients on one key, 30 % of them
//! unknown, `todc-utils` 0.1.1 and `stateright` 0.31 mostly did not finish within a minute. This checker takes 0.1 ms,
//! or up to 12 ms if one read is stale. For 2 000 operations it takes 1 ms and up to 70 ms, plus two seconds to find
//! the counterexample.
//!
//! The number of steps is limited. If it is not sufficient, the result is [`LinearizabilityError::Undecided`], never
//! acceptance.

use std::collections::BTreeMap;
use std::fmt;

use thiserror::Error;

use super::history::{Key, Operation, Outcome};

mod order_search;
#[cfg(test)]
mod tests;

use order_search::{SearchResult, find_linearization, relevant_operations};

/// Maximum number of steps per key in [`check`]. They take some seconds in a release build. Normal histories need about
/// one step per operation.
pub const STEPS_MAX: u64 = 2_000_000;

/// Maximum number of steps for shortening a counterexample.
const EXPLAIN_STEPS_MAX: u64 = 500_000;

/// Why a history was not accepted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LinearizabilityError {
    /// No order explains the answers.
    #[error("{0}")]
    NotLinearizable(Counterexample),
    /// The search took too many steps, so the result is unknown.
    #[error("undecided: the {operations} operations on key {key} need more than {steps_max} steps of search")]
    Undecided {
        /// The key whose operations could not be decided.
        key: Key,
        /// The number of operations on the key.
        operations: usize,
        /// The limit on search steps that was reached.
        steps_max: u64,
    },
}

/// The part of a history that no order can explain. It ends with the first answer that has no explanation. Reads that
/// do not contribute to the contradiction are left out. Writes that do not contribute stay, with an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counterexample {
    /// The key whose operations are not linearizable.
    pub key: Key,
    /// The contradictory operations, in the order in which they were called.
    pub operations: Vec<Operation>,
    /// The number of all operations on the key.
    pub of: usize,
}

/// Formats the key, then one line for each operation.
impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, operations, of } = self;
        write!(
            f,
            "key {key} is not linearizable: no order of these {} of {of} operations explains the",
            operations.len()
        )?;
        f.write_str(" answers (absent at first, times in microseconds, \"unknown\" may also stand for an answer that")?;
        f.write_str(" does not matter)")?;
        operations.iter().try_for_each(|operation| write!(f, "\n  {operation}"))
    }
}

/// Checks every key of a history. Keys are absent at first. The history must be complete, because a missing operation
/// could be the one that explains an answer.
///
/// Beyond linearizability, writes whose answers contain their position in the log must take effect in that order.
///
/// # Errors
/// Returns the first key whose operations are not linearizable, or whose search needs more than [`STEPS_MAX`] steps.
///
/// # Panics
/// If an operation with an answer has no return time, or returned before it was called.
///
/// # Example
/// ```
/// use raft_simulator::history::{Action, Answer, History, Outcome};
/// use raft_simulator::linearizable::check;
///
/// let mut history = History::default();
/// let put = history.called(1, 7, Action::Put(42), 100);
/// let get = history.called(2, 7, Action::Get, 150);
/// history.returned(get, 200, Outcome::Done(Answer::Found(Some(42))));
/// history.returned(put, 300, Outcome::Unknown);
/// check(history.operations()).unwrap();
///
/// let late = history.called(2, 7, Action::Get, 400);
/// history.returned(late, 500, Outcome::Done(Answer::Found(None)));
/// let refused = check(history.operations()).unwrap_err().to_string();
/// assert!(refused.ends_with("client 2 [400 .. 500] get -> found nothing"), "{refused}");
/// ```
pub fn check(history: &[Operation]) -> Result<(), LinearizabilityError> {
    check_within(history, STEPS_MAX)
}

/// Checks a history like [`check`], with another maximum number of steps per key.
///
/// # Errors
/// See [`check`].
///
/// # Panics
/// See [`check`].
pub fn check_within(history: &[Operation], steps_max: u64) -> Result<(), LinearizabilityError> {
    let mut keys: BTreeMap<Key, Vec<Operation>> = BTreeMap::new();
    for operation in history {
        keys.entry(operation.key).or_default().push(*operation);
    }
    for (key, mut operations) in keys {
        operations.sort_by_key(|operation| operation.called_us);
        match find_linearization(&operations, &mut { steps_max }) {
            SearchResult::Linearizable => {}
            SearchResult::NotLinearizable => {
                return Err(LinearizabilityError::NotLinearizable(minimal_counterexample(key, &operations)));
            }
            SearchResult::Undecided => {
                return Err(LinearizabilityError::Undecided { key, operations: operations.len(), steps_max });
            }
        }
    }
    Ok(())
}

/// Shortens a history that is not linearizable, as far as it stays not linearizable.
fn minimal_counterexample(key: Key, operations: &[Operation]) -> Counterexample {
    let mut steps_left = EXPLAIN_STEPS_MAX;
    let mut refused = |fewer: &[Operation]| {
        let mut attempt = steps_left.min(EXPLAIN_STEPS_MAX / 10);
        let before = attempt;
        let verdict = find_linearization(fewer, &mut attempt);
        steps_left -= before - attempt;
        verdict == SearchResult::NotLinearizable
    };
    let mut left = shortest_prefix(operations, &mut refused);
    remove_unneeded_answers(&mut left, &mut refused);
    Counterexample { key, operations: relevant_operations(&left), of: operations.len() }
}

/// Ends the history at the first answer that no order explains. Every prefix of a linearizable history is linearizable.
fn shortest_prefix(operations: &[Operation], refused: &mut impl FnMut(&[Operation]) -> bool) -> Vec<Operation> {
    let done = operations.iter().filter(|operation| matches!(operation.outcome, Outcome::Done(_)));
    let mut returns: Vec<u64> = done.filter_map(|operation| operation.returned_us).collect();
    returns.sort_unstable();
    let end = returns.partition_point(|end| !refused(&history_until(operations, *end)));
    let prefix = returns.get(end).map(|end| history_until(operations, *end));
    prefix.filter(|prefix| refused(prefix)).unwrap_or_else(|| operations.to_vec())
}

/// Returns the history as it was known at that time. Operations that had no answer yet are unknown.
fn history_until(operations: &[Operation], end_us: u64) -> Vec<Operation> {
    let called = operations.iter().filter(|operation| operation.called_us <= end_us);
    called
        .map(|operation| match operation.returned_us {
            Some(returned) if returned <= end_us => *operation,
            Some(_) | None => Operation { returned_us: None, outcome: Outcome::Unknown, ..*operation },
        })
        .collect()
}

/// Removes every answer that the contradiction does not need, first many at a time, then one by one. A linearizable
/// history stays linearizable without an answer, so the rest is a contradiction of its own.
fn remove_unneeded_answers(operations: &mut Vec<Operation>, refused: &mut impl FnMut(&[Operation]) -> bool) {
    let mut at_once = operations.len().div_ceil(2);
    while at_once > 0 {
        for start in (0..operations.len()).step_by(at_once) {
            let mut weaker = operations.clone();
            for operation in weaker.iter_mut().skip(start).take(at_once) {
                if matches!(operation.outcome, Outcome::Done(_)) {
                    operation.outcome = Outcome::Unknown;
                }
            }
            if refused(&weaker) {
                *operations = weaker;
            }
        }
        at_once /= 2;
    }
}
