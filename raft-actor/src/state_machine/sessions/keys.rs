//! Remembers the responses to commands with idempotency keys.
//!
//! The keys are stored with the sessions, so snapshots, backups and state machines on disk have them. But a key is no session:
//! sessions are evicted, and one that is in use never ends.
//!
//! **No key is forgotten early.** A full table refuses new keys. Each member encodes the responses itself, so the leader decides
//! whether the table is full, and writes that into the entry. Members may differ in which responses they have, because a known key
//! applies nothing either way.

use bytes::{Buf, Bytes};
use imbl::{OrdMap, OrdSet};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{SessionKey, Sessions, record_changed_key};
use crate::callers::KeyRefusal;
use crate::state_machine::command::keyed::{KeyHash, KeyedCommand};
use crate::state_machine::snapshots::{SNAPSHOT_FORMAT_WITH_KEYS, format_version_for};

/// How long a key is remembered, in milliseconds of log time.
const LIFETIME_MS: u64 = 86_400_000;
/// Maximum number of keys that one entry forgets.
const FORGOTTEN_MAX: usize = 2_048;
/// The memory from which the leader refuses new keys.
const BYTES_MAX: u64 = 256 << 20;
/// The memory from which a member keeps new keys without their responses. The leader has accepted them before it knew their sizes.
const BYTES_CEILING: u64 = 2 * BYTES_MAX;
/// Approximate memory that a key occupies in addition to its response. The records of a state machine on disk depend on it.
const KEY_OVERHEAD_BYTES: u64 = 160;

/// What is remembered of the first command with a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FirstCommand {
    /// The key is free again once the log time is later than this.
    ends_ms: u64,
    command_hash: u64,
    /// It is empty if it was erased.
    response: Bytes,
}

impl FirstCommand {
    fn size(&self) -> u64 {
        self.response.len() as u64 + KEY_OVERHEAD_BYTES
    }

    /// Returns the stored form, after `prefix`.
    pub(crate) fn encode(&self, prefix: &[u8]) -> Bytes {
        [prefix, &self.ends_ms.to_le_bytes(), &self.command_hash.to_le_bytes(), &self.response].concat().into()
    }

    pub(crate) fn decode(mut stored: &[u8]) -> Option<Self> {
        let (ends_ms, command_hash) = (stored.try_get_u64_le().ok()?, stored.try_get_u64_le().ok()?);
        Some(Self { ends_ms, command_hash, response: Bytes::copy_from_slice(stored) })
    }
}

/// The keys of a group. Clones share their memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct KeyTable {
    pub(super) first: OrdMap<KeyHash, FirstCommand>,
    /// When each key is forgotten. The earliest comes first.
    ends: OrdSet<(u64, KeyHash)>,
    pub(super) bytes: u64,
}

impl KeyTable {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub(super) fn insert(&mut self, key: KeyHash, first: FirstCommand) {
        self.remove(key);
        self.bytes += first.size();
        self.ends.insert((first.ends_ms, key));
        self.first.insert(key, first);
    }

    fn remove(&mut self, key: KeyHash) {
        if let Some(first) = self.first.remove(&key) {
            self.bytes -= first.size();
            self.ends.remove(&(first.ends_ms, key));
        }
    }

    /// Returns the keys that an entry with this time forgets.
    fn ended(&self, time_ms: u64) -> impl Iterator<Item = KeyHash> {
        self.ends.iter().take_while(move |(ends_ms, _)| *ends_ms < time_ms).take(FORGOTTEN_MAX).map(|(_, key)| *key)
    }
}

impl Serialize for KeyTable {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.first.iter().map(|(key, first)| first.encode(key)))
    }
}

impl<'de> Deserialize<'de> for KeyTable {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut table = Self::default();
        for saved in Vec::<Bytes>::deserialize(deserializer)? {
            let parts = saved.split_first_chunk().and_then(|(key, rest)| Some((*key, FirstCommand::decode(rest)?)));
            let (key, first) = parts.ok_or_else(|| D::Error::custom("an idempotency key is too short"))?;
            table.insert(key, first);
        }
        Ok(table)
    }
}

impl Sessions {
    /// Returns whether a command that the leader stamps with `time_ms` may bring a new key.
    pub(crate) fn has_capacity_for_key(&self, time_ms: u64) -> bool {
        let freed = || self.keys.ended(time_ms).map(|key| self.keys.first[&key].size()).sum::<u64>();
        self.keys.bytes < BYTES_MAX || self.keys.bytes - freed() < BYTES_MAX
    }

    /// Returns the first response under a command's key. With `None`, apply the command and [remember](Self::remember_key) it.
    pub(crate) fn look_up_key(&self, keyed: &KeyedCommand<'_>) -> Result<Option<Bytes>, KeyRefusal> {
        match self.keys.first.get(&keyed.key).filter(|first| first.ends_ms >= self.time_ms) {
            Some(first) if first.command_hash != keyed.command_hash => Err(KeyRefusal::Reused),
            Some(first) if first.response.is_empty() => Err(KeyRefusal::ResultErased),
            Some(first) => Ok(Some(first.response.clone())),
            None if keyed.may_be_new => Ok(None),
            None => Err(KeyRefusal::TooMany),
        }
    }

    /// Remembers a new key. `response` is `None` if it cannot be encoded.
    pub(crate) fn remember_key(&mut self, keyed: &KeyedCommand<'_>, response: Option<&Bytes>) {
        let response = response.filter(|_| self.keys.bytes < BYTES_CEILING).cloned().unwrap_or_default();
        let ends_ms = self.time_ms.saturating_add(LIFETIME_MS);
        self.keys.insert(keyed.key, FirstCommand { ends_ms, command_hash: keyed.command_hash, response });
        record_changed_key(&mut self.changed, || SessionKey::Idempotency(keyed.key));
    }

    /// Erases the responses of all keys. The keys stay, so that a repeat is still not applied.
    pub(crate) fn erase_key_results(&mut self) {
        for (key, first) in self.keys.first.clone().iter().filter(|(_, first)| !first.response.is_empty()) {
            self.keys.bytes -= first.response.len() as u64;
            self.keys.first.insert(*key, FirstCommand { response: Bytes::new(), ..*first });
            record_changed_key(&mut self.changed, || SessionKey::Idempotency(*key));
        }
    }

    pub(super) fn forget_ended_keys(&mut self) {
        if self.keys.ends.get_min().is_none_or(|(ends_ms, _)| *ends_ms >= self.time_ms) {
            return;
        }
        for key in Vec::from_iter(self.keys.ended(self.time_ms)) {
            self.keys.remove(key);
            record_changed_key(&mut self.changed, || SessionKey::Idempotency(key));
        }
    }

    pub(crate) fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Returns the format version of a snapshot with these sessions.
    pub(crate) fn snapshot_format(&self) -> u32 {
        if self.has_keys() { SNAPSHOT_FORMAT_WITH_KEYS } else { format_version_for(self.versions()) }
    }
}

#[cfg(test)]
mod tests;
