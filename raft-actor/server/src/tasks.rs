//! Runs the application's tasks, once for each start of a node.

use std::error::Error;
use std::iter::successors;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use raft_actor::client::FollowError;
use raft_actor::{RaftHost, ReadError, Status, WriteError};
#[cfg(feature = "entities")]
use raft_actor_entities::EntityError;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::failure::{BoxError, Failure};
use crate::node_slot::NodeSlot;
use crate::service::{StartedNode, TaskFuture};

#[cfg(test)]
mod tests;

/// How long a node may take to stop, or to show that it has halted, after a task has failed because of that.
const CAUSE_SHOWS_WITHIN: Duration = Duration::from_secs(1);
/// How often the members are checked during that time.
const HALT_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// Minimum time between the failure of a task and its next start.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Runs the tasks until one fails, or until they have ended after `is_ending` was set.
pub(crate) async fn run(slot: &NodeSlot, mut is_ending: watch::Receiver<bool>) -> Result<(), Failure> {
    let mut starts = slot.watch_node();
    loop {
        let node = starts.borrow_and_update().clone();
        // The handler of an earlier start has a handle that no longer works.
        if let Some(port) = slot.application_port() {
            port.handler.send_replace(None);
        }
        let until_the_end = async {
            if let Some(node) = node {
                let tasks = slot.tasks().iter().map(|task| run_task(&node, || slot.start_task(&**task, &node)));
                try_join_all(tasks).await.map_err(|reason| Failure::Task { id: slot.id(), reason })?;
            }
            // An error also means that the process ends.
            let _ = is_ending.wait_for(|is_ending| *is_ending).await;
            Ok(())
        };
        tokio::select! {
            biased;
            _ = starts.changed() => {}
            outcome = until_the_end => return outcome,
        }
    }
}

/// Runs one task. If it fails because a member has halted, or because the build in charge does not know its request, it begins again,
/// so that the process keeps the member's vote.
async fn run_task(node: &StartedNode, start: impl Fn() -> TaskFuture) -> Result<(), String> {
    let mut failures = 0_u64;
    loop {
        let outcome = AssertUnwindSafe(async { start().await }).catch_unwind().await;
        let Err(error) = outcome.unwrap_or_else(|_| Err("it has panicked".into())) else { return Ok(()) };
        let cause = find_cause(node, &error).await;
        let when = match cause {
            Cause::NodeStopped => return Ok(()),
            Cause::Task => return Err(error.to_string()),
            Cause::MemberHalted => {
                "while a member cannot apply the log, so it begins again as soon as this node serves"
            }
            Cause::OtherBuildInCharge => {
                "on a standby, so it begins again as soon as the build of this node is in charge"
            }
        };
        failures += 1;
        if failures.is_power_of_two() {
            crate::log::warn!(node = %node.admin.status().node_id, %error, failures, "a task has failed {when}");
        }
        let serves_again = async {
            sleep(RESTART_PAUSE).await;
            node.admin.watch().wait_for(|status| !cause.holds(status)).await
        };
        tokio::select! {
            biased;
            _ = node.admin.stopped() => return Ok(()),
            Ok(_) = serves_again => {}
        }
    }
}

/// Why a task has failed.
#[derive(Clone, Copy)]
enum Cause {
    /// The requests of a task fail when its node stops. The node's own reason counts then.
    NodeStopped,
    MemberHalted,
    /// The task of a standby has sent a request that only its own build knows. Any other failure ends the program, so that a rollout
    /// of a broken task stalls at its first node.
    OtherBuildInCharge,
    Task,
}

impl Cause {
    /// Returns whether the task would fail again at a member with this status.
    fn holds(self, status: &Status) -> bool {
        match self {
            Self::MemberHalted => status.cannot_apply.is_some(),
            Self::OtherBuildInCharge => status.builds.as_ref().is_some_and(|builds| builds.is_standby),
            Self::NodeStopped | Self::Task => true,
        }
    }
}

/// The error does not always tell, because a task may turn it into a text, or unwrap it.
async fn find_cause(node: &StartedNode, error: &BoxError) -> Cause {
    if is_error_of_halt(&**error) {
        return Cause::MemberHalted;
    }
    // The switch may have come since the refusal.
    if node.admin.status().builds.is_some() && is_unknown_to_leader(&**error) {
        return Cause::OtherBuildInCharge;
    }
    let member_halts = async {
        while !has_halted_member(node) {
            sleep(HALT_CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        _ = node.admin.stopped() => Cause::NodeStopped,
        () = member_halts => Cause::MemberHalted,
        () = sleep(CAUSE_SHOWS_WITHIN) => Cause::Task,
    }
}

fn has_halted_member(node: &StartedNode) -> bool {
    let members = node.host.as_ref().map_or_else(|| vec![node.admin.clone()], RaftHost::admins);
    members.iter().any(|member| member.status().cannot_apply.is_some())
}

fn is_unknown_to_leader(error: &(dyn Error + 'static)) -> bool {
    successors(Some(error), |&error| error.source()).any(|error| {
        matches!(error.downcast_ref(), Some(WriteError::UnknownToLeader { .. }))
            || matches!(error.downcast_ref(), Some(ReadError::UnknownToLeader { .. }))
            || matches!(error.downcast_ref(), Some(FollowError::Read(ReadError::UnknownToLeader { .. })))
    })
}

/// The status would miss a halt that is over already, and that of a shard on other hosts.
fn is_error_of_halt(error: &(dyn Error + 'static)) -> bool {
    successors(Some(error), |&error| error.source()).any(|error| {
        #[cfg(feature = "entities")]
        if matches!(error.downcast_ref(), Some(EntityError::CannotApply { .. }))
            || matches!(error.downcast_ref(), Some(FollowError::Read(EntityError::CannotApply { .. })))
        {
            return true;
        }
        matches!(error.downcast_ref(), Some(WriteError::CannotApply { .. }))
            || matches!(error.downcast_ref(), Some(ReadError::CannotApply { .. }))
            || matches!(error.downcast_ref(), Some(FollowError::Read(ReadError::CannotApply { .. })))
    })
}
