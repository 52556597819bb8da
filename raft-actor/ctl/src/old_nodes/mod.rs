//! What only the nodes of earlier releases need. The fields that they lack have defaults in the types of the answers.

use raft_actor::extension::ErrorCode;
use raft_actor::handle::StateCheck;

use super::errors::{Failure, refused};

pub(super) mod can_stop;

/// Returns a clearer failure, if this one says that a node lacks a route that the first release did not have.
pub(super) fn explain_missing_route(path: &str, failure: &Failure) -> Option<Failure> {
    let lacks_route =
        matches!(failure, Failure::NoNode { status: 404, .. }) || failure.code() == Some(ErrorCode::NoSuchRoute);
    let detail = match path.split('?').next()? {
        "/raft/init" | "/raft/init/for-restore" | "/raft/log-level" => {
            "this node does not have that command, because its program is older or does that by itself. A program without \
             raft-actor-server founds its cluster with HostBuilder::found, and sets up its own logging"
        }
        "/raft/groups" | "/raft/purge" | "/raft/repair" => {
            "the build of this node does not have that command; ask a node that is upgraded"
        }
        _ => return None,
    };
    lacks_route.then(|| refused(ErrorCode::NoSuchRoute, detail))
}

/// Returns whether all members agree. An old node says so even if it has left some out.
pub(super) fn all_agree(check: &StateCheck) -> bool {
    check.agree && check.not_compared.is_empty()
}

/// Returns the advice that the check of an old node lacks.
pub(super) fn divergence_advice(diverged: &str) -> String {
    format!(
        "the state has diverged on node {diverged}: apply is not deterministic, or data was changed on the disk. Correct that, \
         upgrade all nodes, and run raftctl repair; see docs/operate/RECOVERY.md#a-diverged-member"
    )
}
