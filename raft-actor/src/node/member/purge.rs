//! What a member does for its host during a purge.

use super::Member;
use crate::handle::{MemberForPurge, MemberPurgeRequest};
use crate::node::Turn;
use crate::node::context::Order;
use crate::node::requests::proposals::{self, OwnEntry};
use crate::revision;
use crate::state_machine::EraseDeleted;

impl Member {
    pub(super) fn on_purge_request(&mut self, request: MemberPurgeRequest, turn: &mut Turn) {
        let cx = context!(self, turn);
        match request {
            MemberPurgeRequest::Describe(answer) => drop(answer.send(MemberForPurge {
                term: cx.raft.term(),
                commit: cx.raft.commit(),
                applied: cx.raft.applied(),
                base: cx.raft.log().base().index,
                is_held_back: self.versions.revision_max() < revision::PURGES,
                snapshots: self.links.streams.snapshots.clone(),
            })),
            MemberPurgeRequest::Propose(through, answer) => {
                if cx.is_leader() && !self.proposals.has_unapplied_noop() && proposals::may_propose_own(cx) {
                    cx.order(Order::Propose(OwnEntry::Purge(through, answer)));
                }
            }
            MemberPurgeRequest::Compact(through) => self.parts.snapshots().compact_with_tail(cx, through),
            MemberPurgeRequest::EraseMachine(answer) => self.machine.actor.do_send(EraseDeleted(answer)),
        }
    }
}
