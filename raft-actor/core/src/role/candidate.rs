//! Candidates try to become the leader. First they ask whether they could win (pre-vote, dissertation 9.6), then they
//! campaign in a new term (§5.2).

use std::collections::BTreeMap;

use super::{Handle, Transition, answer_pre_vote, answer_request_vote};
use crate::common_state::CommonState;
use crate::quorum::VoteResult;
use crate::{
    AppendEntries, AppendEntriesReply, Effects, IgnoreReason, InstallSnapshot, LogPosition, Message, NodeId, PreVote,
    PreVoteReply, RequestVote, RequestVoteReply, TimeoutNow,
};

#[derive(Debug, Clone, Hash)]
pub(crate) struct Candidate {
    phase: ElectionPhase,
    /// The voters that have answered in this phase (pre-vote or election), and whether they granted their vote.
    votes: BTreeMap<NodeId, bool>,
}

/// The phase of a candidacy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ElectionPhase {
    /// The candidate asks whether it could win, without increasing any server's term.
    PreVote,
    /// The candidate asks for votes in a new term.
    Election,
}

/// The reason for a campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CampaignCause {
    /// The election timeout has passed without a leader (§5.2), and a quorum has granted its pre-vote.
    Timeout,
    /// The leader told this member to campaign (dissertation 3.10).
    TimeoutNow,
}

/// The role changes that a candidate can make.
#[derive(Debug)]
pub(crate) enum NextRole {
    Stay,
    /// The candidate lost the vote, or supports another candidate.
    BecomeFollower,
    /// The candidate received a message from the leader of its term, and follows that leader.
    Follow(NodeId, Box<Message>),
    /// The candidate tries again, beginning with the pre-vote.
    BecomeCandidate,
    BecomeLeader,
}

impl From<NextRole> for Transition {
    fn from(next: NextRole) -> Self {
        match next {
            NextRole::Stay => Self::Stay,
            NextRole::BecomeFollower => Self::BecomeFollower,
            NextRole::Follow(leader, message) => Self::Follow(leader, message),
            NextRole::BecomeCandidate => Self::BecomeCandidate,
            NextRole::BecomeLeader => Self::BecomeLeader,
        }
    }
}

impl Candidate {
    /// Starts with the pre-vote: asks all voters whether they would vote for this member in the next term.
    pub(crate) fn start(common: &mut CommonState, effects: &mut Effects) -> Self {
        common.election_timer.randomize();
        common.election_timer.restart(common.now);
        common.election_timer.repeat_if_hurrying(common.now);
        let request = PreVote { term: common.term().next(), last: common.log().last() };
        request_votes(common, &Message::PreVote(request), effects);
        let mut candidate = Self { phase: ElectionPhase::PreVote, votes: BTreeMap::new() };
        candidate.votes.insert(common.id, true);
        if candidate.vote_result(common) == VoteResult::Won {
            candidate.begin_election(CampaignCause::Timeout, common, effects);
        }
        candidate
    }

    /// Starts with the election, because the leader told this member to campaign. Voters would refuse a pre-vote while
    /// the leader is alive (dissertation 3.10).
    pub(crate) fn from_transfer(common: &mut CommonState, effects: &mut Effects) -> Self {
        let mut candidate = Self { phase: ElectionPhase::Election, votes: BTreeMap::new() };
        candidate.begin_election(CampaignCause::TimeoutNow, common, effects);
        candidate
    }

    /// Returns whether this candidate is still in the pre-vote phase.
    pub(crate) fn is_pre_voting(&self) -> bool {
        self.phase == ElectionPhase::PreVote
    }

    /// Returns the voters that have granted this candidate a vote in the current phase.
    pub(crate) fn granted_voters(&self) -> impl Iterator<Item = NodeId> {
        self.votes.iter().filter(|(_, granted)| **granted).map(|(voter, _)| *voter)
    }

    /// Begins an election: enters a new term, votes for itself, and sends RequestVote to all other voters (§5.2).
    fn begin_election(&mut self, cause: CampaignCause, common: &mut CommonState, effects: &mut Effects) {
        self.phase = ElectionPhase::Election;
        // The candidate's vote for itself counts once that vote is durable; see `on_persisted`.
        self.votes.clear();
        common.enter_term(common.term().next());
        common.vote_for(common.id);
        common.election_timer.restart(common.now);
        let leadership_transfer = cause == CampaignCause::TimeoutNow;
        let request = RequestVote { term: common.term(), last: common.log().last(), leadership_transfer };
        request_votes(common, &Message::RequestVote(request), effects);
    }

    /// Handles the deadline. If the election timeout has passed without a winner, the candidate tries again (§5.2).
    pub(crate) fn on_deadline(&mut self, common: &mut CommonState) -> NextRole {
        if !common.election_timer.has_expired(common.now) {
            NextRole::Stay
        } else if common.may_campaign_now() {
            NextRole::BecomeCandidate
        } else {
            common.election_timer.restart(common.now);
            NextRole::BecomeFollower
        }
    }

    /// Handles a confirmation by the storage. If it includes this candidate's vote for itself, that vote counts from
    /// now on.
    pub(crate) fn on_persisted(&mut self, common: &mut CommonState) -> NextRole {
        match self.phase {
            ElectionPhase::Election if common.outbox.is_hard_state_durable() => {
                self.votes.insert(common.id, true);
                self.transition_after_vote(common)
            }
            ElectionPhase::Election | ElectionPhase::PreVote => NextRole::Stay,
        }
    }

    fn vote_result(&self, common: &CommonState) -> VoteResult {
        common.quorum.vote_result(|voter| self.votes.get(&voter).copied())
    }

    fn transition_after_vote(&self, common: &CommonState) -> NextRole {
        match self.vote_result(common) {
            // Other voters can form a quorum without this member, but its own term and vote must be durable before it
            // leads.
            VoteResult::Won if common.outbox.is_hard_state_durable() => NextRole::BecomeLeader,
            VoteResult::Won | VoteResult::Pending => NextRole::Stay,
            VoteResult::Lost => NextRole::BecomeFollower,
        }
    }
}

/// Asks for a pre-vote although this member may not campaign, so that the others know that it needs a leader. The
/// request claims an empty log, so no voter grants it, and the answers do not matter. It also goes to learners, which may
/// be the only voters by now.
pub(super) fn signal_need_for_leader(common: &mut CommonState, effects: &mut Effects) {
    let request = PreVote { term: common.term().next(), last: LogPosition::ZERO };
    let mut others = common.log().configuration().members();
    others.remove(&common.id);
    for member in others {
        common.send(member, Message::PreVote(request.clone()), effects);
    }
}

fn request_votes(common: &mut CommonState, message: &Message, effects: &mut Effects) {
    let others: Vec<NodeId> = common.quorum.voters().filter(|voter| *voter != common.id).collect();
    for voter in others {
        common.send(voter, message.clone(), effects);
    }
}

impl Handle<PreVote> for Candidate {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, from: NodeId, message: PreVote, effects: &mut Effects) -> NextRole {
        let has_yielded = answer_pre_vote(common, from, &message, common.has_recent_leader(), effects);
        if has_yielded { NextRole::BecomeFollower } else { NextRole::Stay }
    }
}

impl Handle<PreVoteReply> for Candidate {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: PreVoteReply,
        effects: &mut Effects,
    ) -> NextRole {
        let is_answer = !message.granted || message.term == common.term().next();
        if self.phase != ElectionPhase::PreVote || !is_answer {
            common.count_ignored(IgnoreReason::UnexpectedReply);
            return NextRole::Stay;
        }
        // Only a voter's first answer counts.
        self.votes.entry(from).or_insert(message.granted);
        match self.vote_result(common) {
            VoteResult::Won if common.may_campaign_now() => {
                self.begin_election(CampaignCause::Timeout, common, effects)
            }
            VoteResult::Pending => {}
            // This member may no longer campaign, for example because its disk has stopped responding.
            VoteResult::Won | VoteResult::Lost => return NextRole::BecomeFollower,
        }
        NextRole::Stay
    }
}

impl Handle<RequestVote> for Candidate {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: RequestVote,
        effects: &mut Effects,
    ) -> NextRole {
        // During an election this candidate has voted for itself. In the pre-vote phase it may not have voted yet, and
        // can grant the request.
        if answer_request_vote(common, from, &message, effects) { NextRole::BecomeFollower } else { NextRole::Stay }
    }
}

impl Handle<RequestVoteReply> for Candidate {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: RequestVoteReply,
        _: &mut Effects,
    ) -> NextRole {
        if self.phase != ElectionPhase::Election {
            if message.granted {
                common.note_late_vote();
            }
            common.count_ignored(IgnoreReason::UnexpectedReply);
            return NextRole::Stay;
        }
        // Only a voter's first answer counts.
        self.votes.entry(from).or_insert(message.granted);
        self.transition_after_vote(common)
    }
}

impl Handle<AppendEntries> for Candidate {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, from: NodeId, message: AppendEntries, _: &mut Effects) -> NextRole {
        if common.leader_of_term().is_some_and(|leader| leader != from) {
            common.count_ignored(IgnoreReason::SecondLeader);
            return NextRole::Stay;
        }
        // Another server has become the leader of this term (§5.2).
        NextRole::Follow(from, Box::new(Message::AppendEntries(message)))
    }
}

impl Handle<InstallSnapshot> for Candidate {
    type Next = NextRole;

    fn handle(
        &mut self,
        common: &mut CommonState,
        from: NodeId,
        message: InstallSnapshot,
        _: &mut Effects,
    ) -> NextRole {
        if common.leader_of_term().is_some_and(|leader| leader != from) {
            common.count_ignored(IgnoreReason::SecondLeader);
            return NextRole::Stay;
        }
        // Only the leader of this term sends an InstallSnapshot, as with AppendEntries (§5.2).
        NextRole::Follow(from, Box::new(Message::InstallSnapshot(message)))
    }
}

impl Handle<AppendEntriesReply> for Candidate {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: AppendEntriesReply, _: &mut Effects) -> NextRole {
        // This member may have led the current term before it asked for pre-votes. So this can be a late reply to its
        // messages.
        common.count_ignored(IgnoreReason::UnexpectedReply);
        NextRole::Stay
    }
}

impl Handle<TimeoutNow> for Candidate {
    type Next = NextRole;

    fn handle(&mut self, common: &mut CommonState, _: NodeId, _: TimeoutNow, _: &mut Effects) -> NextRole {
        // The message is outdated: this candidate no longer follows the leader that sent it.
        common.count_ignored(IgnoreReason::UntimelyTimeoutNow);
        NextRole::Stay
    }
}
