//! Reads everything that is left of a log, whatever is damaged, and changes nothing.
//!
//! Opening a log stops at the first damage, because the other members have the rest. This reader is for an operator who
//! wants to know what is there, and for a node whose other members are lost. It notes the damage and goes on behind it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use litemap::LiteMap;
use raft_actor_core::{GroupId, LogIndex};

use super::index::RecordLocation;
use super::log_metadata::LogMetadata;
use super::open::read_header_if_intact;
use super::record::{HEADER_BYTES, RecordHeader, RecordKind};
use super::salvaged_group::{SalvagedGroup, SalvagedLocation};
use super::scan::SegmentScanner;
use super::segment::{Segment, SegmentHeader, WalFileName, segment_name, set_aside_name};
use super::window::LogWindow;
use crate::encoding::decode_record;
use crate::log_storage::LogError;
use crate::log_storage::disk::{Disk, list_or_empty};
use crate::log_storage::error::io_error;

/// Maximum number of damaged locations that are reported for one log.
const DAMAGE_MAX: usize = 1_000;

/// Everything that can still be read of a log, and where the log is damaged.
#[derive(Debug, Default)]
pub(crate) struct SalvagedLog {
    /// The segments that belong to the log, oldest first.
    pub(crate) segments: Vec<SalvagedSegment>,
    /// The locations that cannot be read although they were durable, in the order of the log.
    pub(crate) damage: Vec<DamageLocation>,
    /// For each group, its hard state and entries as far as they can be read.
    pub(crate) groups: LiteMap<GroupId, SalvagedGroup>,
    /// Number of holes: places at which records of an unknown kind are lost.
    pub(crate) holes: u32,
    /// Whether the log ends without the barrier that follows the last write. A crash leaves it so, but so does the loss
    /// of its last sectors.
    pub(crate) is_unsettled: bool,
    /// Gets the records in place of `groups`, whose memory grows with the length of the log.
    window: Option<LogWindow>,
}

/// A segment of a log that may be damaged, and which entries were found in it.
#[derive(Debug)]
pub(crate) struct SalvagedSegment {
    pub(super) segment: Arc<Segment>,
    /// Size of the file in bytes.
    pub(crate) length: u64,
    /// Offset after the last valid record that was read from the segment.
    pub(crate) end: u64,
    /// The lowest and the highest index of the entries of each group in this segment.
    pub(crate) entries: BTreeMap<GroupId, (LogIndex, LogIndex)>,
}

/// A location in a segment that cannot be read although it was durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DamageLocation {
    pub(crate) path: PathBuf,
    /// Position of the damage, in bytes from the start of the file.
    pub(crate) offset: u64,
    /// A description of the damage, for the operator.
    pub(crate) what: &'static str,
}

impl SalvagedSegment {
    pub(crate) fn path(&self) -> &Path {
        &self.segment.path
    }
}

/// A segment that is about to be read, and its beginning if that is intact.
struct FoundSegment {
    segment: Arc<Segment>,
    beginning: Option<SegmentHeader>,
}

impl SalvagedLog {
    /// Reads the log in `directory`. Returns an empty one if there is none.
    ///
    /// # Errors
    /// [`LogError::Version`] if a newer build wrote the log. [`LogError::Io`].
    pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Self, LogError> {
        Self::default().read_segments(disk, directory, choose_segment)
    }

    /// Like [`read`](Self::read), but only `window` learns of the groups and their entries.
    pub(super) fn fill_window(
        disk: &dyn Disk,
        directory: &Path,
        window: LogWindow,
    ) -> Result<(Self, LogWindow), LogError> {
        let mut log =
            Self { window: Some(window), ..Self::default() }.read_segments(disk, directory, choose_segment)?;
        let window = log.window.take().expect("it was just set");
        Ok((log, window))
    }

    /// Reads the segments that were set aside when the log was repaired the last time.
    ///
    /// # Errors
    /// Fails for the same reasons as [`read`](Self::read).
    pub(crate) fn read_set_aside_segments(disk: &dyn Disk, directory: &Path) -> Result<Self, LogError> {
        Self::default().read_segments(disk, directory, |name| match WalFileName::parse(name) {
            WalFileName::Aside(number) => Some((number, set_aside_name(number))),
            _ => None,
        })
    }

    fn read_segments(
        mut self,
        disk: &dyn Disk,
        directory: &Path,
        choose: impl Fn(&str) -> Option<(u32, String)>,
    ) -> Result<Self, LogError> {
        let names = list_or_empty(disk, directory).map_err(io_error("list", directory))?;
        let mut chosen: Vec<(u32, String)> = names.iter().filter_map(|name| choose(name)).collect();
        chosen.sort_unstable();
        let mut found = Vec::new();
        for (number, name) in chosen {
            found.push(FoundSegment::open(disk, number, directory.join(name))?);
        }
        // If the log was repaired, it begins with the last segment that has no predecessor.
        let begins_at = found.iter().rposition(|found| found.starts_new_log()).unwrap_or(0);
        self.scan_segments(&found[begins_at..], directory)?;
        Ok(self)
    }

    /// Reads the segments of a log in order.
    fn scan_segments(&mut self, found: &[FoundSegment], directory: &Path) -> Result<(), LogError> {
        // Whether to adopt the state of the groups from the beginning of the next segment. That is needed after damage,
        // and for the first segment, which has no records before it.
        let mut is_doubtful = true;
        for (at, current) in found.iter().enumerate() {
            let number = current.segment.number;
            let next = found.get(at + 1);
            let is_next_there = next.is_some_and(|next| next.segment.number == number.saturating_add(1));
            let end = if is_next_there { next.and_then(|next| next.beginning.as_ref()?.previous_end) } else { None };
            if current.beginning.is_none() {
                self.is_damaged(&current.segment.path, 0, "the segment does not begin as one");
                is_doubtful = true;
            }
            let is_sealed = self.scan_segment(current, end, &mut is_doubtful)?;
            if !is_next_there && (next.is_some() || is_sealed) {
                self.is_damaged(&directory.join(segment_name(number.saturating_add(1))), 0, "the segment is missing");
            }
            let is_end_lost = next.is_some() && end.is_none() && !is_sealed;
            if is_end_lost || (!is_next_there && (next.is_some() || is_sealed)) {
                self.record_hole();
                is_doubtful = true;
            }
        }
        Ok(())
    }

    fn record_hole(&mut self) {
        self.holes = self.holes.saturating_add(1);
        self.groups.iter_mut().for_each(|(_, remains)| remains.record_hole());
    }

    fn group(&mut self, id: GroupId) -> &mut SalvagedGroup {
        let holes = self.holes;
        self.groups.entry(id).or_insert_with(|| SalvagedGroup::new_after_holes(holes))
    }

    fn is_damaged(&mut self, path: &Path, offset: u64, what: &'static str) {
        let place = DamageLocation { path: path.to_owned(), offset, what };
        if self.damage.len() < DAMAGE_MAX && self.damage.last() != Some(&place) {
            self.damage.push(place);
        }
    }

    /// Reads one segment. `end` is the offset at which it ends, if the next segment says so. Returns whether a seal,
    /// the record that ends a segment, was found before that offset.
    fn scan_segment(
        &mut self,
        found: &FoundSegment,
        end: Option<u32>,
        is_doubtful: &mut bool,
    ) -> Result<bool, LogError> {
        let segment = &found.segment;
        let mut scanner = SegmentScanner::new(segment)?;
        let length = scanner.length();
        self.segments.push(SalvagedSegment { segment: Arc::clone(segment), length, end: 0, entries: BTreeMap::new() });
        let limit = end.map_or(u64::MAX, u64::from);
        let restates = *is_doubtful;
        *is_doubtful = found.beginning.is_none();
        // `batch` is the number of the batch that the next record must belong to. After damage, a later batch is
        // possible as well.
        let mut offset = 0;
        let mut batch = 0;
        let mut is_after_damage = false;
        while offset < limit {
            let Ok(place) = u32::try_from(offset) else { break };
            let record = scanner.record(place)?;
            let fits = |header: &RecordHeader| header.batch == batch || (is_after_damage && header.batch > batch);
            if let Some((header, payload)) = record.filter(|(header, _)| fits(header)) {
                if header.kind == RecordKind::Seal {
                    return Ok(true);
                }
                self.apply_record(segment.number, place, &header, Some(payload), restates && header.batch == 0);
                self.is_unsettled = !header.is_last() || (header.batch > 0 && header.kind != RecordKind::Barrier);
                offset += header.record_bytes();
                batch = next_batch(&header);
                is_after_damage = false;
                self.set_end_offset(offset);
                continue;
            }
            // The last segment may end with the rest of an interrupted write, which was never acknowledged. The first
            // batch was durable before the segment got its name.
            if end.is_none() && batch > 0 && scanner.find_batch(offset, batch.saturating_add(1))?.is_none() {
                self.is_unsettled |= scanner.find_batch(offset, batch)?.is_some();
                break;
            }
            if offset > 0 {
                self.is_damaged(&segment.path, offset, "a record of an earlier batch cannot be read");
            }
            *is_doubtful = true;
            let header = RecordHeader::decode(scanner.bytes(offset, HEADER_BYTES)?, place);
            let header = header.filter(|header| header.epoch == segment.number && fits(header));
            if let Some(header) = header.filter(|header| offset + header.record_bytes() <= length) {
                // Only the record's payload is damaged, so its header shows which entry is lost.
                self.apply_record(segment.number, place, &header, None, false);
                if header.kind == RecordKind::GroupState && restates {
                    self.group(header.group.into()).record_hole();
                }
                offset += header.record_bytes();
                batch = next_batch(&header);
                is_after_damage = false;
                continue;
            }
            let found = scanner.find_batch(offset + 8, batch)?;
            // The first batch only repeats what the segments before say. If the rest of it follows, no change is lost.
            let is_repetition = batch == 0 && found.is_some() && found != scanner.find_batch(offset + 8, 1)?;
            if !is_repetition || restates {
                self.record_hole();
            }
            let Some(found) = found else { break };
            offset = found;
            is_after_damage = true;
        }
        Ok(false)
    }

    fn set_end_offset(&mut self, offset: u64) {
        if let Some(current) = self.segments.last_mut() {
            current.end = offset;
        }
    }

    /// Processes a record. `payload` is `None` if only the header can be read.
    fn apply_record(
        &mut self,
        segment: u32,
        offset: u32,
        header: &RecordHeader,
        payload: Option<&[u8]>,
        restates: bool,
    ) {
        let id = GroupId::from(header.group);
        if let Some(window) = &mut self.window {
            let is_checkpoint = header.kind == RecordKind::GroupState && restates;
            return match payload {
                Some(payload) if is_checkpoint => window.apply_checkpoint(id, payload),
                _ => window.apply_record(segment, offset, header, payload),
            };
        }
        let place = SalvagedLocation { segment, location: RecordLocation { offset, length: header.length } };
        match header.kind {
            RecordKind::Segment | RecordKind::Barrier | RecordKind::Seal => {}
            RecordKind::GroupState if !restates => {}
            RecordKind::GroupState => {
                if let Some(shape) = payload.and_then(|payload| decode_record::<LogMetadata>(payload).ok()) {
                    self.group(id).apply_checkpoint(&shape);
                }
            }
            RecordKind::Noop | RecordKind::Command | RecordKind::Configuration => {
                if let Some(current) = self.segments.last_mut() {
                    let index = LogIndex::new(header.index);
                    let (first, last) = current.entries.entry(id).or_insert((index, index));
                    *first = index.min(*first);
                    *last = index.max(*last);
                }
                self.group(id).apply_record(place, header, payload);
            }
            RecordKind::HardState | RecordKind::Truncate | RecordKind::Reset | RecordKind::Compact => {
                self.group(id).apply_record(place, header, payload);
            }
        }
    }

    /// Returns the segment in which an entry was found. The segments are sorted by their numbers.
    pub(super) fn segment(&self, number: u32) -> &Arc<Segment> {
        let at = self.segments.binary_search_by_key(&number, |left| left.segment.number);
        &self.segments[at.expect("the entry was found there")].segment
    }

    /// Returns whether `is_wanted` holds for a readable command of a group after the first index, through the second.
    pub(crate) fn has_command(
        &self,
        group: &SalvagedGroup,
        (after, through): (LogIndex, LogIndex),
        is_wanted: &dyn Fn(LogIndex, &[u8]) -> bool,
    ) -> Result<bool, LogError> {
        let mut open = None;
        for index in (1..=through.since(after)).map(|count| after.plus(count)) {
            let Some(place) = group.location_of(index) else { continue };
            let record =
                SegmentScanner::reuse(&mut open, self.segment(place.segment))?.record(place.location.offset)?;
            if record.is_some_and(|(header, payload)| header.kind == RecordKind::Command && is_wanted(index, payload)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl FoundSegment {
    fn open(disk: &dyn Disk, number: u32, path: PathBuf) -> Result<Self, LogError> {
        let file = disk.open(&path).map_err(io_error("open", &path))?;
        let segment = Arc::new(Segment { number, path, file });
        Ok(Self { beginning: read_header_if_intact(&segment)?, segment })
    }

    fn starts_new_log(&self) -> bool {
        self.beginning.as_ref().is_some_and(|beginning| beginning.previous_end.is_none())
    }
}

/// Returns the number and the name of a file, if it is a segment in use.
fn choose_segment(name: &str) -> Option<(u32, String)> {
    match WalFileName::parse(name) {
        WalFileName::Segment(number) => Some((number, segment_name(number))),
        _ => None,
    }
}

/// Returns the batch that the record after this one must belong to.
fn next_batch(header: &RecordHeader) -> u32 {
    if header.is_last() { header.batch.saturating_add(1) } else { header.batch }
}
