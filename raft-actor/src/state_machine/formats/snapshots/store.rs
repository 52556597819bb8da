//! Stores the snapshots of one group.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use actix::WeakRecipient;
use raft_actor_core::{GroupId, LogIndex, SnapshotMeta};

use super::SnapshotError;
use super::file::SnapshotFile;
#[cfg(test)]
use super::format::format_version_for;
use super::format::{SnapshotParser, SnapshotWriter};
use super::id::{STOP_STATE_FILE, SnapshotFileName, SnapshotId, name_while_writing};
use super::memory_disk::MemoryDisk;
use super::partial::{IncomingSnapshots, PartialSnapshot, ReceivedSnapshot, receive};
use super::preload::{self, LoadState};
use super::save_time::SaveTime;
use super::space_margin::{FileWithFreeSpaceMargin, MARGIN_BYTES_MAX};
use super::unverified::{UnverifiedFile, WatchedReader};
use crate::builds::Release;
use crate::log_storage::disk::{Disk, DiskFile, GradualSync};
use crate::log_storage::machine_space::MachineSpace;
use crate::log_storage::{LogCounters, ReleaseSpace};
use crate::machine_errors::snapshot::{io_error, remove_obsolete_file};

/// Keeps the newest snapshot of a group, writes newer ones, and receives those of other members. Clones refer to the
/// same store, and any thread may use it.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotStore {
    pub(super) shared: Arc<StoreState>,
    /// See [`keeping_unverified`](Self::keeping_unverified).
    pub(super) keeps_unverified_of: Option<Release>,
}

/// The shared part of a [`SnapshotStore`]. To hold several of its locks, take `publishing` first.
#[derive(Debug)]
pub(super) struct StoreState {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) directory: PathBuf,
    pub(super) group: GroupId,
    pub(super) newest: Mutex<Option<SnapshotFile>>,
    pub(super) unverified: Mutex<Vec<UnverifiedFile>>,
    receptions: Mutex<IncomingSnapshots>,
    /// Locked while files are renamed or removed. Contains the number of files that this process has written.
    publishing: Mutex<u64>,
    /// Whether the store was closed. Changed only while all locks are held, so it cannot change while any of them is
    /// held.
    is_closed: AtomicBool,
    /// The log on the same disk. It is asked to free reserved space when the disk is too full for a snapshot.
    log: Mutex<Option<(WeakRecipient<ReleaseSpace>, Arc<LogCounters>)>>,
    /// How to load a snapshot while it is received, if the state machine allows that.
    load_state: Mutex<Option<LoadState>>,
    /// The space that the state machine needs, if it tells that.
    machine_space: OnceLock<Arc<MachineSpace>>,
    pub(super) save_time: Mutex<SaveTime>,
}

/// The error of operations on a closed store. Another host may use the directory by then.
const CLOSED: SnapshotError = SnapshotError::Over { reason: "the host stops" };

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No operation under these locks can leave a partial change, so continue with a poisoned mutex.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl StoreState {
    pub(super) fn lock_incoming(&self) -> MutexGuard<'_, IncomingSnapshots> {
        lock(&self.receptions)
    }

    /// Fails if the store is closed. Call this while holding one of the locks, before any file gets or loses a name.
    pub(super) fn check_open(&self) -> Result<(), SnapshotError> {
        if self.is_closed() { Err(CLOSED) } else { Ok(()) }
    }

    /// Keeps the store from being closed, while the caller changes a file.
    pub(super) fn keep_open(&self) -> Result<MutexGuard<'_, u64>, SnapshotError> {
        let publishing = lock(&self.publishing);
        self.check_open().map(|()| publishing)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// Returns how to sync a snapshot while it is written or received.
    pub(super) fn gradual_sync(&self) -> GradualSync {
        lock(&self.log)
            .as_ref()
            .map_or_else(GradualSync::default, |(_, counters)| GradualSync::beside_log(Arc::clone(counters)))
    }

    /// Fails unless there is space to receive the rest of a snapshot and to load it, because a load that fails stops the member.
    pub(super) fn check_space_to_load(&self, id: SnapshotId, received: u64) -> io::Result<()> {
        let Some(space) = self.machine_space.get() else { return Ok(()) };
        let Ok(Some(free)) = self.disk.free_bytes(&self.directory) else { return Ok(()) };
        // The old snapshot is removed before the new one is loaded.
        let old_bytes = lock(&self.newest).as_ref().map_or(0, |newest| newest.id().size_bytes);
        let load_bytes = space.load_bytes(id.size_bytes).saturating_sub(old_bytes);
        let needed = load_bytes.saturating_add(id.size_bytes - received).saturating_add(MARGIN_BYTES_MAX.min(free / 4));
        if needed <= free {
            return Ok(());
        }
        let message =
            format!("receiving and loading the snapshot needs {} MiB of free space", needed.div_ceil(1 << 20));
        Err(io::Error::new(io::ErrorKind::StorageFull, message))
    }

    /// Reacts to a failed write. If the disk was full, asks the log to free space for the next snapshot.
    pub(super) fn on_write_failure(&self, error: &SnapshotError) {
        if error.is_out_of_space()
            && let Some(log) = lock(&self.log).as_ref().and_then(|(log, _)| log.upgrade())
        {
            log.do_send(ReleaseSpace);
        }
    }

    /// Gives a durable file its final name, makes that name durable, and removes the snapshot that it replaces.
    pub(super) fn publish(
        &self,
        temporary: &Path,
        id: SnapshotId,
        meta: SnapshotMeta,
        file: Box<dyn DiskFile>,
    ) -> Result<SnapshotFile, SnapshotError> {
        let _publishing = self.keep_open()?;
        let path = self.directory.join(id.final_name());
        self.disk.rename(temporary, &path).map_err(io_error("rename", temporary))?;
        if let Err(source) = self.disk.sync_directory(&self.directory) {
            // If the file cannot be removed, a restart may find it. That does no harm, because it is complete and
            // covers committed entries.
            remove_obsolete_file(self.disk.as_ref(), &path);
            return Err(io_error("sync", &self.directory)(source));
        }
        let published = SnapshotFile::new(id, meta, path, self.group, file);
        let mut newest = lock(&self.newest);
        let is_late = newest.as_ref().is_some_and(|newest| newest.id().position.index > id.position.index);
        let replaced = if is_late { Some(published.clone()) } else { newest.replace(published.clone()) };
        drop(newest);
        if let Some(replaced) = replaced.filter(|replaced| is_late || replaced.path() != published.path()) {
            // A transfer that has the removed file open can still read it.
            remove_obsolete_file(self.disk.as_ref(), replaced.path());
        }
        self.remove_needless_unverified();
        Ok(published)
    }
}

/// Writes the content of a snapshot.
type WriteContent<'a> = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + 'a>;
/// Reads a new snapshot back to verify it, before it replaces the older ones.
type VerifyContent<'a> = Box<dyn FnOnce(&mut dyn Read) -> Result<(), SnapshotError> + 'a>;

impl SnapshotStore {
    /// Opens a directory, and creates it if needed. Verifies the newest snapshot, and removes files that a crash has
    /// left behind.
    ///
    /// # Errors
    /// [`SnapshotError::Damaged`] if the newest snapshot is not what was written. [`SnapshotError::Version`] if a newer
    /// build wrote it. [`SnapshotError::Io`].
    pub(crate) fn open(disk: Arc<dyn Disk>, directory: &Path, group: GroupId) -> Result<Self, SnapshotError> {
        disk.create_directory(directory).map_err(io_error("create the directory", directory))?;
        let names = disk.list(directory).map_err(io_error("list", directory))?;
        // The previous process may have crashed right after it renamed a file. Without this sync, a later crash of the
        // machine could lose the new name, after the log was compacted through that snapshot.
        disk.sync_directory(directory).map_err(io_error("sync", directory))?;
        let mut whole = Vec::new();
        let mut received = Vec::new();
        let mut unverified = Vec::new();
        let mut useless = Vec::new();
        for name in names {
            match SnapshotFileName::parse(&name) {
                SnapshotFileName::Whole(id) => whole.push(id),
                SnapshotFileName::Unverified(id) => unverified.push(id),
                SnapshotFileName::Received(id) => received.push(id),
                SnapshotFileName::Written => useless.push(name),
                SnapshotFileName::Foreign => {}
            }
        }
        SnapshotId::sort(&mut whole);
        SnapshotId::sort(&mut received);
        let newest = whole.pop();
        // Keep a partly received snapshot only if it is newer than the newest complete one. An older one will never be
        // installed.
        let is_useful = |id: &SnapshotId| newest.is_none_or(|newest| newest.position.index < id.position.index);
        let leftover = received.pop_if(|id| is_useful(id));
        let newest = match newest {
            Some(id) => Some(SnapshotFile::open(disk.as_ref(), &directory.join(id.final_name()), group, id)?),
            None => None,
        };
        useless.extend(whole.iter().map(SnapshotId::final_name));
        useless.extend(received.iter().map(SnapshotId::name_while_receiving));
        for name in useless {
            let path = directory.join(name);
            disk.remove(&path).map_err(io_error("remove", &path))?;
        }
        let store = Self::new(disk, directory, group, newest, IncomingSnapshots::new(leftover));
        store.open_unverified(unverified)?;
        store.read_save_time();
        Ok(store)
    }

    /// Reads only the header of the newest snapshot in a directory. Returns `None` if there is no snapshot, or if its
    /// header cannot be read. [`open`](Self::open) reports such an error.
    pub(crate) fn read_newest_meta(disk: &dyn Disk, directory: &Path) -> Option<SnapshotMeta> {
        let file = disk.open(&directory.join(Self::newest_id(disk, directory).ok()??.final_name())).ok()?;
        Some(SnapshotParser::begin(file.as_ref()).ok()?.header().meta.clone())
    }

    /// Opens and verifies the newest snapshot in a directory. It changes nothing, so a member may use the directory meanwhile.
    pub(crate) fn open_newest(
        disk: &dyn Disk,
        directory: &Path,
        group: GroupId,
    ) -> Result<Option<SnapshotFile>, SnapshotError> {
        let newest = Self::newest_id(disk, directory).map_err(io_error("list", directory))?;
        newest.map(|id| SnapshotFile::open(disk, &directory.join(id.final_name()), group, id)).transpose()
    }

    fn newest_id(disk: &dyn Disk, directory: &Path) -> io::Result<Option<SnapshotId>> {
        Ok(SnapshotId::of_whole_files(&disk.list(directory)?).pop())
    }

    /// Creates a store in memory, for a host that keeps no data on disk.
    pub(crate) fn in_memory(group: GroupId) -> Self {
        let directory = Path::new(MemoryDisk::DIRECTORY);
        Self::new(Arc::new(MemoryDisk::default()), directory, group, None, IncomingSnapshots::default())
    }

    fn new(
        disk: Arc<dyn Disk>,
        directory: &Path,
        group: GroupId,
        newest: Option<SnapshotFile>,
        receptions: IncomingSnapshots,
    ) -> Self {
        let shared = StoreState {
            disk,
            directory: directory.to_owned(),
            group,
            newest: Mutex::new(newest),
            unverified: Mutex::default(),
            receptions: Mutex::new(receptions),
            publishing: Mutex::new(0),
            is_closed: AtomicBool::new(false),
            log: Mutex::default(),
            load_state: Mutex::default(),
            machine_space: OnceLock::new(),
            save_time: Mutex::default(),
        };
        Self { shared: Arc::new(shared), keeps_unverified_of: None }
    }

    /// Returns a store without snapshots on the same directory, which is closed apart from this one.
    pub(crate) fn for_guard(&self) -> Self {
        let StoreState { disk, directory, group, .. } = &*self.shared;
        Self::new(Arc::clone(disk), directory, *group, None, IncomingSnapshots::default())
    }

    /// Sets the log that is asked to free space when the disk is too full for a snapshot, and whose syncs snapshots
    /// should not delay.
    pub(crate) fn set_log_on_same_disk(&self, log: WeakRecipient<ReleaseSpace>, counters: Arc<LogCounters>) {
        *lock(&self.shared.log) = Some((log, counters));
    }

    /// Records the space that the state machine needs, if it tells that.
    pub(crate) fn plan_space(&self, space: Option<MachineSpace>) {
        if let Some(space) = space {
            self.shared.machine_space.get_or_init(|| Arc::new(space));
        }
    }

    /// Returns the free space that the state machine can use, if that is too little to rewrite its state so many times.
    pub(crate) fn scarce_bytes(&self, copies: u64) -> Option<u64> {
        let needs = self.machine_space()?.needs();
        let free = self.shared.disk.free_bytes(&self.shared.directory).ok()??.saturating_sub(needs.owed_bytes);
        (free < needs.state_bytes.saturating_mul(copies).saturating_add(MARGIN_BYTES_MAX)).then_some(free)
    }

    pub(crate) fn machine_space(&self) -> Option<&Arc<MachineSpace>> {
        self.shared.machine_space.get()
    }

    /// Lets large snapshots be loaded with this function while they are received.
    pub(crate) fn preload_with(&self, load: LoadState) {
        *lock(&self.shared.load_state) = Some(load);
    }

    pub(crate) fn group(&self) -> GroupId {
        self.shared.group
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.shared.is_closed()
    }

    /// Returns a function for the size of the newest snapshot, which keeps no file open.
    pub(crate) fn size_of_newest(&self) -> impl Fn() -> u64 + Send + Sync + use<> {
        let shared = Arc::downgrade(&self.shared);
        move || shared.upgrade().and_then(|shared| Some(lock(&shared.newest).as_ref()?.id().size_bytes)).unwrap_or(0)
    }

    /// Returns the newest durable snapshot. Never waits for the disk.
    pub(crate) fn newest(&self) -> Option<SnapshotFile> {
        lock(&self.shared.newest).clone()
    }

    /// Writes a snapshot without reading it back.
    #[cfg(test)]
    pub(crate) fn write(
        &self,
        meta: &SnapshotMeta,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<SnapshotFile, SnapshotError> {
        self.write_checked(
            meta,
            format_version_for(crate::state_machine::formats::versions::Versions::default()),
            fill,
            |_| Ok(()),
        )
    }

    /// Writes a snapshot. `fill` writes the state machine's part, and `check` reads it back before the snapshot
    /// replaces the older ones. When this returns, the snapshot is durable and the older ones are removed.
    /// `format`: the version of the format; see [`format_version_for`].
    ///
    /// # Errors
    /// [`SnapshotError::Machine`] if `fill` itself fails, [`SnapshotError::Io`] if the disk fails, and the errors of
    /// `check`. The file is then removed.
    pub(crate) fn write_checked(
        &self,
        meta: &SnapshotMeta,
        format: u32,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
        check: impl FnOnce(&mut dyn Read) -> Result<(), SnapshotError>,
    ) -> Result<SnapshotFile, SnapshotError> {
        let written = self.write_file(meta, format, Box::new(fill), Box::new(check));
        if let Some(space) = self.machine_space() {
            space.record_written(0);
        }
        written.inspect_err(|error| self.shared.on_write_failure(error))
    }

    pub(super) fn create_temporary(&self) -> Result<(TemporaryFile<'_>, PathBuf, Box<dyn DiskFile>), SnapshotError> {
        let shared = &self.shared;
        let mut written = shared.keep_open()?;
        *written += 1;
        let path = shared.directory.join(name_while_writing(*written));
        let file = shared.disk.create(&path).map_err(io_error("create", &path))?;
        Ok((TemporaryFile { shared, path: Some(path.clone()) }, path, file))
    }

    fn write_file(
        &self,
        meta: &SnapshotMeta,
        format: u32,
        fill: WriteContent<'_>,
        check: VerifyContent<'_>,
    ) -> Result<SnapshotFile, SnapshotError> {
        let shared = &self.shared;
        let (mut temporary, path, file) = self.create_temporary()?;
        let path = &path;
        let mut with_margin = FileWithFreeSpaceMargin::new(file.as_ref(), shared.disk.as_ref(), &shared.directory);
        with_margin.machine_space = self.machine_space().map(Arc::as_ref);
        let writer = SnapshotWriter::begin(&with_margin, shared.group, meta, format);
        let mut writer = writer.map_err(io_error("write to", path))?;
        writer.sync = shared.gradual_sync();
        if let Err(source) = fill(&mut CancellableIo { shared, inner: &mut writer }) {
            shared.check_open()?;
            return Err(match writer.failed {
                Some(source) => io_error("write to", path)(source),
                None => SnapshotError::Machine { action: "save", source },
            });
        }
        let (id, mut sync) = writer.end().map_err(io_error("write to", path))?;
        sync.end(file.as_ref()).map_err(io_error("sync", path))?;
        let written = SnapshotFile::new(id, meta.clone(), path.clone(), shared.group, file);
        let mut has_read_failed = false;
        let checked = check(&mut WatchedReader { inner: &mut self.body(&written), has_failed: &mut has_read_failed });
        if let Err(error) = checked {
            shared.check_open()?;
            // An error of the disk shows no flaw of the state.
            if !has_read_failed {
                self.keep_unverified(&written, &error);
            }
            return Err(error);
        }
        let file = written.into_file().expect("nobody else knows it yet");
        let published = shared.publish(path, id, meta.clone(), file)?;
        temporary.path = None;
        Ok(published)
    }

    /// Opens a received snapshot for reading, without adopting it.
    pub(crate) fn open_received(&self, received: &ReceivedSnapshot) -> Result<SnapshotFile, SnapshotError> {
        SnapshotFile::open(self.shared.disk.as_ref(), received.path(), self.group(), received.id())
    }

    /// Returns the state machine's part of a snapshot. Reading fails once this store is closed.
    pub(crate) fn body(&self, file: &SnapshotFile) -> impl Read {
        CancellableIo { shared: &self.shared, inner: file.body() }
    }

    /// Durably removes the whole and partial snapshots that end before `index`, which the newest one must cover. Returns the names of the
    /// files that are in use and may be as old, or `None` if the store is closed.
    pub(crate) fn remove_before(&self, index: LogIndex) -> Result<Option<Vec<String>>, SnapshotError> {
        let StoreState { disk, directory, publishing, .. } = &*self.shared;
        let _publishing = lock(publishing);
        let mut receptions = self.shared.lock_incoming();
        let mut in_use = Vec::new();
        if self.is_closed() {
            return Ok(None);
        }
        for name in disk.list(directory).map_err(io_error("list", directory))? {
            let path = directory.join(&name);
            match SnapshotFileName::parse(&name) {
                SnapshotFileName::Whole(id) | SnapshotFileName::Received(id) if id.position.index >= index => {}
                SnapshotFileName::Unverified(id) if id.position.index >= index => {}
                SnapshotFileName::Received(id) if !receptions.abandon(id) => in_use.push(name),
                SnapshotFileName::Whole(_) | SnapshotFileName::Received(_) | SnapshotFileName::Unverified(_) => {
                    disk.remove(&path).map_err(io_error("remove", &path))?
                }
                // A record whose write has failed is no snapshot.
                SnapshotFileName::Written if name.ends_with(".tmp.tmp") => {}
                SnapshotFileName::Written => in_use.push(name),
                SnapshotFileName::Foreign if name == STOP_STATE_FILE => {
                    disk.remove(&path).map_err(io_error("remove", &path))?
                }
                SnapshotFileName::Foreign => {}
            }
        }
        disk.sync_directory(directory).map_err(io_error("sync", directory))?;
        Ok(Some(in_use))
    }

    /// Closes the store. After this returns, no file in the directory is created, renamed or removed through this
    /// store, even if a snapshot is still being written or received. Another host may then open the directory.
    pub(crate) fn close(&self) {
        let _publishing = lock(&self.shared.publishing);
        let _receptions = self.shared.lock_incoming();
        self.shared.is_closed.store(true, Ordering::Release);
    }

    /// Starts to receive a snapshot, or continues an earlier reception of the same one, even from before a restart.
    /// Ends the reception of any other snapshot.
    ///
    /// # Errors
    /// [`SnapshotError::Over`] if this snapshot is complete and waits for its installation. [`SnapshotError::Io`].
    pub(crate) fn receive(&self, id: SnapshotId) -> Result<PartialSnapshot, SnapshotError> {
        let mut partial = receive(&self.shared, id)?;
        if id.size_bytes >= preload::BYTES_MIN
            && let Some(load) = *lock(&self.shared.load_state)
        {
            partial.start_preload(self.clone(), load);
        }
        Ok(partial)
    }

    /// Makes a received snapshot the newest one of this member. When this returns, it is durable and the older ones are
    /// removed. An unverified snapshot is only stored beside the newest one.
    ///
    /// # Errors
    /// [`SnapshotError::Io`]. The file is then removed.
    pub(crate) fn adopt(&self, mut received: ReceivedSnapshot) -> Result<SnapshotFile, SnapshotError> {
        if let Some(stored) = received.stored.take() {
            return Ok(stored);
        }
        let id = received.id();
        let meta = received.meta().clone();
        let path = received.path().to_owned();
        let published = match received.flaw().cloned() {
            Some(flaw) => self.shared.publish_unverified(&path, (id, meta), flaw, received.take_file())?,
            None => self.shared.publish(&path, id, meta, received.take_file())?,
        };
        received.is_adopted = true;
        Ok(published)
    }
}

/// Reads or writes a state, and fails as soon as the store is closed. So saving or loading a large state ends early.
pub(super) struct CancellableIo<'a, T> {
    pub(super) shared: &'a StoreState,
    pub(super) inner: T,
}

impl<T: Write> Write for CancellableIo<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.shared.check_open().map_err(io::Error::other)?;
        self.inner.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<T: Read> Read for CancellableIo<'_, T> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.shared.check_open().map_err(io::Error::other)?;
        self.inner.read(bytes)
    }
}

/// Removes an unfinished file when dropped.
pub(super) struct TemporaryFile<'a> {
    shared: &'a StoreState,
    /// Path of the unfinished file. `None` once the file has its final name.
    pub(super) path: Option<PathBuf>,
}

impl Drop for TemporaryFile<'_> {
    fn drop(&mut self) {
        let _publishing = lock(&self.shared.publishing);
        if let Some(path) = &self.path
            && !self.shared.is_closed()
        {
            remove_obsolete_file(self.shared.disk.as_ref(), path);
        }
    }
}
