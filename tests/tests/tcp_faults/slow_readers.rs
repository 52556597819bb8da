//! Peers that read slowly, or not at all.

use std::time::Duration;

use raft_actor::Settings;
use raft_test_clusters::eventually_async;
use raft_tests::proxy::{FlowMode, LinkFaults};
use raft_transport::{TcpCounterKind, TcpOptions};

use crate::cluster::{Cluster, SLOW_ELECTIONS, WINDOW_BYTES, options};

const LINE_BYTES: usize = 16 << 10;
/// Number of lines to write. With 16 MiB in total, they are much more than a window and the kernel's buffers can hold.
const LINES: usize = 1024;
/// Maximum number of bytes for message headers, heartbeats and replies, in addition to the unacknowledged entries that
/// a leader may send.
const OVERHEAD_BYTES: u64 = 128 << 10;

/// A follower that reads slowly slows down no other member, and costs one window of memory.
#[tokio::test]
async fn slow_reader_costs_only_one_window_of_memory() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [slow, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, slow);
    line.set(LinkFaults {
        there: FlowMode::Trickle { bytes: 512, pause: Duration::from_millis(5) },
        ..LinkFaults::default()
    });

    cluster.commit_lines(friend, LINES, LINE_BYTES).await;
    eventually_async("the slow one reads slowly", async || (line.counts().trickles >= 20).then_some(())).await;
    cluster.assert_still_leads(reign);
    let leader = &cluster.nodes[reign.leader];
    assert!(cluster.nodes[slow].status().last_log_index < leader.status().commit_index, "it was not slow");
    let peak = leader.counters.queue_bytes_peak();
    assert!(peak <= WINDOW_BYTES + OVERHEAD_BYTES, "{peak} bytes waited for one peer");
    assert_eq!(leader.count(TcpCounterKind::DroppedQueueFull), 0, "the window is smaller than the queue");
    println!("at most {peak} bytes waited for the slow one while {} went to others", LINES * LINE_BYTES);
    line.set(LinkFaults::default());
    cluster.heal_and_check().await;
}

/// Here, Raft's window is larger than the transport's queue. The queue drops messages and reports that, and Raft sends
/// them again.
#[tokio::test]
async fn full_queue_drops_and_reports_messages() {
    let queue_bytes_max = 128 << 10;
    let large_window = Settings { inflight_appends_max: 1_000, inflight_bytes_max: 64 << 20, ..SLOW_ELECTIONS };
    let (cluster, reign) = Cluster::start(large_window, TcpOptions { queue_bytes_max, ..options() }).await;
    let [stuck, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, stuck);
    let leader = &cluster.nodes[reign.leader];
    while leader.count(TcpCounterKind::DroppedQueueFull) == 0 {
        // The window only grows while the link carries entries.
        line.set(LinkFaults::default());
        cluster.commit_lines(friend, 16, LINE_BYTES).await;
        line.set(LinkFaults { there: FlowMode::Hold, ..LinkFaults::default() });
        cluster.commit_lines(friend, 128, LINE_BYTES).await;
    }
    cluster.assert_still_leads(reign);
    let peak = leader.counters.queue_bytes_peak();
    assert!(peak <= u64::try_from(queue_bytes_max).expect("small"), "{peak} bytes waited for one peer");
    line.set(LinkFaults::default());
    cluster.heal_and_check().await;
}

#[tokio::test]
async fn non_reading_follower_is_dropped_and_retried() {
    let stall_timeout = Duration::from_millis(500);
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, TcpOptions { stall_timeout, ..options() }).await;
    let [stuck, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, stuck);
    let before = cluster.nodes[reign.leader].count(TcpCounterKind::Disconnected);
    line.set(LinkFaults { there: FlowMode::Hold, ..LinkFaults::default() });
    while cluster.nodes[reign.leader].count(TcpCounterKind::Disconnected) == before {
        cluster.commit_lines(friend, 16, LINE_BYTES).await;
    }
    assert!(line.counts().held >= 1);
    cluster.assert_still_leads(reign);
    line.set(LinkFaults::default());
    cluster.heal_and_check().await;
}

/// Messages that take long to arrive are not lost. The connections stay open, and there is no election.
#[tokio::test]
async fn high_latency_breaks_no_connection() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    cluster.mesh.set(|_, _| LinkFaults::both(FlowMode::Delay(Duration::from_millis(40))));
    for at in 0..3 {
        cluster.commit_lines(at, 64, 1000).await;
    }
    assert!(cluster.mesh.counts().delays > 0);
    cluster.assert_still_leads(reign);
    cluster.heal_and_check().await;
}
