//! Links that accept all data and deliver nothing.

use raft_test_clusters::eventually_async;
use raft_tests::proxy::{FlowMode, LinkFaults};
use raft_transport::TcpCounterKind;

use crate::cluster::{Cluster, FAST_ELECTIONS, SLOW_ELECTIONS, TermAndLeader, options};

#[tokio::test]
async fn black_holed_follower_is_harmless_and_catches_up() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [lost, friend] = Cluster::followers(reign.leader);
    cluster.set_flows_of(lost, FlowMode::Swallow, FlowMode::Swallow);
    for at in [reign.leader, friend] {
        cluster.commit_lines(at, 100, 1000).await;
    }
    // The node that is cut off campaigns without success, because the others hear their leader.
    eventually_async("the lost node gives up its leader", async || {
        cluster.nodes[lost].status().leader_id.is_none().then_some(())
    })
    .await;
    cluster.commit_lines(friend, 20, 100).await;
    cluster.assert_still_leads(reign);
    assert!(cluster.mesh.counts().swallowed_there_bytes > 0);
    cluster.mesh.heal();
    eventually_async("it follows again", async || (cluster.await_leader().await == reign).then_some(())).await;
    cluster.assert_still_leads(reign);
    cluster.heal_and_check().await;
}

#[tokio::test]
async fn black_holed_leader_is_replaced_and_acks_nothing() {
    assert_leader_replaced(FlowMode::Swallow, FlowMode::Swallow).await;
}

#[tokio::test]
async fn leader_unable_to_send_is_replaced() {
    assert_leader_replaced(FlowMode::Swallow, FlowMode::Pass).await;
}

/// The leader's messages arrive, but it gets no replies. Without the quorum check, it would lead for ever and commit
/// nothing.
#[tokio::test]
async fn leader_unable_to_receive_is_replaced() {
    assert_leader_replaced(FlowMode::Pass, FlowMode::Swallow).await;
}

async fn assert_leader_replaced(from_it: FlowMode, to_it: FlowMode) {
    let (cluster, TermAndLeader { leader: lost, term }) = Cluster::start(FAST_ELECTIONS, options()).await;
    let others = Cluster::followers(lost);
    cluster.set_flows_of(lost, from_it, to_it);
    let new = eventually_async("the others elect another", async || {
        let reign = cluster.await_leader_among(&others).await;
        (reign.term > term).then_some(reign)
    })
    .await;
    for at in others {
        cluster.commit_lines(at, 50, 100).await;
    }
    assert!(!cluster.write(lost, 100).await, "a node that is cut off acknowledged a write");
    eventually_async("the lost one steps down", async || {
        (cluster.nodes[lost].status().role != raft_actor::Role::Leader).then_some(())
    })
    .await;
    cluster.mesh.heal();
    assert!(cluster.await_leader().await.term >= new.term);
    cluster.heal_and_check().await;
}

/// Two of three nodes cannot communicate, but both can communicate with the third. The leader must keep the leadership.
#[tokio::test]
async fn black_hole_between_two_deposes_no_leader() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [lost, bridge] = Cluster::followers(reign.leader);
    for (from, to) in [(reign.leader, lost), (lost, reign.leader)] {
        cluster.mesh.link(from, to).set(LinkFaults::black_hole());
    }
    eventually_async("the lost node gives up its leader", async || {
        cluster.nodes[lost].status().leader_id.is_none().then_some(())
    })
    .await;
    cluster.commit_lines(bridge, 50, 100).await;
    cluster.assert_still_leads(reign);
    cluster.heal_and_check().await;
}

#[tokio::test]
async fn refusing_port_costs_only_connection_attempts() {
    let (cluster, reign) = Cluster::start(SLOW_ELECTIONS, options()).await;
    let [refusing, friend] = Cluster::followers(reign.leader);
    let line = cluster.mesh.link(reign.leader, refusing);
    let leader = &cluster.nodes[reign.leader];
    let failed = leader.count(TcpCounterKind::ConnectFailed);
    let unsent = leader.count(TcpCounterKind::DroppedUnconnected);
    // The leader also tries the address at which the other follower reaches the node.
    for line in [line, cluster.mesh.link(friend, refusing)] {
        line.set(LinkFaults { refuse: true, ..LinkFaults::default() });
        eventually_async("the port refuses connections", async || (line.counts().deaf == 1).then_some(())).await;
    }
    line.reset();
    cluster.commit_lines(friend, 50, 100).await;
    cluster.await_count(reign.leader, TcpCounterKind::ConnectFailed, failed, 20).await;
    cluster.await_count(reign.leader, TcpCounterKind::DroppedUnconnected, unsent, 1).await;
    cluster.assert_still_leads(reign);
    cluster.heal_and_check().await;
}
