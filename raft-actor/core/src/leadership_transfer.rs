//! The state of a leadership transfer (dissertation 3.10).
//!
//! The leader's rules are in `role/leader/leadership_transfer`. This file holds the state that outlives the leadership:
//! the requests to answer, and the deadline. A successful transfer ends the old leadership before any member knows the
//! next leader. So the member answers the requests in whatever role it has by then.

use thiserror::Error;

use crate::common_state::CommonState;
use crate::{Effect, Effects, NodeId, ProposalId, Term, Time};

/// The result of [`Input::TransferLeadership`](crate::Input::TransferLeadership).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferOutcome {
    /// The requested member leads, as far as this member has heard.
    Done {
        /// The new leader.
        leader: NodeId,
        /// The new leader's term.
        term: Term,
    },
    /// The transfer did not complete within a minimum election timeout and is over. If this member still leads, it
    /// accepts commands again. The target may still win an election if it was told to campaign.
    TimedOut,
    /// A member other than the requested one leads now.
    Superseded {
        /// The new leader.
        leader: NodeId,
        /// The new leader's term.
        term: Term,
    },
    /// The transfer did not begin, or the target refused.
    Refused(TransferRefusal),
}

/// The reason why leadership is not transferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TransferRefusal {
    /// This member does not lead.
    #[error("this node is not the leader")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The target has no vote in the latest configuration, or loses it when the joint configuration ends.
    #[error("node {to} is no voter")]
    NotVoter {
        /// The server that was to take over the leadership.
        to: NodeId,
    },
    /// No target was named, and no other voter has replied within the minimum election timeout.
    #[error("no other voter can be reached")]
    NobodyElse,
    /// The target refused to lead. Either its build does not understand an entry of the log, so that its state machine
    /// cannot apply it, or its storage is short of space, or it is too slow to serve.
    #[error("node {to} cannot apply the log")]
    CannotApply {
        /// The voter that was to take over the leadership.
        to: NodeId,
    },
    /// A transfer to another member is under way, and ends within a minimum election timeout.
    #[error("leadership is being transferred to node {to}")]
    InProgress {
        /// The member that should lead after the transfer in progress.
        to: NodeId,
    },
}

/// How well a voter would lead; see [`LeaderInput::Successor`](crate::LeaderInput::Successor).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SuccessorRank {
    /// The voter is too slow to serve. The leader does not hand over to it.
    TooSlow,
    /// Nothing is known against the voter.
    Able,
    /// The leader chooses this voter if a request names none, unless the voter is behind the others or has a lower
    /// [precedence](crate::Precedence).
    Preferred,
}

/// A transfer that is in progress, or one that has ended this member's leadership and waits for news of the next
/// leader.
#[derive(Debug, Clone)]
pub(crate) struct LeadershipTransfer {
    /// The member that should lead.
    pub(crate) target: NodeId,
    /// The term of the leader that hands over.
    pub(crate) term: Term,
    /// The time at which the transfer fails.
    pub(crate) until: Time,
    /// Whether the target was told to campaign.
    pub(crate) timeout_now_sent: bool,
    /// Whether the leader may choose another voter to take over, because the request named none.
    pub(crate) is_free: bool,
    /// The requests for this transfer. Empty if the leader hands over its leadership by itself.
    asked: Vec<ProposalId>,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(LeadershipTransfer {
    relative: [until],
    exact: [target, term, timeout_now_sent, is_free, asked]
});

impl LeadershipTransfer {
    /// Returns a leadership transfer to `target`. `is_free` is set if the leader chose the target, because the request
    /// named none.
    pub(crate) fn new(target: NodeId, is_free: bool, term: Term, until: Time) -> Self {
        Self { target, term, until, timeout_now_sent: false, is_free, asked: Vec::new() }
    }

    /// Adds a request for this transfer.
    pub(crate) fn join(&mut self, id: ProposalId) {
        self.asked.push(id);
    }

    /// Returns the result of this transfer if `leader` leads `term`, a later term than that of this transfer.
    pub(crate) fn outcome_under(&self, leader: NodeId, term: Term) -> TransferOutcome {
        if leader == self.target {
            TransferOutcome::Done { leader, term }
        } else {
            TransferOutcome::Superseded { leader, term }
        }
    }

    /// Ends the transfer and answers all requests.
    pub(crate) fn end(self, outcome: TransferOutcome, effects: &mut Effects) {
        self.asked.into_iter().for_each(|id| effects.push(Effect::Transfer { id, outcome }));
    }
}

impl CommonState {
    /// Answers a leadership transfer that ended in a later term, which `leader` now leads.
    pub(crate) fn resolve_transfer(&mut self, leader: Option<NodeId>, effects: &mut Effects) {
        let term = self.term();
        if let Some(leader) = leader
            && let Some(transfer) = self.transfer.take_if(|transfer| transfer.term < term)
        {
            let outcome = transfer.outcome_under(leader, term);
            transfer.end(outcome, effects);
        }
    }

    /// Ends a leadership transfer that has reached its deadline (dissertation 3.10).
    pub(crate) fn expire_transfer(&mut self, effects: &mut Effects) {
        let now = self.now;
        if let Some(transfer) = self.transfer.take_if(|transfer| now >= transfer.until) {
            transfer.end(TransferOutcome::TimedOut, effects);
        }
    }
}
