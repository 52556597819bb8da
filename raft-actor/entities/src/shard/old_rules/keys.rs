//! The form in which version 0.1.3 stores idempotency keys. A shard also writes it while a member may have that version.
//!
//! Keys take this form only while a snapshot or a backup is saved or loaded.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::internal::FirstUse;
use serde::{Deserialize, Serialize};

use crate::protocol::batch::fill_page;
use crate::protocol::{Refusal, encode};
use crate::shard::keyed_calls::{CallId, KeptMessage, KeyedCalls, OF_VALUE, hash_key};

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

impl FirstCall {
    /// Converts a record of the table. That version cannot compare the hash of an erased message, so its result counts as erased too.
    fn of(FirstUse { hash, command, response, .. }: FirstUse<'_>) -> Self {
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
        Self { message, result }
    }
}

impl KeyedCalls {
    /// Adds a key from a snapshot or a backup. The shard drops its name after the next entry, unless its revision needs it.
    pub(in crate::shard) fn load_call(&mut self, (end, id, call): SavedCall) {
        let message = match &call.message {
            FirstMessage::Encoded(bytes) => KeptMessage::Whole(bytes),
            FirstMessage::Hashed(hash) => KeptMessage::Hash(*hash),
        };
        self.insert(hash_key(id.0, &id.1), end, message, &call.result);
        self.names.push_back((end, id));
    }

    /// Returns the keys that have names, from this position on.
    pub(in crate::shard) fn saved_calls_from(&self, first: usize) -> impl Iterator<Item = SavedCall> {
        (first..self.names.len()).filter_map(|at| {
            let (end, id) = self.names[at].clone();
            let call = FirstCall::of(self.table.get(hash_key(id.0, &id.1))?);
            Some((end, id, call))
        })
    }

    /// Returns as many keys from this position on as fill a page of a backup.
    pub(in crate::shard) fn page_from(&self, first: usize) -> Vec<SavedCall> {
        fill_page(self.saved_calls_from(first), |(_, id, call)| size(id, call) as usize)
    }
}
