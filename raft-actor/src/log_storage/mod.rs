//! Stores the logs of a host's groups.
//!
//! [`LogStorage`] is the interface. The write-ahead log and the memory log implement it and pass the same contract
//! tests. You can implement a log of your own. A log only stores terms and indexes. The rules of Raft that use them are
//! in the crate `raft-actor-core`.
//!
//! One owner on one thread drives a log, with [`write`](LogStorage::write) and then [`sync`](LogStorage::sync). A write
//! is durable only after the next `sync` has returned `Ok`.

use std::path::PathBuf;
use std::sync::Arc;

use raft_actor_core::DamageId;
/// The types that an implementation of [`LogStorage`] needs.
pub use raft_actor_core::{
    DiskSpace, Entries, Entry, GroupId, HardState, Log, LogIndex, LogPosition, LogWrite, Payload, Term,
};

mod actor;
mod cache;
pub mod contract;
mod counters;
pub(crate) mod directory;
mod directory_lock;
pub(crate) mod disk;
mod error;
pub(crate) mod identity;
pub(crate) mod lost_files;
pub(crate) mod machine_space;
mod memory;
mod reclaim_space;
mod sealed_file;
pub(crate) mod sim_disk;
pub(crate) mod tombstone;
mod wal;

pub(crate) use actor::{
    CloseLog, DiskSpaceNotice, ForgetLogReplyRecipients, GroupSpaceUsage, LogReplyRecipients, LogStorageActor,
    LogWriter, Persist, Persisted, ReleaseSpace, RunOnLog, SharedLogState, StorageFailed,
};
pub(crate) use cache::LogCache;
pub(crate) use counters::LogCounters;
pub use counters::LogCounts;
pub(crate) use directory::DataDirectory;
pub use error::LogError;
pub(crate) use error::{io_error, is_out_of_space_error};
pub(crate) use identity::Identity;
pub use memory::MemoryLog;
pub(crate) use sealed_file::{SealedFile, seal_header};
pub(crate) use wal::{
    KeptGroup, LogWindow, SalvagedGroup, SalvagedLog, WindowReader, is_configured_in_snapshot, rewrite,
};
pub use wal::{Wal, WalOptions};

/// The durable logs and hard states of all groups of a host.
pub trait LogStorage: Send + 'static {
    /// Returns the groups that have a log here, in ascending order.
    fn groups(&self) -> Vec<GroupId>;

    /// Returns the durable state of a group. A group that was never written to has an empty log. Everything that this
    /// returns was made durable when the storage was opened.
    ///
    /// The log begins after its base, which is the last compacted entry with the configuration that was in force there.
    /// After a `LogWrite::Reset`, the base is the position `to` of the reset. Its configuration is then empty, because
    /// the snapshot contains the configuration.
    ///
    /// # Errors
    /// If the log is damaged or cannot be read.
    fn recover(&mut self, group: GroupId) -> Result<RecoveredGroup, LogError>;

    /// Appends a batch of writes, in order, without making them durable. From now on [`reader`](LogStorage::reader)
    /// must return their entries.
    ///
    /// # Errors
    /// After an error the log refuses everything. The host has to stop and open the log again.
    ///
    /// # Panics
    /// If a write does not fit the log: it leaves a gap, replaces entries that come before the beginning of the log, or
    /// compacts entries beyond the end. Compacting entries that are already gone is allowed and does nothing.
    fn write(&mut self, writes: &[GroupWrite]) -> Result<(), LogError>;

    /// Makes all previous writes durable.
    ///
    /// # Errors
    /// Fails like [`write`](LogStorage::write). Never retry a failed sync, because the content of the disk is unknown
    /// after it.
    fn sync(&mut self) -> Result<(), LogError>;

    /// Returns a reader for other threads.
    fn reader(&self) -> Arc<dyn LogReader>;

    /// Asks the processor for the memory that the next writes of these groups need.
    fn prefetch(&self, _groups: &[GroupId]) {}

    /// Returns whether `sync` costs nothing, so that the log can run on the node's own thread.
    fn is_volatile(&self) -> bool {
        false
    }

    /// Does work that can wait, such as preparing a file for later entries. Called after some milliseconds without
    /// writes. Returns whether there is more to do.
    ///
    /// # Errors
    /// An error stops the log, like an error of [`write`](LogStorage::write).
    fn idle(&mut self) -> Result<bool, LogError> {
        Ok(false)
    }

    /// Returns how much space there is for more entries, as it was when the log last
    /// [measured](LogStorage::measure_room) it, or when a write last found too little. The nodes take no more commands
    /// before the space is used up. Called after each write, so it must not ask the disk.
    fn room(&self) -> DiskSpace {
        DiskSpace::Enough
    }

    /// Measures how much space there is for more entries. Reserves some for votes and terms, if there is none in reserve.
    /// Returns the free space of the disk in bytes. `None` if that is unknown or has no limit, which is the default: the
    /// log is then not asked again. Otherwise called at least once a second.
    fn measure_room(&mut self) -> Option<u64> {
        None
    }

    /// Frees space that the log does not need, such as files prepared in advance. Called when something else on the
    /// same disk, for example a snapshot, found the disk full.
    ///
    /// # Errors
    /// An error stops the log, like an error of [`write`](LogStorage::write).
    fn make_room(&mut self) -> Result<(), LogError> {
        Ok(())
    }

    /// Returns the size of the space that the log reserves for a full disk. It is also the unit by which the host decides
    /// that space is short: it takes snapshots before less than twice this is free, if they free a quarter of it. The
    /// default is 1 MiB.
    fn reserve_bytes(&self) -> u64 {
        1 << 20
    }

    /// Asks the log to leave this much space to snapshots. From the next measurement on, its [room](Self::room) should be low before
    /// entries take that space. The default does nothing.
    fn keep_free(&mut self, bytes: u64) {
        let _ = bytes;
    }

    /// Returns how many bytes the log can still write if its disk has no free space.
    fn reserve_left_bytes(&self) -> u64 {
        0
    }

    /// Gives most of the reserve to a snapshot that fits nowhere else, or with `false` allows the log to take it back.
    ///
    /// # Errors
    /// An error stops the log, like an error of [`write`](LogStorage::write).
    fn lend_reserve(&mut self, is_lent: bool) -> Result<(), LogError> {
        let _ = is_lent;
        Ok(())
    }

    /// Does one piece of work that gives the space of compacted entries back to the disk. Called after each measurement
    /// while space is short. Returns whether there was any such work.
    ///
    /// # Errors
    /// An error stops the log, like an error of [`write`](LogStorage::write).
    fn shrink(&mut self) -> Result<bool, LogError> {
        Ok(false)
    }

    /// Does one piece of the work that durably erases the bytes of removed entries from all files, for a
    /// [purge](crate::RaftAdmin::purge). That covers the entries that were removed before the last call with `begins`. Writes may
    /// come between two calls. By default, only a [volatile](Self::is_volatile) log supports it.
    ///
    /// # Errors
    /// An error stops the log, like an error of [`write`](LogStorage::write).
    fn erase_removed(&mut self, begins: bool) -> Result<Erasure, LogError> {
        let _ = begins;
        Ok(if self.is_volatile() { Erasure::Done } else { Erasure::Unsupported })
    }

    /// Returns the files of the log in a data directory that were deleted while it is open. With `restores`, begins to replace them.
    #[doc(hidden)]
    fn check_files(&mut self, restores: bool) -> Vec<PathBuf> {
        let _ = restores;
        Vec::new()
    }

    /// Closes the log when the host shuts down normally. Nothing is written after this. The log should mark its end
    /// now, so that the next opening notices damage to the last batch. Otherwise this damage could look like an
    /// interrupted write, and the batch would be dropped without a warning although it was acknowledged.
    ///
    /// # Errors
    /// An error stops the log, like an error of [`write`](LogStorage::write). Data that was durable before stays
    /// durable.
    fn close(&mut self) -> Result<(), LogError> {
        Ok(())
    }
}

/// The outcome of one call of [`LogStorage::erase_removed`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Erasure {
    /// No file holds a removed entry.
    Done,
    /// There is more to do, so call again.
    Continues,
    /// A reader uses an old file, so call again after a pause.
    InUse,
    /// The disk is too full. The next attempt has to begin again.
    NoSpace,
    /// This log cannot erase.
    Unsupported,
}

/// Reads logs while their owner continues to write.
pub trait LogReader: Send + Sync {
    /// Returns the entries from `from` to `through`: as many as fit into `bytes_max`, but at least one. Returns nothing
    /// if the log does not hold the entry at `from`, and fewer entries if the log ends before `through`.
    ///
    /// # Errors
    /// If an entry is damaged, or if the disk does not respond.
    fn read(&self, group: GroupId, from: LogIndex, through: LogIndex, bytes_max: u64) -> Result<Entries, LogError>;
}

/// A change to the durable state of one group.
///
/// Before the write is synced, a crash may keep any beginning of it: nothing, the hard state, or the hard state and
/// some entries. It never keeps an entry without the hard state and all entries before it. Nothing in the write may be
/// relied on before the sync.
#[derive(Debug, Clone)]
pub struct GroupWrite {
    /// The group whose state changes.
    pub group: GroupId,
    /// The new hard state, if it has changed.
    pub hard_state: Option<HardState>,
    /// The change to the log, if there is one.
    pub log: Option<LogWrite>,
}

/// The log of a destroyed group is reset to this position: the last possible entry of the last possible term. No member
/// can be elected in a later term, and no entry can follow. So a member that is started on this log by mistake can do
/// no harm.
pub(crate) const TOMBSTONE: LogPosition = LogPosition::new(Term::new(u64::MAX), LogIndex::new(u64::MAX));

impl GroupWrite {
    /// Returns the approximate size of the entries in bytes.
    fn entry_bytes(&self) -> u64 {
        match &self.log {
            Some(LogWrite::Append(entries) | LogWrite::Replace(entries)) => entries.size_bytes(),
            Some(LogWrite::Reset { .. } | LogWrite::Compact { .. }) | None => 0,
        }
    }

    /// Creates a write that destroys a group for good: its log is emptied, and its destruction is stored like any other
    /// change of the log.
    pub fn tombstone(group: GroupId) -> Self {
        let hard_state = HardState { term: TOMBSTONE.term, vote: None, damage: None };
        Self { group, hard_state: Some(hard_state), log: Some(LogWrite::Reset { to: TOMBSTONE }) }
    }
}

/// The state of a group when its log was opened.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RecoveredGroup {
    /// The last hard state that became durable.
    pub hard_state: HardState,
    /// The terms and indexes of the log's entries, and the configurations among them.
    pub log: Log,
}

impl RecoveredGroup {
    /// Returns whether the group was destroyed on this host; see [`GroupWrite::tombstone`].
    pub fn is_destroyed(&self) -> bool {
        self.log.base() == TOMBSTONE || tombstone::next_member(self.hard_state).is_some()
    }

    /// Returns whether the log has lost entries by a fault, and is not repaired yet.
    pub(crate) fn is_damaged(&self) -> bool {
        self.hard_state.damage.is_some_and(DamageId::is_fault)
    }
}
