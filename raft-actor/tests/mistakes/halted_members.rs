//! A member that has halted keeps its workers, and a correction can roll out.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use actix::Message;
use raft_actor::handle::{FaultCause, RepairOptions};
use raft_actor::prelude::*;
use raft_actor::{ReadError, Role};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

use crate::support::{Data, PATIENCE, refusal};

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Post(u64);

/// Panics on each member that is not immune, but not in a rehearsal.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Poison;

#[derive(Default, Serialize, Deserialize)]
struct Office {
    mail: Outbox<u64>,
    #[serde(skip)]
    is_immune: bool,
}

/// The copy of a rehearsal is immune, so the leader does not mark the command.
impl Clone for Office {
    fn clone(&self) -> Self {
        Self { mail: self.mail.clone(), is_immune: true }
    }
}

impl Update<Post> for Office {
    fn update(&mut self, Post(number): Post, ctx: &mut ApplyContext<'_>) {
        self.mail.push(number, ctx).expect("there are few");
    }
}

impl Update<Poison> for Office {
    fn update(&mut self, _: Poison, _: &mut ApplyContext<'_>) {
        assert!(self.is_immune, "a planted panic");
    }
}

replicated_actor!(Office { commands { post: Post, poison: Poison } outboxes { mail: u64 } });

/// Returns a cluster, and a switch that makes its next start immune.
async fn start(data: &Data) -> (LocalCluster<Office>, Arc<AtomicBool>) {
    let is_next_immune = Arc::new(AtomicBool::new(false));
    let switch = Arc::clone(&is_next_immune);
    let machine = move || Office { is_immune: switch.swap(false, Ordering::Relaxed), ..Office::default() };
    (data.builder().supervised().start(machine).await.expect("starts"), is_next_immune)
}

/// Returns a cluster whose only immune node, 1, leads.
async fn start_with_immune_leader(data: &Data) -> LocalCluster<Office> {
    let (mut cluster, is_next_immune) = start(data).await;
    is_next_immune.store(true, Ordering::Relaxed);
    cluster.restart(1).await.expect("starts");
    let one = cluster.node(1).with_timeout(PATIENCE);
    eventually_async("node 1 leads", async || one.transfer_leadership(Some(NodeId::new(1))).await.ok()).await;
    cluster
}

/// Records each message, and then waits for one of the `answers`.
struct Provider {
    calls: Mutex<Vec<u64>>,
    answers: Semaphore,
}

impl Provider {
    /// No claim ends during a test.
    fn serve(raft: &RaftHandle<Office>) -> (Arc<Self>, JoinHandle<Result<(), ReadError>>) {
        let provider = Arc::new(Self { calls: Mutex::default(), answers: Semaphore::new(0) });
        let called = Arc::clone(&provider);
        let options = DeliveryOptions::default().claim_for(10 * PATIENCE);
        (provider, actix_rt::spawn(raft.deliver_to(options, move |mail| Arc::clone(&called).send(mail))))
    }

    async fn send(self: Arc<Self>, mail: Delivery<u64>) -> Result<(), Retry> {
        self.calls.lock().expect("no panic").push(mail.message);
        self.answers.acquire().await.expect("it is never closed").forget();
        Ok(())
    }

    fn calls(&self) -> Vec<u64> {
        self.calls.lock().expect("no panic").clone()
    }
}

#[actix_rt::test]
async fn worker_of_a_halted_member_reports_waits_and_goes_on_after_a_repair() {
    let data = Data::new();
    let cluster = start_with_immune_leader(&data).await;
    let one = cluster.node(1).with_timeout(PATIENCE);
    let (provider, delivery) = Provider::serve(cluster.node(2));
    one.call(Post(1)).await.expect("served");
    wait_until(|| provider.calls() == [1]).await;
    one.call(Post(2)).await.expect("served");
    one.call(Poison).await.expect("served");
    refusal(cluster.node(2), FaultCause::Panicked).await;

    provider.answers.add_permits(1);
    let status = one.ask_until(AskOutbox::<u64>::default(), |status| status.pending == 1).await.expect("served");
    assert_eq!(status.ready, 1, "the report claims no further message");

    one.admin().repair(1, RepairOptions::default().force(true)).await.expect("repaired");
    wait_until(|| provider.calls() == [1, 2] || delivery.is_finished()).await;
    assert_eq!(provider.calls(), [1, 2]);
}

#[actix_rt::test]
async fn worker_that_starts_on_a_halted_member_ends_with_its_node() {
    let data = Data::new();
    let cluster = start_with_immune_leader(&data).await;
    cluster.node(1).with_timeout(PATIENCE).call(Poison).await.expect("served");
    refusal(cluster.node(2), FaultCause::Panicked).await;
    let (_provider, delivery) = Provider::serve(cluster.node(2));
    cluster.node(2).with_timeout(PATIENCE).call(Post(1)).await.expect("it is forwarded");
    cluster.node(2).shutdown().await;
    let error = delivery.await.expect("no panic").expect_err("the node has stopped");
    assert!(matches!(error, ReadError::NodeStopped { .. } | ReadError::ShuttingDown { .. }), "{error}");
}

#[actix_rt::test]
async fn correction_rolls_out_one_node_at_a_time_when_all_have_halted() {
    let data = Data::new();
    let (mut cluster, is_next_immune) = start(&data).await;
    cluster.leader().await.call(Poison).await.expect_err("its member halts");
    let has_halted = |raft: &RaftHandle<Office>| {
        let status = raft.status();
        status.cannot_apply.is_some() && status.role != Role::Leader
    };
    wait_until(|| cluster.running().all(has_halted)).await;
    assert!(cluster.node(1).admin().can_stop(NodeId::new(9)).await.is_err(), "it is no member");
    for (node, next) in [(2, 3), (3, 1), (1, 2)] {
        let asked = cluster.node(next).admin();
        eventually_async("the node may stop", async || asked.can_stop(NodeId::new(node)).await.ok()).await;
        cluster.stop(node).await;
        assert!(asked.can_stop(NodeId::new(next)).await.is_err(), "node {node} is down");
        is_next_immune.store(true, Ordering::Relaxed);
        cluster.restart(node).await.expect("starts");
    }
    for raft in cluster.running() {
        raft.with_timeout(PATIENCE).ask(AskOutbox::<u64>::default()).await.expect("served");
    }
}
