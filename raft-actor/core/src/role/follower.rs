//! Followers respond to candidates and to the leader (§5.2). A learner is a follower that may not campaign.

use super::candidate::signal_need_for_leader;
use super::{Handle, Transition, answer_pre_vote, answer_request_vote};
use crate::append::{self, LogMatch, ReceiverLogChange};
use crate::common_state::CommonState;
use crate::snapshot_install::{self, SnapshotComparison};
use crate::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Effects, IgnoreReason, InstallSnapshot, NodeId, PreVote,
    PreVoteReply, RequestVote, RequestVoteReply, TimeoutNow, commit,
};

#[derive(Debug, Clone, Hash, Default)]
pub(crate) struct Follower {
    /// The leader that this member follows. `None` until it hears from a leader.
    leader: Option<NodeId>,
    /// Whether this follower is quiescent and expects no heartbeats; see [`AppendEntries::rest`].
    is_quiescent: bool,
}

/// The role changes that a follower can make.
#[derive(Debug)]
pub(crate) enum NextRole {
    Stay,
    BecomeCandidate,
    /// The leader told this member to campaign.
    TakeOver,
}

impl From<NextRole> for Transition {
    fn from(next: NextRole) -> Self {
        match next {
            NextRole::Stay => Self::Stay,
            NextRole::BecomeCandidate => Self::BecomeCandidate,
            NextRole::TakeOver => Self::TakeOver,
        }
    }
}

impl Follower {
    /// Returns the leader that this member follows.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn accept_leader(&mut self, leader: NodeId, common: &mut CommonState) {
        common.note_leader_contact(leader);
        self.leader = Some(leader);
        self.is_quiescent = false;
    }

    pub(crate) fn is_quiescent(&self) -> bool {
        self.is_quiescent
    }

    /// Stops being quiescent and watches the leader again, because the group is no longer idle. While the follower was
    /// quiescent, the leader's host vouched for the leader. So the leader counts as heard until now, and requests for
    /// votes are refused, as with heartbeats (dissertation 4.2.3). If the leader is gone, that costs only one election
    /// timeout.
    pub(crate) fn wake(&mut self, common: &mut CommonState) {
        if self.is_quiescent
            && let Some(leader) = self.leader
        {
            self.accept_leader(leader, common);
        }
    }

    /// Handles the report that a host has gone silent. If the leader ran there and this follower is quiescent, the
    /// follower has no sign any more that the leader is alive.
    pub(crate) fn on_host_silent(&mut self, host: NodeId, common: &mut CommonState) {
        if self.is_quiescent && self.leader == Some(host) {
            self.is_quiescent = false;
            common.forget_leader();
        }
    }

    /// Handles the end of a host's process, if the leader ran there. If only this member lost the connection, the
    /// others still hear the leader and refuse their votes (dissertation 4.2.3).
    pub(crate) fn on_peer_exit(&mut self, host: NodeId, common: &mut CommonState) {
        if self.leader == Some(host) {
            self.is_quiescent = false;
            common.on_leader_exit();
        }
    }

    /// Handles the deadline. If the election timeout has passed without a message from a leader, the follower campaigns
    /// (§5.2).
    pub(crate) fn on_deadline(&mut self, common: &mut CommonState, effects: &mut Effects) -> NextRole {
        if !common.election_timer.has_expired(common.now) {
            return NextRole::Stay;
        }
        if common.may_campaign_now() && !common.lets_others_campaign() {
            return NextRole::BecomeCandidate;
        }
        // This member may not campaign now. For example, it is a learner, its storage is stuck, or its leader may still
        // rely on it for a lease.
        common.election_timer.restart(common.now);
        if common.may_lead_after_catch_up() && !common.withholds_vote() {
            signal_need_for_leader(common, effects);
        }
        NextRole::Stay
    }
}

impl Handle<PreVote> for Follower {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, from: NodeId, message: PreVote, effects: &mut Effects) -> NextRole {
        answer_pre_vote(common, from, &message, common.has_recent_leader(), effects);
        NextRole::Stay
    }
}

impl Handle<RequestVote> for Follower {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: RequestVote,
        effects: &mut Effects,
    ) -> NextRole {
        answer_request_vote(common, from, &message, effects);
        NextRole::Stay
    }
}

impl CommonState {
    /// Lets a member without entries turn to another leader of this term, because the two may belong to different
    /// foundings. It forgets no more than in a restart. Returns whether it has done so.
    pub(crate) fn leave_leader_if_blank(&mut self) -> bool {
        let is_blank = self.identities.may_enter_any_founding();
        if is_blank {
            self.forget_leader_of_term();
        }
        is_blank
    }
}

impl Handle<AppendEntries> for Follower {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: AppendEntries,
        effects: &mut Effects,
    ) -> NextRole {
        let AppendEntries { term: _, prev, entries, commit: leader_commit, round, rest, repair } = message;
        if common.leader_of_term().is_some_and(|leader| leader != from) && !common.leave_leader_if_blank() {
            common.count_ignored(IgnoreReason::SecondLeader);
            return NextRole::Stay;
        }
        if common.lacks_space_for(&entries) {
            self.accept_leader(from, common);
            return NextRole::Stay;
        }
        let is_heartbeat = entries.is_empty();
        if is_heartbeat {
            common.on_probe(prev.index, leader_commit);
        }
        let fit = append::match_log(common.log(), common.commit(), prev, entries);
        if fit.first_replaced().is_some_and(|first| first <= common.verified_index()) {
            // The message would replace an entry that this leader's log is known to hold, but a leader only appends
            // (Figure 3). This member may have acknowledged that entry already, so it must not remove it.
            common.count_ignored(IgnoreReason::RewritesOwnTerm);
            return NextRole::Stay;
        }
        match fit {
            LogMatch::ConflictsWithCommitted => common.count_ignored(IgnoreReason::ConflictsWithCommitted),
            LogMatch::Refused { .. } if common.lacks_space_for_more(prev.index) => self.accept_leader(from, common),
            LogMatch::Refused { hint } => {
                self.accept_leader(from, common);
                repair.into_iter().for_each(|target| common.set_repair_target(target));
                common.reply_append(from, round, AppendOutcome::Conflict { refused: prev.index, hint }, effects);
            }
            LogMatch::Accepted { change, verified } => {
                self.accept_leader(from, common);
                repair.into_iter().for_each(|target| common.set_repair_target(target));
                if let ReceiverLogChange::Append(entries) | ReceiverLogChange::Replace(entries) = &change {
                    common.space.record_stored(entries);
                }
                match change {
                    ReceiverLogChange::Nothing => {}
                    ReceiverLogChange::Append(entries) => common.append(entries, effects),
                    ReceiverLogChange::Replace(entries) => common.replace(entries, effects),
                }
                common.record_verified_through(verified);
                common.commit_through(commit::follower_commit_index(common.commit(), leader_commit, verified));
                // If this disk has a founder's vote, a leader with an earlier build may count it, so no commit may rely
                // on it. If it was added again instead, the entries up to its removal are committed (see `identity`).
                let acknowledged_max = if common.identities.has_vote_of_founder(common.log().configuration()) {
                    common.commit()
                } else {
                    common.log().last().index
                };
                if is_heartbeat {
                    // Answer a heartbeat without waiting for the disk, and acknowledge only what is already durable.
                    // Committed entries are in this leader's log (Leader Completeness, §5.4), even if they came with
                    // another leader's snapshot.
                    let durable = common.verified_index().max(common.commit()).min(common.outbox.durable());
                    let durable = durable.min(acknowledged_max);
                    // The acknowledged index tells the leader that this follower is now quiescent. If this member's
                    // settings switch quiescence off, keep expecting heartbeats: hosts may not monitor each other, so a
                    // crash of the leader could go unnoticed.
                    if rest && durable >= prev.index && common.settings.quiesce_after().is_some() {
                        self.is_quiescent = true;
                        common.restart_silence_timer(None);
                        common.election_timer.postpone(common.now, 2 * common.settings.quiescence_max());
                    }
                    common.reply_append(from, round, AppendOutcome::Matched { durable }, effects);
                } else {
                    common.outbox.acknowledge(from, round, verified.min(acknowledged_max), effects);
                }
            }
        }
        NextRole::Stay
    }
}

impl Handle<InstallSnapshot> for Follower {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: InstallSnapshot,
        effects: &mut Effects,
    ) -> NextRole {
        let InstallSnapshot { term: _, round, snapshot } = message;
        if common.leader_of_term().is_some_and(|leader| leader != from) && !common.leave_leader_if_blank() {
            common.count_ignored(IgnoreReason::SecondLeader);
            return NextRole::Stay;
        }
        let covered = snapshot.position.index;
        match snapshot_install::compare_snapshot(common.log(), common.commit(), snapshot.position) {
            SnapshotComparison::ConflictsWithCommitted => common.count_ignored(IgnoreReason::ConflictsWithCommitted),
            // The log is known to match this leader's beyond the snapshot, but lacks the snapshot's last entry. So this
            // leader has replaced entries, but a correct leader only appends.
            SnapshotComparison::Needed if covered <= common.verified_index() => {
                common.count_ignored(IgnoreReason::RewritesOwnTerm)
            }
            SnapshotComparison::Needed => {
                self.accept_leader(from, common);
                common.record_snapshot_to_install(snapshot, from, round);
            }
            SnapshotComparison::Covered | SnapshotComparison::Contained => {
                self.accept_leader(from, common);
                common.record_verified_through(covered);
                common.commit_through(covered);
                common.outbox.acknowledge(from, round, covered, effects);
            }
        }
        NextRole::Stay
    }
}

impl Handle<PreVoteReply> for Follower {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: PreVoteReply, _: &mut Effects) -> NextRole {
        // This reply to a PreVote came too late: the member has given up its candidacy or found a leader.
        common.count_ignored(IgnoreReason::UnexpectedReply);
        NextRole::Stay
    }
}

impl Handle<RequestVoteReply> for Follower {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, reply: RequestVoteReply, _: &mut Effects) -> NextRole {
        // This reply to a RequestVote came too late: another candidate has won the term. Or its later term has just
        // turned this member into a follower.
        if reply.granted {
            common.note_late_vote();
        }
        common.count_ignored(IgnoreReason::UnexpectedReply);
        NextRole::Stay
    }
}

impl Handle<AppendEntriesReply> for Follower {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: AppendEntriesReply, _: &mut Effects) -> NextRole {
        // This reply to an AppendEntries came after this member had stepped down as the leader, or its later term made
        // it do so.
        common.count_ignored(IgnoreReason::UnexpectedReply);
        NextRole::Stay
    }
}

impl Handle<TimeoutNow> for Follower {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, from: NodeId, _: TimeoutNow, _: &mut Effects) -> NextRole {
        // Obey only the leader that this member follows, because any other sender could make it disturb that leader
        // (dissertation 3.10). Obey only if this member is a voter whose storage works.
        if self.leader == Some(from) && !common.is_able_to_lead() {
            // The leader learns of the refusal from a `FollowerNotice`.
            return NextRole::Stay;
        }
        if self.leader == Some(from) && common.may_campaign() && common.quorum.contains(common.id) {
            return NextRole::TakeOver;
        }
        common.count_ignored(IgnoreReason::UntimelyTimeoutNow);
        NextRole::Stay
    }
}
