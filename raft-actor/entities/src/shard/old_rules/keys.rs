//! The form in which version 0.1.3 stores idempotency keys. A shard also writes it while a member may have that version.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::protocol::{EntityId, Key};

/// An entity and one of its idempotency keys.
pub(crate) type CallId = (EntityId, Key);
/// A key as a backup has it: when it is forgotten, and its call.
pub(crate) type SavedCall = (Duration, CallId, FirstCall);
pub(crate) type Calls = BTreeMap<CallId, FirstCall>;

#[derive(Serialize, Deserialize)]
pub(crate) struct FirstCall {
    pub(crate) message: FirstMessage,
    pub(crate) result: Bytes,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum FirstMessage {
    Encoded(Bytes),
    /// Without a hash, any message counts as the repeat.
    Hashed(Option<u64>),
}

/// Returns what that version counts for a key.
pub(crate) fn size((_, key): &CallId, FirstCall { message, result }: &FirstCall) -> u64 {
    let message = if let FirstMessage::Encoded(message) = message { message.len() } else { 0 };
    (2 * key.len() + message + result.len()) as u64 + 192
}
