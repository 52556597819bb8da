//! Runs a replicated actor, any other state machine, or entities, as a node that you can deploy. Begin with [`Server::embed`].
//!
//! This is the package `raft-actor-server-core` with its feature `entities`. A program without entities builds faster if it
//! depends on that package instead.
#![forbid(unsafe_code)]

// The library of `raft-actor-server-core` has the same name as this one.
pub use raft_actor_server::*;
