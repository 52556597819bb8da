//! Hosts that replicate a sum, which reveals how often a command was applied.

use raft_actor::internal::test_counter::Counter;
use raft_actor::{HostBuilder, RaftHandle, StartError};
use raft_test_clusters::TcpCluster;
use raft_transport::RemoteClient;

/// Returns the cluster `sum`, whose hosts do not run yet.
pub(crate) fn cluster_of<H>(founders: u64) -> TcpCluster<H> {
    let mut hosts = TcpCluster::new("sum", founders);
    hosts.settings.election_timeout_ms_min = 500;
    hosts.settings.heartbeat_ms = 50;
    hosts
}

pub(crate) async fn counter(host: HostBuilder) -> Result<RaftHandle<Counter>, StartError> {
    host.start(Counter::default()).await
}

pub(crate) async fn client_of<H>(hosts: &TcpCluster<H>) -> RemoteClient<Counter> {
    RemoteClient::connect("sum", hosts.addresses()).await.unwrap()
}
