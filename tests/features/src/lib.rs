//! Gives both tiers of tests the same features, so that they share their builds.
//!
//! Cargo unites the features that the packages of one command ask for. The tiers select different packages, so the second
//! would build tokio, and everything above it, a second time. Both therefore select this package, whose manifest asks
//! for the features that only one tier needs. `tests/tests/architecture/tiers.rs` names a feature that is missing there.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
