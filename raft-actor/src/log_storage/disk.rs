//! The operations that a log needs from a file system.
//!
//! [`RealDisk`] is the machine's file system. A simulated disk implements the same interface, with a page cache that a
//! crash may lose. Written bytes are durable only after the `sync_data` of their file. Files that were created, renamed
//! or removed are durable only after the `sync_directory` of their directory.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

#[cfg(unix)]
mod descriptor_reserve;
mod gradual_sync;
#[cfg(unix)]
mod read_only;
#[cfg(unix)]
mod real;
#[cfg(not(unix))]
mod unsupported;

#[cfg(unix)]
pub(crate) use descriptor_reserve::HostDisk;
#[cfg(unix)]
pub(super) use descriptor_reserve::is_open_file_limit_error;
pub(crate) use gradual_sync::GradualSync;
#[cfg(unix)]
pub(crate) use read_only::ReadOnlyDisk;
#[cfg(unix)]
pub use real::RealDisk;
#[cfg(unix)]
pub(crate) use real::from_open_file;
#[cfg(not(unix))]
pub(super) use unsupported::is_open_file_limit_error;
#[cfg(not(unix))]
pub(crate) use unsupported::{HostDisk, HostDisk as ReadOnlyDisk, from_open_file};

/// A file system.
pub trait Disk: fmt::Debug + Send + Sync + 'static {
    /// Creates a directory and its missing parents, durably. Succeeds if the directory already exists.
    ///
    /// # Errors
    /// Fails if the operating system cannot create the directory; with [`ErrorKind::NotADirectory`] if something else
    /// has this name.
    fn create_directory(&self, path: &Path) -> io::Result<()>;

    /// Returns the names of everything in a directory, in no particular order.
    ///
    /// # Errors
    /// Fails if the operating system cannot list the directory.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;

    /// Creates an empty file for reading and writing. If the file exists, it is emptied.
    ///
    /// # Errors
    /// Fails if the operating system cannot create the file.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// Like [`create`](Disk::create), for a file that is not strictly needed: fails at once if the process has no free
    /// file descriptor, instead of waiting for one. The default calls `create`.
    ///
    /// # Errors
    /// Fails if the operating system cannot create the file.
    fn create_ahead(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.create(path)
    }

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// Fails if the operating system cannot open the file.
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// Opens an existing file for reading only. It may be on a read-only file system, or belong to another user. The
    /// default calls [`open`](Disk::open).
    ///
    /// # Errors
    /// Fails if the operating system cannot open the file.
    fn open_to_read(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open(path)
    }

    /// Like [`open`](Disk::open), for a file that only helps to find a fault: fails at once if the process has no free file
    /// descriptor. The default fails with [`ErrorKind::Unsupported`], so a node keeps no such file.
    ///
    /// # Errors
    /// Fails if the operating system cannot open the file.
    fn open_without_waiting(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let _ = path;
        Err(ErrorKind::Unsupported.into())
    }

    /// Renames a file. Replaces the file that had the new name.
    ///
    /// # Errors
    /// Fails if the operating system cannot rename the file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// Fails if the operating system cannot remove the file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// Fails if the operating system cannot sync the directory.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;

    /// Locks a file exclusively, even within this process, until the lock is dropped. Returns `None` if the file is
    /// already locked. Creates the file if needed.
    ///
    /// # Errors
    /// Fails if the operating system reports an error when it opens or locks the file.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>>;

    /// Returns the free space of the file system that contains a directory, in bytes, as far as this process may use it.
    /// The default returns `None`: the space is unknown or without a limit.
    ///
    /// # Errors
    /// Fails if the operating system reports an error when it is asked for the free space.
    fn free_bytes(&self, directory: &Path) -> io::Result<Option<u64>> {
        let _ = directory;
        Ok(None)
    }

    /// Checks, without a change, that this process could create a directory and write into it. The default succeeds.
    ///
    /// # Errors
    /// Fails as the attempt would.
    fn check_writable(&self, directory: &Path) -> io::Result<()> {
        let _ = directory;
        Ok(())
    }

    /// Returns whether something else than a plain file has this name, such as a link, a pipe or a device. It is not
    /// opened. The default returns `false`.
    fn is_special(&self, path: &Path) -> bool {
        let _ = path;
        false
    }

    /// Returns whether there is certainly no file with this name. A log asks after each sync, because a file that was
    /// deleted while it is open still accepts writes and syncs. The default returns `false`.
    fn is_missing(&self, path: &Path) -> bool {
        let _ = path;
        false
    }

    /// Returns whether other programs can delete files, so that a host has to look for its own now and then. The default returns `false`.
    fn may_lose_files(&self) -> bool {
        false
    }

    /// Gives a file that never changes a second name, so that it remains when the first one is removed. Replaces the
    /// file that had the name. The default copies the file. The new name is durable after the next
    /// [`sync_directory`](Disk::sync_directory).
    ///
    /// # Errors
    /// Fails if the operating system cannot link or copy the file.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        copy(self, from, to)
    }

    /// Returns whether a sync takes no time, as on memory that keeps its content without power.
    fn takes_no_time(&self) -> bool {
        false
    }
}

/// An open file. Reads and writes take offsets, so that readers and the writer can share it.
pub trait DiskFile: fmt::Debug + Send + Sync {
    /// Returns the file's length in bytes.
    ///
    /// # Errors
    /// Fails if the operating system cannot determine the file's length.
    fn length(&self) -> io::Result<u64>;

    /// Reads at `offset` until `buffer` is full or the file ends. Returns the number of bytes read.
    ///
    /// # Errors
    /// Fails if the operating system cannot read the file.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes all of `bytes` at `offset`. The file grows if needed.
    ///
    /// # Errors
    /// Fails if the operating system cannot write to the file. Any part of the bytes may have been written then.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Makes everything durable that was written to this file.
    ///
    /// # Errors
    /// Fails if the operating system cannot sync the file. After an error, the content of the disk is unknown, even if
    /// a later sync succeeds.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes the file at least `length` bytes long and allocates their space, so that writing there never fails for lack
    /// of space. The new bytes are zeros. The default fails with [`ErrorKind::Unsupported`].
    ///
    /// # Errors
    /// [`ErrorKind::StorageFull`] or [`ErrorKind::QuotaExceeded`] if there is not enough space. A part of it may be
    /// allocated then. [`ErrorKind::Unsupported`] if the file system cannot do this.
    fn allocate(&self, length: u64) -> io::Result<()> {
        let _ = length;
        Err(ErrorKind::Unsupported.into())
    }

    /// Frees the space after the first `length` bytes, if the file system supports this. The default does nothing.
    ///
    /// # Errors
    /// Fails if the operating system reports an error when it truncates the file.
    fn truncate(&self, length: u64) -> io::Result<()> {
        let _ = length;
        Ok(())
    }

    /// Returns whether `path` still names this file, and not a copy of it or nothing. A log asks after each sync. The
    /// default returns `None`, which means that this is unknown. The log then asks [`Disk::is_missing`].
    fn is_named(&self, path: &Path) -> Option<bool> {
        let _ = path;
        None
    }
}

/// A held lock. Dropping it releases the lock.
pub trait Lock: fmt::Debug + Send + Sync {
    /// Returns whether `path` certainly still names the locked file. The default returns `false`.
    fn is_named(&self, path: &Path) -> bool {
        let _ = path;
        false
    }
}

/// Stands in for a lock where there is no file to lock.
#[derive(Debug)]
pub(crate) struct NoLock;

impl Lock for NoLock {}

/// Replaces the file `name` in `directory` atomically: after a crash, it has either the old or the new content. If the
/// temporary file exists, its space is used.
pub(super) fn replace(disk: &dyn Disk, directory: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let file = open_temporary(disk, directory, name)?;
    file.write_at(content, 0)?;
    file.truncate(content.len() as u64)?;
    file.sync_data()?;
    drop(file);
    disk.rename(&directory.join(temporary_name(name)), &directory.join(name))?;
    disk.sync_directory(directory)
}

/// Opens the temporary file for `name` with the space that it has, or creates it.
pub(super) fn open_temporary(disk: &dyn Disk, directory: &Path, name: &str) -> io::Result<Box<dyn DiskFile>> {
    let temporary = directory.join(temporary_name(name));
    match disk.open(&temporary) {
        Err(error) if error.kind() == ErrorKind::NotFound => disk.create(&temporary),
        // Another user has left it.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            disk.remove(&temporary).and_then(|()| disk.create(&temporary))
        }
        opened => opened,
    }
}

/// Number of bytes that are copied at once.
const COPY_BYTES: usize = 1 << 20;

/// Copies a file, and syncs the copy.
pub(crate) fn copy(disk: &(impl Disk + ?Sized), from: &Path, to: &Path) -> io::Result<()> {
    let source = disk.open(from)?;
    let target = disk.create(to)?;
    let mut buffer = vec![0; COPY_BYTES];
    let mut sync = GradualSync::default();
    let mut offset = 0;
    loop {
        let count = source.read_at(&mut buffer, offset)?;
        if count == 0 {
            return sync.end(target.as_ref());
        }
        target.write_at(&buffer[..count], offset)?;
        sync.record_write(target.as_ref(), count)?;
        offset += count as u64;
    }
}

/// Reads a small file completely, or its first `length_max` bytes if it is larger. Returns `None` if it does not exist.
pub(super) fn read_small_file(disk: &dyn Disk, path: &Path, length_max: usize) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        other => other?,
    };
    let length = usize::try_from(file.length()?).unwrap_or(usize::MAX).min(length_max);
    let mut content = vec![0; length];
    let read = file.read_at(&mut content, 0)?;
    content.truncate(read);
    Ok(Some(content))
}

/// Returns the temporary name of a file that is not complete yet.
pub(super) fn temporary_name(name: &str) -> PathBuf {
    PathBuf::from(format!("{name}.tmp"))
}

/// Returns the names in a directory. A missing directory counts as empty.
pub(crate) fn list_or_empty(disk: &dyn Disk, directory: &Path) -> io::Result<Vec<String>> {
    match disk.list(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        names => names,
    }
}
