//! The macros that log users' text on one line.

pub(crate) use raft_actor::internal::log::*;
