//! Keeps the idempotency keys of calls in the library's [`KeyTable`].
//!
//! **A key is applied once.** The entry that runs the handler also stores the key, and a handler that was undone stores none. Keys are
//! part of the state, so they move with their shard, are in its backups, and outlive their entity.
//!
//! Two builds may write the same message with other fields. So a member keeps messages, and compares them as it decodes them. Members may
//! differ in that, because a known key applies nothing either way. The leader writes the limits into the log, and whether the table is full.

use std::time::Duration;

use bytes::Bytes;
use imbl::Vector;
use raft_actor::extension::{FirstUse, KeyTable};
use serde::{Deserialize, Serialize, Serializer};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::old_rules::keys::{self, CallId, FirstCall, FirstMessage, SavedCall};
use crate::protocol::batch::{BYTES_MAX, fill_page};
use crate::protocol::{EntityId, Refusal, encode};

/// How long a key may be stored after its end, so that one entry forgets many.
const SLACK: Duration = Duration::from_secs(10);
pub(super) const PAGE_BYTES: usize = BYTES_MAX / 2;
/// The first byte of a hash. A message that is not kept has that of its decoded value, and one that may be erased has that of its bytes.
const OF_VALUE: u8 = 0;
const OF_BYTES: u8 = 1;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(into = "Stored", from = "Stored")]
pub(super) struct KeyedCalls {
    pub(super) table: KeyTable,
    /// Before revision 5, the ends and the texts of all keys in their order, which [version 0.1.3](keys) needs.
    pub(super) names: Vector<(Duration, CallId)>,
    /// The leader's last verdict.
    pub(super) is_full: bool,
}

/// The keys are either in the first three fields, or in `pages`.
#[derive(Serialize, Deserialize)]
struct Stored {
    calls: keys::Calls,
    ends: Vector<(Duration, CallId)>,
    bytes: u64,
    is_full: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pages: Option<Pages>,
}

#[derive(Deserialize)]
#[serde(try_from = "Vec<Bytes>")]
struct Pages(KeyTable);

/// Counting the pages first saves a copy of the whole table.
impl Serialize for Pages {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let starts = Vec::from_iter(std::iter::successors(Some([0; 16]), |first| self.0.export(*first, PAGE_BYTES).1));
        serializer.collect_seq(starts.into_iter().map(|first| self.0.export(first, PAGE_BYTES).0))
    }
}

impl TryFrom<Vec<Bytes>> for Pages {
    type Error = &'static str;

    fn try_from(pages: Vec<Bytes>) -> Result<Self, Self::Error> {
        let mut table = KeyTable::default();
        pages.into_iter().try_for_each(|page| table.import(&page)).ok_or("a page of idempotency keys is malformed")?;
        Ok(Self(table))
    }
}

impl From<KeyedCalls> for Stored {
    fn from(keys: KeyedCalls) -> Self {
        let calls: keys::Calls = keys.released_from(0).map(|(_, id, call)| (id, call)).collect();
        let bytes = calls.iter().map(|(id, call)| keys::size(id, call)).sum();
        Self {
            calls,
            bytes,
            is_full: keys.is_full,
            pages: keys.lacks_names().then_some(Pages(keys.table)),
            ends: keys.names,
        }
    }
}

impl From<Stored> for KeyedCalls {
    fn from(Stored { mut calls, ends, is_full, pages, .. }: Stored) -> Self {
        let mut keys = Self { table: pages.map(|pages| pages.0).unwrap_or_default(), names: Vector::new(), is_full };
        for (end, id) in ends {
            calls.remove_entry(&id).into_iter().for_each(|(id, call)| keys.add((end, id, call)));
        }
        keys
    }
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

    /// The shard drops the name after the entry, unless its revision needs it.
    pub(super) fn add(&mut self, (end, id, FirstCall { message, result }): SavedCall) {
        let (command, hash) = match &message {
            FirstMessage::Encoded(whole) => {
                (&whole[..], (whole.len() >= KeyTable::LARGE_BYTES).then(|| (OF_BYTES, xxh3_64(whole))))
            }
            FirstMessage::Hashed(hash) => (&[][..], hash.map(|hash| (OF_VALUE, hash))),
        };
        let hash = &hash.map(|(kind, hash)| [&[kind][..], &hash.to_le_bytes()].concat()).unwrap_or_default();
        let response = &if result.is_empty() { encode(Err::<(), _>(Refusal::BadResult)) } else { result };
        self.table.insert(hash_key(id.0, &id.1), FirstUse { ends_ms: millis(end), hash, command, response });
        self.names.push_back((end, id));
    }

    /// Erases all messages and results. The keys stay, so no repeat is applied.
    pub(super) fn erase_contents(&mut self) {
        for (key, FirstUse { ends_ms, .. }) in self.table.clone().iter_from([0; 16]) {
            self.table.insert(key, FirstUse { ends_ms, ..FirstUse::default() });
        }
    }

    fn released_from(&self, first: usize) -> impl Iterator<Item = SavedCall> {
        (first..self.names.len()).filter_map(|at| {
            let (end, id) = self.names[at].clone();
            let FirstUse { hash, command, response, .. } = self.table.get(hash_key(id.0, &id.1))?;
            let (message, result) = match (command, hash) {
                ([], [OF_VALUE, hash @ ..]) => {
                    (FirstMessage::Hashed(hash.try_into().ok().map(u64::from_le_bytes)), response)
                }
                ([], hash) => (FirstMessage::Hashed(None), if hash.is_empty() { response } else { &[] }),
                (whole, _) => (FirstMessage::Encoded(Bytes::copy_from_slice(whole)), response),
            };
            let result = if result.is_empty() {
                encode(Err::<(), _>(Refusal::ResultErased))
            } else {
                Bytes::copy_from_slice(result)
            };
            Some((end, id, FirstCall { message, result }))
        })
    }

    /// Returns the keys from this position on in their released form, as many as fill a page of a backup.
    pub(super) fn page_from(&self, first: usize) -> Vec<SavedCall> {
        fill_page(self.released_from(first), |(_, id, call)| keys::size(id, call) as usize)
    }
}
