//! Records the history of each key, which consists of the requests for it and their outcomes, and determines when to
//! check it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_simulator::history::{Action, History, OperationId, Outcome};
use raft_simulator::linearizable;
use raft_simulator::linearizable::LinearizabilityError;

use super::Key;

/// The key that is used for the whole run.
pub(super) const FOR_EVER: Key = 0;
/// How long a key is used, in microseconds, except the one that is used for the whole run. The time is short, so that
/// the history of each key can be checked at once.
const EPOCH_US: u64 = 4_000_000;
/// Number of keys in use at a time, in addition to the one that is used for the whole run.
const KEYS_AT_A_TIME: u64 = 3;
/// How long after the last use of a key its history is checked, in microseconds.
const GRACE_US: u64 = EPOCH_US;

/// Returns one of the keys that are in use at this time.
pub(super) fn key_in_use_at(now_us: u64, which: u64) -> Key {
    1 + now_us / EPOCH_US * KEYS_AT_A_TIME + which % KEYS_AT_A_TIME
}

/// Returns the time at which the use of a key ends.
fn key_end_us(key: Key) -> u64 {
    if key == FOR_EVER { u64::MAX } else { ((key - 1) / KEYS_AT_A_TIME + 1) * EPOCH_US }
}

/// Counts the histories and operations that were checked for linearizability.
#[derive(Debug, Default)]
pub struct CheckCounts {
    operations: AtomicU64,
    keys: AtomicU64,
    undecided: AtomicU64,
}

impl CheckCounts {
    /// Returns the number of operations in the histories that were checked.
    pub fn operations(&self) -> u64 {
        self.operations.load(Ordering::Relaxed)
    }

    /// Returns the number of histories that were checked: one for each key, and one more after a late request.
    pub fn keys(&self) -> u64 {
        self.keys.load(Ordering::Relaxed)
    }

    /// Returns the number of histories whose search was stopped without a result.
    pub fn undecided(&self) -> u64 {
        self.undecided.load(Ordering::Relaxed)
    }
}

/// The requests for each key and their outcomes. A history is checked as soon as its key is no longer in use.
#[derive(Debug)]
pub struct KeyHistories {
    keys: BTreeMap<Key, History>,
    /// The histories that were checked. After a sleep, a client may ask for an old key, and repeat that request. Only the whole history of
    /// the key shows which answer is right.
    checked: BTreeMap<Key, History>,
    /// The requests in progress whose outcomes will be added to a history, by their numbers.
    under_way: BTreeMap<u64, (Key, Action, OperationId)>,
    stale: BTreeMap<u64, Key>,
    counts: Arc<CheckCounts>,
}

impl KeyHistories {
    pub(super) fn new(counts: Arc<CheckCounts>) -> Self {
        Self {
            keys: BTreeMap::new(),
            checked: BTreeMap::new(),
            under_way: BTreeMap::new(),
            stale: BTreeMap::new(),
            counts,
        }
    }

    /// Returns whether new requests for this key may begin at this time.
    pub(super) fn is_in_use(key: Key, now_us: u64) -> bool {
        now_us < key_end_us(key)
    }

    /// Records a request that belongs to a history.
    pub(super) fn record_call(&mut self, request: u64, client: usize, key: Key, action: Action, at_us: u64) {
        let history = self.keys.entry(key).or_insert_with(|| self.checked.remove(&key).unwrap_or_default());
        let id = history.called(client as u64, key, action, at_us);
        self.under_way.insert(request, (key, action, id));
    }

    /// Records a local read, whose answer may be old.
    pub(super) fn record_stale_read(&mut self, request: u64, key: Key) {
        self.stale.insert(request, key);
    }

    /// If the request was a local read, removes it and returns its key.
    pub(super) fn take_stale_read(&mut self, request: u64) -> Option<Key> {
        self.stale.remove(&request)
    }

    /// Records the outcome of a request. Returns its key and operation.
    pub(super) fn record_outcome(&mut self, request: u64, at_us: u64, outcome: Outcome) -> (Key, Action) {
        let (key, action, id) = self.under_way.remove(&request).expect("a request is sent before it ends");
        self.keys.get_mut(&key).expect("it exists while requests are in progress").returned(id, at_us, outcome);
        (key, action)
    }

    /// Checks the keys that are no longer in use.
    pub(super) fn check_finished_keys(&mut self, now_us: u64) -> Result<(), String> {
        while let Some((&key, _)) = self.keys.range(FOR_EVER + 1..).next() {
            let is_asked_about = || self.under_way.values().any(|(about, ..)| *about == key);
            if now_us < key_end_us(key).saturating_add(GRACE_US) || is_asked_about() {
                break;
            }
            let history = self.keys.remove(&key).expect("it was just found");
            self.check_key(&history)?;
            self.checked.insert(key, history);
        }
        Ok(())
    }

    /// Checks all remaining keys.
    pub(super) fn check_remaining_keys(&mut self) -> Result<(), String> {
        std::mem::take(&mut self.keys).values().try_for_each(|history| self.check_key(history))
    }

    fn check_key(&self, history: &History) -> Result<(), String> {
        let operations = history.operations();
        self.counts.keys.fetch_add(1, Ordering::Relaxed);
        self.counts.operations.fetch_add(operations.len() as u64, Ordering::Relaxed);
        match linearizable::check(operations) {
            Ok(()) => Ok(()),
            Err(LinearizabilityError::Undecided { .. }) => {
                self.counts.undecided.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
            Err(refused) => Err(refused.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_simulator::history::Answer;

    use super::*;

    /// Writes 5 to a key, and reads it long after its history was checked.
    fn check_late_read(found: Option<u64>) -> Result<(), String> {
        let key = key_in_use_at(0, 0);
        let late_us = key_end_us(key) + GRACE_US;
        let mut histories = KeyHistories::new(Arc::default());
        histories.record_call(1, 0, key, Action::Put(5), 10);
        histories.record_outcome(1, 20, Outcome::Done(Answer::Changed { index: Some(3), previous: None }));
        assert_eq!((histories.check_finished_keys(late_us), histories.counts.keys()), (Ok(()), 1));
        histories.record_call(2, 0, key, Action::Get, late_us + 10);
        histories.record_outcome(2, late_us + 20, Outcome::Done(Answer::Found(found)));
        histories.check_finished_keys(late_us + 20)
    }

    #[test]
    fn late_request_is_checked_with_the_whole_history_of_its_key() {
        assert_eq!(check_late_read(Some(5)), Ok(()));
        assert!(check_late_read(None).is_err_and(|error| error.contains("is not linearizable")));
    }
}
