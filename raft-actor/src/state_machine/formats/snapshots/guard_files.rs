//! The files beside the snapshots: the record of the [guard](crate::state_machine::guard), the state of a stop, and the apply note.

use std::io::{self, Write};
use std::path::Path;

use raft_actor_core::SnapshotMeta;

use super::format::SnapshotWriter;
use super::id::{STATE_RECORD_FILE, STOP_STATE_FILE};
use super::space_margin::FileWithFreeSpaceMargin;
use super::store::{CancellableIo, SnapshotStore};
use super::{SnapshotError, SnapshotFile, SnapshotId};
use crate::log_storage::disk::DiskFile;
use crate::log_storage::{LogError, SealedFile};
use crate::machine_errors::snapshot::{io_error, remove_obsolete_file};

impl SnapshotStore {
    /// Returns `None` if the file is missing or damaged.
    pub(crate) fn read_record<T: SealedFile>(&self) -> Result<Option<T>, LogError> {
        T::read(self.shared.disk.as_ref(), &self.shared.directory.join(STATE_RECORD_FILE))
    }

    /// Does nothing once the store is closed.
    pub(crate) fn store_record(&self, record: &impl SealedFile) -> Result<(), LogError> {
        let Ok(_open) = self.shared.keep_open() else { return Ok(()) };
        record.store(self.shared.disk.as_ref(), &self.shared.directory, STATE_RECORD_FILE)
    }

    /// A closed store creates nothing, because its group may be destroyed.
    pub(crate) fn create_unless_closed(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let _open = self.shared.keep_open().map_err(io::Error::other)?;
        self.shared.disk.create_ahead(path)
    }

    /// Writes a file in the format of a snapshot. Its name becomes durable with the record that refers to it.
    pub(crate) fn write_stop_state(
        &self,
        meta: &SnapshotMeta,
        format: u32,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<SnapshotId, SnapshotError> {
        let shared = &*self.shared;
        let path = self.shared.directory.join(STOP_STATE_FILE);
        let file = shared.keep_open().and_then(|_open| shared.disk.create(&path).map_err(io_error("create", &path)))?;
        let with_margin = FileWithFreeSpaceMargin::new(file.as_ref(), shared.disk.as_ref(), &shared.directory);
        let write = || {
            let mut writer = SnapshotWriter::begin(&with_margin, shared.group, meta, format)?;
            let filled = fill(&mut CancellableIo { shared, inner: &mut writer });
            writer.failed.take().map_or(filled, Err)?;
            let (id, mut sync) = writer.end()?;
            sync.end(file.as_ref()).map(|()| id)
        };
        write().map_err(io_error("write to", &path)).inspect_err(|_| self.remove_stop_state())
    }

    pub(crate) fn open_stop_state(&self, id: SnapshotId) -> Result<SnapshotFile, SnapshotError> {
        SnapshotFile::open(self.shared.disk.as_ref(), &self.shared.directory.join(STOP_STATE_FILE), self.group(), id)
    }

    /// Makes the state of the stop the newest snapshot.
    pub(crate) fn adopt_stop_state(&self, file: SnapshotFile) -> Result<(), SnapshotError> {
        let id = file.id();
        let meta = file.meta().clone();
        let path = file.path().to_owned();
        self.shared.publish(&path, id, meta, file.into_file().expect("no reader is left")).map(drop)
    }

    pub(crate) fn remove_stop_state(&self) {
        let disk = self.shared.disk.as_ref();
        let path = self.shared.directory.join(STOP_STATE_FILE);
        if let Ok(_open) = self.shared.keep_open()
            && !disk.is_missing(&path)
        {
            remove_obsolete_file(disk, &path);
        }
    }
}
