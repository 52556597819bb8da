//! Links that work in one direction only, without notice to the sender.

use raft_test_clusters::eventually_async;
use raft_tests::proxy::{FlowMode, LinkFaults};
use raft_transport::TcpCounterKind;

use crate::cluster::{Cluster, SLOW_ELECTIONS, options};

/// The link drops what the leader sends. This is as if the follower's machine had lost power and returned. The leader's
/// kernel still accepts the data.
#[tokio::test]
async fn leader_serves_and_heals_half_open_connection() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [cut_off, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, cut_off);
    let before = cluster.nodes[reign.leader].count(TcpCounterKind::Disconnected);
    line.set(LinkFaults { there: FlowMode::Swallow, ..LinkFaults::default() });

    for at in [reign.leader, friend] {
        cluster.commit_lines(at, 100, 1000).await;
    }
    eventually_async("the link drops data", async || (line.counts().swallowed_there_bytes > 0).then_some(())).await;
    cluster.assert_still_leads(reign);
    assert_eq!(
        cluster.nodes[reign.leader].count(TcpCounterKind::Disconnected),
        before,
        "nothing could have reported the loss"
    );
    let behind = cluster.nodes[cut_off].status();
    assert!(behind.commit_index < cluster.nodes[reign.leader].status().commit_index, "{behind:?}");

    // TCP never fills a gap, so the connection breaks now. The leader notices that and opens a new one.
    line.set(LinkFaults::default());
    cluster.await_count(reign.leader, TcpCounterKind::Disconnected, before, 1).await;
    cluster.assert_still_leads(reign);
    cluster.heal_and_check().await;
}

/// The leader's messages arrive, but its peer's answers do not.
#[tokio::test]
async fn handshake_with_lost_reply_is_retried() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [deaf_to, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, deaf_to);
    let failed = cluster.nodes[reign.leader].count(TcpCounterKind::ConnectFailed);
    let admitted = cluster.nodes[deaf_to].count(TcpCounterKind::Admitted);
    line.set(LinkFaults { back: FlowMode::Swallow, ..LinkFaults::default() });
    line.reset();

    // The peer accepts each new connection and closes the previous one. The leader never gets an answer, so its
    // attempts fail.
    cluster.await_count(reign.leader, TcpCounterKind::ConnectFailed, failed, 3).await;
    cluster.await_count(deaf_to, TcpCounterKind::Admitted, admitted, 3).await;
    cluster.commit_lines(friend, 50, 100).await;
    cluster.assert_still_leads(reign);
    line.set(LinkFaults::default());
    cluster.heal_and_check().await;
}

/// The peer's end of the connection is closed, and the notice of that was lost. So the other end stays open without a
/// peer.
#[tokio::test]
async fn new_connection_replaces_half_open_one() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [follower, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, follower);
    let replaced = cluster.nodes[follower].count(TcpCounterKind::ClosedReplaced);
    // Only the leader learns that the connection is broken, and opens a new one. Then the follower closes the old one.
    line.abandon();
    cluster.await_count(follower, TcpCounterKind::ClosedReplaced, replaced, 1).await;
    cluster.commit_lines(friend, 50, 100).await;
    cluster.assert_still_leads(reign);
    line.reset();
    cluster.heal_and_check().await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn connections_that_a_firewall_has_forgotten_are_replaced() {
    let (cluster, reign) = Cluster::start(crate::cluster::FAST_ELECTIONS, options()).await;
    cluster.commit_lines(reign.leader, 1, 100).await;
    let before = cluster.nodes[reign.leader].count(TcpCounterKind::Disconnected);
    cluster.mesh.links().for_each(|(_, _, link)| link.forget());
    cluster.await_count(reign.leader, TcpCounterKind::Disconnected, before, 2).await;
    cluster.heal_and_check().await;
}
