//! The disk of one machine, simulated in memory, for simulations and tests.
//!
//! It behaves as badly as a working disk may. Written bytes go to the page cache, which survives the end of a process
//! but not a crash of the machine. Such a crash loses any subset of the 512-byte sectors that were not synced. Of the
//! files created, renamed or removed without a sync, it keeps any number of the earliest changes. After a failed sync,
//! pages look clean although they are not on the disk. The disk can be full, fail to read, and flip bits. All random
//! choices come from a seed.
//!
//! ```
//! use raft_actor::internal::sim_disk::SimDisk;
//! use raft_actor::log_storage::{GroupWrite, LogStorage, Wal, WalOptions};
//! use raft_actor::consensus::{HardState, Term};
//!
//! # fn main() -> Result<(), raft_actor::log_storage::LogError> {
//! let disk = SimDisk::new(7);
//! let mut wal = Wal::open_on(disk.process(), "/wal", WalOptions { segment_bytes: 64 << 10, ..WalOptions::default() })?;
//! let vote = |term| {
//!     let hard_state = HardState { term: Term::new(term), vote: Some(2.into()), damage: None };
//!     [GroupWrite { group: 1.into(), hard_state: Some(hard_state), log: None }]
//! };
//! wal.write(&vote(3))?;
//! wal.sync()?;
//! disk.fail_next_sync();
//! wal.write(&vote(4))?;
//! assert!(wal.sync().is_err());
//! disk.crash_machine();
//! // Nothing that a dead process does reaches the disk.
//! assert!(wal.write(&vote(5)).is_err());
//! let mut wal = Wal::open_on(disk.process(), "/wal", WalOptions { create: false, ..WalOptions::default() })?;
//! assert_eq!(wal.recover(1.into())?.hard_state.term, Term::new(3));
//! # Ok(())
//! # }
//! ```
//!
//! | file | what it is about |
//! |---|---|
//! | `page_cache` | the content of one file, in the page cache and on the disk |
//! | `names` | directories and file names |
//! | `process` | the [`Disk`] that one process uses |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor_core::SeededRng;
use rand::RngExt;

use self::namespace::{FileId, Namespace};
use self::page_cache::FileContent;
use self::process::ProcessDiskView;
use super::disk::Disk;

mod namespace;
mod page_cache;
mod process;
#[cfg(test)]
mod tests;

/// The disk of one machine. Clones refer to the same disk. It outlives processes and crashes.
#[derive(Clone)]
pub struct SimDisk {
    state: Arc<Mutex<DiskState>>,
}

#[derive(Clone)]
struct DiskState {
    rng: SeededRng,
    takes_no_time: bool,
    /// The number of the process that may use the disk. All earlier processes are dead.
    process: u64,
    died_of_order: bool,
    names: Namespace,
    files: BTreeMap<FileId, FileState>,
    last_file: FileId,
    locks: BTreeSet<PathBuf>,
    orders: PendingFaults,
    /// Number of bytes that can still be written, if that is limited.
    writable_bytes: Option<u64>,
    /// Maximum total size of all files in bytes, if that is limited.
    quota: Option<u64>,
    happened: DiskFaultCounts,
    /// The version of the disk's content. It increases whenever durable data changes.
    version: u64,
    /// The version at which file names last became durable.
    names_version: u64,
    /// The version at which the disk was last wiped.
    emptied_version: u64,
}

#[derive(Clone, Default)]
struct FileState {
    pages: FileContent,
    /// Number of open handles of the current process.
    opened: u32,
    /// The version of the disk when content of this file last became durable.
    version: u64,
}

/// Faults that a test has ordered and that have not happened yet.
#[derive(Debug, Clone, Default)]
struct PendingFaults {
    changes_before_death: Option<u32>,
    syncs_before_failure: Option<u32>,
    fails_next_read: bool,
}

/// Which unsynced data a crash of the machine keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeepUnsynced {
    /// The crash loses all unsynced data.
    Nothing,
    /// The crash keeps all unsynced data.
    Everything,
    /// Keeps the n-th unsynced sector, counted from 1, if bit n (modulo 64) is set. Of n unsynced changes of file
    /// names, keeps the first `bits` modulo n + 1.
    Bits(u64),
}

/// The effects of a crash of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CrashOutcome {
    /// Number of sectors whose written content was lost.
    pub sectors_lost: u64,
    /// Number of sectors that were not synced but reached the disk.
    pub sectors_kept: u64,
    /// Number of files whose creation, renaming or removal was undone.
    pub names_lost: u64,
    /// Number of files whose creation, renaming or removal was not synced but reached the disk.
    pub names_kept: u64,
}

/// Counts the faults that have happened. Faults that were only ordered are not included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskFaultCounts {
    /// Number of failed syncs.
    pub failed_syncs: u64,
    /// Number of failed reads.
    pub failed_reads: u64,
    /// Number of writes that failed because there was not enough space.
    pub full_writes: u64,
    /// Number of sectors that were lost in crashes of the machine.
    pub lost_sectors: u64,
    /// Number of flipped bits.
    pub flipped_bits: u64,
    /// Number of times that a disk with files was wiped.
    pub wipes: u64,
}

/// The data that became durable between two versions of the disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NewlyDurableData {
    /// The current version of the disk's content. Pass it to the next call of `synced_since`.
    pub version: u64,
    /// Whether the disk was wiped, so that everything durable before is gone.
    pub emptied: bool,
    /// Whether names of files became durable or were removed.
    pub names: bool,
    /// The files with new durable bytes, by their durable names.
    pub files: Vec<PathBuf>,
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SimDisk").field("files", &self.files()).finish_non_exhaustive()
    }
}

impl SimDisk {
    /// Creates an empty disk. `seed` determines all its random choices.
    pub fn new(seed: u64) -> Self {
        let state = DiskState {
            rng: SeededRng::from_seed(seed),
            takes_no_time: false,
            process: 0,
            died_of_order: false,
            names: Namespace::default(),
            files: BTreeMap::new(),
            last_file: 0,
            locks: BTreeSet::new(),
            orders: PendingFaults::default(),
            writable_bytes: None,
            quota: None,
            happened: DiskFaultCounts::default(),
            version: 1,
            names_version: 1,
            emptied_version: 0,
        };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Makes the disk claim that syncs take no time.
    #[must_use]
    pub fn with_instant_syncs(self) -> Self {
        self.state().takes_no_time = true;
        self
    }

    /// Returns an independent copy of the disk. The copy has no running process, no pending faults and no limit of its
    /// space.
    pub fn fork(&self) -> Self {
        let mut state = self.state().clone();
        state.end_process();
        state.orders = PendingFaults::default();
        state.writable_bytes = None;
        state.quota = None;
        Self { state: Arc::new(Mutex::new(state)) }
    }

    fn state(&self) -> MutexGuard<'_, DiskState> {
        // A poisoned mutex means that a test panicked. The disk is still usable, so continue.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a new process and returns its view of the disk. All earlier processes are dead from now on: everything
    /// that they still do fails, and their locks are released.
    pub fn process(&self) -> Arc<dyn Disk> {
        let mut state = self.state();
        state.end_process();
        state.died_of_order = false;
        Arc::new(ProcessDiskView { disk: self.clone(), number: state.process })
    }

    /// Kills the process. The page cache stays, and the locks are released.
    pub fn kill_process(&self) {
        self.state().kill_process();
    }

    /// Kills the process in the middle of its work. The next `changes` changes succeed, and the one after them is made
    /// in part or not at all. A change is a write, a sync, or the creation, renaming or removal of a file. If there is
    /// no process, this applies to the next one, which then dies while it starts.
    pub fn kill_process_after(&self, changes: u32) {
        self.state().orders.changes_before_death = Some(changes);
    }

    /// Returns whether the latest process has died as [ordered](Self::kill_process_after). A simulation has to stop all
    /// other work of that process as well, because some processes continue despite errors of their disk.
    pub fn was_killed_as_scheduled(&self) -> bool {
        self.state().died_of_order
    }

    /// Crashes the machine. Any part of the unsynced data is lost, sometimes all or nothing of it.
    pub fn crash_machine(&self) -> CrashOutcome {
        let mut state = self.state();
        let names_kept = state.names.unsynced_count();
        let names_kept = state.rng.random_range(0..=names_kept);
        let chance = match state.rng.random_range(0..4_u8) {
            0 => 0.0,
            1 => 1.0,
            2 => 0.5,
            _ => state.rng.random(),
        };
        let mut rng = state.rng.clone();
        let loss = state.crash(names_kept, || rng.random_bool(chance));
        state.rng = rng;
        loss
    }

    /// Like [`crash_machine`](Self::crash_machine), but keeps exactly the data that `keep` describes.
    pub fn crash_machine_keeping(&self, keep: KeepUnsynced) -> CrashOutcome {
        let mut state = self.state();
        let names = state.names.unsynced_count();
        let names_kept = match keep {
            KeepUnsynced::Nothing => 0,
            KeepUnsynced::Everything => names,
            KeepUnsynced::Bits(bits) => {
                usize::try_from(bits % (names as u64 + 1)).expect("it is at most the number of names")
            }
        };
        let mut bit = 0;
        state.crash(names_kept, || match keep {
            KeepUnsynced::Nothing => false,
            KeepUnsynced::Everything => true,
            KeepUnsynced::Bits(bits) => {
                bit += 1;
                bits >> (bit % 64) & 1 == 1
            }
        })
    }

    /// Kills the process and empties the disk, as if the disk had been replaced.
    pub fn wipe(&self) {
        let mut state = self.state();
        state.kill_process();
        state.happened.wipes += u64::from(!state.names.visible_files().is_empty());
        state.names = Namespace::default();
        state.files.clear();
        state.names_changed();
        state.emptied_version = state.version;
    }

    /// Makes the next sync of a file fail, once. The page cache then treats the file's pages as clean, as Linux does: a
    /// later sync that succeeds does not write them to the disk.
    pub fn fail_next_sync(&self) {
        self.fail_sync_after(0);
    }

    /// Like [`fail_next_sync`](Self::fail_next_sync), but the given number of syncs succeed first.
    pub fn fail_sync_after(&self, syncs: u32) {
        self.state().orders.syncs_before_failure = Some(syncs);
    }

    /// Makes the next read fail, once.
    pub fn fail_next_read(&self) {
        self.state().orders.fails_next_read = true;
    }

    /// Cancels all faults that were ordered and have not happened, including the death of the process. Without this,
    /// they persist across processes and crashes. Limits of the space stay.
    pub fn cancel_pending_faults(&self) {
        self.state().orders = PendingFaults::default();
    }

    /// Limits the number of bytes that can still be written, or removes that limit. Overwriting also uses up space, as
    /// on a copy-on-write file system. A write that does not fit writes as much as possible and fails.
    pub fn set_room(&self, bytes: Option<u64>) {
        self.state().writable_bytes = bytes;
    }

    /// Limits the total size of all files in bytes, or removes that limit. Overwriting uses no space. A write that does
    /// not fit writes as much as possible and fails. The disk reports how much space is left, which it does not without
    /// this limit.
    pub fn set_quota(&self, bytes: Option<u64>) {
        self.state().quota = bytes;
    }

    /// Flips bit `bit` (0 to 7) of a byte on the disk. Also flips it in the page cache, unless that holds newer bytes.
    /// Returns whether the byte exists.
    pub fn flip_bit(&self, path: &Path, offset: u64, bit: u8) -> bool {
        let mut state = self.state();
        let Some(id) = state.names.find_durable(path) else { return false };
        let is_flipped = state.file_mut(id).pages.flip_bit(offset, bit);
        state.happened.flipped_bits += u64::from(is_flipped);
        is_flipped
    }

    /// Returns the files whose names are durable, in order.
    pub fn files(&self) -> Vec<PathBuf> {
        self.state().names.durable().keys().cloned().collect()
    }

    /// Passes the durable bytes of a file, found by its durable name, to `look`. These bytes would remain after a crash
    /// that loses all unsynced data. `look` must not use the disk.
    pub fn with_durable<T>(&self, path: &Path, look: impl FnOnce(&[u8]) -> T) -> Option<T> {
        let state = self.state();
        let id = state.names.find_durable(path)?;
        Some(look(state.files[&id].pages.durable()))
    }

    /// Returns the used space in bytes: the total size of all files that have a name.
    pub fn bytes(&self) -> u64 {
        let state = self.state();
        state.names.visible_files().values().map(|id| state.files[id].pages.length() as u64).sum()
    }

    /// Returns the version, which increases whenever durable data changes. Flipped bits do not count.
    pub fn version(&self) -> u64 {
        self.state().version
    }

    /// Returns the data that became durable since `version`. Version 0 returns everything.
    pub fn synced_since(&self, version: u64) -> NewlyDurableData {
        let state = self.state();
        if state.version == version {
            return NewlyDurableData { version, ..NewlyDurableData::default() };
        }
        let changed = state.names.durable().iter().filter(|(_, id)| state.files[id].version > version);
        NewlyDurableData {
            version: state.version,
            emptied: state.emptied_version > version,
            names: state.names_version > version,
            files: changed.map(|(path, _)| path.clone()).collect(),
        }
    }

    /// Returns the number of faults that have happened so far.
    pub fn happened(&self) -> DiskFaultCounts {
        self.state().happened
    }
}

impl DiskState {
    fn new_file(&mut self) -> FileId {
        self.last_file += 1;
        self.files.insert(self.last_file, FileState::default());
        self.last_file
    }

    fn file_mut(&mut self, id: FileId) -> &mut FileState {
        self.files.get_mut(&id).expect("a file with a name or a handle is there")
    }

    /// Returns how many of `count` bytes can be written to a file at `offset`.
    fn bytes_that_fit(&self, id: FileId, offset: u64, count: usize) -> usize {
        let mut fitting = self.writable_bytes.unwrap_or(u64::MAX);
        if let Some(quota) = self.quota {
            let length = self.files[&id].pages.length() as u64;
            let largest = length + quota.saturating_sub(self.used_bytes());
            fitting = fitting.min(largest.saturating_sub(offset));
        }
        usize::try_from(fitting).unwrap_or(usize::MAX).min(count)
    }

    /// Returns the space that all files take up, in bytes. A removed file takes none once it is closed, even if a crash
    /// could still bring it back: a file system that needs the space makes the removal durable.
    fn used_bytes(&self) -> u64 {
        let is_named = |id: &FileId| self.names.visible_files().values().any(|named| named == id);
        let files = self.files.iter().filter(|(id, file)| file.opened > 0 || is_named(id));
        files.map(|(_, file)| file.pages.length() as u64).sum()
    }

    /// Gives the file a new version, and returns its content for a change of the durable bytes.
    fn change_durably(&mut self, id: FileId) -> &mut FileContent {
        self.version += 1;
        self.file_mut(id).version = self.version;
        &mut self.file_mut(id).pages
    }

    fn sync_names(&mut self, directory: &Path) {
        if self.names.sync(directory) {
            self.names_changed();
            self.free_unlinked_files();
        }
    }

    fn names_changed(&mut self) {
        self.version += 1;
        self.names_version = self.version;
    }

    fn end_process(&mut self) {
        self.process += 1;
        self.locks.clear();
        self.files.values_mut().for_each(|file| file.opened = 0);
        self.free_unlinked_files();
    }

    fn kill_process(&mut self) {
        self.end_process();
        self.orders.changes_before_death = None;
    }

    fn crash(&mut self, names_kept: usize, mut keeps: impl FnMut() -> bool) -> CrashOutcome {
        let names_lost = (self.names.unsynced_count() - names_kept) as u64;
        let mut loss = CrashOutcome { names_lost, names_kept: names_kept as u64, ..CrashOutcome::default() };
        self.version += 1;
        for file in self.files.values_mut() {
            let (lost, kept) = file.pages.crash(&mut keeps);
            loss.sectors_lost += lost;
            loss.sectors_kept += kept;
            if kept > 0 {
                file.version = self.version;
            }
        }
        self.names.crash(names_kept);
        self.names_version = self.version;
        self.happened.lost_sectors += loss.sectors_lost;
        self.kill_process();
        loss
    }

    /// Frees files that no name and no open handle refers to.
    fn free_unlinked_files(&mut self) {
        let names = &self.names;
        self.files.retain(|id, file| file.opened > 0 || names.may_refer_to(*id));
    }
}
