//! What the calls of a client name besides the application's own types: the number of a write, and the answer of a waiting read.

pub(crate) mod wire;

pub use crate::callers::observation::{LastSeenAnswer, ObservedAnswer};
pub use crate::state_machine::entry::Sequence;
pub(crate) use wire::*;
