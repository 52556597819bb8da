//! Locks a directory, and finds out whether it is still this process's after files in it were deleted.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::LogError;
use super::directory::LOCK_FILE;
use super::disk::{Disk, DiskFile, Lock};
use super::error::io_error;

/// The lock of a data directory, or of the log in it. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// The directory itself, if the disk may lose files. While it is open, no other directory can get its inode.
    opened: Option<Box<dyn DiskFile>>,
    lock: Mutex<Box<dyn Lock>>,
}

impl DirectoryLock {
    /// Locks an existing directory. Fails with [`LogError::Locked`] if it is in use.
    pub(super) fn take(disk: &Arc<dyn Disk>, path: &Path) -> Result<Self, LogError> {
        let lock = Mutex::new(lock(disk.as_ref(), path)?);
        let opened = if disk.may_lose_files() { disk.open_to_read(path).ok() } else { None };
        Ok(Self { disk: Arc::clone(disk), path: path.to_owned(), opened, lock })
    }

    fn held(&self) -> MutexGuard<'_, Box<dyn Lock>> {
        // No panic can leave the lock half replaced, so continue with a poisoned mutex.
        self.lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks a new file if the locked one was deleted.
    pub(super) fn replace_if_lost(&self) -> Result<(), LogError> {
        let mut held = self.held();
        if self.disk.is_missing(&self.path.join(LOCK_FILE)) {
            *held = lock(self.disk.as_ref(), &self.path)?;
        }
        Ok(())
    }

    /// Returns whether the path still names the directory that was locked, and no other process has locked it since. If so, it is
    /// locked afterwards. Otherwise nothing is written.
    ///
    /// A directory that was moved or replaced, or whose disk was unmounted, has another device or inode. A process that has found no
    /// lock has created a file of its own, which stays when that process ends.
    pub(super) fn confirm(&self) -> Result<bool, LogError> {
        if self.opened.as_ref().and_then(|opened| opened.is_named(&self.path)) != Some(true) {
            return Ok(false);
        }
        self.replace_if_lost()?;
        Ok(self.held().is_named(&self.path.join(LOCK_FILE)))
    }
}

/// Locks the directory `path`. Fails with [`LogError::Locked`] if it is in use.
pub(super) fn lock(disk: &dyn Disk, path: &Path) -> Result<Box<dyn Lock>, LogError> {
    let lock_path = path.join(LOCK_FILE);
    let lock = disk.lock(&lock_path).map_err(io_error("lock", &lock_path))?;
    lock.ok_or_else(|| LogError::Locked { path: path.to_owned() })
}
