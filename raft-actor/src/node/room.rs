//! What a node does when its disk is nearly full: it takes no more commands, and transfers the leadership to a voter
//! with more space. The core's module `room` decides whether such a node accepts entries from a leader.

use actix::prelude::*;
use raft_consensus::{Input, ProposalId, Role, Room, Time};

use super::RaftNode;
use crate::callers::Failure;
use crate::envelope::ForwardError;
use crate::log_storage::RoomChanged;

/// How long a leader with little space waits before it asks the other voters again whether one of them can lead, in
/// minimum election timeouts.
const ASK_AGAIN_AFTER: u32 = 10;

impl RaftNode {
    /// Returns the failure for commands that this node does not take, because its disk is nearly full.
    pub(super) fn refusal_for_room(&self) -> Option<Failure> {
        let lacks_room = self.raft.room() != Room::Enough;
        lacks_room.then(|| Failure::DiskFull { free_bytes: self.storage.disk_free_bytes() })
    }

    /// Returns a "disk full" failure for commands that the leader has refused as overloaded, if this node's disk is
    /// nearly full. A leader with a full disk that has found no voter to take over only answers that it is overloaded.
    pub(super) fn refusal_of_leader<T>(&self, outcomes: &[Result<T, ForwardError>]) -> Option<Failure> {
        let is_overloaded = |outcome: &Result<T, ForwardError>| matches!(outcome, Err(ForwardError::Overloaded));
        self.refusal_for_room().filter(|_| outcomes.iter().all(is_overloaded))
    }

    /// Transfers the leadership if this node leads and its disk is nearly full. Commands wait meanwhile, for an election
    /// timeout at most. If no other voter takes over, this node keeps leading, answers reads, and tries again later.
    pub(super) fn hand_over_if_full(&mut self, now: Time, ctx: &mut Context<Self>) {
        if now < self.next_hand_over() {
            return;
        }
        self.hand_over_at = now.after(self.raft.settings().election_timeout_min() * ASK_AGAIN_AFTER);
        let id = ProposalId(self.requests.next_id());
        self.step(Input::TransferLeadership { id, to: None }, ctx);
    }

    /// Returns when to call [`hand_over_if_full`](Self::hand_over_if_full).
    pub(super) fn next_hand_over(&self) -> Time {
        let is_due = self.raft.room() != Room::Enough && self.raft.role() == Role::Leader && self.shutdown.is_none();
        if is_due { self.hand_over_at } else { Time::NEVER }
    }
}

impl Handler<RoomChanged> for RaftNode {
    type Result = ();

    fn handle(&mut self, RoomChanged(room): RoomChanged, ctx: &mut Context<Self>) {
        self.raft.set_room(room);
        self.hand_over_at = Time::ZERO;
        self.publish_status_now();
        self.settle(ctx);
    }
}
