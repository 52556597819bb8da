//! Errors of backups.

use std::io;
use std::path::{Path, PathBuf};

use raft_actor_core::{LogIndex, NodeId};

use crate::callers::{ReadError, TakeSnapshotError};
use crate::log_storage::LogError;
use crate::state_machine::SnapshotError;

/// Why a node cannot make a backup now. It is safe to ask again.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum TakeBackupError {
    /// A node makes one backup at a time. Wait until the other one has ended.
    #[error("another backup of this node is under way; wait until it is complete, or ask another node")]
    #[non_exhaustive]
    InProgress {},
    /// The node cannot learn which entries were committed before the backup was requested.
    #[error("{}", unconfirmed_message(.0))]
    Read(#[from] ReadError),
    /// The node has no state, because it has no snapshot and no leader has told it what is committed. Ask another node.
    #[error(
        "this node has applied nothing since its start, so a backup would be empty. Ask another node, or stop this one and \
         copy its data directory; raftctl recover can continue from the copy"
    )]
    #[non_exhaustive]
    NothingApplied {},
    /// The node cannot take a snapshot of its state machine.
    #[error(transparent)]
    Snapshot(#[from] TakeSnapshotError),
}

/// Returns the message for a backup that no leader has confirmed. That of a read would advise a stale answer.
fn unconfirmed_message(error: &ReadError) -> String {
    if !matches!(error, ReadError::NoLeader { is_member: true, stalled_switch: None, .. } | ReadError::TimedOut { .. })
    {
        return error.to_string();
    }
    "no backup was made: a leader has to confirm that this node has every acknowledged write, and that did not happen \
     in time. Check that a majority of the voters runs, and try again or ask another node. If the majority is lost, \
     raftctl backup --possibly-old saves what this node has applied"
        .to_owned()
}

/// Why a backup cannot be written, read or restored. The message says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The operating system returned an error.
    #[error("cannot {action} {path}: {source}")]
    Io {
        /// What was attempted, as a verb: `open`, `write to`, `sync`.
        action: &'static str,
        /// Path of the file or directory on which the operation failed.
        path: PathBuf,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The file is not a backup.
    #[error("{path} is no backup; raftctl backup makes one. If it is compressed, unpack it first")]
    NoBackup {
        /// Path of the file that is not a backup.
        path: PathBuf,
    },
    /// The content of the file is not what was written.
    #[error("{path} is damaged at byte {offset}: {what}. Nothing can be restored from it; use another backup")]
    Damaged {
        /// Path of the damaged backup.
        path: PathBuf,
        /// Position of the damage, in bytes from the start of the file.
        offset: u64,
        /// A description of the damage.
        what: &'static str,
    },
    /// A later build has written the file.
    #[error(
        "{path} was written by {written_by}, in a newer format than this build can read ({found}; it reads up to \
         {supported}): use that build, or a later one"
    )]
    Version {
        /// Path of the backup whose format is too new.
        path: PathBuf,
        /// The format version of the backup file.
        found: u32,
        /// The newest version that this build reads.
        supported: u32,
        /// The name and the version of the program that wrote the file.
        written_by: String,
    },
    /// A file with this name exists.
    #[error("{path} exists already; choose another name, or have it replaced (--force)")]
    Exists {
        /// Path of the file that already exists.
        path: PathBuf,
    },
    /// Something else than a plain file has this name. It is never replaced.
    #[error(
        "{path} is a link, a directory, a pipe or a device, and stays as it is. Name a plain file; or name -, and redirect \
         standard output. For a directory, raftctl backup takes --keep COUNT"
    )]
    NotAFile {
        /// The path that was to be written.
        path: PathBuf,
    },
    /// Another process writes a backup with the same name.
    #[error("another process is writing {path}; wait until it is done, or choose another name")]
    InUse {
        /// Path of the backup that another process is writing.
        path: PathBuf,
    },
    /// The address of the new cluster's node is unknown.
    #[error(
        "the backup does not say where node {node} listens for other nodes; name the address (--address HOST:PORT)"
    )]
    NoAddress {
        /// The node whose address is unknown.
        node: NodeId,
    },
    /// The new indexes cannot be derived from the [time](super::NewCluster::at), because they would not be above those
    /// of the backup.
    #[error(
        "the clock of this machine is behind the backup, so the new indexes would not be above the old ones. Set the \
         clock, or name an index that the old cluster has not reached (--above INDEX); the backup ends at {index}"
    )]
    ClockBehind {
        /// The last entry of the backup.
        index: LogIndex,
    },
    /// The program's type does not fit the state in the backup.
    #[error("this build cannot load the state in {path}: {why}")]
    #[non_exhaustive]
    Unloadable {
        /// Path of the backup.
        path: PathBuf,
        /// What does not fit, and how to correct that.
        why: String,
    },
    /// The backups cannot be restored together.
    #[error("{what}")]
    Together {
        /// Why the backups do not fit together, and how to correct that.
        what: &'static str,
    },
    /// The data directory cannot be used, or its log cannot be written.
    #[error(transparent)]
    Directory(#[from] LogError),
    /// The state cannot be written into the data directory.
    #[error(transparent)]
    Snapshot(SnapshotError),
}

/// Returns a function that converts an I/O error to a `BackupError`, adding the attempted operation and the path.
pub(super) fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> BackupError {
    let path = path.to_owned();
    move |source| BackupError::Io { action, path, source }
}
