//! Reads that wait for a condition.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::try_join_all;
use raft_actor::internal::clock::Clock;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupOptions, LocalCluster, RaftClient, RaftHandle, RaftHost, ReadError, Role};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::support::{LONG_TIMEOUT, host_on_this_thread, in_virtual_time};

/// Starts a waiter for a sum, and returns when it has seen its first answer.
async fn spawn_waiter(raft: &RaftHandle<Counter>, sum: u64) -> JoinHandle<Result<u64, ReadError>> {
    let (seen, mut answers) = mpsc::unbounded_channel();
    let mut last = 0;
    let waiter = tokio::spawn(raft.wait_for((), move |answer| {
        assert!(std::mem::replace(&mut last, *answer) <= *answer, "answers never go back");
        let _ = seen.send(());
        *answer >= sum
    }));
    answers.recv().await;
    waiter
}

#[tokio::test]
async fn waiter_on_follower_outlasts_leader() {
    let mut cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let leader = cluster.leader().await.status().node_id;
    let raft = cluster.node(leader.get() % 3 + 1).with_timeout(LONG_TIMEOUT);
    let waiter = spawn_waiter(&raft, 3).await;
    raft.write(1).await.expect("served");
    cluster.stop(leader).await;
    raft.session().write(2).await.expect("two of three serve");
    assert_eq!(waiter.await.expect("no panic").expect("served"), 3);
    cluster.shutdown().await;
}

#[tokio::test]
async fn waiter_on_isolated_node_fails() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("served");
    let waiter = spawn_waiter(&cluster.node(1).with_timeout(Duration::from_secs(2)), 1).await;
    cluster.network().isolate(1);
    let error = waiter.await.expect("no panic").expect_err("it must not look idle");
    assert!(matches!(error, ReadError::NoLeader { .. } | ReadError::TimedOut { .. }), "{error}");
    cluster.shutdown().await;
}

#[tokio::test]
async fn shutdown_ends_waiters_and_streams() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let raft = cluster.node(1).with_timeout(LONG_TIMEOUT);
    let waiter = spawn_waiter(&raft, 1).await;
    let statuses = raft.watch().into_stream();
    cluster.shutdown().await;
    let error = waiter.await.expect("no panic").expect_err("nothing was written");
    assert!(matches!(error, ReadError::ShuttingDown { .. } | ReadError::NodeStopped { .. }), "{error}");
    assert!(statuses.count().await >= 1);
}

#[tokio::test]
async fn waiter_beyond_limit_is_refused_until_one_leaves() {
    let cluster = LocalCluster::<Counter>::builder(1).waiters_max(1).start(Counter::default).await.expect("starts");
    let raft = cluster.node(1).with_timeout(LONG_TIMEOUT);
    let first = spawn_waiter(&raft, 1).await;
    assert_eq!(raft.admin().waiters(), 1);
    let refused = spawn_waiter(&raft, 1).await.await.expect("no panic");
    assert!(matches!(refused, Err(ReadError::TooManyWaiters { max: 1, .. })), "{refused:?}");
    first.abort();
    first.await.expect_err("it was dropped");
    assert_eq!(raft.admin().waiters(), 0);
    let next = spawn_waiter(&raft, 1).await;
    raft.write(1).await.expect("waiters leave the queue to writers");
    assert_eq!(next.await.expect("no panic").expect("admitted"), 1);
    cluster.shutdown().await;
}

/// A thread that is behind leaves out commit notices, except for waiters. In virtual time, so no heartbeat interferes.
#[test]
fn busy_thread_tells_only_followers_with_waiters_at_once() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let clock = Clock::start();
        let mut hosts = Vec::new();
        for id in 1..=2 {
            hosts.push(host_on_this_thread(&network, id, 2).start_host().await.expect("starts"));
        }
        let mut leaders = Vec::new();
        let mut followers = Vec::new();
        let mut waiters = Vec::new();
        for group in 0..100 {
            let create = |host| {
                RaftHost::create_group(
                    host,
                    group + 1,
                    Counter::default(),
                    founded_by_majority(GroupOptions::default(), crate::support::local_peers(1..=2)),
                )
            };
            let mut members = try_join_all(hosts.iter().map(create)).await.expect("a new group");
            members[0].with_timeout(LONG_TIMEOUT).read(()).await.expect("served");
            members.sort_by_key(|member| member.status().role == Role::Leader);
            if group % 2 == 0 {
                waiters.push(spawn_waiter(&members[0], 1).await);
            }
            leaders.extend(members.pop());
            followers.extend(members.pop());
        }
        // The groups become quiescent, so the leaders only learn of the waiters while they commit.
        clock.sleep(Duration::from_secs(10)).await;
        try_join_all(leaders.iter().map(|leader| leader.write(1))).await.expect("served");
        let informed = async |after_ms| {
            clock.sleep(Duration::from_millis(after_ms)).await;
            let sums = try_join_all(followers.iter().map(|follower| follower.read_local(()))).await;
            sums.expect("they run").iter().sum::<u64>()
        };
        assert!(informed(20).await < 100, "no notice was left out");
        assert!(waiters.iter().all(JoinHandle::is_finished));
        assert_eq!(informed(200).await, 100, "heartbeats tell the others");
    });
}
