//! Values for the state of a state machine that let it act: [`Timers`], an [`Outbox`] and a [`Feed`]. A [`StateMap`] lets it grow,
//! and a [`Table`] also keeps indexes.
//!
//! They are plain data in the state. So they are the same on all members, and snapshots, backups and the simulator cover
//! them like any other field. Each operation takes O(log n), and a clone shares all but a few small items with the original.

pub(crate) mod convert;
pub(crate) mod date_timers;
mod feed;
mod outbox;
mod prefix;
pub(crate) mod search;
mod small;
pub mod state_map;
pub mod table;
mod timers;

#[cfg(test)]
mod tests;

pub use crate::history::HistoryId;
pub use feed::{Compacted, Feed, FeedEvent, FeedPage};
pub use outbox::{AskOutbox, Delivery, Outbox, OutboxFull, OutboxStatus, OutboxStep, PushError, Retry, RetryTime};
pub(crate) use outbox::{FinishedAttempt, OutboxName, RetryDelays};
pub use prefix::HasPrefix;
pub use state_map::StateMap;
pub use table::{Table, TableError};
pub use timers::Timers;
