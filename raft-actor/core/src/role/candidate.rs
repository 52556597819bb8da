//! Candidates try to become the leader. First they ask whether they could win (pre-vote, dissertation 9.6), then they
//! campaign in a new term (§5.2).

use std::collections::BTreeMap;

use super::{Handle, Transition, answer_pre_vote, answer_request_vote};
use crate::quorum::VoteResult;
use crate::shared::Shared;
use crate::{
    AppendEntries, AppendEntriesReply, Effects, Ignored, InstallSnapshot, LogPosition, Message, NodeId, PreVote,
    PreVoteReply, RequestVote, RequestVoteReply, TimeoutNow,
};

#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    phase: Phase,
    /// The voters that have answered in this phase (pre-vote or election), and whether they granted their vote.
    votes: BTreeMap<NodeId, bool>,
}

/// The phase of a candidacy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The candidate asks whether it could win, without increasing any server's term.
    PreVote,
    /// The candidate asks for votes in a new term.
    Election,
}

/// The reason for a campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// The election timeout has passed without a leader (§5.2), and a quorum has granted its pre-vote.
    Timeout,
    /// The leader told this member to campaign (dissertation 3.10).
    TimeoutNow,
}

/// The role changes that a candidate can make.
#[derive(Debug)]
pub(crate) enum Next {
    Stay,
    /// The candidate lost the vote, or voted for another candidate.
    BecomeFollower,
    /// The candidate received a message from the leader of its term, and follows that leader.
    Follow(NodeId, Box<Message>),
    /// The candidate tries again, beginning with the pre-vote.
    BecomeCandidate,
    BecomeLeader,
}

impl From<Next> for Transition {
    fn from(next: Next) -> Self {
        match next {
            Next::Stay => Self::Stay,
            Next::BecomeFollower => Self::BecomeFollower,
            Next::Follow(leader, message) => Self::Follow(leader, message),
            Next::BecomeCandidate => Self::BecomeCandidate,
            Next::BecomeLeader => Self::BecomeLeader,
        }
    }
}

impl Candidate {
    /// Starts with the pre-vote: asks all voters whether they would vote for this member in the next term.
    pub(crate) fn start(shared: &mut Shared, effects: &mut Effects) -> Self {
        shared.election_timer.redraw();
        shared.election_timer.restart(shared.now);
        let request = PreVote { term: shared.term().next(), last: shared.log().last() };
        ask_voters(shared, &Message::PreVote(request), effects);
        let mut candidate = Self { phase: Phase::PreVote, votes: BTreeMap::new() };
        candidate.votes.insert(shared.id, true);
        if candidate.result(shared) == VoteResult::Won {
            candidate.begin_election(Cause::Timeout, shared, effects);
        }
        candidate
    }

    /// Starts with the election, because the leader told this member to campaign. Voters would refuse a pre-vote while
    /// the leader is alive (dissertation 3.10).
    pub(crate) fn take_over(shared: &mut Shared, effects: &mut Effects) -> Self {
        let mut candidate = Self { phase: Phase::Election, votes: BTreeMap::new() };
        candidate.begin_election(Cause::TimeoutNow, shared, effects);
        candidate
    }

    /// Returns whether this candidate is still in the pre-vote phase.
    pub(crate) fn is_asking(&self) -> bool {
        self.phase == Phase::PreVote
    }

    /// Returns the voters that have granted this candidate a vote in the current phase.
    pub(crate) fn granted(&self) -> impl Iterator<Item = NodeId> {
        self.votes.iter().filter(|(_, granted)| **granted).map(|(voter, _)| *voter)
    }

    /// Begins an election: enters a new term, votes for itself, and sends RequestVote to all other voters (§5.2).
    fn begin_election(&mut self, cause: Cause, shared: &mut Shared, effects: &mut Effects) {
        self.phase = Phase::Election;
        // The candidate's vote for itself counts once that vote is durable; see `on_persisted`.
        self.votes.clear();
        shared.enter_term(shared.term().next());
        shared.vote_for(shared.id);
        shared.election_timer.restart(shared.now);
        let leadership_transfer = cause == Cause::TimeoutNow;
        let request = RequestVote { term: shared.term(), last: shared.log().last(), leadership_transfer };
        ask_voters(shared, &Message::RequestVote(request), effects);
    }

    /// Handles the deadline. If the election timeout has passed without a winner, the candidate tries again (§5.2).
    pub(crate) fn on_deadline(&mut self, shared: &mut Shared) -> Next {
        if !shared.election_timer.has_expired(shared.now) {
            Next::Stay
        } else if shared.may_campaign_now() {
            Next::BecomeCandidate
        } else {
            shared.election_timer.restart(shared.now);
            Next::BecomeFollower
        }
    }

    /// Handles a confirmation by the storage. If it includes this candidate's vote for itself, that vote counts from
    /// now on.
    pub(crate) fn on_persisted(&mut self, shared: &mut Shared) -> Next {
        match self.phase {
            Phase::Election if shared.outbox.is_hard_state_durable() => {
                self.votes.insert(shared.id, true);
                self.after_election_vote(shared)
            }
            Phase::Election | Phase::PreVote => Next::Stay,
        }
    }

    fn result(&self, shared: &Shared) -> VoteResult {
        shared.quorum.vote_result(|voter| self.votes.get(&voter).copied())
    }

    fn after_election_vote(&self, shared: &Shared) -> Next {
        match self.result(shared) {
            // Other voters can form a quorum without this member, but its own term and vote must be durable before it
            // leads.
            VoteResult::Won if shared.outbox.is_hard_state_durable() => Next::BecomeLeader,
            VoteResult::Won | VoteResult::Pending => Next::Stay,
            VoteResult::Lost => Next::BecomeFollower,
        }
    }
}

/// Asks for a pre-vote although this voter may not campaign, so that other members know that it needs a leader. The
/// request claims an empty log, so no voter grants it, and the answers do not matter.
pub(super) fn ask_for_a_leader(shared: &mut Shared, effects: &mut Effects) {
    let request = PreVote { term: shared.term().next(), last: LogPosition::ZERO };
    ask_voters(shared, &Message::PreVote(request), effects);
}

fn ask_voters(shared: &mut Shared, message: &Message, effects: &mut Effects) {
    let others: Vec<NodeId> = shared.quorum.voters().filter(|voter| *voter != shared.id).collect();
    for voter in others {
        shared.send(voter, message.clone(), effects);
    }
}

impl Handle<PreVote> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: PreVote, effects: &mut Effects) -> Next {
        answer_pre_vote(shared, from, &message, shared.heard_leader_lately(), effects);
        Next::Stay
    }
}

impl Handle<PreVoteReply> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: PreVoteReply, effects: &mut Effects) -> Next {
        let is_answer = !message.granted || message.term == shared.term().next();
        if self.phase != Phase::PreVote || !is_answer {
            shared.ignore(Ignored::UnexpectedReply);
            return Next::Stay;
        }
        // Only a voter's first answer counts.
        self.votes.entry(from).or_insert(message.granted);
        match self.result(shared) {
            VoteResult::Won if shared.may_campaign_now() => self.begin_election(Cause::Timeout, shared, effects),
            VoteResult::Pending => {}
            // This member may no longer campaign, for example because its disk has stopped responding.
            VoteResult::Won | VoteResult::Lost => return Next::BecomeFollower,
        }
        Next::Stay
    }
}

impl Handle<RequestVote> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: RequestVote, effects: &mut Effects) -> Next {
        // During an election this candidate has voted for itself. In the pre-vote phase it may not have voted yet, and
        // can grant the request.
        if answer_request_vote(shared, from, &message, effects) { Next::BecomeFollower } else { Next::Stay }
    }
}

impl Handle<RequestVoteReply> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: RequestVoteReply, _: &mut Effects) -> Next {
        if self.phase != Phase::Election {
            shared.ignore(Ignored::UnexpectedReply);
            return Next::Stay;
        }
        // Only a voter's first answer counts.
        self.votes.entry(from).or_insert(message.granted);
        self.after_election_vote(shared)
    }
}

impl Handle<AppendEntries> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: AppendEntries, _: &mut Effects) -> Next {
        if shared.leader_of_term().is_some_and(|leader| leader != from) {
            shared.ignore(Ignored::SecondLeader);
            return Next::Stay;
        }
        // Another server has become the leader of this term (§5.2).
        Next::Follow(from, Box::new(Message::AppendEntries(message)))
    }
}

impl Handle<InstallSnapshot> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, from: NodeId, message: InstallSnapshot, _: &mut Effects) -> Next {
        if shared.leader_of_term().is_some_and(|leader| leader != from) {
            shared.ignore(Ignored::SecondLeader);
            return Next::Stay;
        }
        // Only the leader of this term sends an InstallSnapshot, as with AppendEntries (§5.2).
        Next::Follow(from, Box::new(Message::InstallSnapshot(message)))
    }
}

impl Handle<AppendEntriesReply> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, _: NodeId, _: AppendEntriesReply, _: &mut Effects) -> Next {
        // This member may have led the current term before it asked for pre-votes. So this can be a late reply to its
        // messages.
        shared.ignore(Ignored::UnexpectedReply);
        Next::Stay
    }
}

impl Handle<TimeoutNow> for Candidate {
    type Next = Next;

    fn handle(&mut self, shared: &mut Shared, _: NodeId, _: TimeoutNow, _: &mut Effects) -> Next {
        // The message is outdated: this candidate no longer follows the leader that sent it.
        shared.ignore(Ignored::UntimelyTimeoutNow);
        Next::Stay
    }
}
