//! The nodes of `raft-bench switch`, which are further processes of `raft-bench`.

use std::path::Path;
use std::process::ExitCode;

use raft_actor_server::Server;

use super::{Outcome, SwitchBench};
use crate::cluster::SLOW_TIMING;
use crate::kv_protocol::Kv;
use crate::process_cluster::{ProcessCluster, fetch_json};
use crate::processes::poll;

/// Tells these nodes from the other nodes that `raft-bench` runs.
const OPTION: &str = "--measures-switch=";

#[derive(clap::Args)]
struct Options {
    /// Whether the node asks for one build at a time.
    #[arg(long, action = clap::ArgAction::Set)]
    measures_switch: bool,
}

/// Returns whether `raft-bench switch` has started this process as one of its nodes.
pub fn is_node() -> bool {
    std::env::args_os().any(|argument| argument.to_string_lossy().starts_with(OPTION))
}

/// Runs a node of `raft-bench switch`, with the arguments of this process.
pub fn run_node() -> ExitCode {
    Server::<Kv, Options>::with_options("store", |_| Ok(Kv::default()))
        .host(|host, options| if options.measures_switch { host } else { host.allow_mixed_builds() })
        .main()
}

/// Starts three nodes. If they ask for one build at a time, this also waits until their build is in charge.
pub(super) async fn start_cluster(program: &Path, is_one_build: bool, bench: &SwitchBench) -> Outcome<ProcessCluster> {
    // The pause is a result, so a long one must not stall the rollout.
    let pause = is_one_build.then(|| "--switch-pause-max=10m".to_owned());
    let options = [format!("{OPTION}{is_one_build}")].into_iter().chain(pause).collect();
    let cluster =
        ProcessCluster::start_program(program.to_owned(), options, &bench.common_options(), SLOW_TIMING).await?;
    if is_one_build {
        await_charge(&cluster, 1).await?;
    }
    Ok(cluster)
}

/// Waits until the build of this node is in charge.
pub(super) async fn await_charge(cluster: &ProcessCluster, id: u64) -> Outcome<()> {
    let is_in_charge = || {
        let builds = fetch_json(cluster.http_address(id), "/raft/status")?["builds"].take();
        (builds["own"].as_str()? == builds["in_charge"]).then_some(())
    };
    Ok(poll(is_in_charge).await.ok_or(format!("the build of node {id} does not take charge"))?)
}
