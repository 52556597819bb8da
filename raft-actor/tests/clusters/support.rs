//! Setup that several tests of clusters share.

use std::path::Path;
use std::time::Duration;

use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, LocalCluster, Metrics, Placement, RaftAdmin, RaftHost, StateMachine};

/// Long enough for the slowest machine. No test waits until this time has passed.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns these nodes with their addresses on a local network.
pub(crate) fn local_peers(ids: impl IntoIterator<Item = u64>) -> Vec<(u64, String)> {
    ids.into_iter().map(|id| (id, format!("local:{id}"))).collect()
}

/// Builds host `id`, with its data directory in `place`.
pub(crate) fn host_on_disk(network: &LocalNetwork, place: &Path, id: u64) -> HostBuilder {
    RaftHost::builder().node(id).data_dir(place.join(id.to_string())).transport(network.transport(id))
}

/// Builds host 1 as a cluster of its own.
pub(crate) fn single_host(network: &LocalNetwork) -> HostBuilder {
    RaftHost::builder().node(1).transport(network.transport(1)).peers(local_peers([1])).found_if_empty()
}

/// Stops all nodes, and then starts them again.
pub(crate) async fn restart_all<S: StateMachine>(cluster: &mut LocalCluster<S>) {
    for id in cluster.ids() {
        cluster.stop(id).await;
    }
    for id in cluster.ids() {
        cluster.restart(id).await.expect("its directory is free and readable");
    }
}

/// Runs a test in which time passes only while all tasks wait. Its hosts must use `Placement::current_thread`.
pub(crate) fn in_virtual_time(test: impl Future<Output = ()>) {
    let paused = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    actix_rt::System::with_tokio_rt(|| paused().expect("a runtime")).block_on(test);
}

/// Builds host `id` of `hosts`, in memory and on this thread.
pub(crate) fn host_on_this_thread(network: &LocalNetwork, id: u64, hosts: u64) -> HostBuilder {
    let host = RaftHost::builder().node(id).in_memory().transport(network.transport(id));
    host.peers(local_peers(1..=hosts)).found_if_empty().placement(Placement::current_thread())
}

/// Returns the present value of one of the node's gauges.
pub(crate) fn gauge(node: &RaftAdmin, name: &str) -> u64 {
    let metrics = Metrics::of(node).to_string();
    let line = metrics.lines().find(|line| line.split(['{', ' ']).next() == Some(name));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect("the node has this gauge")
}
