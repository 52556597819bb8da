//! Errors of snapshots.

use std::io;
use std::path::{Path, PathBuf};

use crate::log_storage::disk::Disk;
use crate::log_storage::is_out_of_space_error;

/// Why a snapshot cannot be written, received, opened or read. The message says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The operating system returned an error.
    #[error("cannot {action} {path}: {source}{}", if is_out_of_space_error(source) { NO_SPACE } else { "" })]
    Io {
        /// What was attempted, as a verb: `open`, `write to`, `sync`.
        action: &'static str,
        /// Path of the file or directory on which the operation failed.
        path: PathBuf,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The state machine could not write its state, load it, or read it back.
    #[error("the state machine cannot {action} its state: {source}{}", advice(action))]
    Machine {
        /// The operation that failed: `save`, `load`, or `read back`. The last also fails if the saved state differs
        /// from the original.
        action: &'static str,
        /// The state machine's error.
        #[source]
        source: io::Error,
    },
    /// The file's content is not what was written.
    #[error("{path} is damaged at byte {offset}: {what}. {advice}")]
    Damaged {
        /// Path of the damaged snapshot file.
        path: PathBuf,
        /// Position of the damage, in bytes from the start of the file.
        offset: u64,
        /// A description of the damage.
        what: &'static str,
        /// What the operator can do about the damage.
        advice: &'static str,
    },
    /// The file was written by a later version.
    #[error("{path} has format version {found}; this build reads up to {supported}: use a newer build")]
    Version {
        /// Path of the snapshot file that this build cannot read.
        path: PathBuf,
        /// The format version of the snapshot file.
        found: u32,
        /// The newest version that this build reads.
        supported: u32,
    },
    /// A chunk of a snapshot does not continue what was received before.
    #[error("a piece at byte {offset} does not follow on the {received} bytes received of {size_bytes}")]
    Gap {
        /// Offset at which the chunk begins.
        offset: u64,
        /// Number of bytes received so far.
        received: u64,
        /// Size of the complete file.
        size_bytes: u64,
    },
    /// This snapshot cannot be written or received any further, for example because another reception began, or because
    /// the host stops.
    #[error("this reception is over: {reason}")]
    Over {
        /// Why the snapshot cannot be written or received any further.
        reason: &'static str,
    },
}

/// Advice for a snapshot that does not fit on its disk.
const NO_SPACE: &str = ". A snapshot needs space for the whole state, beside the last one. Free some space or enlarge the \
     disk, or replace this node by one with a larger disk";

/// Returns advice for a state machine that has failed at `action`.
fn advice(action: &str) -> &'static str {
    match action {
        "load" => ". If this is the state of another application or another build, start that one with it",
        _ => "",
    }
}

impl SnapshotError {
    /// Returns whether the disk works but has no space for the snapshot.
    pub(crate) fn is_out_of_space(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_space_error(source))
    }
}

/// Converts an error of the operating system. Adds what was attempted with which file.
pub(crate) fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    move |source| SnapshotError::Io { action, path, source }
}

/// Removes a file that is not needed any more. If that fails, the next start removes it.
pub(crate) fn remove_obsolete_file(disk: &dyn Disk, path: &Path) {
    if let Err(error) = disk.remove(path) {
        crate::log::debug!(path = %path.display(), %error, "a file that nobody needs stays until the next start");
    }
}
