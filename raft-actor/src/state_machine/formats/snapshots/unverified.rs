//! Stores the [unverified snapshots](crate::builds::Unverified) of a group beside its newest snapshot, which they never replace.

use std::io;
use std::path::Path;

use raft_actor_core::{LogIndex, SnapshotMeta};

use super::SnapshotError;
use super::file::SnapshotFile;
use super::format::{SnapshotHeader, SnapshotWriter};
use super::id::SnapshotId;
use super::space_margin::FileWithFreeSpaceMargin;
use super::store::{SnapshotStore, StoreState, lock};
use super::verifier::IncrementalVerifier;
use crate::builds::{Flaw, Release, Unverified, is_needed};
use crate::encoding::is_undecodable;
use crate::log_storage::disk::DiskFile;
use crate::machine_errors::snapshot::{io_error, remove_obsolete_file};

/// Maximum number of characters that are stored of the error of a check.
const ERROR_CHARS_MAX: usize = 500;

#[derive(Debug, Clone)]
pub(crate) struct UnverifiedFile {
    pub(crate) file: SnapshotFile,
    pub(crate) flaw: Flaw,
}

impl UnverifiedFile {
    pub(crate) fn describe(&self) -> Unverified {
        Unverified { end: self.file.id().position.index, flaw: self.flaw.clone() }
    }
}

/// Notes whether the disk has failed during the check of a snapshot.
pub(super) struct WatchedReader<'a> {
    pub(super) inner: &'a mut dyn io::Read,
    pub(super) has_failed: &'a mut bool,
}

impl io::Read for WatchedReader<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.inner.read(bytes).inspect_err(|_| *self.has_failed = true)
    }
}

impl SnapshotStore {
    /// Returns the same store. A snapshot that is written through it and fails its check is kept as an unverified one of this build.
    pub(crate) fn keeping_unverified(&self, in_charge: Option<Release>) -> Self {
        Self { keeps_unverified_of: in_charge, ..self.clone() }
    }

    /// Returns the unverified snapshots, the oldest first. Never waits for the disk.
    pub(crate) fn unverified(&self) -> Vec<UnverifiedFile> {
        lock(&self.shared.unverified).clone()
    }

    /// Returns the oldest unverified snapshot that covers this entry.
    pub(crate) fn unverified_from(&self, index: LogIndex) -> Option<UnverifiedFile> {
        lock(&self.shared.unverified).iter().find(|stored| stored.file.id().position.index >= index).cloned()
    }

    /// Stops offering a file that is damaged. The next start removes it.
    pub(crate) fn forget_unverified(&self, id: SnapshotId) {
        lock(&self.shared.unverified).retain(|stored| stored.file.id() != id);
    }

    /// Verifies the checksums of these files, which a start has found, and removes those that are damaged or not needed.
    pub(super) fn open_unverified(&self, mut ids: Vec<SnapshotId>) -> Result<(), SnapshotError> {
        let StoreState { disk, directory, group, .. } = &*self.shared;
        SnapshotId::sort(&mut ids);
        for id in ids {
            let path = directory.join(id.unverified_name());
            let file = disk.open(&path).map_err(io_error("open", &path))?;
            match IncrementalVerifier::default().finish_with_header(file.as_ref(), &path, *group, Some(id)) {
                Ok((_, SnapshotHeader { meta, flaw: Some(flaw), .. })) => {
                    let file = SnapshotFile::new(id, meta, path, *group, file);
                    lock(&self.shared.unverified).push(UnverifiedFile { file, flaw });
                }
                Ok(_) | Err(SnapshotError::Damaged { .. }) => {
                    crate::log::warn!(path = %path.display(), "an unverified snapshot is damaged, so this node removes it");
                    disk.remove(&path).map_err(io_error("remove", &path))?;
                }
                Err(error) => return Err(error),
            }
        }
        self.shared.remove_needless_unverified();
        Ok(())
    }

    /// Keeps a copy of a snapshot that has failed its check with this error, if a build is in charge.
    pub(super) fn keep_unverified(&self, failed: &SnapshotFile, error: &SnapshotError) {
        let Some(release) = self.keeps_unverified_of.clone() else { return };
        let SnapshotError::Machine { source, .. } = error else { return };
        if self.unverified().iter().any(|stored| stored.file.id().position == failed.id().position) {
            return;
        }
        let error = source.to_string().chars().take(ERROR_CHARS_MAX).collect();
        let flaw = Flaw { release, has_other_values: !is_undecodable(source), error };
        if let Err(error) = self.copy_with_flaw(failed, flaw) {
            crate::log::warn!(%error, "a state that cannot be read back is not stored for the next build either");
        }
    }

    fn copy_with_flaw(&self, failed: &SnapshotFile, flaw: Flaw) -> Result<(), SnapshotError> {
        let shared = &*self.shared;
        let (mut temporary, path, file) = self.create_temporary()?;
        let with_margin = FileWithFreeSpaceMargin::new(file.as_ref(), shared.disk.as_ref(), &shared.directory);
        let header = SnapshotHeader { group: shared.group, meta: failed.meta().clone(), flaw: Some(flaw.clone()) };
        let copy = || {
            let mut writer = SnapshotWriter::begin_with(&with_margin, header, failed.format()?)?;
            writer.sync = shared.gradual_sync();
            let copied = io::copy(&mut self.body(failed), &mut writer);
            writer.failed.take().map_or(copied, Err)?;
            let (id, mut sync) = writer.end()?;
            sync.end(file.as_ref()).map(|()| id)
        };
        let id = copy().map_err(io_error("write to", &path))?;
        shared.publish_unverified(&path, (id, failed.meta().clone()), flaw, file)?;
        temporary.path = None;
        Ok(())
    }
}

impl StoreState {
    /// Gives a durable file its final name, and makes that name durable.
    pub(super) fn publish_unverified(
        &self,
        temporary: &Path,
        (id, meta): (SnapshotId, SnapshotMeta),
        flaw: Flaw,
        file: Box<dyn DiskFile>,
    ) -> Result<SnapshotFile, SnapshotError> {
        let _publishing = self.keep_open()?;
        let path = self.directory.join(id.unverified_name());
        self.disk.rename(temporary, &path).map_err(io_error("rename", temporary))?;
        self.disk.sync_directory(&self.directory).map_err(io_error("sync", &self.directory))?;
        let file = SnapshotFile::new(id, meta, path, self.group, file);
        let mut stored = lock(&self.unverified);
        stored.retain(|known| known.file.id() != id);
        stored.push(UnverifiedFile { file: file.clone(), flaw });
        stored.sort_by_key(|known| known.file.id().position.index);
        drop(stored);
        self.remove_needless_unverified();
        Ok(file)
    }

    /// Call this while the store is kept open. If a crash brings a file back, the next start removes it.
    pub(super) fn remove_needless_unverified(&self) {
        let verified = match &*lock(&self.newest) {
            Some(newest) => newest.id().position.index,
            None => LogIndex::ZERO,
        };
        let mut stored = lock(&self.unverified);
        let all = Vec::from_iter(stored.iter().map(UnverifiedFile::describe));
        let needless = Vec::from_iter(stored.extract_if(.., |one| !is_needed(&one.describe(), &all, verified)));
        drop(stored);
        for one in needless {
            remove_obsolete_file(self.disk.as_ref(), one.file.path());
        }
    }
}
