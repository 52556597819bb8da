//! Remembers the results of calls with idempotency keys.
//!
//! **A key is applied once.** The entry that runs the handler also stores the key, and a handler that was undone stores none. Keys are
//! part of the state, so they move with their shard, are in its backups, and outlive their entity.
//!
//! **No key is forgotten early.** A full table refuses new keys. Each member encodes the results itself, so the leader decides when it
//! is full, and writes that into the log.

use std::time::Duration;

use bytes::Bytes;
use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};

use super::protocol::Refusal;
use super::turn::{Messages, Turn};
use crate::types::{EntityId, Key};

/// The revision from which all hosts know calls with keys.
pub(crate) const REVISION_WITH_KEYS: u32 = 3;
/// For how long a key is remembered, and how much longer it may be, so that one entry forgets many.
const KEPT_FOR: Duration = Duration::from_secs(86_400);
const SLACK: Duration = Duration::from_secs(10);
/// Maximum number of keys that one entry forgets.
const FORGOTTEN_MAX: usize = 2_048;
/// The memory from which a shard refuses new keys, and what each key takes beyond its text and its result.
const BYTES_MAX: u64 = 256 << 20;
const KEY_OVERHEAD_BYTES: u64 = 160;

/// An idempotency key, and the hash of its message.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CallKey(pub(crate) Key, pub(crate) u64);

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct KeyedCalls {
    /// The hash of each message, and the encoded result.
    results: OrdMap<(EntityId, Key), (u64, Bytes)>,
    /// When each is forgotten, in the time of the entities.
    ends: Vector<(Duration, (EntityId, Key))>,
    bytes: u64,
    /// The leader's last verdict.
    pub(super) is_full: bool,
}

fn size(key: &str, result: &[u8]) -> u64 {
    (2 * key.len() + result.len()) as u64 + KEY_OVERHEAD_BYTES
}

impl KeyedCalls {
    pub(super) fn count(&self) -> u64 {
        self.results.len() as u64
    }

    /// Returns whether the table is full by this member's bytes, if the log says otherwise.
    pub(super) fn better_verdict(&self) -> Option<bool> {
        let limit = if self.is_full { BYTES_MAX / 64 * 63 } else { BYTES_MAX };
        Some(self.bytes >= limit).filter(|is_full| *is_full != self.is_full)
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        Some(self.ends.front()?.0 + SLACK)
    }

    pub(super) fn forget_due(&mut self, time: Duration) {
        for _ in 0..FORGOTTEN_MAX {
            let Some((_, id)) = self.ends.front().filter(|(end, _)| *end < time).cloned() else { return };
            self.ends.pop_front();
            self.bytes -= self.results.remove(&id).map_or(0, |(_, result)| size(&id.1, &result));
        }
    }
}

impl Turn<'_, '_> {
    /// Applies a call unless its key is known. Either way, `calls` gets one more result.
    pub(super) fn handle_once(&mut self, calls: &mut dyn Messages, at: usize, CallKey(key, hash): CallKey) {
        let (name, receiver) = calls.receiver(at);
        let (id, known) = ((EntityId::of(name, receiver), key), &self.shard.state.contents.outside.keyed_calls);
        match known.results.get(&id) {
            Some((first, result)) if *first == hash => calls.add_result(Ok(result)),
            Some(_) => calls.add_result(Err(Refusal::KeyReused)),
            None if known.is_full => calls.add_result(Err(Refusal::TooManyKeys)),
            None => {
                let Ok(()) = calls.handle(at, self) else { return };
                let (end, result) = (self.shard.state.query_context().time() + KEPT_FOR, calls.encode_last_result());
                let known = &mut self.shard.state.contents.outside.keyed_calls;
                known.bytes += size(&id.1, &result);
                known.ends.push_back((end, id.clone()));
                known.results.insert(id, (hash, result));
            }
        }
    }
}
