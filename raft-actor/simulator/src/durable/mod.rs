//! Reads what is durable on a simulated disk, independently of the log that writes it.
//!
//! A check that asked the log what is durable would have to trust the log. This reader was written from
//! `docs/internals/DISK_FORMAT.md` alone and shares no code with the log. If the two disagree, one of them deviates from that
//! document. The reader sees what remains after a machine crash that keeps no unsynced data. It reads each new batch
//! once.
//!
//! | file | content |
//! |---|---|
//! | `log_format` | bytes and records |
//! | `applied_index` | how far a state machine on disk has applied the log |
//! | `segment_reader` | one file, and its link to the previous one |
//! | `snapshots` | the snapshots beside the log, also read according to `docs/internals/DISK_FORMAT.md` |
//! | `group_state` | the state of one group that results from its records |

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor::consensus::GroupId;
use raft_actor::internal::sim_disk::SimDisk;

mod applied_index;
mod group_state;
mod log_format;
mod segment_reader;
mod snapshots;
#[cfg(test)]
mod tests;

pub(crate) use self::applied_index::applied_on_disk;
pub(crate) use self::group_state::{DurableState, PayloadKind, payload_hash};
pub(crate) use self::segment_reader::{RecordContent, RecordLocation};
pub(crate) use self::snapshots::SnapshotReader;

use self::segment_reader::{GroupStates, SegmentCursor, SegmentFormatError, segment_number};

/// The error for durable bytes that contradict `docs/internals/DISK_FORMAT.md`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{path}, offset {offset}: {what}", path = path.display())]
pub struct DiskFormatError {
    /// Path of the file that contains the invalid bytes.
    pub path: PathBuf,
    /// The offset of the invalid bytes in the file.
    pub offset: u64,
    /// A description of how the bytes contradict the disk format.
    pub what: &'static str,
}

fn damage_at(path: &Path, (offset, what): SegmentFormatError) -> DiskFormatError {
    DiskFormatError { path: path.to_owned(), offset: offset as u64, what }
}

/// Reads the durable part of a node's log, and follows its changes.
///
/// A batch counts once it is synced. After a machine crash, the first records of the last batch also count, as far as
/// they reached the disk.
#[derive(Debug, Clone)]
pub struct DurableReader {
    disk: SimDisk,
    directory: PathBuf,
    /// The version of the disk when it was last read. It increases whenever durable data changes.
    version: u64,
    /// The segments of the log that were read, oldest first.
    segments: VecDeque<SegmentCursor>,
    groups: GroupStates,
    nothing: DurableState,
}

impl DurableReader {
    /// Creates a reader for the log in `directory`, which need not exist yet. It has read nothing.
    pub fn new(disk: SimDisk, directory: impl Into<PathBuf>) -> Self {
        Self {
            disk,
            directory: directory.into(),
            version: 0,
            segments: VecDeque::new(),
            groups: GroupStates::default(),
            nothing: DurableState::default(),
        }
    }

    /// Returns a reader that continues where this one is, and skips the records of all other groups. Otherwise, the readers
    /// of a hundred groups would keep a hundred copies of the log.
    pub(crate) fn only(&self, group: GroupId) -> Self {
        let states = self.groups.states.get(&group).map(|state| (group, state.clone())).into_iter().collect();
        let version = self.version;
        let segments = self.segments.clone();
        let groups = GroupStates { states, only: Some(group) };
        Self { version, segments, groups, ..Self::new(self.disk.clone(), &self.directory) }
    }

    /// Returns the disk from which the log is read.
    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    /// Returns the durable state of a group, as it was last read.
    pub fn state(&self, group: GroupId) -> &DurableState {
        self.groups.states.get(&group).unwrap_or(&self.nothing)
    }

    /// Returns the durable states of all groups.
    pub fn groups(&self) -> impl Iterator<Item = (GroupId, &DurableState)> {
        self.groups.states.iter().map(|(id, state)| (*id, state))
    }

    /// Reads what has become durable since the last call. Returns whether there was anything new.
    ///
    /// # Errors
    /// If the newly durable bytes are not a valid continuation of the log. Earlier bytes are not checked again. After
    /// an error, use only [`reread`](Self::reread).
    pub fn follow(&mut self) -> Result<bool, DiskFormatError> {
        let synced = self.disk.synced_since(self.version);
        if synced.version == self.version {
            return Ok(false);
        }
        if synced.emptied {
            self.reread()?;
            return Ok(true);
        }
        self.version = synced.version;
        self.groups.states.values_mut().for_each(DurableState::forget_changes);
        if synced.names {
            let found = self.list_segments();
            if !self.sync_segment_list(&found)? {
                self.reread()?;
            }
            return Ok(true);
        }
        let Some(active) = self.segments.back_mut() else { return Ok(false) };
        if !synced.files.iter().any(|file| **file == *active.path) {
            return Ok(false);
        }
        let before = active.end;
        self.read_last_segment()?;
        Ok(self.segments.back().is_some_and(|active| active.end > before))
    }

    /// Reads everything from the beginning, after a crash or to check that it is still readable.
    ///
    /// # Errors
    /// If something that was durable cannot be read.
    pub fn reread(&mut self) -> Result<(), DiskFormatError> {
        self.version = self.disk.version();
        self.groups.states.clear();
        self.segments.clear();
        let mut found = self.list_segments();
        self.skip_superseded_segments(&mut found);
        if !found.is_empty() && !self.add_segments(&mut found)? {
            return Err(self.segment_gap_error(found.front().expect("the segment that does not follow is still there")));
        }
        if let Some(last) = self.segments.back() {
            let checked = self.disk.with_durable(&last.path, |bytes| last.check_can_be_last(bytes));
            checked.unwrap_or(Ok(())).map_err(|fault| damage_at(&last.path, fault))?;
        }
        match self.groups.states.values().find_map(DurableState::first_missing_entry) {
            None => Ok(()),
            Some(_) => Err(damage_at(&self.directory, (0, "entries are missing to which the oldest segment refers"))),
        }
    }

    /// Reads what is new, then reads everything again from the beginning, and compares the results.
    ///
    /// # Errors
    /// If the durable bytes cannot be read, or if reading from the beginning gives another state than reading the
    /// changes.
    pub fn check(&mut self) -> Result<(), DiskFormatError> {
        self.follow()?;
        let mut recovered = Self::new(self.disk.clone(), &self.directory);
        recovered.groups.only = self.groups.only;
        recovered.reread()?;
        let is_same = self.groups.states.len() == recovered.groups.states.len()
            && self
                .groups
                .states
                .iter()
                .zip(&recovered.groups.states)
                .all(|(ours, theirs)| ours.0 == theirs.0 && ours.1.has_same_content(theirs.1));
        if is_same { Ok(()) } else { Err(damage_at(&self.directory, (0, "durable data has changed without a sync"))) }
    }

    /// Returns where the durable log entries and hard states (term and vote) are on the disk, except those in the last
    /// batch. If one of these is damaged, it certainly was durable.
    pub fn earlier_records(&self) -> Vec<RecordLocation> {
        self.records(|is_last| !is_last)
    }

    /// Returns where the log entries and hard states (term and vote) of the last durable batch are on the disk. Damage
    /// there looks like an incomplete write.
    pub fn last_batch_records(&self) -> Vec<RecordLocation> {
        self.records(|is_last| is_last)
    }

    fn records(&self, chosen: impl Fn(bool) -> bool) -> Vec<RecordLocation> {
        let mut found = Vec::new();
        let last = self.segments.back().map(|segment| (segment.number, segment.batch));
        for segment in &self.segments {
            let is_chosen = |batch| chosen(Some((segment.number, batch)) == last);
            self.disk.with_durable(&segment.path, |bytes| segment.record_locations(bytes, is_chosen, &mut found));
        }
        found
    }

    /// Returns the durable segments, oldest first.
    fn list_segments(&self) -> VecDeque<PathBuf> {
        // The numbers in the names have ten digits, so the alphabetical order is the numerical one.
        let mut found = self.disk.files();
        found.retain(|path| path.parent() == Some(&self.directory) && segment_number(path).is_some());
        found.into()
    }

    /// Removes the segments before one that begins a new log, because they no longer count.
    fn skip_superseded_segments(&self, found: &mut VecDeque<PathBuf>) {
        let begins = |path: &PathBuf| {
            let link = self.disk.with_durable(path, |bytes| segment_reader::link_to_previous(path, bytes));
            matches!(link, Some(Ok(link)) if link.previous_end.is_none())
        };
        if let Some(at) = found.iter().rposition(begins) {
            found.drain(..at);
        }
    }

    /// Updates the reader after segment files were added or deleted. Returns `false` if the log does not continue where
    /// the reader has stopped. That happens after the log was opened again and its last batch was written to a new
    /// segment.
    fn sync_segment_list(&mut self, found: &VecDeque<PathBuf>) -> Result<bool, DiskFormatError> {
        let oldest = found.front();
        let retired =
            self.segments.iter().take_while(|segment| oldest.is_none_or(|oldest| **oldest != *segment.path)).count();
        let kept = self.segments.len() - retired;
        let are_there = self.segments.iter().skip(retired).map(|segment| &*segment.path);
        if kept == 0 || !are_there.eq(found.iter().take(kept).map(PathBuf::as_path)) {
            return Ok(false);
        }
        let mut new = found.iter().skip(kept).cloned().collect();
        if !self.add_segments(&mut new)? {
            return Ok(false);
        }
        for retired in self.segments.drain(..retired) {
            if self.groups.states.values().any(|group| group.first_entry_in(retired.number).is_some()) {
                return Err(damage_at(&retired.path, (0, "a segment with needed entries was removed")));
            }
        }
        Ok(true)
    }

    /// Reads the known segments to their end. Then reads the segments in `new`, and removes them from that list.
    /// Returns `false` if a segment does not continue where the previous one ends.
    fn add_segments(&mut self, new: &mut VecDeque<PathBuf>) -> Result<bool, DiskFormatError> {
        loop {
            let Some(path) = new.front() else {
                self.read_last_segment()?;
                return Ok(true);
            };
            if !self.read_until_segment(path)? {
                return Ok(false);
            }
            let path = new.pop_front().expect("it has just been read");
            let groups = &mut self.groups;
            let is_oldest = self.segments.is_empty();
            let begun = self.disk.with_durable(&path, |bytes| SegmentCursor::begin(&path, bytes, groups, is_oldest));
            let begun = begun.unwrap_or(Err((0, "the segment vanished while it was read")));
            self.segments.push_back(begun.map_err(|fault| damage_at(&path, fault))?);
        }
    }

    /// Returns the error for a segment at path `next` that does not continue the last known segment.
    fn segment_gap_error(&self, next: &Path) -> DiskFormatError {
        let follows = |last: &&SegmentCursor| segment_number(next) == Some(last.number + 1);
        match self.segments.back().filter(follows) {
            // A segment is completely durable before the next one begins, so a missing record is damage.
            Some(last) => damage_at(&last.path, (last.end, "a record of an earlier batch cannot be read")),
            None => damage_at(next, (0, "the segment before is missing")),
        }
    }

    /// Reads the last known segment up to the point where the segment at path `next` continues it. Returns `false` if
    /// the last known segment does not end there.
    fn read_until_segment(&mut self, next: &Path) -> Result<bool, DiskFormatError> {
        let link = self.disk.with_durable(next, |bytes| segment_reader::link_to_previous(next, bytes));
        let link = link.unwrap_or(Err((0, "the segment vanished while it was read")));
        let link = link.map_err(|fault| damage_at(next, fault))?;
        let Some(last) = self.segments.back_mut() else { return Ok(true) };
        let limit = link.previous_end.map_or(0, |end| end as usize);
        let path = Arc::clone(&last.path);
        let groups = &mut self.groups;
        let read = self.disk.with_durable(&path, |bytes| last.read(bytes, limit, groups));
        read.unwrap_or(Ok(())).map_err(|fault| damage_at(&path, fault))?;
        Ok(segment_number(next) == Some(last.number + 1) && last.is_continued_by(&link))
    }

    /// Reads the last known segment to the end of its records.
    fn read_last_segment(&mut self) -> Result<(), DiskFormatError> {
        let Some(last) = self.segments.back_mut() else { return Ok(()) };
        let path = Arc::clone(&last.path);
        let groups = &mut self.groups;
        let read = self.disk.with_durable(&path, |bytes| last.read(bytes, usize::MAX, groups));
        read.unwrap_or(Ok(())).map_err(|fault| damage_at(&path, fault))
    }
}
