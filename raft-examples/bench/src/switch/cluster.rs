//! Starts the nodes of `raft-bench switch`, and watches their builds.

use std::path::Path;

use super::nodes::option_for;
use super::{Outcome, StateKind, SwitchBench};
use crate::cluster::SLOW_TIMING;
use crate::process_cluster::{ProcessCluster, fetch_json};
use crate::processes::poll;

/// Starts three nodes. If they ask for one build at a time, this also waits until their build is in charge.
pub(super) async fn start_cluster(
    program: &Path,
    kind: StateKind,
    is_one_build: bool,
    bench: &SwitchBench,
) -> Outcome<ProcessCluster> {
    // The pause is a result, so a long one must not stall the rollout.
    let builds = if is_one_build { "--switch-pause-max=10m" } else { "--allow-mixed-builds" };
    let options = vec![option_for(kind), builds.to_owned()];
    let cluster =
        ProcessCluster::start_program(program.to_owned(), options, &bench.common_options(), SLOW_TIMING).await?;
    if is_one_build {
        await_charge(&cluster, kind, 1).await?;
    }
    Ok(cluster)
}

/// Waits until the build of this node is in charge. For entities, that is asked of the first shard.
pub(super) async fn await_charge(cluster: &ProcessCluster, kind: StateKind, id: u64) -> Outcome<()> {
    let path = if kind == StateKind::Entities { "/raft/status?group=2" } else { "/raft/status" };
    let is_in_charge = || {
        let builds = fetch_json(cluster.http_address(id), path)?["builds"].take();
        (builds["own"].as_str()? == builds["in_charge"]).then_some(())
    };
    Ok(poll(is_in_charge).await.ok_or(format!("the build of node {id} does not take charge"))?)
}
