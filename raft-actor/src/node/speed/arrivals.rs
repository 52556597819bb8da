//! Tells a leader's core, while nothing is committed, to which peers its entries still make progress. The core gives way if these
//! are no majority.

use raft_actor_core::{Input, LeaderInput, LogIndex, NodeId, Time};

use super::own::ack_delay;
use super::rules::SAMPLE_EVERY;
use crate::node::context::PartContext;
use crate::transport::LinkMonitor;

/// Notices that entries have waited for a commit from one look to the next.
#[derive(Default)]
pub(super) struct CommitWatch {
    /// The commit index at the last look, if entries waited behind it.
    waited_behind: Option<LogIndex>,
}

impl CommitWatch {
    /// Returns whether this member leads, and has committed none of the entries that waited at the last call.
    pub(super) fn is_stalled(&mut self, cx: &PartContext<'_>) -> bool {
        let commit = cx.raft.commit();
        let waits_behind = (cx.is_leader() && commit < cx.raft.log().last().index).then_some(commit);
        std::mem::replace(&mut self.waited_behind, waits_behind) == Some(commit) && waits_behind.is_some()
    }

    /// Returns whether entries waited at the last look.
    pub(super) fn has_begun(&self) -> bool {
        self.waited_behind.is_some()
    }
}

pub(super) fn check_replication(cx: &mut PartContext<'_>, links: Option<&LinkMonitor>) {
    let raft = cx.raft;
    for (peer, _) in raft.peers() {
        if let Some(at) = arrived_at(cx, links, peer) {
            cx.input(Input::Leader(LeaderInput::EntriesProgress { peer, at }));
        }
    }
    cx.input(Input::Leader(LeaderInput::CheckReplication));
}

fn arrived_at(cx: &PartContext<'_>, links: Option<&LinkMonitor>, peer: NodeId) -> Option<Time> {
    match links {
        Some(links) => links.arrived_at(peer),
        // Without the transport's reports, entries count as arriving for as long as they are not known to be lost.
        None => (ack_delay(cx, peer) >= 2 * cx.raft.settings().heartbeat().max(SAMPLE_EVERY)).then_some(cx.now),
    }
}
