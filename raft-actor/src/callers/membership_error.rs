//! The errors of membership changes.

use raft_actor_core::{InvalidMembership, NodeId, QuorumShortfall};

use super::StopReason;
use super::error::no_leader;

/// The reason why a change of the membership was not confirmed. [`maybe_applied`](MembershipError::maybe_applied) says
/// whether the change may have happened, or may still happen.
///
/// It is always safe to request the same membership again. If the cluster already has it, or is changing to it, nothing
/// changes a second time, and the answer is that of the first change. Only make sure that no other change was requested
/// in between, because your repeated request could undo that change.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum MembershipError {
    /// The requested membership is invalid, whatever the state of the cluster. Nothing was changed.
    #[error("{0}; nothing was changed")]
    Invalid(#[from] InvalidMembership),
    /// A member cannot be reached at the address that was given for it. Nothing was changed.
    #[error("{detail}; nothing was changed")]
    #[non_exhaustive]
    BadAddress {
        /// The address, and what is wrong with it.
        detail: String,
    },
    /// Too few voters are present, so the change would stop the group. Nothing was changed. First start the voters that are down,
    /// or remove them. [`force_membership`](crate::RaftAdmin::force_membership) skips this check.
    #[error(
        "the cluster would lose its majority: {shortfall}. Nothing was changed. First bring the absent voters back, or \
         remove them. If the change is forced, the cluster stands still until enough of them are back"
    )]
    #[non_exhaustive]
    MajorityAtRisk {
        /// The voters, and why too few of them count.
        shortfall: QuorumShortfall,
    },
    /// Another change is in progress and can no longer be cancelled. Nothing was changed. Wait until it has ended.
    #[error("another change of the membership is under way; wait until it has ended and ask again")]
    #[non_exhaustive]
    InProgress {},
    /// Another membership was requested and committed before this one. Look at the status, and decide again.
    #[error("another membership was asked for meanwhile; look at the status before you ask again")]
    #[non_exhaustive]
    Superseded {},
    /// The present membership is not the one that was to be replaced. Nothing was changed. Look at the status, and decide again.
    #[error("the membership has changed since you looked at it; look again, and ask for what follows from that")]
    #[non_exhaustive]
    Outdated {},
    /// The new voters did not catch up before the deadline. The voters are unchanged. The new ones are learners, and become
    /// voters as soon as all of them have caught up. Check that they are running.
    #[error(
        "node {} did not catch up before the deadline and has no vote yet. Check that it runs, that it was started to join \
         with an empty directory, and that it can be reached at its address. Its log says so if other nodes refuse \
         it, for example without a certificate. It gets its vote as soon as it has caught up and a majority of the new \
         voters answers; until then, \
         asking for the former members calls it off",
        list(waiting_for)
    )]
    #[non_exhaustive]
    NotCaughtUp {
        /// The members that are to get a vote. At least one of them has not caught up.
        waiting_for: Vec<NodeId>,
    },
    /// No leader could be found or reached before the deadline. Nothing was changed. Check that a majority of the voters is
    /// running.
    #[error("{}", no_leader(leader, *is_member, "try again"))]
    #[non_exhaustive]
    NoLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
        /// Whether this node is a member. A node that was removed no longer hears of leaders, so use another one.
        is_member: bool,
    },
    /// The deadline passed. Look at the status, or repeat the request.
    #[error(
        "no answer before the deadline; {}",
        if *maybe_applied { "the membership may have changed or may yet change: look at the status, or ask again" }
        else { "nothing was changed: ask again" }
    )]
    #[non_exhaustive]
    TimedOut {
        /// Whether the change may have happened, or may still happen.
        maybe_applied: bool,
    },
    /// The leader changed while the request was in progress, or its answer could not be decoded. The change may have happened, or
    /// may still happen. Look at the status, or repeat the request.
    #[error("the leader changed; the membership may have changed or may yet change: look at the status, or ask again")]
    #[non_exhaustive]
    Unknown {},
    /// The node that received the request has stopped. Use another node, and look at the status.
    #[error("this node stopped: {}", reason.for_callers())]
    #[non_exhaustive]
    NodeStopped {
        /// The reason why it stopped.
        reason: StopReason,
        /// Whether the change may have happened, or may still happen.
        maybe_applied: bool,
    },
}

/// Formats ids as `1, 2`.
fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

impl MembershipError {
    /// Returns whether the requested membership may have taken effect, or may still take effect.
    pub fn maybe_applied(&self) -> bool {
        match self {
            Self::TimedOut { maybe_applied } | Self::NodeStopped { maybe_applied, .. } => *maybe_applied,
            Self::NotCaughtUp { .. } | Self::Unknown {} => true,
            Self::Invalid(_)
            | Self::BadAddress { .. }
            | Self::MajorityAtRisk { .. }
            | Self::InProgress {}
            | Self::Superseded {}
            | Self::Outdated {}
            | Self::NoLeader { .. } => false,
        }
    }

    /// Returns the leader, if this error names one.
    pub fn leader(&self) -> Option<NodeId> {
        match self {
            Self::NoLeader { leader, .. } => *leader,
            Self::Invalid(_)
            | Self::BadAddress { .. }
            | Self::InProgress {}
            | Self::Superseded {}
            | Self::Outdated {}
            | Self::MajorityAtRisk { .. }
            | Self::NotCaughtUp { .. }
            | Self::TimedOut { .. }
            | Self::Unknown {}
            | Self::NodeStopped { .. } => None,
        }
    }
}
