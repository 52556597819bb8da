//! The leader accepts commands, replicates them and decides which entries are committed (§5.3, §5.4).

use std::collections::{BTreeMap, BTreeSet};

use super::{Handle, Transition, answer_pre_vote, answer_request_vote};
use crate::check_quorum::AppendRoundTracker;
use crate::common_state::CommonState;
use crate::progress::{AppendBatch, Progress, RejectionAction};
use crate::read_index::ReadIndex;
use crate::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Commands, Effect, Effects, Entries, Entry, IgnoreReason,
    InstallSnapshot, LogIndex, LogPosition, NodeId, PreVote, PreVoteReply, ProposalId, ProposalOutcome, ReadId,
    RequestVote, RequestVoteReply, Round, SendEntriesOrder, SuccessorRank, Time, TimeoutNow, commit, prefetch,
};

mod blocked_entries;
mod disk_space;
mod first_follower;
mod follower_reads;
mod follower_repair;
mod heartbeats;
mod leadership_transfer;
mod lease;
mod membership;
mod presence_check;
mod quiescence;
mod removed_members;
mod slow_storage;
mod snapshot;

pub(crate) use follower_repair::FollowerEntryLosses;
use quiescence::Quiescence;
use removed_members::RemovedMember;

#[derive(Debug, Clone)]
pub(crate) struct Leader {
    /// The index of the first entry of this leadership. Until that entry is committed, the leader does not know which
    /// entries are committed (§8).
    noop: LogIndex,
    /// All other members of the latest configuration, by ascending id.
    peers: Vec<ReplicatedPeer>,
    /// Removed members that may not know about their removal yet.
    removed: Vec<RemovedMember>,
    /// Whether the latest configuration may wait for future voters to catch up, or lack the record of a disk.
    may_need_configuration: bool,
    change: membership::PendingChange,
    rounds: AppendRoundTracker,
    heartbeat_at: Time,
    /// When to check next whether a quorum is still in contact.
    quorum_check_at: Time,
    reads: ReadIndex,
    first_follower: first_follower::FirstFollower,
    /// Voters that refused to take over: their state machines cannot apply the log, or their disks are nearly full.
    unwilling: BTreeSet<NodeId>,
    /// How well the voters would lead, as far as the node has said so.
    ranks: BTreeMap<NodeId, SuccessorRank>,
    overtaken: Option<slow_storage::OvertakenWrite>,
    stalled: Option<blocked_entries::StalledCommit>,
    /// Followers that have said that their disks are full, and until when that counts.
    full: BTreeMap<NodeId, Time>,
    /// The voter that was last told to campaign because this leader cannot apply the log.
    timeout_now_sent_to: Option<NodeId>,
    /// Whether this leader has told a voter to campaign. That message may start an election at any later time in this
    /// term.
    has_called_election: bool,
    quiescence: Quiescence,
    /// When this leader last stopped being quiescent, if ever.
    woken_at: Option<Time>,
    /// The index through which the leader's own log was durable when it last checked which entries a quorum holds.
    counted_durable: LogIndex,
    /// Whether a peer's acknowledged index has changed since the leader last checked which entries a quorum holds.
    has_match_moved: bool,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(Leader {
    relative: [peers, removed, change, rounds, heartbeat_at, quorum_check_at, full],
    exact: [
        noop,
        may_need_configuration,
        reads,
        unwilling,
        ranks,
        timeout_now_sent_to,
        has_called_election,
        counted_durable,
        has_match_moved
    ],
    // Quiescence is switched off, no storage is stuck, no input checks the replication, and each read asks all followers.
    left_out: [quiescence, woken_at, overtaken, stalled, first_follower]
});

/// Another member of the cluster.
#[derive(Debug, Clone)]
struct ReplicatedPeer {
    id: NodeId,
    progress: Progress,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(ReplicatedPeer { relative: [progress], exact: [id] });

/// The role changes that a leader can make.
#[derive(Debug)]
pub(crate) enum NextRole {
    Stay,
    /// The leader steps down: it lost contact with its quorum, its storage is stuck, it was removed from the cluster,
    /// its entries reach no majority, or it cannot apply the log.
    BecomeFollower,
}

impl From<NextRole> for Transition {
    fn from(next: NextRole) -> Self {
        match next {
            NextRole::Stay => Self::Stay,
            NextRole::BecomeFollower => Self::BecomeFollower,
        }
    }
}

impl Leader {
    /// Begins the leadership of the current term by appending an empty entry of that term (§8).
    pub(crate) fn elected(common: &mut CommonState, electors: &[NodeId], effects: &mut Effects) -> Self {
        let last = common.log().last().index;
        let peers = membership::peers(common, Vec::new(), last, Round::ZERO);
        let removed = removed_members::removed_by_predecessors(common, last);
        common.note_leader_contact(common.id);
        let position = LogPosition::new(common.term(), last.next());
        let payload = membership::first_payload(common, electors);
        common.append(Entries::from_iter([Entry { position, payload }]), effects);
        Self {
            noop: position.index,
            peers,
            removed,
            may_need_configuration: true,
            change: membership::PendingChange::default(),
            rounds: AppendRoundTracker::new(&common.settings, common.now),
            heartbeat_at: common.now.after(common.settings.heartbeat()),
            quorum_check_at: common.now.after(common.settings.election_timeout_min()),
            reads: ReadIndex::default(),
            first_follower: first_follower::FirstFollower::default(),
            unwilling: BTreeSet::new(),
            ranks: BTreeMap::new(),
            overtaken: None,
            stalled: None,
            full: BTreeMap::new(),
            timeout_now_sent_to: None,
            has_called_election: false,
            quiescence: Quiescence::Active { since: common.now },
            woken_at: None,
            counted_durable: LogIndex::ZERO,
            has_match_moved: false,
        }
    }

    pub(crate) fn noop_index(&self) -> LogIndex {
        self.noop
    }

    /// Returns all other members and their replication state.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (NodeId, &Progress)> {
        self.peers.iter().map(|peer| (peer.id, &peer.progress))
    }

    pub(crate) fn progress(&self, id: NodeId) -> Option<&Progress> {
        self.peers.iter().find(|peer| peer.id == id).map(|peer| &peer.progress)
    }

    /// Returns the replication state of any server that this leader sends to: a peer or a removed member.
    fn peer_progress_mut(&mut self, id: NodeId) -> Option<&mut Progress> {
        match self.peers.iter().position(|peer| peer.id == id) {
            Some(at) => Some(&mut self.peers[at].progress),
            None => self.removed_progress_mut(id),
        }
    }

    /// Returns when the leader must next send a heartbeat, check its quorum, or check whether its storage is stuck.
    pub(crate) fn deadline(&self, common: &CommonState) -> Time {
        let sends_at = self.heartbeat_at.min(self.first_follower.ask_all_at);
        sends_at.min(self.quorum_check_at).min(self.storage_deadline(common))
    }

    pub(crate) fn on_deadline(&mut self, common: &mut CommonState, effects: &mut Effects) -> NextRole {
        if common.now >= self.storage_deadline(common) {
            return NextRole::BecomeFollower;
        }
        if common.now >= self.quorum_check_at {
            if !self.is_in_contact(common) {
                // This leader may be isolated and already replaced, so it must stop accepting commands and reads
                // (dissertation 6.2).
                return NextRole::BecomeFollower;
            }
            self.quorum_check_at = self.quorum_contact(common).after(common.settings.election_timeout_min());
        }
        if common.now >= self.heartbeat_at {
            self.heartbeat_at = self.next_heartbeat_at(common);
        }
        if common.now >= self.heartbeat_at.min(self.first_follower.ask_all_at) {
            self.send_heartbeats(common, effects);
            self.send_timeout_now(common, effects);
            self.become_quiescent_if_all_are(common);
        }
        NextRole::Stay
    }

    /// Returns when the next heartbeat is due: one heartbeat interval after the earliest time at which some peer is
    /// known to have heard this leader. Entries count as heartbeats, too (§5.2): a peer that answered a message has
    /// received it, at or after the time of its sending. If the leader's disk or its followers are slow, there is no
    /// such answer, and heartbeats are sent as usual. If the leader has something to say that only heartbeats carry,
    /// the next one is due at once.
    fn next_heartbeat_at(&self, common: &CommonState) -> Time {
        let is_plain = self.removed.is_empty()
            && self.reads.is_empty()
            && common.transfer.is_none()
            && matches!(self.quiescence, Quiescence::Active { .. })
            && self.peers.iter().all(|peer| peer.progress.repair_target().is_none());
        if !is_plain {
            return common.now;
        }
        let heard_at = self.peers.iter().map(|peer| peer.progress.last_contact()).min();
        heard_at.map_or(common.now, |at| at.after(common.settings.heartbeat()))
    }

    /// Returns the latest time at which a quorum certainly still followed this leader.
    fn quorum_contact(&self, common: &CommonState) -> Time {
        let contact_of = |id| match self.progress(id) {
            Some(progress) => progress.last_contact(),
            None if id == common.id => common.now,
            None => Time::ZERO,
        };
        common.quorum.quorum_value(contact_of).unwrap_or(Time::ZERO)
    }

    /// Returns whether a quorum followed this leader within the minimum election timeout.
    pub(crate) fn is_in_contact(&self, common: &CommonState) -> bool {
        common.now.since(self.quorum_contact(common)) < common.settings.election_timeout_min()
    }

    /// Appends commands. They are sent to the peers at the end of the step.
    pub(crate) fn propose(
        &mut self,
        common: &mut CommonState,
        id: ProposalId,
        commands: Commands,
        effects: &mut Effects,
    ) {
        if common.transfer.is_some() {
            // The target of the transfer must catch up with the log (dissertation 3.10).
            effects.push(Effect::Proposed { id, outcome: ProposalOutcome::HandingOver });
            return;
        }
        let last = common.log().last().index;
        let uncommitted_bytes = common.log().bytes_between(common.commit(), last);
        if uncommitted_bytes > common.settings.uncommitted_bytes_max {
            // Without a quorum no entry commits, and the log must not grow without bound.
            effects.push(Effect::Proposed { id, outcome: ProposalOutcome::Overloaded });
            return;
        }
        let first = LogPosition::new(common.term(), last.next());
        if !commands.is_empty() {
            common.append(Entries::of_commands(first, commands), effects);
        }
        effects.push(Effect::Proposed { id, outcome: ProposalOutcome::Appended { first } });
    }

    /// Adds a read that asks all followers.
    pub(crate) fn read(&mut self, common: &CommonState, id: ReadId) {
        self.first_follower.must_ask_all = true;
        self.read_for_client(common, id);
    }

    /// Adds a read, which is answered at the end of this step or a later one. It may ask [one follower first](first_follower).
    pub(crate) fn read_for_client(&mut self, common: &CommonState, id: ReadId) {
        // All entries that earlier leaders committed lie before this leader's no-op.
        let index = common.commit().max(self.noop);
        self.reads.add_read(id, index, self.rounds.last());
    }

    pub(crate) fn on_peer_unreachable(&mut self, peer: NodeId) {
        let last_round = self.rounds.last();
        // The peer may have refused to lead because it cannot apply the log. It may come back with a build that can, so
        // allow it as a target again.
        self.unwilling.remove(&peer);
        if let Some(progress) = self.peer_progress_mut(peer) {
            progress.mark_unreachable(last_round);
        }
    }

    /// Ends the leadership. Reads that wait for a quorum cannot be confirmed here any more.
    pub(crate) fn step_down(&mut self, effects: &mut Effects) {
        self.reads.refuse_all().for_each(|id| effects.push(Effect::ReadRefused { id, leader: None }));
    }

    /// Performs the leader's work that any input can make necessary: it commits, answers reads, continues a membership
    /// change and replicates.
    pub(crate) fn finish(&mut self, common: &mut CommonState, effects: &mut Effects) -> NextRole {
        // A leader that cannot apply the log hands over its leadership, and appends nothing meanwhile. Begin that
        // before this step appends anything, because an earlier transfer may just have ended.
        let is_of_no_use = !common.can_apply && !self.transfer_if_cannot_apply(common);
        self.advance_commit(common);
        self.answer_reads(common, effects);
        self.notify_removed_members(common, effects);
        let next = self.continue_change(common, effects);
        self.note_faster_majority(common);
        self.replicate(common, effects);
        if matches!(next, NextRole::BecomeFollower) || is_of_no_use {
            // A removed leader does not hand over: the other members elect one of themselves.
            return NextRole::BecomeFollower;
        }
        self.continue_transfer(common, effects);
        NextRole::Stay
    }

    /// Advances the commit index to the last entry that a quorum holds durably, including this leader's own disk (§5.3,
    /// §5.4.2).
    fn advance_commit(&mut self, common: &mut CommonState) {
        let durable = common.outbox.durable();
        if !self.has_match_moved && durable == self.counted_durable {
            return;
        }
        self.has_match_moved = false;
        self.counted_durable = durable;
        let matched_of = |id| match self.progress(id) {
            Some(progress) => progress.matched(),
            None if id == common.id => durable,
            None => LogIndex::ZERO,
        };
        let replicated = common.quorum.quorum_value(matched_of).unwrap_or(LogIndex::ZERO);
        common.commit_through(commit::leader_commit_index(common.log(), common.term(), replicated, common.commit()));
    }

    fn answer_reads(&mut self, common: &mut CommonState, effects: &mut Effects) {
        if self.reads.is_empty() {
            return;
        }
        let echoed_of = |id| match self.progress(id) {
            Some(progress) => progress.acked_round(),
            None if id == common.id => Round::new(u64::MAX),
            None => Round::ZERO,
        };
        let confirmed = common.quorum.quorum_value(echoed_of).unwrap_or(Round::ZERO);
        if common.commit() >= self.noop {
            while let Some((id, index)) = self.reads.take_confirmed(confirmed) {
                effects.push(Effect::ReadReady { id, index });
                self.choose_first_follower(common, confirmed);
            }
        }
        if self.reads.is_empty() {
            self.first_follower.ask_all_at = Time::NEVER;
        } else if self.reads.wants_round(confirmed) {
            if !self.ask_first_follower(common, effects) {
                self.send_heartbeats(common, effects);
            }
            self.reads.mark_heartbeat_as_for_reads();
        } else if self.reads.lacks_round() {
            let round_trip = common.now.since(self.quorum_contact(common));
            let waits_until = common.now.after(self.reads.wait_for_round(common.settings.heartbeat(), round_trip));
            self.heartbeat_at = self.heartbeat_at.min(waits_until);
        }
    }

    /// Orders the entries that fit into each peer's window, or a snapshot for a peer that needs compacted entries.
    fn replicate(&mut self, common: &mut CommonState, effects: &mut Effects) {
        if self.removed.is_empty() && self.peers().all(|(_, progress)| progress.has_nothing_to_get(common.log())) {
            return;
        }
        let mut peers = std::mem::take(&mut self.peers);
        for ReplicatedPeer { id, progress } in &mut peers {
            if progress.has_nothing_to_get(common.log()) {
                continue;
            }
            if progress.acked_index() == LogIndex::ZERO
                && !common.identities.may_get_entries(*id, common.log().configuration())
            {
                continue;
            }
            while let Some(batch) = progress.next_batch(common.log(), &common.settings, common.now) {
                let order = self.order_replication(common, *id, &batch);
                progress.record_sent(&batch, order.round, common.now);
                effects.push(Effect::Replicate(order));
            }
            self.send_snapshot_if_wanted(common, *id, progress, effects);
        }
        self.peers = peers;
        if !self.removed.is_empty() {
            self.replicate_to_removed(common, effects);
        }
    }

    fn order_replication(&mut self, common: &CommonState, peer: NodeId, batch: &AppendBatch) -> SendEntriesOrder {
        SendEntriesOrder {
            peer,
            term: common.term(),
            prev: batch.prev,
            through: batch.through,
            commit: common.commit(),
            round: self.rounds.next_round(common.now),
        }
    }

    /// Asks the processor for the memory that the next write needs.
    pub(crate) fn prefetch(&self) {
        prefetch::value(&self.peers[..]);
        self.rounds.prefetch();
        self.peers.iter().for_each(|peer| peer.progress.prefetch());
    }
}

impl Handle<AppendEntriesReply> for Leader {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: AppendEntriesReply,
        effects: &mut Effects,
    ) -> NextRole {
        let AppendEntriesReply { term: _, round, outcome, damage: _ } = message;
        let now = common.now;
        let last_round = self.rounds.last();
        let last = common.log().last().index;
        let sent_at = self.rounds.sent_at(round);
        let Some(progress) = self.peer_progress_mut(from) else {
            common.count_ignored(IgnoreReason::UnknownSender);
            return NextRole::Stay;
        };
        let is_beyond = match outcome {
            AppendOutcome::Matched { durable } => durable > last,
            AppendOutcome::Conflict { refused, .. } => refused > last,
            AppendOutcome::Stale => false,
        };
        if is_beyond || round > last_round || round == Round::ZERO {
            common.count_ignored(IgnoreReason::BeyondSent);
            return NextRole::Stay;
        }
        if !progress.is_current_round(round) {
            // The reply is from before this member was removed and added again, perhaps with another disk.
            common.count_ignored(IgnoreReason::UnexpectedReply);
            return NextRole::Stay;
        }
        if matches!(outcome, AppendOutcome::Stale) {
            // The reply says that the request had an outdated term. So it answers a request from an earlier leadership
            // of this server, and tells nothing about the sender's log.
            common.count_ignored(IgnoreReason::Malformed);
            return NextRole::Stay;
        }
        if matches!(outcome, AppendOutcome::Conflict { refused, hint } if hint.index >= refused) {
            common.count_ignored(IgnoreReason::Malformed);
            return NextRole::Stay;
        }
        self.detect_loss(from, &message, common);
        let Some(progress) = self.peer_progress_mut(from) else { return NextRole::Stay };
        match outcome {
            AppendOutcome::Matched { durable } => {
                progress.record_reply(round, sent_at, now);
                let was_sent_snapshot = progress.is_receiving_snapshot();
                let has_moved = progress.record_ack(durable, round, last_round, common.log(), &common.settings, now);
                if was_sent_snapshot && !progress.is_receiving_snapshot() {
                    // The peer's state machine continues from the snapshot, even if it could not apply an earlier
                    // entry.
                    self.unwilling.remove(&from);
                }
                self.has_match_moved |= has_moved;
                self.forget_if_notified(from, durable, round);
            }
            AppendOutcome::Conflict { refused, hint } => {
                progress.record_reply(round, sent_at, now);
                if progress.record_refusal(refused, hint, round, last_round, common.log()) == RejectionAction::Late {
                    common.count_ignored(IgnoreReason::UnexpectedReply);
                }
            }
            AppendOutcome::Stale => {}
        }
        self.probe_if_overdue(common, from, effects);
        self.become_quiescent_if_all_are(common);
        NextRole::Stay
    }
}

impl Handle<PreVote> for Leader {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, from: NodeId, message: PreVote, effects: &mut Effects) -> NextRole {
        answer_pre_vote(common, from, &message, self.is_alive(common), effects);
        NextRole::Stay
    }
}

impl Handle<RequestVote> for Leader {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: RequestVote,
        effects: &mut Effects,
    ) -> NextRole {
        // The request is refused, because this leader voted for itself in this term.
        answer_request_vote(common, from, &message, effects);
        NextRole::Stay
    }
}

impl Handle<AppendEntries> for Leader {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: AppendEntries, _: &mut Effects) -> NextRole {
        // A term has only one leader (Election Safety, §5.2), and that is this member.
        common.count_ignored(IgnoreReason::SecondLeader);
        NextRole::Stay
    }
}

impl Handle<InstallSnapshot> for Leader {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: InstallSnapshot, _: &mut Effects) -> NextRole {
        // A term has only one leader (Election Safety, §5.2), and that is this member.
        common.count_ignored(IgnoreReason::SecondLeader);
        NextRole::Stay
    }
}

impl Handle<PreVoteReply> for Leader {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: PreVoteReply, _: &mut Effects) -> NextRole {
        // This leader is already elected, so another pre-vote does not matter.
        common.count_ignored(IgnoreReason::UnexpectedReply);
        NextRole::Stay
    }
}

impl Handle<RequestVoteReply> for Leader {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: RequestVoteReply, _: &mut Effects) -> NextRole {
        // This leader is already elected with a majority of the votes, so another one does not matter.
        common.count_ignored(IgnoreReason::UnexpectedReply);
        NextRole::Stay
    }
}

impl Handle<TimeoutNow> for Leader {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: TimeoutNow, _: &mut Effects) -> NextRole {
        // Only the leader of this term may send a TimeoutNow, and that is this member.
        common.count_ignored(IgnoreReason::UntimelyTimeoutNow);
        NextRole::Stay
    }
}
