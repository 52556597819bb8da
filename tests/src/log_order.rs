//! Checks the log indexes in the answers to writes.

use std::collections::BTreeSet;

use raft_simulator::history::{Answer, Operation, Outcome};

/// Checks that no two writes have the same log index, and that a write that began after another was answered has a
/// higher index. So all writes, to whichever keys, have one common order.
///
/// # Errors
/// A description of the contradiction.
pub fn check(operations: &[Operation]) -> Result<(), String> {
    let mut writes: Vec<(&Operation, u64)> =
        operations.iter().filter_map(|operation| Some((operation, index_of(operation)?))).collect();
    let places: BTreeSet<u64> = writes.iter().map(|(_, index)| *index).collect();
    if places.len() != writes.len() {
        return Err("two writes were acknowledged with one index".to_owned());
    }
    writes.sort_by_key(|(write, _)| write.called_us);
    let mut answered = writes.clone();
    answered.sort_by_key(|(write, _)| write.returned_us);
    let mut answered = answered.into_iter().peekable();
    let mut last: Option<(&Operation, u64)> = None;
    for (write, index) in writes {
        while let Some(before) = answered.next_if(|(before, _)| before.returned_us < Some(write.called_us)) {
            last = last.filter(|last| last.1 > before.1).or(Some(before));
        }
        if let Some((before, before_index)) = last.filter(|(_, before_index)| *before_index >= index) {
            return Err(format!(
                "answered first, but placed behind (at {before_index}, not before {index}):\n  {before}\n  {write}"
            ));
        }
    }
    Ok(())
}

fn index_of(operation: &Operation) -> Option<u64> {
    match operation.outcome {
        Outcome::Done(Answer::Changed { index, .. }) => index,
        Outcome::Done(Answer::Found(_) | Answer::Mismatch { .. }) | Outcome::Failed | Outcome::Unknown => None,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use raft_simulator::history::{Action, History};

    use super::*;

    pub(crate) fn put(history: &mut History, value: u64, times: (u64, u64), index: u64) {
        let put = history.called(1, value, Action::Put(value), times.0);
        let told = Answer::Changed { index: Some(index), previous: None };
        history.returned(put, times.1, Outcome::Done(told));
    }

    #[test]
    fn writes_of_different_keys_out_of_order_are_noticed() {
        let mut history = History::default();
        put(&mut history, 1, (10, 20), 7);
        put(&mut history, 2, (15, 30), 5);
        assert_eq!(check(history.operations()), Ok(()), "they overlap");
        put(&mut history, 3, (21, 25), 6);
        assert!(check(history.operations()).is_err_and(|why| why.contains("answered first, but placed behind")));
    }

    #[test]
    fn two_writes_with_one_index_are_noticed() {
        let mut history = History::default();
        put(&mut history, 1, (10, 20), 7);
        put(&mut history, 2, (15, 30), 7);
        assert!(check(history.operations()).is_err());
    }
}
