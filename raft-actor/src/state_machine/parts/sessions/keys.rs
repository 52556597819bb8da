//! Remembers the responses to commands with idempotency keys.
//!
//! The keys are stored with the sessions, so snapshots, backups and state machines on disk have them. But a key is no session:
//! sessions are evicted, and one that is in use never ends.
//!
//! Each member encodes the responses itself, and may have other settings. So the leader decides whether the table is full and how long a
//! key lives, and writes both into the entry.

use bytes::{Buf, Bytes};
use serde::de::Error as _;
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{SessionKey, Sessions, old_rules, record_changed_key};
use crate::callers::Refusal;
use crate::state_machine::api::key_table::{FirstUse, KeyTable};
use crate::state_machine::formats::entry::CommandKey;
use crate::state_machine::formats::snapshots::{SNAPSHOT_FORMAT_WITH_KEYS, format_version_for};

/// What the records of a state machine on disk count for each key, in addition to its response.
pub(super) const STORED_KEY_BYTES: u64 = 160;

/// Returns the stored form.
pub(super) fn encode(first: FirstUse<'_>) -> Bytes {
    let mut stored = Vec::with_capacity(8 + first.hash.len() + first.response.len());
    write_stored(first, &mut stored);
    stored.into()
}

fn write_stored(first: FirstUse<'_>, out: &mut Vec<u8>) {
    out.extend_from_slice(&first.ends_ms.to_le_bytes());
    out.extend_from_slice(first.hash);
    out.extend_from_slice(first.response);
}

pub(super) fn decode(mut stored: &[u8]) -> Option<FirstUse<'_>> {
    let ends_ms = stored.try_get_u64_le().ok()?;
    let hash = stored.split_off(..8)?;
    Some(FirstUse { ends_ms, hash, command: &[], response: stored })
}

pub(super) fn is_empty(table: &KeyTable) -> bool {
    table.count() == 0
}

pub(super) fn serialize<S: Serializer>(table: &KeyTable, serializer: S) -> Result<S::Ok, S::Error> {
    let mut list = serializer.serialize_seq(Some(table.count() as usize))?;
    let mut saved = Vec::new();
    for (key, first) in table.iter_from([0; 16]) {
        saved.clear();
        saved.extend_from_slice(&key);
        write_stored(first, &mut saved);
        list.serialize_element(&SavedKey(&saved))?;
    }
    list.end()
}

/// A key and its stored form, as a snapshot has them. One that was read is long enough for both.
pub(super) struct SavedKey<'a>(&'a [u8]);

impl<'a> SavedKey<'a> {
    pub(super) fn split(&self) -> Option<([u8; 16], FirstUse<'a>)> {
        let (key, stored) = self.0.split_first_chunk()?;
        Some((*key, decode(stored)?))
    }
}

impl Serialize for SavedKey<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for SavedKey<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let saved = Self(Deserialize::deserialize(deserializer)?);
        if saved.split().is_some() { Ok(saved) } else { Err(D::Error::custom("an idempotency key is too short")) }
    }
}

impl Sessions {
    /// Returns whether a command that the leader stamps with `time_ms` may bring a new key.
    pub(crate) fn has_capacity_for_key(&self, time_ms: u64, bytes_max: u64) -> bool {
        let bytes = self.keys.lasting_bytes();
        let freed = || self.keys.ended(time_ms).map(|(_, size)| size).sum::<u64>();
        bytes < bytes_max || bytes - freed() < bytes_max
    }

    /// Returns the first response under a command's key. With `None`, apply the command and [remember](Self::remember_key) it.
    pub(crate) fn look_up_key(&self, keyed: &CommandKey) -> Result<Option<Bytes>, Refusal> {
        let find = |key| self.keys.get(key).filter(|first| first.ends_ms >= self.time_ms);
        match find(keyed.key).or_else(|| find(old_rules::unquoted_key(self.revision, keyed)?)) {
            Some(first) if first.hash != keyed.command_hash.to_le_bytes() => Err(Refusal::KeyReused),
            Some(first) if first.response.is_empty() => Err(Refusal::ResultErased),
            Some(first) => Ok(Some(Bytes::copy_from_slice(first.response))),
            None if keyed.may_be_new => Ok(None),
            None => Err(Refusal::TooManyKeys),
        }
    }

    /// Remembers a new key. `response` is empty if it cannot be encoded.
    pub(crate) fn remember_key(&mut self, keyed: &CommandKey, response: &[u8], bytes_max: u64) {
        let lifetime_ms = old_rules::key_lifetime_ms(self.revision, keyed);
        let key = old_rules::unquoted_key(self.revision, keyed).unwrap_or(keyed.key);
        let ends_ms = self.time_ms.saturating_add(lifetime_ms);
        self.keys.insert(key, FirstUse { ends_ms, hash: &keyed.command_hash.to_le_bytes(), command: &[], response });
        for key in std::iter::once(key).chain(std::iter::from_fn(|| self.keys.erase_oldest_large(bytes_max))) {
            record_changed_key(&mut self.changed, || SessionKey::Idempotency(key));
        }
    }

    /// Erases the responses of all keys. The keys stay, so that a repeat is still not applied.
    pub(crate) fn erase_key_results(&mut self) {
        for (key, first) in self.keys.clone().iter_from([0; 16]).filter(|(_, first)| !first.response.is_empty()) {
            self.keys.insert(key, FirstUse { response: &[], ..first });
            record_changed_key(&mut self.changed, || SessionKey::Idempotency(key));
        }
    }

    pub(super) fn forget_ended_keys(&mut self) {
        if self.keys.earliest_end_ms().is_none_or(|ends_ms| ends_ms >= self.time_ms) {
            return;
        }
        for (key, _) in Vec::from_iter(self.keys.ended(self.time_ms)) {
            self.keys.remove(key);
            record_changed_key(&mut self.changed, || SessionKey::Idempotency(key));
        }
    }

    pub(crate) fn has_keys(&self) -> bool {
        !is_empty(&self.keys)
    }

    /// Returns the format version of a snapshot with these sessions.
    pub(crate) fn snapshot_format(&self) -> u32 {
        if self.has_keys() { SNAPSHOT_FORMAT_WITH_KEYS } else { format_version_for(self.versions()) }
    }
}

#[cfg(test)]
mod tests;
