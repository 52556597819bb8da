//! Tasks that fail beside a member that serves, has halted or stops.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor::handle::RepairOptions;
use raft_actor::prelude::*;
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use super::*;

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Till {
    sum: u64,
    /// What this member adds to each payment by mistake.
    #[serde(skip)]
    flaw: u64,
}

impl StateMachine for Till {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) {
        self.sum += cents + self.flaw;
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }
}

/// Node 1 diverges at the first payment.
async fn start(data: &TempDir) -> LocalCluster<Till> {
    let flaw = AtomicU64::new(1);
    let machine = move || Till { sum: 0, flaw: flaw.swap(0, Ordering::Relaxed) };
    let cluster = LocalCluster::<Till>::builder(3)
        .data_dir(data.path())
        .compare_each_command(Duration::ZERO)
        .start(machine)
        .await
        .expect("starts");
    // If node 1 led, it would answer the payment, and the verdict would stop all members.
    let second = cluster.node(2).with_timeout(PATIENCE);
    second.transfer_leadership(raft_actor::NodeId::new(2)).await.expect("all nodes run");
    cluster
}

/// Runs a task that waits for a sum of 1 000, and passes its error through `convert`. Also returns the number of its starts.
fn spawn_waiter(
    raft: &RaftHandle<Till>,
    convert: fn(ReadError) -> BoxError,
) -> (JoinHandle<Result<(), String>>, Arc<AtomicU64>) {
    let raft = raft.with_timeout(PATIENCE);
    let node = StartedNode::new(raft.admin(), (), |_, _| {});
    let starts = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&starts);
    let start = move || {
        counted.fetch_add(1, Ordering::Relaxed);
        raft.wait_for((), |sum| *sum >= 1_000).map(move |outcome| outcome.map(drop).map_err(convert)).boxed()
    };
    (tokio::spawn(async move { run_task(&node, start).await }), starts)
}

#[tokio::test]
async fn task_of_a_halted_member_begins_again_when_that_serves() {
    let data = TempDir::new().expect("a directory");
    let cluster = start(&data).await;
    let two = cluster.node(2).with_timeout(PATIENCE);
    two.apply_once(1).await.expect("served");
    wait_until(|| cluster.node(1).status().cannot_apply.is_some()).await;
    let conversions: [fn(ReadError) -> BoxError; 3] =
        [|error| error.into(), |error| error.to_string().into(), |error| std::panic::resume_unwind(Box::new(error))];
    let tasks = conversions.map(|convert| spawn_waiter(cluster.node(1), convert));
    two.apply_once(999).await.expect("served");
    wait_until(|| tasks.iter().all(|(_, starts)| starts.load(Ordering::Relaxed) > 0)).await;
    two.admin().repair(2, RepairOptions::default()).await.expect("repaired");
    for (task, starts) in tasks {
        assert_eq!(task.await.expect("no panic"), Ok(()));
        assert_eq!(starts.load(Ordering::Relaxed), 2);
    }
}

#[tokio::test]
async fn task_that_waits_for_its_member_ends_with_the_node() {
    let data = TempDir::new().expect("a directory");
    let cluster = start(&data).await;
    cluster.node(2).with_timeout(PATIENCE).apply_once(1).await.expect("served");
    wait_until(|| cluster.node(1).status().cannot_apply.is_some()).await;
    let (task, starts) = spawn_waiter(cluster.node(1), |error| error.into());
    wait_until(|| starts.load(Ordering::Relaxed) > 0).await;
    cluster.node(1).shutdown().await;
    assert_eq!(task.await.expect("no panic"), Ok(()));
}

#[tokio::test]
async fn task_that_fails_beside_a_serving_member_ends_the_program() {
    let data = TempDir::new().expect("a directory");
    let cluster = start(&data).await;
    let node = StartedNode::new(cluster.node(1).admin(), (), |_, _| {});
    let outcome = run_task(&node, || async { Err("no such file".into()) }.boxed()).await;
    assert_eq!(outcome, Err("no such file".to_owned()));
}
