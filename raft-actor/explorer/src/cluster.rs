//! Three servers with the production core, whose disks, timers and network do everything that the bounds allow.
//!
//! | to see | read |
//! |---|---|
//! | what may happen, and how often | `bounds` |
//! | one server, and the events that change it | `server`, `disk` |
//! | the two kinds of network | `few_messages`, `any_messages` |
//! | why a step of the core runs only once | `step_table` |
//! | a cluster of whole servers, for replays and for progress | `live`, `story` |

mod any_messages;
mod bounds;
mod disk;
mod few_messages;
mod live;
mod server;
mod step_table;
mod story;

pub(crate) use bounds::{Bounds, Budget, Cost, FOUNDING_TERM, Network, Spent, is_refusal, spend};
pub(crate) use disk::Disk;
pub(crate) use live::LiveCluster;
pub(crate) use server::{Event, NodeSet, Packet, START, TIMEOUT, catch_panic, node};
pub(crate) use step_table::Interner;
pub(crate) use story::Story;

use crate::search::{self, Report, SearchOptions};

/// Visits all states of a cluster within these bounds.
pub(crate) fn explore(bounds: &Bounds, options: SearchOptions<'_>) -> Report {
    let table = step_table::StepTable::new(bounds);
    match bounds.network {
        Network::Holds(capacity) => search::explore(&few_messages::BoundedNetwork::new(table, capacity), options),
        Network::KeepsAll => search::explore(&any_messages::UnboundedNetwork::new(table), options),
    }
}

#[cfg(test)]
pub(crate) use step_table::audit_keys;
