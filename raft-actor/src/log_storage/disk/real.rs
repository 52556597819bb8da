//! The file system of a Unix machine.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use rustix::fs::Access;

use super::{Disk, DiskFile, Lock, copy};

/// The permissions of new files: only their owner may read them.
const FILE_MODE: u32 = 0o600;

/// The file system of this machine. Only the user of the process can read the files and directories that it creates.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

impl RealDisk {
    fn create_directory_with_mode(self, path: &Path, mode: u32) -> io::Result<()> {
        match fs::metadata(path) {
            // The directory exists, but its name may not be durable yet, so sync its parent. Skip this if the process
            // may not read the parent, because it cannot sync it then.
            Ok(metadata) if metadata.is_dir() => return self.sync_parent(path).or_else(ignore_permission_denied),
            Ok(_) => return Err(ErrorKind::NotADirectory.into()),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        // A relative path such as `data` has an empty parent: the current directory, which exists.
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        if let Some(parent) = parent {
            // Others may need to pass through the directories above, unless these lie in a private one.
            let above = parent.ancestors().find_map(|path| fs::metadata(path).ok());
            let is_private = above.is_some_and(|above| above.permissions().mode() & 0o077 == 0);
            self.create_directory_with_mode(parent, if is_private { 0o700 } else { 0o777 })?;
        }
        match DirBuilder::new().mode(mode).create(path) {
            // Another process has created this path first. If it is not a directory, using it will fail.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            other => other?,
        }
        self.sync_parent(path)
    }

    fn sync_parent(self, path: &Path) -> io::Result<()> {
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        self.sync_directory(parent.unwrap_or(Path::new(".")))
    }
}

/// Returns the free space of a file system. One that has no size, such as ramfs, reports zero for both numbers.
fn available_bytes(blocks: u64, available_blocks: u64, block_bytes: u64) -> Option<u64> {
    (blocks > 0).then(|| available_blocks.saturating_mul(block_bytes))
}

fn ignore_permission_denied(error: io::Error) -> io::Result<()> {
    if error.kind() == ErrorKind::PermissionDenied { Ok(()) } else { Err(error) }
}

impl Disk for RealDisk {
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.create_directory_with_mode(path, 0o700)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        // Skip names that are not valid Unicode, because this program never creates such files.
        fs::read_dir(directory)?
            .map(|entry| Ok(entry?.file_name().into_string().ok()))
            .filter_map(Result::transpose)
            .collect()
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(RealFile::create(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(RealFile::open(path)?))
    }

    fn open_to_read(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(RealFile::open_to_read(path)?))
    }

    fn open_without_waiting(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        File::open(directory)?.sync_all()
    }

    fn free_bytes(&self, directory: &Path) -> io::Result<Option<u64>> {
        let system = rustix::fs::statvfs(directory)?;
        Ok(available_bytes(system.f_blocks, system.f_bavail, system.f_frsize))
    }

    fn check_writable(&self, directory: &Path) -> io::Result<()> {
        let absolute = std::path::absolute(directory)?;
        // A missing directory would be created in the nearest one above it.
        for path in absolute.ancestors() {
            match fs::metadata(path) {
                Ok(found) if found.is_dir() => {
                    return Ok(rustix::fs::access(path, Access::WRITE_OK | Access::EXEC_OK)?);
                }
                Ok(_) => return Err(ErrorKind::NotADirectory.into()),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn is_special(&self, path: &Path) -> bool {
        fs::symlink_metadata(path).is_ok_and(|found| !found.is_file())
    }

    fn is_missing(&self, path: &Path) -> bool {
        // Do not use `stat`. After it, some file systems record the time of the next write, which slows down its sync.
        rustix::fs::access(path, Access::EXISTS) == Err(rustix::io::Errno::NOENT)
    }

    fn may_lose_files(&self) -> bool {
        true
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(FILE_MODE).open(path)?;
        lock_file(file, File::try_lock, retry_waiter(LOCK_PAUSE, LOCK_PAUSES))
    }

    /// Gives the file a second name. Copies it where the file system cannot do that.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        // Never write to a file that has this name already: it may be a link to a file that is in use.
        match fs::remove_file(to) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        fs::hard_link(from, to).or_else(|_| copy(self, from, to))
    }
}

#[derive(Debug)]
pub(super) struct RealFile {
    pub(super) file: File,
    /// It is read once, because the log asks at each sync whether the file still has its name.
    id: OnceLock<FileId>,
}

impl RealFile {
    fn new(file: File) -> Self {
        Self { file, id: OnceLock::new() }
    }

    /// Returns whether `path` has the device and the inode of this file.
    fn is_at(&self, path: &Path) -> io::Result<bool> {
        let id = match self.id.get() {
            Some(id) => *id,
            None => {
                let id = id_of_file(&self.file)?;
                *self.id.get_or_init(|| id)
            }
        };
        Ok(id == id_of_path(path)?)
    }

    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(FILE_MODE).open(path)?;
        // The file may have existed with other permissions. Ignore an error, because some file systems have none.
        let _ = file.set_permissions(Permissions::from_mode(FILE_MODE));
        Ok(Self::new(file))
    }

    pub(super) fn open(path: &Path) -> io::Result<Self> {
        OpenOptions::new().read(true).write(true).open(path).map(Self::new)
    }

    pub(super) fn open_to_read(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self::new)
    }
}

/// Takes over a file that the caller has opened.
pub(crate) fn from_open_file(file: File) -> io::Result<Box<dyn DiskFile>> {
    Ok(Box::new(RealFile::new(file)))
}

impl DiskFile for RealFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut done = 0;
        while done < buffer.len() {
            match self.file.read_at(&mut buffer[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(count) => done += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn allocate(&self, length: u64) -> io::Result<()> {
        use rustix::fs::{FallocateFlags, fallocate};
        use rustix::io::Errno;
        match fallocate(&self.file, FallocateFlags::empty(), 0, length) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Err(ErrorKind::Unsupported.into()),
            other => Ok(other?),
        }
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn is_named(&self, path: &Path) -> Option<bool> {
        match self.is_at(path) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Some(false),
            answer => answer.ok(),
        }
    }
}

/// The device and the inode of a file.
type FileId = (u64, u64);

fn id_of_file(file: &File) -> io::Result<FileId> {
    #[cfg(target_os = "linux")]
    if let Ok(id) = id_without_times(file, Path::new(""), rustix::fs::AtFlags::EMPTY_PATH) {
        return Ok(id);
    }
    file.metadata().map(|found| (found.dev(), found.ino()))
}

fn id_of_path(path: &Path) -> io::Result<FileId> {
    #[cfg(target_os = "linux")]
    if let Ok(id) = id_without_times(rustix::fs::CWD, path, rustix::fs::AtFlags::empty()) {
        return Ok(id);
    }
    fs::metadata(path).map(|found| (found.dev(), found.ino()))
}

/// Asks for no timestamps. After that, some file systems record the time of the next write, which slows down its sync.
#[cfg(target_os = "linux")]
fn id_without_times(at: impl std::os::fd::AsFd, path: &Path, flags: rustix::fs::AtFlags) -> io::Result<FileId> {
    let found = rustix::fs::statx(at, path, flags, rustix::fs::StatxFlags::INO)?;
    Ok((rustix::fs::makedev(found.stx_dev_major, found.stx_dev_minor), found.stx_ino))
}

/// How long to wait before the next attempt to take a lock that is held, and the maximum number of attempts.
///
/// If a process is killed while it starts another program, its lock stays held for a moment. The new process has copies
/// of all open file descriptors until it executes the program.
const LOCK_PAUSE: Duration = Duration::from_millis(10);
const LOCK_PAUSES: u32 = 25;

/// Returns a function that sleeps for `pause`, and tells whether another attempt may follow.
pub(super) fn retry_waiter(pause: Duration, mut pauses_left: u32) -> impl FnMut() -> bool {
    move || {
        std::thread::sleep(pause);
        pauses_left -= 1;
        pauses_left > 0
    }
}

/// Locks a file together with others that only read. Returns `None` if another process holds it exclusively.
pub(super) fn lock_shared(file: File) -> io::Result<Option<Box<dyn Lock>>> {
    lock_file(file, File::try_lock_shared, retry_waiter(LOCK_PAUSE, LOCK_PAUSES))
}

/// Locks a file with `attempt`. If another process holds the lock, calls `pause` and tries again. Returns `None` once
/// `pause` returns `false`.
fn lock_file(
    file: File,
    attempt: fn(&File) -> Result<(), TryLockError>,
    mut pause: impl FnMut() -> bool,
) -> io::Result<Option<Box<dyn Lock>>> {
    loop {
        match attempt(&file) {
            Ok(()) => return Ok(Some(Box::new(RealLock(file)))),
            Err(TryLockError::WouldBlock) if pause() => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
}

#[derive(Debug)]
struct RealLock(File);

impl Lock for RealLock {
    fn is_named(&self, path: &Path) -> bool {
        matches!((id_of_file(&self.0), id_of_path(path)), (Ok(locked), Ok(named)) if locked == named)
    }
}

impl Drop for RealLock {
    fn drop(&mut self) {
        // Unlock explicitly, because closing the file is not enough. The lock would last as long as any copy of the
        // descriptor, and every program that this process starts has a copy for a moment, between fork and exec.
        if let Err(error) = self.0.unlock() {
            crate::log::warn!(%error, "the data directory may stay locked until this process ends");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Locks the file if that is possible without waiting.
    fn try_lock_file(path: &Path) -> Option<Box<dyn Lock>> {
        let file = File::options().write(true).create(true).truncate(false).open(path).expect("a file");
        lock_file(file, File::try_lock, || false).expect("it can be locked")
    }

    #[test]
    fn file_system_without_size_is_not_full() {
        assert_eq!([available_bytes(0, 0, 4096), available_bytes(9, 0, 4096)], [None, Some(0)]);
        assert_eq!(available_bytes(9, 2, 4096), Some(8192));
    }

    /// A program that is being started has a copy of the lock's file descriptor.
    #[test]
    fn dropped_lock_is_free_despite_forked_child() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("lock");
        let lock = RealLock(File::create(&path).expect("a file"));
        lock.0.try_lock().expect("it is new");
        // A copy of the descriptor, as fork makes for every open file.
        let _copy = lock.0.try_clone().expect("a second descriptor");
        assert!(try_lock_file(&path).is_none(), "it is taken");
        drop(lock);
        assert!(try_lock_file(&path).is_some());
    }

    #[test]
    fn briefly_held_lock_is_waited_for() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("lock");
        let mut held = try_lock_file(&path);
        let second = File::open(&path).expect("it is there");
        let lock = lock_file(second, File::try_lock, || held.take().is_some()).expect("it can be locked");
        assert!(lock.is_some() && try_lock_file(&path).is_none());
    }
}
