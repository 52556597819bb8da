//! Keeps a snapshot from taking the last free space of its disk. The log and a state machine on disk go on writing
//! meanwhile, and the node stops if one of them finds no space. A snapshot that fails costs nothing.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::log_storage::disk::{Disk, DiskFile};
use crate::log_storage::machine_space::MachineSpace;

/// Maximum size of the space that a snapshot leaves free, in bytes.
pub(super) const MARGIN_BYTES_MAX: u64 = 8 << 20;

/// A file that counts its disk as full while some space is left.
#[derive(Debug)]
pub(super) struct FileWithFreeSpaceMargin<'a> {
    file: &'a dyn DiskFile,
    disk: &'a dyn Disk,
    directory: &'a Path,
    /// `None` if the disk does not tell its free space.
    margin_bytes: Option<u64>,
    /// Where to record how much of its planned space the file has taken.
    pub(super) machine_space: Option<&'a MachineSpace>,
}

impl<'a> FileWithFreeSpaceMargin<'a> {
    /// Leaves a quarter of the space that is free now, up to [`MARGIN_BYTES_MAX`].
    pub(super) fn new(file: &'a dyn DiskFile, disk: &'a dyn Disk, directory: &'a Path) -> Self {
        let margin_bytes = disk.free_bytes(directory).ok().flatten().map(|free| MARGIN_BYTES_MAX.min(free / 4));
        Self { file, disk, directory, margin_bytes, machine_space: None }
    }
}

impl DiskFile for FileWithFreeSpaceMargin<'_> {
    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if let Some(margin_bytes) = self.margin_bytes
            && let Ok(Some(free)) = self.disk.free_bytes(self.directory)
            && free < margin_bytes + bytes.len() as u64
        {
            return Err(ErrorKind::StorageFull.into());
        }
        if let Some(space) = self.machine_space {
            space.record_written(offset + bytes.len() as u64);
        }
        self.file.write_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}
