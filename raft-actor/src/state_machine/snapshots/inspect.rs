//! Looks at the snapshots of a group without changing anything.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use raft_actor_core::{GroupId, SnapshotMeta};

use super::SnapshotError;
use super::file::SnapshotFile;
use super::id::{SnapshotFileName, SnapshotId};
use crate::log_storage::disk::Disk;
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
    let names = match disk.list(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        names => names.map_err(io_error("list", directory))?,
    };
    let ids = names.iter().filter_map(|name| match SnapshotFileName::parse(name) {
        SnapshotFileName::Whole(id) => Some(id),
        SnapshotFileName::Received(_) | SnapshotFileName::Written | SnapshotFileName::Foreign => None,
    });
    let mut ids: Vec<SnapshotId> = ids.collect();
    SnapshotId::sort(&mut ids);
    let look = |id: SnapshotId| {
        let path = directory.join(id.final_name());
        let meta = SnapshotFile::open(disk, &path, group, id).map(|file| file.meta().clone());
        FoundSnapshot { path, id, meta }
    };
    Ok(ids.into_iter().rev().map(look).collect())
}
