//! Read access to a member's state, for status pages and tests.

use std::time::Duration;

use super::Raft;
use crate::role::RoleState;
use crate::{
    AppendOutcome, DamageId, DesiredMembership, IgnoredCounts, Log, LogIndex, LogPosition, LostEntriesReport,
    MembershipChangeState, Message, NodeId, PeerStatus, Role, Settings, Status, Time, VoteRefusal, membership,
    prefetch, vote_refusal,
};

impl Raft {
    /// Returns the highest index known to be committed.
    pub fn commit(&self) -> LogIndex {
        self.common.commit()
    }

    /// Returns the highest index that the state machine has applied.
    pub fn applied(&self) -> LogIndex {
        self.common.applied
    }

    /// Returns the highest index of the log that is durable on this member.
    pub fn durable(&self) -> LogIndex {
        self.common.outbox.durable()
    }

    /// Returns the terms, sizes and configurations of the log, durable or not.
    pub fn log(&self) -> &Log {
        self.common.log()
    }

    /// Returns the state of the change to `wanted` that began at position `first`.
    /// [`Effect::MembershipChange`](crate::Effect::MembershipChange) reported that position, on this member or on another one.
    pub fn membership_change_state(&self, first: LogPosition, wanted: &DesiredMembership) -> MembershipChangeState {
        membership::state(self.log(), self.commit(), first, wanted)
    }

    /// Returns the settings that this member was started with.
    pub fn settings(&self) -> &Settings {
        &self.common.settings
    }

    /// Returns how many messages were dropped, by reason.
    pub fn ignored(&self) -> &IgnoredCounts {
        &self.common.ignored
    }

    /// Returns the candidate that this member voted for in the current term.
    pub fn vote(&self) -> Option<NodeId> {
        self.common.vote()
    }

    /// Returns the damage to this member's log that is not repaired yet. Until it is, the member does not campaign and
    /// acknowledges nothing, and votes only under the conditions in `log_repair`.
    pub fn damage(&self) -> Option<DamageId> {
        self.common.damage()
    }

    /// Returns whether the log has [damage](Self::damage) because of a [fault](DamageId::is_fault).
    pub fn is_damaged(&self) -> bool {
        self.damage().is_some_and(DamageId::is_fault)
    }

    /// Returns whether this member's votes may count; see [`StartState::suffrage`](crate::StartState) and
    /// [`Configuration::directories`](crate::Configuration).
    pub fn has_suffrage(&self) -> bool {
        self.common.has_suffrage()
    }

    /// Returns when the current election timeout began and when it ends, by this member's clock. A leader has none.
    pub fn election_timer(&self) -> Option<(Time, Time)> {
        let timer = &self.common.election_timer;
        match &self.role {
            RoleState::Follower(_) | RoleState::Candidate(_) => Some((timer.started_at(), timer.deadline())),
            RoleState::Leader(_) => None,
        }
    }

    /// Returns when this leader's lease ends, by its own clock (dissertation 6.4.1). Until then, any state that contains
    /// all entries through [`commit`](Self::commit) may answer a read, as for
    /// [`ReadKind::ByLease`](crate::ReadKind::ByLease). The next step may extend the lease, or end it early. `None` if
    /// there is no lease.
    pub fn lease_until(&self) -> Option<Time> {
        let RoleState::Leader(leader) = &self.role else { return None };
        leader.lease_until(&self.common).filter(|until| !self.is_halted && self.common.now < *until)
    }

    /// Whether this candidate only asks whether it could win (pre-vote, dissertation 9.6).
    pub fn is_asking_for_pre_votes(&self) -> bool {
        matches!(&self.role, RoleState::Candidate(candidate) if candidate.is_pre_voting())
    }

    /// Returns the servers that have granted this candidate their vote, or their pre-vote while it asks for those, by
    /// ascending id. Other roles return none.
    pub fn votes_granted(&self) -> impl Iterator<Item = NodeId> {
        let candidate = match &self.role {
            RoleState::Candidate(candidate) => Some(candidate),
            RoleState::Follower(_) | RoleState::Leader(_) => None,
        };
        candidate.into_iter().flat_map(|candidate| candidate.granted_voters())
    }

    /// Returns why this member would refuse a request for a vote if it arrived now. `None` if it would grant the vote,
    /// and for any other message. Use this only for visualizations and logs: [`step`](Self::step) decides the vote
    /// itself.
    pub fn vote_refusal(&self, from: NodeId, message: &Message) -> Option<VoteRefusal> {
        let asks_for_vote = matches!(message, Message::PreVote(_) | Message::RequestVote(_));
        asks_for_vote
            .then(|| self.common.voter_state(self.role.leader_alive(&self.common)))
            .and_then(|voter| vote_refusal::of(&voter, from, message))
    }

    /// Returns the next index that this leader sends to a peer (`nextIndex` in Figure 2).
    pub fn next_index(&self, peer: NodeId) -> Option<LogIndex> {
        match &self.role {
            RoleState::Leader(leader) => {
                leader.peers().find(|(id, _)| *id == peer).map(|(_, progress)| progress.next())
            }
            RoleState::Follower(_) | RoleState::Candidate(_) => None,
        }
    }

    /// Returns when this leader has sent the oldest entries that a peer has yet to acknowledge. `None` if there are none,
    /// or if the peer stores none because its disk is full.
    pub fn oldest_inflight(&self, peer: NodeId) -> Option<Time> {
        let RoleState::Leader(leader) = &self.role else { return None };
        let oldest = leader.progress(peer)?.oldest_inflight()?;
        if leader.is_full(&self.common, peer) { None } else { Some(oldest) }
    }

    /// Returns whether a message that this member has just ordered to be sent should pass the entries that wait for the link.
    ///
    /// Any order of messages is safe. But an AppendEntries that refers to entries in flight has to stay behind them.
    /// Otherwise the peer would refuse it, and the leader would send those entries again.
    pub fn is_urgent(&self, to: NodeId, message: &Message) -> bool {
        let Message::AppendEntries(append) = message else { return true };
        let RoleState::Leader(leader) = &self.role else { return false };
        append.entries.is_empty() && leader.progress(to).is_some_and(|peer| append.prev.index <= peer.acked_index())
    }

    /// Returns the longest time, since its start, that this member has waited for the next message of the leader it
    /// follows. A quiescent member does not wait, so that time is not counted.
    pub fn longest_silence(&self) -> Duration {
        self.common.longest_silence()
    }

    /// Returns whether the storage has failed to confirm a write for longer than
    /// [`storage_stall_ms_max`](crate::Settings::storage_stall_ms_max). Such a member neither campaigns nor votes.
    pub fn is_storage_stuck(&self) -> bool {
        self.common.is_storage_stuck()
    }

    /// Returns whether this member has heard from the leader of its term within the minimum election timeout before
    /// `now`.
    pub fn hears_leader(&self, now: Time) -> bool {
        let heard = self.common.last_leader_contact();
        heard.is_some_and(|heard| now.since(heard) < self.settings().election_timeout_min())
    }

    /// Returns the latest loss of acknowledged entries that this member has noticed as a leader, if any.
    pub fn latest_loss(&self) -> Option<LostEntriesReport> {
        self.common.losses.latest()
    }

    /// Returns whether this leader knows that `member` lost entries that it had acknowledged. `member` counts towards
    /// no majority until it has them back.
    /// Only entries that were lost by a [fault](DamageId::is_fault) count.
    pub fn is_repairing(&self, member: NodeId) -> bool {
        match &self.role {
            RoleState::Leader(leader) => leader.peers().any(|(id, progress)| {
                id == member && progress.repair_target().is_some_and(|target| target.damage.is_fault())
            }),
            RoleState::Follower(_) | RoleState::Candidate(_) => false,
        }
    }

    /// Returns a leader's view of the other members, by ascending id. In other roles it is empty.
    pub fn peers(&self) -> impl Iterator<Item = (NodeId, PeerStatus)> {
        let leader = match &self.role {
            RoleState::Leader(leader) => Some(leader),
            RoleState::Follower(_) | RoleState::Candidate(_) => None,
        };
        leader.into_iter().flat_map(|leader| leader.peers()).map(|(id, progress)| (id, progress.status()))
    }

    /// Returns a consistent copy of this member's state. It copies the configuration, so do not call it for every step.
    pub fn status(&self) -> Status {
        Status {
            id: self.id(),
            role: self.role(),
            term: self.term(),
            leader: self.leader(),
            rests: self.is_quiescent(),
            damaged: self.is_damaged(),
            commit: self.commit(),
            applied: self.applied(),
            last: self.log().last(),
            durable: self.durable(),
            base: self.log().base(),
            snapshot: self.snapshot().map_or(LogPosition::ZERO, |snapshot| snapshot.position),
            configuration: self.log().configuration().clone(),
            peers: self.peers().collect(),
            longest_silence: self.longest_silence(),
        }
    }

    /// Returns whether the state machine applies committed entries, that is, unless the node has reported
    /// [`MachineInput::CannotApply`](crate::MachineInput::CannotApply). A member that cannot apply does not lead.
    pub fn can_apply(&self) -> bool {
        self.common.can_apply
    }

    /// Returns whether this member leads, and the message tells it that a follower has at most the group's first entry. A driver may
    /// compact the log before it sends anything to such a follower.
    pub fn is_request_for_whole_log(&self, message: &Message) -> bool {
        let Message::AppendEntriesReply(reply) = message else { return false };
        let AppendOutcome::Conflict { hint, .. } = reply.outcome else { return false };
        hint.index <= LogIndex::new(1) && reply.term == self.term() && self.role() == Role::Leader
    }

    /// Returns whether this member stopped itself with [`Effect::Halt`](crate::Effect::Halt).
    pub fn is_halted(&self) -> bool {
        self.is_halted
    }

    /// Asks the processor for the memory that this member points to, and that its next step probably needs.
    pub fn prefetch(&self) {
        self.log().prefetch();
        self.common.outbox.prefetch();
        if let RoleState::Leader(leader) = &self.role {
            prefetch::value(&**leader);
        }
    }

    /// Like [`prefetch`](Self::prefetch), for what that memory points to.
    pub fn prefetch_indirect(&self) {
        if let RoleState::Leader(leader) = &self.role {
            leader.prefetch();
            prefetch::value(&self.log().configuration().directories);
        }
    }
}
