//! An executable specification of Raft, and the check that a run of the core fits it.
//!
//! | module | content |
//! |---|---|
//! | [`rules`] | the specification: what a server may do to its disk, and when it may commit or answer a read |
//! | [`properties`] | the five properties of the paper's Figure 3, which follow from the rules |
//! | [`refinement`] | translates the steps of the core into actions of the specification |
//!
//! The first two share no code with the core. This crate serves the simulator and the explorer of `raft-actor`.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod properties;
pub mod refinement;
pub mod rules;
#[cfg(test)]
mod tests;
