//! Puts the parts around one state machine, and applies entries to it.
//!
//! A batch of entries passes through these files, from the top to the bottom:
//!
//! | file | job |
//! |---|---|
//! | `batch` | applies a batch, commits it, and acts on its one outcome |
//! | `guarded` | stops at each entry at which the guard compares a replay, and follows the guard's verdicts |
//! | `entries` | decodes each entry, and chooses its function |
//! | `commands`, `supervised`, `own_entries` | apply a command, an entry with a mark, and the library's own entries |
//! | `state` | calls the user's `apply` |
//!
//! `machine_runner` has the struct, and `service_state` the enum that says whether it serves.

mod batch;
mod commands;
pub(super) mod duty;
mod entries;
mod entry_error;
pub(super) mod erased;
mod guarded;
pub(super) mod machine_runner;
pub(super) mod messages;
mod own_entries;
mod reads;
pub(super) mod replay;
mod service_state;
pub(super) mod setup;
mod snapshots;
mod state;
mod supervised;
