//! Lets the routes for single keys serve both state machines.

use std::sync::Arc;
use std::time::Duration;

use raft_actor::StateMachine;

use crate::state_machine::{self as plain, Kv, Outcome};
use crate::store::{self, Store};

/// A value, and the log time at which it ends.
pub(super) type StoredValue = (Arc<str>, Option<Duration>);

/// A state machine that has the commands and queries of [`Kv`].
pub(super) trait KvStateMachine: StateMachine<Response = Outcome> {
    /// Whether keys can have a time to live.
    const HAS_TTL: bool;

    fn command(command: plain::Command, ttl_ms: Option<u64>) -> Self::Command;

    fn get(key: String) -> Self::Query;

    fn value(answer: Self::Answer) -> Option<StoredValue>;
}

impl KvStateMachine for Kv {
    const HAS_TTL: bool = false;

    fn command(command: plain::Command, _: Option<u64>) -> plain::Command {
        command
    }

    fn get(key: String) -> plain::Query {
        plain::Query::Get { key }
    }

    fn value(answer: Option<Arc<str>>) -> Option<StoredValue> {
        Some((answer?, None))
    }
}

impl KvStateMachine for Store {
    const HAS_TTL: bool = true;

    fn command(command: plain::Command, ttl_ms: Option<u64>) -> store::Command {
        match command {
            plain::Command::Put { key, value } => store::Command::Put { key: key.into(), value: value.into(), ttl_ms },
            plain::Command::Delete { key } => store::Command::Delete { key: key.into() },
            plain::Command::CompareAndSwap { key, expect, value } => store::Command::CompareAndSwap {
                key: key.into(),
                expect: expect.map(Into::into),
                value: value.into(),
                ttl_ms,
            },
        }
    }

    fn get(key: String) -> store::Query {
        store::Query::GetWithEnd { key }
    }

    fn value(answer: store::Answer) -> Option<StoredValue> {
        match answer {
            store::Answer::Value(value) => Some((value?, None)),
            store::Answer::Ending { value, ends_at } => Some((value, Some(ends_at))),
            _ => None,
        }
    }
}
