//! Looks at the data of a stopped node, and lets a node serve alone after a majority was lost for good, or after
//! all members have stopped at a fatal entry.
//!
//! These functions work on the files of a node that does not run. They do not know the state machine. `raftctl inspect`
//! and `raftctl recover` call them, and [RECOVERY](crate::manual::operate::recovery) says when to use which.
//! [`StoredLog`] reads the commands of a log, also while the node runs.
//!
//! | file | what it is about |
//! |---|---|
//! | `directory_contents` | reading a data directory without changing anything |
//! | `inspection` | the result for people and programs |
//! | `stored_log` | the commands in the log of a group |
//! | `kept_range` | which entries of a group can be kept, and which are lost |
//! | `evidence` | what a member can show about a fatal entry |
//! | `fatal_entry` | whether the log can be cut there without a loss |
//! | `unproven_entry` | whether an entry may be dropped without that proof |
//! | `without_proof` | dropping it, on a host with one group or with several |
//! | `plan` | how all groups of a host go on |
//! | `recover` | carrying that out, step by step |
//! | `directory_copy` | the copy of the data directory |
//! | `identity` | the identity of a cluster that begins anew |

mod directory_contents;
mod directory_copy;
mod error;
mod evidence;
mod fatal_entry;
pub(crate) mod identity;
mod inspection;
mod kept_range;
mod plan;
mod recover;
mod stored_log;
#[cfg(test)]
mod tests;
mod unproven_entry;
mod without_proof;

pub use directory_contents::{inspect, inspect_on};
pub use error::{CutRefusal, RecoveryError};
pub use evidence::write_evidence;
pub use inspection::{
    InspectedDamage, InspectedGroup, InspectedIdentity, InspectedSegment, InspectedSnapshot, Inspection,
};
pub use plan::{FatalEntry, GroupRecovery, RecoveryReport};
pub use recover::{plan, plan_past_fatal_entry, recover, recover_copying, recover_on, recover_past_fatal_entry};
pub use stored_log::{StoredCommand, StoredLog};
pub use unproven_entry::UnprovenEntry;
pub use without_proof::{DroppedEntries, drop_without_proof, plan_without_proof};
