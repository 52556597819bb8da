//! The requests of `raft-kv` that the benchmark sends. It cannot import them, because the package of `raft-kv` depends on this
//! one. Their encoding never changes, because released clients use it.

use std::collections::BTreeMap;

use raft_actor::{ApplyContext, StateMachine};
use serde::{Deserialize, Serialize};

/// The part of the state machine that the benchmark uses. A remote client takes its types from it, and the nodes of
/// `raft-bench switch` run it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Kv(BTreeMap<String, String>);

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    Put { key: String, value: String },
}

#[derive(Serialize, Deserialize)]
pub(super) enum Outcome {
    Done { index: u64, previous: Option<String> },
}

#[derive(Serialize, Deserialize)]
pub(super) enum Query {
    Get { key: String },
}

impl StateMachine for Kv {
    type Command = Command;
    type Response = Outcome;
    type Query = Query;
    type Answer = Option<String>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, Command::Put { key, value }: Command) -> Outcome {
        Outcome::Done { index: ctx.index().get(), previous: self.0.insert(key, value) }
    }

    fn query(&self, Query::Get { key }: Query) -> Option<String> {
        self.0.get(&key).cloned()
    }
}
