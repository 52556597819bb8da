//! Lets a node serve alone after a majority was lost for good.
//!
//! These functions work on the files of a node that does not run. They do not know the state machine. `raftctl recover` calls
//! them, and [RECOVERY](crate::manual::operate::recovery) says when. To inspect a data directory or drop a fatal entry, use `raftctl` itself.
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

pub(crate) mod directory_contents;
mod directory_copy;
mod error;
pub(crate) mod evidence;
mod fatal_entry;
pub(crate) mod identity;
pub(crate) mod inspection;
mod kept_range;
mod plan;
pub(crate) mod recover;
mod stored_log;
#[cfg(test)]
mod tests;
pub(crate) mod unproven_entry;
pub(crate) mod without_proof;

pub use error::{CutRefusal, RecoveryError};
pub use inspection::InspectedDamage;
pub use plan::{FatalEntry, GroupRecovery, RecoveryReport};
pub use recover::{plan, recover, recover_copying};
pub use stored_log::{StoredCommand, StoredLog};
