//! Checks Log Matching (§5.3) over every entry that was ever written to any log.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::consensus::{Configuration, Entry, LogIndex, LogPosition, NodeId};

use super::disk_interface::StoredEntry;
use super::violation::{Verdict, ensure};
use crate::durable::PayloadKind;

/// The properties of an entry, which are the same in all logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryRecord {
    pub(super) kind: PayloadKind,
    /// A hash of the entry's command.
    content: u64,
    /// Term and index of the preceding entry in the log.
    pub(super) prev: LogPosition,
    /// Total size of all entries in the log through this one.
    pub(super) sum_bytes: u64,
}

/// All entries by their positions.
#[derive(Debug, Default)]
pub(super) struct WrittenEntries {
    /// The first entry that was written at each index. Most indexes have no other.
    first: Vec<Option<(LogPosition, EntryRecord)>>,
    others: BTreeMap<LogPosition, EntryRecord>,
    configurations: BTreeMap<LogPosition, Configuration>,
    nobody: Configuration,
}

fn slot_of_index(index: LogIndex) -> Option<usize> {
    usize::try_from(index.get().checked_sub(1)?).ok()
}

impl WrittenEntries {
    /// Returns the properties of the entry at this position.
    pub(super) fn get(&self, position: LogPosition) -> Option<&EntryRecord> {
        match self.first.get(slot_of_index(position.index)?)? {
            Some((first, known)) if *first == position => Some(known),
            Some(_) | None => self.others.get(&position),
        }
    }

    /// Returns the total size of the log that ends with this entry.
    pub(super) fn bytes_through(&self, position: LogPosition) -> u64 {
        self.get(position).map_or(0, |known| known.sum_bytes)
    }

    /// Returns the configuration in this entry, or an empty one if there is no entry.
    pub(super) fn configuration(&self, at: Option<LogPosition>) -> &Configuration {
        at.and_then(|at| self.configurations.get(&at)).unwrap_or(&self.nobody)
    }

    /// Returns whether this entry contains a configuration.
    pub(super) fn has_configuration_at(&self, position: LogPosition) -> bool {
        self.configurations.contains_key(&position)
    }

    /// Returns all entries that contain a configuration.
    pub(super) fn configurations(&self) -> impl DoubleEndedIterator<Item = LogPosition> {
        self.configurations.keys().copied()
    }

    /// Records that a log of `node` has this entry after `prev`. Term and index must identify one entry, and because of
    /// `prev` also the whole log up to it.
    pub(super) fn record_entry(&mut self, node: NodeId, entry: &Entry, prev: LogPosition) -> Verdict {
        self.record_stored_entry(node, &StoredEntry::of(entry.position, &entry.payload), entry.size_bytes(), prev)
    }

    /// Records an entry that was on a disk before the first check, like [`WrittenEntries::record_entry`] does for new ones.
    pub(super) fn record_stored_entry(
        &mut self,
        node: NodeId,
        entry: &StoredEntry<'_>,
        size_bytes: u32,
        prev: LogPosition,
    ) -> Verdict {
        let StoredEntry { position, kind, content, configuration } = *entry;
        let follows = position.index == prev.index.next() && position.term >= prev.term;
        ensure!("log_matching", node, follows, "n{node} writes {position} after {prev}");
        if let Some(known) = self.get(position) {
            return self.check_same_entry(node, entry, prev, known);
        }
        let sum_bytes = self.bytes_through(prev).saturating_add(u64::from(size_bytes));
        self.insert(position, EntryRecord { kind, content, prev, sum_bytes });
        if let Some(configuration) = configuration {
            self.configurations.insert(position, configuration.clone());
        }
        Ok(())
    }

    /// Checks that an entry on a disk of `node`, after `prev`, was written by a member.
    pub(super) fn check_was_written(&self, node: NodeId, entry: &StoredEntry<'_>, prev: LogPosition) -> Verdict {
        let Some(known) = self.get(entry.position) else {
            ensure!("log_matching", node, false, "the disk of n{node} holds {entry:?}, which no member has written");
            return Ok(());
        };
        self.check_same_entry(node, entry, prev, known)
    }

    /// Forgets all entries outside the log that ends with `last`. Returns the entries of that log, or `None` if one of
    /// them was never written by a member.
    pub(super) fn retain_log_ending_at(&mut self, last: LogPosition) -> Option<BTreeSet<LogPosition>> {
        let mut kept = BTreeMap::new();
        let mut at = last;
        while at != LogPosition::ZERO {
            let known = *self.get(at)?;
            kept.insert(at, known);
            at = known.prev;
        }
        self.first.clear();
        self.others.clear();
        self.configurations.retain(|at, _| kept.contains_key(at));
        kept.iter().for_each(|(position, known)| self.insert(*position, *known));
        Some(kept.into_keys().collect())
    }

    fn check_same_entry(
        &self,
        node: NodeId,
        entry: &StoredEntry<'_>,
        prev: LogPosition,
        known: &EntryRecord,
    ) -> Verdict {
        let StoredEntry { position, kind, content, configuration } = *entry;
        let is_same = known.kind == kind
            && known.content == content
            && (kind != PayloadKind::Configuration || self.configurations.get(&position) == configuration);
        ensure!("log_matching", node, is_same, "n{node} has {entry:?}, but another log has {known:?} there");
        let is_same_log = known.prev == prev;
        ensure!(
            "log_matching",
            node,
            is_same_log,
            "{position} follows {} in one log, but {prev} in that of n{node}",
            known.prev
        );
        Ok(())
    }

    fn insert(&mut self, position: LogPosition, known: EntryRecord) {
        let Some(place) = slot_of_index(position.index) else { return };
        if self.first.len() <= place {
            self.first.resize(place + 1, None);
        }
        match &mut self.first[place] {
            free @ None => *free = Some((position, known)),
            Some(_) => {
                self.others.insert(position, known);
            }
        }
    }
}
