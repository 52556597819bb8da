//! Keeps the idempotency keys of calls in the library's [`KeyTable`].
//!
//! **A key is applied once.** The entry that runs the handler also stores the key, and a handler that was undone stores none. Keys are
//! part of the state, so they move with their shard, are in its backups, and outlive their entity.
//!
//! Two builds may write the same message with other fields. So a member keeps messages, and compares them as it decodes them. Members may
//! differ in that, because a known key applies nothing either way. The leader writes the limits into the log, and whether the table is full.

use std::time::Duration;

use imbl::Vector;
use raft_actor::internal::{FirstUse, KeyTable};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::protocol::batch::BYTES_MAX;
use crate::protocol::{EntityId, Key, Refusal, encode};

/// How long a key may be stored after its end, so that one entry forgets many.
const SLACK: Duration = Duration::from_secs(10);
pub(super) const PAGE_BYTES: usize = BYTES_MAX / 2;
/// The first byte of a hash. A message that is not kept has that of its decoded value, and one that may be erased has that of its bytes.
pub(super) const OF_VALUE: u8 = 0;
const OF_BYTES: u8 = 1;
/// Maximum size of a message that is kept whole.
const MESSAGE_BYTES_MAX: usize = 16 << 10;

/// The part of a first message by which a shard recognises its repeats.
#[derive(Clone, Copy)]
pub(super) enum KeptMessage<'a> {
    Whole(&'a [u8]),
    /// The hash of the decoded value. Without one, any message counts as the repeat.
    Hash(Option<u64>),
}

impl<'a> KeptMessage<'a> {
    pub(super) fn of(message: &'a [u8], hash: fn(&[u8]) -> Option<u64>) -> Self {
        if message.len() <= MESSAGE_BYTES_MAX { Self::Whole(message) } else { Self::Hash(hash(message)) }
    }
}

/// An entity and one of its idempotency keys.
pub(crate) type CallId = (EntityId, Key);

/// The keys of a shard. [`stored_keys`](super::stored_keys) saves and loads them.
#[derive(Clone, Default)]
pub(super) struct KeyedCalls {
    pub(super) table: KeyTable,
    /// Before revision 5, the ends and the texts of all keys in their order, which [version 0.1.3](super::old_rules::keys) needs.
    pub(super) names: Vector<(Duration, CallId)>,
    /// The leader's last verdict.
    pub(super) is_full: bool,
}

pub(super) fn hash_key(EntityId(low, high): EntityId, key: &str) -> [u8; 16] {
    xxh3_128(&[&low.to_le_bytes(), &high.to_le_bytes(), key.as_bytes()].concat()).to_le_bytes()
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the result for a message under a known key. If it is unknown whether the message is the first one, its client must not be told
/// to use a new key.
pub(super) fn repeat<'a>(
    first: FirstUse<'a>,
    message: &[u8],
    hash: fn(&[u8]) -> Option<u64>,
) -> Result<&'a [u8], Refusal> {
    let is_repeat = match (first.command, first.hash) {
        ([], [OF_VALUE, first @ ..]) => hash(message).is_some_and(|own| own.to_le_bytes() == first),
        ([], [_, first @ ..]) if xxh3_64(message).to_le_bytes() != first => return Err(Refusal::ResultErased),
        ([], _) => true,
        (first, _) => first == message || hash(first).is_some_and(|first| Some(first) == hash(message)),
    };
    match first.response {
        _ if !is_repeat => Err(Refusal::KeyReused),
        [] => Err(Refusal::ResultErased),
        result => Ok(result),
    }
}

impl KeyedCalls {
    pub(super) fn count(&self) -> u64 {
        self.table.count()
    }

    pub(super) fn lacks_names(&self) -> bool {
        self.names.is_empty() && self.count() > 0
    }

    /// Returns whether the table is full by this member's bytes, if the log says otherwise.
    pub(super) fn better_verdict(&self, bytes_max: u64) -> Option<bool> {
        const NAME_BYTES: u64 = 100;
        let limit = if self.is_full { bytes_max - bytes_max / 64 } else { bytes_max };
        let bytes = self.table.lasting_bytes() + self.names.len() as u64 * NAME_BYTES;
        Some(bytes >= limit).filter(|is_full| *is_full != self.is_full)
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        let first =
            self.names.front().map(|(end, _)| *end).or(self.table.earliest_end_ms().map(Duration::from_millis))?;
        Some(first + if self.is_full { SLACK / 10 } else { SLACK })
    }

    /// Version 0.1.3 knows a key until it is forgotten here, so all members must then choose the same ones.
    pub(super) fn forget_due(&mut self, time: Duration) {
        if self.lacks_names() {
            return Vec::from_iter(self.table.ended(millis(time)))
                .into_iter()
                .for_each(|(key, _)| self.table.remove(key));
        }
        for _ in 0..KeyTable::FORGOTTEN_MAX {
            let Some((_, (entity, key))) = self.names.front().filter(|(end, _)| *end < time) else { return };
            self.table.remove(hash_key(*entity, key));
            self.names.pop_front();
        }
    }

    /// Stores a key with the message and the encoded result of its first call. The key is free again after `end`.
    pub(super) fn insert(&mut self, key: [u8; 16], end: Duration, message: KeptMessage<'_>, result: &[u8]) {
        let tagged = |kind: u8, hash: u64| [&[kind][..], &hash.to_le_bytes()].concat();
        let (command, hash) = match message {
            KeptMessage::Whole(bytes) if bytes.len() < KeyTable::LARGE_BYTES => (bytes, Vec::new()),
            KeptMessage::Whole(bytes) => (bytes, tagged(OF_BYTES, xxh3_64(bytes))),
            KeptMessage::Hash(Some(hash)) => (&[][..], tagged(OF_VALUE, hash)),
            KeptMessage::Hash(None) => (&[][..], Vec::new()),
        };
        // The table takes an empty response for one that was erased.
        let refusal = result.is_empty().then(|| encode(Err::<(), _>(Refusal::BadResult)));
        let response = refusal.as_deref().unwrap_or(result);
        self.table.insert(key, FirstUse { ends_ms: millis(end), hash: &hash, command, response });
    }

    /// Erases all messages and results. The keys stay, so no repeat is applied.
    pub(super) fn erase_contents(&mut self) {
        for (key, FirstUse { ends_ms, .. }) in self.table.clone().iter_from([0; 16]) {
            self.table.insert(key, FirstUse { ends_ms, ..FirstUse::default() });
        }
    }
}
