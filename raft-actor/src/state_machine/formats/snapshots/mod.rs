//! The snapshots of a group: one file each, of which only the newest is needed. `docs/internals/DISK_FORMAT.md` describes the
//! format and the guarantees.
//!
//! A snapshot gets its final name only when all of its bytes are durable. So a file with a final name is complete,
//! unless it was damaged later. There are two ways to get one:
//!
//! ```text
//! write      written-N.tmp  -> sync -> rename -> sync of the directory -> older ones are removed
//! receive    received-*.tmp -> complete, verified, sync -> adopt: rename -> sync of the directory -> the same
//! ```
//!
//! | file | what it is about |
//! |---|---|
//! | `store` | the snapshots of one group: open, write, receive, adopt |
//! | `file` | a complete snapshot, to be sent or loaded |
//! | `partial` | a snapshot that is being received |
//! | `unverified` | the snapshots that have failed their check, and are kept for the next build |
//! | `verifier` | verifies a snapshot while it is being written or sent |
//! | `pipe` | a snapshot that goes to another thread instead of a file |
//! | `format` | the format of the file |
//! | `id` | file names |
//! | `guard_files` | the record of agreed states, and the state of a stop |
//! | `save_time` | how long a snapshot takes to write, also after a restart |
//! | `lost_file` | writes the newest snapshot again if it was deleted |
//! | `inspect` | which snapshots there are, for a node that does not run |

mod file;
mod format;
mod guard_files;
mod id;
mod inspect;
mod lost_file;
mod memory_disk;
mod partial;
mod pipe;
mod preload;
mod save_time;
mod space_margin;
mod store;
#[cfg(test)]
mod tests;
mod unverified;
mod verifier;

pub use crate::machine_errors::snapshot::SnapshotError;
pub(crate) use file::{BodyReader, SnapshotFile};
pub(crate) use format::{
    END_BLOCK_BYTES, VERSION as SNAPSHOT_FORMAT, VERSION_WITH_KEYS as SNAPSHOT_FORMAT_WITH_KEYS, format_version_for,
    size_in_end_block,
};
pub(crate) use id::SnapshotId;
pub(crate) use id::{APPLY_NOTE_FILE, APPLY_RECORD_FILE, STATE_RECORD_FILE, STOP_STATE_FILE};
pub(crate) use inspect::{FoundSnapshot, list_snapshots};
pub(crate) use memory_disk::MemoryDisk;
pub(crate) use partial::{PartialSnapshot, ReceivedSnapshot};
pub(crate) use pipe::{PipeReader, pipe, write_snapshot};
pub(crate) use preload::LoadedState;
pub(crate) use store::SnapshotStore;
pub(crate) use verifier::IncrementalVerifier;
