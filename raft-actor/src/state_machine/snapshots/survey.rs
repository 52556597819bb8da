//! Looks at the snapshots of a group without changing anything.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use raft_actor_core::{GroupId, SnapshotMeta};

use super::SnapshotError;
use super::file::SnapshotFile;
use super::id::{FileName, SnapshotId};
use crate::log_storage::disk::Disk;
use crate::machine_errors::snapshot::io_error;

/// A snapshot file that was completed, so has its final name. It may have been damaged since.
#[derive(Debug)]
pub(crate) struct SnapshotLeft {
    pub(crate) path: PathBuf,
    pub(crate) id: SnapshotId,
    /// What the snapshot covers, or why it cannot be used.
    pub(crate) meta: Result<SnapshotMeta, SnapshotError>,
}

/// Returns the snapshots in the directory of a group, newest first. Reads all of them to verify them.
///
/// # Errors
/// [`SnapshotError::Io`] if the directory cannot be listed.
pub(crate) fn survey(disk: &dyn Disk, directory: &Path, group: GroupId) -> Result<Vec<SnapshotLeft>, SnapshotError> {
    let names = match disk.list(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        names => names.map_err(io_error("list", directory))?,
    };
    let ids = names.iter().filter_map(|name| match FileName::parse(name) {
        FileName::Whole(id) => Some(id),
        FileName::Received(_) | FileName::Written | FileName::Foreign => None,
    });
    let mut ids: Vec<SnapshotId> = ids.collect();
    SnapshotId::sort(&mut ids);
    let look = |id: SnapshotId| {
        let path = directory.join(id.whole_name());
        let meta = SnapshotFile::open(disk, &path, group, id).map(|file| file.meta().clone());
        SnapshotLeft { path, id, meta }
    };
    Ok(ids.into_iter().rev().map(look).collect())
}
