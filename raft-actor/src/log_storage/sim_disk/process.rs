//! The disk, as one process sees it.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;

use super::namespace::{FileId, NamespaceChange};
use super::{DiskState, SimDisk};
use crate::log_storage::disk::{Disk, DiskFile, Lock};

/// A process. It is dead once it was killed or another process has started.
#[derive(Clone)]
pub(super) struct ProcessDiskView {
    pub(super) disk: SimDisk,
    pub(super) number: u64,
}

impl fmt::Debug for ProcessDiskView {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "process {} on {:?}", self.number, self.disk)
    }
}

impl ProcessDiskView {
    /// Returns the state of the disk. Fails if the process is dead.
    fn state(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.disk.state();
        if state.process == self.number { Ok(state) } else { Err(dead_process_error()) }
    }

    /// Returns the state of the disk for a change, and whether the process dies during this change because a test has
    /// ordered that. The caller then decides which part of the change still happens.
    fn begin_change(&self) -> io::Result<(MutexGuard<'_, DiskState>, bool)> {
        let mut state = self.state()?;
        let dies = match &mut state.orders.changes_before_death {
            None => false,
            Some(0) => true,
            Some(changes) => {
                *changes -= 1;
                false
            }
        };
        if dies {
            state.kill_process();
            state.died_of_order = true;
        }
        Ok((state, dies))
    }

    /// Begins a change that does not happen at all if the process dies in it.
    fn begin_atomic_change(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let (state, dies) = self.begin_change()?;
        if dies { Err(dead_process_error()) } else { Ok(state) }
    }

    fn change_name(&self, change: impl FnOnce(&mut DiskState) -> io::Result<NamespaceChange>) -> io::Result<()> {
        let mut state = self.begin_atomic_change()?;
        let change = change(&mut state)?;
        state.names.apply_change(change);
        Ok(())
    }

    fn file(&self, state: &mut DiskState, id: FileId) -> Box<dyn DiskFile> {
        state.file_mut(id).opened += 1;
        Box::new(SimFile { process: self.clone(), id })
    }
}

fn dead_process_error() -> io::Error {
    io::Error::other("the process is dead")
}

impl Disk for ProcessDiskView {
    fn takes_no_time(&self) -> bool {
        self.disk.state().takes_no_time
    }

    fn free_bytes(&self, _: &Path) -> io::Result<Option<u64>> {
        let state = self.state()?;
        Ok(state.quota.map(|quota| quota.saturating_sub(state.used_bytes())))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.state()?.names.create_directory(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.state()?.names.list(directory)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let mut created = None;
        self.change_name(|state| {
            state.names.check_creatable(path)?;
            let id = *created.insert(state.new_file());
            Ok(NamespaceChange::Create(path.to_owned(), id))
        })?;
        Ok(self.file(&mut *self.state()?, created.expect("it was created")))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.state()?;
        let id = state.names.find(path)?;
        Ok(self.file(&mut state, id))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change_name(|state| {
            state.names.find(from)?;
            state.names.check_creatable(to)?;
            Ok(NamespaceChange::Rename(from.to_owned(), to.to_owned()))
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change_name(|state| {
            state.names.find(path)?;
            Ok(NamespaceChange::Remove(path.to_owned()))
        })
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut state = self.begin_atomic_change()?;
        state.names.check_directory(directory)?;
        state.sync_names(directory);
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        let is_there = self.state()?.names.find(path).is_ok();
        if !is_there {
            drop(self.create(path)?);
        }
        let mut state = self.state()?;
        let is_free = state.locks.insert(path.to_owned());
        Ok(is_free.then(|| Box::new(SimLock { process: self.clone(), path: path.to_owned() }) as Box<dyn Lock>))
    }
}

#[derive(Debug)]
struct SimLock {
    process: ProcessDiskView,
    path: PathBuf,
}

impl Lock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        // Release the lock only if the process is alive. The locks of a dead process are released already, and another
        // process may hold them now.
        if let Ok(mut state) = self.process.state() {
            state.locks.remove(&self.path);
        }
    }
}

#[derive(Debug)]
struct SimFile {
    process: ProcessDiskView,
    id: FileId,
}

impl Drop for SimFile {
    fn drop(&mut self) {
        if let Ok(mut state) = self.process.state() {
            state.file_mut(self.id).opened -= 1;
        }
    }
}

impl DiskFile for SimFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.process.state()?.file_mut(self.id).pages.length() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut state = self.process.state()?;
        if std::mem::take(&mut state.orders.fails_next_read) {
            state.happened.failed_reads += 1;
            return Err(io::Error::other("the disk cannot read this"));
        }
        Ok(state.file_mut(self.id).pages.read(buffer, offset))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let (mut state, dies) = self.process.begin_change()?;
        let count = state.bytes_that_fit(self.id, offset, if dies { bytes.len() / 2 } else { bytes.len() });
        state.writable_bytes = state.writable_bytes.map(|writable_bytes| writable_bytes - count as u64);
        state.file_mut(self.id).pages.write(&bytes[..count], offset);
        if dies {
            return Err(dead_process_error());
        }
        if count < bytes.len() {
            state.happened.full_writes += 1;
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        let missing = usize::try_from(length.saturating_sub(self.length()?)).unwrap_or(usize::MAX);
        self.write_at(&vec![0; missing], length - missing as u64)
    }

    /// Truncates the file durably, without a sync.
    fn truncate(&self, length: u64) -> io::Result<()> {
        let mut state = self.process.begin_atomic_change()?;
        state.change_durably(self.id).truncate(length);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.process.begin_atomic_change()?;
        match &mut state.orders.syncs_before_failure {
            None => {}
            Some(0) => {
                state.orders.syncs_before_failure = None;
                state.happened.failed_syncs += 1;
                state.file_mut(self.id).pages.fail_sync();
                return Err(io::Error::other("the disk does not answer"));
            }
            Some(syncs) => *syncs -= 1,
        }
        state.change_durably(self.id).sync();
        Ok(())
    }
}
