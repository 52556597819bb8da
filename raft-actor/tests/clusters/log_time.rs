//! The time that state machines see.

use std::time::Duration;

use raft_actor::{ApplyContext, LocalCluster, NodeId, StateMachine};
use serde::{Deserialize, Serialize};

/// Remembers the time of each command.
#[derive(Clone, Default, Serialize, Deserialize)]
struct TimeRecorder(Vec<Duration>);

impl StateMachine for TimeRecorder {
    type Command = ();
    type Response = Duration;
    type Query = ();
    type Answer = Vec<Duration>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, (): ()) -> Duration {
        self.0.push(ctx.time());
        ctx.time()
    }

    fn query(&self, (): ()) -> Vec<Duration> {
        self.0.clone()
    }
}

#[actix_rt::test]
async fn members_see_same_monotonic_log_time() {
    let cluster = LocalCluster::<TimeRecorder>::start(3).await.expect("a cluster");
    let raft = cluster.node(1);
    let begin = raft.write(()).await.expect("a majority runs");
    // Write until the log time has advanced by 50 ms. So the test needs no clock of its own.
    while raft.write(()).await.expect("a majority runs") < begin + Duration::from_millis(50) {}
    let leader = raft.status().leader_id.expect("it has answered");
    let next = NodeId::from(leader.get() % 3 + 1);
    while raft.transfer_leadership(next).await.is_err() {}
    raft.write(()).await.expect("a majority runs");

    let mut seen = Vec::new();
    for id in 1..=3 {
        let node = cluster.node(id);
        node.admin().read_barrier().await.expect("a majority runs");
        assert!(node.status().last_applied >= raft.status().commit_index);
        seen.push(node.read_local(()).await.expect("it runs"));
    }
    assert!(seen.iter().all(|times| *times == seen[0] && times.is_sorted()), "{seen:?}");
    cluster.shutdown().await;
}
