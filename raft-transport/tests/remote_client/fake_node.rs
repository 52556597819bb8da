//! A scripted node. It sends what the test wants, in the format of docs/internals/WIRE.md.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use bytes::Bytes;
use raft_actor::NodeId;
use raft_actor::consensus::GroupId;
use raft_actor::envelope::{Body, Envelope, Forward, ForwardError, ForwardReply, codec};
use raft_actor::internal::frame::{Frame, FrameWriter};
use raft_actor::transport::{ClusterIncarnationId, DirectoryId, Hello};
use serde::{Deserialize, Serialize};

/// How long a test waits for an expected event. Only a failing test waits that long.
const WAIT_MAX: Duration = Duration::from_secs(20);

const WELCOME: u8 = 2;
const CLIENT_GREETING: u8 = 4;

/// The tests define this message themselves, so that they fail if the wire format changes.
#[derive(Debug, Deserialize)]
struct ClientGreeting {
    magic: String,
    version_min: u8,
    version_max: u8,
    cluster: String,
}

#[derive(Debug, Serialize)]
struct ClientWelcome {
    version: u8,
    hello: Hello,
    members: BTreeMap<NodeId, String>,
}

pub(crate) struct FakeNode {
    id: u64,
    listener: TcpListener,
}

impl FakeNode {
    pub(crate) fn new(id: u64) -> Self {
        Self { id, listener: TcpListener::bind("127.0.0.1:0").unwrap() }
    }

    pub(crate) fn address(&self) -> String {
        self.listener.local_addr().unwrap().to_string()
    }

    /// Waits for a client, and accepts it.
    pub(crate) fn admit(&self) -> ClientConnection {
        self.admit_with_members(&[])
    }

    /// Accepts a client, and sends it the addresses of these nodes.
    pub(crate) fn admit_with_members(&self, others: &[&Self]) -> ClientConnection {
        let (stream, _) = self.listener.accept().unwrap();
        stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
        let mut line = ClientConnection { node: self.id, group: GroupId::from(1), stream };
        let bytes = line.read_frame().expect("a greeting");
        let frame = Frame::parse(&bytes, 0).unwrap();
        assert_eq!(frame.kind, CLIENT_GREETING);
        let greeting: ClientGreeting = frame.header().unwrap();
        let said = (greeting.magic.as_str(), greeting.version_min, greeting.version_max, greeting.cluster.as_str());
        assert_eq!(said, ("raft-actor", 1, 1, "sum"));
        let hello = Hello {
            node: NodeId::from(self.id),
            cluster: "sum".to_owned(),
            incarnation: ClusterIncarnationId(7),
            directory: DirectoryId(self.id),
            address: self.address(),
        };
        let members = others.iter().map(|other| (NodeId::from(other.id), other.address())).collect();
        let mut out = Vec::new();
        let welcome = ClientWelcome { version: 1, hello, members };
        FrameWriter::begin(&mut out, 0, WELCOME, &welcome, 4096).finish().unwrap();
        line.stream.write_all(&out).unwrap();
        line
    }
}

/// A connection of a client.
pub(crate) struct ClientConnection {
    node: u64,
    /// The group of the last request.
    pub(crate) group: GroupId,
    stream: TcpStream,
}

impl ClientConnection {
    /// Reads a frame. Returns `None` if the client has closed the connection.
    fn read_frame(&mut self) -> Option<Vec<u8>> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut frame).ok()?;
        Some(frame)
    }

    /// Reads the next request of the client.
    pub(crate) fn next_request(&mut self) -> Forward {
        let bytes = self.read_frame().expect("the client sends a request");
        let envelope = codec::decode(&bytes).unwrap();
        self.group = envelope.group;
        match envelope.body {
            Body::Forward(forward) => forward,
            other => panic!("no request: {other:?}"),
        }
    }

    /// Gives the same answer to all requests in the message.
    pub(crate) fn answer_all(&mut self, forward: &Forward, outcome: Result<u64, ForwardError>) {
        let outcome = outcome.map(|mut sum| raft_actor::internal::remote::encode_answer(&mut sum).unwrap());
        self.answer_with(forward, vec![outcome; forward.requests.len()]);
    }

    /// Reads the next request of the client, gives it this answer, and returns it.
    pub(crate) fn answer_next(&mut self, outcome: Result<u64, ForwardError>) -> Forward {
        let forward = self.next_request();
        self.answer_all(&forward, outcome);
        forward
    }

    pub(crate) fn answer_with(&mut self, forward: &Forward, outcomes: Vec<Result<Bytes, ForwardError>>) {
        let body = Body::ForwardReply(ForwardReply { id: forward.id, first: 0, outcomes });
        let from = NodeId::from(self.node);
        let to = NodeId::from(0);
        let mut out = Vec::new();
        codec::encode(&Envelope { from, to, group: self.group, body }, u32::MAX, &mut out).unwrap();
        self.stream.write_all(&out).unwrap();
    }

    /// Waits until the client closes the connection.
    pub(crate) fn wait_closed(mut self) {
        assert!(self.read_frame().is_none(), "the client stays");
    }
}

/// Returns the header of a command in a session according to docs/internals/DISK_FORMAT.md: flags, sequence number, acknowledged
/// number, client.
pub(crate) fn session_header(command: &[u8]) -> (u8, u64, u64, String) {
    assert_eq!(command[0], 1, "a command of a session");
    let number = |at: usize| u64::from_le_bytes(command[at..at + 8].try_into().unwrap());
    let length = usize::from(command[30]);
    (command[13], number(14), number(22), String::from_utf8(command[31..31 + length].to_vec()).unwrap())
}

/// Starts a node that runs its script when it has admitted a client. Returns its address.
pub(crate) fn spawn_scripted_node<T: Send + 'static>(
    script: fn(&FakeNode, ClientConnection) -> T,
) -> (String, JoinHandle<T>) {
    let node = FakeNode::new(1);
    (node.address(), thread::spawn(move || script(&node, node.admit())))
}
