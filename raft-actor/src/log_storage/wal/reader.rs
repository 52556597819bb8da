//! Reads entries from the segments while the owner continues to write.
//!
//! A read looks up the locations of the entries, unlocks the index, and reads the files. It holds references to the
//! segments meanwhile, so that they are not recycled. The CRC, group and index of every entry are verified.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use raft_actor_core::{Entries, EntryPacker, GroupId, LogIndex, LogPosition, Term};

use super::index::{RecordLocation, WalIndex, size_bytes};
use super::record::{HEADER_BYTES, RecordHeader, RecordKind};
use super::repair;
use super::segment::Segment;
use crate::encoding::decode_record;
use crate::log_storage::error::io_error;
use crate::log_storage::{LogError, LogReader};

/// Entries that are at most this many bytes apart are read with one call, together with the bytes between them.
const GAP_BYTES_MAX: u64 = 4 << 10;
/// Maximum number of bytes that are read with one call, unless a single entry is larger.
const SPAN_BYTES_MAX: u64 = 1 << 20;

/// The data that the log shares with its readers.
#[derive(Debug, Default)]
pub(super) struct ReaderState {
    index: Mutex<WalIndex>,
    /// Set by the first failure. Every later operation fails.
    stopped: AtomicBool,
    /// Whether opening the log again repairs damage.
    repair: bool,
}

impl ReaderState {
    pub(super) fn new(index: WalIndex, repair: bool) -> Self {
        Self { index: Mutex::new(index), stopped: AtomicBool::new(false), repair }
    }

    /// Locks the index, even if the mutex is poisoned. A panic that left the index half changed has also stopped the
    /// writer, and readers verify what they read.
    pub(super) fn index(&self) -> MutexGuard<'_, WalIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    pub(super) fn check_running(&self) -> Result<(), LogError> {
        if self.stopped.load(Ordering::Acquire) { Err(LogError::Stopped) } else { Ok(()) }
    }

    /// Creates the error for an entry whose durable record has changed.
    fn unreadable_entry_error(&self, segment: &Segment, location: RecordLocation) -> LogError {
        let advice = repair::advice_for_damage_in_use(&self.index(), self.repair);
        let path = segment.path.clone();
        let offset = u64::from(location.offset);
        LogError::Damaged { path, offset, what: "an entry is not what was written", advice }
    }

    /// Reads one complete record, to copy it to another place.
    pub(super) fn read_record(
        &self,
        segment: &Segment,
        location: RecordLocation,
    ) -> Result<(RecordHeader, Bytes), LogError> {
        let mut buffer = vec![0; to_usize(location.record_bytes())];
        let read = segment.file.read_at(&mut buffer, u64::from(location.offset));
        let read = read.map_err(io_error("read", &segment.path))?;
        buffer.truncate(read);
        let buffer = Bytes::from(buffer);
        let record = verify(segment, location, &buffer).ok_or_else(|| self.unreadable_entry_error(segment, location));
        record.map(|(header, payload)| (header, buffer.slice_ref(payload)))
    }

    /// Returns the locations of the entries from `from` to `through`, as far as they exist and fit into `bytes_max`.
    fn plan_reads(&self, group: GroupId, from: LogIndex, through: LogIndex, bytes_max: u64) -> Vec<ReadSpan> {
        let index = self.index();
        let mut spans: Vec<ReadSpan> = Vec::new();
        let Some(group) = index.groups.get(&group) else { return spans };
        if from <= group.shape.base.index {
            return spans;
        }
        let mut bytes = 0_u64;
        for run in group.runs_from(from) {
            let segment = run.segment.as_ref().expect("an open log knows where all its entries lie");
            let skip = usize::try_from(from.since(run.first)).unwrap_or(usize::MAX);
            let mut next = run.first.max(from);
            for location in run.locations.iter().skip(skip) {
                let size = size_bytes(group.shape.configuration_at(next), location.length);
                bytes = bytes.saturating_add(u64::from(size));
                if next > through || (bytes > bytes_max && !spans.is_empty()) {
                    return spans;
                }
                match spans.last_mut() {
                    Some(span) if span.can_extend_to(segment, *location) => span.locations.push(*location),
                    _ => spans.push(ReadSpan::new(Arc::clone(segment), next, *location)),
                }
                next = next.next();
            }
        }
        spans
    }
}

impl LogReader for ReaderState {
    fn read(&self, group: GroupId, from: LogIndex, through: LogIndex, bytes_max: u64) -> Result<Entries, LogError> {
        self.check_running()?;
        let mut found = Entries::new();
        for span in self.plan_reads(group, from, through, bytes_max) {
            found.append(span.read(group, self)?);
        }
        Ok(found)
    }
}

/// Consecutive entries that are read with one call.
#[derive(Debug)]
struct ReadSpan {
    segment: Arc<Segment>,
    first: LogIndex,
    locations: Vec<RecordLocation>,
}

impl ReadSpan {
    fn new(segment: Arc<Segment>, first: LogIndex, location: RecordLocation) -> Self {
        Self { segment, first, locations: vec![location] }
    }

    fn start(&self) -> u64 {
        u64::from(self.locations[0].offset)
    }

    fn end(&self) -> u64 {
        let last = self.locations[self.locations.len() - 1];
        u64::from(last.offset) + last.record_bytes()
    }

    fn can_extend_to(&self, segment: &Arc<Segment>, location: RecordLocation) -> bool {
        let end = u64::from(location.offset) + location.record_bytes();
        Arc::ptr_eq(segment, &self.segment)
            && u64::from(location.offset) >= self.end()
            && u64::from(location.offset) - self.end() <= GAP_BYTES_MAX
            && end - self.start() <= SPAN_BYTES_MAX
    }

    fn read(&self, group: GroupId, log: &ReaderState) -> Result<Entries, LogError> {
        let length = usize::try_from(self.end() - self.start()).expect("a segment is smaller than memory");
        let mut buffer = vec![0; length];
        let read = self.segment.file.read_at(&mut buffer, self.start());
        let read = read.map_err(io_error("read", &self.segment.path))?;
        buffer.truncate(read);
        let mut packer = EntryPacker::with_capacity(self.locations.len(), buffer.len());
        let mut index = self.first;
        for location in &self.locations {
            let record = &buffer[buffer.len().min(to_usize(u64::from(location.offset) - self.start()))..];
            let read = read_entry(&self.segment, *location, group, index, record, &mut packer);
            read.ok_or_else(|| log.unreadable_entry_error(&self.segment, *location))?;
            index = index.next();
        }
        Ok(packer.finish())
    }
}

/// Decodes the entry at the beginning of `record` and adds it to `packer`. Returns `None` if the record is damaged, or
/// is not the entry of `group` at `index`.
fn read_entry(
    segment: &Segment,
    location: RecordLocation,
    group: GroupId,
    index: LogIndex,
    record: &[u8],
    packer: &mut EntryPacker,
) -> Option<()> {
    let (header, payload) = verify(segment, location, record)?;
    if header.group != group.get() || header.index != index.get() {
        return None;
    }
    let position = LogPosition::new(Term::new(header.term), index);
    match header.kind {
        RecordKind::Noop => packer.noop(position),
        RecordKind::Command => packer.at(position).copy(payload),
        RecordKind::Configuration => packer.configuration(position, decode_record(payload).ok()?),
        RecordKind::Segment
        | RecordKind::GroupState
        | RecordKind::HardState
        | RecordKind::Truncate
        | RecordKind::Reset
        | RecordKind::Compact
        | RecordKind::Barrier
        | RecordKind::Seal => return None,
    }
    Some(())
}

fn verify<'a>(segment: &Segment, location: RecordLocation, record: &'a [u8]) -> Option<(RecordHeader, &'a [u8])> {
    let header = RecordHeader::decode(record, location.offset)?;
    let end = HEADER_BYTES + to_usize(u64::from(header.length));
    if header.epoch != segment.number || header.length != location.length || record.len() < end {
        return None;
    }
    let payload = &record[HEADER_BYTES..end];
    header.matches_payload(payload).then_some((header, payload))
}

fn to_usize(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a segment is smaller than memory")
}
