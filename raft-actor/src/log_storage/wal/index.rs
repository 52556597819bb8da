//! Maps every entry to its location.
//!
//! The index is kept in memory, with eight bytes per entry and some more per *run*: the consecutive entries of a group
//! that are in one segment. It is updated from the encoded records, so that writing a record has the same effect as
//! reading it when the log is opened.

use std::collections::VecDeque;
use std::sync::Arc;

use indexmap::IndexMap;
use raft_actor_core::{Configuration, DamageId, Entry, GroupId, HardState, Log, LogIndex, LogPosition, NodeId, Term};
use rustc_hash::FxBuildHasher;

use super::log_metadata::LogMetadata;
use super::record::{self, DAMAGED, MOVED, RecordHeader, RecordKind, VOTED};
use super::segment::Segment;
use crate::encoding::decode_record;

/// The location of a record within its segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordLocation {
    /// Offset of the record's header.
    pub(super) offset: u32,
    /// Length of the record's payload.
    pub(super) length: u32,
}

impl RecordLocation {
    /// Returns the size of the record in bytes.
    pub(super) const fn record_bytes(self) -> u64 {
        record::record_bytes(self.length)
    }
}

/// Consecutive entries of a group in one segment.
#[derive(Debug)]
pub(super) struct EntryRun {
    /// The segment that contains the entries. `None` only while the log is being opened: the entries were in a segment
    /// that was removed, and their copies in a later segment have not been read yet.
    pub(super) segment: Option<Arc<Segment>>,
    /// Index of the first entry.
    pub(super) first: LogIndex,
    /// The location of each entry. Never empty.
    pub(super) locations: VecDeque<RecordLocation>,
    /// Total size of the entries' records, in bytes.
    bytes: u64,
}

impl EntryRun {
    fn single_entry(segment: Arc<Segment>, first: LogIndex, location: RecordLocation) -> Self {
        Self { segment: Some(segment), first, locations: VecDeque::from([location]), bytes: location.record_bytes() }
    }

    fn missing(first: LogIndex, count: usize) -> Self {
        let nowhere = RecordLocation { offset: 0, length: 0 };
        Self { segment: None, first, locations: VecDeque::from(vec![nowhere; count]), bytes: 0 }
    }

    /// Returns the index after the last entry.
    pub(super) fn end(&self) -> LogIndex {
        self.first.plus(self.locations.len() as u64)
    }

    fn is_in_segment(&self, segment: &Segment) -> bool {
        self.segment.as_ref().is_some_and(|own| own.number == segment.number)
    }

    fn push(&mut self, location: RecordLocation) {
        self.bytes += location.record_bytes();
        self.locations.push_back(location);
    }

    /// Removes the first entry. Takes constant time, because compacting and copying remove entries one by one.
    fn pop_front(&mut self) {
        let Some(location) = self.locations.pop_front() else { return };
        self.first = self.first.next();
        if self.segment.is_some() {
            self.bytes -= location.record_bytes();
        }
    }

    /// Removes and returns all entries at and above `index`.
    fn split_off(&mut self, index: LogIndex) -> Self {
        let keep = usize::try_from(index.since(self.first)).unwrap_or(usize::MAX).min(self.locations.len());
        let mut cut = Self {
            segment: self.segment.clone(),
            first: index.max(self.first),
            locations: self.locations.split_off(keep),
            bytes: 0,
        };
        if cut.segment.is_some() {
            cut.bytes = cut.locations.iter().map(|location| location.record_bytes()).sum();
            self.bytes -= cut.bytes;
        }
        cut
    }
}

/// The log of one group.
#[derive(Debug, Default)]
pub(super) struct GroupIndex {
    pub(super) shape: LogMetadata,
    /// The group's entries after the last compacted one, in ascending order and without a gap.
    runs: VecDeque<EntryRun>,
}

impl GroupIndex {
    /// Returns the runs with entries at or above `from`.
    pub(super) fn runs_from(&self, from: LogIndex) -> impl Iterator<Item = &EntryRun> {
        let start = self.runs.partition_point(|run| run.end() <= from);
        self.runs.range(start..)
    }

    /// Returns the log without its commands, as a node needs it when it starts.
    pub(super) fn recover(&self) -> Log {
        let mut log = Log::new(self.shape.base, self.shape.base_configuration.clone());
        for run in &self.runs {
            let mut index = run.first;
            for location in &run.locations {
                let term = self.shape.term_at(index).expect("every entry between base and last has a term");
                let configuration = self.shape.configuration_at(index);
                let size_bytes = size_bytes(configuration, location.length);
                log.push_metadata(LogPosition::new(term, index), size_bytes, configuration);
                index = index.next();
            }
        }
        log
    }

    fn append(&mut self, position: LogPosition, segment: &Arc<Segment>, location: RecordLocation) {
        match self.runs.back_mut() {
            Some(run) if run.is_in_segment(segment) => run.push(location),
            _ => self.runs.push_back(EntryRun::single_entry(Arc::clone(segment), position.index, location)),
        }
    }

    fn truncate_after(&mut self, through: LogIndex) {
        while let Some(run) = self.runs.back_mut() {
            if run.first <= through {
                run.split_off(through.next());
                return;
            }
            self.runs.pop_back();
        }
    }

    /// Removes all entries above `through`, which must be the last compacted entry or a later one.
    pub(super) fn cut(&mut self, through: LogIndex) {
        self.truncate_after(through);
        self.shape.truncate_after(through).expect("the cut is not below the base");
    }

    /// Removes all entries, so that the log continues after `to`.
    pub(super) fn reset(&mut self, to: LogPosition) {
        self.shape.reset(to);
        self.runs.clear();
    }

    fn compact(&mut self, through: LogIndex) {
        while let Some(run) = self.runs.front_mut() {
            if run.end() > through.next() {
                while run.first <= through {
                    run.pop_front();
                }
                return;
            }
            self.runs.pop_front();
        }
    }

    /// Records the new location of an entry that was copied to a later segment. The entries of a run are copied in
    /// ascending order. So this entry is usually the first one left in its run, and joins the end of the run before,
    /// which contains the earlier copies.
    fn relocate(&mut self, index: LogIndex, segment: &Arc<Segment>, location: RecordLocation) {
        let mut at = self.runs.partition_point(|run| run.end() <= index);
        let run = &mut self.runs[at];
        if run.is_in_segment(segment) {
            let place = usize::try_from(index.since(run.first)).expect("the run holds the index");
            run.bytes = run.bytes + location.record_bytes() - run.locations[place].record_bytes();
            run.locations[place] = location;
            return;
        }
        if run.first < index {
            let rest = run.split_off(index);
            at += 1;
            self.runs.insert(at, rest);
        }
        self.runs[at].pop_front();
        if self.runs[at].locations.is_empty() {
            self.runs.remove(at);
        }
        match at.checked_sub(1).map(|before| &mut self.runs[before]) {
            Some(before) if before.is_in_segment(segment) => before.push(location),
            _ => self.runs.insert(at, EntryRun::single_entry(Arc::clone(segment), index, location)),
        }
    }
}

/// Returns the number of bytes that an entry counts for in byte budgets.
pub(super) fn size_bytes(configuration: Option<&Configuration>, length: u32) -> u32 {
    Entry::size_bytes_of(configuration.map_or(length, Configuration::size_bytes))
}

/// Decodes a hard state record.
///
/// # Errors
/// Returns the reason if the record cannot be decoded.
pub(super) fn hard_state(header: &RecordHeader, payload: &[u8]) -> Result<HardState, &'static str> {
    let vote = (header.flags & VOTED != 0).then(|| NodeId::from(header.index));
    let number = || payload.try_into().map_err(|_| "the number of a damage cannot be decoded");
    let number: Option<[u8; 8]> = (header.flags & DAMAGED != 0).then(number).transpose()?;
    let damage = number.map(|number| DamageId(u64::from_le_bytes(number)));
    Ok(HardState { term: Term::new(header.term), vote, damage })
}

/// The entries of all groups and their locations.
#[derive(Debug, Default)]
pub(super) struct WalIndex {
    /// Sorted by id. Every record looks up its group, and a tree would cost a cache miss on each of its levels.
    pub(super) groups: IndexMap<GroupId, GroupIndex, FxBuildHasher>,
}

impl WalIndex {
    /// Returns the index of a group, and adds an empty one if the group is new.
    pub(super) fn group_mut(&mut self, id: GroupId) -> &mut GroupIndex {
        let found = self.groups.get_index_of(&id);
        let position = found.unwrap_or_else(|| self.groups.insert_sorted(id, GroupIndex::default()).0);
        &mut self.groups[position]
    }

    /// Updates the index with a record.
    ///
    /// # Errors
    /// Returns the reason if the record is not valid at this position in the log.
    pub(super) fn apply(
        &mut self,
        segment: &Arc<Segment>,
        offset: u32,
        header: &RecordHeader,
        payload: &[u8],
    ) -> Result<(), &'static str> {
        let term = Term::new(header.term);
        let index = LogIndex::new(header.index);
        let position = LogPosition::new(term, index);
        let location = RecordLocation { offset, length: header.length };
        if matches!(header.kind, RecordKind::Segment | RecordKind::GroupState | RecordKind::Barrier | RecordKind::Seal)
        {
            return Ok(());
        }
        let group = self.group_mut(header.group.into());
        match header.kind {
            RecordKind::HardState => group.shape.hard_state = hard_state(header, payload)?,
            RecordKind::Noop | RecordKind::Command | RecordKind::Configuration if header.flags & MOVED != 0 => {
                if group.shape.term_at(index) != Some(term) || index <= group.shape.base.index {
                    return Err("an entry is moved that is not in the log");
                }
                group.relocate(index, segment, location);
            }
            RecordKind::Noop | RecordKind::Command | RecordKind::Configuration => {
                let configuration = (header.kind == RecordKind::Configuration)
                    .then(|| decode_record(payload))
                    .transpose()
                    .map_err(|_| "a configuration cannot be decoded")?;
                group.shape.append(position, configuration)?;
                group.append(position, segment, location);
            }
            RecordKind::Truncate => {
                group.shape.truncate_after(index)?;
                group.truncate_after(index);
            }
            RecordKind::Compact => {
                group.shape.compact(index)?;
                group.compact(index);
            }
            RecordKind::Reset => group.reset(position),
            RecordKind::Segment | RecordKind::GroupState | RecordKind::Barrier | RecordKind::Seal => {}
        }
        Ok(())
    }

    /// Adds a group from its state at the beginning of the oldest segment. Its earlier entries were in segments that no
    /// longer exist. Those that are still part of the log must follow as copies.
    pub(super) fn restore(&mut self, group: GroupId, shape: LogMetadata) -> Result<(), &'static str> {
        let count = usize::try_from(shape.last.since(shape.base.index)).unwrap_or(usize::MAX);
        let runs = (count > 0).then(|| EntryRun::missing(shape.base.index.next(), count)).into_iter().collect();
        if self.groups.insert_sorted(group, GroupIndex { shape, runs }).1.is_some() {
            return Err("a group is restated twice");
        }
        Ok(())
    }

    /// Checks that the state of a group at the beginning of a later segment matches the records before that segment.
    pub(super) fn verify_checkpoint(&self, group: GroupId, shape: &LogMetadata) -> Result<(), &'static str> {
        match self.groups.get(&group) {
            Some(known) if known.shape == *shape => Ok(()),
            Some(_) | None => Err("a segment begins with another state than the one before ends with"),
        }
    }

    /// Lets the entries of a segment be read from a copy of its file.
    pub(super) fn replace_segment(&mut self, copy: &Arc<Segment>) {
        for run in self.groups.values_mut().flat_map(|group| &mut group.runs) {
            if run.is_in_segment(copy) {
                run.segment = Some(Arc::clone(copy));
            }
        }
    }

    /// Returns whether an entry has no known location.
    pub(super) fn has_missing(&self) -> bool {
        self.groups.values().flat_map(|group| &group.runs).any(|run| run.segment.is_none())
    }

    /// Cuts the log of each group before its first missing entry.
    pub(super) fn cut_at_missing(&mut self) {
        for group in self.groups.values_mut() {
            if let Some(missing) = group.runs.iter().find(|run| run.segment.is_none()).map(|run| run.first) {
                group.cut(missing.prev());
            }
        }
    }

    /// Returns the total size of the records of all entries that are still part of the log, in bytes.
    pub(super) fn live_bytes(&self) -> u64 {
        self.groups.values().flat_map(|group| &group.runs).map(|run| run.bytes).sum()
    }

    /// Returns the locations of the entries in `segment`, group by group, up to `bytes_max` bytes of records but at
    /// least one.
    pub(super) fn entries_in(&self, segment: &Segment, bytes_max: u64) -> Vec<RecordLocation> {
        let mut found = Vec::new();
        let mut bytes = 0;
        let runs = self.groups.values().flat_map(|group| &group.runs);
        for location in runs.filter(|run| run.is_in_segment(segment)).flat_map(|run| &run.locations) {
            bytes += location.record_bytes();
            if bytes > bytes_max && !found.is_empty() {
                break;
            }
            found.push(*location);
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;
    use std::path::Path;

    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use super::super::segment::SegmentHeader;
    use super::*;
    use crate::fuzz::mutations;
    use crate::log_storage::sim_disk::SimDisk;

    fn empty_segment(number: u32) -> Arc<Segment> {
        let disk = SimDisk::new(1).process();
        let path = Path::new("/wal/segment");
        disk.create_directory(Path::new("/wal")).unwrap();
        Arc::new(Segment { number, path: path.to_owned(), file: disk.create(path).unwrap() })
    }

    fn header_of(kind: RecordKind, flags: u8, index: u64) -> RecordHeader {
        RecordHeader { payload_crc: 0, length: 0, epoch: 1, batch: 0, kind, flags, group: 1, term: 2, index }
    }

    fn members() -> Configuration {
        Configuration::of_voters([(NodeId::new(1), "host-1:7101"), (NodeId::new(2), "host-2:7101")])
    }

    /// Each variant follows five entries. Whether it is accepted or not, the index locates exactly the log's entries.
    #[test]
    fn mutated_records_leave_the_index_without_gaps() {
        let sample =
            |kind, flags, index, payload: &[u8]| [&header_of(kind, flags, index).encode(0)[..], payload].concat();
        let samples = [
            sample(RecordKind::HardState, VOTED | DAMAGED, 3, &[1; 8]),
            sample(RecordKind::Command, MOVED, 3, b"command"),
            sample(RecordKind::Configuration, 0, 6, &rmp_serde::to_vec_named(&members()).unwrap()),
            sample(RecordKind::Truncate, 0, 3, &[]),
            sample(RecordKind::Compact, 0, 3, &[]),
            sample(RecordKind::Reset, 0, 9, &[]),
        ];
        let older = empty_segment(1);
        let newer = empty_segment(2);
        let mut accepted = 0;
        let mut refused = 0;
        for bytes in mutations(&samples.each_ref().map(Vec::as_slice)) {
            let Some(header) = RecordHeader::decode_trusted(&bytes) else { continue };
            assert_eq!(RecordHeader::decode(&header.encode(8), 8), Some(header));
            let mut index = WalIndex::default();
            for number in 1..=5 {
                index.apply(&older, 0, &header_of(RecordKind::Noop, 0, number), &[]).unwrap();
            }
            match index.apply(&newer, 0, &header, &bytes[record::HEADER_BYTES..]) {
                Ok(()) => accepted += 1,
                Err(_) => refused += 1,
            }
            for group in index.groups.values() {
                let mut next = group.shape.base.index.next();
                for run in &group.runs {
                    assert_eq!(run.first, next, "{header:?}");
                    next = run.end();
                }
                assert_eq!(next, group.shape.last.next(), "{header:?}");
            }
        }
        assert!(accepted > 0 && refused > 0);
    }

    fn assert_variants_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(sample: &T) {
        let sample = rmp_serde::to_vec_named(sample).unwrap();
        let mut accepted = 0;
        for bytes in mutations(&[sample.as_slice()]) {
            let Ok(read) = decode_record::<T>(&bytes) else { continue };
            assert_eq!(decode_record::<T>(&rmp_serde::to_vec_named(&read).unwrap()).unwrap(), read);
            accepted += 1;
        }
        assert!(accepted > 0);
    }

    #[test]
    fn mutated_segment_beginnings_are_refused_or_round_trip() {
        assert_variants_round_trip(&SegmentHeader {
            version: 1,
            first_batch: 1 << 40,
            previous_end: Some(4096),
            groups: 2,
        });
        let mut shape = LogMetadata::default();
        shape.append(LogPosition::new(Term::new(2), LogIndex::new(1)), Some(members())).unwrap();
        assert_variants_round_trip(&shape);
    }
}
