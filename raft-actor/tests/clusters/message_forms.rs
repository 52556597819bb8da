//! The forms of the messages between hosts, in virtual time.
#![expect(clippy::disallowed_methods, reason = "the time of these tests is virtual")]

use std::io;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use raft_actor::consensus::{Message, PreVoteReply};
use raft_actor::envelope::{Body, Envelope, Forward, ForwardError, ForwardKind, ForwardReply};
use raft_actor::internal::ExtensionListener;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::{FlowControlCredit, Hello, Inbound, LocalNetwork, LocalTransport, Outbound, Transport};
use raft_actor::{NodeId, Placement, RaftHandle, RaftHost, WriteError};
use tokio::sync::mpsc;

const CARRIER_ID: u64 = u64::MAX - 5;

struct TestTransport {
    local: LocalTransport,
    inbound: Arc<OnceLock<Arc<dyn Inbound>>>,
}

impl Transport for TestTransport {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let inbound = self.inbound.get_or_init(|| inbound);
        Box::new(self.local).start(hello, Arc::clone(inbound))
    }

    fn address(&self) -> String {
        self.local.address()
    }
}

struct Node {
    id: NodeId,
    host: RaftHost,
    raft: RaftHandle<Counter>,
    inbound: Arc<OnceLock<Arc<dyn Inbound>>>,
}

/// Runs a test with three nodes, of which the first one leads.
fn with_nodes(test: impl AsyncFnOnce(&[Node])) {
    let paused = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    actix_rt::System::with_tokio_rt(|| paused().expect("a runtime")).block_on(async {
        let network = LocalNetwork::default();
        let mut nodes = Vec::new();
        for id in 1..=3_u64 {
            let inbound = Arc::default();
            let transport = TestTransport { local: network.transport(id), inbound: Arc::clone(&inbound) };
            let host =
                RaftHost::builder().node(id).in_memory().transport(transport).placement(Placement::current_thread());
            let host = host.peers((1..=3_u64).map(|peer| (peer, format!("local:{peer}")))).found_if_empty();
            let (host, raft) = host.start_host_with(Counter::default()).await.expect("it starts");
            nodes.push(Node { id: id.into(), host, raft, inbound });
        }
        nodes[0].raft.write(1).await.expect("a leader is elected");
        nodes[0].raft.admin().transfer_leadership(Some(nodes[0].id)).await.expect("node 1 leads");
        tokio::time::sleep(Duration::from_secs(1)).await;
        test(&nodes).await;
    });
}

/// Delivers a message from both followers. Returns whether the leader then refuses a write for lack of space.
async fn is_full_after(nodes: &[Node], body: Body) -> bool {
    for follower in &nodes[1..] {
        let envelope = Envelope { from: follower.id, to: nodes[0].id, group: 1.into(), body: body.clone() };
        nodes[0].inbound.get().expect("it has started").deliver(envelope, FlowControlCredit::none());
    }
    tokio::time::sleep(Duration::from_millis(1)).await;
    matches!(nodes[0].raft.write(1).await, Err(WriteError::DiskFull { .. }))
}

fn denial(nodes: &[Node]) -> Body {
    Body::Raft(Message::PreVoteReply(PreVoteReply { term: nodes[0].raft.status().term, granted: false }))
}

#[test]
fn only_a_notice_means_a_full_disk() {
    with_nodes(async |nodes| {
        for _ in 0..3 {
            assert!(!is_full_after(nodes, denial(nodes)).await);
        }
        let term = u8::try_from(nodes[0].raft.status().term.get()).expect("an early term");
        let notice = [&b"\x81\xaeFollowerNotice\x82\xa4term"[..], &[term], b"\xa6notice\xa8DiskFull"].concat();
        let carrier = ForwardReply { id: CARRIER_ID, first: 0, outcomes: vec![Ok(notice.into())] };
        assert!(is_full_after(nodes, Body::ForwardReply(carrier)).await);
    });
}

struct Replies(mpsc::Sender<ForwardReply>);

impl ExtensionListener for Replies {
    fn on_reply(&self, _: NodeId, reply: ForwardReply) {
        self.0.try_send(reply).expect("there is one reply");
    }

    fn on_loss(&self, _: NodeId) {}
}

#[test]
fn questions_and_calls_are_answered() {
    with_nodes(async |nodes| {
        nodes[1].raft.admin().can_stop(nodes[0].id).await.expect("two voters remain");

        let (sender, mut replies) = mpsc::channel(1);
        let listener = Arc::new(Replies(sender));
        let caller = nodes[0].host.extend(listener.clone()).await.expect("it runs");
        let _callee = nodes[1].host.extend(listener).await.expect("it runs");
        let requests = vec![Bytes::new(); 2];
        caller.send(
            nodes[1].id,
            1.into(),
            Forward { id: 7, timeout_ms: 100, kind: ForwardKind::Read, term: None, requests },
        );
        let outcomes = vec![Err(ForwardError::NotLeader { leader: Some(nodes[0].id) }); 2];
        let reply = tokio::time::timeout(Duration::from_secs(1), replies.recv()).await;
        assert_eq!(reply, Ok(Some(ForwardReply { id: 7, first: 0, outcomes })));
    });
}

/// 0.1.6 sends this form to a host that has not connected to it yet.
#[test]
fn call_in_the_released_form_is_answered() {
    with_nodes(async |nodes| {
        let (sender, mut replies) = mpsc::channel(1);
        let listener = Arc::new(Replies(sender));
        let _caller = nodes[0].host.extend(listener.clone()).await.expect("it runs");
        let _callee = nodes[1].host.extend(listener).await.expect("it runs");
        let forward =
            Forward { id: 7, timeout_ms: 100, kind: ForwardKind::Read, term: None, requests: vec![Bytes::new()] };
        let group = (1 << 63 | 1_u64).into();
        let envelope = Envelope { from: nodes[0].id, to: nodes[1].id, group, body: Body::Forward(forward) };
        nodes[1].inbound.get().expect("it has started").deliver(envelope, FlowControlCredit::none());
        let outcomes = vec![Err(ForwardError::NotLeader { leader: Some(nodes[0].id) })];
        let reply = tokio::time::timeout(Duration::from_secs(1), replies.recv()).await;
        assert_eq!(reply, Ok(Some(ForwardReply { id: 7, first: 0, outcomes })));
    });
}
