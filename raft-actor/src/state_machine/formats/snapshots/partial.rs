//! Receives a snapshot chunk by chunk.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::SnapshotMeta;

use super::SnapshotError;
use super::file::SnapshotFile;
use super::format::{FormatError, SnapshotHeader, SnapshotParser, VerifiedBlock};
use super::id::SnapshotId;
use super::preload::{LoadState, LoadedState, Preload};
use super::store::{SnapshotStore, StoreState};
use super::unverified::UnverifiedFile;
use super::verifier::IncrementalVerifier;
use crate::builds::Flaw;
use crate::log_storage::disk::{DiskFile, GradualSync};
use crate::machine_errors::snapshot::{io_error, remove_obsolete_file};

/// The snapshots that a store receives. At most one is being received. Complete ones wait until they are adopted or
/// dropped.
#[derive(Debug, Default)]
pub(super) struct IncomingSnapshots {
    current: Option<IncomingSnapshot>,
    complete: Vec<SnapshotId>,
    /// A snapshot that an earlier process has received in part. How much of its file is valid is not known yet.
    leftover: Option<SnapshotId>,
    last_owner: u64,
}

#[derive(Debug)]
struct IncomingSnapshot {
    id: SnapshotId,
    received: u64,
    /// Identifies the [`PartialSnapshot`] that receives this snapshot now. No other one may continue.
    owner: u64,
}

impl IncomingSnapshots {
    pub(super) fn new(leftover: Option<SnapshotId>) -> Self {
        Self { leftover, ..Self::default() }
    }

    /// Ends the reception of a snapshot, so that its file can be removed. Returns `false` if it is complete, and so has an owner.
    pub(super) fn abandon(&mut self, id: SnapshotId) -> bool {
        self.current.take_if(|current| current.id == id);
        self.leftover.take_if(|left| *left == id);
        !self.complete.contains(&id)
    }

    fn is_owned_by(&self, owner: u64) -> bool {
        self.current.as_ref().is_some_and(|current| current.owner == owner)
    }
}

/// The error for a [`PartialSnapshot`] that may not continue, because a later one receives the same snapshot or another
/// one.
const REPLACED: SnapshotError = SnapshotError::Over { reason: "another one was begun" };
const COMPLETE: SnapshotError =
    SnapshotError::Over { reason: "the snapshot is complete and waits for its installation" };

/// Starts to receive a snapshot, or continues an earlier reception.
pub(super) fn receive(shared: &Arc<StoreState>, id: SnapshotId) -> Result<PartialSnapshot, SnapshotError> {
    let mut receptions = shared.lock_incoming();
    shared.check_open()?;
    if receptions.complete.contains(&id) {
        return Err(COMPLETE);
    }
    let path = shared.directory.join(id.name_while_receiving());
    let disk = shared.disk.as_ref();
    let others = [receptions.current.take_if(|current| current.id != id).map(|current| current.id)];
    for other in others.into_iter().chain([receptions.leftover.take_if(|left| *left != id)]).flatten() {
        remove_obsolete_file(disk, &shared.directory.join(other.name_while_receiving()));
    }
    let open = || disk.open(&path).map_err(io_error("open", &path));
    let leftover = receptions.leftover.take();
    let (file, received) = match (&receptions.current, leftover) {
        (Some(current), _) => (open()?, current.received),
        (None, Some(_)) => {
            let file = open()?;
            let received = salvage(file.as_ref(), id).map_err(io_error("go on with", &path))?;
            (file, received)
        }
        (None, None) => (disk.create(&path).map_err(io_error("create", &path))?, 0),
    };
    receptions.last_owner += 1;
    let owner = receptions.last_owner;
    receptions.current = Some(IncomingSnapshot { id, received, owner });
    drop(receptions);
    let sync = shared.gradual_sync();
    let verifier = IncrementalVerifier::default();
    Ok(PartialSnapshot { shared: Arc::clone(shared), id, path, file, sync, verifier, received, owner, preload: None })
}

/// Determines how much of a file from an earlier process is valid. A crash may have damaged its end, so only complete
/// blocks count. Everything after them is received again.
fn salvage(file: &dyn DiskFile, id: SnapshotId) -> std::io::Result<u64> {
    let mut parser = match SnapshotParser::begin(file) {
        Ok(parser) => parser,
        Err(FormatError::Io(error)) => return Err(error),
        Err(FormatError::Damaged { .. } | FormatError::Version { .. }) => return Ok(0),
    };
    loop {
        // Write the valid part again. If a sync failed earlier, the page cache may treat its pages as clean, and a
        // later sync would confirm data that is not on the disk.
        let (raw, end) = parser.raw();
        if end > id.size_bytes {
            return Ok(0);
        }
        file.write_at(raw, end - raw.len() as u64)?;
        match parser.next(file) {
            Ok(VerifiedBlock::Machine) => {}
            Ok(VerifiedBlock::End(found)) if found == id => {
                let (raw, end) = parser.raw();
                file.write_at(raw, end - raw.len() as u64)?;
                return Ok(end);
            }
            // The file is complete, but its content does not match its name. Receive it again from the beginning.
            Ok(VerifiedBlock::End(_)) => return Ok(0),
            Err(FormatError::Io(error)) => return Err(error),
            Err(FormatError::Damaged { .. } | FormatError::Version { .. }) => return Ok(parser.raw().1),
        }
    }
}

/// A snapshot that was received in part. After it was dropped, the reception can be
/// [continued](super::SnapshotStore::receive), even by a later process.
pub(crate) struct PartialSnapshot {
    shared: Arc<StoreState>,
    id: SnapshotId,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    sync: GradualSync,
    verifier: IncrementalVerifier,
    preload: Option<Preload>,
    received: u64,
    owner: u64,
}

impl fmt::Debug for PartialSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartialSnapshot")
            .field("id", &self.id)
            .field("received", &self.received)
            .finish_non_exhaustive()
    }
}

impl PartialSnapshot {
    pub(super) fn start_preload(&mut self, store: SnapshotStore, load: LoadState) {
        let Ok(file) = self.shared.disk.open(&self.path) else { return };
        self.preload = Preload::start(store, file, &self.path, self.id, load);
        self.preload.iter().for_each(|preload| preload.record_received(self.received));
    }

    /// Returns the number of bytes received, counted from the beginning of the file.
    pub(crate) fn received(&self) -> u64 {
        self.received
    }

    /// Appends a chunk that starts at `offset`. Bytes that are already present are skipped.
    ///
    /// # Errors
    /// [`SnapshotError::Gap`] if the chunk starts after the received bytes or ends after the end of the file.
    /// [`SnapshotError::Over`] if another reception has begun. [`SnapshotError::Io`], after which no byte of the chunk
    /// counts, and after a failed sync none at all. [`SnapshotError::Damaged`], after which none counts either.
    pub(crate) fn append(&mut self, offset: u64, bytes: &[u8]) -> Result<(), SnapshotError> {
        let end = offset.saturating_add(bytes.len() as u64);
        if offset > self.received || end > self.id.size_bytes {
            return Err(SnapshotError::Gap { offset, received: self.received, size_bytes: self.id.size_bytes });
        }
        if !self.shared.lock_incoming().is_owned_by(self.owner) {
            return Err(REPLACED);
        }
        let known = usize::try_from(self.received - offset).unwrap_or(usize::MAX);
        let Some(news) = bytes.get(known..).filter(|news| !news.is_empty()) else { return Ok(()) };
        self.shared
            .check_space_to_load(self.id, self.received)
            .and_then(|()| self.file.write_at(news, self.received))
            .map_err(io_error("write to", &self.path))
            .inspect_err(|error| self.shared.on_write_failure(error))?;
        if let Err(error) = self.sync.record_write(self.file.as_ref(), news.len()) {
            self.restart();
            return Err(io_error("sync", &self.path)(error));
        }
        self.verifier.verify_up_to(self.file.as_ref(), &self.path, end).inspect_err(|_| self.restart())?;
        self.received = end;
        self.preload.iter().for_each(|preload| preload.record_received(end));
        if let Some(current) =
            self.shared.lock_incoming().current.as_mut().filter(|current| current.owner == self.owner)
        {
            current.received = end;
        }
        Ok(())
    }

    /// Removes the file, because any part of it may be lost or damaged. The next reception begins at its start.
    fn restart(&self) {
        let mut receptions = self.shared.lock_incoming();
        if receptions.is_owned_by(self.owner) && !self.shared.is_closed() {
            receptions.current = None;
            remove_obsolete_file(self.shared.disk.as_ref(), &self.path);
        }
    }

    /// Verifies the rest of the file and makes it durable, under its temporary name.
    ///
    /// # Errors
    /// [`SnapshotError::Gap`] if bytes are missing. After any other error the file is removed.
    pub(crate) fn finish(mut self) -> Result<ReceivedSnapshot, SnapshotError> {
        if self.received < self.id.size_bytes {
            let received = self.received;
            let size_bytes = self.id.size_bytes;
            return Err(SnapshotError::Gap { offset: size_bytes, received, size_bytes });
        }
        let outcome = std::mem::take(&mut self.verifier)
            .finish_with_header(self.file.as_ref(), &self.path, self.shared.group, Some(self.id))
            .and_then(|(_, header)| {
                self.sync.end(self.file.as_ref()).map_err(io_error("sync", &self.path)).map(|()| header)
            });
        let mut receptions = self.shared.lock_incoming();
        if !receptions.is_owned_by(self.owner) {
            return Err(REPLACED);
        }
        self.shared.check_open()?;
        receptions.current = None;
        match outcome {
            Ok(SnapshotHeader { meta, flaw, .. }) => {
                receptions.complete.push(self.id);
                drop(receptions);
                let Self { shared, id, path, file, preload, .. } = self;
                let file = Some(file);
                Ok(ReceivedSnapshot { shared, id, meta, flaw, path, file, stored: None, is_adopted: false, preload })
            }
            Err(error) => {
                remove_obsolete_file(self.shared.disk.as_ref(), &self.path);
                Err(error)
            }
        }
    }
}

/// A complete snapshot that is verified and durable, but not adopted yet. Dropping it deletes the file.
pub(crate) struct ReceivedSnapshot {
    shared: Arc<StoreState>,
    id: SnapshotId,
    meta: SnapshotMeta,
    flaw: Option<Flaw>,
    path: PathBuf,
    /// The open snapshot file. `None` once this snapshot is being adopted as the newest one of the member.
    file: Option<Box<dyn DiskFile>>,
    /// The file, if this is an unverified snapshot that the store has already.
    pub(super) stored: Option<SnapshotFile>,
    /// Whether the file has its final name.
    pub(super) is_adopted: bool,
    preload: Option<Preload>,
}

impl fmt::Debug for ReceivedSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ReceivedSnapshot").field(&self.id).finish()
    }
}

impl ReceivedSnapshot {
    /// Lets a member load one of its own unverified snapshots, as if it had received it.
    pub(crate) fn of_stored(store: &SnapshotStore, UnverifiedFile { file, flaw }: UnverifiedFile) -> Self {
        Self {
            shared: Arc::clone(&store.shared),
            id: file.id(),
            meta: file.meta().clone(),
            flaw: Some(flaw),
            path: file.path().to_owned(),
            file: None,
            stored: Some(file),
            is_adopted: true,
            preload: None,
        }
    }

    /// Returns `None` unless the snapshot is unverified.
    pub(crate) fn flaw(&self) -> Option<&Flaw> {
        self.flaw.as_ref()
    }

    /// Returns the snapshot's identity.
    pub(crate) fn id(&self) -> SnapshotId {
        self.id
    }

    /// Returns the last entry that the snapshot covers, and the configuration at that entry.
    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Waits for the state that was loaded while this snapshot was received, if there is one.
    pub(crate) fn take_preloaded(&mut self) -> Option<LoadedState> {
        self.preload.take()?.finish()
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn take_file(&mut self) -> Box<dyn DiskFile> {
        self.file.take().expect("it is adopted once")
    }
}

impl Drop for ReceivedSnapshot {
    fn drop(&mut self) {
        // Remove the file while holding the lock. Otherwise a new reception of the same snapshot could create the file
        // again just before it is removed.
        let mut receptions = self.shared.lock_incoming();
        if !self.is_adopted && !self.shared.is_closed() {
            remove_obsolete_file(self.shared.disk.as_ref(), &self.path);
        }
        receptions.complete.retain(|id| *id != self.id);
    }
}
