//! The durable state of one group.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use raft_actor::consensus::{Configuration, HardState, LogIndex, LogPosition};

use super::log_format::{GroupCheckpoint, RawRecord, RecordKind};

/// The kind of an entry's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PayloadKind {
    /// A no-op entry, which has no content.
    Noop,
    /// A command for the state machine.
    Command,
    /// A configuration of the cluster's members.
    Configuration,
}

/// A durable entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DurableEntry {
    /// The entry's term and index.
    pub position: LogPosition,
    /// Whether the entry is a no-op, a command or a configuration.
    pub kind: PayloadKind,
    /// The [`payload_hash`] of the entry's content.
    pub payload_hash: u64,
    /// The cluster configuration, if the entry contains one.
    pub configuration: Option<Arc<Configuration>>,
}

/// Returns a hash of a payload. The hashes of two different payloads are equal with a probability of 2^-32.
pub(crate) fn payload_hash(payload: &[u8]) -> u64 {
    (payload.len() as u64) << 32 | u64::from(crc32fast::hash(payload))
}

/// The state of one group on one node that survives any crash.
#[derive(Debug, Clone, Default)]
pub struct DurableState {
    hard_state: HardState,
    base: LogPosition,
    base_configuration: Arc<Configuration>,
    /// The entries after the base (the last compacted entry), without gaps.
    slots: VecDeque<EntrySlot>,
    /// The configurations in the log, by the index of their entries.
    configurations: BTreeMap<LogIndex, Arc<Configuration>>,
    changed_from: Option<LogIndex>,
}

/// A log entry as the reader knows it: either found in a segment, or still missing.
#[derive(Debug, Clone, PartialEq, Eq)]
enum EntrySlot {
    /// The entry was in a segment that was deleted, so a copy of it must follow in a later segment.
    Missing(LogPosition),
    /// The entry was found in the segment with this number.
    Held(u32, DurableEntry),
}

impl EntrySlot {
    fn position(&self) -> LogPosition {
        match self {
            Self::Missing(position) => *position,
            Self::Held(_, record) => record.position,
        }
    }
}

impl DurableState {
    /// Returns the term and the vote.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// Returns the last entry that was compacted or is covered by a snapshot.
    pub fn base(&self) -> LogPosition {
        self.base
    }

    /// Returns term and index of the last log entry. If the log is empty, returns those of the base, the last compacted
    /// entry.
    pub fn last(&self) -> LogPosition {
        self.slots.back().map_or(self.base, EntrySlot::position)
    }

    /// Returns term and index of the log entry at this index. It may also be the base, the last compacted entry.
    pub fn position_at(&self, index: LogIndex) -> Option<LogPosition> {
        if index == self.base.index { Some(self.base) } else { self.slot(index).map(EntrySlot::position) }
    }

    /// Returns whether this entry is in the log or is the base, the last compacted entry. Earlier entries are unknown.
    pub fn contains(&self, position: LogPosition) -> bool {
        self.position_at(position.index) == Some(position)
    }

    /// Returns the entry at this index. The base is not an entry.
    pub fn entry(&self, index: LogIndex) -> Option<&DurableEntry> {
        match self.slot(index)? {
            EntrySlot::Missing(_) => None,
            EntrySlot::Held(_, record) => Some(record),
        }
    }

    /// Returns all entries after the base in order.
    pub fn entries(&self) -> impl Iterator<Item = &DurableEntry> {
        self.slots.iter().filter_map(|slot| match slot {
            EntrySlot::Missing(_) => None,
            EntrySlot::Held(_, record) => Some(record),
        })
    }

    /// Returns the latest configuration in the log, or that of the base. It is empty if only the snapshot contains it.
    pub fn configuration(&self) -> &Configuration {
        self.configurations.last_key_value().map_or(&self.base_configuration, |(_, configuration)| configuration)
    }

    /// Returns the lowest index at which an entry was added or removed between the last two readings of the disk.
    /// Compactions do not count, because the compacted entries have not changed.
    pub fn changed_from(&self) -> Option<LogIndex> {
        self.changed_from
    }

    /// Returns whether both states are equal, whatever records led to them.
    pub(super) fn has_same_content(&self, other: &Self) -> bool {
        let parts = |state: &'_ Self| (state.hard_state, state.base, Arc::clone(&state.base_configuration));
        parts(self) == parts(other) && self.slots == other.slots && self.configurations == other.configurations
    }

    pub(super) fn forget_changes(&mut self) {
        self.changed_from = None;
    }

    fn note_change(&mut self, index: LogIndex) {
        self.changed_from = Some(self.changed_from.map_or(index, |from| from.min(index)));
    }

    fn slot_of_index(&self, index: LogIndex) -> Option<usize> {
        usize::try_from(index.since(self.base.index).checked_sub(1)?).ok()
    }

    fn slot(&self, index: LogIndex) -> Option<&EntrySlot> {
        self.slots.get(self.slot_of_index(index)?)
    }

    /// Returns the first entry that was in a deleted segment and of which no copy was found.
    pub(super) fn first_missing_entry(&self) -> Option<LogPosition> {
        self.slots.iter().find_map(|slot| match slot {
            EntrySlot::Missing(position) => Some(*position),
            EntrySlot::Held(..) => None,
        })
    }

    /// Returns the first entry that is stored in `segment`.
    pub(super) fn first_entry_in(&self, segment: u32) -> Option<LogPosition> {
        self.slots.iter().find_map(|slot| match slot {
            EntrySlot::Held(number, record) if *number == segment => Some(record.position),
            EntrySlot::Held(..) | EntrySlot::Missing(_) => None,
        })
    }

    /// Applies a record of this Raft group, which was found in `segment`.
    pub(super) fn apply(&mut self, raw: &RawRecord<'_>, segment: u32) -> Result<(), &'static str> {
        match raw.kind {
            RecordKind::HardState => {
                self.hard_state = raw.hard_state()?;
            }
            RecordKind::Entry(kind) if raw.is_moved => return self.relocate(&entry_record(raw, kind)?, segment),
            RecordKind::Entry(kind) => return self.append(entry_record(raw, kind)?, segment),
            RecordKind::Truncate => return self.truncate(LogIndex::new(raw.index)),
            RecordKind::Compact => return self.compact(LogIndex::new(raw.index)),
            RecordKind::Reset => self.reset(raw.position()),
            RecordKind::Segment | RecordKind::GroupState | RecordKind::Barrier | RecordKind::Seal => {
                return Err("a record of the segment is among those of a group");
            }
        }
        Ok(())
    }

    fn append(&mut self, record: DurableEntry, segment: u32) -> Result<(), &'static str> {
        let last = self.last();
        let position = record.position;
        if position.index != last.index.next() {
            return Err("an entry does not follow the previous one");
        }
        // Terms never decrease along a log (§5.3).
        if position.term < last.term {
            return Err("an entry has a lower term than the previous one");
        }
        if let Some(configuration) = &record.configuration {
            self.configurations.insert(position.index, Arc::clone(configuration));
        }
        self.slots.push_back(EntrySlot::Held(segment, record));
        self.note_change(position.index);
        Ok(())
    }

    /// Records that `segment` contains an unchanged copy of an entry in the log.
    fn relocate(&mut self, record: &DurableEntry, segment: u32) -> Result<(), &'static str> {
        let place = self.slot_of_index(record.position.index);
        let slot =
            place.and_then(|place| self.slots.get_mut(place)).ok_or("an entry was moved that is not in the log")?;
        let is_same = match slot {
            EntrySlot::Held(_, known) => known == record,
            EntrySlot::Missing(position) => *position == record.position,
        };
        if !is_same || self.configurations.get(&record.position.index) != record.configuration.as_ref() {
            return Err("a moved entry has changed");
        }
        *slot = EntrySlot::Held(segment, record.clone());
        Ok(())
    }

    fn truncate(&mut self, through: LogIndex) -> Result<(), &'static str> {
        if through < self.base.index {
            return Err("entries below the base are truncated");
        }
        let kept = usize::try_from(through.since(self.base.index)).unwrap_or(usize::MAX);
        if kept < self.slots.len() {
            self.slots.truncate(kept);
            self.configurations.split_off(&through.next());
            self.note_change(through.next());
        }
        Ok(())
    }

    fn compact(&mut self, through: LogIndex) -> Result<(), &'static str> {
        if through > self.last().index {
            return Err("entries beyond the end are compacted");
        }
        while self.base.index < through {
            let slot = self.slots.pop_front().expect("the compaction ends within the log");
            self.base = slot.position();
            if let Some(configuration) = self.configurations.remove(&self.base.index) {
                self.base_configuration = configuration;
            }
        }
        Ok(())
    }

    fn reset(&mut self, to: LogPosition) {
        *self = Self { hard_state: self.hard_state, base: to, changed_from: self.changed_from, ..Self::default() };
        self.note_change(to.index.next());
    }

    /// Creates the state from the summary at the beginning of the oldest segment. Of the entries, it knows only term
    /// and index.
    pub(super) fn restore(restated: GroupCheckpoint) -> Result<Self, &'static str> {
        let GroupCheckpoint { hard_state, base, last, base_configuration, terms, configurations } = restated;
        let mut state = Self { hard_state, base, base_configuration: Arc::new(base_configuration), ..Self::default() };
        let mut ends = terms.iter().skip(1).map(|next| next.index).chain([last.next()]);
        for (first, end) in terms.iter().zip(&mut ends) {
            let mut index = first.index;
            while index < end {
                if index != state.last().index.next() {
                    return Err("the terms of a group leave out an entry");
                }
                state.slots.push_back(EntrySlot::Missing(LogPosition::new(first.term, index)));
                index = index.next();
            }
        }
        if state.last().index != last {
            return Err("the terms of a group do not reach its last entry");
        }
        state.configurations =
            configurations.into_iter().map(|(index, configuration)| (index, Arc::new(configuration))).collect();
        state.note_change(base.index.next());
        Ok(state)
    }

    /// Returns whether the summary at the beginning of a segment describes exactly this state.
    pub(super) fn matches_checkpoint(&self, restated: &GroupCheckpoint) -> bool {
        let mut terms = restated.terms.iter();
        let mut term = None;
        // The summary lists only the first entry of each term.
        let same_terms = self.slots.iter().map(EntrySlot::position).all(|position| {
            let is_first = term.replace(position.term) != Some(position.term);
            !is_first || terms.next() == Some(&position)
        });
        let known = self.configurations.iter().map(|(index, configuration)| (index, configuration.as_ref()));
        restated.hard_state == self.hard_state
            && restated.base == self.base
            && restated.last == self.last().index
            && restated.base_configuration == *self.base_configuration
            && same_terms
            && terms.next().is_none()
            && known.eq(&restated.configurations)
    }
}

fn entry_record(raw: &RawRecord<'_>, kind: PayloadKind) -> Result<DurableEntry, &'static str> {
    let configuration = match kind {
        PayloadKind::Noop if !raw.payload.is_empty() => return Err("a no-op has a payload"),
        PayloadKind::Noop | PayloadKind::Command => None,
        PayloadKind::Configuration => {
            let decoded = rmp_serde::from_slice(raw.payload).map_err(|_| "a configuration cannot be decoded")?;
            Some(Arc::new(decoded))
        }
    };
    Ok(DurableEntry { position: raw.position(), kind, payload_hash: payload_hash(raw.payload), configuration })
}
