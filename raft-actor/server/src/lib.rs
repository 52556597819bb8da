#![doc = include_str!("front_page.md")]
#![forbid(unsafe_code)]

// This is the library of `raft-actor-server-core`, which has the same name as this one.
pub use raft_actor_server::*;
