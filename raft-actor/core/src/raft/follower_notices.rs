//! When a follower sends a notice, and what its leader does with it.

use super::Raft;
use crate::role::RoleState;
use crate::{DiskSpace, Effects, FollowerNotice, Message, NodeId, Term};

impl Raft {
    /// Returns the notice with which this member answers a message of its leader. Call this before the step that receives
    /// the message, and send the notice to `from` with the present [`term`](Self::term), ahead of the step's replies.
    pub fn notice_for(&self, from: NodeId, message: &Message) -> Option<FollowerNotice> {
        let notice = if self.disk_space() == DiskSpace::Full && matches!(message, Message::AppendEntries(_)) {
            FollowerNotice::DiskFull
        } else if matches!(message, Message::TimeoutNow(_)) && !self.common.is_able_to_lead() {
            FollowerNotice::CannotLead
        } else {
            return None;
        };
        let is_from_leader = from != self.id() && self.leader() == Some(from) && message.term() == self.term();
        // No message names a term before that is durable. The leader repeats both requests with its heartbeats.
        (is_from_leader && self.common.outbox.is_hard_state_durable()).then_some(notice)
    }

    pub(super) fn receive_notice(&mut self, from: NodeId, term: Term, notice: FollowerNotice, effects: &mut Effects) {
        let common = &mut self.common;
        let RoleState::Leader(leader) = &mut self.role else { return };
        if term != common.term()
            || leader.progress(from).is_none()
            || common.identities.judge_reply(from, common.log().configuration()).is_err()
        {
            return;
        }
        match notice {
            FollowerNotice::DiskFull => leader.mark_follower_full(common, from),
            FollowerNotice::CannotLead => leader.on_transfer_refusal(common, from, effects),
        }
    }
}
