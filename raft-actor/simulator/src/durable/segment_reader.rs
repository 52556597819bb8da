//! One segment, as far as it was read.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor::consensus::{GroupId, HardState, LogPosition};

use super::group_state::DurableState;
use super::log_format::{self, GroupCheckpoint, RawRecord, RecordKind, SegmentHeader, record_at};

/// The states that the records have led to.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupStates {
    pub(super) states: BTreeMap<GroupId, DurableState>,
    /// The only group whose records are read, or `None` for all groups.
    pub(super) only: Option<GroupId>,
}

impl GroupStates {
    fn includes(&self, group: GroupId) -> bool {
        self.only.is_none_or(|only| only == group)
    }
}

/// The offset of an error in the segment, and its description.
pub(super) type SegmentFormatError = (usize, &'static str);

/// Returns the number in the name of a segment, or `None` for other files.
pub(super) fn segment_number(path: &Path) -> Option<u32> {
    let digits = path.file_name()?.to_str()?.strip_prefix("segment-")?.strip_suffix(".wal")?;
    (digits.len() == 10).then(|| digits.parse().ok()).flatten()
}

/// The content of a record that tests may damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordContent {
    /// The record contains a term and a vote.
    HardState(HardState),
    /// The record contains the log entry with this term and index.
    Entry(LogPosition),
}

/// The location of a durable log record on the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordLocation {
    /// Path of the segment file that contains the record.
    pub path: PathBuf,
    /// The offset of the record in its segment file.
    pub offset: u64,
    /// The number of bytes that a checksum protects, so that a change is detected.
    pub length: u64,
    /// The Raft group to which the record belongs.
    pub group: GroupId,
    /// The hard state or log entry that the record contains.
    pub subject: RecordContent,
}

/// Returns the first record of a segment, and the segment's number.
fn first_record<'a>(path: &Path, bytes: &'a [u8]) -> Result<(RawRecord<'a>, u32), SegmentFormatError> {
    let number = segment_number(path).ok_or((0, "the file is not a segment"))?;
    let first = record_at(bytes, 0, number).filter(|record| record.kind == RecordKind::Segment && record.batch == 0);
    let first = first.ok_or((0, "the first record is not that of a segment"))?;
    if first.index != u64::from(number) {
        return Err((0, "the first record has the number of another segment"));
    }
    Ok((first, number))
}

/// Returns how a segment is linked to the previous one.
pub(super) fn link_to_previous(path: &Path, bytes: &[u8]) -> Result<SegmentHeader, SegmentFormatError> {
    let (first, _) = first_record(path, bytes)?;
    SegmentHeader::decode(first.payload).map_err(|what| (0, what))
}

/// A segment, and how far it was read.
#[derive(Debug, Clone)]
pub(super) struct SegmentCursor {
    pub(super) number: u32,
    pub(super) path: Arc<Path>,
    pub(super) beginning: SegmentHeader,
    /// The offset at which the last valid record read so far ends.
    pub(super) end: usize,
    /// The batch of the last valid record read so far, numbered from the beginning of the segment.
    pub(super) batch: u32,
    /// Whether the last valid record read so far completes its batch.
    is_complete: bool,
}

impl SegmentCursor {
    /// Reads the beginning of a segment: its link to the previous one, and the states of the groups. The oldest segment
    /// provides these states; in later ones, they must equal the known states.
    pub(super) fn begin(
        path: &Path,
        bytes: &[u8],
        groups: &mut GroupStates,
        is_oldest: bool,
    ) -> Result<Self, SegmentFormatError> {
        let (first, number) = first_record(path, bytes)?;
        let beginning = SegmentHeader::decode(first.payload).map_err(|what| (0, what))?;
        let mut segment =
            Self { number, path: path.into(), beginning, end: first.end, batch: 0, is_complete: first.is_last };
        let mut restated = 0;
        let mut included = 0;
        while !segment.is_complete {
            let at = segment.end;
            let record = record_at(bytes, at, number).filter(|record| record.kind == RecordKind::GroupState);
            let record = record.filter(|record| record.batch == 0).ok_or((at, "the first batch cannot be read"))?;
            segment.advance_past(&record);
            restated += 1;
            if !groups.includes(record.group) {
                continue;
            }
            let state = GroupCheckpoint::decode(record.payload).map_err(|what| (at, what))?;
            if is_oldest {
                let state = DurableState::restore(state).map_err(|what| (at, what))?;
                groups.states.insert(record.group, state);
            } else if !groups.states.get(&record.group).is_some_and(|known| known.matches_checkpoint(&state)) {
                return Err((at, "the beginning of the segment describes a group wrongly"));
            }
            included += 1;
        }
        if restated != segment.beginning.groups || included != groups.states.len() {
            return Err((0, "the beginning of the segment does not describe every group once"));
        }
        Ok(segment)
    }

    fn advance_past(&mut self, record: &RawRecord<'_>) {
        self.end = record.end;
        self.batch = record.batch;
        self.is_complete = record.is_last;
    }

    /// Returns the number of the batch to which the next record must belong.
    pub(super) fn next_batch(&self) -> u32 {
        if self.is_complete { self.batch + 1 } else { self.batch }
    }

    fn peek_record<'a>(&self, bytes: &'a [u8]) -> Option<RawRecord<'a>> {
        record_at(bytes, self.end, self.number).filter(|record| record.batch == self.next_batch())
    }

    /// Reads the records up to `limit`. Stops at a seal: a record that says that there is a next segment.
    pub(super) fn read(
        &mut self,
        bytes: &[u8],
        limit: usize,
        groups: &mut GroupStates,
    ) -> Result<(), SegmentFormatError> {
        while self.end < limit {
            let Some(record) = self.peek_record(bytes).filter(|record| record.kind != RecordKind::Seal) else { break };
            if record.kind != RecordKind::Barrier && groups.includes(record.group) {
                let group = groups.states.entry(record.group).or_default();
                group.apply(&record, self.number).map_err(|what| (self.end, what))?;
            }
            self.advance_past(&record);
        }
        Ok(())
    }

    /// Returns whether the log continues in `next` exactly where this segment ends.
    pub(super) fn is_continued_by(&self, next: &SegmentHeader) -> bool {
        self.is_complete
            && next.previous_end.is_some_and(|end| end as usize == self.end)
            && next.first_batch == self.beginning.first_batch + u64::from(self.next_batch())
    }

    /// Checks that this can be the last segment of an intact log.
    pub(super) fn check_can_be_last(&self, bytes: &[u8]) -> Result<(), SegmentFormatError> {
        if self.peek_record(bytes).is_some_and(|record| record.kind == RecordKind::Seal) {
            return Err((self.end, "a seal announces another segment, but there is none"));
        }
        if log_format::contains_batch(bytes, self.end, self.number, self.next_batch() + 1) {
            return Err((self.end, "a record of an earlier batch cannot be read"));
        }
        Ok(())
    }

    /// Collects the locations of the log entries and hard states (term and vote) in the `chosen` batches.
    pub(super) fn record_locations(&self, bytes: &[u8], chosen: impl Fn(u32) -> bool, found: &mut Vec<RecordLocation>) {
        let mut offset = 0;
        while offset < self.end {
            let Some(record) = record_at(bytes, offset, self.number) else { return };
            let subject = match record.kind {
                RecordKind::HardState => record.hard_state().ok().map(RecordContent::HardState),
                RecordKind::Entry(_) => Some(RecordContent::Entry(record.position())),
                RecordKind::Segment | RecordKind::GroupState | RecordKind::Truncate | RecordKind::Reset => None,
                RecordKind::Compact | RecordKind::Barrier | RecordKind::Seal => None,
            };
            if let Some(subject) = subject
                && chosen(record.batch)
            {
                found.push(RecordLocation {
                    path: self.path.to_path_buf(),
                    offset: offset as u64,
                    length: record.length as u64,
                    group: record.group,
                    subject,
                });
            }
            offset = record.end;
        }
    }
}
