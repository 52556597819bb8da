//! A node that knows no state yet does not answer stale reads from the one that it starts with.

use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::state_machine::View;
use raft_actor::{ApplyContext, DesiredMembership, LocalCluster, RaftHandle, ReadError, StateMachine};
use serde::{Deserialize, Serialize};

use crate::support::LONG_TIMEOUT;

/// A sum that callers read on their own threads.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Viewed(u64);

impl StateMachine for Viewed {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, amount: u64) {
        self.0 += amount;
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }

    fn view(&self) -> Option<View<Self>> {
        Some(View::of(self.clone()))
    }
}

async fn assert_knows_nothing<S: StateMachine<Query = (), Answer = u64>>(raft: &RaftHandle<S>) {
    // The first read lets the state machine publish a view.
    for _ in 0..2 {
        let answer = raft.with_timeout(Duration::from_millis(100)).read_local(()).await;
        assert!(matches!(answer, Err(ReadError::NoLeader { .. })), "{answer:?}");
    }
}

#[tokio::test]
async fn restarted_node_shows_neither_its_empty_state_nor_an_older_snapshot() {
    for has_snapshot in [false, true] {
        let mut cluster = LocalCluster::<Viewed>::builder(3).durable().start(Viewed::default).await.expect("starts");
        let raft = cluster.node(3).with_timeout(LONG_TIMEOUT);
        assert_eq!(raft.read_local(()).await.expect("it waits for the first leader"), 0);
        if has_snapshot {
            raft.snapshot().await.expect("it runs");
        }
        raft.write(5).await.expect("all run");
        assert_eq!(raft.read(()).await.expect("all run"), 5);
        for id in [3, 2, 1] {
            cluster.stop(id).await;
        }
        cluster.restart(3).await.expect("starts");
        assert_knows_nothing(cluster.node(3)).await;

        let waiting = cluster.node(3).with_timeout(LONG_TIMEOUT).read_local(());
        cluster.restart(1).await.expect("starts");
        assert_eq!(waiting.await.expect("a majority runs"), 5);
        cluster.stop(1).await;
        assert_eq!(cluster.node(3).read_local(()).await.expect("it has caught up"), 5);
        cluster.shutdown().await;
    }
}

#[tokio::test]
async fn node_whose_snapshot_has_its_whole_log_needs_no_leader() {
    let mut cluster = LocalCluster::<Counter>::builder(3).durable().start(Counter::default).await.expect("starts");
    let raft = cluster.node(3).with_timeout(LONG_TIMEOUT);
    raft.write(5).await.expect("all run");
    raft.read(()).await.expect("all run");
    cluster.network().isolate(3);
    raft.snapshot().await.expect("it runs");
    cluster.stop(3).await;
    cluster.restart(3).await.expect("starts");
    cluster.network().isolate(3);
    assert_eq!(cluster.node(3).read_local(()).await.expect("it is back where it was"), 5);
    cluster.shutdown().await;
}

#[tokio::test]
async fn joining_node_answers_only_when_it_has_caught_up() {
    let mut cluster = LocalCluster::<Counter>::start(1).await.expect("starts");
    let leader = cluster.node(1).with_timeout(LONG_TIMEOUT);
    assert!(leader.write_many([1; 500]).await.iter().all(Result::is_ok));
    cluster.join(2).await.expect("starts");
    assert_knows_nothing(cluster.node(2)).await;

    let waiting = cluster.node(2).with_timeout(LONG_TIMEOUT).read_local(());
    let members = DesiredMembership::of_voters([1]).learners([2]).address(2, "local:2");
    leader.change_membership(members).await.expect("it leads");
    assert_eq!(waiting.await.expect("it was added"), 500);
    cluster.shutdown().await;
}
