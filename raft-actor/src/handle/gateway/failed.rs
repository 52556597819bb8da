//! Reports the messages that fail, because no caller may wait for them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor_core::{GroupId, NodeId, Time};

use crate::callers::WriteError;
use crate::remedy::Remedy;

/// Minimum time between two warnings.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// Counts the failed messages of one gateway.
pub(crate) struct FailedMessages {
    member: (NodeId, GroupId),
    count: AtomicU64,
    warns_at_us: AtomicU64,
}

impl FailedMessages {
    pub(in crate::handle) fn new(node: NodeId, group: GroupId) -> Self {
        Self { member: (node, group), count: AtomicU64::new(0), warns_at_us: AtomicU64::new(0) }
    }

    pub(in crate::handle) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    pub(super) fn warn_of_order(&self) {
        let (node, group) = self.member;
        crate::log::warn!(%node, %group, remedy = Remedy::LiftVersionLimit.logged(),
            "raft.addr() has a backlog and sends many calls at once. They can lose their order unless the group uses revision 5, \
             which this node has not seen. For that revision, all members must run version 0.1.4 or later with no limit \
             on the version of commands, and a state machine with durable_through needs OnDisk");
    }

    pub(super) fn record(&self, message_type: &str, error: &WriteError, now: Time) {
        let (node, group) = self.member;
        let total = self.count.fetch_add(1, Ordering::Relaxed) + 1;
        if self.warns_at_us.load(Ordering::Relaxed) <= now.as_micros() {
            self.warns_at_us.store(now.after(WARN_EVERY).as_micros(), Ordering::Relaxed);
            crate::log::warn!(%node, %group, message_type, %error, maybe_applied = error.maybe_applied(), total,
                "a message to raft.addr() has failed. Its sender gets this error from send, but not from do_send");
        }
    }
}
