//! A key-value register. It is the state machine of the simulations, and simple enough that every answer can be
//! checked.

use std::collections::BTreeMap;

use raft_actor::{ApplyContext, StateMachine, View};
use serde::{Deserialize, Serialize};

mod apply_record;
mod clients;
mod key_histories;
mod on_disk;

pub use clients::RegisterClients;
pub use key_histories::{CheckCounts, KeyHistories};
pub use on_disk::DiskRegister;

/// Identifies a key.
pub type Key = u64;

/// Identifies a value. Clients use each value only once, so a read shows which write it has seen.
pub type Value = u64;

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Sets the key to this value.
    Put {
        /// The key to set.
        key: Key,
        /// The value to store under the key.
        value: Value,
        /// Padding, which makes the command and the log longer.
        filler: String,
    },
    /// Removes the key.
    Delete {
        /// The key to remove.
        key: Key,
    },
    /// Sets the key to a value if it has the expected one.
    Cas {
        /// The key whose value is compared and swapped.
        key: Key,
        /// The expected value. `None` means that the key must be absent.
        expect: Option<Value>,
        /// The value to store if the key has the expected one.
        value: Value,
    },
}

impl Command {
    /// Returns the key that the command changes.
    pub const fn key(&self) -> Key {
        match self {
            Self::Put { key, .. } | Self::Delete { key } | Self::Cas { key, .. } => *key,
        }
    }
}

/// The response to a [`Command`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The command was carried out.
    Changed {
        /// The previous value of the key.
        previous: Option<Value>,
    },
    /// A compare-and-swap has changed nothing.
    Mismatch {
        /// The value that the key has instead of the expected one.
        current: Option<Value>,
    },
}

/// A query for the value of one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get(
    /// The key to read.
    pub Key,
);

/// The key-value state machine of the simulations, in memory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    values: BTreeMap<Key, Value>,
}

impl StateMachine for Register {
    type Command = Command;
    type Response = Response;
    type Query = Get;
    type Answer = Option<Value>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, command: Command) -> Response {
        self.execute(command)
    }

    fn query(&self, Get(key): Get) -> Option<Value> {
        self.values.get(&key).copied()
    }

    fn view(&self) -> Option<View<Self>> {
        Some(View::of(self.clone()))
    }
}

impl Register {
    fn execute(&mut self, command: Command) -> Response {
        match command {
            Command::Put { key, value, filler: _ } => Response::Changed { previous: self.values.insert(key, value) },
            Command::Delete { key } => Response::Changed { previous: self.values.remove(&key) },
            Command::Cas { key, expect, value } => {
                let current = self.values.get(&key).copied();
                if current != expect {
                    return Response::Mismatch { current };
                }
                self.values.insert(key, value);
                Response::Changed { previous: current }
            }
        }
    }
}
