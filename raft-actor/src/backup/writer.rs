//! Stores a backup in a file.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{BackupError, io_error};
use super::file::BackupInfo;
use super::file_slice::{FileSlice, from_snapshot_error};
use super::format::{self, BEGINNING_BYTES_MAX, BackupHeader};
use crate::log_storage::disk::{Disk, GradualSync, HostDisk, Lock};
use crate::state_machine::snapshots::IncrementalVerifier;

/// Writes a backup into a file, and checks it meanwhile.
///
/// The file has the suffix `.partial` until [`finish`](Self::finish) has found everything in order and on the disk. So a
/// file with the final name is always complete. Dropping the writer earlier removes what was written.
#[derive(Debug)]
pub struct BackupWriter {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// The name of the file until it is complete.
    partial: PathBuf,
    /// Whether the file has its final name.
    is_complete: bool,
    replaces: bool,
    /// The backup file that is being written. The snapshot begins within it, at an offset that is known once the header
    /// was read.
    file: FileSlice,
    sync: GradualSync,
    /// Number of bytes that were written to the backup file so far.
    length: u64,
    header: Option<BackupHeader>,
    checked: IncrementalVerifier,
    _lock: Option<Box<dyn Lock>>,
}

impl BackupWriter {
    /// Begins a new file.
    ///
    /// # Errors
    /// [`BackupError::Exists`] if there is a file with this name, [`BackupError::InUse`] if another process writes one,
    /// [`BackupError::Io`].
    pub fn create(path: impl AsRef<Path>) -> Result<Self, BackupError> {
        Self::create_on(Arc::new(HostDisk::default()), path.as_ref(), false)
    }

    /// Begins a file that replaces an older one when it is complete. Until then, the older one stays.
    ///
    /// # Errors
    /// [`BackupError::NotAFile`] if a link, a pipe or a device has this name, [`BackupError::InUse`] if another process
    /// writes a file with it, [`BackupError::Io`].
    pub fn replace(path: impl AsRef<Path>) -> Result<Self, BackupError> {
        Self::create_on(Arc::new(HostDisk::default()), path.as_ref(), true)
    }

    /// Like [`create`](Self::create), on a given disk instead of the machine's file system. With `replaces`, like
    /// [`replace`](Self::replace).
    ///
    /// # Errors
    /// The errors of `create` and `replace`.
    pub fn create_on(disk: Arc<dyn Disk>, path: &Path, replaces: bool) -> Result<Self, BackupError> {
        check_may_create_file(disk.as_ref(), path, replaces)?;
        let mut partial = path.as_os_str().to_owned();
        partial.push(".partial");
        let partial = PathBuf::from(partial);
        check_may_create_file(disk.as_ref(), &partial, true)?;
        let lock = match disk.lock(&partial) {
            Ok(None) => return Err(BackupError::InUse { path: path.to_owned() }),
            Ok(lock) => lock,
            // Some network file systems have no locks. If there is another problem, `create` reports it.
            Err(_) => None,
        };
        let file = disk.create(&partial).map_err(io_error("create", &partial))?;
        Ok(Self {
            disk,
            path: path.to_owned(),
            partial,
            is_complete: false,
            replaces,
            file: FileSlice { file, start: 0, progress: Box::new(|_| ()) },
            sync: GradualSync::default(),
            length: 0,
            header: None,
            checked: IncrementalVerifier::default(),
            _lock: lock,
        })
    }

    /// Appends the next bytes of the backup, and checks the parts that are complete.
    ///
    /// # Errors
    /// [`BackupError::Io`] if they cannot be written, and the errors of [`BackupFile::open`](super::BackupFile::open) if
    /// they are no backup.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.append_unchecked(bytes)?;
        if self.header.is_none() && self.length >= BEGINNING_BYTES_MAX {
            self.read_header()?;
        }
        if self.header.is_some() {
            let length = self.length.saturating_sub(self.file.start);
            self.checked.verify_up_to(&self.file, &self.path, length).map_err(from_snapshot_error(self.file.start))?;
        }
        Ok(())
    }

    /// Appends bytes of a backup in another format, which the caller checks.
    ///
    /// # Errors
    /// [`BackupError::Io`] if they cannot be written.
    pub fn append_unchecked(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.file.file.write_at(bytes, self.length).map_err(io_error("write to", &self.path))?;
        self.sync.record_write(self.file.file.as_ref(), bytes.len()).map_err(io_error("sync", &self.path))?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    fn read_header(&mut self) -> Result<(), BackupError> {
        let (header, start) = format::read(self.file.file.as_ref(), &self.path)?;
        self.header = Some(header);
        self.file.start = start;
        Ok(())
    }

    /// Checks the rest of the backup, makes the file durable, and gives it its final name. Returns what it contains.
    ///
    /// # Errors
    /// The errors of [`BackupFile::open`] if the backup is incomplete or damaged, [`BackupError::Exists`],
    /// [`BackupError::Io`]. What was written is then removed, unless only the sync of its directory has failed.
    ///
    /// [`BackupFile::open`]: super::BackupFile::open
    pub fn finish(mut self) -> Result<BackupInfo, BackupError> {
        if self.header.is_none() {
            self.read_header()?;
        }
        let header = self.header.take().expect("it was just read");
        let start = self.file.start;
        let checked = std::mem::take(&mut self.checked);
        let checked = checked.finish(&self.file, &self.path, header.group, header.snapshot);
        let (id, _) = checked.map_err(from_snapshot_error(start))?;
        self.finish_unchecked()?;
        Ok(BackupInfo::of(header, id, start))
    }

    /// Makes the file durable, and gives it its final name. This ends a file of [`append_unchecked`](Self::append_unchecked).
    ///
    /// # Errors
    /// If it cannot be synced or renamed.
    pub fn finish_unchecked(mut self) -> Result<(), BackupError> {
        self.sync.end(self.file.file.as_ref()).map_err(io_error("sync", &self.path))?;
        check_may_create_file(self.disk.as_ref(), &self.path, self.replaces)?;
        self.disk.rename(&self.partial, &self.path).map_err(io_error("rename", &self.partial))?;
        self.is_complete = true;
        let directory = self.path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        match self.disk.sync_directory(directory) {
            // Some network shares have no such call. The file itself is synced, and nothing more can be done there.
            Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
            outcome => outcome.map_err(io_error("sync", directory)),
        }
    }
}

/// Fails if something has this name, unless it is a plain file that may be replaced.
fn check_may_create_file(disk: &dyn Disk, path: &Path, replaces: bool) -> Result<(), BackupError> {
    if disk.is_special(path) {
        return Err(BackupError::NotAFile { path: path.to_owned() });
    }
    if replaces {
        return Ok(());
    }
    match disk.open_to_read(path) {
        Ok(_) => Err(BackupError::Exists { path: path.to_owned() }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(io_error("open", path)(error)),
    }
}

impl Write for BackupWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.append(bytes).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    /// Does nothing, because [`finish`](Self::finish) makes the file durable.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for BackupWriter {
    fn drop(&mut self) {
        if !self.is_complete
            && let Err(error) = self.disk.remove(&self.partial)
        {
            crate::log::warn!(path = %self.partial.display(), %error, "an incomplete backup is left; it can be removed");
        }
    }
}
