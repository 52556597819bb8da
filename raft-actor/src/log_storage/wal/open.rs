//! Opens a log: reads all of it, distinguishes a torn tail from damage, and makes durable what it has read.
//!
//! A batch is written only after the sync of the previous one. So any part of the last batch may be missing. This is a
//! torn tail, which was never acknowledged, and it is cut off. But if a record is unreadable although a record of a
//! *later* batch exists, the unreadable one was durable. This is damage, and the log is repaired or refused.
//!
//! After a crash of the process, the page cache still returns data that was never synced. After a failed sync, it
//! returns data that is not on the disk. Only the last batch can be affected. So it is written again, unless it is only
//! a barrier, which contains no data. The copy goes into a new segment that continues the log from the beginning of
//! that batch, and the old batch is ignored. The log returns what it has read only after the copy is durable.

use std::collections::VecDeque;
use std::sync::Arc;

use raft_actor_core::GroupId;
use serde::Deserialize;

use super::WalOptions;
use super::active_segment::{
    ActiveSegment, MissingResource, RecordToCopy, SegmentContinuation, encode_first_batch, write_seal,
};
use super::batch::RecordContentFields;
use super::files::{FileListing, SpareFile, WalDirectory};
use super::index::WalIndex;
use super::log_metadata::LogMetadata;
use super::record::{HEADER_BYTES, RecordHeader, RecordKind};
use super::scan::{SegmentScanner, SegmentTail};
use super::segment::{FORMAT_VERSION, Segment, SegmentHeader};
use super::{damage_error, repair};
use crate::encoding::decode_record;
use crate::log_storage::LogError;
use crate::log_storage::error::io_error;

/// The state of a log after opening it.
#[derive(Debug)]
pub(super) struct OpenedWal {
    pub(super) index: WalIndex,
    /// The segments before the active one, oldest first, each with the offset at which it ends.
    pub(super) older: VecDeque<(Arc<Segment>, u64)>,
    pub(super) active: ActiveSegment,
    pub(super) spare: Option<SpareFile>,
    /// Whether the last batch is a barrier: a record that shows that the batches before it were durable.
    pub(super) is_settled: bool,
}

/// A segment that is about to be read.
#[derive(Debug)]
pub(super) struct FoundSegment {
    pub(super) segment: Arc<Segment>,
    pub(super) scanner: SegmentScanner,
    pub(super) beginning: SegmentHeader,
}

pub(super) fn open(files: &WalDirectory, options: &WalOptions) -> Result<OpenedWal, LogError> {
    match open_intact(files, options) {
        Err(damage @ LogError::Damaged { .. }) if options.repair => {
            repair::repair(files, options, damage)?;
            open_intact(files, options)
        }
        other => other,
    }
}

/// Opens a log. Fails if it is damaged, without repairing it.
fn open_intact(files: &WalDirectory, options: &WalOptions) -> Result<OpenedWal, LogError> {
    let mut survey = files.list_files()?;
    repair::finish_interrupted_repair(files, &mut survey)?;
    let spare = keep_one_spare(files, &survey)?;
    if survey.segments.is_empty() {
        return create_log(files, options, &survey, spare);
    }
    let mut found = find_segments(files, &survey.segments)?;
    let mut last = found.pop().expect("there is at least one segment");
    let mut index = WalIndex::default();
    let mut older = VecDeque::new();
    for at in 0..found.len() {
        let next = found.get(at + 1).unwrap_or(&last).beginning.clone();
        let end = read_older_segment(&mut index, &mut found[at], at == 0, &next)?;
        older.push_back((Arc::clone(&found[at].segment), end));
    }
    let tail = find_tail(files, &mut last)?;
    let is_oldest = older.is_empty();
    if let Some(active) = reuse_last_segment(&mut last, &tail)? {
        read(&mut index, &mut last, is_oldest, tail.end)?;
        check_complete(files, &index)?;
        return Ok(OpenedWal { index, older, active, spare, is_settled: true });
    }
    let is_settled = tail.batch == 0;
    let start = if is_settled { tail.end } else { tail.batch_start };
    read(&mut index, &mut last, is_oldest, start)?;
    let active = continue_in_new_segment(files, spare, &mut index, &mut last, start, &tail)?;
    check_complete(files, &index)?;
    older.push_back((last.segment, start));
    Ok(OpenedWal { index, older, active, spare: None, is_settled })
}

/// Creates a new log.
fn create_log(
    files: &WalDirectory,
    options: &WalOptions,
    survey: &FileListing,
    spare: Option<SpareFile>,
) -> Result<OpenedWal, LogError> {
    if !options.create {
        return Err(damage_error(files.directory(), 0, "the log that was here is gone"));
    }
    let number = survey.spares.last().map_or(1, |spare| spare.saturating_add(1));
    let index = WalIndex::default();
    let link = SegmentContinuation { number, previous_end: None, first_batch: 1 };
    let (active, _) = ActiveSegment::begin(files, spare, link, &encode_first_batch(link, &index), &[])?;
    Ok(OpenedWal { index, older: VecDeque::new(), active, spare: None, is_settled: true })
}

/// Keeps one spare file, if there are any, and removes the others.
fn keep_one_spare(files: &WalDirectory, survey: &FileListing) -> Result<Option<SpareFile>, LogError> {
    let Some((kept, others)) = survey.spares.split_last() else { return Ok(None) };
    others.iter().try_for_each(|number| files.remove_spare(*number))?;
    files.open_spare(*kept).map(Some)
}

fn find_segments(files: &WalDirectory, numbers: &[u32]) -> Result<Vec<FoundSegment>, LogError> {
    for pair in numbers.windows(2) {
        if pair[0] + 1 != pair[1] {
            return Err(damage_error(&files.segment_path(pair[0] + 1), 0, "the segment is missing"));
        }
    }
    numbers
        .iter()
        .map(|number| {
            let segment = Arc::new(files.open_segment(*number)?);
            let mut scanner = SegmentScanner::new(&segment)?;
            let beginning = read_segment_header(&segment, &mut scanner)?;
            Ok(FoundSegment { segment, scanner, beginning })
        })
        .collect()
}

fn read_segment_header(segment: &Segment, scanner: &mut SegmentScanner) -> Result<SegmentHeader, LogError> {
    #[derive(Deserialize)]
    struct VersionField {
        version: u32,
    }
    let epoch = RecordHeader::decode(scanner.bytes(0, HEADER_BYTES)?, 0).map(|header| header.epoch);
    let Some((header, payload)) = scanner.record(0)? else {
        let what = match epoch {
            Some(other) if other != segment.number => "the segment carries another number: it was renamed or copied",
            Some(_) | None => "the segment does not begin as one",
        };
        return Err(damage_error(&segment.path, 0, what));
    };
    let undecodable = |_| damage_error(&segment.path, 0, "the beginning of the segment cannot be decoded");
    if header.kind != RecordKind::Segment {
        return Err(damage_error(&segment.path, 0, "the segment does not begin as one"));
    }
    let version = decode_record::<VersionField>(payload).map_err(undecodable)?.version;
    if version != FORMAT_VERSION {
        let path = segment.path.clone();
        return Err(LogError::Version { path, found: version, supported: FORMAT_VERSION });
    }
    decode_record(payload).map_err(undecodable)
}

/// Like [`read_segment_header`], but returns `None` if the header is damaged.
pub(super) fn read_header_if_intact(segment: &Arc<Segment>) -> Result<Option<SegmentHeader>, LogError> {
    match read_segment_header(segment, &mut SegmentScanner::new(segment)?) {
        Err(LogError::Damaged { .. }) => Ok(None),
        read => read.map(Some),
    }
}

/// Reads a segment that has a successor. All of it was durable before the successor was created. Returns the offset at
/// which it ends.
fn read_older_segment(
    index: &mut WalIndex,
    found: &mut FoundSegment,
    is_oldest: bool,
    next: &SegmentHeader,
) -> Result<u64, LogError> {
    let path = found.segment.path.clone();
    let end =
        next.previous_end.ok_or_else(|| damage_error(&path, 0, "the segment after it begins a log of its own"))?;
    let tail = read(index, found, is_oldest, u64::from(end))?;
    if tail.end != u64::from(end) || !tail.is_complete {
        return Err(damage_error(&path, tail.end, "a record of an earlier batch cannot be read"));
    }
    if found.beginning.first_batch + u64::from(tail.next_batch()) != next.first_batch {
        return Err(damage_error(&path, tail.end, "batches are missing behind its end"));
    }
    // Write the seal, the record that ends a segment, if it is missing. This happens if a crash came after the next
    // segment was created, and before this one was sealed.
    if !matches!(found.scanner.record(end)?, Some((header, _)) if header.kind == RecordKind::Seal) {
        write_seal(&found.segment, end, tail.next_batch())?;
    }
    Ok(u64::from(end))
}

/// Adds the records of a segment before offset `limit` to the index.
pub(super) fn read(
    index: &mut WalIndex,
    found: &mut FoundSegment,
    is_oldest: bool,
    limit: u64,
) -> Result<SegmentTail, LogError> {
    let segment = Arc::clone(&found.segment);
    let mut groups = 0;
    let tail = found.scanner.for_each_record(limit, |offset, header, payload| {
        let taken = if header.kind == RecordKind::GroupState {
            groups += 1;
            apply_checkpoint(index, header.group.into(), payload, is_oldest)
        } else {
            index.apply(&segment, offset, header, payload)
        };
        taken.map_err(|what| damage_error(&segment.path, u64::from(offset), what))
    })?;
    // The whole first batch was durable before the segment got its name, so a missing part of it is damage.
    let tail = tail.ok_or_else(|| damage_error(&segment.path, 0, "the segment does not begin as one"))?;
    if groups != found.beginning.groups || (tail.batch == 0 && !tail.is_complete) {
        return Err(damage_error(&segment.path, tail.end, "the beginning of the segment cannot be read"));
    }
    Ok(tail)
}

fn apply_checkpoint(index: &mut WalIndex, group: GroupId, payload: &[u8], is_oldest: bool) -> Result<(), &'static str> {
    let shape: LogMetadata = decode_record(payload).map_err(|_| "the state of a group cannot be decoded")?;
    if is_oldest { index.restore(group, shape) } else { index.verify_checkpoint(group, &shape) }
}

/// Finds the end of the last segment. Fails if the data after it is damaged, and not just the rest of an interrupted
/// write.
fn find_tail(files: &WalDirectory, last: &mut FoundSegment) -> Result<SegmentTail, LogError> {
    let path = &last.segment.path;
    let tail = last.scanner.for_each_record(u64::MAX, |_, _, _| Ok(()))?;
    let tail = tail.ok_or_else(|| damage_error(path, 0, "the segment does not begin as one"))?;
    if tail.batch == 0 && !tail.is_complete {
        return Err(damage_error(path, tail.end, "the beginning of the segment cannot be read"));
    }
    if tail.last.kind == RecordKind::Seal {
        return Err(damage_error(
            &files.segment_path(last.segment.number.saturating_add(1)),
            0,
            "the segment is missing",
        ));
    }
    if last.scanner.find_batch(tail.end, tail.next_batch() + 1)?.is_some() {
        return Err(damage_error(path, tail.end, "a record of an earlier batch cannot be read"));
    }
    Ok(tail)
}

/// Returns the last segment as the active one. Returns `None` if the log has to continue in a new segment, because one
/// of these conditions is not met:
///
/// 1. The last batch is complete, and is a barrier or the segment's beginning.
/// 2. No record of another batch is left after it.
///
/// The barrier is written again, because it may not be durable. The space for the next record's header is overwritten
/// with zeros, because an interrupted write may have left the beginning of a header there, and zeros that are written
/// later could complete it.
fn reuse_last_segment(last: &mut FoundSegment, tail: &SegmentTail) -> Result<Option<ActiveSegment>, LogError> {
    let is_barrier = tail.last.kind == RecordKind::Barrier && tail.batch_start + HEADER_BYTES as u64 == tail.end;
    let is_clean = tail.is_complete && (is_barrier || tail.batch == 0);
    if !is_clean || last.scanner.find_batch(tail.end, 0)?.is_some() {
        return Ok(None);
    }
    let segment = Arc::clone(&last.segment);
    let left = last.scanner.length().saturating_sub(tail.end).min(HEADER_BYTES as u64) as usize;
    let is_left = last.scanner.bytes(tail.end, left)?.iter().any(|byte| *byte != 0);
    if is_barrier || is_left {
        let start = if is_barrier { tail.batch_start } else { tail.end };
        let barrier = usize::try_from(tail.end - start).expect("a barrier is small");
        let mut bytes = last.scanner.bytes(start, barrier)?.to_vec();
        bytes.resize(barrier + left, 0);
        segment.file.write_at(&bytes, start).map_err(io_error("write to", &segment.path))?;
        segment.file.sync_data().map_err(io_error("sync", &segment.path))?;
    }
    Ok(Some(ActiveSegment {
        segment,
        length: last.scanner.length(),
        end: tail.end,
        first_batch: last.beginning.first_batch,
        next_batch: tail.next_batch(),
        shortage: MissingResource::None,
    }))
}

/// Continues the log in a new segment, which replaces everything after offset `start` of the last one. Copies the valid
/// records after that offset into the new segment.
fn continue_in_new_segment(
    files: &WalDirectory,
    spare: Option<SpareFile>,
    index: &mut WalIndex,
    last: &mut FoundSegment,
    start: u64,
    tail: &SegmentTail,
) -> Result<ActiveSegment, LogError> {
    let mut carried: Vec<RecordToCopy> = Vec::new();
    let mut offset = start;
    while offset < tail.end {
        let place = u32::try_from(offset).expect("the walk came by here");
        let record = last.scanner.record(place)?;
        let (header, payload) =
            record.ok_or_else(|| damage_error(&last.segment.path, offset, "a record changed while it was read"))?;
        carried.push((RecordContentFields::for_copy(header, 0), payload.to_vec()));
        offset += header.record_bytes();
    }
    let batches = if start == tail.end { tail.next_batch() } else { tail.batch };
    let previous_end = u32::try_from(start).expect("the walk came by here");
    let link = SegmentContinuation {
        number: last.segment.number.checked_add(1).expect("four thousand million segments outlast any disk"),
        previous_end: Some(previous_end),
        first_batch: last.beginning.first_batch + u64::from(batches),
    };
    let (active, buffer) = ActiveSegment::begin(files, spare, link, &encode_first_batch(link, index), &carried)?;
    let first = active.end - buffer.len() as u64;
    super::add_batch_to_index(index, &active.segment, first, &buffer)
        .map_err(|what| damage_error(&active.segment.path, first, what))?;
    // The seal, which ends the old segment, overwrites the first of the copied records. They are not needed there any
    // more.
    write_seal(&last.segment, previous_end, batches)?;
    Ok(active)
}

/// Fails if an entry of the log was not found.
fn check_complete(files: &WalDirectory, index: &WalIndex) -> Result<(), LogError> {
    if index.has_missing() {
        return Err(damage_error(files.directory(), 0, "entries are missing: the oldest segment was removed"));
    }
    Ok(())
}
