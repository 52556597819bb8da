//! Tests of the handle itself.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{
    Configuration, DesiredMembership, GroupId, LogIndex, LogPosition, NodeId, PeerState, Role, Term, Time,
};
use tokio::sync::{Semaphore, watch};

use super::support::*;
use crate::events::EventPublisher;
use crate::handle::gateway::{QueuedRead, QueuedWrite};
use crate::handle::{
    ClientQueue, Gateway, HandleParts, HostShutdownHandle, NodeChannels, PendingRead, PendingWrite, PendingWrites,
    RaftAdmin, RaftHandle, SessionState, Status, StatusWatch, StatusWriter, StopReason, Subscriptions, shared_status,
};
use crate::latency::GroupLatencies;
use crate::tests::{UnresponsiveNode, recipient_of};

/// A stand-in for the host that only counts how often it is shut down and dropped.
#[derive(Default)]
struct FakeHost {
    shutdowns: Arc<AtomicUsize>,
    drops: Arc<AtomicUsize>,
}

impl HostShutdownHandle for FakeHost {
    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.shutdowns.fetch_add(1, Ordering::SeqCst);
        Box::pin(std::future::ready(()))
    }

    fn purge(&self, _: Duration, _: crate::handle::PurgeCaller) {}

    fn identify(&self, _: String) -> tokio::sync::oneshot::Receiver<crate::transport::AddressOwner> {
        tokio::sync::oneshot::channel().1
    }

    fn run(&self, task: Box<dyn FnOnce() + Send>) {
        task();
    }
}

impl Drop for FakeHost {
    fn drop(&mut self) {
        self.drops.fetch_add(1, Ordering::SeqCst);
    }
}

struct HandleFixture {
    raft: RaftHandle<WordList>,
    node: ClientQueue,
    status: StatusWriter,
    stopped: watch::Sender<Option<StopReason>>,
    shutdowns: Arc<AtomicUsize>,
    drops: Arc<AtomicUsize>,
    deaf: Addr<UnresponsiveNode>,
}

fn core_status(role: Role) -> raft_actor_core::Status {
    let position = |index, term| LogPosition::new(Term::new(term), LogIndex::new(index));
    raft_actor_core::Status {
        id: 1.into(),
        role,
        term: Term::new(4),
        leader: Some(1.into()),
        rests: false,
        damaged: false,
        commit: LogIndex::new(9),
        applied: LogIndex::new(8),
        last: position(12, 4),
        durable: LogIndex::new(11),
        base: position(5, 3),
        snapshot: position(7, 3),
        configuration: Configuration {
            learners: [3.into()].into(),
            ..Configuration::of_voters([(1.into(), "a"), (2.into(), "b")])
        },
        peers: BTreeMap::from([(
            2.into(),
            raft_actor_core::PeerStatus {
                matched: LogIndex::new(9),
                state: PeerState::Replicate,
                last_contact: Some(Time::from_millis(40)),
            },
        )]),
        longest_silence: Duration::from_millis(110),
    }
}

fn status(role: Role) -> Status {
    Status::new("test".into(), &core_status(role), (1, 2), Time::from_millis(100))
}

/// Must be called within an actix System, because it starts an actor.
fn parts() -> HandleFixture {
    let (queue, node) = words();
    let host = FakeHost::default();
    let shutdowns = host.shutdowns.clone();
    let drops = host.drops.clone();
    let (status, status_receiver) = shared_status(status(Role::Follower));
    let (stopped, stopped_receiver) = watch::channel(None);
    let deaf = UnresponsiveNode.start();
    let face = NodeChannels {
        group: None,
        program_name: None,
        transport_metrics: None,
        conflicts: Arc::new(crate::host::ClusterConflicts::new(crate::clock::Clock::start())),
        latencies: GroupLatencies::default(),
        handler_times: crate::state_machine::handler_times::HandlerTimes::new(crate::clock::Clock::start()),
        snapshot_bytes: Box::new(|| 0),
        waiting_for: Box::new(|| None),
        joining: Box::new(Vec::new),
        descriptions: Box::new(BTreeMap::new),
        status: status_receiver,
        stopped: stopped_receiver,
        log: Arc::default(),
        backups: Arc::new(Semaphore::new(1)),
        requests: recipient_of(&deaf),
        waiter_limit: crate::state_machine::waiters::WaiterLimit::new(1),
        address_rule: None,
        disk: None,
        file_checks: None,
        workers: Arc::default(),
        failed_messages: Default::default(),
        queue: Arc::clone(&queue) as _,
        backlog: Arc::new(crate::state_machine::SharedBacklog::new(
            crate::state_machine::Sessions::default().into(),
            Default::default(),
            crate::clock::Clock::start(),
        )),
        subscriptions: Subscriptions::default(),
        events: EventPublisher::new(NodeId::from(1), GroupId::from(1)),
        host: Arc::new(host),
    };
    let raft = RaftHandle::new(HandleParts {
        queue,
        gateway: Mutex::default(),
        node: Arc::new(face),
        session: SessionState::shared(7, Duration::from_secs(3_600)),
    });
    HandleFixture { raft, node, status, stopped, shutdowns, drops, deaf }
}

/// Returns a handle of a node that does nothing.
#[cfg(feature = "actix-web")]
pub(super) fn handle() -> RaftHandle<WordList> {
    parts().raft
}

#[test]
fn handles_and_their_futures_are_send() {
    fn shared<T: Send + Sync + Unpin + 'static>() {}
    fn sent<T: Send + Unpin + 'static>() {}
    fn sent_value<T: Send + 'static>(_: &T) {}
    shared::<RaftHandle<WordList>>();
    shared::<RaftAdmin>();
    shared::<StatusWatch>();
    sent::<PendingWrite<WordList>>();
    sent::<PendingWrites<WordList>>();
    sent::<PendingRead<WordList>>();
    shared::<Addr<Gateway<WordList>>>();
    sent::<QueuedWrite<WordList>>();
    sent::<QueuedRead<WordList>>();
    fn futures(raft: &RaftHandle<WordList>) {
        sent_value(&raft.shutdown());
        sent_value(&raft.stopped());
        sent_value(&raft.change_membership(DesiredMembership::default()));
    }
    let _ = futures;
}

#[actix_rt::test]
async fn requests_are_enqueued_at_the_call() {
    let HandleFixture { raft, node, .. } = parts();
    let write = raft.write("a".to_owned());
    let read = raft.read(0);
    let local = raft.read_local(0);
    let batch = node.batch().expect("they are in line");
    assert!(batch.writes.is_some() && batch.reads.is_some() && batch.local_reads.is_some());
    drop(batch);
    assert!(write.await.is_err() && read.await.is_err() && local.await.is_err());
}

#[actix_rt::test]
async fn batch_of_writes_has_ordered_outcomes() {
    let HandleFixture { raft, node, .. } = parts();
    let writes = raft.write_many(["a", "b", "c", "d"].map(str::to_owned));
    let mut waiting = node.writes().waiting;
    answer(waiting.split_to(2), 1);
    waiting.split_to(1).fail(crate::callers::Failure::Overloaded);
    answer(waiting, 4);
    let outcomes: Vec<_> = writes.await.into_iter().map(Result::ok).collect();
    assert_eq!(outcomes, [Some(1), Some(2), None, Some(4)]);
    assert!(raft.write_many([]).await.is_empty());
}

#[actix_rt::test]
async fn handle_with_other_deadline_uses_same_node() {
    let HandleFixture { raft, node, .. } = parts();
    let _default = raft.write("five seconds".to_owned());
    let default = node.writes().waiting.earliest_deadline();
    let _short = raft.with_timeout(Duration::ZERO).clone().write("none".to_owned());
    let _long = raft.with_timeout(Duration::from_secs(7200)).write("two hours".to_owned());
    let waiting = node.writes().waiting;
    assert!(waiting.earliest_deadline() < default);
    assert!(waiting.latest_deadline() > default);
}

#[actix_rt::test]
async fn status_is_latest_and_can_be_awaited() {
    let HandleFixture { raft, status: sender, stopped, .. } = parts();
    assert_eq!(raft.status().role, Role::Follower);
    let mut watch = raft.watch();
    sender.replace(status(Role::Leader));
    assert_eq!(raft.admin().status().role, Role::Leader);
    assert_eq!(watch.leading().await.expect("it leads").role, Role::Leader);
    stopped.send_replace(Some(StopReason::ShutDown));
    drop(sender);
    assert!(matches!(watch.changed().await, Err(StopReason::ShutDown)));
    assert!(matches!(watch.wait_for(|_| false).await, Err(StopReason::ShutDown)));
}

#[test]
fn status_serializes_like_status_page() {
    let page = serde_json::to_value(status(Role::Leader)).expect("encodes");
    let expected = serde_json::json!({
        "node_id": 1,
        "cluster": "test",
        "role": "leader",
        "term": 4,
        "leader_id": 1,
        "commit_index": 9,
        "last_applied": 8,
        "last_log_index": 12,
        "snapshot_index": 7,
        "first_log_index": 6,
        "voters": [1, 2],
        "learners": [3],
        "addresses": { "1": "a", "2": "b" },
        "changing_to": null,
        "peers": { "2": { "match_index": 9, "state": "replicate", "last_contact_ms": 60 } },
        "longest_silence_ms": 110,
    });
    for (field, value) in expected.as_object().expect("an object") {
        assert_eq!(page.get(field), Some(value), "{field}");
    }
}

#[actix_rt::test]
async fn waiting_for_stop_returns_the_reason() {
    let HandleFixture { raft, stopped, .. } = parts();
    let before = raft.stopped();
    let after = raft.stopped();
    stopped.send_replace(Some(StopReason::ShutDown));
    assert!(matches!(before.await, StopReason::ShutDown));
    drop(stopped);
    assert!(matches!(after.await, StopReason::ShutDown));
    assert!(matches!(raft.stopped().await, StopReason::ShutDown), "also later");
}

#[actix_rt::test]
async fn node_vanishing_silently_counts_as_lost() {
    let HandleFixture { raft, stopped, .. } = parts();
    drop(stopped);
    assert!(matches!(raft.stopped().await, StopReason::Lost { part: "node" }));
}

#[actix_rt::test]
async fn host_stops_with_last_handle_despite_waiters() {
    let HandleFixture { raft, drops, shutdowns, stopped, .. } = parts();
    let clone = raft.clone();
    let admin = raft.admin();
    let waiting = raft.stopped();
    let shutdown = raft.shutdown();
    assert_eq!(shutdowns.load(Ordering::SeqCst), 1, "begun at the call");
    drop(raft);
    drop(clone);
    assert_eq!(drops.load(Ordering::SeqCst), 0, "the admin is a handle, too");
    drop(admin);
    assert_eq!(drops.load(Ordering::SeqCst), 1);
    shutdown.await;
    stopped.send_replace(Some(StopReason::Dropped));
    waiting.await;
}

#[actix_rt::test]
async fn unanswered_membership_change_gets_a_reason() {
    let HandleFixture { raft, stopped, deaf, .. } = parts();
    let asked = raft.change_membership(DesiredMembership::of_voters([1, 2]));
    let reason = || StopReason::Broken { violation: "x".into() };
    stopped.send_replace(Some(reason()));
    let told = asked.await.expect_err("nobody was there");
    assert!(told.maybe_applied(), "the node may have begun it");
    assert!(told.to_string().contains(&reason().for_callers()), "{told}");

    let gone = deaf.downgrade();
    drop(deaf);
    while gone.upgrade().is_some() {
        actix_rt::task::yield_now().await;
    }
    let told = raft.change_membership(DesiredMembership::of_voters([1, 2])).await.expect_err("nobody could be asked");
    assert!(!told.maybe_applied(), "{told}");
}
