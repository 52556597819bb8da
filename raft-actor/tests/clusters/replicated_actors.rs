//! Typed messages, timers, outboxes and feeds in whole clusters.

use std::time::Duration;

use actix::prelude::*;
use futures_util::{StreamExt, TryStreamExt};
use raft_actor::internal::remote;
use raft_actor::messages::HandlesCommand;
use raft_actor::prelude::*;
use raft_actor::{GroupId, WriteError};
use raft_test_support::wait::eventually_async;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::support::LONG_TIMEOUT;

/// Each bell that rings becomes an event and a job.
#[derive(Clone, Serialize, Deserialize)]
struct Bells {
    timers: Timers<Ring>,
    rings: Feed<(u64, Duration)>,
    jobs: Outbox<u64>,
}

impl Bells {
    fn new() -> Self {
        Self { timers: Timers::default(), rings: Feed::with_limits(4, 1 << 20), jobs: Outbox::default() }
    }
}

/// Sets a bell to ring after so many milliseconds. Returns the version of commands.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Set(u64, u64);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Ring(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "FeedPage<(u64, Duration)>")]
struct Rings(LogIndex);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Pending;

impl Update<Set> for Bells {
    fn update(&mut self, Set(bell, ms): Set, ctx: &mut ApplyContext<'_>) -> u32 {
        self.timers.set(Ring(bell), Duration::from_millis(ms), ctx);
        ctx.version()
    }
}

impl Update<Ring> for Bells {
    fn update(&mut self, Ring(bell): Ring, ctx: &mut ApplyContext<'_>) {
        self.rings.push((bell, ctx.time()), ctx);
        self.jobs.push(bell, ctx).expect("these tests ring few bells");
    }
}

impl Answer<Rings> for Bells {
    fn answer(&self, Rings(after): Rings, _: &QueryContext) -> FeedPage<(u64, Duration)> {
        self.rings.after(after, |_| true)
    }
}

impl Answer<Pending> for Bells {
    fn answer(&self, _: Pending, _: &QueryContext) -> usize {
        self.timers.len()
    }
}

/// actix-web makes such a struct of each route's function, and the macro's variables must not clash with them.
#[expect(non_camel_case_types, dead_code)]
mod routes {
    pub(super) struct hooks;
    pub(super) struct backlog;
}
#[expect(unused_imports)]
use routes::*;

replicated_actor!(Bells {
    commands { set: Set, ring: Ring }
    queries { rings: Rings, pending: Pending }
    timers { timers }
    outboxes { jobs: u64 }
    methods { fn version(&self) -> u32 { 3 } }
});

async fn durable_cluster() -> LocalCluster<Bells> {
    LocalCluster::<Bells>::builder(3).durable().start(Bells::new).await.expect("starts")
}

fn handle_with_long_timeout(cluster: &LocalCluster<Bells>, node: u64) -> RaftHandle<Bells> {
    cluster.node(node).with_timeout(LONG_TIMEOUT)
}

#[test]
fn stored_command_has_its_listed_name() {
    let stored = remote::encode_request(Bells::wrap_command(Set(1, 2))).expect("encodes");
    assert_eq!(stored[..], *b"\x81\xa3set\x92\x01\x02");
}

#[tokio::test]
async fn first_command_sees_version_of_founders() {
    let cluster = durable_cluster().await;
    assert_eq!(handle_with_long_timeout(&cluster, 2).call(Set(1, 0)).await.expect("served"), 3);
    cluster.shutdown().await;
}

#[tokio::test]
async fn only_a_local_typed_query_needs_no_majority() {
    let mut cluster = durable_cluster().await;
    let raft = handle_with_long_timeout(&cluster, 1);
    raft.call(Set(1, 3_600_000)).await.expect("served");
    assert_eq!(raft.ask_lease(Pending).await.expect("served"), 1);
    cluster.stop(2).await;
    cluster.stop(3).await;
    assert_eq!(raft.ask_local(Pending).await.expect("served"), 1);
    assert!(raft.with_timeout(Duration::from_millis(100)).ask_lease(Pending).await.is_err());
    cluster.shutdown().await;
}

/// The timer is only in snapshots when all nodes start again, and no client writes afterwards.
#[tokio::test]
async fn timer_survives_snapshot_and_restart() {
    let mut cluster = durable_cluster().await;
    let set = handle_with_long_timeout(&cluster, 1).call_stamped(Set(7, 1_500)).await.expect("served");
    for node in 1..=3 {
        handle_with_long_timeout(&cluster, node).ask(Pending).await.expect("served");
        handle_with_long_timeout(&cluster, node).snapshot().await.expect("saved");
    }
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    for node in 1..=3 {
        cluster.restart(node).await.expect("starts");
    }
    let ring =
        handle_with_long_timeout(&cluster, 3).follow(set.index, Rings).next().await.expect("an event").expect("served");
    assert_eq!(ring.event.0, 7);
    assert!(ring.event.1 >= set.time + Duration::from_millis(1_500), "{ring:?} after {set:?}");
    cluster.shutdown().await;
}

#[tokio::test]
async fn timer_wakes_only_its_own_quiescent_group() {
    let cluster = LocalCluster::<Bells>::builder(3).groups(2).start(Bells::new).await.expect("starts");
    let raft = cluster.leader_of(GroupId::new(2)).await.with_timeout(LONG_TIMEOUT);
    raft.call(Set(7, 3_000)).await.expect("served");
    raft.ask_until(Pending, |pending| *pending == 0).await.expect("served");
    let jobs = |group| cluster.member(group, 1).with_timeout(LONG_TIMEOUT).ask(AskOutbox::<u64>::default());
    assert_eq!((jobs(1).await.expect("served").pushed, jobs(2).await.expect("served").pushed), (0, 1));
    cluster.shutdown().await;
}

#[tokio::test]
async fn slow_consumer_is_told_of_compaction() {
    let cluster = durable_cluster().await;
    let raft = handle_with_long_timeout(&cluster, 1);
    let mut indexes = Vec::new();
    let mut slow = raft.follow(LogIndex::ZERO, Rings);
    for bell in 0..6 {
        indexes.push(raft.call_stamped(Ring(bell)).await.expect("served").index);
    }
    let Some(Err(FollowError::Compacted(compacted))) = slow.next().await else { panic!("two events are forgotten") };
    assert_eq!((compacted.oldest, slow.next().await.is_none()), (indexes[1].next(), true));
    let kept: Vec<_> =
        raft.follow(indexes[1], Rings).take(4).map_ok(|ring| ring.event.0).try_collect().await.expect("kept");
    assert_eq!(kept, [2, 3, 4, 5]);
    cluster.shutdown().await;
}

/// Reports each delivery, and fails the first two attempts.
struct FlakyDeliverer(mpsc::UnboundedSender<(u64, u32)>);

impl Actor for FlakyDeliverer {
    type Context = Context<Self>;
}

impl Handler<Delivery<u64>> for FlakyDeliverer {
    type Result = Result<(), Retry>;

    fn handle(&mut self, job: Delivery<u64>, _: &mut Context<Self>) -> Self::Result {
        self.0.send((job.id, job.attempt)).expect("the test listens");
        if job.attempt < 3 { Err(Retry) } else { Ok(()) }
    }
}

#[actix_rt::test]
async fn failed_delivery_returns_after_doubling_delays() {
    let cluster = durable_cluster().await;
    let raft = handle_with_long_timeout(&cluster, 2);
    let (seen, mut deliveries) = mpsc::unbounded_channel();
    let delivering = actix::spawn(raft.deliver(FlakyDeliverer(seen).start().recipient()));
    let pushed = raft.addr().send(Call(Ring(1))).await.expect("the gateway runs");
    pushed.expect("served");
    let began = raft.ask_stamped(Pending).await.expect("served").time;
    let first = deliveries.recv().await.expect("delivered");
    assert_eq!([deliveries.recv().await, deliveries.recv().await], [Some((first.0, 2)), Some((first.0, 3))]);
    raft.ask_until(AskOutbox::<u64>::default(), |jobs| jobs.pending == 0).await.expect("served");
    let ended = raft.ask_stamped(Pending).await.expect("served").time;
    assert!(ended >= Duration::from_millis(100 + 200) && ended > began, "log time went from {began:?} to {ended:?}");
    cluster.shutdown().await;
    delivering.await.expect("no panic").expect_err("the node has stopped");
}

#[tokio::test]
async fn former_leader_does_not_forward_its_own_work() {
    let cluster = durable_cluster().await;
    handle_with_long_timeout(&cluster, 1).call(Ring(1)).await.expect("served");
    // On a busy machine, a leader can lose its term at any moment. This command is harmless to repeat, and all that follows also
    // holds for a node that has lost the term since.
    let (raft, id, term) = eventually_async("a leader commits a command in its own term", async || {
        let raft = cluster.leader().await.with_timeout(LONG_TIMEOUT);
        let id = raft.status().node_id;
        let term = raft.status().term;
        raft.call_as_leader(term, Set(1, 3_600_000)).await.ok().map(|_| (raft, id, term))
    })
    .await;
    cluster.network().isolate(id);
    let cut_off = raft.call_as_leader(term, Ring(2));
    let other = handle_with_long_timeout(&cluster, id.get() % 3 + 1);
    other.call(Ring(3)).await.expect("two of three elect a leader");
    cluster.network().rejoin(id);
    let error = cut_off.await.expect_err("nobody else has it");
    assert!(!error.maybe_applied(), "{error}");
    raft.ask(Pending).await.expect("it follows");
    assert!(matches!(raft.call_as_leader(term, Ring(4)).await, Err(WriteError::NotLeading { .. })));
    assert_eq!(other.ask(AskOutbox::<u64>::default()).await.expect("served").pushed, 2);
    cluster.shutdown().await;
}
