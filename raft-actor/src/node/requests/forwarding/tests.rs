//! A follower whose peers are played by the test, in virtual time.

use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};

use raft_actor_core::{
    AppendEntries, DesiredMembership, Entries, Entry, LogPosition, Message, Payload, RequestVote, Round, Settings,
};

use super::*;
use crate::clock::Clock;
use crate::encoding::encode_to_bytes;
use crate::envelope::{Body, Envelope, ForwardKind};
use crate::handle::{MembershipError, RaftHandle, ReadError, TransferError, WriteError};
use crate::test_counter::Counter;
use crate::tests::in_virtual_time;
use crate::transport::{
    DirectoryId, FlowControlCredit, Founding, FoundingWithPeers, Hello, Inbound, MembershipClaims, Outbound, Transport,
};
use crate::{Placement, RaftHost};

const KINDS: [ForwardKind; 4] =
    [ForwardKind::Write, ForwardKind::ReadIndex, ForwardKind::Membership, ForwardKind::Transfer];
const HOUR: Duration = Duration::from_secs(3_600);
/// The shortest election timeout.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The node of these tests, among the voters 1 to 3.
const NODE: u64 = 2;

/// The outcome that a caller gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Success,
    /// The node is no member any more.
    NotMember,
    /// No leader was found, so nothing has happened.
    NoLeader,
    /// The node has stopped, and nothing has happened.
    Stopped,
    /// There is no answer. If the request was a write, it may have been applied.
    NoAnswer,
}

type Answer = Pin<Box<dyn Future<Output = Outcome>>>;

/// A fake network that connects the tested node to the peers that the test plays.
#[derive(Clone, Default)]
struct FakeNetwork(Arc<Mutex<NetworkState>>);

#[derive(Default)]
struct NetworkState {
    inbound: Option<Arc<dyn Inbound>>,
    sent: Vec<Envelope>,
    are_gone: bool,
}

impl FakeNetwork {
    fn peers(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock().expect("no test panics with it")
    }
}

impl Transport for FakeNetwork {
    fn start(self: Box<Self>, own: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let founding = Founding::Directories([DirectoryId(1), own.directory, DirectoryId(3)].into());
        let ancestry = Some(FoundingWithPeers { founding, peers: Default::default() });
        let founder = MembershipClaims { ancestry, carrier: true, ..MembershipClaims::default() };
        for peer in [1, 3] {
            let directory = DirectoryId(peer);
            let address = format!("test:{peer}");
            inbound
                .admit_with(&Hello { node: peer.into(), directory, address, ..own.clone() }, &founder)
                .expect("a founder");
        }
        self.peers().inbound = Some(inbound);
        Ok(Rc::new(*self))
    }

    fn address(&self) -> String {
        format!("test:{NODE}")
    }
}

impl Outbound for FakeNetwork {
    fn send(&self, envelope: Envelope) -> bool {
        let mut peers = self.peers();
        if !peers.are_gone {
            peers.sent.push(envelope);
        }
        !peers.are_gone
    }

    fn set_address(&self, _: NodeId, _: &str) {}

    fn forget(&self, _: NodeId) {}
}

struct Follower {
    raft: RaftHandle<Counter>,
    wire: FakeNetwork,
    clock: Clock,
}

/// Runs a test with a follower. When all tasks wait, the clock jumps to the next timer.
fn with_follower(test: impl AsyncFnOnce(&Follower)) {
    in_virtual_time(async {
        let wire = FakeNetwork::default();
        let settings = Settings { election_timeout_ms_min: 1_000, heartbeat_ms: 100, ..Settings::default() };
        let host = RaftHost::builder()
            .node(NODE)
            .in_memory()
            .transport(wire.clone())
            .peers((1..=3_u64).map(|peer| (peer, format!("test:{peer}"))))
            .found_if_empty()
            .settings(settings)
            .placement(Placement::current_thread());
        let raft = host.start(Counter::default()).await.expect("starts");
        let node = Follower { raft, wire, clock: Clock::start() };
        // The status is published every 10 ms at most.
        node.wait(TIMEOUT / 10).await;
        test(&node).await;
    });
}

impl Follower {
    async fn wait(&self, duration: Duration) {
        self.clock.sleep_until(self.clock.now().after(duration)).await;
    }

    async fn deliver(&self, from: u64, body: Body) {
        let envelope = Envelope { from: from.into(), to: NODE.into(), group: 1.into(), body };
        let inbound = self.wire.peers().inbound.clone().expect("it was started");
        inbound.deliver(envelope, FlowControlCredit::none());
        self.wait(Duration::from_millis(1)).await;
    }

    /// A leader sends entries that follow `prev`, and has committed all of them.
    async fn append(&self, leader: u64, term: u64, prev: LogPosition, payloads: Vec<Payload>) -> LogPosition {
        let position = |index| LogPosition::new(Term::new(term), index);
        let mut last = prev;
        let mut entry = |payload| {
            last = position(last.index.next());
            Entry { position: last, payload }
        };
        let entries: Entries = payloads.into_iter().map(&mut entry).collect();
        let term = Term::new(term);
        let commit = last.index;
        let round = Round::default();
        let append = AppendEntries { term, prev, entries, commit, round, rest: false, repair: None };
        self.deliver(leader, Body::Raft(Message::AppendEntries(append))).await;
        last
    }

    /// Receives a message from a leader whose log is empty.
    async fn hear_from_leader(&self, leader: u64, term: u64) {
        self.append(leader, term, LogPosition::ZERO, Vec::new()).await;
        assert_eq!(self.raft.status().leader_id, Some(leader.into()));
    }

    /// Receives a message with a later term, and knows no leader of that term.
    async fn lose_leader(&self, term: u64) {
        let request = RequestVote { term: Term::new(term), last: LogPosition::ZERO, leadership_transfer: true };
        self.deliver(3, Body::Raft(Message::RequestVote(request))).await;
        assert_eq!(self.raft.status().leader_id, None);
    }

    fn ask(&self, kind: ForwardKind, timeout: Duration) -> Answer {
        match kind {
            ForwardKind::Write => self.write(timeout),
            ForwardKind::Membership => self.request_change(DesiredMembership::of_voters([1, 2]), timeout),
            ForwardKind::Transfer => self.transfer(None, timeout),
            _ => {
                let read = self.raft.with_timeout(timeout).read(());
                Box::pin(async {
                    match read.await {
                        Ok(_) => Outcome::Success,
                        Err(ReadError::NoLeader { is_member, .. }) => no_leader(is_member),
                        Err(ReadError::TimedOut {} | ReadError::CannotApply { .. }) => Outcome::NoAnswer,
                        Err(error) => panic!("{error}"),
                    }
                })
            }
        }
    }

    fn write(&self, timeout: Duration) -> Answer {
        let write = self.raft.with_timeout(timeout).write(1);
        Box::pin(async {
            match write.await {
                Ok(_) => Outcome::Success,
                Err(WriteError::NoLeader { is_member, .. }) => no_leader(is_member),
                Err(error) if error.maybe_applied() => Outcome::NoAnswer,
                Err(WriteError::CannotApply { .. }) => Outcome::NoAnswer,
                Err(WriteError::NodeStopped { .. }) => Outcome::Stopped,
                Err(error) => panic!("{error}"),
            }
        })
    }

    fn request_change(&self, wanted: DesiredMembership, timeout: Duration) -> Answer {
        let change = self.raft.admin().with_timeout(timeout).change_membership(wanted);
        Box::pin(async {
            match change.await {
                Ok(_) => Outcome::Success,
                Err(MembershipError::NoLeader { is_member, .. }) => no_leader(is_member),
                Err(error) if error.maybe_applied() => Outcome::NoAnswer,
                Err(MembershipError::NodeStopped { .. }) => Outcome::Stopped,
                Err(error) => panic!("{error}"),
            }
        })
    }

    fn transfer(&self, to: Option<u64>, timeout: Duration) -> Answer {
        let transfer = self.raft.admin().with_timeout(timeout).transfer_leadership(to.map(NodeId::from));
        Box::pin(async {
            match transfer.await {
                Ok(_) => Outcome::Success,
                Err(TransferError::NoLeader { is_member, .. }) => no_leader(is_member),
                Err(TransferError::TimedOut {}) => Outcome::NoAnswer,
                Err(error) => panic!("{error}"),
            }
        })
    }

    /// Returns what the node has forwarded since the last call, and to which node.
    async fn take_forwards(&self) -> Vec<(u64, Forward)> {
        self.wait(Duration::from_millis(1)).await;
        let sent = std::mem::take(&mut self.wire.peers().sent);
        let forward = |envelope: Envelope| match envelope.body {
            Body::Forward(forward) => Some((envelope.to.get(), forward)),
            _ => None,
        };
        sent.into_iter().filter_map(forward).collect()
    }

    /// Returns the only request that the node has forwarded since the last call, and to which node.
    async fn forward(&self) -> (u64, Forward) {
        let mut forwards = self.take_forwards().await;
        assert_eq!(forwards.len(), 1, "{forwards:?}");
        forwards.remove(0)
    }

    /// Answers a forwarded request.
    async fn answer(&self, from: u64, forward: &Forward, outcome: Result<Bytes, ForwardError>) {
        let outcomes = forward.requests.iter().map(|_| outcome.clone()).collect();
        self.deliver(from, Body::ForwardReply(ForwardReply { id: forward.id, first: 0, outcomes })).await;
    }
}

fn no_leader(is_member: bool) -> Outcome {
    if is_member { Outcome::NoLeader } else { Outcome::NotMember }
}

/// The configuration with these voters.
fn configuration(voters: &[u64]) -> Payload {
    let voters = voters.iter().map(|id| (NodeId::from(*id), format!("test:{id}")));
    Payload::Configuration(Box::new(Configuration::of_voters(voters)))
}

fn kinds(forwards: &[(u64, Forward)]) -> Vec<(u64, ForwardKind)> {
    forwards.iter().map(|(to, forward)| (*to, forward.kind)).collect()
}

#[test]
fn removed_leaderless_node_refuses_at_once() {
    with_follower(async |node| {
        node.append(1, 5, LogPosition::ZERO, vec![configuration(&[1, 2, 3]), configuration(&[1, 3])]).await;
        node.wire.peers().are_gone = true;
        let asked_at = node.clock.now();
        for kind in KINDS {
            assert_eq!(node.ask(kind, HOUR).await, Outcome::NotMember, "{kind:?}");
        }
        assert!(node.clock.now().since(asked_at) < TIMEOUT);
    });
}

/// The only member cannot apply the log, so there will be no leader until it runs another build.
#[test]
fn group_unable_to_elect_refuses_at_once() {
    with_follower(async |node| {
        let unknown = Payload::Command(Bytes::from_static(b"\xc1 no MessagePack begins like this"));
        node.append(1, 5, LogPosition::ZERO, vec![configuration(&[NODE]), unknown]).await;
        node.lose_leader(6).await;
        let asked_at = node.clock.now();
        for kind in KINDS {
            let told = node.ask(kind, HOUR).await;
            assert!(matches!(told, Outcome::NoLeader | Outcome::NoAnswer), "{kind:?}: {told:?}");
        }
        assert!(node.clock.now().since(asked_at) < TIMEOUT);
    });
}

#[test]
fn requests_time_out_with_or_without_leader() {
    with_follower(async |node| {
        let timeout = TIMEOUT * 5 / 2;
        for expected in [Outcome::NoLeader, Outcome::NoAnswer] {
            for kind in KINDS {
                let asked_at = node.clock.now();
                assert_eq!(node.ask(kind, timeout).await, expected, "{kind:?}");
                let waited = node.clock.now().since(asked_at);
                assert!(waited >= timeout && waited < timeout + TIMEOUT / 10, "{kind:?} took {waited:?}");
            }
            node.hear_from_leader(1, 5).await;
        }
    });
}

#[test]
fn request_without_deadline_waits_forever() {
    with_follower(async |node| {
        let write = node.write(Duration::MAX);
        node.wait(HOUR).await;
        node.hear_from_leader(1, 5).await;
        let (_, forward) = node.forward().await;
        node.wait(HOUR).await;
        node.answer(1, &forward, Ok(encode_to_bytes(&1_u64).expect("a number"))).await;
        assert_eq!(write.await, Outcome::Success);
    });
}

/// Callers that time out without a leader are told that nothing was applied. So their commands must not be sent to a
/// later leader.
#[test]
fn cancelled_leaderless_commands_are_dropped() {
    with_follower(async |node| {
        let writes = [TIMEOUT, HOUR, TIMEOUT].map(|timeout| node.write(timeout));
        node.wait(TIMEOUT * 2).await;
        node.hear_from_leader(1, 5).await;
        assert_eq!(node.forward().await.1.requests.len(), 1);
        let [first, _, last] = writes;
        assert_eq!([first.await, last.await], [Outcome::NoLeader; 2]);
    });
}

#[test]
fn requests_wait_for_next_leader_after_restart() {
    with_follower(async |node| {
        node.hear_from_leader(1, 5).await;
        let lost = node.write(HOUR);
        let (_, forward) = node.forward().await;
        node.answer(1, &forward, Err(ForwardError::Forgotten)).await;
        assert_eq!(lost.await, Outcome::NoAnswer);
        let waiting = KINDS.map(|kind| node.ask(kind, HOUR));
        node.wait(TIMEOUT).await;
        assert_eq!(node.take_forwards().await, []);
        node.hear_from_leader(3, 6).await;
        let forwards = kinds(&node.take_forwards().await);
        assert!(
            forwards.len() == KINDS.len() && KINDS.iter().all(|kind| forwards.contains(&(3, *kind))),
            "{forwards:?}"
        );
        drop(waiting);
    });
}

/// The node may have served these requests before it restarted.
#[test]
fn restarted_node_refuses_requests_of_its_old_term() {
    with_follower(async |node| {
        for (id, kind) in (1..).zip(KINDS) {
            let forward =
                Forward { id, timeout_ms: 1_000, kind, term: Some(Term::new(5)), requests: vec![Bytes::new()] };
            node.deliver(1, Body::Forward(forward)).await;
            let reply = node.wire.peers().sent.pop().map(|envelope| envelope.body);
            let is_read = kind == ForwardKind::ReadIndex;
            let error = if is_read { ForwardError::NotLeader { leader: None } } else { ForwardError::Forgotten };
            assert_eq!(reply, Some(Body::ForwardReply(ForwardReply { id, first: 0, outcomes: vec![Err(error)] })));
        }
    });
}

#[test]
fn next_leaders_log_resolves_interrupted_change() {
    with_follower(async |node| {
        node.hear_from_leader(1, 5).await;
        let [begun, lost] =
            [[1, 2], [2, 3]].map(|voters| node.request_change(DesiredMembership::of_voters(voters), HOUR));
        for (_, forward) in node.take_forwards().await {
            node.answer(1, &forward, Err(ForwardError::Forgotten)).await;
        }
        node.append(3, 6, LogPosition::ZERO, vec![configuration(&[1, 2]), Payload::Noop]).await;
        assert_eq!([begun.await, lost.await], [Outcome::Success, Outcome::NoAnswer]);
    });
}

#[test]
fn change_with_lost_reply_resolves_from_local_log() {
    with_follower(async |node| {
        node.hear_from_leader(1, 5).await;
        let change = node.request_change(DesiredMembership::of_voters([1, 2]), HOUR);
        node.append(1, 5, LogPosition::ZERO, vec![configuration(&[1, 2])]).await;
        assert_eq!(change.await, Outcome::Success);
    });
}

/// A leader that transfers its leadership begins no change, and sends it back when the next leader is known.
#[test]
fn change_returned_by_old_leader_goes_to_next() {
    with_follower(async |node| {
        node.hear_from_leader(1, 5).await;
        let change = node.ask(ForwardKind::Membership, HOUR);
        let (_, forward) = node.forward().await;
        node.append(3, 6, LogPosition::ZERO, vec![Payload::Noop]).await;
        node.answer(1, &forward, Err(ForwardError::NotLeader { leader: Some(3.into()) })).await;
        node.wait(TIMEOUT / 10).await;
        assert_eq!(kinds(&node.take_forwards().await), [(3, ForwardKind::Membership)]);
        drop(change);
    });
}

/// Sending the transfer to the next leader, too, would move the leadership once more.
#[test]
fn unanswered_transfer_ends_with_next_leader() {
    for answer in [None, Some(ForwardError::Forgotten)] {
        with_follower(async |node| {
            node.hear_from_leader(1, 5).await;
            let transfers = [None, Some(3)].map(|to| node.transfer(to, HOUR));
            for (_, forward) in node.take_forwards().await {
                if let Some(error) = answer {
                    node.answer(1, &forward, Err(error)).await;
                }
            }
            node.lose_leader(6).await;
            node.wait(TIMEOUT * 3).await;
            node.hear_from_leader(3, 7).await;
            assert_eq!(node.take_forwards().await, []);
            for transfer in transfers {
                assert_eq!(transfer.await, Outcome::Success);
            }
        });
    }
}

#[test]
fn only_reads_are_resent_on_broken_connection() {
    with_follower(async |node| {
        node.hear_from_leader(1, 5).await;
        let asked = KINDS.map(|kind| node.ask(kind, HOUR));
        assert_eq!(node.take_forwards().await.len(), KINDS.len());
        let inbound = node.wire.peers().inbound.clone().expect("it was started");
        inbound.unreachable(1.into());
        node.wait(TIMEOUT / 10).await;
        assert_eq!(kinds(&node.take_forwards().await), [(1, ForwardKind::ReadIndex)]);
        drop(asked);
    });
}

#[test]
fn every_caller_is_answered_when_the_node_stops() {
    for (has_leader, expected) in [(false, Outcome::Stopped), (true, Outcome::NoAnswer)] {
        with_follower(async |node| {
            if has_leader {
                node.hear_from_leader(1, 5).await;
            }
            let asked = [ForwardKind::Write, ForwardKind::Membership].map(|kind| node.ask(kind, HOUR));
            node.wait(TIMEOUT / 10).await;
            node.raft.shutdown().await;
            for answer in asked {
                assert_eq!(answer.await, expected);
            }
        });
    }
}
