//! Finds a range of one group's entries in a log that may be damaged, or that a node is writing to. It changes nothing.
//!
//! A window holds a bounded number of locations. To read a longer log, scan it again for the next window.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{GroupId, LogIndex, Term};

use super::log_metadata::LogMetadata;
use super::record::{MOVED, RecordHeader, RecordKind};
use crate::encoding::decode_record;
use crate::log_storage::TOMBSTONE;

/// The ends of a group's log, and where some of its entries are.
#[derive(Debug)]
pub(crate) struct LogWindow {
    group: GroupId,
    /// The first entry that is wanted.
    from: LogIndex,
    entries_max: usize,
    /// Returns how many places before a command an entry was committed, if the command says so.
    commit_lag: fn(&[u8]) -> Option<u64>,
    /// All groups of the log that are not destroyed.
    pub(crate) groups: BTreeSet<GroupId>,
    /// The last compacted entry.
    pub(crate) base: LogIndex,
    /// The last entry. Without entries, `base`.
    pub(crate) last: LogIndex,
    /// The highest index that a command shows to be committed.
    pub(crate) committed: LogIndex,
    /// The first entry that the window had no capacity for.
    pub(crate) end: Option<LogIndex>,
    pub(crate) entries: BTreeMap<LogIndex, WindowEntry>,
}

/// Where the record of an entry was seen. It may be damaged, or may have been overwritten since.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WindowEntry {
    pub(crate) term: Term,
    pub(crate) is_command: bool,
    pub(super) segment: u32,
    pub(super) offset: u32,
}

impl LogWindow {
    pub(crate) fn new(
        group: GroupId,
        from: LogIndex,
        entries_max: usize,
        commit_lag: fn(&[u8]) -> Option<u64>,
    ) -> Self {
        let (groups, base, last, committed, end, entries) = Default::default();
        Self { group, from, entries_max, commit_lag, groups, base, last, committed, end, entries }
    }

    /// Adopts the state of a group that is stored at the beginning of a segment.
    pub(super) fn apply_checkpoint(&mut self, group: GroupId, payload: &[u8]) {
        let Ok(state) = decode_record::<LogMetadata>(payload) else { return };
        self.note_group(group, state.hard_state.term);
        if group == self.group {
            self.base = state.base.index;
            self.last = state.last;
            self.entries.retain(|index, entry| *index > state.base.index && state.term_at(*index) == Some(entry.term));
        }
    }

    /// Processes a record. `payload` is `None` if only the header can be read.
    pub(super) fn apply_record(&mut self, segment: u32, offset: u32, header: &RecordHeader, payload: Option<&[u8]>) {
        let group = GroupId::from(header.group);
        let term = Term::new(header.term);
        let index = LogIndex::new(header.index);
        match header.kind {
            RecordKind::Segment | RecordKind::GroupState | RecordKind::Barrier | RecordKind::Seal => {}
            RecordKind::HardState => self.note_group(group, term),
            RecordKind::Configuration | RecordKind::Reset if group != self.group => self.note_group(group, term),
            _ if group != self.group => {}
            RecordKind::Noop | RecordKind::Command | RecordKind::Configuration => {
                self.groups.insert(group);
                let is_command = header.kind == RecordKind::Command;
                if is_command && let Some(lag) = payload.and_then(self.commit_lag) {
                    self.committed = self.committed.max(LogIndex::new(index.get().saturating_sub(lag)));
                }
                // A moved entry is a copy, so the entries after it stay.
                if header.flags & MOVED == 0 {
                    self.truncate_after(index);
                }
                self.last = self.last.max(index);
                self.insert(index, WindowEntry { term, is_command, segment, offset });
            }
            RecordKind::Truncate => self.truncate_after(index),
            RecordKind::Compact => {
                self.base = self.base.max(index);
                self.last = self.last.max(index);
                while self.entries.first_key_value().is_some_and(|(first, _)| *first <= index) {
                    self.entries.pop_first();
                }
            }
            RecordKind::Reset => {
                self.note_group(group, term);
                self.base = index;
                self.last = index;
                self.committed = LogIndex::ZERO;
                self.end = None;
                self.entries.clear();
            }
        }
    }

    fn note_group(&mut self, group: GroupId, term: Term) {
        if term == TOMBSTONE.term {
            self.groups.remove(&group);
        } else {
            self.groups.insert(group);
        }
    }

    fn truncate_after(&mut self, through: LogIndex) {
        self.last = self.last.min(through);
        while self.entries.last_key_value().is_some_and(|(last, _)| *last > through) {
            self.entries.pop_last();
        }
    }

    fn insert(&mut self, index: LogIndex, entry: WindowEntry) {
        if index >= self.from && index > self.base && self.end.is_none_or(|end| index < end) {
            self.entries.insert(index, entry);
            if self.entries.len() > self.entries_max {
                self.end = self.entries.pop_last().map(|(dropped, _)| dropped);
            }
        }
    }
}
