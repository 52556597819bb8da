//! Values of the users' types survive the log, the answers, the snapshots and a restart. A value that would not survive
//! is refused before anything depends on it.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::IpAddr;

use raft_actor::{
    ApplyContext, LocalCluster, LogIndex, RaftHandle, Snapshot, SnapshotError, StateMachine, TakeSnapshotError,
    WriteError,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, restart_all};

/// Stores each value at its position, and returns the previous value.
#[derive(Clone, Serialize, Deserialize)]
struct ValueStore<T> {
    things: BTreeMap<u8, T>,
}

impl<T> Default for ValueStore<T> {
    fn default() -> Self {
        Self { things: BTreeMap::new() }
    }
}

impl<T: Clone + Serialize + DeserializeOwned + Send + 'static> StateMachine for ValueStore<T> {
    type Command = (u8, T);
    type Response = Option<T>;
    type Query = Option<Option<u8>>;
    type Answer = Vec<Option<T>>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, (place, thing): (u8, T)) -> Option<T> {
        self.things.insert(place, thing)
    }

    fn query(&self, place: Option<Option<u8>>) -> Vec<Option<T>> {
        match place {
            Some(place) => vec![place.and_then(|place| self.things.get(&place).cloned())],
            None => self.things.values().cloned().map(Some).collect(),
        }
    }
}

/// Values that plain MessagePack cannot distinguish from others, and values that serde reads in another form than it
/// writes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum TrickyValue {
    Change {
        name: Option<Option<String>>,
        done: Option<()>,
    },
    Host {
        address: IpAddr,
        #[serde(flatten)]
        rest: FlattenedFields,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct FlattenedFields {
    before: Option<Option<IpAddr>>,
}

fn tricky_values() -> Vec<TrickyValue> {
    let address = IpAddr::from([10, 0, 0, 1]);
    vec![
        TrickyValue::Change { name: Some(None), done: Some(()) },
        TrickyValue::Change { name: None, done: None },
        TrickyValue::Change { name: Some(Some("a".to_owned())), done: Some(()) },
        TrickyValue::Host { address, rest: FlattenedFields { before: Some(None) } },
        TrickyValue::Host { address, rest: FlattenedFields { before: Some(Some(address)) } },
    ]
}

/// Plain MessagePack would lose these values.
#[tokio::test]
async fn ambiguous_serde_values_survive_replication_and_restart() {
    let builder = LocalCluster::<ValueStore<TrickyValue>>::builder(3).durable().snapshot_every(4).log_tail(0);
    let mut cluster = builder.start(ValueStore::default).await.expect("starts");
    let things = tricky_values();
    for round in 0..4 {
        // Write on each member, so that both the leader and followers accept commands, with and without a session.
        for id in cluster.ids() {
            let raft = cluster.node(id).with_timeout(LONG_TIMEOUT);
            let session = raft.session();
            for (place, thing) in (0..).zip(&things) {
                let command = (place, thing.clone());
                let before = if round % 2 == 0 { raft.write(command).await } else { session.write(command).await };
                let is_first = round == 0 && id == cluster.ids()[0];
                assert_eq!(before.expect("it is written"), (!is_first).then(|| thing.clone()));
            }
        }
    }
    let last = cluster.node(1).with_timeout(LONG_TIMEOUT).snapshot().await.expect("it can be read back");
    for id in cluster.ids() {
        cluster.node(id).watch().wait_for(|status| status.last_applied >= last).await.expect("it runs");
        let covered = cluster.node(id).with_timeout(LONG_TIMEOUT).snapshot().await.expect("it can be read back");
        assert!(covered >= last, "on node {id}");
    }
    restart_all(&mut cluster).await;
    let expected: Vec<_> = things.iter().cloned().map(Some).collect();
    for id in cluster.ids() {
        let raft = cluster.node(id).with_timeout(LONG_TIMEOUT);
        assert_eq!(raft.read(None).await.expect("a majority runs"), expected, "on node {id}");
        assert_eq!(raft.read_local(None).await.expect("it runs"), expected, "on node {id}");
        assert_eq!(raft.read(Some(None)).await.expect("a majority runs"), [None], "on node {id}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn duplicate_command_gets_identical_response() {
    let cluster = LocalCluster::<ValueStore<Option<Option<u8>>>>::start(3).await.expect("starts");
    for id in cluster.ids() {
        let raft = cluster.node(id).with_timeout(LONG_TIMEOUT);
        assert_eq!(raft.write_once("till", 1, (1, Some(None))).await.expect("it is written"), None, "at node {id}");
        let previous = raft.write_once("till", 2, (1, None)).await.expect("it is written");
        assert_eq!(previous, Some(Some(None)), "at node {id}");
        assert_eq!(raft.write_once("till", 3, (1, None)).await.expect("it is written"), Some(None), "at node {id}");
    }
    cluster.shutdown().await;
}

/// serde omits the value 0, and reads a missing value as 1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct LossyDefault {
    #[serde(skip_serializing_if = "is_zero", default = "one")]
    value: u64,
}

/// serde omits the value 0, and fails if a value is missing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct MissingField {
    #[serde(skip_serializing_if = "is_zero")]
    value: u64,
}

fn is_zero(value: &u64) -> bool {
    *value == 0
}

fn one() -> u64 {
    1
}

/// The commands are plain numbers. Only the state cannot be read back.
#[derive(Clone, Default, Serialize, Deserialize)]
struct UnreadableState<T>(Vec<T>);

trait NumberWrapper: Clone + Default + Serialize + DeserializeOwned + Send + 'static {
    fn of(value: u64) -> Self;
    fn value(&self) -> u64;
}

macro_rules! of_number {
    ($($name:ident)*) => {$(
        impl NumberWrapper for $name {
            fn of(value: u64) -> Self {
                Self { value }
            }
            fn value(&self) -> u64 {
                self.value
            }
        }
    )*};
}

of_number!(LossyDefault MissingField);

impl<T: NumberWrapper> StateMachine for UnreadableState<T> {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = Vec<u64>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, value: u64) {
        self.0.push(T::of(value));
    }

    fn query(&self, (): ()) -> Vec<u64> {
        self.0.iter().map(T::value).collect()
    }
}

async fn assert_log_is_kept<S>(machine: fn() -> S)
where
    S: StateMachine<Command = u64, Response = (), Query = (), Answer = Vec<u64>>,
{
    let builder = LocalCluster::<S>::builder(1).durable().snapshot_every(5).log_tail(0);
    let mut cluster = builder.start(machine).await.expect("starts");
    let raft = cluster.node(1).with_timeout(LONG_TIMEOUT);
    let written: Vec<u64> = (0..20).rev().collect();
    for outcome in raft.write_many(written.clone()).await {
        outcome.expect("it is written");
    }
    assert_refused(&raft).await;
    let status = raft.status();
    let indexes = (status.snapshot_index, status.first_log_index);
    assert_eq!(indexes, (LogIndex::ZERO, LogIndex::new(1)), "nothing is compacted");
    cluster.stop(1).await;
    cluster.restart(1).await.expect("the log has everything");
    assert_eq!(cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("it runs"), written);
    cluster.shutdown().await;
}

async fn assert_refused<S: StateMachine>(raft: &RaftHandle<S>) {
    let error = raft.snapshot().await.expect_err("it cannot be read back");
    let TakeSnapshotError::Failed(reason) = &error else { panic!("{error}") };
    assert!(matches!(**reason, SnapshotError::Machine { action: "read back", .. }), "{reason}");
}

#[tokio::test]
async fn log_is_kept_while_snapshot_does_not_round_trip() {
    assert_log_is_kept(UnreadableState::<LossyDefault>::default).await;
    assert_log_is_kept(UnreadableState::<MissingField>::default).await;
    assert_log_is_kept(CustomSnapshot::default).await;
}

/// Saves its numbers as single bytes, so larger ones are lost. Its own check can detect that.
#[derive(Default)]
struct CustomSnapshot(Vec<u64>);

impl StateMachine for CustomSnapshot {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = Vec<u64>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, value: u64) {
        self.0.push(value);
    }

    fn query(&self, (): ()) -> Vec<u64> {
        self.0.clone()
    }

    fn is_comparable() -> bool {
        false
    }
}

impl Snapshot for CustomSnapshot {
    type Frozen = Vec<u64>;

    fn freeze(&self) -> Vec<u64> {
        self.0.clone()
    }

    fn save(frozen: Vec<u64>, out: &mut dyn Write) -> io::Result<()> {
        frozen.iter().try_for_each(|value| out.write_all(&[value.to_le_bytes()[0] / 2]))
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        input.read_to_end(&mut bytes)?;
        self.0 = bytes.into_iter().map(u64::from).collect();
        Ok(())
    }

    fn check_saved(saved: &mut dyn Read) -> io::Result<()> {
        let mut machine = Self::default();
        machine.load(saved)?;
        if machine.0.contains(&19) { Ok(()) } else { Err(io::Error::other("the first number is another one")) }
    }
}

/// A formula of any nesting depth.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Formula {
    Value(bool),
    Not(Box<Formula>),
    All(Vec<Formula>),
}

fn nested_formula(levels: usize) -> Formula {
    (0..levels).fold(Formula::Value(true), |inner, level| {
        if level % 2 == 0 { Formula::Not(Box::new(inner)) } else { Formula::All(vec![inner]) }
    })
}

#[tokio::test]
async fn deeply_nested_command_crashes_no_member() {
    let builder = LocalCluster::<ValueStore<Formula>>::builder(3).durable().log_tail(0);
    let mut cluster = builder.start(ValueStore::default).await.expect("starts");
    for id in cluster.ids() {
        let raft = cluster.node(id).with_timeout(LONG_TIMEOUT);
        for levels in [10, 100, 1_000] {
            raft.write((0, nested_formula(levels))).await.expect("it is written");
            let held = raft.write((0, nested_formula(levels))).await.expect("it is written");
            assert!(held == Some(nested_formula(levels)), "{levels} levels");
        }
        for levels in [10_000, 100_000] {
            let refused = raft.write((0, nested_formula(levels))).await.expect_err("no member could read it");
            assert!(matches!(refused, WriteError::BadRequest { .. }), "{refused}");
            let refused = raft.session().write((0, nested_formula(levels))).await.expect_err("no member could read it");
            assert!(matches!(refused, WriteError::BadRequest { .. }), "{refused}");
        }
        raft.snapshot().await.expect("it can be read back");
    }
    restart_all(&mut cluster).await;
    let held = cluster.node(1).with_timeout(LONG_TIMEOUT).read(None).await.expect("a majority runs");
    assert!(held == [Some(nested_formula(1_000))]);
    cluster.shutdown().await;
}

/// Its `Deserialize` borrows the text.
#[derive(Clone, PartialEq, Serialize)]
struct Mail(String);

impl<'de> Deserialize<'de> for Mail {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        <&str>::deserialize(input).map(|text| Self(text.to_owned()))
    }
}

/// The state is so large that a member loads it while it receives it.
#[tokio::test]
async fn large_state_with_borrowed_text_is_saved_sent_backed_up_and_purged() {
    let builder = LocalCluster::<ValueStore<Vec<Mail>>>::builder(3).durable().log_tail(0);
    let mut cluster = builder.start(ValueStore::default).await.expect("starts");
    let mails = Vec::from_iter((0..1_000).map(|number| Mail(format!("{number:>1000}@example.org"))));
    cluster.node(1).with_timeout(LONG_TIMEOUT).write((0, Vec::new())).await.expect("all run");
    cluster.stop(3).await;
    for place in 0..2 {
        cluster.node(1).with_timeout(LONG_TIMEOUT).write((place, mails.clone())).await.expect("two run");
    }
    for raft in cluster.running() {
        raft.with_timeout(LONG_TIMEOUT).snapshot().await.expect("it can be read back");
    }
    cluster.restart(3).await.expect("it starts again");
    let raft = cluster.node(3).with_timeout(LONG_TIMEOUT);
    assert!(raft.read(Some(Some(1))).await.expect("it catches up") == [Some(mails.clone())]);
    let mut backup = raft.admin().stream_backup().await.expect("it begins");
    io::copy(&mut backup, &mut io::sink()).expect("it can be read back");
    raft.admin().purge(LONG_TIMEOUT).await.expect("all members take a snapshot");
    restart_all(&mut cluster).await;
    assert!(cluster.node(1).with_timeout(LONG_TIMEOUT).read(Some(Some(0))).await.expect("all run") == [Some(mails)]);
    cluster.shutdown().await;
}
