//! Explains why a vote is refused, for visualizations and logs. The module `election` decides the vote; a test checks
//! that the two agree.

use crate::election::{VoterState, is_up_to_date};
use crate::{Message, NodeId};

/// Why a server does not vote for a candidate; see [`Raft::vote_refusal`](crate::Raft::vote_refusal).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum VoteRefusal {
    /// The voter's term is later than that of the request. For a pre-vote, the same term is enough (§5.1).
    TermPassed,
    /// The voter has heard from a leader within the minimum election timeout, or is itself a leader (dissertation
    /// 4.2.3).
    LeaderAlive,
    /// The voter may not vote at all: it has lost its disk or part of its log, its disk does not answer, or it does not
    /// know the members of the cluster.
    CannotVote,
    /// The voter has voted for another candidate in this term (§5.2).
    VotedForAnother,
    /// The voter's log is more up-to-date than the candidate's (§5.4.1).
    LogOutdated,
}

impl VoteRefusal {
    /// Returns the name of this reason in logs and visualizations.
    pub fn name(self) -> &'static str {
        match self {
            Self::TermPassed => "term_passed",
            Self::LeaderAlive => "leader_alive",
            Self::CannotVote => "cannot_vote",
            Self::VotedForAnother => "voted_for_another",
            Self::LogOutdated => "log_outdated",
        }
    }
}

/// Returns why `voter`, as it is before the message arrives, refuses the vote that the message asks for.
pub(crate) fn of(voter: &VoterState, candidate: NodeId, message: &Message) -> Option<VoteRefusal> {
    let (is_too_late, heeds_leader, has_voted, last) = match message {
        Message::PreVote(request) => (request.term <= voter.term, true, false, request.last),
        Message::RequestVote(request) => {
            // In a later term the voter has not voted yet (§5.1).
            let has_voted = request.term == voter.term && voter.vote.is_some_and(|vote| vote != candidate);
            (request.term < voter.term, !request.leadership_transfer, has_voted, request.last)
        }
        Message::PreVoteReply(_)
        | Message::RequestVoteReply(_)
        | Message::AppendEntries(_)
        | Message::AppendEntriesReply(_)
        | Message::InstallSnapshot(_)
        | Message::TimeoutNow(_) => return None,
    };
    if is_too_late {
        Some(VoteRefusal::TermPassed)
    } else if heeds_leader && voter.leader_alive {
        Some(VoteRefusal::LeaderAlive)
    } else if !voter.may_vote {
        Some(VoteRefusal::CannotVote)
    } else if has_voted {
        Some(VoteRefusal::VotedForAnother)
    } else if !is_up_to_date(last, voter.last) {
        Some(VoteRefusal::LogOutdated)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::election::{grants_pre_vote, grants_vote};
    use crate::testing::{at, id};
    use crate::{PreVote, RequestVote, Term};

    #[test]
    fn vote_is_refused_exactly_when_it_has_a_reason() {
        let mut seen = Vec::new();
        for case in 0..(1_u64 << 6) {
            let bit = |n: u32| case >> n & 1 == 1;
            let vote = bit(0).then(|| id(if bit(1) { 1 } else { 2 }));
            let may_vote = bit(2);
            let leader_alive = bit(3);
            let voter = VoterState { term: Term::new(3), vote, last: at(2, 5), may_vote, leader_alive };
            let last = if bit(4) { at(2, 5) } else { at(1, 9) };
            for term in 2..=4 {
                let term = Term::new(term);
                let request = PreVote { term, last };
                let reason = of(&voter, id(1), &Message::PreVote(request.clone()));
                assert_eq!(reason.is_none(), grants_pre_vote(&voter, &request), "{voter:?} {request:?}: {reason:?}");

                let request = RequestVote { term, last, leadership_transfer: bit(5) };
                let reason = of(&voter, id(1), &Message::RequestVote(request.clone()));
                // Do what `Raft::receive` does before the vote: ignore the request while a leader is alive, and adopt a
                // later term.
                let is_heard = !leader_alive || request.leadership_transfer || term < voter.term;
                let adopted =
                    VoterState { term: term.max(voter.term), vote: vote.filter(|_| term <= voter.term), ..voter };
                let is_granted = is_heard && grants_vote(&adopted, id(1), &request);
                assert_eq!(reason.is_none(), is_granted, "{voter:?} {request:?}: {reason:?}");
                seen.extend(reason.map(VoteRefusal::name));
            }
        }
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen, ["cannot_vote", "leader_alive", "log_outdated", "term_passed", "voted_for_another"]);
    }
}
