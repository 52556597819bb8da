//! Visits every state of the production core within bounds, and checks each step against the specification.
//!
//! `raft-verify` runs the [`scopes`]. docs/internals/VERIFICATION.md says what they check, and what they do not.
//!
//! | to see | read |
//! |---|---|
//! | the scopes and their bounds | `scopes` |
//! | the breadth-first search, which knows nothing of Raft | `search` |
//! | real cores with their disks and network | `cluster` |
//! | nodes with two disks, and group ids with two foundings | `models::identities` |
//! | the switch from one build to the next | `models::builds` |
//! | which state serves after a check | `models::verdicts` |
//! | the specification alone, and the rules around the core | `models` |
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod cluster;
mod models;
mod scopes;
mod search;
#[cfg(test)]
mod tests;

pub use scopes::{Scope, ScopeSize, scopes};
pub use search::{Counterexample, Progress, Report, SearchOptions, Violation};
