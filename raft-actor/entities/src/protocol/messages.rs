//! What couriers, leaders and operators say about the messages between entities.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::batch::Address;
use super::encoding::is_default;

/// Approximate memory that a waiting message needs beyond its bytes.
pub(crate) const MESSAGE_OVERHEAD_BYTES: u64 = 64;

/// The average size that a leader has found for the waiting messages with numbers below `end`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gauge {
    pub(crate) end: u64,
    pub(crate) average: u64,
}

/// The next messages for one shard.
#[derive(Serialize, Deserialize)]
pub(crate) struct PendingMessages {
    pub(crate) to: u32,
    pub(crate) first: u64,
    pub(crate) version: u32,
    pub(crate) messages: Vec<Bytes>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) forks: Bytes,
}

impl PendingMessages {
    /// Returns their size, as the limit of a queue counts it.
    pub(crate) fn bytes(&self) -> u64 {
        self.messages.iter().map(|message| message.len() as u64 + MESSAGE_OVERHEAD_BYTES).sum()
    }
}

/// Chooses messages between entities, by their receivers and commands. The default chooses all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[must_use]
#[non_exhaustive]
pub struct MessageFilter {
    /// The name of the receiver's type in `entities!`.
    #[serde(rename = "type")]
    pub entity_type: Option<String>,
    /// The receiver's key.
    pub key: Option<String>,
    /// The name of the command in `replicated_actor!`.
    pub kind: Option<String>,
}

impl MessageFilter {
    /// Chooses only messages to entities of this type.
    pub fn entity_type(self, name: impl Into<String>) -> Self {
        Self { entity_type: Some(name.into()), ..self }
    }

    /// Chooses only messages to this key.
    pub fn key(self, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Chooses only this command.
    pub fn kind(self, name: impl Into<String>) -> Self {
        Self { kind: Some(name.into()), ..self }
    }

    pub(crate) fn parts(&self) -> [Option<&str>; 3] {
        [&self.entity_type, &self.key, &self.kind].map(Option::as_deref)
    }

    pub(crate) fn covers(&self, parts: [Option<&str>; 3]) -> bool {
        self.parts().into_iter().zip(parts).all(|(wanted, part)| wanted.is_none() || wanted == part)
    }

    pub(crate) fn matches(&self, message: &[u8]) -> bool {
        let Address { entity_type, key, kind } = Address::of(message);
        self.covers([entity_type, key, kind].map(Some))
    }
}

/// What the operator does with messages.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Order {
    Hold,
    Release,
    Drop,
}

/// The leader's verdict on the first released messages.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Redelivery {
    /// The verdict holds only while `SetAside::changes` has this value.
    pub(crate) changes: u64,
    /// How many it can read. With 0, the first one waits for the operator again.
    pub(crate) readable: usize,
}

/// The messages that wait in one shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MessageReport {
    /// Up to 64 groups: first those that are set aside, and then the largest.
    pub groups: Vec<MessageGroup>,
    /// Whether the numbers come from a sample, because more than 100 000 messages wait.
    pub is_estimated: bool,
    /// Which messages the shard [sets aside](crate::EntityAdmin::set_aside) when they arrive.
    pub holds: Vec<MessageFilter>,
}

/// Messages of one kind that wait in one place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MessageGroup {
    /// What they wait for.
    pub state: MessageState,
    /// The shard of their receivers, if they are in a queue.
    pub to_shard: Option<u32>,
    /// The name of the receivers' type.
    #[serde(rename = "type")]
    pub entity_type: String,
    /// The name of the command.
    pub kind: String,
    /// The number of messages.
    pub count: u64,
    /// Their size, as the limit of a queue counts it.
    pub bytes: u64,
    /// The three receivers with the most messages, and their numbers. Keys are cut after 200 characters.
    pub keys: Vec<(String, u64)>,
}

/// What messages wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MessageState {
    /// They are on their way.
    Queued,
    /// They are in a queue that refuses calls.
    QueueFull,
    /// The operator has set them aside.
    SetAside,
    /// They are set aside because the receiver's build cannot decode them.
    Unreadable,
    /// They were set aside, and are being delivered.
    Released,
    /// Their handlers have panicked, so they are set aside, and tried again every few seconds.
    Panicked,
    /// They wait behind such a message to the same entity.
    BehindPanicked,
    /// These timers are due, but their handlers have panicked. They are tried again every few seconds.
    TimerPanicked,
}
