//! The order of the messages that share an ordering key.
//!
//! Only the first pending message of each key is ready or has a timer. The others wait here, until the one before them has left the outbox.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::collections::StateMap;
use crate::collections::small::{SmallMap, SmallSet};

/// Maximum number of pending messages with one key, unless the outbox has another one. It decides the state, so it must never change.
const DEFAULT_CAPACITY: u64 = 1_024;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OrderingKeys {
    pub(super) capacity: Option<u64>,
    /// The key of each pending message that has one.
    keys: SmallMap<u64, Arc<str>>,
    /// The ids of the pending messages of each key.
    queues: StateMap<Arc<str>, SmallSet<u64>>,
}

/// Why [`push_keyed`](super::Outbox::push_keyed) has added no message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum PushError {
    /// The outbox is full.
    #[error(transparent)]
    Full(#[from] super::OutboxFull),
    /// Too many messages with this key are pending, probably because the first one keeps failing.
    #[error("{capacity} messages with this key are pending; check why the first one does not succeed, and try again")]
    #[non_exhaustive]
    KeyFull {
        /// The maximum number of pending messages with one key.
        capacity: u64,
    },
    /// The group does not use [the revision with keys](crate::revision::ORDERING_KEYS) yet. This call lets the leader raise it, as soon as
    /// all members understand it.
    #[error(
        "messages can have keys once all members are upgraded, run, and do not limit the version of commands; try again then"
    )]
    NeedsUpgrade,
}

impl OrderingKeys {
    pub(super) fn is_unused(&self) -> bool {
        self.capacity.is_none() && self.queues.is_empty()
    }

    pub(super) fn capacity(&self) -> u64 {
        self.capacity.unwrap_or(DEFAULT_CAPACITY)
    }

    pub(super) fn pending_with(&self, key: &str) -> u64 {
        self.queues.get(key).map_or(0, |queue| queue.len() as u64)
    }

    pub(super) fn key_of(&self, id: u64) -> Option<Arc<str>> {
        self.keys.get(&id).cloned()
    }

    /// Adds a message whose id is the highest. Returns whether it is the first of its key.
    pub(super) fn add(&mut self, key: &str, id: u64) -> bool {
        let key: Arc<str> = self.queues.get_key_value(key).map_or_else(|| key.into(), |(known, _)| Arc::clone(known));
        self.keys.insert(id, Arc::clone(&key));
        let queue = self.queues.entry(key).or_default();
        queue.insert(id);
        queue.len() == 1
    }

    /// Removes a message. If it was the first of its key, returns the one that is the first now.
    pub(super) fn remove(&mut self, id: u64) -> Option<u64> {
        let (_, key) = self.keys.remove(&id)?;
        let queue = self.queues.get_mut(&key)?;
        queue.remove(&id);
        let first = queue.first().copied();
        if first.is_none() {
            self.queues.remove(&key);
        }
        first.filter(|first| *first > id)
    }
}
