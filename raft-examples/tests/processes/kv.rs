//! Clusters of `raft-kv` processes.

use raft_test_clusters::{ProcessCluster, Program, eventually};
use raft_tests::kv::checks;
use raft_tests::kv::load::Load;
use raft_tests::proxy::ProxyMesh;

pub(crate) const ELECTION_TIMEOUT_MS: u64 = 300;
/// The election timeout for tests that need their leaders to stay. A busy machine stalls a process or a sync for less.
pub(crate) const STEADY_TIMEOUT_MS: u64 = 3_000;

pub(crate) fn program() -> Program {
    Program::server(env!("CARGO_BIN_EXE_raft-kv"))
}

/// Returns a cluster without nodes.
pub(crate) fn cluster() -> ProcessCluster {
    ProcessCluster::new(program(), ELECTION_TIMEOUT_MS)
}

/// Starts `size` nodes, and waits until they have a leader.
pub(crate) fn start(size: usize) -> ProcessCluster {
    start_with(size, "")
}

/// Like `start`, with further options for the initial members.
pub(crate) fn start_with(size: usize, options: &str) -> ProcessCluster {
    cluster().with_founders(size, options).elected()
}

/// Like `start`, with a proxy between each pair of nodes. The nodes also survive a full disk.
pub(crate) fn start_with_proxies(size: usize) -> (ProcessCluster, ProxyMesh) {
    let mut cluster = cluster();
    let mesh = ProxyMesh::between(&mut cluster.ports, size);
    let mut cluster = cluster.with_founders(size, "");
    cluster.nodes.iter_mut().for_each(|node| node.survives_file_size_limit = true);
    (cluster.elected(), mesh)
}

/// Starts `raft-kv dev`, and waits until all its nodes know the leader.
pub(crate) fn start_dev(size: usize) -> ProcessCluster {
    let mut dev = cluster().with_dev(size).elected();
    dev.await_leader();
    dev
}

/// Stops the clients. Checks that their answers are linearizable, and that all nodes have the same data.
pub(crate) fn stop_and_check(cluster: &mut ProcessCluster, load: Load) {
    cluster.await_leader();
    println!("{}", load.summary());
    let nodes = &cluster.clients;
    let record = load.stop(nodes);
    eventually("all nodes have applied everything", || checks::have_applied_all(nodes).then_some(()));
    let wrong = [checks::differing_values(nodes, &record), checks::wrong_answers(&record)].concat();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
