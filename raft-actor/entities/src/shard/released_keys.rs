//! The form in which version 0.1.3 stores idempotency keys. A shard also writes it while a member may have that version.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::types::{EntityId, Key};

/// An entity and one of its idempotency keys.
pub(super) type CallId = (EntityId, Key);
/// A key as a backup has it: when it is forgotten, and its call.
pub(super) type SavedCall = (Duration, CallId, FirstCall);
pub(super) type Calls = BTreeMap<CallId, FirstCall>;

#[derive(Serialize, Deserialize)]
pub(super) struct FirstCall {
    pub(super) message: FirstMessage,
    pub(super) result: Bytes,
}

#[derive(Serialize, Deserialize)]
pub(super) enum FirstMessage {
    Encoded(Bytes),
    /// Without a hash, any message counts as the repeat.
    Hashed(Option<u64>),
}

/// Returns what that version counts for a key.
pub(super) fn size((_, key): &CallId, FirstCall { message, result }: &FirstCall) -> u64 {
    let message = if let FirstMessage::Encoded(message) = message { message.len() } else { 0 };
    (2 * key.len() + message + result.len()) as u64 + 192
}
