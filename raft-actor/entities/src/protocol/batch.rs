//! Puts many small messages into one command, and spreads a large value over several.

use bytes::{BufMut, Bytes};
use raft_actor::internal::remote;
use serde::{Deserialize, Serialize};

/// The number of indexes that entities have for one log entry. It is part of the format.
pub(crate) const INDEXES_PER_ENTRY: u64 = 256;
/// Maximum number of messages in a new entry. The last index stays free, so that an answer never has that of a handler.
pub(crate) const MESSAGES_MAX: usize = 255;
/// Maximum size of a batch of several messages, and of a piece.
pub(crate) const BYTES_MAX: usize = 512 << 10;

/// Returns how many of the first messages with these sizes form a batch. A large message forms one alone.
pub(crate) fn batch_length(sizes: impl Iterator<Item = usize>) -> usize {
    let mut total = 0;
    let fits = |(before, size): &(usize, usize)| {
        total += size;
        *before == 0 || total <= BYTES_MAX
    };
    sizes.take(MESSAGES_MAX).enumerate().take_while(fits).count()
}

/// Returns the first items, as many as fill a page of a backup.
pub(crate) fn fill_page<T>(items: impl Iterator<Item = T>, size: impl Fn(&T) -> usize) -> Vec<T> {
    let mut bytes = 0;
    let has_room = |item: &T| {
        let before = bytes;
        bytes += size(item);
        before < BYTES_MAX / 2
    };
    items.take_while(has_room).collect()
}

/// Returns a batch: each message behind its length as a `u32` in little-endian.
pub(crate) fn join<'a>(messages: impl Iterator<Item = &'a Bytes> + Clone) -> Bytes {
    let mut encoded = Vec::with_capacity(messages.clone().map(|message| 4 + message.len()).sum());
    for message in messages {
        encoded.put_u32_le(u32::try_from(message.len()).expect("large messages travel in pieces"));
        encoded.extend_from_slice(message);
    }
    encoded.into()
}

/// Takes the first message from a batch. Returns `None` if there is no complete one.
pub(crate) fn take_message<'a>(batch: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = batch.split_first_chunk()?;
    let (message, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *batch = rest;
    Some(message)
}

/// Reverses [`join`].
pub(crate) fn split(mut batch: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || take_message(&mut batch))
}

/// Returns the message at this position of a batch, or nothing.
pub(crate) fn nth_message(batch: &[u8], at: usize) -> &[u8] {
    split(batch).nth(at).unwrap_or_default()
}

/// The receiver of a message and the name of its command. Any build reads the same from the same bytes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Address<'a> {
    pub(crate) key: &'a str,
    pub(crate) entity_type: &'a str,
    /// Empty if the command is no enum.
    pub(crate) kind: &'a str,
}

impl<'a> Address<'a> {
    /// Reads the beginning of `[key, {type: {kind: ..}}]`.
    pub(crate) fn of(message: &'a [u8]) -> Self {
        const PAIR: u8 = 0x92;
        const VARIANT: u8 = 0x81;
        let mut rest = remote::split_form(message).1;
        let [key, entity_type, kind] = [PAIR, VARIANT, VARIANT].map(|header| {
            let (text, after) =
                rmp::decode::read_str_from_slice(rest.strip_prefix(&[header]).unwrap_or(rest)).unwrap_or_default();
            rest = after;
            text
        });
        Self { key, entity_type, kind }
    }
}

/// A part of a value that may be too large for one command.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Piece {
    offset: usize,
    total: usize,
    bytes: Bytes,
}

impl Piece {
    pub(crate) fn of(whole: &Bytes, offset: usize, bytes_max: usize) -> Self {
        let total = whole.len();
        let offset = offset.min(whole.len());
        Self { offset, total, bytes: whole.slice(offset..total.min(offset + bytes_max)) }
    }

    pub(crate) fn all_of(whole: &Bytes, bytes_max: usize) -> impl Iterator<Item = Self> {
        (0..whole.len()).step_by(bytes_max).map(move |offset| Self::of(whole, offset, bytes_max))
    }

    pub(crate) fn is_first(&self) -> bool {
        self.offset == 0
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
