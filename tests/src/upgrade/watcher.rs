//! A watch that stays open while the nodes are replaced, and the check that it has missed and repeated nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raft_simulator::history::{Action, Answer, Operation, Outcome};
use raft_test_clusters::{Client, poll};
use serde_json::{Value, json};

use crate::kv::event_source::EventSource;
use crate::kv::load::key_name;

/// The key that is written after all others. The watch ends when it has seen it.
const LAST_KEY: &str = "end-of-upgrade";
/// How long the watch waits before it connects to the next node.
const RECONNECT_AFTER: Duration = Duration::from_millis(50);

/// The running watch.
pub(super) struct Watcher {
    thread: JoinHandle<WatchRecord>,
    is_late: Arc<AtomicBool>,
}

/// What the watch has received.
#[derive(Debug, Default)]
pub(super) struct WatchRecord {
    /// The index after which the watch began.
    pub(super) after: u64,
    /// The index, the key and the value of each change.
    pub(super) changes: Vec<Value>,
    /// How often a node has accepted the watch, including the first time.
    pub(super) connections: u64,
    /// Why the watch has ended before the last key.
    error: Option<String>,
}

impl Watcher {
    /// Begins a watch at the index of a listing.
    pub(super) fn start(nodes: &[Client], after: u64) -> Self {
        let nodes = nodes.to_vec();
        let is_late = Arc::new(AtomicBool::new(false));
        Self { is_late: Arc::clone(&is_late), thread: thread::spawn(move || watch(&nodes, after, &is_late)) }
    }

    /// Writes the last key, and waits until the watch has seen it. No other client may write any more.
    pub(super) fn finish(self, nodes: &[Client]) -> WatchRecord {
        let is_written = |node: &Client| node.put(LAST_KEY, "", 5_000).is_ok_and(|response| response.status == 200);
        poll(|| nodes.iter().any(is_written).then_some(()));
        poll(|| self.thread.is_finished().then_some(()));
        self.is_late.store(true, Ordering::Relaxed);
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// Resumes at the next node whenever a connection ends, as a browser behind a load balancer does.
fn watch(nodes: &[Client], after: u64, is_late: &AtomicBool) -> WatchRecord {
    let mut record = WatchRecord { after, ..WatchRecord::default() };
    let mut source = EventSource::new(&format!("after={after}"));
    for node in nodes.iter().cycle().take_while(|_| !is_late.load(Ordering::Relaxed)) {
        match source.connect(node) {
            Some(200) => record.connections += 1,
            // The node is down, or cannot serve yet.
            None | Some(408 | 503) => {}
            Some(status) => {
                let node = node.base();
                let id = &source.last_event_id;
                let error = format!("{node} refused the watch with {status}; its last id was {id:?}");
                return WatchRecord { error: Some(error), ..record };
            }
        }
        for change in source.by_ref() {
            if change["key"] == LAST_KEY {
                return record;
            }
            record.changes.push(json!([change["index"], change["key"], change["value"]]));
        }
        thread::sleep(RECONNECT_AFTER);
    }
    WatchRecord { error: Some("the watch did not get the last write in time".to_owned()), ..record }
}

impl WatchRecord {
    /// Returns the first difference between the watch and the acknowledged writes. The clients repeat each write until
    /// it is acknowledged, so both must be the same.
    pub(super) fn first_error(&self, operations: &[Operation]) -> Option<String> {
        let mut written: Vec<_> = operations.iter().filter_map(change_of).filter(|(at, _)| *at > self.after).collect();
        written.sort_by_key(|(index, _)| *index);
        let written_at = |at: usize| written.get(at).map(|(_, change)| change);
        let differs = (0..written.len().max(self.changes.len())).find(|at| written_at(*at) != self.changes.get(*at));
        let describe = |change: Option<&Value>| change.map_or_else(|| "nothing".to_owned(), Value::to_string);
        self.error.clone().or(differs.map(|at| {
            let found = describe(self.changes.get(at));
            let expected = describe(written_at(at));
            format!("after {at} changes, the watch got {found}, but the clients wrote {expected}")
        }))
    }
}

/// Returns the index and the change that an operation has caused. Deleting an absent key causes none.
fn change_of(operation: &Operation) -> Option<(u64, Value)> {
    let Outcome::Done(Answer::Changed { index: Some(index), previous }) = operation.outcome else { return None };
    let value = match operation.action {
        Action::Put(value) | Action::Cas { value, .. } => Some(value.to_string()),
        Action::Delete if previous.is_some() => None,
        Action::Delete | Action::Get => return None,
    };
    Some((index, json!([index, key_name(operation.key), value])))
}

#[cfg(test)]
mod tests {
    use raft_simulator::history::History;

    use super::*;

    #[test]
    fn missing_repeated_and_reordered_changes_are_noticed() {
        let mut history = History::default();
        let writes = [(3, Action::Put(1), None), (7, Action::Delete, Some(2)), (5, Action::Put(2), Some(1))];
        for (index, action, previous) in writes.into_iter().chain([(9, Action::Delete, None)]) {
            let id = history.called(index, 0, action, 1);
            history.returned(id, 2, Outcome::Done(Answer::Changed { index: Some(index), previous }));
        }
        let put = &json!([5, "load-0", "2"]);
        let delete = &json!([7, "load-0", null]);
        let error = |changes: &[&Value]| {
            let changes = changes.iter().copied().cloned().collect();
            WatchRecord { after: 3, changes, ..WatchRecord::default() }.first_error(history.operations())
        };
        assert_eq!(error(&[put, delete]), None);
        let missing = r#"after 1 changes, the watch got nothing, but the clients wrote [7,"load-0",null]"#;
        assert_eq!(error(&[put]).as_deref(), Some(missing));
        for wrong in [&[delete][..], &[put, put, delete], &[put, delete, delete], &[delete, put]] {
            assert!(error(wrong).is_some(), "{wrong:?}");
        }
    }
}
