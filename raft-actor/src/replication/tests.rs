use std::sync::Mutex;
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{Entry, LogIndex, LogPosition, LogWrite, Payload, Round, Settings, Term};
use tokio::sync::mpsc as channel;

use super::*;
use crate::tests::position;

mod snapshots;

const FOLLOWER: NodeId = NodeId::new(2);

fn entries(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Entries {
    indexes
        .map(|index| Entry { position: position(term, index), payload: Payload::Command(Bytes::from_static(b"x")) })
        .collect()
}

fn order(prev: LogPosition, through: LogPosition, round: u64) -> Replicate {
    let peer = FOLLOWER;
    let term = Term::new(3);
    let commit = LogIndex::ZERO;
    Replicate(SendEntriesOrder { peer, term, prev, through, commit, round: Round::new(round) })
}

/// What a stream can do with an order: send its entries, or give up on it.
#[derive(Debug, PartialEq)]
enum StreamOutcome {
    Sent {
        round: u64,
        first: Option<LogPosition>,
        last: Option<LogPosition>,
    },
    Unreachable,
    /// The stream tells the node that its log cannot be read.
    Told(String),
}

impl StreamOutcome {
    fn of(event: Event) -> Self {
        match event {
            Event::Said(Envelope { body: Body::Raft(RaftMessage::AppendEntries(append)), .. }) => {
                let first = append.entries.first_position();
                let last = append.entries.last_position();
                Self::Sent { round: append.round.get(), first, last }
            }
            Event::Unreachable => Self::Unreachable,
            Event::Unreadable(DataForPeerUnreadable::Log(error)) => Self::Told(error.to_string()),
            other => panic!("a stream only reads the log and sends AppendEntries: {other:?}"),
        }
    }
}

/// A message between the leader and the follower, or the outcome of a transfer.
#[derive(Debug)]
enum Event {
    Said(Envelope),
    Received(SnapshotReceived),
    Unreachable,
    /// A node learns that its log or its snapshot cannot be read.
    Unreadable(DataForPeerUnreadable),
}

type EventSender = channel::UnboundedSender<Event>;

struct FakeNetwork(EventSender);

impl Outbound for FakeNetwork {
    fn send(&self, envelope: Envelope) -> bool {
        self.0.send(Event::Said(envelope)).is_ok()
    }

    fn set_address(&self, _: NodeId, _: &str) {}

    fn forget(&self, _: NodeId) {}
}

impl Handler<PeerUnreachable> for FakeNode {
    type Result = ();

    fn handle(&mut self, PeerUnreachable(peer): PeerUnreachable, _: &mut Context<Self>) {
        assert_eq!(peer, FOLLOWER);
        // Ignore a failure to send the event, because the test may have ended already.
        drop(self.0.send(Event::Unreachable));
    }
}

impl Handler<SnapshotReceived> for FakeNode {
    type Result = ();

    fn handle(&mut self, received: SnapshotReceived, _: &mut Context<Self>) {
        drop(self.0.send(Event::Received(received)));
    }
}

/// Stands in for either node, and receives its snapshots and the reports about its disk.
struct FakeNode(EventSender);

impl Actor for FakeNode {
    type Context = Context<Self>;
}

impl Handler<DataForPeerUnreadable> for FakeNode {
    type Result = ();

    fn handle(&mut self, unreadable: DataForPeerUnreadable, _: &mut Context<Self>) {
        drop(self.0.send(Event::Unreadable(unreadable)));
    }
}

/// A disk whose reads wait until the test supplies the entries.
struct GatedDisk(Mutex<mpsc::Receiver<Result<Entries, LogError>>>);

impl LogReader for GatedDisk {
    fn read(&self, _: GroupId, from: LogIndex, through: LogIndex, _: u64) -> Result<Entries, LogError> {
        let held = self.0.lock().expect("one read at a time").recv().expect("the test answers every read")?;
        Ok(held.range(from, through))
    }
}

struct StreamFixture {
    context: StreamContext,
    stream: Addr<ReplicationStream>,
    /// Keeps the fake node running, because an actor lives only as long as its address is held.
    _owner: Addr<FakeNode>,
    cache: Rc<RefCell<LogCache>>,
    disk: mpsc::Sender<Result<Entries, LogError>>,
    outcomes: channel::UnboundedReceiver<Event>,
}

fn fixture() -> StreamFixture {
    let (done, outcomes) = channel::unbounded_channel();
    let (disk, held) = mpsc::channel();
    let cache = Rc::new(RefCell::new(LogCache::new(1 << 20)));
    let owner = FakeNode(done.clone()).start();
    let context = StreamContext {
        node: NodeId::new(1),
        group: GroupId::new(1),
        cache: Rc::clone(&cache),
        reader: Arc::new(GatedDisk(Mutex::new(held))),
        reader_is_fast: false,
        outbound: Rc::new(FakeNetwork(done)),
        unreadable: crate::tests::recipient_of(&owner),
        unreachable: crate::tests::recipient_of(&owner),
        snapshots: SnapshotStore::in_memory(GroupId::new(1)),
        snapshot_limits: SnapshotSendLimits::of(&Settings::default(), u64::MAX),
        clock: Clock::start(),
    };
    let stream = ReplicationStream::new(context.clone()).start();
    StreamFixture { stream, _owner: owner, context, cache, disk, outcomes }
}

fn sent(round: u64, first: LogPosition, last: LogPosition) -> Option<StreamOutcome> {
    Some(StreamOutcome::Sent { round, first: Some(first), last: Some(last) })
}

#[actix_rt::test]
async fn replication_request_sends_exactly_its_entries() {
    let mut fixture = fixture();
    fixture.cache.borrow_mut().write(&LogWrite::Append(entries(3, 1..=9)));
    fixture.stream.do_send(order(position(3, 2), position(3, 7), 1));
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), sent(1, position(3, 3), position(3, 7)));
}

/// The log may have been overwritten after the order was given, because this node is no longer leader.
#[actix_rt::test]
async fn stream_drops_entries_overwritten_in_memory() {
    let mut fixture = fixture();
    fixture.cache.borrow_mut().write(&LogWrite::Append(entries(3, 1..=5)));
    fixture.cache.borrow_mut().write(&LogWrite::Replace(entries(4, 4..=6)));
    fixture.disk.send(Ok(entries(4, 4..=6))).expect("the disk is there");
    fixture.stream.do_send(order(position(3, 3), position(3, 5), 1));
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), Some(StreamOutcome::Unreachable));
}

/// The log is overwritten or truncated while the read from disk is in progress.
#[actix_rt::test]
async fn stream_drops_entries_overwritten_or_missing_on_disk() {
    for on_disk in [entries(4, 4..=5), entries(3, 4..=4)] {
        let mut fixture = fixture();
        fixture.stream.do_send(order(position(3, 3), position(3, 5), 1));
        fixture.disk.send(Ok(on_disk)).expect("the disk is there");
        assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), Some(StreamOutcome::Unreachable));
    }
}

#[actix_rt::test]
async fn sends_stay_in_order_behind_disk_read() {
    let mut fixture = fixture();
    fixture.cache.borrow_mut().write(&LogWrite::Append(entries(3, 6..=9)));
    fixture.stream.do_send(order(position(3, 1), position(3, 3), 1));
    fixture.stream.do_send(order(position(3, 3), position(3, 5), 2));
    fixture.stream.do_send(order(position(3, 5), position(3, 9), 3));
    for _ in 0..2 {
        fixture.disk.send(Ok(entries(3, 1..=9))).expect("the disk is there");
    }
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), sent(1, position(3, 2), position(3, 3)));
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), sent(2, position(3, 4), position(3, 5)));
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), sent(3, position(3, 6), position(3, 9)));
}

/// Reading again would fail in the same way, and a peer that needs these entries would wait for ever for a leader that
/// cannot send them.
#[actix_rt::test]
async fn unreadable_record_is_reported_and_not_retried() {
    let rotten = || LogError::Damaged { path: "7.wal".into(), offset: 4096, what: "an entry", advice: "Start again" };
    let failing =
        || LogError::Io { action: "read", path: "7.wal".into(), source: std::io::Error::other("a bad sector") };
    for error in [rotten(), failing()] {
        let mut fixture = fixture();
        let words = error.to_string();
        fixture.stream.do_send(order(position(3, 1), position(3, 3), 1));
        fixture.disk.send(Err(error)).expect("the disk is there");
        assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), Some(StreamOutcome::Told(words)));
    }
}

#[actix_rt::test]
async fn stopped_log_only_marks_peer_unreachable() {
    let mut fixture = fixture();
    fixture.stream.do_send(order(position(3, 1), position(3, 3), 1));
    fixture.disk.send(Err(LogError::Stopped)).expect("the disk is there");
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), Some(StreamOutcome::Unreachable));
    fixture.cache.borrow_mut().write(&LogWrite::Append(entries(3, 4..=4)));
    fixture.stream.do_send(order(position(3, 3), position(3, 4), 2));
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), sent(2, position(3, 4), position(3, 4)));
}

/// Cached entries are sent with a call, unless they would overtake a read from disk.
#[actix_rt::test]
async fn cached_entries_are_sent_inline_and_in_order() {
    let Replicate(first) = order(position(3, 5), position(3, 7), 1);
    let mut fixture = fixture();
    let mut peer = PeerStream::default();
    fixture.cache.borrow_mut().write(&LogWrite::Append(entries(3, 6..=9)));
    peer.execute_order(&fixture.context, first);
    assert_eq!(fixture.outcomes.try_recv().ok().map(StreamOutcome::of), sent(1, position(3, 6), position(3, 7)));
    peer.execute_order(&fixture.context, order(position(3, 1), position(3, 5), 2).0);
    peer.execute_order(&fixture.context, order(position(3, 5), position(3, 9), 3).0);
    assert!(fixture.outcomes.try_recv().is_err(), "it waits for the disk");
    assert!(peer.waits_for_disk());
    fixture.disk.send(Ok(entries(3, 1..=9))).expect("the disk is there");
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), sent(2, position(3, 2), position(3, 5)));
    assert_eq!(fixture.outcomes.recv().await.map(StreamOutcome::of), sent(3, position(3, 6), position(3, 9)));
    assert!(!peer.waits_for_disk(), "the leader may ask again whether entries have arrived");
    peer.execute_order(&fixture.context, order(position(3, 7), position(3, 9), 4).0);
    let outcome = fixture.outcomes.try_recv().ok().map(StreamOutcome::of);
    assert_eq!(outcome, sent(4, position(3, 8), position(3, 9)), "nothing is left to wait for");
}
