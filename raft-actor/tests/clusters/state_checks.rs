//! Members compare the digests of their states.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use raft_actor::handle::NotCompared;
use raft_actor::internal::test_counter::Counter;
use raft_actor::{
    ApplyContext, BlockingRuntime, DesiredMembership, Digest, LocalCluster, NodeId, RaftClient, StateMachine,
};
use serde::{Deserialize, Serialize};

const PATIENCE: Duration = Duration::from_secs(60);

/// A sum. With the command 0, node 2 makes a mistake.
#[derive(Clone, Serialize, Deserialize)]
struct Sum {
    value: u64,
    /// These two stand for the build, and are no part of the first state.
    #[serde(skip)]
    node: u64,
    #[serde(skip)]
    version: u32,
    /// Digests wait while a test holds this lock.
    #[serde(skip)]
    gate: Arc<RwLock<()>>,
}

impl StateMachine for Sum {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) {
        // This also shows that a state machine can wait for async code.
        BlockingRuntime::new().expect("a thread").block_on(async {
            tokio::task::yield_now().await;
            self.value += add + u64::from(add == 0 && self.node == 2);
        });
    }

    fn query(&self, (): ()) {}

    fn version(&self) -> u32 {
        self.version
    }

    fn digest(&self) -> Option<Digest> {
        let Self { value, version, gate, .. } = self.clone();
        Some(Digest::of_bytes(move |out| {
            drop(gate.read());
            write!(out, "{value} {version}")
        }))
    }
}

async fn start(interval: Duration, version_of_3: u32, gate: &Arc<RwLock<()>>) -> LocalCluster<Sum> {
    let starts = AtomicU64::new(1);
    let gate = Arc::clone(gate);
    let machine = move || {
        let node = starts.fetch_add(1, Ordering::Relaxed);
        Sum { value: 0, node, version: if node == 3 { version_of_3 } else { 0 }, gate: Arc::clone(&gate) }
    };
    let cluster = LocalCluster::<Sum>::builder(3)
        .durable()
        .check_state_every(interval)
        .compare_each_command(Duration::ZERO)
        .start(machine)
        .await
        .expect("starts");
    cluster.leader().await;
    cluster
}

#[actix_rt::test]
async fn all_members_learn_of_a_difference_until_the_member_leaves() {
    let cluster = start(Duration::from_millis(50), 0, &Arc::default()).await;
    let raft = cluster.node(1).with_timeout(PATIENCE);
    raft.admin().transfer_leadership(Some(NodeId::new(1))).await.expect("it is up to date");
    raft.session().write(0).await.expect("served");
    for member in cluster.running() {
        member.watch().wait_for(|status| status.diverged == [NodeId::new(2)]).await.expect("it runs");
    }
    raft.change_membership(DesiredMembership::of_voters([1, 3])).await.expect("served");
    raft.watch().wait_for(|status| status.diverged.is_empty()).await.expect("it runs");
}

#[actix_rt::test]
async fn other_builds_and_stopped_members_are_not_compared() {
    let mut cluster = start(Duration::ZERO, 1, &Arc::default()).await;
    let admin = cluster.node(1).admin().with_timeout(PATIENCE);
    let check = admin.check_state().await.expect("served");
    assert_eq!((check.agree, check.not_compared), (false, [(3.into(), NotCompared::OtherBuild)].into()));
    cluster.stop(3).await;
    let check = admin.check_state().await.expect("served");
    assert_eq!((check.agree, check.not_compared), (false, [(3.into(), NotCompared::NoAnswer)].into()));
}

#[actix_rt::test]
async fn writes_go_on_while_digests_are_computed() {
    let gate = Arc::default();
    let cluster = start(Duration::ZERO, 0, &gate).await;
    let raft = cluster.node(2).with_timeout(PATIENCE);
    let closed = gate.write();
    let check = actix_rt::spawn(raft.admin().check_state());
    for add in 1..50 {
        raft.session().write(add).await.expect("served");
    }
    assert!(!check.is_finished());
    drop(closed);
    let check = check.await.expect("no panic").expect("served");
    assert!(check.agree && check.digests.len() == 3 && check.index < raft.status().commit_index, "{check:?}");
}

#[actix_rt::test]
async fn state_that_serde_saves_needs_no_digest() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    cluster.node(1).with_timeout(PATIENCE).apply_once(5).await.expect("served");
    let check = cluster.leader().await.admin().with_timeout(PATIENCE).check_state().await.expect("served");
    assert_eq!((check.agree, check.majority.len()), (true, 3));
}
