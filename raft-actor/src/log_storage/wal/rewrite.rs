//! Replaces a log by a new one that holds chosen entries of an old one.
//!
//! The new log is a single segment. It becomes the log when the file gets its name, and the old segments have no
//! meaning from then on. So a crash leaves the old log or the new one.

use std::path::Path;
use std::sync::Arc;

use litemap::LiteMap;
use raft_actor_core::{GroupId, HardState, LogIndex, LogPosition, Payload};

use super::active_segment::{ActiveSegment, RecordToCopy, SegmentContinuation, encode_first_batch, too_large};
use super::batch::RecordContentFields;
use super::damage_error;
use super::files::WalDirectory;
use super::index::WalIndex;
use super::log_metadata::LogMetadata;
use super::record::{HEADER_BYTES, MOVED, RecordKind};
use super::salvage::SalvagedLog;
use super::salvaged_group::SalvagedGroup;
use super::scan::SegmentScanner;
use crate::encoding::encode_to_vec;
use crate::log_storage::LogError;
use crate::log_storage::disk::Disk;

/// Number of bytes after which entries are written as a batch.
const BATCH_BYTES: usize = 4 << 20;

/// The hard state and the entries of one group that the rewritten log keeps.
#[derive(Debug)]
pub(crate) struct KeptGroup<'a> {
    pub(crate) hard_state: HardState,
    /// The last entry before the beginning of the rewritten log.
    pub(crate) base: LogPosition,
    /// The old log that the entries come from, and the readable part of this group in it.
    pub(crate) source: (&'a SalvagedLog, &'a SalvagedGroup),
    /// The last entry of the old log that the new one contains.
    pub(crate) through: LogIndex,
    /// An entry to append after the kept ones, in the term of the hard state.
    pub(crate) added: Option<Payload>,
}

/// Writes a new log in `directory`, and removes the old one. All entries that are kept must be readable.
///
/// # Errors
/// [`LogError::Io`], also if the entries take more than 4 GiB. [`LogError::Damaged`] if one of them cannot be read.
/// [`LogError::Locked`] if the log is open.
pub(crate) fn rewrite(
    disk: &Arc<dyn Disk>,
    directory: &Path,
    groups: &LiteMap<GroupId, KeptGroup<'_>>,
) -> Result<(), LogError> {
    let files = WalDirectory::open(Arc::clone(disk), directory.to_owned())?;
    let survey = files.list_files()?;
    let number = survey.segments.iter().chain(&survey.spares).chain(&survey.aside).max().copied().unwrap_or_default();
    let number = number.checked_add(1).expect("four thousand million segments outlast any disk");
    let mut index = WalIndex::default();
    for (id, kept) in groups {
        let restored = kept.log_metadata().and_then(|shape| index.restore(*id, shape));
        restored.expect("the kept entries follow on, and every group comes once");
    }
    let link = SegmentContinuation { number, previous_end: None, first_batch: 1 };
    let (active, _) = ActiveSegment::prepare(&files, None, link, &encode_first_batch(link, &index), &[])?;
    let mut next = SegmentWriter { active, records: Vec::new(), bytes: 0 };
    for (id, kept) in groups {
        kept.copy_entries(*id, &mut next)?;
    }
    next.write()?;
    // End with a barrier: a record that shows that everything before it was durable.
    next.add((RecordContentFields::for_segment(RecordKind::Barrier, 0), Vec::new()))?;
    next.write()?;
    files.publish_next_segment(number)?;
    files.set_aside(&survey.segments)?;
    survey.segments.iter().chain(&survey.aside).try_for_each(|old| files.remove_set_aside_segment(*old))
}

/// The segment that is being written, and the records of its next batch.
struct SegmentWriter {
    active: ActiveSegment,
    records: Vec<RecordToCopy>,
    bytes: usize,
}

impl SegmentWriter {
    fn add(&mut self, record: RecordToCopy) -> Result<(), LogError> {
        self.bytes += HEADER_BYTES + record.1.len();
        self.records.push(record);
        if self.bytes >= BATCH_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> Result<(), LogError> {
        if self.records.is_empty() {
            return Ok(());
        }
        let mut buffer = Vec::with_capacity(self.bytes + self.records.len() * 8);
        self.active.encode(&mut buffer, &|batch| {
            self.records.iter().for_each(|(label, payload)| batch.record(*label, payload));
        });
        // Leave space for the seal, the record that ends the segment.
        if self.active.end + (buffer.len() + HEADER_BYTES) as u64 > u64::from(u32::MAX) {
            return Err(too_large(&self.active.segment.path));
        }
        if let Some(no_room) = self.active.write(&buffer, 0)? {
            return Err(no_room);
        }
        self.active.sync()?;
        self.records.clear();
        self.bytes = 0;
        Ok(())
    }
}

impl KeptGroup<'_> {
    /// Returns the term and index of the entry that is appended after the kept entries.
    fn added_position(&self) -> LogPosition {
        LogPosition::new(self.hard_state.term, self.through.next())
    }

    /// Returns the state of the group at the end of the new log.
    fn log_metadata(&self) -> Result<LogMetadata, &'static str> {
        let remains = self.source.1;
        let mut shape = LogMetadata::default();
        shape.reset(self.base);
        shape.hard_state = self.hard_state;
        shape.base_configuration = remains.configuration(self.base.index).clone();
        let mut index = self.base.index;
        while index < self.through {
            index = index.next();
            let position = remains.position_at(index).ok_or("an entry is kept that is not there")?;
            shape.append(position, remains.configuration_at(index).cloned())?;
        }
        match &self.added {
            Some(Payload::Configuration(added)) => shape.append(self.added_position(), Some((**added).clone()))?,
            Some(_) => shape.append(self.added_position(), None)?,
            None => {}
        }
        Ok(shape)
    }

    /// Copies the entries of the group `id` to the new log.
    fn copy_entries(&self, id: GroupId, next: &mut SegmentWriter) -> Result<(), LogError> {
        let (salvage, remains) = self.source;
        let mut open = None;
        let mut index = self.base.index;
        while index < self.through {
            index = index.next();
            let place = remains.location_of(index).expect("only entries that can be read are kept");
            let segment = salvage.segment(place.segment);
            let scanner = SegmentScanner::reuse(&mut open, segment)?;
            let offset = place.location.offset;
            let changed = || damage_error(&segment.path, u64::from(offset), "a record changed while it was read");
            let (header, payload) = scanner.record(offset)?.ok_or_else(changed)?;
            next.add((RecordContentFields::for_copy(header, MOVED), payload.to_vec()))?;
        }
        if let Some(added) = &self.added {
            let LogPosition { term, index } = self.added_position();
            let group = id.get();
            let term = term.get();
            let index = index.get();
            let (kind, encoded) = match added {
                Payload::Configuration(added) => {
                    (RecordKind::Configuration, encode_to_vec(added).expect("it is plain data"))
                }
                Payload::Command(command) => (RecordKind::Command, command.to_vec()),
                Payload::Noop => (RecordKind::Noop, Vec::new()),
            };
            next.add((RecordContentFields { kind, flags: MOVED, group, term, index }, encoded))?;
        }
        Ok(())
    }
}
