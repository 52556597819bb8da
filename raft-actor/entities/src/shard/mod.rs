//! The state machine of a shard: its entities, their timers, and the messages from and to other shards.
//!
//! [`typed`] and [`table`] are the shell that is compiled for each application. All rules are in plain code.
//!
//! A shard applies its log by the *old rules* of version 0.1.2 until its group uses [`raft_actor::revision::STABLE_SIZES`].
//! Those decide by the bytes that the running build encodes. They stay, so that such logs replay as their callers saw them,
//! and so that a rolling upgrade works.

pub(crate) mod any_table;
mod apply;
mod blank;
mod calls;
pub(crate) mod changes;
pub(crate) mod cut;
mod failing;
mod inbox;
pub(crate) mod jobs;
mod keyed_calls;
pub(crate) mod keys;
mod lives;
pub(crate) mod member;
pub(crate) mod mirrors;
mod old_rules;
mod purge;
pub(crate) mod queries;
pub(crate) mod queues;
mod report;
pub(crate) mod restore;
pub(crate) mod salvage;
mod schedule;
pub(crate) mod scope;
mod senders;
pub(crate) mod set_aside;
mod snapshot;
pub(crate) mod state;
pub(crate) mod table;
#[cfg(test)]
mod tests;
mod timers;
pub(crate) mod turn;
pub(crate) mod typed;
pub(crate) mod types;
pub(crate) mod upkeep;
