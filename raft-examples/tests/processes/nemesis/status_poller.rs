//! Observes the status of all nodes during the whole run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use raft_test_clusters::Client;
use serde_json::Value;

/// How long to wait for the status of a node before asking the others.
const WAIT_MAX: Duration = Duration::from_millis(200);
const PAUSE: Duration = Duration::from_millis(20);

/// A thread that polls the status of all nodes during the test.
pub(super) struct StatusPoller {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<BTreeMap<u64, u64>>,
}

impl StatusPoller {
    pub(super) fn start(nodes: &[Client]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let nodes: Vec<Client> = nodes.iter().map(|node| node.impatient(WAIT_MAX)).collect();
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            let mut leaders = BTreeMap::new();
            while !stopped.load(Ordering::Relaxed) {
                for status in nodes.iter().filter_map(|node| node.status().ok()) {
                    check_status(&status, &mut leaders);
                }
                std::thread::sleep(PAUSE);
            }
            leaders
        });
        Self { stop, thread }
    }

    /// Stops the observer, and returns a summary.
    pub(super) fn stop(self) -> String {
        self.stop.store(true, Ordering::Relaxed);
        let leaders = self.thread.join().expect("the watch saw nothing wrong");
        format!("{} leaders seen, the last of term {:?}", leaders.len(), leaders.keys().last())
    }
}

fn check_status(status: &Value, leaders: &mut BTreeMap<u64, u64>) {
    let number = |field: &str| status[field].as_u64().unwrap_or_else(|| panic!("no {field} in {status}"));
    let applied = number("last_applied");
    let commit = number("commit_index");
    let last = number("last_log_index");
    assert!(applied <= commit && commit <= last, "applied <= committed <= last does not hold: {status}");
    if status["role"] == "leader" {
        let term = number("term");
        let node = number("node_id");
        let first = *leaders.entry(term).or_insert(node);
        assert_eq!(first, node, "two leaders of term {term}");
    }
}

#[test]
#[should_panic(expected = "two leaders of term 3")]
fn two_leaders_of_a_term_are_noticed() {
    let status = |node: u64| {
        serde_json::json!({
            "node_id": node, "role": "leader", "term": 3, "last_applied": 1, "commit_index": 1, "last_log_index": 1,
        })
    };
    let mut leaders = BTreeMap::new();
    check_status(&status(1), &mut leaders);
    check_status(&status(2), &mut leaders);
}
