//! A disk that fails when a test asks for it.

use std::io::{self, ErrorKind};
use std::sync::Mutex;

use super::*;
use crate::log_storage::disk::{DiskFile, Lock, RealDisk};

/// The machine's file system with planned failures. It records the operations on files.
#[derive(Debug, Clone, Default)]
pub(super) struct FaultyDisk {
    plan: Arc<Mutex<FaultPlan>>,
    /// Whether to skip syncs of files. Tests see the same content, because they read it from the page cache.
    is_lazy: bool,
}

#[derive(Debug, Default)]
pub(super) struct FaultPlan {
    /// Number of syncs that still succeed before all others fail.
    pub(super) syncs_left: Option<u32>,
    /// Number of bytes that can still be written. A write beyond that is carried out in part.
    pub(super) writable_bytes: Option<usize>,
    /// Maximum size of a file in bytes. A write beyond that is carried out in part.
    pub(super) file_bytes_max: Option<u64>,
    /// The operations on files so far, in order.
    pub(super) calls: Vec<&'static str>,
}

#[derive(Debug)]
struct FaultyFile {
    file: Box<dyn DiskFile>,
    plan: Arc<Mutex<FaultPlan>>,
    is_lazy: bool,
}

impl FaultyDisk {
    /// Creates a disk that skips syncs, for tests that open hundreds of logs.
    pub(super) fn without_syncs() -> Self {
        Self { is_lazy: true, ..Self::default() }
    }

    pub(super) fn plan(&self) -> std::sync::MutexGuard<'_, FaultPlan> {
        self.plan.lock().unwrap()
    }

    fn wrap(&self, file: Box<dyn DiskFile>) -> Box<dyn DiskFile> {
        Box::new(FaultyFile { file, plan: Arc::clone(&self.plan), is_lazy: self.is_lazy })
    }

    pub(super) fn open(&self, directory: &Path) -> Wal {
        Wal::open_on(Arc::new(self.clone()), directory, options(SMALL)).expect("the log opens")
    }
}

impl Disk for FaultyDisk {
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.create_directory(path)
    }
    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(directory)
    }
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        RealDisk.create(path).map(|file| self.wrap(file))
    }
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        RealDisk.open(path).map(|file| self.wrap(file))
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.plan().calls.push("rename");
        RealDisk.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.plan().calls.push("remove");
        RealDisk.remove(path)
    }
    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.plan().calls.push("sync directory");
        if self.is_lazy { Ok(()) } else { RealDisk.sync_directory(directory) }
    }
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        RealDisk.lock(path)
    }
}

impl DiskFile for FaultyFile {
    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buffer, offset)
    }
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut plan = self.plan.lock().unwrap();
        plan.calls.push("write");
        let fitting = plan.file_bytes_max.map_or(u64::MAX, |max| max.saturating_sub(offset));
        if fitting < bytes.len() as u64 {
            self.file.write_at(&bytes[..fitting as usize], offset)?;
            return Err(ErrorKind::FileTooLarge.into());
        }
        let room = plan.writable_bytes.unwrap_or(usize::MAX);
        plan.writable_bytes = plan.writable_bytes.map(|room| room.saturating_sub(bytes.len()));
        if room < bytes.len() {
            self.file.write_at(&bytes[..room], offset)?;
            return Err(ErrorKind::StorageFull.into());
        }
        self.file.write_at(bytes, offset)
    }
    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.truncate(length)
    }
    fn sync_data(&self) -> io::Result<()> {
        let mut plan = self.plan.lock().unwrap();
        plan.calls.push("sync");
        if plan.syncs_left == Some(0) {
            plan.syncs_left = None;
            return Err(io::Error::other("the disk does not answer"));
        }
        plan.syncs_left = plan.syncs_left.map(|left| left - 1);
        if self.is_lazy { Ok(()) } else { self.file.sync_data() }
    }
}
