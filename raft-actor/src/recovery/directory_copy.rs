//! Keeps a copy of a data directory before it is changed.

use std::io;
use std::path::{Path, PathBuf};

use raft_actor_core::GroupId;

use super::evidence::GROUP;
use crate::log_storage::directory::{IDENTITY_FILE, SNAPSHOTS_DIRECTORY, WAL_DIRECTORY};
use crate::log_storage::disk::{Disk, copy, list_or_empty};
use crate::log_storage::{DataDirectory, LogError, io_error};
use crate::state_machine::snapshots::{APPLY_RECORD_FILE, FoundSnapshot};

/// Prefix of the names of the data directory's copies. A number follows.
const PREFIX: &str = "before-recovery-";

/// Returns the newest complete copy in a data directory.
pub(super) fn newest(disk: &dyn Disk, path: &Path) -> Result<Option<PathBuf>, LogError> {
    Ok(find(disk, path)?.0)
}

/// Returns the newest complete copy in a data directory, and the path for the next copy.
fn find(disk: &dyn Disk, path: &Path) -> Result<(Option<PathBuf>, PathBuf), LogError> {
    let mut newest = None;
    for number in 1_u64.. {
        let copy = path.join(format!("{PREFIX}{number}"));
        // The identity file is copied last, so a copy without one is not complete.
        let names = list_or_empty(disk, &copy).map_err(io_error("list", &copy))?;
        let is_complete = names.iter().any(|name| name == IDENTITY_FILE);
        if !is_complete {
            return Ok((newest, copy));
        }
        newest = Some(copy);
    }
    unreachable!("there are fewer copies than numbers")
}

/// Copies the identity file, the log, the snapshots and the application's files into a directory below the data directory, and
/// returns its path. The copy is a complete data directory. Snapshots never change, so they are hard-linked instead, if
/// the file system supports that.
pub(super) fn copy_directory<'a>(
    disk: &dyn Disk,
    path: &Path,
    snapshots: impl Iterator<Item = (GroupId, &'a FoundSnapshot)>,
    of_application: &[&str],
) -> Result<PathBuf, LogError> {
    let (_, target) = find(disk, path)?;
    let wal = path.join(WAL_DIRECTORY);
    let wal_copy = target.join(WAL_DIRECTORY);
    disk.create_directory(&wal_copy).map_err(io_error("create the directory", &wal_copy))?;
    for name in disk.list(&wal).map_err(io_error("list", &wal))? {
        // Skip the lock file and the spare segments that are prepared for later use, because they hold no data.
        if Path::new(&name).extension().is_some_and(|extension| extension == "wal") && !name.starts_with("spare-") {
            copy(disk, &wal.join(&name), &wal_copy.join(&name)).map_err(io_error("copy", &wal.join(&name)))?;
        }
    }
    disk.sync_directory(&wal_copy).map_err(io_error("sync", &wal_copy))?;
    for (group, snapshot) in snapshots {
        let directory = DataDirectory::snapshot_directory(&target, group);
        disk.create_directory(&directory).map_err(io_error("create the directory", &directory))?;
        let name = snapshot.path.file_name().unwrap_or_default();
        disk.link(&snapshot.path, &directory.join(name)).map_err(io_error("copy", &snapshot.path))?;
        disk.sync_directory(&directory).map_err(io_error("sync", &directory))?;
    }
    let [group, group_copy] = [path, &target].map(|path| DataDirectory::snapshot_directory(path, GROUP));
    if disk.list(&group).is_ok_and(|names| names.iter().any(|name| name == APPLY_RECORD_FILE)) {
        disk.create_directory(&group_copy).map_err(io_error("create the directory", &group_copy))?;
        let record = group.join(APPLY_RECORD_FILE);
        copy(disk, &record, &group_copy.join(APPLY_RECORD_FILE)).map_err(io_error("copy", &record))?;
        disk.sync_directory(&group_copy).map_err(io_error("sync", &group_copy))?;
    }
    debug_assert!(target.join(SNAPSHOTS_DIRECTORY).starts_with(path), "the copy is inside of the data directory");
    of_application.iter().try_for_each(|name| copy_tree(disk, &path.join(name), &target.join(name)))?;
    let identity = path.join(IDENTITY_FILE);
    copy(disk, &identity, &target.join(IDENTITY_FILE)).map_err(io_error("copy", &identity))?;
    disk.sync_directory(&target).map_err(io_error("sync", &target))?;
    Ok(target)
}

/// Copies a file, or a directory with all below it, if it exists. Leaves out links, pipes and sockets.
fn copy_tree(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), LogError> {
    let names = match disk.list(from) {
        _ if from.is_symlink() => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
            return if disk.is_special(from) { Ok(()) } else { copy(disk, from, to).map_err(io_error("copy", from)) };
        }
        names => names.map_err(io_error("list", from))?,
    };
    disk.create_directory(to).map_err(io_error("create the directory", to))?;
    // An interrupted copy may have left a journal that does not fit the database any more.
    for left in disk.list(to).map_err(io_error("list", to))?.iter().map(|name| to.join(name)) {
        if !disk.is_special(&left) {
            disk.remove(&left).map_err(io_error("remove", &left))?;
        }
    }
    names.iter().try_for_each(|name| copy_tree(disk, &from.join(name), &to.join(name)))?;
    disk.sync_directory(to).map_err(io_error("sync", to))
}
