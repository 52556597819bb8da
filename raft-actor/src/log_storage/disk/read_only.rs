//! Read-only access to the machine's file system, for programs that only inspect data.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::real::{RealDisk, RealFile, lock_shared};
use super::{Disk, DiskFile, Lock};

/// A view of this machine's file system that refuses all changes. It also works on a disk that is mounted read-only.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ReadOnlyDisk;

fn read_only_error<T>() -> io::Result<T> {
    Err(ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ReadOnlyDisk {
    fn create_directory(&self, _: &Path) -> io::Result<()> {
        read_only_error()
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(directory)
    }

    fn create(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
        read_only_error()
    }

    /// Opens an existing file for reading only.
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(RealFile::open_to_read(path)?))
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        read_only_error()
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        read_only_error()
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        read_only_error()
    }

    /// Takes a shared lock, which needs no permission to write. No process holds the lock of a file that does not
    /// exist.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        match File::open(path) {
            Ok(file) => lock_shared(file),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Some(Box::new(super::NoLock))),
            Err(error) => Err(error),
        }
    }
}
