//! The state machine of a shard: its entities, their timers, and the messages from and to other shards.
//!
//! [`typed`] and [`table`] are the shell that is compiled for each application. All rules are in plain code.
//! [`state`] and [`member`] have the data, and the rules begin in [`apply`] and [`queries`].

pub(crate) mod any_table;
mod apply;
mod blank;
mod calls;
pub(crate) mod changes;
pub(crate) mod cut;
mod date_timers;
mod failing;
mod inbox;
pub(crate) mod jobs;
mod keyed_calls;
pub(crate) mod keys;
mod lives;
pub(crate) mod member;
pub(crate) mod mirrors;
pub(crate) mod old_rules;
mod purge;
pub(crate) mod queries;
pub(crate) mod queues;
mod report;
mod restore;
pub(crate) mod salvage;
mod schedule;
pub(crate) mod scope;
mod senders;
mod set_aside;
mod snapshot;
mod state;
mod stored_keys;
pub(crate) mod table;
#[cfg(test)]
mod tests;
mod timers;
pub(crate) mod turn;
pub(crate) mod typed;
pub(crate) mod types;
mod undo;
pub(crate) mod upkeep;
