//! Tracks which parts of one group's log can still be read, however damaged the log is.
//!
//! The index of an open log has no gaps. This module instead records for each entry whether it can still be read.
//! Records after the damage still count, so that only the damaged entries are missing.
//!
//! # Entries on both sides of a hole
//!
//! A *hole* is a part of the log in which not even the headers of the records can be read. It may have held anything,
//! also a truncation or a reset. So the entries before it may have been replaced, and those after it may continue the
//! replacements. Together they would be a log that never existed. The holes divide the records into *stretches*.
//!
//! **The rule:** an entry [follows](SalvagedEntry::is_followed_by) the one before it only if both were in the log
//! within one stretch, or if both have the same term. In the first case they were seen next to each other. In the
//! second, one leader has written both, and a leader never changes its own log (§5.3). An entry determines all entries
//! before it (log matching, §5.3). So entries that follow one another are the beginning of a log that existed. That log
//! may be an earlier one than the last, unless they lead on to an end that was written after the last hole.

use std::collections::{BTreeMap, VecDeque};

use raft_actor_core::{Configuration, HardState, LogIndex, LogPosition, Term};

use super::index::{RecordLocation, hard_state};
use super::log_metadata::LogMetadata;
use super::record::{MOVED, RecordHeader, RecordKind};
use crate::encoding::decode_record;
use crate::log_storage::TOMBSTONE;

/// Maximum number of unreadable entries in a row that are remembered one by one. If more are missing, everything before
/// them counts as lost.
const GAP_MAX: u64 = 1 << 20;

/// The hard state and the entries of a group, as far as they can be read.
#[derive(Debug, Clone, Default)]
pub(crate) struct SalvagedGroup {
    /// The latest hard state that could be read.
    pub(crate) hard_state: HardState,
    /// The last compacted entry. Its term is zero if it is not known, and may be outdated if `base_stretch` is set.
    pub(crate) base: LogPosition,
    /// The highest term that any record of the group contains.
    pub(crate) term_max: Term,
    base_configuration: Configuration,
    /// The entries after the last compacted one, readable or not.
    slots: VecDeque<SalvagedEntry>,
    configurations: BTreeMap<LogIndex, Configuration>,
    /// The stretch that is being read: the number of holes so far.
    stretch: u32,
    /// The stretch in which the end of the log was seen last.
    end_stretch: u32,
    /// The stretch of the last compacted entry, if it may have been replaced before it was compacted.
    base_stretch: Option<u32>,
}

/// What is known about one entry of a log that may be damaged.
#[derive(Debug, Clone, Copy)]
struct SalvagedEntry {
    /// The term of the entry. Zero if it is not known.
    term: Term,
    /// Where the entry can be read. `None` if it cannot.
    place: Option<SalvagedLocation>,
    /// A stretch in which the entry was in the log.
    stretch: u32,
    /// Whether the entry is known to be a command or a no-op.
    is_plain: bool,
}

impl SalvagedEntry {
    /// Creates the slot of an entry whose record was not found.
    const fn lost(term: Term, stretch: u32) -> Self {
        Self { term, place: None, stretch, is_plain: false }
    }

    /// Returns whether `next`, at the next index, is known to follow this entry.
    fn is_followed_by(&self, next: &Self) -> bool {
        self.term != Term::ZERO && next.term != Term::ZERO && (self.stretch == next.stretch || self.term == next.term)
    }
}

/// The location of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SalvagedLocation {
    /// The number of the segment that contains the record.
    pub(super) segment: u32,
    pub(super) location: RecordLocation,
}

impl SalvagedGroup {
    /// Creates a group that is first mentioned after this many holes.
    pub(crate) fn new_after_holes(holes: u32) -> Self {
        Self { stretch: holes, ..Self::default() }
    }

    /// Notes a hole at the place that is being read.
    pub(super) fn record_hole(&mut self) {
        self.stretch = self.stretch.saturating_add(1);
    }

    /// Returns whether the group was destroyed on this host.
    pub(crate) fn is_destroyed(&self) -> bool {
        self.base == TOMBSTONE || self.hard_state.term == TOMBSTONE.term
    }

    /// Returns whether `base` is known to be a committed entry.
    pub(crate) fn is_base_certain(&self) -> bool {
        self.base_stretch.is_none()
    }

    /// Returns whether the entry at `index` is known to follow the one before it.
    pub(crate) fn follows_previous(&self, index: LogIndex) -> bool {
        let Some(slot) = self.slot(index) else { return false };
        match (self.slot(index.prev()), self.base_stretch) {
            (Some(before), _) => before.is_followed_by(slot),
            (None, Some(stretch)) => SalvagedEntry::lost(self.base.term, stretch).is_followed_by(slot),
            (None, None) => true,
        }
    }

    /// Returns whether the end of the log is known: no hole comes after the last record that shows it.
    pub(crate) fn is_end_certain(&self) -> bool {
        self.end_stretch == self.stretch
    }

    /// Returns whether the entry at `index` is known to be part of the log as it was last.
    pub(crate) fn is_current(&self, index: LogIndex) -> bool {
        let later = 1..=self.last_index().since(index);
        self.is_end_certain() && later.into_iter().all(|count| self.follows_previous(index.plus(count)))
    }

    /// Returns the latest configuration that can be read, and whether the log is known to have no later one.
    pub(super) fn last_configuration(&self) -> (&Configuration, bool) {
        let at = self.configurations.last_key_value().map_or(self.base.index, |(index, _)| *index);
        let mut later = (1..=self.last_index().since(at)).filter_map(|count| self.slot(at.plus(count)));
        let is_last = self.is_base_certain() && self.is_current(at) && later.all(|slot| slot.is_plain);
        (self.configuration(self.last_index()), is_last)
    }

    /// Returns the index of the last entry, readable or not.
    pub(crate) fn last_index(&self) -> LogIndex {
        self.base.index.plus(self.slots.len() as u64)
    }

    /// Returns the position of an entry, or of the last compacted one. The term is zero if it is not known.
    pub(crate) fn position_at(&self, index: LogIndex) -> Option<LogPosition> {
        if index == self.base.index {
            return Some(self.base);
        }
        self.slot(index).map(|slot| LogPosition::new(slot.term, index))
    }

    /// Returns the configuration that is in force at index `through`.
    pub(crate) fn configuration(&self, through: LogIndex) -> &Configuration {
        self.configurations.range(..=through).next_back().map_or(&self.base_configuration, |(_, last)| last)
    }

    /// Returns the configuration entries by their indexes.
    pub(crate) fn configurations(&self) -> &BTreeMap<LogIndex, Configuration> {
        &self.configurations
    }

    /// Returns the configuration in the entry at `index`, if that is a configuration entry.
    pub(super) fn configuration_at(&self, index: LogIndex) -> Option<&Configuration> {
        self.configurations.get(&index)
    }

    /// Returns the last entry up to which all entries after `from` can be read and follow one another. The caller
    /// checks whether the first of them follows `from`.
    pub(crate) fn readable_through(&self, from: LogIndex) -> LogIndex {
        let mut last = from;
        while self.location_of(last.next()).is_some() && (last == from || self.follows_previous(last.next())) {
            last = last.next();
        }
        last
    }

    /// Returns the ranges of entries that cannot be read, in order, each with its first and last index.
    pub(crate) fn lost(&self) -> Vec<(LogIndex, LogIndex)> {
        let mut lost: Vec<(LogIndex, LogIndex)> = Vec::new();
        let mut index = self.base.index;
        for slot in &self.slots {
            index = index.next();
            match lost.last_mut() {
                _ if slot.place.is_some() => {}
                Some((_, last)) if last.next() == index => *last = index,
                Some(_) | None => lost.push((index, index)),
            }
        }
        lost
    }

    /// Returns where the entry at `index` can be read.
    pub(super) fn location_of(&self, index: LogIndex) -> Option<SalvagedLocation> {
        self.slot(index)?.place
    }

    fn slot(&self, index: LogIndex) -> Option<&SalvagedEntry> {
        let at = index.since(self.base.index).checked_sub(1)?;
        self.slots.get(usize::try_from(at).ok()?)
    }

    /// Processes a record of this group. `payload` is `None` if only the header can be read.
    pub(super) fn apply_record(&mut self, place: SalvagedLocation, header: &RecordHeader, payload: Option<&[u8]>) {
        let position = LogPosition::new(Term::new(header.term), LogIndex::new(header.index));
        if header.term != TOMBSTONE.term.get() {
            self.term_max = self.term_max.max(position.term);
        }
        match header.kind {
            RecordKind::HardState => {
                if let Some(Ok(found)) = payload.map(|payload| hard_state(header, payload)) {
                    self.hard_state = found;
                }
            }
            RecordKind::Noop | RecordKind::Command | RecordKind::Configuration => {
                let found = (header.kind == RecordKind::Configuration).then(|| decode_record(payload?).ok()).flatten();
                let is_lost = payload.is_none() || (header.kind == RecordKind::Configuration && found.is_none());
                let place = (!is_lost).then_some(place);
                let is_plain = header.kind != RecordKind::Configuration;
                let slot = SalvagedEntry { term: position.term, place, stretch: self.stretch, is_plain };
                self.entry(position.index, slot, found, header.flags & MOVED != 0);
            }
            RecordKind::Truncate => self.truncate_after(position.index),
            RecordKind::Compact => self.compact(position.index),
            RecordKind::Reset => self.restart(position, Configuration::default()),
            RecordKind::Segment | RecordKind::GroupState | RecordKind::Barrier | RecordKind::Seal => {}
        }
    }

    fn entry(&mut self, index: LogIndex, slot: SalvagedEntry, configuration: Option<Configuration>, is_moved: bool) {
        let Some(at) = index.since(self.base.index).checked_sub(1) else { return };
        let end_stretch = self.end_stretch;
        if at > self.slots.len() as u64 + GAP_MAX {
            self.restart(LogPosition::new(Term::ZERO, index.prev()), Configuration::default());
            self.base_stretch = Some(self.stretch);
        }
        let at = usize::try_from(index.since(self.base.index)).unwrap_or(usize::MAX).saturating_sub(1);
        match self.slots.get_mut(at) {
            // The record is a copy of an entry, made to empty an old segment. So the entries after it stay.
            Some(known) if is_moved && known.term == slot.term => {
                known.place = slot.place.or(known.place);
                known.is_plain = slot.is_plain;
            }
            Some(known) if is_moved => {
                *known = slot;
                self.configurations.remove(&index);
            }
            Some(_) | None => {
                self.truncate_after(index.prev());
                // Entries between two of one term have that term, too.
                let term = self.slots.back().map(|last| last.term).filter(|term| *term == slot.term);
                self.slots.resize(at, SalvagedEntry::lost(term.unwrap_or(Term::ZERO), self.stretch));
                self.slots.push_back(slot);
            }
        }
        self.configurations.extend(configuration.map(|configuration| (index, configuration)));
        // A copy does not show where the log ends.
        self.end_stretch = if is_moved { end_stretch } else { self.stretch };
    }

    fn truncate_after(&mut self, through: LogIndex) {
        let kept = usize::try_from(through.since(self.base.index)).unwrap_or(usize::MAX);
        self.slots.truncate(kept);
        self.configurations.split_off(&through.next());
    }

    fn compact(&mut self, through: LogIndex) {
        if through <= self.base.index {
            return;
        }
        let base = self.position_at(through).unwrap_or(LogPosition::new(Term::ZERO, through));
        let is_outdated = |slot: &SalvagedEntry| slot.term == Term::ZERO || slot.stretch != self.stretch;
        let base_slot = self.slot(through).copied().unwrap_or(SalvagedEntry::lost(Term::ZERO, self.stretch));
        self.base_stretch = is_outdated(&base_slot).then_some(base_slot.stretch);
        let compacted = usize::try_from(through.since(self.base.index)).unwrap_or(usize::MAX).min(self.slots.len());
        self.slots.drain(..compacted);
        self.base = base;
        let kept = self.configurations.split_off(&through.next());
        if let Some((_, last)) = std::mem::replace(&mut self.configurations, kept).pop_last() {
            self.base_configuration = last;
        }
    }

    fn restart(&mut self, base: LogPosition, configuration: Configuration) {
        self.slots.clear();
        self.configurations.clear();
        self.base = base;
        self.base_configuration = configuration;
        self.end_stretch = self.stretch;
        self.base_stretch = None;
    }

    /// Adopts the state of the group that is stored at the beginning of a segment. Entries that were found before
    /// remain readable if they still are part of the log.
    pub(super) fn apply_checkpoint(&mut self, shape: &LogMetadata) {
        let known = self.clone();
        self.restart(shape.base, shape.base_configuration.clone());
        self.hard_state = shape.hard_state;
        self.configurations.clone_from(shape.configurations());
        let mut index = shape.base.index;
        for _ in 0..shape.last.since(shape.base.index) {
            index = index.next();
            let term = shape.term_at(index).unwrap_or_default();
            let place = known.slot(index).filter(|slot| slot.term == term).and_then(|slot| slot.place);
            let is_plain = shape.configuration_at(index).is_none();
            self.slots.push_back(SalvagedEntry { term, place, stretch: self.stretch, is_plain });
            self.term_max = self.term_max.max(term);
        }
        if !self.is_destroyed() {
            self.term_max = self.term_max.max(shape.hard_state.term).max(shape.base.term);
        }
    }
}
