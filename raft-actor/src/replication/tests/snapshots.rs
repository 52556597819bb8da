//! Transfers snapshots in virtual time, over a network that the test controls.

use std::collections::BTreeSet;
use std::path::Path;
use std::pin::pin;

use futures_util::future::{Either, select};
use raft_actor_core::{Configuration, SendSnapshotOrder, SnapshotMeta};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::envelope::{SnapshotChunk, SnapshotOutcome, SnapshotReply};
use crate::log_storage::sim_disk::SimDisk;
use crate::state_machine::snapshots::SnapshotFile;
use crate::tests::in_virtual_time;
use crate::transport::FlowControlCredit;

mod corruption;

const GROUP: GroupId = GroupId::new(1);
const LEADER: NodeId = NodeId::new(1);
const STATE_BYTES: usize = 300_000;

fn snapshot_limits() -> SnapshotSendLimits {
    let ask_after = Duration::from_millis(100);
    SnapshotSendLimits { chunk_bytes: 10_000, window_bytes: 40_000, ask_after, give_up_after: 20 * ask_after }
}

fn open(disk: &SimDisk) -> SnapshotStore {
    SnapshotStore::open(disk.process(), Path::new("/snapshots"), GROUP).expect("a sound disk")
}

fn write(store: &SnapshotStore, index: u64) -> SnapshotFile {
    let configuration = Configuration::of_voters([(LEADER, "a"), (FOLLOWER, "b")]);
    let meta = SnapshotMeta { position: position(3, index), configuration, configured_at: LogPosition::ZERO };
    let state: Vec<u8> =
        (0..STATE_BYTES).map(|n| (n as u64 * ((index * 2_654_435_761) | 1)).to_le_bytes()[2]).collect();
    store.write(&meta, |out| out.write_all(&state)).expect("a sound disk")
}

/// A leader and a follower with their disks, and the network between them.
struct TransferFixture {
    happens: EventSender,
    events: channel::UnboundedReceiver<Event>,
    owner: Addr<FakeNode>,
    leader_disk: SimDisk,
    leader: SnapshotStore,
    follower_disk: SimDisk,
    follower: SnapshotStore,
    sending: Option<OutgoingTransfer>,
    reception: SnapshotReceiverHandle,
    clock: Clock,
    /// Messages that were sent and not delivered yet.
    in_flight: Vec<Envelope>,
    /// Number of snapshot bytes sent, and how often the follower was asked for its state.
    sent_bytes: u64,
    questions: usize,
}

impl TransferFixture {
    fn new() -> Self {
        let (happens, events) = channel::unbounded_channel();
        let leader_disk = SimDisk::new(1);
        let follower_disk = SimDisk::new(2);
        let leader = open(&leader_disk);
        let follower = open(&follower_disk);
        let clock = Clock::start();
        let owner = FakeNode(happens.clone()).start();
        let context = context(FOLLOWER, &happens, &follower, &clock, &owner);
        let reception = SnapshotReceiverHandle::start(context, crate::tests::recipient_of(&owner));
        Self {
            happens,
            events,
            owner,
            leader_disk,
            leader,
            follower_disk,
            follower,
            sending: None,
            reception,
            clock,
            in_flight: Vec::new(),
            sent_bytes: 0,
            questions: 0,
        }
    }

    /// Returns a world in which the leader of term 5 has begun to send a snapshot in round 7, and that snapshot.
    fn with_transfer() -> (Self, SnapshotFile) {
        let mut world = Self::new();
        let file = write(&world.leader, 9);
        world.send(5, 7, &file);
        (world, file)
    }

    fn send(&mut self, term: u64, round: u64, file: &SnapshotFile) {
        let term = Term::new(term);
        let round = Round::new(round);
        let order = SendSnapshotOrder { peer: FOLLOWER, term, round, position: file.id().position };
        let context = context(LEADER, &self.happens, &self.leader, &self.clock, &self.owner);
        self.sending = Some(OutgoingTransfer::start(context, order, file.clone()));
        self.sent_bytes = 0;
        self.questions = 0;
    }

    /// Kills the follower's process and restarts it. Messages in flight are lost.
    fn restart_follower(&mut self) {
        self.in_flight.clear();
        self.follower = open(&self.follower_disk);
        let context = context(FOLLOWER, &self.happens, &self.follower, &self.clock, &self.owner);
        self.reception = SnapshotReceiverHandle::start(context, crate::tests::recipient_of(&self.owner));
    }

    fn deliver(&mut self, envelope: Envelope) {
        match envelope.body {
            Body::SnapshotChunk(chunk) => self.reception.accept_chunk(envelope.from, chunk, FlowControlCredit::none()),
            Body::SnapshotReply(reply) => self.sending.as_ref().expect("one is under way").accept_reply(reply),
            Body::Raft(_) | Body::Forward(_) | Body::ForwardReply(_) | Body::Pulse(_) => {
                panic!("nobody here says that")
            }
        }
    }

    /// Runs both nodes until there is an outcome, or until `weather` returns `None`. After every message that is sent,
    /// `weather` gets all messages in flight, newest last, and returns those to deliver now.
    async fn run(&mut self, mut weather: impl FnMut(&mut Vec<Envelope>) -> Option<Vec<Envelope>>) -> Option<Event> {
        loop {
            match self.events.recv().await.expect("this end is held") {
                Event::Said(envelope) => {
                    if let Body::SnapshotChunk(chunk) = &envelope.body {
                        self.sent_bytes += chunk.bytes.len() as u64;
                        self.questions += usize::from(chunk.is_question());
                    }
                    self.in_flight.push(envelope);
                    let arriving = weather(&mut self.in_flight)?;
                    arriving.into_iter().for_each(|envelope| self.deliver(envelope));
                }
                end @ (Event::Received(_) | Event::Unreachable | Event::Unreadable(..)) => return Some(end),
            }
        }
    }

    async fn receive(&mut self, weather: impl FnMut(&mut Vec<Envelope>) -> Option<Vec<Envelope>>) -> SnapshotReceived {
        match self.run(weather).await {
            Some(Event::Received(received)) => received,
            end => panic!("{end:?}"),
        }
    }

    /// Delivers all messages from now on, and checks that the follower gets this file.
    async fn assert_arrives(&mut self, file: &SnapshotFile) {
        let received = self.receive(deliver_all).await;
        self.assert_same_file(received, file);
    }

    /// Checks that the follower has the same file as the leader.
    fn assert_same_file(&self, received: SnapshotReceived, file: &SnapshotFile) {
        assert_eq!(received.snapshot.meta(), file.meta());
        let adopted = self.follower.adopt(received.snapshot).expect("a sound disk");
        let size = usize::try_from(file.id().size_bytes).expect("a small one");
        assert!(adopted.read_at(0, size).expect("it is there") == file.read_at(0, size).expect("it is there"));
    }
}

fn context(
    node: NodeId,
    happens: &EventSender,
    store: &SnapshotStore,
    clock: &Clock,
    owner: &Addr<FakeNode>,
) -> StreamContext {
    StreamContext {
        node,
        group: GROUP,
        cache: Rc::new(RefCell::new(LogCache::new(0))),
        reader: Arc::new(GatedDisk(Mutex::new(mpsc::channel().1))),
        // All disk work runs on this thread, as in a simulation.
        reader_is_fast: true,
        outbound: Rc::new(FakeNetwork(happens.clone())),
        unreadable: crate::tests::recipient_of(owner),
        unreachable: crate::tests::recipient_of(owner),
        snapshots: store.clone(),
        snapshot_limits: snapshot_limits(),
        clock: clock.clone(),
    }
}

/// Delivers all messages, in order.
fn deliver_all(in_flight: &mut Vec<Envelope>) -> Option<Vec<Envelope>> {
    Some(std::mem::take(in_flight))
}

/// Cuts the network for good once this many snapshot bytes were sent. Messages in flight are lost.
fn cut_after(bytes: u64) -> impl FnMut(&mut Vec<Envelope>) -> Option<Vec<Envelope>> {
    let mut sent = 0;
    move |in_flight| {
        sent += in_flight.iter().map(chunk_bytes).sum::<u64>();
        let arriving = std::mem::take(in_flight);
        (sent < bytes).then_some(arriving)
    }
}

/// Delivers all messages until the follower has replied this often that it has the whole file.
fn deliver_until_complete(times: usize) -> impl FnMut(&mut Vec<Envelope>) -> Option<Vec<Envelope>> {
    let mut wholes = 0;
    move |in_flight| {
        wholes += in_flight.iter().filter(|envelope| outcome(envelope) == Some(SnapshotOutcome::Whole)).count();
        deliver_all(in_flight).filter(|_| wholes < times)
    }
}

fn chunk_bytes(envelope: &Envelope) -> u64 {
    match &envelope.body {
        Body::SnapshotChunk(chunk) => chunk.bytes.len() as u64,
        Body::SnapshotReply(_) | Body::Raft(_) | Body::Forward(_) | Body::ForwardReply(_) | Body::Pulse(_) => 0,
    }
}

fn outcome(envelope: &Envelope) -> Option<SnapshotOutcome> {
    match &envelope.body {
        Body::SnapshotReply(reply) => Some(reply.outcome),
        Body::SnapshotChunk(_) | Body::Raft(_) | Body::Forward(_) | Body::ForwardReply(_) | Body::Pulse(_) => None,
    }
}

#[test]
fn snapshot_arrives_intact_with_senders_term() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        let received = world.receive(deliver_all).await;
        assert_eq!((received.from, received.term, received.round), (LEADER, Term::new(5), Round::new(7)));
        assert_eq!((world.sent_bytes, world.questions), (file.id().size_bytes, 1));
        world.assert_same_file(received, &file);
    });
}

/// The network loses, duplicates, delays and reorders messages.
#[test]
fn snapshot_survives_unreliable_network() {
    for seed in 0..100 {
        in_virtual_time(async {
            let mut chance = ChaCha8Rng::seed_from_u64(seed);
            let (mut world, file) = TransferFixture::with_transfer();
            let received = world
                .receive(|in_flight| {
                    let mut arriving = Vec::new();
                    while !in_flight.is_empty() && chance.random_bool(0.7) {
                        let picked = in_flight.swap_remove(chance.random_range(0..in_flight.len()));
                        if chance.random_bool(0.1) {
                            in_flight.push(picked.clone());
                        }
                        if chance.random_bool(0.85) {
                            arriving.push(picked);
                        }
                    }
                    Some(arriving)
                })
                .await;
            world.assert_same_file(received, &file);
        });
    }
}

#[test]
fn unacked_chunks_stay_within_window() {
    in_virtual_time(async {
        let (mut world, _file) = TransferFixture::with_transfer();
        // Of the follower's replies, only the first one arrives. It says how much of the file the follower has.
        let mut has_answered = false;
        let mut arrives =
            |envelope: &Envelope| outcome(envelope).is_none() || !std::mem::replace(&mut has_answered, true);
        let end = world.run(|in_flight| Some(in_flight.drain(..).filter(&mut arrives).collect())).await;
        assert!(matches!(end, Some(Event::Unreachable)));
        assert!(world.sent_bytes <= snapshot_limits().window_bytes, "{} bytes", world.sent_bytes);
    });
}

#[test]
fn silent_peer_is_probed_and_given_up() {
    in_virtual_time(async {
        let mut world = TransferFixture::new();
        let file = write(&world.leader, 9);
        let begun = world.clock.now();
        world.send(5, 7, &file);
        let end = world.run(|_| Some(Vec::new())).await;
        assert!(matches!(end, Some(Event::Unreachable)));
        let silence = world.clock.now().since(begun);
        let SnapshotSendLimits { ask_after, give_up_after, .. } = snapshot_limits();
        assert!((give_up_after..=give_up_after + 2 * ask_after).contains(&silence), "{silence:?}");
        assert!((15..=20).contains(&world.questions), "{} questions", world.questions);
        assert_eq!(world.sent_bytes, 0);
    });
}

#[test]
fn transfer_resumes_after_broken_connection() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        assert!(world.run(cut_after(150_000)).await.is_none());
        world.send(5, 8, &file);
        let received = world.receive(deliver_all).await;
        assert_eq!(received.round, Round::new(8));
        let bytes_max = file.id().size_bytes - 150_000 + 2 * snapshot_limits().window_bytes;
        assert!(world.sent_bytes <= bytes_max, "{}", world.sent_bytes);
        world.assert_same_file(received, &file);
    });
}

/// The sender gets no notice when the network is back. It continues because it asks again after a period of silence.
#[test]
fn transfer_resumes_when_network_returns() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        assert!(world.run(cut_after(150_000)).await.is_none());
        world.in_flight.clear();
        world.assert_arrives(&file).await;
        assert!(world.sent_bytes <= file.id().size_bytes + 2 * snapshot_limits().window_bytes, "{}", world.sent_bytes);
    });
}

#[test]
fn restarted_receiver_keeps_chunks_on_disk() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        assert!(world.run(cut_after(200_000)).await.is_none());
        world.restart_follower();
        world.send(5, 8, &file);
        world.assert_arrives(&file).await;
        assert!(world.sent_bytes < 200_000, "{} bytes", world.sent_bytes);
    });
}

/// The sender gets no notice of the restart. The follower replies that the chunks do not continue its file.
#[test]
fn transfer_survives_receiver_restart() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        assert!(world.run(cut_after(200_000)).await.is_none());
        world.restart_follower();
        world.assert_arrives(&file).await;
    });
}

#[test]
fn new_leader_resumes_transfer_of_same_file() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        assert!(world.run(cut_after(200_000)).await.is_none());
        // Members with the same state write identical files.
        world.leader = open(&SimDisk::new(3));
        let same = write(&world.leader, 9);
        world.send(6, 2, &same);
        let received = world.receive(deliver_all).await;
        assert_eq!((received.term, received.round), (Term::new(6), Round::new(2)));
        assert!(world.sent_bytes < 200_000, "{} bytes", world.sent_bytes);
        world.assert_same_file(received, &file);
    });
}

/// Late chunks of the old file do not count.
#[test]
fn new_leader_with_other_file_restarts_transfer() {
    in_virtual_time(async {
        let (mut world, _file) = TransferFixture::with_transfer();
        let mut late = Vec::new();
        let mut cut = cut_after(200_000);
        let keep_and_cut = |in_flight: &mut Vec<Envelope>| {
            late.extend(in_flight.iter().filter(|envelope| chunk_bytes(envelope) > 0).cloned());
            cut(in_flight)
        };
        assert!(world.run(keep_and_cut).await.is_none());
        let newer = write(&world.leader, 12);
        world.send(6, 2, &newer);
        let received = world
            .receive(|in_flight| {
                let mut arriving = std::mem::take(in_flight);
                arriving.extend(late.pop());
                Some(arriving)
            })
            .await;
        assert_eq!(received.snapshot.meta(), newer.meta());
        world.assert_same_file(received, &newer);
    });
}

#[test]
fn mismatching_snapshot_is_refused_and_given_up() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        let mut outcomes = BTreeSet::new();
        let end = world
            .run(|in_flight| {
                let mut arriving = std::mem::take(in_flight);
                for envelope in &mut arriving {
                    outcomes.extend(outcome(envelope).map(|outcome| outcome as u8));
                    let Body::SnapshotChunk(chunk) = &mut envelope.body else { continue };
                    if chunk.offset == 100_000 && !chunk.is_question() {
                        let mut bytes = chunk.bytes.to_vec();
                        bytes[77] ^= 1;
                        chunk.bytes = bytes.into();
                    }
                }
                Some(arriving)
            })
            .await;
        assert!(matches!(end, Some(Event::Unreachable)), "{end:?}");
        assert!(outcomes.contains(&(SnapshotOutcome::Failed as u8)));
        // The network had changed the bytes, so the next transfer succeeds.
        world.send(5, 8, &file);
        world.assert_arrives(&file).await;
    });
}

/// The sender keeps asking after the complete file has arrived, because the core may still drop it.
#[test]
fn snapshot_is_resent_only_if_core_dropped_it() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        let kept = world.receive(deliver_all).await;
        assert!(world.run(deliver_until_complete(5)).await.is_none());
        assert_eq!(world.sent_bytes, file.id().size_bytes);
        drop(kept);
        let again = world.receive(deliver_all).await;
        assert_eq!(world.sent_bytes, 2 * file.id().size_bytes);
        world.assert_same_file(again, &file);
        // Once the core has accepted the snapshot, the follower keeps it, even while its state machine is still loading
        // it.
        assert!(world.run(deliver_until_complete(5)).await.is_none());
        assert_eq!(world.sent_bytes, 2 * file.id().size_bytes);
    });
}

#[test]
fn up_to_date_peer_ends_transfer() {
    in_virtual_time(async {
        let (mut world, _file) = TransferFixture::with_transfer();
        let covered = |in_flight: &mut Vec<Envelope>| {
            let asked = in_flight.drain(..).next_back()?;
            let Body::SnapshotChunk(SnapshotChunk { round, id, .. }) = asked.body else { return None };
            let reply = SnapshotReply { id, round, received: id.size_bytes, outcome: SnapshotOutcome::Covered };
            Some(vec![Envelope { from: FOLLOWER, to: LEADER, group: GROUP, body: Body::SnapshotReply(reply) }])
        };
        let clock = world.clock.clone();
        let patience = pin!(clock.sleep(10 * snapshot_limits().give_up_after));
        let is_quiet = matches!(select(pin!(world.run(covered)), patience).await, Either::Right(_));
        assert!(is_quiet, "nothing comes of it any more, not even that it gives up");
        assert_eq!((world.questions, world.sent_bytes), (1, 0));
    });
}

/// Malformed messages from other nodes must do no harm.
#[test]
fn invalid_replies_and_chunks_are_ignored() {
    in_virtual_time(async {
        let (mut world, file) = TransferFixture::with_transfer();
        let id = file.id();
        let strange = SnapshotId { checksum: !id.checksum, ..id };
        let reply = |id, round, received, outcome| SnapshotReply { id, round: Round::new(round), received, outcome };
        for reply in [
            reply(strange, 7, 0, SnapshotOutcome::Failed),
            reply(id, 6, 0, SnapshotOutcome::Covered),
            reply(id, 7, u64::MAX, SnapshotOutcome::Continue),
            reply(id, 7, id.size_bytes, SnapshotOutcome::Gap),
        ] {
            world.sending.as_ref().expect("it was begun").accept_reply(reply);
        }
        let term = Term::new(9);
        let round = Round::new(9);
        let beyond = SnapshotChunk { term, round, id, offset: u64::MAX, bytes: Bytes::from_static(b"x") };
        world.reception.accept_chunk(LEADER, beyond, FlowControlCredit::none());
        world.assert_arrives(&file).await;
    });
}
