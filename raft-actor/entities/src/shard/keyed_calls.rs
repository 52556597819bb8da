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

use super::batch::fill_page;
use super::protocol::Refusal;
use super::turn::{Messages, Turn};
use crate::types::{EntityId, Key};

/// For how long a key is remembered, and how much longer it may be, so that one entry forgets many.
const KEPT_FOR: Duration = Duration::from_secs(86_400);
const SLACK: Duration = Duration::from_secs(10);
/// Maximum number of keys that one entry forgets.
const FORGOTTEN_MAX: usize = 2_048;
/// The memory from which a shard refuses new keys, and what each key takes beyond its text, its message and its result.
const BYTES_MAX: u64 = 256 << 20;
const KEY_OVERHEAD_BYTES: u64 = 192;
/// Maximum size of a message that is kept whole.
const MESSAGE_BYTES_MAX: usize = 16 << 10;

/// An entity and one of its idempotency keys.
type CallId = (EntityId, Key);
/// A key as a backup has it: when it is forgotten, and its call.
pub(super) type SavedCall = (Duration, CallId, FirstCall);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct FirstCall {
    message: FirstMessage,
    result: Bytes,
}

/// Two builds may write the same message with other fields. So a member compares messages as it decodes them. Members may differ in
/// that, because a known key applies nothing either way.
#[derive(Clone, Serialize, Deserialize)]
enum FirstMessage {
    Encoded(Bytes),
    /// Without a hash, as after a purge, any message counts as the repeat. Its client must not be told to use a new key.
    Hashed(Option<u64>),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct KeyedCalls {
    calls: OrdMap<CallId, FirstCall>,
    /// When each is forgotten, in the time of the entities.
    ends: Vector<(Duration, CallId)>,
    bytes: u64,
    /// The leader's last verdict.
    pub(super) is_full: bool,
}

fn size((_, key): &CallId, FirstCall { message, result }: &FirstCall) -> u64 {
    let message = if let FirstMessage::Encoded(message) = message { message.len() } else { 0 };
    (2 * key.len() + message + result.len()) as u64 + KEY_OVERHEAD_BYTES
}

impl KeyedCalls {
    pub(super) fn count(&self) -> u64 {
        self.calls.len() as u64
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
            self.bytes -= self.calls.remove(&id).map_or(0, |call| size(&id, &call));
        }
    }

    pub(super) fn add(&mut self, (end, id, call): SavedCall) {
        self.bytes += size(&id, &call);
        self.ends.push_back((end, id.clone()));
        self.calls.insert(id, call);
    }

    /// Erases all messages and results. The keys stay, so no repeat is applied.
    pub(super) fn erase_contents(&mut self) {
        let erased = crate::routing::encode(Err::<(), _>(Refusal::ResultErased));
        for (_, id) in &self.ends {
            let Some(call) = self.calls.get_mut(id) else { continue };
            self.bytes -= size(id, call);
            call.message = FirstMessage::Hashed(None);
            call.result = erased.clone();
            self.bytes += size(id, call);
        }
    }

    /// Returns the keys from this position on, as many as fill a page of a backup.
    pub(super) fn page_from(&self, first: usize) -> Vec<SavedCall> {
        let rest = (first..self.ends.len())
            .map(|at| &self.ends[at])
            .map(|(end, id)| (*end, id.clone(), self.calls[id].clone()));
        fill_page(rest, |(_, id, call)| size(id, call) as usize)
    }
}

impl Turn<'_, '_> {
    /// Applies a call unless its key is known. Either way, `calls` gets one more result.
    pub(super) fn handle_once(&mut self, calls: &mut dyn Messages, at: usize, key: Key, message: &[u8]) {
        let ((name, receiver), hash) = (calls.receiver(at), self.shard.types.hash_message);
        let (id, known) = ((EntityId::of(name, receiver), key), &self.shard.state.contents.outside.keyed_calls);
        let is_repeat = |first: &FirstMessage| match first {
            FirstMessage::Encoded(first) => {
                first == message || hash(first).is_some_and(|first| Some(first) == hash(message))
            }
            FirstMessage::Hashed(first) => first.is_none() || *first == hash(message),
        };
        match known.calls.get(&id) {
            Some(first) if is_repeat(&first.message) => calls.add_result(Ok(&first.result)),
            Some(_) => calls.add_result(Err(Refusal::KeyReused)),
            None if known.is_full => calls.add_result(Err(Refusal::TooManyKeys)),
            None => {
                let outcome = calls.handle(at, self);
                let Ok(()) = self.name_if_failed(outcome, || message) else { return };
                let is_small = message.len() <= MESSAGE_BYTES_MAX;
                let message = if is_small {
                    FirstMessage::Encoded(Bytes::copy_from_slice(message))
                } else {
                    FirstMessage::Hashed(hash(message))
                };
                let (end, result) = (self.shard.state.query_context().time() + KEPT_FOR, calls.encode_last_result());
                self.shard.state.contents.outside.keyed_calls.add((end, id, FirstCall { message, result }));
            }
        }
    }
}
