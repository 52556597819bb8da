//! Thousands of reconnects: nothing leaks, nothing is lost, and there is no election.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raft_test_clusters::eventually_async;
use raft_tests::proxy::LinkFaults;
use raft_transport::{TcpCounterKind, TcpOptions};

use crate::cluster::{Cluster, SLOW_ELECTIONS, options};

const RECONNECTS: u64 = 2_000;
/// Number of resets between two checks for a commit.
const TURNS_BETWEEN_COMMITS: usize = 30;

#[tokio::test]
async fn thousands_of_reconnects_leak_nothing() {
    let quick = TcpOptions { reconnect_delay_max: Duration::from_millis(2), ..options() };
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, quick).await;
    let descriptors_before = open_descriptors();
    let reconnects = raft_tests::length::scaled(RECONNECTS).max(200);
    let connected_before = cluster.total_count(TcpCounterKind::Connected);
    let stop = AtomicBool::new(false);
    let fire = async {
        let mut welcomed = BTreeMap::new();
        let lines = cluster.mesh.links().cycle();
        let storm =
            lines.take_while(|_| cluster.total_count(TcpCounterKind::Connected) < connected_before + reconnects);
        for (turn, (from, to, line)) in storm.enumerate() {
            // Reset the connections in turn, and only those whose handshake was completed since the last reset.
            let heard = line.counts().back_bytes;
            if welcomed.insert((from, to), heard).is_none_or(|before| heard > before) {
                line.reset();
            }
            tokio::time::sleep(Duration::from_millis(3)).await;
            if turn % TURNS_BETWEEN_COMMITS == 0 {
                // If no message ever got through, an election would be necessary, however busy the machine is. So wait
                // for an acknowledged write from time to time.
                cluster.await_next_ack().await;
            }
        }
        cluster.await_connected().await;
        stop.store(true, Ordering::Relaxed);
    };
    tokio::join!(fire, cluster.run_load(100, &stop));
    cluster.assert_still_leads(reign);
    let connected = cluster.total_count(TcpCounterKind::Connected);
    let acknowledged = cluster.acknowledged().await;
    println!("{} reconnects, {acknowledged} lines acknowledged meanwhile", connected - connected_before);
    assert!(acknowledged > 0, "nothing was acknowledged during the resets");
    // Each accepted connection must be counted as closed, except those that are open now: two on each of the six links.
    eventually_async("every accepted connection except the last is closed", async || {
        let closed =
            cluster.total_count(TcpCounterKind::ClosedByPeer) + cluster.total_count(TcpCounterKind::ClosedReplaced);
        (cluster.total_count(TcpCounterKind::Admitted) <= closed + 12).then_some(())
    })
    .await;
    // Other tests in this process also use descriptors, but a leak would be far larger.
    assert!(open_descriptors() < descriptors_before + 1_000, "descriptors are left behind");
    cluster.heal_and_check().await;
}

/// All nodes repeatedly lose all connections and reconnect, at the same moment. A refused connection suggests that the
/// leader's process has ended, so the followers would campaign at once. They do not, because the leader's lease relies
/// on their waiting.
#[tokio::test]
async fn storm_of_refused_attempts_ends_when_ports_are_back() {
    let (cluster, reign) = Cluster::start_nodes(SLOW_ELECTIONS, options(), Some(10)).await;
    for round in 1..=5 {
        let failed = cluster.total_count(TcpCounterKind::ConnectFailed);
        cluster.mesh.set(|_, _| LinkFaults { refuse: true, ..LinkFaults::default() });
        eventually_async("nobody listens", async || (cluster.mesh.counts().deaf == 6 * round).then_some(())).await;
        cluster.mesh.links().for_each(|(_, _, link)| link.reset());
        eventually_async("everybody tries", async || {
            (cluster.total_count(TcpCounterKind::ConnectFailed) >= failed + 30).then_some(())
        })
        .await;
        cluster.mesh.heal();
        cluster.await_connected().await;
        cluster.commit_lines(0, 5, 100).await;
    }
    cluster.assert_still_leads(reign);
    cluster.heal_and_check().await;
}

/// Returns the number of open files of this process, including sockets. Returns 0 if it is not available.
fn open_descriptors() -> usize {
    std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count)
}
