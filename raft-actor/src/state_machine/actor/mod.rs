//! The actor that owns the runner, and its handlers for the messages of the node.

pub(super) mod duty;
mod guard_orders;
pub(super) mod machine_actor;
mod rehearsals;
pub(super) mod snapshots;
pub(super) mod state_size;
mod waiting_reads;
