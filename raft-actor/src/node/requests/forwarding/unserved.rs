//! Keeps requests at this node while no voter serves, so that their callers learn why.
//!
//! A leader that takes no commands would hold a forwarded one until its deadline. Its caller would then get a timeout, and could not tell
//! whether it was applied.

use raft_actor_core::NodeId;

use crate::callers::Failure;
use crate::node::context::PartContext;
use crate::node::requests::leader_request::LeaderRequest;

const PAUSED: &str = "writes pause while the state moves to the next build. Try again, or give your calls a timeout that is as long as \
    the option switch_pause_max";

/// Returns whether this `leader` is known to serve no such request at the moment.
pub(super) fn is_useless_to_forward(cx: &PartContext<'_>, leader: NodeId, request: &LeaderRequest) -> bool {
    let builds = &cx.condition.builds;
    if builds.unserved.is_none() {
        return false;
    }
    match request {
        LeaderRequest::Write(_) => true,
        LeaderRequest::Read { .. } => builds.standbys.contains(&leader),
        LeaderRequest::Change(_) | LeaderRequest::Transfer(_) => false,
    }
}

/// Returns the failure of a request that is still parked at its deadline.
pub(super) fn failure_of_parked(cx: &PartContext<'_>) -> Failure {
    let leader = cx.raft.leader();
    if let Some(entry) = cx.service().cannot_apply() {
        return entry.failure(false);
    }
    match &cx.condition.builds.unserved {
        Some(reason) => Failure::NoServingVoter { leader, reason: reason.clone() },
        None if cx.condition.builds.is_paused => Failure::NoServingVoter { leader, reason: PAUSED.into() },
        None => Failure::NoLeader { leader },
    }
}
