//! A write-ahead log for all groups of a host.
//!
//! ```text
//! wal/
//!   lock                     locked while the log is open
//!   segment-0000000007.wal   records in batches; the first batch restates the state of all groups
//!   segment-0000000008.wal   the active segment; after its last record there are zeros, or records from an earlier use
//!   spare-0000000005.wal     the file of an obsolete segment, to be reused
//!   reserve.wal              space for votes and terms on a full disk
//!   damaged-0000000004.wal   an obsolete segment from before a repair
//!   next.tmp                 a segment in preparation, not part of the log yet
//! ```
//!
//! All writes that queue up during a sync form the next *batch*. It is written at once, with one sync for all groups
//! and their hard states. A batch is written only after the sync of the previous one. This allows [opening](Wal::open)
//! to distinguish damage from a *torn tail*, which is the rest of an interrupted write.
//! [DISK_FORMAT](crate::manual::internals::disk_format) describes the format and the guarantees.
//!
//! | file | what it is about |
//! |---|---|
//! | `record` | the format of one record |
//! | `batch` | encoding the records that are written together |
//! | `segment`, `files` | one file; the directory of files |
//! | `active_segment` | the segment that is written to, and how a new one starts |
//! | `log_metadata`, `index` | the terms and configurations of a log; the locations of its entries |
//! | `scan`, `open` | reading through a segment; opening the log |
//! | `repair`, `repair_sources` | repairing a damaged log; whether other voters can do that |
//! | `salvage`, `salvaged_group` | reading what is left of a log, whatever is damaged |
//! | `window`, `window_reader` | reading the entries of one group in bounded memory, also beside a writer |
//! | `rewrite` | a new log from what is left |
//! | `recycle` | moving entries and recycling segments |
//! | `erase` | erasing the bytes of removed entries |
//! | `lost_files` | replacing files that were deleted while the log is open |
//! | `space_reserve` | space in reserve for a full disk |
//! | `release_space` | giving space back to a disk that is short of it |
//! | `reader` | reading entries while the writer continues |

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use raft_actor_core::{DiskSpace, GroupId, HardState, LogIndex, LogWrite};
use rustc_hash::{FxBuildHasher, FxHashMap};

mod active_segment;
mod batch;
mod erase;
mod files;
mod index;
mod log_metadata;
mod lost_files;
mod open;
mod options;
mod reader;
mod record;
mod recycle;
mod release_space;
mod repair;
mod repair_sources;
mod rewrite;
mod salvage;
mod salvaged_group;
mod scan;
mod segment;
mod space_reserve;
#[cfg(test)]
mod tests;
mod window;
mod window_reader;

pub use options::WalOptions;
pub(crate) use repair_sources::is_configured_in_snapshot;
pub(crate) use rewrite::{KeptGroup, rewrite};
pub(crate) use salvage::SalvagedLog;
pub(crate) use salvaged_group::SalvagedGroup;
pub(crate) use window::LogWindow;
pub(crate) use window_reader::WindowReader;

use self::active_segment::{ActiveSegment, MissingResource};
use self::batch::{RecordBatch, RecordContentFields};
use self::files::{SpareFile, WalDirectory};
use self::index::WalIndex;
use self::open::OpenedWal;
use self::reader::ReaderState;
use self::record::{RecordHeader, RecordKind};
use self::recycle::IDLE_AHEAD_BYTES;
use self::segment::Segment;
use self::space_reserve::SpaceReserve;
use super::directory_lock::DirectoryLock;
use super::disk::{Disk, HostDisk};
use super::{Erasure, GroupWrite, LogError, LogReader, LogStorage, RecoveredGroup};

/// Number of bytes after which the hard states (term and vote) of all groups are written again. Damage before such a
/// restatement can be repaired. The number is a fraction of a segment's size, within these bounds. With many groups it
/// is larger, see `RESTATEMENTS_APART`.
const RESTATED_AFTER_BYTES: std::ops::RangeInclusive<u64> = 4 << 10..=64 << 10;
/// The hard states of all groups are written again only after other records have taken up this many times their size.
const RESTATEMENTS_APART: u64 = 16;

/// Maximum capacity in bytes that the buffer for encoding batches keeps. If one large batch needed more, the buffer is
/// freed.
const BUFFER_KEPT_BYTES: usize = 8 << 20;

/// An entry to copy to the end of the log, so that its old segment can be removed.
type EntryToMove = (RecordContentFields, Bytes);

/// A durable [`LogStorage`] that consists of segment files in a directory.
#[derive(Debug)]
pub struct Wal {
    files: WalDirectory,
    /// Size at which a segment is full, in bytes.
    limit_bytes: u64,
    shared: Arc<ReaderState>,
    /// The segments before the active one, oldest first, each with the offset at which it ends.
    older: VecDeque<(Arc<Segment>, u64)>,
    active: ActiveSegment,
    spare: Option<SpareFile>,
    /// The batch being encoded. The buffer is reused for every batch.
    buffer: Vec<u8>,
    /// Number of bytes written since the last record that lists the hard states of all groups.
    unrestated_bytes: u64,
    /// Whether a batch was appended since the log was opened.
    has_appended: bool,
    /// Whether the last batch was written but not synced.
    is_unsynced: bool,
    /// Whether the last batch contains no data. Otherwise a barrier has to follow: a record that shows that the batches
    /// before it were durable.
    is_settled: bool,
    /// Whether the entries of the oldest segment are being copied to the end of the log, so that the segment can be
    /// removed.
    is_moving: bool,
    reserve: SpaceReserve,
    /// How much space there was for more entries when it was last measured, or when a batch last did not fit.
    space_level: DiskSpace,
    /// The free space of the disk in bytes when it was last measured.
    free_bytes: u64,
    /// Whether the disk has so little free space that the log prepares none for later writes.
    is_scarce: bool,
    /// Whether a snapshot may use the space of the reserve, so that the log must not take it back.
    is_lending: bool,
    kept_space: space_reserve::KeptSpace,
    /// The segments below this number hold bytes that must be erased, so their files are not used again.
    erases_below: u32,
    /// The segment before this number was deleted, so the entries of all segments below it are moved.
    lost_below: u32,
    /// The lock of the data directory around the log. Without it, the loss of the active segment stops the log.
    data_directory: Weak<DirectoryLock>,
}

impl Wal {
    /// Opens the log in the given directory, or creates one there. Everything that the log then returns is durable.
    ///
    /// # Errors
    /// [`LogError::Damaged`] if a record that was durable cannot be read or a segment is missing, and the other members
    /// cannot [repair](WalOptions::repair) this; the rest of an interrupted write is not damage. [`LogError::Locked`]
    /// if the log is already open. [`LogError::Version`] if a newer build wrote it. [`LogError::Io`] if the operating
    /// system returns an error.
    ///
    /// # Examples
    /// ```
    /// use raft_actor::log_storage::{GroupWrite, LogStorage, Wal, WalOptions};
    /// use raft_actor::consensus::{HardState, Term};
    ///
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let directory = tempfile::tempdir()?;
    /// let mut wal = Wal::open(directory.path(), WalOptions::default())?;
    /// let hard_state = HardState { term: Term::new(3), vote: Some(2.into()), damage: None };
    /// wal.write(&[GroupWrite { group: 1.into(), hard_state: Some(hard_state), log: None }])?;
    /// wal.sync()?;
    /// drop(wal);
    /// let mut wal = Wal::open(directory.path(), WalOptions::default())?;
    /// assert_eq!(wal.recover(1.into())?.hard_state, hard_state);
    /// # Ok(())
    /// # }
    /// ```
    pub fn open(directory: impl Into<PathBuf>, options: WalOptions) -> Result<Self, LogError> {
        Self::open_on(Arc::new(HostDisk::default()), directory, options)
    }

    /// Like [`open`](Self::open), on a given disk instead of the machine's file system.
    ///
    /// # Errors
    /// Fails for the same reasons as [`open`](Self::open).
    #[doc(hidden)]
    pub fn open_on(disk: Arc<dyn Disk>, directory: impl Into<PathBuf>, options: WalOptions) -> Result<Self, LogError> {
        let files = WalDirectory::open(disk, directory.into())?;
        let opened = match open::open(&files, &options) {
            // After a crash, the log continues in a new file. If the disk is full, use the file that reserves space for
            // this case.
            Err(error) if error.is_out_of_space() && files.turn_reserve_into_spare()? => open::open(&files, &options),
            opened => opened,
        };
        let OpenedWal { index, older, active, spare, is_settled } = opened?;
        let unrestated_bytes = active.end;
        let mut wal = Self {
            files,
            limit_bytes: options.segment_limit_bytes(),
            shared: Arc::new(ReaderState::new(index, options.repair)),
            older,
            active,
            spare,
            buffer: Vec::new(),
            unrestated_bytes,
            has_appended: false,
            is_unsynced: false,
            is_settled,
            is_moving: false,
            reserve: SpaceReserve::Missing,
            space_level: DiskSpace::Enough,
            free_bytes: 0,
            is_scarce: false,
            is_lending: false,
            kept_space: space_reserve::KeptSpace::default(),
            erases_below: 0,
            lost_below: 0,
            data_directory: Weak::new(),
        };
        wal.recycle_segments(usize::MAX)?;
        wal.is_moving = wal.should_move_entries();
        Ok(wal)
    }

    /// Runs an operation. If it fails or panics, the log stops for good.
    fn run_and_stop_on_failure<T>(
        &mut self,
        step: impl FnOnce(&mut Self) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        self.shared.check_running()?;
        let mut sentinel = StopOnFailureGuard { shared: Arc::clone(&self.shared), is_armed: true };
        let result = step(self);
        sentinel.is_armed = result.is_err();
        result
    }

    /// Appends a batch after the last one, in a new segment if the active one is full, and adds its records to the
    /// index. Returns `Some` if there is no space for the batch; the log then holds the same records as before. After
    /// any other error, the log has to be opened again to find out what it holds.
    fn append(&mut self, fill: &dyn Fn(&mut RecordBatch<'_>)) -> Result<Option<LogError>, LogError> {
        assert!(!self.is_unsynced, "a batch is written only after the sync of the one before");
        self.active.encode(&mut self.buffer, fill);
        if self.buffer.is_empty() {
            return Ok(None);
        }
        if !self.active.has_space_for(self.buffer.len(), self.limit_bytes) {
            if let Some(no_room) = self.roll_segment()? {
                return Ok(Some(no_room));
            }
            self.active.encode(&mut self.buffer, fill);
            if !self.active.has_space_for(self.buffer.len(), self.limit_bytes) {
                return Err(active_segment::too_large(&self.active.segment.path));
            }
        }
        let start = self.active.end;
        if let Some(no_room) = self.active.write(&self.buffer, self.limit_bytes)? {
            return Ok(Some(no_room));
        }
        self.unrestated_bytes += self.buffer.len() as u64;
        self.has_appended = true;
        self.is_unsynced = true;
        self.is_settled = false;
        add_batch_to_index(&mut self.shared.index(), &self.active.segment, start, &self.buffer)
            .expect("a batch was checked before it was encoded");
        if self.buffer.capacity() > BUFFER_KEPT_BYTES {
            self.buffer = Vec::new();
        }
        Ok(None)
    }

    /// Like [`append`](Self::append), for records that the log can do without. If there is no space for them, removes
    /// what was written of them, frees all other space that is not needed, and returns `false`.
    fn append_if_it_fits(&mut self, fill: &dyn Fn(&mut RecordBatch<'_>)) -> Result<bool, LogError> {
        let Some(no_room) = self.append(fill)? else { return Ok(true) };
        self.remove_spare_files()?;
        self.active.undo_partial_write(self.buffer.len(), &no_room)?;
        Ok(false)
    }

    /// Returns the hard states of all groups if it is time to write them again: after `least` bytes of other records,
    /// or more if there are many groups.
    fn hard_states_if_due(&self, least: u64) -> Option<Vec<(GroupId, HardState)>> {
        let groups = self.shared.index().groups.len() as u64;
        let one = groups * record::record_bytes(8);
        let is_due = self.unrestated_bytes >= least.max(one * RESTATEMENTS_APART) && groups > 0;
        is_due.then(|| self.hard_states())
    }

    fn hard_states(&self) -> Vec<(GroupId, HardState)> {
        self.shared.index().groups.iter().map(|(id, group)| (*id, group.shape.hard_state)).collect()
    }

    fn sync_batch(&mut self) -> Result<(), LogError> {
        if self.is_unsynced {
            self.active.sync()?;
            self.is_unsynced = false;
        }
        self.keep_active_segment_on_disk()
    }

    /// Writes the active segment again if it was deleted. Fails if it is on no disk afterwards.
    fn keep_active_segment_on_disk(&mut self) -> Result<(), LogError> {
        if self.is_lost(&self.active.segment) { self.replace_active_segment() } else { Ok(()) }
    }

    fn idle_step(&mut self) -> Result<bool, LogError> {
        self.sync_batch()?;
        let moves = self.next_entries_to_move(&[])?;
        if !moves.is_empty() {
            return self.append_moved_entries(&moves);
        }
        // Do one piece of work at a time, because a write may be waiting.
        if !self.is_settled {
            return match self.hard_states_if_due(0) {
                Some(hard_states) => self.rewrite_hard_states(&hard_states),
                None => self.write_barrier(),
            };
        }
        Ok(self.do_idle_work()? || self.may_move_entries())
    }

    /// Writes and syncs copies of old entries. Returns whether there was space for them.
    fn append_moved_entries(&mut self, moves: &[EntryToMove]) -> Result<bool, LogError> {
        let is_moved =
            self.append_if_it_fits(&|batch| moves.iter().for_each(|(label, payload)| batch.record(*label, payload)))?;
        self.sync_batch()?;
        Ok(is_moved)
    }

    /// Writes the hard states (term and vote) of all groups again, so that earlier damage can be repaired. Returns
    /// whether there was space for this.
    fn rewrite_hard_states(&mut self, hard_states: &[(GroupId, HardState)]) -> Result<bool, LogError> {
        let is_restated = self.append_if_it_fits(&|batch| batch.add_hard_states(hard_states))?;
        self.sync_batch()?;
        if is_restated {
            self.unrestated_bytes = 0;
        }
        Ok(is_restated)
    }

    /// Writes a barrier: a record that shows that the batch before it was durable. Damage to that batch then no longer
    /// looks like an interrupted write. Returns whether there was space for the barrier.
    fn write_barrier(&mut self) -> Result<bool, LogError> {
        self.is_settled = self
            .append_if_it_fits(&|batch| batch.record(RecordContentFields::for_segment(RecordKind::Barrier, 0), &[]))?;
        self.sync_batch()?;
        Ok(self.is_settled)
    }
}

/// Stops the log if an operation fails or panics.
struct StopOnFailureGuard {
    shared: Arc<ReaderState>,
    is_armed: bool,
}

impl Drop for StopOnFailureGuard {
    fn drop(&mut self) {
        if self.is_armed {
            self.shared.stop();
        }
    }
}

impl LogStorage for Wal {
    fn groups(&self) -> Vec<GroupId> {
        self.shared.index().groups.keys().copied().collect()
    }

    fn recover(&mut self, group: GroupId) -> Result<RecoveredGroup, LogError> {
        self.shared.check_running()?;
        let index = self.shared.index();
        let nothing = index::GroupIndex::default();
        let group = index.groups.get(&group).unwrap_or(&nothing);
        Ok(RecoveredGroup { hard_state: group.shape.hard_state, log: group.recover() })
    }

    /// Writes everything as one batch. Syncs the previous batch first, if that has not happened.
    fn write(&mut self, writes: &[GroupWrite]) -> Result<(), LogError> {
        self.run_and_stop_on_failure(|wal| {
            if wal.is_unsynced {
                wal.sync_batch()?;
            }
            check(&wal.shared.index(), writes);
            let moves = wal.next_entries_to_move(writes)?;
            let limits = RESTATED_AFTER_BYTES;
            let least = (wal.limit_bytes / RESTATEMENTS_APART).clamp(*limits.start(), *limits.end());
            let restated = if writes.is_empty() { None } else { wal.hard_states_if_due(least) };
            let unrestated_bytes = wal.unrestated_bytes;
            if restated.is_some() {
                wal.unrestated_bytes = 0;
            }
            let is_written = wal.append_if_it_fits(&|batch| {
                restated.iter().for_each(|hard_states| batch.add_hard_states(hard_states));
                // Add the copies of old entries before the new writes, because a write may remove the same entries from
                // the log.
                moves.iter().for_each(|(label, payload)| batch.record(*label, payload));
                writes.iter().for_each(|write| batch.write(write));
            })?;
            if is_written {
                return Ok(());
            }
            wal.unrestated_bytes = unrestated_bytes;
            let only_writes = |batch: &mut RecordBatch<'_>| writes.iter().for_each(|write| batch.write(write));
            let Some(no_room) = wal.append(&only_writes)? else { return Ok(()) };
            wal.continue_in_reserve(no_room)?;
            wal.append(&only_writes)?.map_or(Ok(()), Err)
        })
    }

    fn sync(&mut self) -> Result<(), LogError> {
        self.run_and_stop_on_failure(Self::sync_batch)
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::clone(&self.shared) as Arc<dyn LogReader>
    }

    fn is_volatile(&self) -> bool {
        self.files.disk().takes_no_time()
    }

    /// Does one piece of work that can wait: copies entries out of an old segment, writes all hard states again, writes
    /// a barrier after the last batch, or prepares zeros.
    fn idle(&mut self) -> Result<bool, LogError> {
        self.run_and_stop_on_failure(Self::idle_step)
    }

    fn room(&self) -> DiskSpace {
        self.space_level
    }

    fn measure_room(&mut self) -> Option<u64> {
        self.shared.check_running().ok()?;
        self.measure_free_space()
    }

    fn make_room(&mut self) -> Result<(), LogError> {
        self.run_and_stop_on_failure(|wal| {
            if wal.active.shortage == MissingResource::None {
                wal.active.shortage = MissingResource::Disk;
            }
            if !wal.is_unsynced {
                wal.recycle_segments(usize::MAX)?;
            }
            wal.remove_spare_files()?;
            wal.active.shorten(IDLE_AHEAD_BYTES)
        })
    }

    fn reserve_bytes(&self) -> u64 {
        self.full_reserve_bytes()
    }

    fn reserve_left_bytes(&self) -> u64 {
        self.reserve.bytes() + (self.active.length - self.active.end)
    }

    fn keep_free(&mut self, bytes: u64) {
        self.kept_space.wanted_bytes = bytes;
    }

    fn lend_reserve(&mut self, is_lent: bool) -> Result<(), LogError> {
        let was_lent = std::mem::replace(&mut self.is_lending, is_lent);
        if is_lent && !was_lent { self.run_and_stop_on_failure(Self::release_most_of_reserve) } else { Ok(()) }
    }

    fn shrink(&mut self) -> Result<bool, LogError> {
        self.run_and_stop_on_failure(Self::release_space_step)
    }

    fn erase_removed(&mut self, begins: bool) -> Result<Erasure, LogError> {
        self.run_and_stop_on_failure(|wal| wal.erase_step(begins))
    }

    fn check_files(&mut self, restores: bool) -> Vec<PathBuf> {
        self.check_for_lost_files(restores)
    }

    fn close(&mut self) -> Result<(), LogError> {
        self.run_and_stop_on_failure(|wal| {
            wal.sync_batch()?;
            // Write the hard states again, unless nothing but a barrier record, which has no data, was written since
            // the last time. A start that is refused leaves a cleanly closed log as it has found it.
            let is_as_found = !wal.has_appended && wal.is_settled;
            if !is_as_found && wal.unrestated_bytes > record::record_bytes(0) {
                let hard_states = wal.hard_states();
                wal.rewrite_hard_states(&hard_states)?;
            }
            if !wal.is_settled && !wal.write_barrier()? {
                crate::log::warn!("there is no room to seal the log; all that was acknowledged is in it");
            }
            Ok(())
        })
    }
}

/// Adds the records of an encoded batch, which is written at `start` of `segment`, to the index.
fn add_batch_to_index(
    index: &mut WalIndex,
    segment: &Arc<Segment>,
    start: u64,
    batch: &[u8],
) -> Result<(), &'static str> {
    let mut rest = batch;
    while let Some(header) = RecordHeader::decode_trusted(rest) {
        let offset = start + (batch.len() - rest.len()) as u64;
        let offset = u32::try_from(offset).map_err(|_| "a record lies beyond 4 GiB")?;
        let payload = &rest[record::HEADER_BYTES..][..header.length as usize];
        index.apply(segment, offset, &header, payload)?;
        let length = usize::try_from(header.record_bytes()).map_err(|_| "a record is larger than memory")?;
        rest = &rest[length..];
    }
    Ok(())
}

/// Checks that a batch fits the logs of its groups, before any of it is written.
///
/// # Panics
/// Panics if a write of the batch does not fit the log of its group.
fn check(index: &WalIndex, writes: &[GroupWrite]) {
    let mut bounds = FxHashMap::<GroupId, (LogIndex, LogIndex)>::with_capacity_and_hasher(writes.len(), FxBuildHasher);
    for write in writes {
        let group = write.group;
        let (base, last) = bounds.entry(group).or_insert_with(|| {
            index.groups.get(&group).map(|group| (group.shape.base.index, group.shape.last)).unwrap_or_default()
        });
        match &write.log {
            None => {}
            Some(LogWrite::Append(entries) | LogWrite::Replace(entries)) => {
                let first = entries.first_index().expect("an append or replacement is never empty");
                let is_append = matches!(write.log, Some(LogWrite::Append(_)));
                assert!(
                    first == last.next() || (!is_append && first > *base && first <= *last),
                    "group {group} holds the entries after {base} through {last}: {first} cannot come next"
                );
                *last = entries.last_position().expect("it is not empty").index;
            }
            Some(LogWrite::Reset { to }) => {
                *base = to.index;
                *last = to.index;
            }
            Some(LogWrite::Compact { through }) => {
                assert!(*through <= *last, "group {group} ends at {last}: cannot compact through {through}");
                *base = (*base).max(*through);
            }
        }
    }
}

/// Advice for damage that is not repaired automatically.
pub(super) const MANUAL: &str = "Remove this node from the cluster, let it join with an empty directory and add it \
     again: the others bring it up to date. If it is the only voter, restore a backup (raftctl restore). Do not cut or \
     remove single files: what was acknowledged would be lost";

/// Creates the error for durable data that cannot be read.
fn damage_error(path: &Path, offset: u64, what: &'static str) -> LogError {
    LogError::Damaged { path: path.to_owned(), offset, what, advice: MANUAL }
}
