//! Limits the disk usage to the entries that are still needed, plus a few segments.
//!
//! Segments are removed in order, oldest first, once they hold no entry of the log any more and no reader uses them. If
//! old segments take up much more space than the entries that are left in them, the entries of the oldest one are
//! copied to the end of the log, some with every batch. A removed segment becomes the spare file for the next one,
//! because writing into blocks that were written before is faster.

use std::sync::Arc;

use super::active_segment::{ActiveSegment, MissingResource, encode_first_batch, write_seal, write_zeros};
use super::batch::RecordContentFields;
use super::record::MOVED;
use super::{EntryToMove, Wal};
use crate::log_storage::disk::is_open_file_limit_error;
use crate::log_storage::error::io_error;
use crate::log_storage::{GroupWrite, LogError};

/// Minimum number of bytes of old entries that are copied to the end of the log with each batch, while an old segment
/// is being emptied.
const MOVE_BYTES_MIN: u64 = 256 << 10;
/// Bytes that are filled with zeros at once during idle time. Appending to a part of the file that is already filled is
/// faster, because a sync then changes no metadata.
const IDLE_ZERO_BYTES: u64 = 256 << 10;
/// Maximum distance to which zeros are prepared after the last record, in bytes.
pub(super) const IDLE_AHEAD_BYTES: u64 = 4 << 20;
/// The log may take up twice the size of its remaining entries, plus this number of segments. Beyond that, entries are
/// copied to the end of the log, so that old segments can be removed.
const SLACK_SEGMENTS: u64 = 4;

impl Wal {
    /// Starts the next segment. Returns `Some` if there is no space for one; the log then continues where it was.
    pub(super) fn roll_segment(&mut self) -> Result<Option<LogError>, LogError> {
        // The next sync only looks for the new segment.
        self.keep_active_segment_on_disk()?;
        self.forget_lost_spares();
        // Recycle only the one segment that is needed now, because writes wait meanwhile. Other obsolete ones are
        // recycled when later segments start, unless the log becomes idle or too large.
        self.recycle_segments(1)?;
        let link = self.active.next_segment_link();
        let beginning = encode_first_batch(link, &self.shared.index());
        let next = match ActiveSegment::prepare(&self.files, self.spare.take(), link, &beginning, &[]) {
            Err(error) if error.is_out_of_space() => return Ok(Some(error)),
            prepared => prepared?.0,
        };
        self.files.publish_next_segment(link.number)?;
        let full = std::mem::replace(&mut self.active, next);
        if self.is_scarce {
            self.active.shortage = MissingResource::Disk;
        }
        self.unrestated_bytes = 0;
        let end = link.previous_end.expect("the link leads from the full segment");
        let sealed = write_seal(&full.segment, end, full.next_batch);
        self.older.push_back((full.segment, full.end));
        sealed?;
        self.is_moving = self.should_move_entries();
        Ok(None)
    }

    /// Recycles the oldest segments that are not needed any more, at most `count_max`, and returns their number. All
    /// writes must have been synced, because the records that make a segment obsolete must be durable before it is
    /// removed.
    pub(super) fn recycle_segments(&mut self, count_max: usize) -> Result<usize, LogError> {
        assert!(!self.is_unsynced, "a segment may only go after what replaces it is durable");
        for count in 0..count_max {
            let Some((segment, end)) = self.older.pop_front() else { return Ok(count) };
            let segment = match Arc::try_unwrap(segment) {
                Ok(segment) => segment,
                Err(shared) => {
                    self.older.push_front((shared, end));
                    return Ok(count);
                }
            };
            let is_reusable = end <= self.limit_bytes && segment.number >= self.erases_below && !self.is_lost(&segment);
            if self.spare.is_none() && is_reusable && self.active.shortage != MissingResource::Disk {
                self.spare = Some(self.files.keep_as_spare(segment)?);
            } else if !self.files.disk().is_missing(&segment.path) {
                self.files.remove_segment(segment.number)?;
            }
        }
        Ok(count_max)
    }

    /// Returns the size of the records in all segments, in bytes.
    pub(super) fn total_bytes(&self) -> u64 {
        self.older.iter().map(|(_, end)| end).sum::<u64>() + self.active.end
    }

    /// Returns whether old segments take up much more space than the entries that are left in them, or one of them is lost.
    pub(super) fn should_move_entries(&self) -> bool {
        let live_bytes = self.shared.index().live_bytes();
        let is_large = self.total_bytes() > 2 * live_bytes + SLACK_SEGMENTS * self.limit_bytes;
        // Also limit the number of segments, because many restarts leave many small ones.
        let is_scattered = self.older.len() as u64 > 2 * live_bytes.div_ceil(self.limit_bytes) + 2 * SLACK_SEGMENTS;
        self.older.front().is_some_and(|(oldest, _)| is_large || is_scattered || oldest.number < self.lost_below)
    }

    /// Returns whether entries are being copied out of the oldest segment, and there is space for the copies.
    pub(super) fn may_move_entries(&self) -> bool {
        self.is_moving && self.active.shortage == MissingResource::None
    }

    /// Returns the next entries of the oldest segment that are to be copied with a batch of `writes`. They have twice
    /// as many bytes as the writes, so that old segments are emptied faster than new ones are filled.
    pub(super) fn next_entries_to_move(&mut self, writes: &[GroupWrite]) -> Result<Vec<EntryToMove>, LogError> {
        if !self.may_move_entries() {
            return Ok(Vec::new());
        }
        let moves =
            self.read_oldest_entries(MOVE_BYTES_MIN.max(2 * writes.iter().map(GroupWrite::entry_bytes).sum::<u64>()))?;
        if moves.is_empty() {
            self.recycle_segments(1)?;
            self.is_moving = self.should_move_entries();
        }
        Ok(moves)
    }

    /// Returns the next entries of the oldest segment, up to `bytes_max` bytes but at least one. Returns none if that
    /// is the active segment.
    pub(super) fn read_oldest_entries(&self, bytes_max: u64) -> Result<Vec<EntryToMove>, LogError> {
        let Some((oldest, _)) = self.older.front() else { return Ok(Vec::new()) };
        let locations = self.shared.index().entries_in(oldest, bytes_max);
        locations
            .into_iter()
            .map(|location| {
                let (header, payload) = self.shared.read_record(oldest, location)?;
                Ok((RecordContentFields::for_copy(header, MOVED), payload))
            })
            .collect()
    }

    /// Does one piece of work that can wait. Returns whether there is more to do.
    pub(super) fn do_idle_work(&mut self) -> Result<bool, LogError> {
        if self.recycle_segments(1)? > 0 {
            return Ok(true);
        }
        if self.active.shortage != MissingResource::None {
            return Ok(false);
        }
        let ahead = self.limit_bytes.min(self.active.end + IDLE_AHEAD_BYTES);
        let length = self.active.length;
        if self.active.extend(IDLE_ZERO_BYTES, ahead)? {
            return match self.active.sync() {
                Ok(()) => Ok(true),
                // There was no space for the zeros. Some file systems allocate it only during the sync. Nothing is
                // lost, because only zeros were written since the last sync.
                Err(error) if error.is_out_of_space() => {
                    self.active.length = length;
                    self.active.mark_out_of_space(&error).map(|()| false)
                }
                Err(error) => Err(error),
            };
        }
        // A log that is hardly used does not need space for a second segment.
        if self.active.shortage != MissingResource::None || self.active.end < self.limit_bytes / 2 {
            return Ok(false);
        }
        match self.prepare_spare() {
            Err(error) if error.is_out_of_space() => {
                self.active.shortage = MissingResource::Disk;
                self.remove_spare_files()?;
                Ok(false)
            }
            Err(LogError::Io { source, .. }) if is_open_file_limit_error(&source) => Ok(false),
            other => other,
        }
    }

    /// Removes all files that are not part of the log, so that their space can be used for entries.
    pub(super) fn remove_spare_files(&mut self) -> Result<(), LogError> {
        self.spare = None;
        let survey = self.files.list_files()?;
        survey.spares.iter().try_for_each(|number| self.files.remove_spare(*number))?;
        survey.aside.iter().try_for_each(|number| self.files.remove_set_aside_segment(*number))
    }

    /// Prepares the file of the next segment by writing zeros into it, one piece at a time. Returns whether there is
    /// more to do.
    fn prepare_spare(&mut self) -> Result<bool, LogError> {
        if self.spare.is_none() {
            self.spare = Some(self.files.create_spare()?);
        }
        let directory = self.files.directory();
        let spare = self.spare.as_mut().expect("it was created if there was none");
        if spare.length >= self.limit_bytes {
            return Ok(false);
        }
        spare.length = write_zeros(spare.file.as_ref(), directory, spare.length, IDLE_ZERO_BYTES, self.limit_bytes)?;
        spare.file.sync_data().map_err(io_error("sync a spare file in", directory))?;
        Ok(true)
    }
}
