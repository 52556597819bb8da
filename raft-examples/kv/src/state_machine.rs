//! A map from text to text. `raft-kv` runs the [`Store`](super::store::Store), which understands all these commands and
//! queries, so a client can use either type.

use std::sync::Arc;

use imbl::OrdMap;
use raft_actor::{ApplyContext, StateMachine, View};
use serde::{Deserialize, Serialize};

/// The map. It is the same on every node that has applied the same entries.
///
/// The map is a persistent data structure. A clone shares all data with the original, so it takes no time, however
/// large the map is. So a snapshot causes no pause, and clients read from a clone on their own threads. Changes copy the
/// tree nodes that a clone shares, one at a time. This is cheap, because the texts are shared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kv {
    values: OrdMap<Arc<str>, Arc<str>>,
}

/// A command that changes the map. It is replicated through the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Sets a key, whatever its value was.
    Put {
        /// The key to set.
        key: String,
        /// The new value of the key.
        value: String,
    },
    /// Removes a key, if it is there.
    Delete {
        /// The key to remove.
        key: String,
    },
    /// Sets a key only if it has the expected value.
    CompareAndSwap {
        /// The key whose value is compared and replaced.
        key: String,
        /// The value that the key must have. `None` means that the key must be absent.
        expect: Option<String>,
        /// The value that the key gets if it has the expected one.
        value: String,
    },
}

/// The result of a [`Command`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The map was changed, or a key to delete was absent.
    Done {
        /// The index of the command in the log.
        index: u64,
        /// The previous value of the key.
        previous: Option<Arc<str>>,
    },
    /// The key did not have the expected value, so a compare-and-swap changed nothing.
    Mismatch {
        /// The present value of the key.
        current: Option<Arc<str>>,
    },
}

/// A query that reads the map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// Reads the value of a key.
    Get {
        /// The key to read.
        key: String,
    },
}

impl StateMachine for Kv {
    type Command = Command;
    type Response = Outcome;
    type Query = Query;
    type Answer = Option<Arc<str>>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Command) -> Outcome {
        self.apply_command(ctx.index().get(), command)
    }

    fn frees_space(command: &Command) -> bool {
        matches!(command, Command::Delete { .. })
    }

    fn query(&self, query: Query) -> Option<Arc<str>> {
        match query {
            Query::Get { key } => self.values.get(key.as_str()).cloned(),
        }
    }

    fn view(&self) -> Option<View<Self>> {
        Some(View::of(self.clone()))
    }
}

impl Kv {
    /// Applies a command. It depends only on the map and the command, so that all nodes get the same map.
    fn apply_command(&mut self, index: u64, command: Command) -> Outcome {
        match command {
            Command::Put { key, value } => Outcome::Done { index, previous: self.put(key, value) },
            Command::Delete { key } => Outcome::Done { index, previous: self.values.remove(key.as_str()) },
            Command::CompareAndSwap { key, expect, value } => {
                let current = self.values.get(key.as_str());
                if current.map(|value| &**value) == expect.as_deref() {
                    Outcome::Done { index, previous: self.put(key, value) }
                } else {
                    Outcome::Mismatch { current: current.cloned() }
                }
            }
        }
    }

    fn put(&mut self, key: String, value: String) -> Option<Arc<str>> {
        match self.values.get_mut(key.as_str()) {
            // Keep the stored key, which saves an allocation.
            Some(stored) => Some(std::mem::replace(stored, value.into())),
            None => self.values.insert(key.into(), value.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(kv: &Kv, key: &str) -> Option<Arc<str>> {
        kv.query(Query::Get { key: key.into() })
    }

    #[test]
    fn put_and_delete_return_previous_value() {
        let mut kv = Kv::default();
        let put = |value: &str| Command::Put { key: "x".into(), value: value.into() };
        assert_eq!(kv.apply_command(1, put("a")), Outcome::Done { index: 1, previous: None });
        assert_eq!(kv.apply_command(2, put("b")), Outcome::Done { index: 2, previous: Some("a".into()) });
        assert_eq!(get(&kv, "x"), Some("b".into()));
        let delete = Command::Delete { key: "x".into() };
        assert_eq!(kv.apply_command(3, delete.clone()), Outcome::Done { index: 3, previous: Some("b".into()) });
        assert_eq!(kv.apply_command(4, delete), Outcome::Done { index: 4, previous: None });
        assert_eq!(get(&kv, "x"), None);
    }

    #[test]
    fn compare_and_swap_needs_expected_value() {
        let mut kv = Kv::default();
        let cas = |expect: Option<&str>, value: &str| Command::CompareAndSwap {
            key: "x".into(),
            expect: expect.map(str::to_owned),
            value: value.into(),
        };
        assert_eq!(kv.apply_command(1, cas(Some("a"), "b")), Outcome::Mismatch { current: None });
        assert_eq!(kv.apply_command(2, cas(None, "a")), Outcome::Done { index: 2, previous: None });
        assert_eq!(kv.apply_command(3, cas(None, "c")), Outcome::Mismatch { current: Some("a".into()) });
        assert_eq!(kv.apply_command(4, cas(Some("a"), "b")), Outcome::Done { index: 4, previous: Some("a".into()) });
        assert_eq!(get(&kv, "x"), Some("b".into()));
    }
}
