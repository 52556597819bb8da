//! What a node remembers for the page at `/`, which knows nothing of the time before it was opened: the past of the
//! metrics whose trend has an alert, and the addresses of removed nodes. A restart of the process forgets both.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use raft_actor::{NodeId, RaftAdmin};

use super::browsers::announced_urls;
use crate::output::LineSender;

/// Time between two samples.
const INTERVAL: Duration = Duration::from_millis(250);
/// How far the alerts look back.
const AGE_MAX: Duration = Duration::from_secs(6 * 3600);
/// Maximum number of changes of one metric. With more, only the last one of each minute is kept.
const CHANGES_MAX: usize = 600;
/// Number of the latest changes that are kept in any case.
const CHANGES_KEPT: usize = 100;
/// Maximum number of removed nodes that are remembered.
const REMOVED_MAX: usize = 8;
/// A sync that takes longer counts for the alert "Slow disk".
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// The past of one node.
#[derive(Default)]
pub(super) struct History(Mutex<Past>);

#[derive(Default)]
struct Past {
    /// By the name of a metric: each value, and when it began.
    metrics: BTreeMap<&'static str, Vec<(Instant, u64)>>,
    /// Where the members serve HTTP.
    members: BTreeMap<NodeId, String>,
    /// Where removed nodes served HTTP, in the order of their removal.
    removed: Vec<(NodeId, String)>,
}

/// Takes samples of a node for as long as the process runs.
pub(super) async fn record(history: Arc<History>, running: impl Fn() -> Option<RaftAdmin>, log: Option<LineSender>) {
    loop {
        if let Some(node) = running() {
            history.lock().sample(&node, log.as_ref());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

impl History {
    fn lock(&self) -> MutexGuard<'_, Past> {
        // A sample that was taken in part does no harm, so continue with a poisoned mutex.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the values of each metric, the oldest first, as pairs of the age in seconds and the value.
    pub(super) fn metrics(&self) -> BTreeMap<&'static str, Vec<(u64, u64)>> {
        let with_age = |(since, value): &(Instant, u64)| (since.elapsed().as_secs(), *value);
        self.lock().metrics.iter().map(|(name, changes)| (*name, changes.iter().map(with_age).collect())).collect()
    }

    /// Returns where the nodes served HTTP whose removal this node has seen.
    pub(super) fn removed_urls(&self) -> BTreeMap<NodeId, String> {
        self.lock().removed.iter().cloned().collect()
    }
}

impl Past {
    fn sample(&mut self, node: &RaftAdmin, log: Option<&LineSender>) {
        let now = Instant::now();
        let status = node.status();
        let syncs = node.latencies().sync;
        // The terms before the first leader belong to the start, and show no loss of a leader.
        let has_begun = status.leader_id.is_some() || self.metrics.contains_key("raft_term");
        let fast_syncs = syncs.up_to.iter().find(|(limit, _)| *limit == SLOW_SYNC).map(|(_, count)| *count);
        for (name, value) in [
            ("raft_term", has_begun.then(|| status.term.get())),
            ("raft_disk_free_bytes", node.log_counts().disk_free_bytes),
            ("raft_log_sync_duration_seconds_count", Some(syncs.count)),
            ("slow_syncs", fast_syncs.map(|fast| syncs.count.saturating_sub(fast))),
            ("raft_handler_panics_total", Some(status.handler_panics)),
            ("raft_stderr_lines_dropped_total", log.map(LineSender::dropped)),
        ] {
            if let Some(value) = value {
                add_value(self.metrics.entry(name).or_default(), now, value);
            }
        }
        self.members.extend(announced_urls(node));
        self.note_removals(|id| status.addresses.contains_key(id) || *id == status.node_id);
    }

    fn note_removals(&mut self, is_member: impl Fn(&NodeId) -> bool) {
        self.removed.retain(|(id, _)| !is_member(id));
        self.removed.extend(self.members.extract_if(.., |id, _| !is_member(id)));
        // A member may have taken over the address of a removed node.
        self.removed.retain(|(_, url)| !self.members.values().any(|used| used == url));
        self.removed.drain(..self.removed.len().saturating_sub(REMOVED_MAX));
    }
}

/// Adds a value if it is a change. `raft-actor/page/series.js` thins out its values in the same way.
fn add_value(changes: &mut Vec<(Instant, u64)>, now: Instant, value: u64) {
    if changes.last().is_none_or(|(_, last)| *last != value) {
        changes.push((now, value));
    }
    if changes.len() > CHANGES_MAX {
        let first = changes[0].0;
        let latest = changes.split_off(changes.len() - CHANGES_KEPT);
        changes.retain(|(since, _)| now - *since <= AGE_MAX);
        changes.reverse();
        changes.dedup_by_key(|(since, _)| (*since - first).as_secs() / 60);
        changes.reverse();
        changes.extend(latest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_bounded_and_reaches_back_six_hours() {
        let start = Instant::now();
        let mut changes = Vec::new();
        for second in 0..30_000 {
            for _ in 0..2 {
                add_value(&mut changes, start + Duration::from_secs(second), second);
            }
            assert!(changes.len() <= CHANGES_MAX);
        }
        let values: Vec<u64> = changes.iter().map(|(_, value)| *value).collect();
        assert!(values[0] <= 30_000 - AGE_MAX.as_secs() + 60, "{values:?}");
        assert!(values.windows(2).all(|pair| (1..=120).contains(&(pair[1] - pair[0]))), "{values:?}");
        assert!(values.ends_with(&(29_900..30_000).collect::<Vec<_>>()), "{values:?}");
    }

    #[test]
    fn removed_node_is_forgotten_when_its_id_or_address_is_used_again() {
        let mut past = Past::default();
        let mut removed_with = |members: &[(u64, &str)]| {
            past.members.extend(members.iter().map(|(id, url)| (NodeId::from(*id), (*url).to_owned())));
            past.note_removals(|id| members.iter().any(|(member, _)| *member == id.get()));
            past.removed.iter().map(|(id, _)| id.get()).collect::<Vec<_>>()
        };
        assert_eq!(removed_with(&[(1, "a"), (2, "b"), (3, "c")]), [0; 0]);
        assert_eq!(removed_with(&[(3, "c")]), [1, 2]);
        assert_eq!(removed_with(&[(3, "c"), (4, "a")]), [2]);
        assert_eq!(removed_with(&[(2, "d"), (3, "c"), (4, "a")]), [0; 0]);
        let most = (10..30).map(|id| removed_with(&[(id, &id.to_string())]).len()).max();
        assert_eq!(most, Some(REMOVED_MAX));
    }
}
