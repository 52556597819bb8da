//! Puts many small messages into one command, and spreads a large value over several.

use bytes::{BufMut, Bytes};
use raft_actor::remote::{self, Malformed};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::types::{Entity, Key};

/// Maximum number of messages in one log entry. It is part of the format, because the indexes of entities follow from it.
pub(crate) const MESSAGES_MAX: usize = 256;
/// Maximum size of a batch of several messages, and of a piece.
pub(crate) const BYTES_MAX: usize = 512 << 10;

/// Encodes a command together with its receiver.
pub(crate) fn encode_message<E: Entity>(key: &str, command: E::Command) -> Result<Bytes, Malformed> {
    remote::encode_request((Key::from(key), E::wrap(command)))
}

/// Returns how many of the first messages with these sizes form a batch. A large message forms one alone.
pub(crate) fn batch_length(sizes: impl Iterator<Item = usize>) -> usize {
    let mut total = 0;
    let fits = |(before, size): &(usize, usize)| {
        total += size;
        *before == 0 || total <= BYTES_MAX
    };
    sizes.take(MESSAGES_MAX).enumerate().take_while(fits).count()
}

/// Encoded messages, each behind its length as a `u32` in little-endian.
///
/// Decoding a batch decodes its messages. So a leader refuses a message that it does not know, and a follower stops before it,
/// as with the commands of any state machine.
pub(crate) struct Batch<C> {
    encoded: Bytes,
    /// Empty in a batch that has not been decoded.
    pub(crate) messages: Vec<(Key, C)>,
}

impl<C> Batch<C> {
    pub(crate) fn of<'a>(messages: impl Iterator<Item = &'a Bytes> + Clone) -> Self {
        let mut encoded = Vec::with_capacity(messages.clone().map(|message| 4 + message.len()).sum());
        for message in messages {
            encoded.put_u32_le(u32::try_from(message.len()).expect("large messages travel in pieces"));
            encoded.extend_from_slice(message);
        }
        Self { encoded: encoded.into(), messages: Vec::new() }
    }

    pub(crate) fn into_bytes(self) -> Bytes {
        self.encoded
    }
}

impl<C> Serialize for Batch<C> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.encoded.serialize(serializer)
    }
}

impl<'de, C: DeserializeOwned + Send> Deserialize<'de> for Batch<C> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let encoded = Bytes::deserialize(deserializer)?;
        let (mut rest, mut messages) = (&encoded[..], Vec::with_capacity((encoded.len() / 24).min(MESSAGES_MAX)));
        while !rest.is_empty() {
            let split = rest
                .split_first_chunk()
                .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
            let (message, after) = split
                .filter(|_| messages.len() < MESSAGES_MAX)
                .ok_or_else(|| Error::custom("the batch is malformed"))?;
            messages.push(raft_actor::state_machine::decode_command(message).map_err(Error::custom)?);
            rest = after;
        }
        Ok(Self { encoded, messages })
    }
}

/// A part of a value that may be too large for one command.
#[derive(Serialize, Deserialize)]
pub(crate) struct Piece {
    offset: usize,
    total: usize,
    bytes: Bytes,
}

impl Piece {
    pub(crate) fn of(whole: &Bytes, offset: usize) -> Self {
        let (total, offset) = (whole.len(), offset.min(whole.len()));
        Self { offset, total, bytes: whole.slice(offset..total.min(offset + BYTES_MAX)) }
    }

    pub(crate) fn all_of(whole: &Bytes) -> impl Iterator<Item = Self> {
        (0..whole.len()).step_by(BYTES_MAX).map(|offset| Self::of(whole, offset))
    }
}

/// The pieces of a value that have arrived.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Assembly(Vec<Bytes>);

impl Assembly {
    /// Adds a piece if it is the next one. Returns the value if it is complete.
    pub(crate) fn add(&mut self, piece: Piece) -> Option<Bytes> {
        if piece.offset == self.length() && piece.offset < piece.total {
            self.0.push(piece.bytes);
        }
        (self.length() == piece.total).then(|| self.0.concat().into())
    }

    pub(crate) fn length(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }
}
