//! A log in memory that is lost when it is dropped.
//!
//! It keeps the entries in the shared pieces in which they arrive. So a write costs a reference count per piece and no
//! work per entry, and this log, the leader's log and messages in flight share the same memory. Use it for tests,
//! demonstrations, and groups whose state may be lost. To the cluster, a restart looks like a wiped disk.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor_core::{
    Configuration, Entries, GroupId, HardState, Log, LogIndex, LogPosition, LogWrite, SameTermRun, prefetch,
};

use super::{GroupWrite, LogError, LogReader, LogStorage, RecoveredGroup};

/// A [`LogStorage`] in memory. It is volatile, so [`sync`](LogStorage::sync) does nothing.
#[derive(Debug, Default)]
pub struct MemoryLog {
    shared: Arc<MemoryLogState>,
}

/// Every write looks up its group. The order of the map is never used.
type GroupLogs = rustc_hash::FxHashMap<GroupId, GroupLog>;

/// The data that the log shares with its readers.
#[derive(Debug, Default)]
struct MemoryLogState {
    groups: Mutex<GroupLogs>,
}

impl MemoryLogState {
    /// Locks the groups, even if the mutex is poisoned. A panic cannot leave a group inconsistent, because changes are
    /// made by single assignments that follow all assertions.
    fn lock(&self) -> MutexGuard<'_, GroupLogs> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl MemoryLog {
    /// Creates an empty log.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }
}

impl LogStorage for MemoryLog {
    fn groups(&self) -> Vec<GroupId> {
        let mut groups: Vec<_> = self.shared.lock().keys().copied().collect();
        groups.sort_unstable();
        groups
    }

    fn recover(&mut self, group: GroupId) -> Result<RecoveredGroup, LogError> {
        Ok(self.shared.lock().get(&group).unwrap_or(&GroupLog::default()).recover())
    }

    fn write(&mut self, writes: &[GroupWrite]) -> Result<(), LogError> {
        // Freeing thousands of entries takes a while. Do it after unlocking, so that readers need not wait.
        let mut dropped = Vec::new();
        let mut groups = self.shared.lock();
        for write in writes {
            let group = groups.entry(write.group).or_default();
            if let Some(hard_state) = write.hard_state {
                group.hard_state = hard_state;
            }
            if let Some(change) = &write.log {
                group.apply_write(change, &mut dropped);
            }
        }
        drop(groups);
        drop(dropped);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), LogError> {
        Ok(())
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::clone(&self.shared) as Arc<dyn LogReader>
    }

    fn prefetch(&self, groups: &[GroupId]) {
        // The lookups do not depend on each other, so their cache misses overlap.
        let logs = self.shared.lock();
        for log in groups.iter().filter_map(|group| logs.get(group)) {
            prefetch::line(&log.last);
            prefetch::back(&log.pieces);
        }
    }

    fn is_volatile(&self) -> bool {
        true
    }
}

impl LogReader for MemoryLogState {
    fn read(&self, group: GroupId, from: LogIndex, through: LogIndex, bytes_max: u64) -> Result<Entries, LogError> {
        let found = self.lock().get(&group).map(|group| group.range(from, through)).unwrap_or_default();
        // Measure the entries only if there is a size limit, and after unlocking, because it takes a while.
        Ok(if bytes_max == u64::MAX { found } else { prefix_within_bytes(found, bytes_max) })
    }
}

/// Returns the first entries that fit into `bytes_max`, but at least one.
fn prefix_within_bytes(mut entries: Entries, bytes_max: u64) -> Entries {
    let mut bytes = 0_u64;
    let mut last_that_fits: Option<LogIndex> = None;
    for entry in entries.iter() {
        bytes = bytes.saturating_add(u64::from(entry.size_bytes()));
        if bytes > bytes_max && last_that_fits.is_some() {
            break;
        }
        last_that_fits = Some(entry.position.index);
    }
    if let Some(through) = last_that_fits {
        entries.truncate_after(through);
    }
    entries
}

/// The log of one group.
#[derive(Debug, Default)]
struct GroupLog {
    hard_state: HardState,
    /// The last entry that was compacted or replaced by a snapshot. The log continues after it.
    base: LogPosition,
    /// The configuration in force at `base`. Empty if only the snapshot contains it.
    base_configuration: Box<Configuration>,
    /// The entries after `base`, in pieces that are never empty.
    pieces: VecDeque<Entries>,
    /// The index of the last entry, or of `base`. With it, an append need not read the last piece.
    last: LogIndex,
}

impl GroupLog {
    fn apply_write(&mut self, change: &LogWrite, dropped: &mut Vec<Entries>) {
        match change {
            LogWrite::Append(entries) => self.append(entries),
            LogWrite::Replace(entries) => {
                let first = entries.first_index().expect("a replacement is never empty");
                assert!(first > self.base.index, "cannot replace {first}: the log begins after {}", self.base);
                self.truncate_after(first.prev(), dropped);
                self.append(entries);
            }
            LogWrite::Reset { to } => {
                dropped.extend(self.pieces.drain(..));
                self.base = *to;
                self.last = to.index;
                // Only the snapshot that replaces these entries contains the configuration.
                *self.base_configuration = Configuration::default();
            }
            LogWrite::Compact { through } => self.compact(*through, dropped),
        }
    }

    fn append(&mut self, entries: &Entries) {
        let first = entries.first_index().expect("an append is never empty");
        assert_eq!(first, self.last.next(), "entries must follow on from {}", self.last);
        self.pieces.push_back(entries.clone());
        self.last = self.last.plus(entries.len() as u64);
    }

    fn truncate_after(&mut self, through: LogIndex, dropped: &mut Vec<Entries>) {
        self.last = self.last.min(through);
        while let Some(piece) = self.pieces.back_mut() {
            if first_index(piece) <= through {
                piece.truncate_after(through);
                return;
            }
            dropped.extend(self.pieces.pop_back());
        }
    }

    fn compact(&mut self, through: LogIndex, dropped: &mut Vec<Entries>) {
        assert!(through <= self.last, "cannot compact through {through}: the log ends at {}", self.last);
        while let Some(piece) = self.pieces.front_mut() {
            if first_index(piece) > through {
                return;
            }
            let gone = piece.range(LogIndex::ZERO, through);
            self.base = gone.last_position().expect("its first index is at or below the compacted one");
            for run in gone.runs() {
                if let SameTermRun::Configuration(_, configuration) = run {
                    *self.base_configuration = configuration.clone();
                }
            }
            dropped.push(gone);
            if piece.last_position() == Some(self.base) {
                self.pieces.pop_front();
            } else {
                *piece = piece.range(through.next(), LogIndex::new(u64::MAX));
            }
        }
    }

    /// Returns the entries from `from` to `through`. Returns fewer if the log ends before, and none if it does not hold
    /// the entry at `from`.
    fn range(&self, from: LogIndex, through: LogIndex) -> Entries {
        let mut found = Entries::new();
        if from <= self.base.index {
            return found;
        }
        // The last piece that begins at or before `from` holds that entry.
        let start = self.pieces.partition_point(|piece| first_index(piece) <= from).saturating_sub(1);
        for piece in self.pieces.range(start..) {
            if first_index(piece) > through {
                break;
            }
            found.append(piece.range(from, through));
        }
        found
    }

    fn recover(&self) -> RecoveredGroup {
        let mut log = Log::new(self.base, (*self.base_configuration).clone());
        for entry in self.pieces.iter().flat_map(Entries::iter) {
            log.push(&entry);
        }
        RecoveredGroup { hard_state: self.hard_state, log }
    }
}

fn first_index(piece: &Entries) -> LogIndex {
    piece.first_index().expect("the log keeps no empty pieces")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_storage::contract;

    #[test]
    fn memory_log_keeps_the_contract() {
        contract::check(|_| MemoryLog::new());
    }

    #[test]
    fn write_shares_its_entries_instead_of_copying_them() {
        let mut log = MemoryLog::new();
        let entries = contract::commands(1, 1..=4);
        let group = GroupId::from(1);
        let append = LogWrite::Append(entries.clone());
        log.write(&[GroupWrite { group, hard_state: None, log: Some(append) }]).unwrap();
        let read = log.reader().read(group, LogIndex::new(2), LogIndex::new(3), u64::MAX).unwrap();
        let places = |entries: &Entries| -> Vec<*const u8> {
            let place = |entry: raft_actor_core::Entry| match entry.payload {
                raft_actor_core::Payload::Command(command) => command.as_ptr(),
                other => panic!("{other:?} is no command"),
            };
            entries.iter().map(place).collect()
        };
        assert_eq!(places(&entries)[1..3], places(&read));
    }

    #[test]
    fn new_memory_log_counts_as_wiped_disk() {
        let group = GroupId::from(1);
        let mut log = MemoryLog::new();
        let append = LogWrite::Append(contract::commands(1, 1..=4));
        log.write(&[GroupWrite { group, hard_state: None, log: Some(append) }]).unwrap();
        drop(log);
        assert_eq!(MemoryLog::new().groups(), []);
    }
}
