//! Encodes an [`Envelope`] as bytes, and decodes it.
//!
//! Every message is one frame. The frame holds the message's kind. The header holds the small fields, in MessagePack
//! with named fields, so that an older build can skip fields that it does not know. Entries, requests and snapshot
//! chunks follow the header as raw bytes, because passing a 256-byte command through serde would take more time than
//! all other steps of sending it.
//!
//! Received bytes are never trusted. Decoding never panics, allocates memory in proportion to the bytes that really
//! arrived, and returns a [`DecodeError`] for anything malformed.
//!
//! **Memory.** A received frame lies in the read buffer of its connection, next to other frames. Decoding copies the
//! payload of a frame *once*, into one allocation of exactly its size, which all entries of the batch share. An entry
//! that stays in the log for an hour therefore keeps its own batch in memory (as it always does, see
//! [`Entries`](raft_actor_core::Entries)), but never a read buffer. One copy of 16 KiB costs less than 64 small ones.

use raft_actor_core::{AppendEntries, GroupId, LogIndex, LogPosition, Message, NodeId, RepairTarget, Round, Term};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Body, Envelope, Forward, ForwardKind, ForwardReply};

mod entries;
mod forward;
pub(crate) mod frame;
mod payload;
mod snapshot;

use frame::{Frame, FrameError, FrameWriter, TooLarge};
use payload::PayloadReader;

/// The newest version of the message format that this build speaks.
pub const VERSION: u8 = 1;
/// The oldest version of the message format that this build speaks.
pub const VERSION_MIN: u8 = 1;

/// Maximum number of entries, requests or answers in one message. It bounds how much memory a message of many tiny
/// items can make the receiver allocate.
///
/// A batch within any sensible byte budget stays far below it, because the budget counts each entry as at least 24
/// bytes.
pub const ITEMS_MAX: u32 = 1 << 20;

/// Maximum number of requests or answers in a received message. An empty request takes one byte on the wire, and more
/// than a hundred until it is answered. Nodes send at most 16 384 in a message, and remote clients 4 096.
const REQUESTS_MAX: u32 = 1 << 16;

/// Maximum size of a received header, and of an error among the answers. A decoded list, or the text of a decoding
/// error, takes up to eight times its bytes. The largest header that is sent, that of a [`Pulse`], has less than 1 KiB.
const HEADER_BYTES_MAX: usize = 16 << 10;

/// Maximum size of the encoded configurations that are taken from one message. Decoded, small ones take more than
/// twenty times as much.
pub(crate) const CONFIGURATION_BYTES_MAX: usize = 2 << 20;

/// The kind of message in a frame. The numbers are part of the wire format: never reuse one. Those below 16 belong to
/// the handshake of a transport.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum MessageKind {
    PreVote = 16,
    PreVoteReply = 17,
    RequestVote = 18,
    RequestVoteReply = 19,
    AppendEntries = 20,
    AppendEntriesReply = 21,
    TimeoutNow = 22,
    Forward = 32,
    ForwardReply = 33,
    SnapshotChunk = 48,
    SnapshotReply = 49,
    Pulse = 64,
}

impl MessageKind {
    const ALL: [Self; 12] = [
        Self::PreVote,
        Self::PreVoteReply,
        Self::RequestVote,
        Self::RequestVoteReply,
        Self::AppendEntries,
        Self::AppendEntriesReply,
        Self::TimeoutNow,
        Self::Forward,
        Self::ForwardReply,
        Self::SnapshotChunk,
        Self::SnapshotReply,
        Self::Pulse,
    ];

    const fn byte(self) -> u8 {
        self as u8
    }

    fn from_byte(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.byte() == byte)
    }
}

/// Why an envelope cannot be encoded: its sender made it too large or malformed. Nothing was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The frame would exceed the size limit.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// The message has more than [`ITEMS_MAX`] entries, requests or answers.
    #[error("a message holds at most {ITEMS_MAX} items, not {count}")]
    TooMany {
        /// The number of items in the message.
        count: usize,
    },
    /// The entries have a gap, or a term that is lower than the one before.
    #[error("entry {found} does not follow {previous}")]
    NotConsecutive {
        /// The entry before the gap.
        previous: LogPosition,
        /// The entry that does not follow it.
        found: LogPosition,
    },
    /// An InstallSnapshot is never sent. A snapshot travels in chunks, and its receiver creates this message from them.
    #[error("an InstallSnapshot is made by its receiver and never sent")]
    NotForTheWire,
}

/// Why received bytes are not a message.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The frame itself is broken, so the rest of the stream cannot be trusted.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The frame is intact, but this build does not know its kind.
    #[error("unknown message kind {kind}")]
    UnknownKind {
        /// The byte in the frame that names the unknown kind of message.
        kind: u8,
    },
    /// The frame is intact, but its header does not fit its kind.
    #[error("malformed header: {0}")]
    Header(#[from] rmp_serde::decode::Error),
    /// The frame is intact, but its payload does not fit its header.
    #[error("malformed payload: {0}")]
    Payload(&'static str),
}

/// The header of every message. The type of `body` depends on the message's kind.
#[derive(Debug, Serialize, Deserialize)]
struct MessageHeader<M> {
    from: NodeId,
    to: NodeId,
    group: GroupId,
    body: M,
}

/// The header of an [`AppendEntries`]. The entries are the payload.
#[derive(Debug, Serialize, Deserialize)]
struct AppendEntriesHeader {
    term: Term,
    prev: LogPosition,
    commit: LogIndex,
    round: Round,
    count: u32,
    #[serde(default)]
    rest: bool,
    #[serde(default)]
    repair: Option<RepairTarget>,
}

/// The header of a [`Forward`]. The requests are the payload.
#[derive(Debug, Serialize, Deserialize)]
struct ForwardHeader {
    id: u64,
    timeout_ms: u32,
    kind: ForwardKind,
    #[serde(default)]
    term: Option<Term>,
    count: u32,
}

/// The header of a [`ForwardReply`]. The outcomes are the payload.
#[derive(Debug, Serialize, Deserialize)]
struct ForwardReplyHeader {
    id: u64,
    first: u32,
    count: u32,
}

/// Appends `envelope` to `out` as one frame of at most `frame_bytes_max` bytes, not counting its length field.
///
/// # Errors
/// If the frame would be too large, or if the entries are not consecutive. `out` is then unchanged.
pub fn encode(envelope: &Envelope, frame_bytes_max: u32, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let writer = MessageWriter { envelope, frame_bytes_max, out };
    match &envelope.body {
        Body::Raft(Message::PreVote(message)) => writer.write(MessageKind::PreVote, message),
        Body::Raft(Message::PreVoteReply(message)) => writer.write(MessageKind::PreVoteReply, message),
        Body::Raft(Message::RequestVote(message)) => writer.write(MessageKind::RequestVote, message),
        Body::Raft(Message::RequestVoteReply(message)) => writer.write(MessageKind::RequestVoteReply, message),
        Body::Raft(Message::AppendEntries(message)) => writer.write_append_entries(message),
        Body::Raft(Message::AppendEntriesReply(message)) => writer.write(MessageKind::AppendEntriesReply, message),
        Body::Raft(Message::InstallSnapshot(_)) => Err(EncodeError::NotForTheWire),
        Body::Raft(Message::TimeoutNow(message)) => writer.write(MessageKind::TimeoutNow, message),
        Body::Forward(message) => writer.write_forward(message),
        Body::ForwardReply(message) => writer.write_forward_reply(message),
        Body::SnapshotChunk(message) => {
            let (header, bytes) = snapshot::split_chunk(message);
            let mut frame = writer.begin(MessageKind::SnapshotChunk, header);
            frame.reserve(bytes.len())?;
            frame.payload().extend_from_slice(bytes);
            Ok(frame.finish()?)
        }
        Body::SnapshotReply(message) => writer.write(MessageKind::SnapshotReply, message),
        Body::Pulse(message) => writer.write(MessageKind::Pulse, message),
    }
}

struct MessageWriter<'a> {
    envelope: &'a Envelope,
    frame_bytes_max: u32,
    out: &'a mut Vec<u8>,
}

impl<'a> MessageWriter<'a> {
    fn begin<M: Serialize>(self, kind: MessageKind, body: M) -> FrameWriter<'a> {
        let Envelope { from, to, group, .. } = *self.envelope;
        let header = MessageHeader { from, to, group, body };
        FrameWriter::begin(self.out, VERSION, kind.byte(), &header, self.frame_bytes_max)
    }

    fn write<M: Serialize>(self, kind: MessageKind, message: &M) -> Result<(), EncodeError> {
        Ok(self.begin(kind, message).finish()?)
    }

    fn write_append_entries(self, message: &AppendEntries) -> Result<(), EncodeError> {
        let AppendEntries { term, prev, ref entries, commit, round, rest, repair } = *message;
        let count = checked_item_count(entries.len())?;
        let header = AppendEntriesHeader { term, prev, commit, round, count, rest, repair };
        let mut frame = self.begin(MessageKind::AppendEntries, header);
        entries::write(prev, entries, &mut frame)?;
        Ok(frame.finish()?)
    }

    fn write_forward(self, message: &Forward) -> Result<(), EncodeError> {
        let Forward { id, timeout_ms, kind, term, ref requests } = *message;
        let count = checked_item_count(requests.len())?;
        let mut frame = self.begin(MessageKind::Forward, ForwardHeader { id, timeout_ms, kind, term, count });
        forward::write_requests(requests, &mut frame)?;
        Ok(frame.finish()?)
    }

    fn write_forward_reply(self, message: &ForwardReply) -> Result<(), EncodeError> {
        let ForwardReply { id, first, ref outcomes } = *message;
        let count = checked_item_count(outcomes.len())?;
        let mut frame = self.begin(MessageKind::ForwardReply, ForwardReplyHeader { id, first, count });
        forward::write_outcomes(outcomes, &mut frame)?;
        Ok(frame.finish()?)
    }
}

fn checked_item_count(count: usize) -> Result<u32, EncodeError> {
    u32::try_from(count).ok().filter(|count| *count <= ITEMS_MAX).ok_or(EncodeError::TooMany { count })
}

/// Decodes a message from `bytes`, a frame without its length field.
///
/// An AppendEntries with more than 2 MiB of configurations ends before the one that exceeds this size. To the leader,
/// the remaining entries are lost on the way, so it sends them again.
///
/// # Errors
/// If the frame is not a message that this build understands. [`DecodeError`] says whether the connection can still be
/// used.
pub fn decode(bytes: &[u8]) -> Result<Envelope, DecodeError> {
    let frame = Frame::parse(bytes, VERSION)?;
    let kind = MessageKind::from_byte(frame.kind).ok_or(DecodeError::UnknownKind { kind: frame.kind })?;
    if frame.header.len() > HEADER_BYTES_MAX {
        return Err(header_too_large());
    }
    match kind {
        MessageKind::PreVote => read(&frame, |m| Ok(Body::Raft(Message::PreVote(m)))),
        MessageKind::PreVoteReply => read(&frame, |m| Ok(Body::Raft(Message::PreVoteReply(m)))),
        MessageKind::RequestVote => read(&frame, |m| Ok(Body::Raft(Message::RequestVote(m)))),
        MessageKind::RequestVoteReply => read(&frame, |m| Ok(Body::Raft(Message::RequestVoteReply(m)))),
        MessageKind::AppendEntries => read(&frame, |m| read_append_entries(m, frame.payload)),
        MessageKind::AppendEntriesReply => read(&frame, |m| Ok(Body::Raft(Message::AppendEntriesReply(m)))),
        MessageKind::TimeoutNow => read(&frame, |m| Ok(Body::Raft(Message::TimeoutNow(m)))),
        MessageKind::Forward => read(&frame, |m| read_forward(m, frame.payload)),
        MessageKind::ForwardReply => read(&frame, |m| read_forward_reply(m, frame.payload)),
        MessageKind::SnapshotChunk => {
            read(&frame, |m| Ok(Body::SnapshotChunk(snapshot::join_chunk(m, frame.payload)?)))
        }
        MessageKind::SnapshotReply => read(&frame, |m| Ok(Body::SnapshotReply(snapshot::check_reply(m)?))),
        MessageKind::Pulse => read(&frame, |m| Ok(Body::Pulse(m))),
    }
}

fn header_too_large() -> DecodeError {
    DecodeError::Header(rmp_serde::decode::Error::Syntax(format!("it has more than {HEADER_BYTES_MAX} bytes")))
}

fn read<M: DeserializeOwned>(
    frame: &Frame<'_>,
    body: impl FnOnce(M) -> Result<Body, DecodeError>,
) -> Result<Envelope, DecodeError> {
    let header: MessageHeader<M> = frame.header()?;
    Ok(Envelope { from: header.from, to: header.to, group: header.group, body: body(header.body)? })
}

fn read_append_entries(header: AppendEntriesHeader, payload: &[u8]) -> Result<Body, DecodeError> {
    let AppendEntriesHeader { term, prev, commit, round, count, rest, repair } = header;
    let entries = entries::read(prev, count, PayloadReader::new(payload, count)?)?;
    Ok(Body::Raft(Message::AppendEntries(AppendEntries { term, prev, entries, commit, round, rest, repair })))
}

fn read_forward(header: ForwardHeader, payload: &[u8]) -> Result<Body, DecodeError> {
    let ForwardHeader { id, timeout_ms, kind, term, count } = header;
    let requests = forward::read_requests(count, payload)?;
    Ok(Body::Forward(Forward { id, timeout_ms, kind, term, requests }))
}

fn read_forward_reply(header: ForwardReplyHeader, payload: &[u8]) -> Result<Body, DecodeError> {
    let ForwardReplyHeader { id, first, count } = header;
    let outcomes = forward::read_outcomes(count, payload)?;
    Ok(Body::ForwardReply(ForwardReply { id, first, outcomes }))
}

#[cfg(test)]
mod tests;
