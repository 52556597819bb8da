//! Tests the state machine's actor without a node.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::marker::PhantomPinned;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Waker;
use std::time::Duration;

use actix::prelude::*;
use bytes::Bytes;
use raft_actor_core::{
    Commands, Configuration, Entries, Entry, GroupId, LogIndex, LogPosition, Payload, SnapshotMeta, Term, Time,
};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::snapshots::SnapshotStore;
use super::*;
use crate::callers::Failure;
use crate::clock::{Clock, SimulatedWork, TimeSource};
use crate::encoding::{decode, encode_to_bytes};
use crate::envelope::{Forward, ForwardKind};
use crate::handle::{ClientQueue, QueueLimits, ReadError, RequestQueue, StopReason, WriteError};
use crate::state_machine::views::Consistency;

const SECOND: Duration = Duration::from_secs(1);

/// A list that fails when a command asks for it. It is neither `Unpin` nor `Sync`, because the framework must not
/// require either.
#[derive(Default)]
struct FailingList {
    items: Vec<(u64, u64, LossyCommand)>,
    durable: Option<LogIndex>,
    asked: Cell<u32>,
    loaded_beside_actors: bool,
    has_views: bool,
    _pinned: PhantomPinned,
}

/// A command whose `note` is lost when it is encoded.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct LossyCommand {
    word: String,
    #[serde(skip)]
    note: u64,
}

fn item(word: &str) -> LossyCommand {
    LossyCommand { word: word.to_owned(), note: 7 }
}

impl StateMachine for FailingList {
    type Command = LossyCommand;
    type Response = (usize, LossyCommand);
    type Query = usize;
    type Answer = Option<String>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, item: LossyCommand) -> (usize, LossyCommand) {
        assert_ne!(item.word, "panic", "asked to");
        self.items.push((ctx.index().get(), ctx.term().get(), item.clone()));
        (self.items.len(), item)
    }

    fn query(&self, index: usize) -> Option<String> {
        assert_ne!(index, 999, "asked to");
        assert!(!self.loaded_beside_actors, "whoever lives on that thread had to wait");
        self.asked.set(self.asked.get() + 1);
        self.items.get(index).map(|(index, term, item)| format!("{} {index}@{term}", item.word))
    }

    fn view(&self) -> Option<View<Self>> {
        let items = self.has_views.then(|| self.items.clone())?;
        assert!(items.iter().all(|(.., item)| item.word != "no view"), "asked to");
        Some(View::new(move |index: usize| {
            assert_ne!(index, 999, "asked to");
            items.get(index).map(|(.., item)| format!("{} in a view", item.word))
        }))
    }

    fn durable_through(&self) -> Option<LogIndex> {
        self.durable
    }
}

impl Snapshot for FailingList {
    type Frozen = Vec<(u64, u64, LossyCommand)>;

    fn freeze(&self) -> Self::Frozen {
        assert!(self.items.iter().all(|(.., item)| item.word != "no freeze"), "asked to");
        self.items.clone()
    }

    fn save(frozen: Self::Frozen, out: &mut dyn Write) -> io::Result<()> {
        assert!(frozen.iter().all(|(.., item)| item.word != "no save"), "asked to");
        if frozen.iter().any(|(.., item)| item.word == "bad save") {
            return Err(io::Error::other("asked to"));
        }
        <Self::Frozen as Snapshot>::save(frozen, out)
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        self.items.load(input)?;
        assert!(self.items.iter().all(|(.., item)| item.word != "no load"), "asked to");
        // Only threads that run actors have a registered system. So this records whether `load` ran on such a thread.
        self.loaded_beside_actors = System::is_registered();
        Ok(())
    }
}

mod saving;
mod views;

/// A clock that the test sets.
#[derive(Default)]
pub(super) struct ManualClock {
    pub(super) now_us: AtomicU64,
    pub(super) suspended_ms: AtomicU64,
}

impl TimeSource for ManualClock {
    fn now(&self) -> Time {
        Time::from_micros(self.now_us.load(Ordering::Relaxed))
    }

    fn wake_at(&self, _: Time, _: &Waker) {}

    fn duration_of(&self, _: SimulatedWork) -> Duration {
        Duration::ZERO
    }

    fn suspended(&self) -> Duration {
        Duration::from_millis(self.suspended_ms.load(Ordering::Relaxed))
    }
}

/// Stands in for the node and records the messages that it receives.
#[derive(Default)]
struct FakeNode {
    applied: Vec<u64>,
    stopped: Vec<StateMachineStopped>,
    snapshots: Vec<SnapshotDone>,
}

impl Actor for FakeNode {
    type Context = Context<Self>;
}

impl Handler<Applied> for FakeNode {
    type Result = ();
    fn handle(&mut self, Applied { through, .. }: Applied, _: &mut Self::Context) {
        self.applied.push(through.get());
    }
}

impl Handler<SnapshotDone> for FakeNode {
    type Result = ();
    fn handle(&mut self, news: SnapshotDone, _: &mut Context<Self>) {
        self.snapshots.push(news);
    }
}

impl Handler<StateMachineStopped> for FakeNode {
    type Result = ();
    fn handle(&mut self, stopped: StateMachineStopped, _: &mut Self::Context) {
        self.stopped.push(stopped);
    }
}

/// Returns the recorded messages, after all earlier ones were handled.
#[derive(Message)]
#[rtype(result = "(Vec<u64>, Vec<StateMachineStopped>)")]
struct TakeMessages;

impl Handler<TakeMessages> for FakeNode {
    type Result = MessageResult<TakeMessages>;
    fn handle(&mut self, _: TakeMessages, _: &mut Self::Context) -> Self::Result {
        MessageResult((self.applied.clone(), self.stopped.clone()))
    }
}

/// Stops the node, as when a group stops.
#[derive(Message)]
#[rtype(result = "()")]
struct StopFakeNode;

impl Handler<StopFakeNode> for FakeNode {
    type Result = ();
    fn handle(&mut self, _: StopFakeNode, ctx: &mut Self::Context) {
        ctx.stop();
    }
}

struct Fixture {
    queue: Arc<RequestQueue<FailingList>>,
    clients: ClientQueue,
    machine: Addr<StateMachineActor>,
    node: Addr<FakeNode>,
    snapshots: SnapshotStore,
}

fn start(machine: FailingList) -> Fixture {
    let (queue, clients) = RequestQueue::new(QueueLimits::default(), Clock::start());
    let node = FakeNode::default().start();
    let snapshots = SnapshotStore::in_memory(GroupId::new(1));
    let parts = parts(&node, machine.durable.unwrap_or(LogIndex::ZERO), snapshots.clone());
    // A caller has looked for a view, so the machine publishes its views from the start.
    assert!(queue.views().answer(0, Consistency::Local, &Clock::start()).is_err());
    let machine = StateMachineActor::new(machine, Arc::clone(queue.views()), parts).start();
    Fixture { queue, clients, machine, node, snapshots }
}

fn parts(node: &Addr<FakeNode>, applied: LogIndex, snapshots: SnapshotStore) -> MachineActorSetup {
    let feedback = MachineReportRecipients {
        applied: crate::tests::recipient_of(node),
        stopped: crate::tests::recipient_of(node),
        snapshots: crate::tests::recipient_of(node),
        duty: crate::member_recipient::MemberRecipient::absent(),
    };
    let covered = SnapshotMeta {
        position: LogPosition::new(Term::new(3), applied),
        configuration: Configuration::default(),
        configured_at: LogPosition::ZERO,
    };
    MachineActorSetup {
        duty: Default::default(),
        standby: None,
        backlog: None,
        guard: guard::StateGuard::without_member(Clock::start(), applied),
        budget: Arc::default(),
        apply_times: Arc::default(),
        handler_times: None,
        owner: StateOwner { cluster: "tests".into(), group: GroupId::new(1) },
        covered,
        sessions: Sessions::default().into(),
        stored: None,
        limit: None,
        notes: None,
        halts_at_panic: false,
        failing_handlers: None,
        panic_output: supervision::PanicOutput::Hook,
        snapshots,
        saves_here: false,
        feedback,
        clock: Clock::start(),
        exists: watch::Sender::default(),
    }
}

impl Fixture {
    /// Returns the messages that the node has received. First waits for the state machine, so that all earlier work is
    /// done.
    async fn take_messages(&self) -> (Vec<u64>, Vec<StateMachineStopped>) {
        // Ignore an error: if the state machine's actor has ended, it sends no more messages.
        let _ = self.machine.send(Query { answers: Default::default() }).await;
        self.node.send(TakeMessages).await.expect("the node runs")
    }

    fn apply(&self, first: u64, words: &[&str]) {
        let entries = commands(first, words.iter().map(|word| command(word)).collect::<Vec<_>>());
        self.machine.do_send(Apply { entries, answers: Default::default() });
    }

    /// Commits all commands that were written, starting at index `first`.
    fn commit(&self, first: u64) -> crate::callers::WaitingCallers {
        let mut batch = self.clients.writes();
        let answers = vec![(LogIndex::new(first), batch.waiting.answers())];
        self.machine.do_send(Apply { entries: commands(first, batch.commands), answers: answers.into() });
        batch.waiting
    }

    async fn ask(&self, index: usize) -> Result<Option<String>, ReadError> {
        let answer = self.queue.read(index, Consistency::Linearizable, SECOND);
        let mut reads = self.clients.reads();
        self.machine.do_send(Query { answers: vec![reads.answers()] });
        answer.await
    }
}

fn entry(index: u64, payload: Payload) -> Entry {
    Entry { position: LogPosition::new(Term::new(3), LogIndex::new(index)), payload }
}

fn commands(first: u64, commands: impl Into<Commands>) -> Entries {
    Entries::of_commands(LogPosition::new(Term::new(3), LogIndex::new(first)), commands.into())
}

fn command(word: &str) -> Bytes {
    entry::plain(&item(word))
}

#[actix_rt::test]
async fn commands_are_applied_in_order_and_answered() {
    let bench = start(FailingList::default());
    let callers = ["a", "b", "c"].map(|word| bench.queue.write(item(word), SECOND));
    let waiting = bench.commit(5);
    for (n, caller) in (1..).zip(callers) {
        assert_eq!(caller.await.expect("answered").0, n);
    }
    assert!(waiting.is_answered());
    assert_eq!(bench.ask(1).await.expect("answered").as_deref(), Some("b 6@3"));
    assert_eq!(bench.take_messages().await.0, [7]);
}

#[actix_rt::test]
async fn origin_also_applies_command_decoded_from_log() {
    let bench = start(FailingList::default());
    let caller = bench.queue.write(item("a"), SECOND);
    let _waiting = bench.commit(1);
    let (_, applied) = caller.await.expect("answered");
    assert_eq!(applied.note, 0, "what the other members see, not the 7 that was written here");
}

#[actix_rt::test]
async fn machine_sees_only_commands_of_mixed_entries() {
    let bench = start(FailingList::default());
    let callers = ["c", "d", "f"].map(|word| bench.queue.write(item(word), SECOND));
    let batch = bench.clients.writes();
    let mut first = batch.waiting;
    let mut commands = batch.commands.each().map(Payload::Command);
    let mut next = || commands.next().expect("three");
    let two = {
        let mut two = first.split_to(2);
        let answers = two.answers();
        (two, answers)
    };
    let entries = [
        entry(1, Payload::Noop),
        entry(2, Payload::Command(command("b"))),
        entry(3, next()),
        entry(4, next()),
        entry(5, Payload::Configuration(Box::default())),
        entry(6, Payload::Command(command("e"))),
        entry(7, next()),
    ];
    let answers = vec![(LogIndex::new(3), two.1), (LogIndex::new(7), first.answers())];
    bench.machine.do_send(Apply { entries: entries.into_iter().collect(), answers: answers.into() });
    let mut places = Vec::new();
    for caller in callers {
        places.push(caller.await.expect("answered").0);
    }
    assert_eq!(places, [2, 3, 5]);
    assert_eq!(bench.ask(0).await.expect("answered").as_deref(), Some("b 2@3"));
    assert_eq!(bench.take_messages().await.0, [7]);
}

#[actix_rt::test]
async fn entries_that_come_twice_are_applied_once() {
    let bench = start(FailingList::default());
    for _ in 0..2 {
        bench.apply(1, &["a", "b"]);
    }
    assert_eq!(bench.ask(2).await.expect("answered"), None);
    assert_eq!(bench.take_messages().await.0, [2, 2]);
}

/// Found by seed 11 of the simulated clusters. A message may still wait for the state machine when its group stops. It
/// must not be handled then, because the group may already be destroyed, or may run again with another state machine.
#[actix_rt::test]
async fn backlog_of_stopped_group_is_not_applied() {
    let bench = start(FailingList::default());
    let caller = bench.queue.write(item("a"), SECOND);
    bench.node.send(StopFakeNode).await.expect("it runs");
    while bench.node.connected() {
        tokio::task::yield_now().await;
    }
    drop(bench.commit(1));
    let answer = caller.await.expect_err("not applied here");
    assert!(answer.maybe_applied(), "somebody else may: {answer}");
    assert_eq!(bench.ask(0).await.expect("answered"), None);
}

#[actix_rt::test]
async fn disk_machine_does_not_reapply_durable_entries() {
    let bench = start(FailingList { durable: Some(LogIndex::new(2)), ..FailingList::default() });
    bench.apply(1, &["a", "b", "c"]);
    assert_eq!(bench.ask(0).await.expect("answered").as_deref(), Some("c 3@3"));
}

/// The error names the index.
#[actix_rt::test]
async fn panic_in_apply_halts_machine_and_fails_callers() {
    let bench = start(FailingList::default());
    let callers = ["a", "panic", "c"].map(|word| bench.queue.write(item(word), SECOND));
    let waiting = bench.commit(4);
    let mut outcomes = Vec::new();
    for caller in callers {
        outcomes.push(caller.await);
    }
    assert_eq!(outcomes[0].as_ref().expect("applied before the panic").0, 1);
    for outcome in &outcomes[1..] {
        let Err(WriteError::NodeStopped { reason: StopReason::ApplyPanicked { index, message }, maybe_applied }) =
            outcome
        else {
            panic!("{outcome:?}")
        };
        assert_eq!((index.get(), *maybe_applied), (5, true));
        assert!(message.contains("asked to"), "{message}");
    }
    assert!(waiting.is_answered());

    let late = bench.queue.write(item("late"), SECOND);
    let _waiting = bench.commit(7);
    assert!(late.await.expect_err("nothing is applied any more").maybe_applied());
    assert!(matches!(bench.ask(0).await, Err(ReadError::NodeStopped { .. })), "the state may be half changed");
    let (applied, stopped) = bench.take_messages().await;
    assert!(applied.is_empty());
    assert!(matches!(stopped[..], [StateMachineStopped::Failed(StopReason::ApplyPanicked { .. })]), "{stopped:?}");
}

#[actix_rt::test]
async fn undecodable_committed_command_is_never_skipped() {
    let bench = start(FailingList::default());
    let callers = ["a", "b", "c"].map(|word| bench.queue.write(item(word), SECOND));
    let mut batch = bench.clients.writes();
    let newer = |(at, command)| if at == 1 { Bytes::from_static(b"\xc1from a newer build") } else { command };
    batch.commands = batch.commands.each().enumerate().map(newer).collect();
    let answers = vec![(LogIndex::new(1), batch.waiting.answers())];
    bench.machine.do_send(Apply { entries: commands(1, batch.commands), answers: answers.into() });
    let [first, second, third] = callers;
    assert_eq!(first.await.expect("applied before it").0, 1);
    for caller in [second, third] {
        let error = caller.await.expect_err("not applied here");
        assert!(matches!(error, WriteError::CannotApply { index, .. } if index.get() == 2), "{error}");
        assert!(error.maybe_applied(), "by the others");
    }
    assert!(matches!(bench.ask(0).await, Err(ReadError::CannotApply { .. })), "stale for good");
    bench.apply(4, &["d"]);
    let (applied, stopped) = bench.take_messages().await;
    assert_eq!(applied, [1]);
    let [StateMachineStopped::Halted(crate::callers::Fault { index, reason: error, .. })] = &stopped[..] else {
        panic!("{stopped:?}")
    };
    assert_eq!(index.get(), 2);
    assert!(!error.is_empty());
}

#[actix_rt::test]
async fn query_sees_all_earlier_applied_entries() {
    let bench = start(FailingList::default());
    for n in 0..50 {
        bench.apply(n + 1, &["x"]);
        let answer = bench.ask(usize::try_from(n).expect("small")).await.expect("answered");
        assert_eq!(answer, Some(format!("x {}@3", n + 1)));
    }
}

#[actix_rt::test]
async fn panic_in_query_fails_this_query_alone() {
    let bench = start(FailingList::default());
    bench.apply(1, &["a"]);
    assert!(matches!(bench.ask(999).await, Err(ReadError::QueryPanicked {})));
    assert_eq!(bench.ask(0).await.expect("answered").as_deref(), Some("a 1@3"));
    assert!(bench.take_messages().await.1.is_empty());
}

#[actix_rt::test]
async fn forwarded_requests_get_encoded_responses() {
    let bench = start(FailingList::default());
    let (sender, receiver) = std::sync::mpsc::channel();
    let outlet: crate::callers::ReplySink = Arc::new(move |reply| drop(sender.send(reply)));
    let forward = |kind, requests| Forward { id: 1, timeout_ms: 1000, kind, term: None, requests };
    let write = forward(ForwardKind::Write, vec![command("a")]);
    let now = Time::ZERO;
    let mut batch =
        bench.clients.accept_forward(write, now, outlet.clone(), &Failure::BadRequest).writes.expect("a write");
    let answers = vec![(LogIndex::new(1), batch.waiting.answers())];
    bench.machine.do_send(Apply { entries: commands(1, batch.commands), answers: answers.into() });
    let read = forward(ForwardKind::Read, vec![encode_to_bytes(&0_usize).expect("encodes")]);
    let mut reads = bench.clients.accept_forward(read, now, outlet, &Failure::BadRequest).reads.expect("a read");
    bench.machine.do_send(Query { answers: vec![reads.answers()] });
    bench.take_messages().await;
    let mut outcomes = receiver.try_iter().map(|reply| reply.outcomes[0].clone().expect("answered"));
    let (_, applied): (usize, LossyCommand) = decode(&outcomes.next().expect("of the write")).expect("a response");
    assert_eq!(applied.word, "a");
    let answer: Option<String> = decode(&outcomes.next().expect("of the read")).expect("an answer");
    assert_eq!(answer.as_deref(), Some("a 1@3"));
}

#[actix_rt::test]
async fn lost_actor_is_reported_and_fails_callers() {
    let bench = start(FailingList::default());
    let arbiter = Arbiter::new();
    let parts = parts(&bench.node, LogIndex::ZERO, bench.snapshots.clone());
    let views = Arc::clone(bench.queue.views());
    let new = move |_: &mut Context<_>| StateMachineActor::new(FailingList::default(), views, parts);
    let machine = StateMachineActor::start_in_arbiter(&arbiter.handle(), new);
    arbiter.stop();
    arbiter.join().expect("its thread ends");
    let caller = bench.queue.write(item("a"), SECOND);
    let mut batch = bench.clients.writes();
    let answers = vec![(LogIndex::new(1), batch.waiting.answers())];
    machine.do_send(Apply { entries: commands(1, batch.commands), answers: answers.into() });
    assert!(matches!(caller.await, Err(WriteError::NodeStopped { maybe_applied: true, .. })));
    drop(machine);
    assert!(batch.waiting.is_answered());
}

#[actix_rt::test]
async fn node_learns_of_machine_actor_exit() {
    let Fixture { node, machine, .. } = start(FailingList::default());
    drop(machine);
    loop {
        let (_, stopped) = node.send(TakeMessages).await.expect("the node runs");
        if let [StateMachineStopped::Failed(StopReason::Lost { part })] = stopped[..] {
            assert_eq!(part, "state machine");
            return;
        }
        tokio::task::yield_now().await;
    }
}

#[test]
fn snapshot_holds_state_at_freeze() {
    let mut state = vec![1_u64, 2];
    let frozen = state.freeze();
    state.push(3);
    let mut file = Vec::new();
    <Vec<u64> as Snapshot>::save(frozen, &mut file).expect("a Vec takes all");
    state.load(&mut file.as_slice()).expect("it was saved like this");
    assert_eq!(state, [1, 2]);
}

#[test]
fn snapshot_that_cannot_be_read_changes_nothing() {
    let mut state = vec![1_u64, 2];
    let mut file = Vec::new();
    <Vec<u64> as Snapshot>::save(vec![9; 100], &mut file).expect("a Vec takes all");
    for cut in 0..file.len() {
        assert!(state.load(&mut &file[..cut]).is_err(), "cut at {cut}");
        assert_eq!(state, [1, 2]);
    }
}
