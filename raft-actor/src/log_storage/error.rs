//! Errors of logs on disk.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use raft_actor_core::NodeId;

use crate::remedy::Remedy;

/// Why a log cannot be opened, written or read. The message says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// The operating system returned an error.
    #[error("cannot {action} {path}: {source}")]
    Io {
        /// What was attempted, as a verb: `open`, `write to`, `sync`.
        action: &'static str,
        /// Path of the file or directory on which the operation failed.
        path: PathBuf,
        /// The error that the operating system reported for the operation.
        #[source]
        source: io::Error,
    },
    /// A record that was durable cannot be read any more.
    #[error("{path} is damaged at byte {offset}: {what}. {advice}")]
    Damaged {
        /// Path of the damaged file.
        path: PathBuf,
        /// Position of the damage, in bytes from the start of the file.
        offset: u64,
        /// A description of the damage, for the error message.
        what: &'static str,
        /// What the operator can do about the damage.
        advice: &'static str,
    },
    /// Another process is using the directory.
    #[error("{path} is in use by another process; stop that one first, or choose another directory")]
    Locked {
        /// Path of the directory that is in use.
        path: PathBuf,
    },
    /// The directory belongs to another node or cluster.
    #[error(
        "{path} belongs to {found}, not to {expected}; check the data directory, the id of the node and the name of the cluster"
    )]
    Foreign {
        /// Path of the directory that has another owner.
        path: PathBuf,
        /// The node and cluster that own the directory.
        found: String,
        /// The node and cluster that tried to open the directory.
        expected: String,
    },
    /// The log in a data directory was written in another one.
    #[error(
        "{path} was written by node {node} in another data directory, so it lacks what this node has promised. Bring back \
         the original. Otherwise remove this node from the cluster, let it join with an empty directory and add \
         it again"
    )]
    #[non_exhaustive]
    ForeignLog {
        /// Path of the log's directory.
        path: PathBuf,
        /// The node that has written the log.
        node: NodeId,
    },
    /// A file of the log was deleted or moved while the node ran, and could not be written again.
    #[error(
        "{path} was deleted or moved while this node ran, and it cannot write the file again there. So nothing that it writes would \
         survive a restart. If the directory was moved or unmounted, put it back. A copy in its place may lack what this node has \
         promised. Otherwise remove this node from the cluster, let it join with an empty directory and add it again. If it is the only \
         voter, restore a backup (raftctl restore)"
    )]
    #[non_exhaustive]
    Deleted {
        /// The former path of the file.
        path: PathBuf,
    },
    /// A backup was to be restored into the directory, but the directory is not empty.
    #[error(
        "{path} is not empty: there is {found}. A backup is restored into an empty or a new directory: move the old \
         one away, or name another"
    )]
    NotEmpty {
        /// Path of the directory into which the backup was to be restored.
        path: PathBuf,
        /// Path of one of the files or directories that are in the way of the restore.
        found: PathBuf,
    },
    /// A crash or an error has interrupted the restore of a backup, so the directory is incomplete.
    #[error("a backup was being restored into {path}, and that did not end; restore it again, into the same directory")]
    HalfRestored {
        /// Path of the incompletely restored directory.
        path: PathBuf,
    },
    /// A newer build has written the directory, in a format that this build cannot read.
    #[error(
        "{path} has format version {found}, and this build reads up to {supported}: a newer build wrote it; start that one"
    )]
    Version {
        /// Path of the file that has the newer format.
        path: PathBuf,
        /// The format version of the file.
        found: u32,
        /// The newest format version that this build reads.
        supported: u32,
    },
    /// An earlier write or sync failed. The content of the disk is unknown until the log is opened again.
    #[error("the log stopped after an earlier failure; restart the node so that it reads its disk again")]
    Stopped,
}

impl LogError {
    /// Returns what the text advises, if a program may have an option for that.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<Remedy> {
        match self {
            Self::Foreign { .. } => Some(Remedy::CheckDirectory),
            Self::Damaged { advice: super::identity::ADVICE | super::wal::MANUAL, .. }
            | Self::ForeignLog { .. }
            | Self::Deleted { .. } => Some(Remedy::Join),
            _ => None,
        }
    }

    /// Returns whether a write failed only because there was no space for it; see [`is_out_of_space_error`].
    pub(super) fn is_out_of_space(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_space_error(source))
    }
}

/// Returns whether a working disk refused more bytes, because it is full, or because a quota or the maximum file size
/// is reached.
pub(crate) fn is_out_of_space_error(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge)
}

/// Converts an error of the operating system. Adds what was attempted with which file.
pub(crate) fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogError {
    let path = path.to_owned();
    move |source| LogError::Io { action, path, source }
}
