//! Why a state cannot be exported.

use std::io;

/// Maximum nesting of lists and maps. No node loads a deeper state.
pub(super) const LEVELS_MAX: usize = 8_192;
/// Maximum nesting of keys within keys, if they are no texts. Each level doubles the backslashes in the JSON.
pub(super) const KEY_LEVELS_MAX: usize = 4;
/// Maximum size of the JSON of such a key, which is kept in memory.
pub(super) const KEY_BYTES_MAX: usize = 16 << 20;

#[derive(Debug, thiserror::Error)]
pub(super) enum ExportError {
    #[error("cannot read the backup: {0}")]
    Read(io::Error),
    #[error(transparent)]
    Write(io::Error),
    #[error(
        "the backup is intact, but its state is not one value that serde has saved, so it cannot be shown as JSON. The program \
         probably has a handwritten Snapshot::save, whose bytes only its own code can read: pass \
         raft_actor::backup::BackupFile::state to its Snapshot::load"
    )]
    NotSerde,
    #[error(
        "the state is an SQLite database, which has its own export. Run raft-sqlite export BACKUP FILE.db on a file from raftctl \
         backup, and open FILE.db with sqlite3"
    )]
    Sqlite,
    #[error(
        "the state has the form {0}, which this raftctl does not know. Use the raftctl of the release that has written it. If the \
         program has a handwritten Snapshot::save, only its own code can read the state"
    )]
    UnknownForm(u8),
    #[error(
        "the state has more than {LEVELS_MAX} levels of lists and maps, more than {KEY_LEVELS_MAX} levels of keys within keys, or a \
         key of more than {} MiB. Choose another part of it with --path",
        KEY_BYTES_MAX >> 20
    )]
    OverLimit,
}

pub(super) type Result<T> = std::result::Result<T, ExportError>;
