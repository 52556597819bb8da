//! Connections that break, mostly in the middle of a frame.

use std::sync::atomic::{AtomicBool, Ordering};

use raft_test_clusters::eventually_async;
use raft_tests::proxy::LinkFaults;
use raft_transport::TcpCounterKind;

use crate::cluster::{Cluster, SLOW_ELECTIONS, options};

/// Cuts connections at all kinds of positions: within the length, the head, the header and the entries of a frame.
#[tokio::test]
async fn connections_cut_mid_frame_lose_nothing() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let stop = AtomicBool::new(false);
    let fire = async {
        for round in 0..12_u64 {
            let before = cluster.mesh.counts().cuts;
            // Each connection is cut at a certain byte of a certain frame. Change both often. Let the handshake and a
            // few frames pass first, so that some messages arrive.
            cluster.mesh.set(|_, _| LinkFaults::cut(2 + round % 5, [1, 3, 4, 7, 30, 200, 5_000][(round % 7) as usize]));
            let claim = format!("connections are cut, round {round}");
            eventually_async(&claim, async || (cluster.mesh.counts().cuts >= before + 10).then_some(())).await;
        }
        stop.store(true, Ordering::Relaxed);
    };
    tokio::join!(fire, cluster.run_load(8_000, &stop));
    cluster.assert_still_leads(reign);
    assert!(cluster.acknowledged().await > 0, "nothing was acknowledged during the cuts");
    let cuts = cluster.mesh.counts().cuts;
    assert!(
        cluster.total_count(TcpCounterKind::Disconnected) >= cuts / 2,
        "{cuts} cuts, some of them during a handshake"
    );
    println!("{cuts} connections cut in mid-frame, {} lines acknowledged", cluster.acknowledged().await);
    cluster.heal_and_check().await;
}

#[tokio::test]
async fn cut_handshakes_are_counted_and_retried() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [cut_off, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, cut_off);
    let failed = cluster.nodes[reign.leader].count(TcpCounterKind::ConnectFailed);
    for bytes in [1, 4, 5, 20, 1 << 20] {
        let cut_off_before = cluster.nodes[cut_off].count(TcpCounterKind::HandshakeCutOff);
        line.set(LinkFaults::cut(0, bytes));
        line.reset();
        cluster.await_count(cut_off, TcpCounterKind::HandshakeCutOff, cut_off_before, 2).await;
    }
    cluster.commit_lines(friend, 20, 100).await;
    assert!(cluster.nodes[reign.leader].count(TcpCounterKind::ConnectFailed) >= failed + 10);
    cluster.assert_still_leads(reign);
    cluster.heal_and_check().await;
}

#[tokio::test]
async fn repeated_resets_of_all_links_cause_no_election() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let stop = AtomicBool::new(false);
    let fire = async {
        for round in 1..=30 {
            let disconnected = cluster.total_count(TcpCounterKind::Disconnected);
            cluster.mesh.links().for_each(|(_, _, line)| line.reset());
            let claim = format!("all nodes notice it, round {round}");
            eventually_async(&claim, async || {
                (cluster.total_count(TcpCounterKind::Disconnected) >= disconnected + 6).then_some(())
            })
            .await;
            cluster.await_connected().await;
            cluster.await_next_ack().await;
        }
        stop.store(true, Ordering::Relaxed);
    };
    tokio::join!(fire, cluster.run_load(1000, &stop));
    cluster.assert_still_leads(reign);
    assert!(cluster.mesh.counts().resets >= 6 * 30);
    cluster.heal_and_check().await;
}
