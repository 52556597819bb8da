//! Followers respond to candidates and to the leader (§5.2). A learner is a follower that may not campaign.

use super::candidate::ask_for_a_leader;
use super::{Handle, Transition, answer_pre_vote, answer_request_vote};
use crate::append::{self, Change, Fit};
use crate::installation::{self, Need};
use crate::shared::Shared;
use crate::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Effects, Ignored, InstallSnapshot, Message, NodeId, PreVote,
    PreVoteReply, RequestVote, RequestVoteReply, Room, TimeoutNow, commit,
};

#[derive(Debug, Clone, Default)]
pub(crate) struct Follower {
    /// The leader that this member follows. `None` until it hears from a leader.
    leader: Option<NodeId>,
    /// Whether this follower is quiescent and expects no heartbeats; see [`AppendEntries::rest`].
    is_quiescent: bool,
}

/// The role changes that a follower can make.
#[derive(Debug)]
pub(crate) enum Next {
    Stay,
    BecomeCandidate,
    /// The leader told this member to campaign.
    TakeOver,
}

impl From<Next> for Transition {
    fn from(next: Next) -> Self {
        match next {
            Next::Stay => Self::Stay,
            Next::BecomeCandidate => Self::BecomeCandidate,
            Next::TakeOver => Self::TakeOver,
        }
    }
}

impl Follower {
    /// Returns the leader that this member follows.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn hear(&mut self, leader: NodeId, shared: &mut Shared) {
        shared.hear_leader(leader);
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
    pub(crate) fn wake(&mut self, shared: &mut Shared) {
        if let Some(leader) = self.leader.filter(|_| self.is_quiescent) {
            self.hear(leader, shared);
        }
    }

    /// Handles the report that a host has gone silent. If the leader ran there and this follower is quiescent, the
    /// follower has no sign any more that the leader is alive.
    pub(crate) fn host_silent(&mut self, host: NodeId, shared: &mut Shared) {
        if self.is_quiescent && self.leader == Some(host) {
            self.is_quiescent = false;
            shared.lose_leader();
        }
    }

    /// Handles the end of a host's process, if the leader ran there. If only this member lost the connection, the
    /// others still hear the leader and refuse their votes (dissertation 4.2.3).
    pub(crate) fn hung_up(&mut self, host: NodeId, shared: &mut Shared) {
        if self.leader == Some(host) {
            self.is_quiescent = false;
            shared.miss_leader();
        }
    }

    /// Handles the deadline. If the election timeout has passed without a message from a leader, the follower campaigns
    /// (§5.2).
    pub(crate) fn on_deadline(&mut self, shared: &mut Shared, effects: &mut Effects) -> Next {
        if !shared.election_timer.has_expired(shared.now) {
            return Next::Stay;
        }
        if shared.may_campaign_now() {
            return Next::BecomeCandidate;
        }
        // This member may not campaign now. For example, it is a learner, its storage is stuck, or its leader may still
        // rely on it for a lease.
        shared.election_timer.restart(shared.now);
        if shared.waits_for_repair() && !shared.withholds_vote() {
            ask_for_a_leader(shared, effects);
        }
        Next::Stay
    }
}

impl Handle<PreVote> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: PreVote, effects: &mut Effects) -> Next {
        answer_pre_vote(shared, from, &message, shared.heard_leader_lately(), effects);
        Next::Stay
    }
}

impl Handle<RequestVote> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: RequestVote, effects: &mut Effects) -> Next {
        answer_request_vote(shared, from, &message, effects);
        Next::Stay
    }
}

impl Handle<AppendEntries> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: AppendEntries, effects: &mut Effects) -> Next {
        let AppendEntries { term: _, prev, entries, commit: leader_commit, round, rest, repair } = message;
        if shared.leader_of_term().is_some_and(|leader| leader != from) {
            shared.ignore(Ignored::SecondLeader);
            return Next::Stay;
        }
        shared.tell_if_full(from, effects);
        if shared.lacks_room_for(&entries) {
            self.hear(from, shared);
            return Next::Stay;
        }
        let is_heartbeat = entries.is_empty();
        if is_heartbeat {
            shared.hear_question(prev.index, leader_commit);
        }
        let fit = append::fit(shared.log(), shared.commit(), prev, entries);
        if fit.first_replaced().is_some_and(|first| first <= shared.verified()) {
            // The message would replace an entry that this leader's log is known to hold, but a leader only appends
            // (Figure 3). This member may have acknowledged that entry already, so it must not remove it.
            shared.ignore(Ignored::RewritesOwnTerm);
            return Next::Stay;
        }
        match fit {
            Fit::ConflictsWithCommitted => shared.ignore(Ignored::ConflictsWithCommitted),
            Fit::Refused { .. } if shared.lacks_room_for_more(prev.index) => self.hear(from, shared),
            Fit::Refused { hint } => {
                self.hear(from, shared);
                repair.into_iter().for_each(|target| shared.aim_at(target));
                shared.reply_append(from, round, AppendOutcome::Conflict { refused: prev.index, hint }, effects);
            }
            Fit::Accepted { change, verified } => {
                self.hear(from, shared);
                repair.into_iter().for_each(|target| shared.aim_at(target));
                if let Change::Append(entries) | Change::Replace(entries) = &change {
                    shared.space.store(entries);
                }
                match change {
                    Change::Nothing => {}
                    Change::Append(entries) => shared.append(entries, effects),
                    Change::Replace(entries) => shared.replace(entries, effects),
                }
                shared.verify_through(verified);
                shared.commit_through(commit::by_leader(shared.commit(), leader_commit, verified));
                if shared.has_vote_of_founder() {
                    // The leader may take this disk for that of a first member, so no commit may rely on it. If it was
                    // added again instead, the entries up to its removal are committed (see `directories`).
                    let durable = shared.commit().min(shared.outbox.durable());
                    match is_heartbeat {
                        true => shared.reply_append(from, round, AppendOutcome::Matched { durable }, effects),
                        false => shared.outbox.acknowledge(from, round, verified.min(shared.commit()), effects),
                    }
                    return Next::Stay;
                }
                if is_heartbeat {
                    // Answer a heartbeat without waiting for the disk, and acknowledge only what is already durable.
                    // Committed entries are in this leader's log (Leader Completeness, §5.4), even if they came with
                    // another leader's snapshot.
                    let durable = shared.verified().max(shared.commit()).min(shared.outbox.durable());
                    // The acknowledged index tells the leader that this follower is now quiescent. If this member's
                    // settings switch quiescence off, keep expecting heartbeats: hosts may not monitor each other, so a
                    // crash of the leader could go unnoticed.
                    if rest && durable >= prev.index && shared.settings.rest_after().is_some() {
                        self.is_quiescent = true;
                        shared.wait_from(None);
                        shared.election_timer.postpone(shared.now, 2 * shared.settings.rest_max());
                    }
                    shared.reply_append(from, round, AppendOutcome::Matched { durable }, effects);
                } else {
                    shared.outbox.acknowledge(from, round, verified, effects);
                }
            }
        }
        Next::Stay
    }
}

impl Handle<InstallSnapshot> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: InstallSnapshot, effects: &mut Effects) -> Next {
        let InstallSnapshot { term: _, round, snapshot } = message;
        if shared.leader_of_term().is_some_and(|leader| leader != from) {
            shared.ignore(Ignored::SecondLeader);
            return Next::Stay;
        }
        let covered = snapshot.position.index;
        match installation::need(shared.log(), shared.commit(), snapshot.position) {
            Need::ConflictsWithCommitted => shared.ignore(Ignored::ConflictsWithCommitted),
            // The log is known to match this leader's beyond the snapshot, but lacks the snapshot's last entry. So this
            // leader has replaced entries, but a correct leader only appends.
            Need::Needed if covered <= shared.verified() => shared.ignore(Ignored::RewritesOwnTerm),
            Need::Needed => {
                self.hear(from, shared);
                shared.want_installed(snapshot, from, round);
            }
            Need::Covered | Need::Contained => {
                self.hear(from, shared);
                shared.verify_through(covered);
                shared.commit_through(covered);
                shared.outbox.acknowledge(from, round, covered, effects);
            }
        }
        Next::Stay
    }
}

impl Handle<PreVoteReply> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, _: NodeId, _: PreVoteReply, _: &mut Effects) -> Next {
        // This reply to a PreVote came too late: the member has given up its candidacy or found a leader.
        shared.ignore(Ignored::UnexpectedReply);
        Next::Stay
    }
}

impl Handle<RequestVoteReply> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, _: NodeId, _: RequestVoteReply, _: &mut Effects) -> Next {
        // This reply to a RequestVote came too late: another candidate has won the term. Or its later term has just
        // turned this member into a follower.
        shared.ignore(Ignored::UnexpectedReply);
        Next::Stay
    }
}

impl Handle<AppendEntriesReply> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, _: NodeId, _: AppendEntriesReply, _: &mut Effects) -> Next {
        // This reply to an AppendEntries came after this member had stepped down as the leader, or its later term made
        // it do so.
        shared.ignore(Ignored::UnexpectedReply);
        Next::Stay
    }
}

impl Handle<TimeoutNow> for Follower {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, _: TimeoutNow, effects: &mut Effects) -> Next {
        // Obey only the leader that this member follows, because any other sender could make it disturb that leader
        // (dissertation 3.10). Obey only if this member is a voter whose storage works.
        let is_able = shared.can_apply && shared.space.room == Room::Enough;
        if self.leader == Some(from) && !is_able {
            // Refuse, so that the leader can choose another voter at once.
            let refusal = PreVoteReply { term: shared.term(), granted: false };
            shared.send(from, Message::PreVoteReply(refusal), effects);
            return Next::Stay;
        }
        if self.leader == Some(from) && shared.may_campaign() && shared.quorum.contains(shared.id) {
            return Next::TakeOver;
        }
        shared.ignore(Ignored::UntimelyTimeoutNow);
        Next::Stay
    }
}
