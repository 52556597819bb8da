//! The errors of leadership transfers.

use raft_actor_core::{NodeId, Term};

use super::StopReason;
use super::error::no_leader;

/// The reason why the leadership was not transferred, as far as this node knows. No request is lost because of a failed
/// transfer, and it is always safe to request it again.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The node that is to lead has no vote, or is about to lose it. Name a voter.
    #[error("node {to} is no voter, so it cannot lead; name a voter, or give it a vote first")]
    #[non_exhaustive]
    NotVoter {
        /// The node that is to lead.
        to: NodeId,
    },
    /// The request named no node, and the leader has heard from no other voter recently. Start another voter.
    #[error(
        "the leader can reach no other voter; check that the others run, and that their status shows no slow or full disk"
    )]
    #[non_exhaustive]
    NobodyElse {},
    /// Another transfer is in progress. Look at the status, or repeat the request.
    #[error("leadership is being handed to node {to}; ask again when that is over, after an election timeout at most")]
    #[non_exhaustive]
    InProgress {
        /// The node that is to lead after that transfer.
        to: NodeId,
    },
    /// The node that is to lead refuses, because it could answer no write: its build cannot decode a committed command, or its
    /// disk is nearly full. Or it is too slow, for example because it still replays its log. Or the group uses dates, and the node's clock
    /// differs from those of a majority. Correct that, or name another node.
    #[error(
        "node {to} cannot lead: its build does not know a command in the log, its state has diverged, its disk is nearly full, \
         its clock is wrong, or it is slow or still replays its log; see its status"
    )]
    #[non_exhaustive]
    CannotApply {
        /// The node that is to lead.
        to: NodeId,
    },
    /// The target node did not take over within an election timeout, or its success was not confirmed before the deadline. The
    /// former leader continues, unless the target still wins its election. Look at the status, or repeat the request.
    #[error("the node did not take over in time; check that it runs and is not far behind, and ask again")]
    #[non_exhaustive]
    TimedOut {},
    /// Another node has become the leader. Look at the status, or repeat the request.
    #[error("node {leader} has been elected instead, in term {term}; ask again")]
    #[non_exhaustive]
    Superseded {
        /// The new leader.
        leader: NodeId,
        /// The term of the new leader.
        term: Term,
    },
    /// No leader could be found or reached before the deadline. Check that a majority of the voters is running.
    #[error("{}", no_leader(leader, *is_member, "try again"))]
    #[non_exhaustive]
    NoLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
        /// Whether this node is a member. A node that was removed no longer hears of leaders, so use another one.
        is_member: bool,
    },
    /// The node that received the request has stopped. Use another node, and look at the status.
    #[error("this node stopped: {}", reason.for_callers())]
    #[non_exhaustive]
    NodeStopped {
        /// The reason why it stopped.
        reason: StopReason,
    },
}
