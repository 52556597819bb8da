//! Tracks which parts of one group's log can still be read, however damaged the log is.
//!
//! The index of an open log has no gaps. This module instead records for each entry whether it can still be read.
//! Records after the damage still count, so that only the damaged entries are missing.

use std::collections::{BTreeMap, VecDeque};

use raft_consensus::{Configuration, HardState, LogIndex, LogPosition, Term};

use super::index::{Location, hard_state};
use super::record::{Header, Kind, MOVED};
use super::shape::Shape;
use crate::encoding::decode_record;
use crate::log_storage::TOMBSTONE;

/// Maximum number of unreadable entries in a row that are remembered one by one. If more are missing, everything before
/// them counts as lost.
const GAP_MAX: u64 = 1 << 20;

/// The hard state and the entries of a group, as far as they can be read.
#[derive(Debug, Clone, Default)]
pub(crate) struct Remains {
    /// The latest hard state that could be read.
    pub(crate) hard_state: HardState,
    /// The last purged entry. Its term is zero if it is not known.
    pub(crate) base: LogPosition,
    /// The highest term that any record of the group contains.
    pub(crate) term_max: Term,
    base_configuration: Configuration,
    /// The entries after the last purged one, readable or not.
    slots: VecDeque<Slot>,
    configurations: BTreeMap<LogIndex, Configuration>,
}

/// What is known about one entry of a log that may be damaged.
#[derive(Debug, Clone, Copy)]
struct Slot {
    /// The term of the entry. Zero if it is not known.
    term: Term,
    /// Where the entry can be read. `None` if it cannot.
    place: Option<Place>,
}

/// The location of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    /// The number of the segment that contains the record.
    pub(super) segment: u32,
    pub(super) location: Location,
}

impl Remains {
    /// Returns whether the group was destroyed on this host.
    pub(crate) fn is_destroyed(&self) -> bool {
        self.base == TOMBSTONE
    }

    /// Returns the index of the last entry, readable or not.
    pub(crate) fn last_index(&self) -> LogIndex {
        self.base.index.plus(self.slots.len() as u64)
    }

    /// Returns the position of an entry, or of the last purged one. The term is zero if it is not known.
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

    /// Returns the configuration in the entry at `index`, if that is a configuration entry.
    pub(super) fn configuration_at(&self, index: LogIndex) -> Option<&Configuration> {
        self.configurations.get(&index)
    }

    /// Returns the last entry up to which all entries after `from` can be read.
    pub(crate) fn readable_through(&self, from: LogIndex) -> LogIndex {
        let mut last = from;
        while self.place(last.next()).is_some() {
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
    pub(super) fn place(&self, index: LogIndex) -> Option<Place> {
        self.slot(index)?.place
    }

    fn slot(&self, index: LogIndex) -> Option<&Slot> {
        let at = index.since(self.base.index).checked_sub(1)?;
        self.slots.get(usize::try_from(at).ok()?)
    }

    /// Processes a record of this group. `payload` is `None` if only the header can be read.
    pub(super) fn take(&mut self, place: Place, header: &Header, payload: Option<&[u8]>) {
        let position = LogPosition::new(Term::new(header.term), LogIndex::new(header.index));
        if header.term != TOMBSTONE.term.get() {
            self.term_max = self.term_max.max(position.term);
        }
        match header.kind {
            Kind::HardState => {
                if let Some(Ok(found)) = payload.map(|payload| hard_state(header, payload)) {
                    self.hard_state = found;
                }
            }
            Kind::Noop | Kind::Command | Kind::Configuration => {
                let found = (header.kind == Kind::Configuration).then(|| decode_record(payload?).ok()).flatten();
                let is_lost = payload.is_none() || (header.kind == Kind::Configuration && found.is_none());
                let slot = Slot { term: position.term, place: (!is_lost).then_some(place) };
                self.entry(position.index, slot, found, header.flags & MOVED != 0);
            }
            Kind::Truncate => self.truncate_after(position.index),
            Kind::Purge => self.purge(position.index),
            Kind::Reset => self.restart(position, Configuration::default()),
            Kind::Segment | Kind::GroupState | Kind::Barrier | Kind::Seal => {}
        }
    }

    fn entry(&mut self, index: LogIndex, slot: Slot, configuration: Option<Configuration>, is_moved: bool) {
        let Some(at) = index.since(self.base.index).checked_sub(1) else { return };
        if at > self.slots.len() as u64 + GAP_MAX {
            self.restart(LogPosition::new(Term::ZERO, index.prev()), Configuration::default());
        }
        let at = usize::try_from(index.since(self.base.index)).unwrap_or(usize::MAX).saturating_sub(1);
        match self.slots.get_mut(at) {
            // The record is a copy of a known entry, made to empty an old segment. So the entries after it stay.
            Some(known) if is_moved && known.term == slot.term => known.place = slot.place.or(known.place),
            _ => {
                self.truncate_after(index.prev());
                self.slots.resize(at, Slot { term: Term::ZERO, place: None });
                self.slots.push_back(slot);
                self.configurations.extend(configuration.map(|configuration| (index, configuration)));
            }
        }
    }

    fn truncate_after(&mut self, through: LogIndex) {
        let kept = usize::try_from(through.since(self.base.index)).unwrap_or(usize::MAX);
        self.slots.truncate(kept);
        self.configurations.split_off(&through.next());
    }

    fn purge(&mut self, through: LogIndex) {
        if through <= self.base.index {
            return;
        }
        let base = self.position_at(through).unwrap_or(LogPosition::new(Term::ZERO, through));
        let purged = usize::try_from(through.since(self.base.index)).unwrap_or(usize::MAX).min(self.slots.len());
        self.slots.drain(..purged);
        self.base = base;
        let kept = self.configurations.split_off(&through.next());
        if let Some((_, last)) = std::mem::replace(&mut self.configurations, kept).pop_last() {
            self.base_configuration = last;
        }
    }

    fn restart(&mut self, base: LogPosition, configuration: Configuration) {
        self.slots.clear();
        self.configurations.clear();
        (self.base, self.base_configuration) = (base, configuration);
    }

    /// Adopts the state of the group that is stored at the beginning of a segment. Entries that were found before
    /// remain readable if they still are part of the log.
    pub(super) fn restate(&mut self, shape: &Shape) {
        let known = self.clone();
        self.restart(shape.base, shape.base_configuration.clone());
        self.hard_state = shape.hard_state;
        self.configurations.clone_from(shape.configurations());
        let mut index = shape.base.index;
        for _ in 0..shape.last.since(shape.base.index) {
            index = index.next();
            let term = shape.term_at(index).unwrap_or_default();
            let place = known.slot(index).filter(|slot| slot.term == term).and_then(|slot| slot.place);
            self.slots.push_back(Slot { term, place });
            self.term_max = self.term_max.max(term);
        }
        if !self.is_destroyed() {
            self.term_max = self.term_max.max(shape.hard_state.term).max(shape.base.term);
        }
    }
}
