//! Log entries, and the state that a member persists beside its log.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Configuration, DamageId, LogPosition, NodeId, Term};

/// One entry of the replicated log (§5.3).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The entry's term and index. They never change.
    pub position: LogPosition,
    /// The entry's content.
    pub payload: Payload,
}

/// The content of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// Empty. A new leader appends it first, to learn which entries are committed (§8).
    Noop,
    /// A command for the state machine. The client side encodes it once, and the core never reads it.
    Command(Bytes),
    /// The members of the cluster from this entry on (§6). It takes effect as soon as it is in the log.
    Configuration(Box<Configuration>),
}

/// How many bytes an entry without payload counts towards any size limit.
const ENTRY_OVERHEAD_BYTES: u32 = 24;

impl Entry {
    /// Returns how many bytes this entry counts towards any size limit: its payload plus a fixed overhead, at most
    /// `u32::MAX`.
    pub fn size_bytes(&self) -> u32 {
        let payload_bytes = match &self.payload {
            Payload::Noop => 0,
            Payload::Command(command) => u32::try_from(command.len()).unwrap_or(u32::MAX),
            Payload::Configuration(configuration) => configuration.size_bytes(),
        };
        Self::size_bytes_of(payload_bytes)
    }

    /// Returns how many bytes an entry with a payload of `payload_bytes` counts towards any size limit.
    pub const fn size_bytes_of(payload_bytes: u32) -> u32 {
        payload_bytes.saturating_add(ENTRY_OVERHEAD_BYTES)
    }
}

/// The state that a server must never lose, beside its log (Figure 2, "persistent state on all servers").
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct HardState {
    /// The latest term that this server has seen. It only increases.
    pub term: Term,
    /// The candidate that this server voted for in that term. It is set at most once in a term.
    pub vote: Option<NodeId>,
    /// Set while the log may lack entries that were lost to damage; see the rules in `log_repair`. The storage sets it
    /// when it finds the damage, and the core sets it when a leader reports a loss. Only the core clears it.
    #[serde(default)]
    pub damage: Option<DamageId>,
}
