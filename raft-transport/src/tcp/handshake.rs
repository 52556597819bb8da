//! The handshake at the beginning of a connection.
//!
//! The host that opened the connection sends a [`Greeting`]. The other end answers with [`Welcome`], or with
//! [`HandshakeRefusal`] and closes the connection. All three are frames of version 0, whose layout never changes, so that builds
//! of any age can tell each other why they are incompatible. Their headers may get new fields. A client sends a
//! [`ClientGreeting`] instead of the Greeting.

use std::collections::BTreeMap;
use std::io;

use raft_actor::NodeId;
use raft_actor::envelope::codec::{VERSION, VERSION_MIN};
use raft_actor::internal::frame::{Frame, FrameError, FrameWriter, LENGTH_BYTES};
use raft_actor::transport::{Hello, MembershipClaims, Refusal};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::stream::Stream;

/// The frame version of the handshake. The following frames have their own version.
const HANDSHAKE_VERSION: u8 = 0;
/// Maximum size of a frame in the handshake.
pub(super) const HANDSHAKE_BYTES_MAX: u32 = 4096;
/// The first byte of a connection that begins with TLS. A frame of this handshake begins with a length of at most 4 096,
/// whose first byte is 0.
const TLS_HANDSHAKE: u8 = 0x16;
/// Distinguishes this protocol from others with similar frames.
const MAGIC: &str = "raft-actor";

const GREETING: u8 = 1;
const WELCOME: u8 = 2;
const REFUSED: u8 = 3;
const CLIENT_GREETING: u8 = 4;

/// Maximum size of the addresses that are sent to a client.
const MEMBERS_BYTES_MAX: usize = 2048;

/// The connections between two hosts. Each has its own queue, and its own limit for bytes that the receiver has not
/// processed yet. So neither entries nor snapshots delay a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum ConnectionKind {
    /// Raft messages of all groups, and forwarded requests.
    Raft,
    /// Snapshots.
    Bulk,
    /// Heartbeats, votes and replies. It is opened only to a peer that has offered it.
    Urgent,
}

/// Sent by the host that opened the connection.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Greeting {
    magic: String,
    version_min: u8,
    version_max: u8,
    /// Which messages the connection will carry.
    pub(super) lane: ConnectionKind,
    /// The node that the sender wants to connect to.
    pub(super) to: NodeId,
    /// The identity of the host that opened the connection.
    pub(super) hello: Hello,
    /// The port on which the sender listens, on all interfaces of its machine. Set only if the sender does not know its
    /// own address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) port: Option<u16>,
    /// Proof of the sender's membership, in case the receiver's log is older than the sender's.
    #[serde(default, skip_serializing_if = "MembershipClaims::is_empty")]
    pub(super) credentials: MembershipClaims,
    /// Whether the sender asks for receipts on this connection.
    #[serde(default)]
    pub(super) receipts: bool,
}

/// Sent by a client that opened the connection.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ClientGreeting {
    magic: String,
    version_min: u8,
    version_max: u8,
    /// The name of the cluster that the client wants to use.
    pub(crate) cluster: String,
}

/// Whether a host or a client has opened a new connection, as its first message shows.
pub(super) enum HostOrClientGreeting {
    /// Another host has opened the connection, and has sent this greeting.
    Peer(Box<Greeting>),
    /// A client has opened the connection, and has sent this greeting.
    Client(ClientGreeting),
}

/// The part of a [`Greeting`] that exists in every version.
#[derive(Deserialize)]
struct GreetingVersions {
    magic: String,
    version_min: u8,
    version_max: u8,
}

/// Sent by the host that accepts the connection. Messages may follow.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Welcome {
    /// The version of all following frames.
    version: u8,
    pub(super) hello: Hello,
    /// Whether the sender accepts a connection for urgent messages.
    #[serde(default)]
    pub(super) urgent_lane: bool,
    /// Whether the sender will send receipts on this connection.
    #[serde(default)]
    pub(super) receipts: bool,
}

/// Sent to a client by the host that accepts its connection.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ClientWelcome {
    /// The version of all following frames.
    version: u8,
    /// The identity of the host that accepts the client.
    pub(crate) hello: Hello,
    /// The addresses of the other members, as far as the sender knows them and they fit.
    #[serde(default)]
    pub(crate) members: BTreeMap<NodeId, String>,
}

/// Sent by the host that refuses the connection.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct HandshakeRefusal {
    refusal: Refusal,
    /// The refusal as text, for a build that does not know its type.
    text: String,
}

/// The part of [`HandshakeRefusal`] that exists in every version.
#[derive(Deserialize)]
struct RefusalText {
    text: String,
}

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    #[error("{bytes} bytes are too many for a handshake")]
    TooLong { bytes: u32 },
    #[error("the other side speaks TLS")]
    Tls,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("a frame of kind {kind} does not belong to a handshake")]
    Kind { kind: u8 },
    #[error("malformed: {0}")]
    Header(String),
    #[error("this is not the protocol of raft-actor")]
    Magic,
    #[error("no common protocol version")]
    Version,
    #[error("node {found} answered")]
    WrongNode { found: NodeId },
    #[error("{0}")]
    Refused(Refusal),
    #[error("refused by a newer build: {0}")]
    RefusedInWords(String),
}

/// Returns whether a connection that begins with this byte begins with TLS.
pub(super) fn is_tls(first: u8) -> bool {
    first == TLS_HANDSHAKE
}

impl Greeting {
    pub(super) fn new(hello: Hello, to: NodeId, lane: ConnectionKind) -> Self {
        let magic = MAGIC.to_owned();
        let port = None;
        let credentials = MembershipClaims::default();
        let receipts = lane != ConnectionKind::Urgent;
        Self { magic, version_min: VERSION_MIN, version_max: VERSION, lane, to, hello, port, credentials, receipts }
    }
}

impl ClientGreeting {
    fn new(cluster: &str) -> Self {
        let cluster = cluster.to_owned();
        Self { magic: MAGIC.to_owned(), version_min: VERSION_MIN, version_max: VERSION, cluster }
    }
}

impl HostOrClientGreeting {
    /// Reads the first message of a new connection.
    pub(super) async fn read(stream: &mut Stream) -> Result<Self, HandshakeError> {
        let bytes = read_frame(stream).await?;
        Self::decode(&Frame::parse(&bytes, HANDSHAKE_VERSION)?)
    }

    fn decode(frame: &Frame<'_>) -> Result<Self, HandshakeError> {
        if frame.kind != GREETING && frame.kind != CLIENT_GREETING {
            return Err(HandshakeError::Kind { kind: frame.kind });
        }
        let versions: GreetingVersions = decode_header(frame)?;
        if versions.magic != MAGIC {
            return Err(HandshakeError::Magic);
        }
        // Check the version before reading the rest, because another version may have fields that this build cannot
        // decode.
        common_version(versions.version_min, versions.version_max).ok_or(HandshakeError::Version)?;
        if frame.kind == CLIENT_GREETING {
            Ok(Self::Client(decode_header(frame)?))
        } else {
            Ok(Self::Peer(decode_header(frame)?))
        }
    }
}

/// Introduces this host. Returns the answer of the peer that has accepted it.
pub(super) async fn greet(stream: &mut Stream, greeting: &Greeting) -> Result<Welcome, HandshakeError> {
    write_frame(stream, GREETING, greeting).await?;
    let welcome: Welcome = read_welcome(stream).await?;
    common_version(welcome.version, welcome.version).ok_or(HandshakeError::Version)?;
    if welcome.hello.node != greeting.to {
        return Err(HandshakeError::WrongNode { found: welcome.hello.node });
    }
    Ok(welcome)
}

/// Introduces a client of `cluster`. Returns the answer of the node that has accepted it.
pub(crate) async fn greet_as_client(stream: &mut Stream, cluster: &str) -> Result<ClientWelcome, HandshakeError> {
    write_frame(stream, CLIENT_GREETING, &ClientGreeting::new(cluster)).await?;
    let welcome: ClientWelcome = read_welcome(stream).await?;
    common_version(welcome.version, welcome.version).ok_or(HandshakeError::Version)?;
    Ok(welcome)
}

/// Reads a Welcome for a host or a client.
async fn read_welcome<W: serde::de::DeserializeOwned>(stream: &mut Stream) -> Result<W, HandshakeError> {
    let bytes = read_frame(stream).await?;
    decode_welcome(&Frame::parse(&bytes, HANDSHAKE_VERSION)?)
}

fn decode_welcome<W: serde::de::DeserializeOwned>(frame: &Frame<'_>) -> Result<W, HandshakeError> {
    match frame.kind {
        WELCOME => decode_header(frame),
        REFUSED => Err(match decode_header::<HandshakeRefusal>(frame) {
            Ok(refused) => HandshakeError::Refused(refused.refusal),
            Err(_) => HandshakeError::RefusedInWords(decode_header::<RefusalText>(frame)?.text),
        }),
        kind => Err(HandshakeError::Kind { kind }),
    }
}

/// Accepts a host.
pub(super) async fn send_welcome(stream: &mut Stream, hello: &Hello, receipts: bool) -> Result<(), HandshakeError> {
    // There is only one version so far. With more versions, `common_version` chooses one.
    write_frame(stream, WELCOME, &Welcome { version: VERSION, hello: hello.clone(), urgent_lane: true, receipts }).await
}

/// Accepts a client, and sends it as many addresses of the other members as fit. Returns those.
pub(super) async fn send_client_welcome(
    stream: &mut Stream,
    hello: &Hello,
    members: impl Iterator<Item = (NodeId, String)>,
) -> Result<BTreeMap<NodeId, String>, HandshakeError> {
    let mut bytes = 0;
    let fit = members.take_while(|(_, address)| {
        bytes += address.len() + size_of::<NodeId>();
        bytes <= MEMBERS_BYTES_MAX
    });
    let mut welcome = ClientWelcome { version: VERSION, hello: hello.clone(), members: BTreeMap::new() };
    welcome.members.extend(fit);
    write_frame(stream, WELCOME, &welcome).await?;
    Ok(welcome.members)
}

/// Sends the reason of a refusal. The caller closes the connection.
pub(super) async fn send_refusal(stream: &mut Stream, refusal: &Refusal) -> Result<(), HandshakeError> {
    let text = refusal.to_string();
    write_frame(stream, REFUSED, &HandshakeRefusal { refusal: refusal.clone(), text }).await?;
    Ok(stream.shutdown().await?)
}

/// Returns the newest version that both sides support.
fn common_version(min: u8, max: u8) -> Option<u8> {
    let version = max.min(VERSION);
    (version >= min && version >= VERSION_MIN).then_some(version)
}

/// Returns whether `hello` fits into a frame of the handshake.
pub(super) fn hello_fits_frame(hello: &Hello) -> bool {
    let greeting = Greeting::new(hello.clone(), hello.node, ConnectionKind::Raft);
    FrameWriter::begin(&mut Vec::new(), HANDSHAKE_VERSION, GREETING, &greeting, HANDSHAKE_BYTES_MAX).finish().is_ok()
}

fn decode_header<H: serde::de::DeserializeOwned>(frame: &Frame<'_>) -> Result<H, HandshakeError> {
    frame.header().map_err(|error| HandshakeError::Header(error.to_string()))
}

async fn write_frame<H: Serialize>(stream: &mut Stream, kind: u8, header: &H) -> Result<(), HandshakeError> {
    let mut out = Vec::new();
    FrameWriter::begin(&mut out, HANDSHAKE_VERSION, kind, header, HANDSHAKE_BYTES_MAX)
        .finish()
        .map_err(|too_large| HandshakeError::TooLong { bytes: u32::try_from(too_large.bytes).unwrap_or(u32::MAX) })?;
    stream.write_all(&out).await?;
    Ok(stream.flush().await?)
}

async fn read_frame(stream: &mut Stream) -> Result<Vec<u8>, HandshakeError> {
    let mut length = [0; LENGTH_BYTES];
    stream.read_exact(&mut length).await?;
    if is_tls(length[0]) {
        return Err(HandshakeError::Tls);
    }
    let bytes = u32::from_be_bytes(length);
    if bytes > HANDSHAKE_BYTES_MAX {
        return Err(HandshakeError::TooLong { bytes });
    }
    let mut frame = vec![0; usize::try_from(bytes).expect("a handshake's length fits into a usize")];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

#[cfg(test)]
mod tests {
    use raft_actor::transport::{ClusterIncarnationId, DirectoryId};

    use super::*;

    /// Returns the kind of a message, followed by its header.
    fn encoded<H: Serialize>(kind: u8, header: &H) -> Vec<u8> {
        let mut out = Vec::new();
        FrameWriter::begin(&mut out, HANDSHAKE_VERSION, kind, header, u32::MAX).finish().unwrap();
        let frame = Frame::parse(&out[LENGTH_BYTES..], HANDSHAKE_VERSION).unwrap();
        [&[kind][..], frame.header].concat()
    }

    fn encoded_refusal(refusal: Refusal) -> Vec<u8> {
        encoded(REFUSED, &HandshakeRefusal { refusal, text: "no".to_owned() })
    }

    /// Decodes a message of any kind, and encodes it again. Returns `None` if it is malformed.
    fn reencoded(bytes: &[u8]) -> Option<Vec<u8>> {
        let (&kind, header) = bytes.split_first()?;
        let frame = Frame { kind, header, payload: &[] };
        match (HostOrClientGreeting::decode(&frame), decode_welcome::<ClientWelcome>(&frame)) {
            (Ok(HostOrClientGreeting::Peer(greeting)), _) => Some(encoded(GREETING, &greeting)),
            (Ok(HostOrClientGreeting::Client(greeting)), _) => Some(encoded(CLIENT_GREETING, &greeting)),
            (Err(_), Ok(welcome)) => Some(encoded(WELCOME, &welcome)),
            (Err(_), Err(HandshakeError::Refused(refusal))) => Some(encoded_refusal(refusal)),
            (Err(_), Err(_)) => None,
        }
    }

    #[test]
    fn mutated_handshakes_are_refused_or_round_trip() {
        let hello = Hello {
            node: NodeId::new(1),
            cluster: "shop".to_owned(),
            incarnation: ClusterIncarnationId(u64::MAX),
            directory: DirectoryId(1 << 40),
            address: "host-1:7101".to_owned(),
        };
        let mut greeting = Greeting::new(hello.clone(), NodeId::new(2), ConnectionKind::Bulk);
        greeting.credentials.labels.insert("zone".to_owned(), "north".to_owned());
        let members = BTreeMap::from([(NodeId::new(2), "host-2:7101".to_owned())]);
        let samples = [
            encoded(GREETING, &greeting),
            encoded(CLIENT_GREETING, &ClientGreeting::new("shop")),
            encoded(WELCOME, &ClientWelcome { version: VERSION, hello, members }),
            encoded_refusal(Refusal::Cluster { ours: "bank".to_owned() }),
        ];
        let mut accepted = 0;
        for bytes in crate::fuzz::mutations(&samples.each_ref().map(Vec::as_slice)) {
            let Some(again) = reencoded(&bytes) else { continue };
            assert_eq!(reencoded(&again).as_ref(), Some(&again));
            accepted += 1;
        }
        assert!(accepted > 0);
    }
}
