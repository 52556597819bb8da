//! The simplest state machine, for tests and programs that do not care about the state.

use raft_actor::{ApplyContext, StateMachine};
use serde::{Deserialize, Serialize};

/// A state machine that adds up the numbers in its commands.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Counter(u64);

impl StateMachine for Counter {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
        self.0 = self.0.wrapping_add(add);
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}
