//! Notices followers that a diverged leader cannot bring up to date.
//!
//! Such a leader passes on its log, but not its snapshot. It leads only until a voter that serves has caught up. If none can, because the
//! missing entries are left only in that snapshot, the group takes no writes until the operator acts.

use litemap::LiteMap;
use raft_actor_core::{NodeId, Time};

use crate::envelope::repair::explain_stranded;
use crate::node::context::PartContext;

/// How many election timeouts the other voters get to take over, before a follower counts as stranded.
const ELECTION_TIMEOUTS_MAX: u32 = 4;

/// The followers from which this member has withheld its snapshot, in its present leadership.
#[derive(Default)]
pub(super) struct StrandedFollowers(LiteMap<NodeId, Wait>);

enum Wait {
    Since(Time),
    TooLong,
}

impl StrandedFollowers {
    /// Records that `follower` waits, and logs that once. The core orders the snapshot again with each heartbeat that the follower answers.
    pub(super) fn on_snapshot_ordered(&mut self, cx: &PartContext<'_>, follower: NodeId) {
        if !cx.service().has_rejected_state() {
            return self.0.clear();
        }
        let wait = self.0.entry(follower).or_insert(Wait::Since(cx.now));
        let Wait::Since(since) = *wait else { return };
        if cx.now.since(since) >= ELECTION_TIMEOUTS_MAX * cx.raft.settings().election_timeout_min() {
            *wait = Wait::TooLong;
            crate::log::error!(node = %cx.node(), group = %cx.group(), "{}", explain_stranded(follower, cx.node()));
        }
    }

    pub(super) fn list(&self, cx: &PartContext<'_>) -> Vec<NodeId> {
        if !cx.service().has_rejected_state() {
            return Vec::new();
        }
        self.0.iter().filter(|(_, wait)| matches!(wait, Wait::TooLong)).map(|(follower, _)| *follower).collect()
    }
}
