//! The simplest state machine, for the tests and doc-tests of this workspace. It is no part of the API.
//!
//! They share one type, because the compiler generates the generic code of the framework again for each state machine.

use serde::{Deserialize, Serialize};

use crate::state_machine::{ApplyContext, StateMachine};

/// A state machine that adds up the numbers in its commands.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Counter(pub u64);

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
