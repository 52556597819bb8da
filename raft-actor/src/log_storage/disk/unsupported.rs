//! The file system on systems other than Unix. Data directories are not supported there, because no tested way exists
//! to make the name of a new file durable.

use std::io::{self, ErrorKind};
use std::path::Path;

use super::{Disk, DiskFile, Lock};

/// A disk that refuses every operation, because this platform is not supported.
#[derive(Debug, Default)]
pub(crate) struct HostDisk;

/// Returns whether the process has reached its limit of open files.
pub(in crate::log_storage) fn is_open_file_limit_error(_: &io::Error) -> bool {
    false
}

fn unsupported_error<T>() -> io::Result<T> {
    let advice = "nodes keep data directories on Unix systems only; run them there and use them from here with a \
                  RemoteClient, or keep the log in memory";
    Err(io::Error::new(ErrorKind::Unsupported, advice))
}

impl Disk for HostDisk {
    fn create_directory(&self, _: &Path) -> io::Result<()> {
        unsupported_error()
    }

    fn list(&self, _: &Path) -> io::Result<Vec<String>> {
        unsupported_error()
    }

    fn create(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
        unsupported_error()
    }

    fn open(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
        unsupported_error()
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        unsupported_error()
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        unsupported_error()
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        unsupported_error()
    }

    fn lock(&self, _: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        unsupported_error()
    }
}

/// Fails like every other way to a file.
pub(crate) fn from_open_file(_: std::fs::File) -> io::Result<Box<dyn DiskFile>> {
    unsupported_error()
}
