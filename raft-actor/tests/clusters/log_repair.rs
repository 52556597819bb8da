//! A bit flips in the log of a server, and its peers repair the log. These tests use real files.

use std::fs;
use std::path::{Path, PathBuf};

use raft_actor::internal::test_counter::Counter;
use raft_actor::log_storage::LogError;
use raft_actor::{LocalCluster, NodeId, StartError, StopReason};

use crate::support::LONG_TIMEOUT;

/// Number of writes in each test. It is high enough that the log stores the term and the vote again after its first
/// records.
const WRITES: u64 = 4_000;

fn segments(data: &Path, node: u64) -> Vec<PathBuf> {
    let files = fs::read_dir(data.join(format!("{node}/wal"))).expect("the log is there");
    let mut found: Vec<_> = files.map(|file| file.expect("it can be listed").path()).collect();
    found.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("segment-")));
    found.sort();
    found
}

/// Flips a bit in the byte at `at` of a server's first segment.
fn flip_bit(data: &Path, node: u64, at: usize) {
    let path = &segments(data, node)[0];
    let mut bytes = fs::read(path).expect("it can be read");
    bytes[at] ^= 4;
    fs::write(path, bytes).expect("it can be written");
}

async fn cluster_with_entries(data: &Path, nodes: u64) -> LocalCluster<Counter> {
    let cluster = LocalCluster::<Counter>::builder(nodes)
        .data_dir(data)
        .allow_mixed_builds()
        .start(Counter::default)
        .await
        .expect("starts");
    write_entries(&cluster).await;
    cluster
}

async fn write_entries(cluster: &LocalCluster<Counter>) {
    let leader = cluster.leader().await;
    // Write in batches of 100, so that the log has as many batches.
    for _ in 0..WRITES / 100 {
        let answers = leader.write_many((0..100).map(|_| 1)).await;
        assert!(answers.iter().all(Result::is_ok));
    }
}

/// Waits until a server is repaired and has applied everything that was written.
async fn wait_until_repaired(cluster: &LocalCluster<Counter>, node: u64) {
    let mut watch = cluster.node(node).watch();
    let is_back = watch.wait_for(|status| !status.damaged && status.last_applied.get() > WRITES).await;
    is_back.expect("it runs");
}

/// Each server is repaired without any action of an operator, whether it led or not.
#[tokio::test]
async fn bit_flip_in_log_is_repaired_automatically() {
    let place = tempfile::tempdir().expect("a directory");
    let mut cluster = cluster_with_entries(place.path(), 3).await;
    for node in 1..=3 {
        cluster.stop(node).await;
        flip_bit(place.path(), node, 9_000);
        cluster.restart(node).await.expect("it is repaired by the others");
        wait_until_repaired(&cluster, node).await;
        let state = cluster.node(node).with_timeout(LONG_TIMEOUT).read(()).await.expect("it is served");
        assert_eq!(state, WRITES + node - 1);
        // The repaired server's copy of the log counts again, so one of the other servers can be stopped.
        cluster.stop(node % 3 + 1).await;
        let written = cluster.node(node).with_timeout(LONG_TIMEOUT).write(1).await.expect("two are a majority");
        assert_eq!(written, WRITES + node);
        cluster.restart(node % 3 + 1).await.expect("it starts");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn single_server_refuses_to_start_on_damaged_log() {
    let place = tempfile::tempdir().expect("a directory");
    let mut cluster = cluster_with_entries(place.path(), 1).await;
    cluster.stop(1).await;
    flip_bit(place.path(), 1, 9_000);
    let Err(StartError::Log(LogError::Damaged { path, advice, .. })) = cluster.restart(1).await else {
        panic!("nobody can repair it")
    };
    assert_eq!(path, segments(place.path(), 1)[0]);
    assert!(advice.contains("no other voter"), "{advice}");
    flip_bit(place.path(), 1, 9_000);
    cluster.restart(1).await.expect("nothing was changed");
    assert_eq!(cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("it decides alone"), WRITES);
    cluster.shutdown().await;
}

/// The leader keeps serving until a follower needs the damaged entry. Then it stops and says why, so that a server with
/// an intact copy can lead.
#[tokio::test]
async fn leader_finding_damage_stops_and_is_repaired() {
    let place = tempfile::tempdir().expect("a directory");
    // The snapshot of a stop would replace the damaged entries.
    let builder = LocalCluster::<Counter>::builder(3).data_dir(place.path()).allow_mixed_builds();
    let mut cluster = builder.start(Counter::default).await.expect("starts");
    cluster.leader().await;
    cluster.stop(3).await;
    write_entries(&cluster).await;
    // After the restart, the leader has no entries in memory and must read them from the disk.
    cluster.stop(1).await;
    cluster.restart(1).await.expect("it starts");
    wait_until_repaired(&cluster, 1).await;
    while cluster.leader().await.status().node_id != 1.into() {
        // Server 1 may have to catch up before it can lead.
        drop(cluster.leader().await.with_timeout(LONG_TIMEOUT).transfer_leadership(NodeId::from(1)).await);
    }
    flip_bit(place.path(), 1, 9_000);
    let written = cluster.node(1).with_timeout(LONG_TIMEOUT).write(1).await.expect("two run");
    assert_eq!(written, WRITES + 1, "nobody noticed");
    cluster.restart(3).await.expect("it starts");
    let reason = cluster.node(1).stopped().await;
    assert!(matches!(&reason, StopReason::Log(error) if matches!(**error, LogError::Damaged { .. })), "{reason}");
    let words = reason.to_string();
    let segment = segments(place.path(), 1)[0].display().to_string();
    assert!(words.contains(&format!("{segment} is damaged at byte ")), "{words}");
    assert!(words.contains("Start the node again"), "{words}");
    wait_until_repaired(&cluster, 3).await;
    let state = cluster.node(3).with_timeout(LONG_TIMEOUT).read(()).await.expect("two are a majority");
    assert_eq!(state, WRITES + 1);
    cluster.restart(1).await.expect("it is repaired by the others");
    wait_until_repaired(&cluster, 1).await;
    let state = cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("it is served");
    assert_eq!(state, WRITES + 1);
    cluster.shutdown().await;
}
