//! Gives the nodes one state after an edit of the program.
//!
//! Each member keeps the results that it has stored, and applies the rest of the log by the new rules. The members may have stored
//! theirs up to different entries, so they can differ although the new build is deterministic. The member that has kept the most
//! results is closest to what clients have seen, so a repair gives its state to the others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use futures_util::{StreamExt, stream};
use raft_actor::handle::{FaultCause, NotCompared, RepairOptions, StateCheck, StateCheckError};
use raft_actor::{GroupId, RaftAdmin, Status};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::node_slot::NodeSlot;
use crate::status_output::StatusPrinter;

/// Time between two attempts to compare the members of a group.
const RETRY_AFTER: Duration = Duration::from_millis(20);
/// How long the groups may take for their elections, replays, checks and repairs.
const TIME_MAX: Duration = Duration::from_secs(120);
/// Maximum number of groups that are compared or repaired at a time.
const GROUPS_MAX: usize = 32;

/// Compares the members of each group that another build has run, and repairs those that differ.
pub(super) async fn restore(slots: &[Arc<NodeSlot>], report: &StatusPrinter) {
    let mut groups = BTreeMap::<GroupId, Vec<RaftAdmin>>::new();
    for member in members_of(slots) {
        groups.entry(member.group()).or_default().push(member.with_timeout(TIME_MAX));
    }
    groups.retain(|_, members| members.iter().any(|member| member.status().results_kept_through.is_some()));
    // A standby gets the state of the others when its switch goes on.
    groups.retain(|_, members| !members.iter().any(|member| is_standby(&member.status())));
    let all =
        stream::iter(groups.into_values()).for_each_concurrent(GROUPS_MAX, |members| restore_group(members, report));
    if timeout(TIME_MAX, all).await.is_err() {
        crate::log::warn!(
            "the nodes have not compared their states within {TIME_MAX:?} of their start, so they may differ"
        );
    }
}

async fn restore_group(members: Vec<RaftAdmin>, report: &StatusPrinter) {
    let found = match select(pin!(compare(&members)), pin!(until_stopped(&members))).await {
        Either::Left((check, _)) => check.map(|check| (!check.diverged.is_empty(), check.majority)),
        Either::Right(_) => Some((true, BTreeSet::new())),
    };
    let Some((do_differ, majority)) = found else { return };
    let has_halted_member = members.iter().any(|member| is_halted(&member.status()));
    if !do_differ && !has_halted_member {
        return;
    }
    let rank = |member: &&RaftAdmin| {
        let status = member.status();
        (status.results_kept_through, majority.contains(&status.node_id), Reverse(status.node_id))
    };
    let Some(source) = members.iter().filter(|member| !is_halted(&member.status())).max_by_key(rank) else { return };
    let node = source.status().node_id;
    let group = source.group();
    match source.repair(node, RepairOptions::default().force(true)).await {
        Ok(_) => report.print(
            &format!(
                "the nodes had different states in group {group} after the change of the program, and now all have \
                 that of node {node}. The others keep their old states in backup files in their directories"
            ),
            &json!({ "event": "repaired", "group": group, "from": node }),
        ),
        Err(error) => crate::log::warn!(%group, %error, "the nodes differ, and cannot take the state of node {node}"),
    }
}

/// Returns when a verdict has stopped all members that apply the log, so that none of them leads a further check.
async fn until_stopped(members: &[RaftAdmin]) {
    let is_stopped = |member: &RaftAdmin| {
        member.status().cannot_apply.as_ref().is_some_and(|fault| fault.cause == FaultCause::Diverged)
    };
    while !members.iter().any(is_stopped)
        || !members.iter().all(|member| is_stopped(member) || is_halted(&member.status()))
    {
        sleep(RETRY_AFTER).await;
    }
}

/// Compares all members that can apply the log. Returns `None` if there is none, or if the state has no digest.
async fn compare(members: &[RaftAdmin]) -> Option<StateCheck> {
    loop {
        let applying = Vec::from_iter(members.iter().filter(|member| !is_halted(&member.status())));
        let first = applying.first()?;
        // A check would wait for a leader, which never comes if all members halt meanwhile.
        if first.status().leader_id.is_some() {
            let is_compared =
                |check: &StateCheck| applying.iter().all(|member| check.digests.contains_key(&member.status().node_id));
            match first.check_state().await {
                Ok(check) if is_compared(&check) || lacks_digests(&check, members) => return Some(check),
                Err(StateCheckError::NoDigest { .. }) => return None,
                Ok(_) | Err(_) => {}
            }
        }
        sleep(RETRY_AFTER).await;
    }
}

/// Returns whether the digest itself has failed on a member that applies the log, so that another check would not help.
fn lacks_digests(check: &StateCheck, members: &[RaftAdmin]) -> bool {
    let has_failed = |status: &Status| {
        let reason = check.not_compared.get(&status.node_id);
        reason == Some(&NotCompared::NoDigest) && !is_halted(status) && !awaits_state(status)
    };
    members.iter().any(|member| has_failed(&member.status()))
}

pub(super) fn is_standby(status: &Status) -> bool {
    status.builds.as_ref().is_some_and(|builds| builds.is_standby)
}

/// Returns the members of all groups on the nodes that run.
pub(super) fn members_of(slots: &[Arc<NodeSlot>]) -> Vec<RaftAdmin> {
    let nodes = slots.iter().filter_map(|slot| slot.started());
    nodes.flat_map(|node| node.host.map_or_else(|| vec![node.admin], |host| host.admins())).collect()
}

/// Returns whether a member has stopped applying the log for good. One that has diverged goes on.
pub(super) fn is_halted(status: &Status) -> bool {
    let cause = status.cannot_apply.as_ref().map(|entry| entry.cause);
    !matches!(cause, None | Some(FaultCause::Diverged)) && !awaits_state(status)
}

/// Returns whether a member waits for the state of another one. All nodes of `dev` run, so that ends by itself.
fn awaits_state(status: &Status) -> bool {
    let cause = status.cannot_apply.as_ref().map(|entry| entry.cause);
    matches!(cause, Some(FaultCause::AwaitsRepair | FaultCause::AwaitsSnapshot))
}
