//! Opens, renames and removes the files of the log. Errors name the file.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::segment::{NEXT_NAME, RESERVE_NAME, Segment, WalFileName, segment_name, set_aside_name, spare_name};
use crate::log_storage::LogError;
use crate::log_storage::directory_lock::DirectoryLock;
use crate::log_storage::disk::{Disk, DiskFile};
use crate::log_storage::error::io_error;

/// The directory of the log.
#[derive(Debug)]
pub(super) struct WalDirectory {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    pub(super) lock: DirectoryLock,
}

/// A file that the next segment reuses.
#[derive(Debug)]
pub(super) struct SpareFile {
    pub(super) name: String,
    pub(super) file: Box<dyn DiskFile>,
    /// Number of bytes of the spare file that were already written, so that writing there again needs no allocation.
    pub(super) length: u64,
}

/// The numbers of the files in the directory, by kind.
#[derive(Debug, Default)]
pub(super) struct FileListing {
    /// Numbers of the segments, ascending.
    pub(super) segments: Vec<u32>,
    /// Numbers of the spare files, ascending.
    pub(super) spares: Vec<u32>,
    /// Numbers of the damaged segments that were set aside, in no particular order.
    pub(super) aside: Vec<u32>,
}

impl WalDirectory {
    /// Creates the directory if needed, and locks it.
    pub(super) fn open(disk: Arc<dyn Disk>, directory: PathBuf) -> Result<Self, LogError> {
        disk.create_directory(&directory).map_err(io_error("create the directory", &directory))?;
        let lock = DirectoryLock::take(&disk, &directory)?;
        Ok(Self { disk, directory, lock })
    }

    /// Creates and locks the directory again if it was deleted.
    pub(super) fn replace_if_lost(&mut self) -> Result<(), LogError> {
        if self.disk.is_missing(&self.directory) {
            *self = Self::open(Arc::clone(&self.disk), self.directory.clone())?;
        }
        Ok(())
    }

    /// Lists the directory, and removes unfinished files of an interrupted run. Also syncs the directory, because a
    /// name that was given just before a crash of the process could still be lost in a crash of the machine.
    pub(super) fn list_files(&self) -> Result<FileListing, LogError> {
        let mut survey = FileListing::default();
        for name in self.disk.list(&self.directory).map_err(io_error("list", &self.directory))? {
            match WalFileName::parse(&name) {
                WalFileName::Segment(number) => survey.segments.push(number),
                WalFileName::Spare(number) => survey.spares.push(number),
                WalFileName::Aside(number) => survey.aside.push(number),
                WalFileName::Temporary => self.remove(&name)?,
                WalFileName::Foreign => {}
            }
        }
        survey.segments.sort_unstable();
        survey.spares.sort_unstable();
        self.sync_directory()?;
        Ok(survey)
    }

    pub(super) fn disk(&self) -> &dyn Disk {
        self.disk.as_ref()
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn segment_path(&self, number: u32) -> PathBuf {
        self.directory.join(segment_name(number))
    }

    pub(super) fn open_segment(&self, number: u32) -> Result<Segment, LogError> {
        let path = self.segment_path(number);
        let file = self.disk.open(&path).map_err(io_error("open", &path))?;
        Ok(Segment { number, path, file })
    }

    pub(super) fn open_spare(&self, number: u32) -> Result<SpareFile, LogError> {
        let path = self.directory.join(spare_name(number));
        let file = self.disk.open(&path).map_err(io_error("open", &path))?;
        let length = file.length().map_err(io_error("measure", &path))?;
        Ok(SpareFile { name: spare_name(number), file, length })
    }

    pub(super) fn create_spare(&self) -> Result<SpareFile, LogError> {
        let path = self.directory.join(spare_name(0));
        let file = self.disk.create_ahead(&path).map_err(io_error("create", &path))?;
        Ok(SpareFile { name: spare_name(0), file, length: 0 })
    }

    /// Opens or creates the file that reserves space for a full disk, and allocates its space.
    pub(super) fn open_reserve(&self, bytes: u64) -> io::Result<SpareFile> {
        let path = self.directory.join(RESERVE_NAME);
        let file = match self.disk.open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => self.disk.create_ahead(&path)?,
            opened => opened?,
        };
        if let Err(error) = file.allocate(bytes) {
            drop(file);
            // Give back what was allocated, because other files need it.
            self.disk.remove(&path)?;
            return Err(error);
        }
        Ok(SpareFile { name: RESERVE_NAME.to_owned(), length: file.length()?, file })
    }

    /// Turns the file that reserves space for a full disk into a spare file, which the next segment can reuse. Returns
    /// whether there was such a file.
    pub(super) fn turn_reserve_into_spare(&self) -> Result<bool, LogError> {
        let path = self.directory.join(RESERVE_NAME);
        match self.disk.rename(&path, &self.directory.join(spare_name(0))) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            renamed => renamed.map_err(io_error("rename", &path))?,
        }
        self.sync_directory()?;
        Ok(true)
    }

    pub(super) fn remove_spare(&self, number: u32) -> Result<(), LogError> {
        self.remove(&spare_name(number))
    }

    /// Returns a file for the next segment, and its length. The file has a temporary name, so it is not part of the log
    /// yet.
    pub(super) fn prepare_next_segment(&self, spare: Option<SpareFile>) -> Result<(Box<dyn DiskFile>, u64), LogError> {
        let path = self.directory.join(NEXT_NAME);
        let Some(spare) = spare else {
            return Ok((self.disk.create(&path).map_err(io_error("create", &path))?, 0));
        };
        self.rename(&spare.name, NEXT_NAME)?;
        // Make the new name durable before anything is written to the file. Otherwise a crash could leave a spare file
        // that contains records of a future segment. They would count as valid once the file is used for that segment.
        self.sync_directory()?;
        Ok((spare.file, spare.length))
    }

    /// Gives the file of the next segment its final name. From now on it is part of the log.
    pub(super) fn publish_next_segment(&self, number: u32) -> Result<(), LogError> {
        self.rename(NEXT_NAME, &segment_name(number))?;
        self.sync_directory()
    }

    /// Turns an obsolete segment into a spare file for a later one.
    pub(super) fn keep_as_spare(&self, segment: Segment) -> Result<SpareFile, LogError> {
        let length = segment.file.length().map_err(io_error("measure", &segment.path))?;
        let name = spare_name(segment.number);
        self.rename(&segment_name(segment.number), &name)?;
        self.sync_directory()?;
        Ok(SpareFile { name, file: segment.file, length })
    }

    /// Removes an obsolete segment. Makes this durable at once, so that a crash never brings back an earlier segment
    /// without the ones after it.
    pub(super) fn remove_segment(&self, number: u32) -> Result<(), LogError> {
        self.remove(&segment_name(number))?;
        self.sync_directory()
    }

    /// Renames damaged segments durably, so that they are no longer part of the log.
    pub(super) fn set_aside(&self, numbers: &[u32]) -> Result<(), LogError> {
        numbers.iter().try_for_each(|number| self.rename(&segment_name(*number), &set_aside_name(*number)))?;
        self.sync_directory()
    }

    /// Removes a segment that was set aside.
    pub(super) fn remove_set_aside_segment(&self, number: u32) -> Result<(), LogError> {
        self.remove(&set_aside_name(number))
    }

    fn remove(&self, name: &str) -> Result<(), LogError> {
        let path = self.directory.join(name);
        self.disk.remove(&path).map_err(io_error("remove", &path))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), LogError> {
        let from = self.directory.join(from);
        self.disk.rename(&from, &self.directory.join(to)).map_err(io_error("rename", &from))
    }

    fn sync_directory(&self) -> Result<(), LogError> {
        self.disk.sync_directory(&self.directory).map_err(io_error("sync", &self.directory))
    }
}
