//! Looks at the snapshots of a group without changing anything.

use std::path::{Path, PathBuf};

use raft_actor_core::{GroupId, SnapshotMeta};

use super::SnapshotError;
use super::file::SnapshotFile;
use super::id::SnapshotId;
use crate::log_storage::disk::{Disk, list_or_empty};
use crate::machine_errors::snapshot::io_error;

/// A snapshot file that was completed, so has its final name. It may have been damaged since.
#[derive(Debug)]
pub(crate) struct FoundSnapshot {
    pub(crate) path: PathBuf,
    pub(crate) id: SnapshotId,
    /// What the snapshot covers, or why it cannot be used.
    pub(crate) meta: Result<SnapshotMeta, SnapshotError>,
}

/// Returns the snapshots in the directory of a group, newest first. Reads all of them to verify them.
///
/// # Errors
/// [`SnapshotError::Io`] if the directory cannot be listed.
pub(crate) fn list_snapshots(
    disk: &dyn Disk,
    directory: &Path,
    group: GroupId,
) -> Result<Vec<FoundSnapshot>, SnapshotError> {
    let names = list_or_empty(disk, directory).map_err(io_error("list", directory))?;
    let look = |id: SnapshotId| {
        let path = directory.join(id.final_name());
        let meta = SnapshotFile::open(disk, &path, group, id).map(|file| file.meta().clone());
        FoundSnapshot { path, id, meta }
    };
    Ok(SnapshotId::of_whole_files(&names).into_iter().rev().map(look).collect())
}
