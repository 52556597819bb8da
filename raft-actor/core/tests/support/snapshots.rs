//! Simulated snapshots, which are always complete or missing, and logs whose compacted entries are in a snapshot.

use std::sync::Arc;

use raft_actor_core::{Configuration, Entry, LogIndex, LogPosition, LogSnapshotRelation, Payload, SnapshotMeta};

use super::disk::{DiskImage, position_in};

/// A snapshot of a simulated state machine, whose state is the list of entries that it has applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// Term and index of the snapshot's last entry, and the configuration at that entry.
    pub meta: SnapshotMeta,
    /// All entries that the snapshot covers.
    pub entries: Arc<Vec<Entry>>,
}

impl Snapshot {
    /// Returns a snapshot of a state machine that has applied these entries. `first` is the configuration before the
    /// first of them.
    pub fn of(entries: &[Entry], first: &Configuration) -> Self {
        let configurations = entries.iter().rev().filter_map(|entry| match &entry.payload {
            Payload::Configuration(configuration) => Some((entry.position, &**configuration)),
            Payload::Noop | Payload::Command(_) => None,
        });
        let (configured_at, configuration) = configurations.into_iter().next().unwrap_or((LogPosition::ZERO, first));
        let position = entries.last().map_or(LogPosition::ZERO, |entry| entry.position);
        let meta = SnapshotMeta { position, configuration: configuration.clone(), configured_at };
        Self { meta, entries: Arc::new(entries.to_vec()) }
    }
}

/// The complete log of a member from the first entry on, even if its beginning was compacted.
#[derive(Debug, Clone, Copy)]
pub struct LogWithCompactedEntries<'a> {
    /// The compacted entries, taken from the snapshot that covers them.
    covered: &'a [Entry],
    entries: &'a [Entry],
}

impl<'a> LogWithCompactedEntries<'a> {
    /// Returns the entries that a member would have if it started from this disk and snapshot.
    pub fn of(image: &'a DiskImage, snapshot: Option<&'a Snapshot>) -> Self {
        let all = snapshot.map_or(&[][..], |snapshot| &snapshot.entries[..]);
        let position = snapshot.map_or(LogPosition::ZERO, |snapshot| snapshot.meta.position);
        if image.contains(position) {
            Self::from_image(image, snapshot)
        } else {
            // The log lacks the snapshot's last entry, so it is reset before the member starts.
            Self { covered: all, entries: &[] }
        }
    }

    /// Returns the complete log: the compacted entries come from the snapshot, all others from `image`.
    pub fn from_image(image: &'a DiskImage, snapshot: Option<&'a Snapshot>) -> Self {
        let all = snapshot.map_or(&[][..], |snapshot| &snapshot.entries[..]);
        let base = usize::try_from(image.base.index.get()).expect("a test log is short");
        Self { covered: &all[..base], entries: &image.entries }
    }

    /// Returns the position of the entry at this index, or [`LogPosition::ZERO`] before the first one.
    pub fn position_at(&self, at: LogIndex) -> Option<LogPosition> {
        position_in(self.covered, LogPosition::ZERO, at).or_else(|| position_in(self.entries, self.base(), at))
    }

    fn base(&self) -> LogPosition {
        self.covered.last().map_or(LogPosition::ZERO, |entry| entry.position)
    }

    /// Returns whether the log holds the entry with this index and term.
    pub fn contains(&self, position: LogPosition) -> bool {
        self.position_at(position.index) == Some(position)
    }

    /// Returns the position of the last entry.
    pub fn last(&self) -> LogPosition {
        self.entries.last().map_or(self.base(), |entry| entry.position)
    }

    pub fn iter(self) -> impl DoubleEndedIterator<Item = &'a Entry> {
        self.covered.iter().chain(self.entries)
    }

    /// Returns the entries `after+1 ..= through`, as far as they exist.
    pub fn range(&self, after: LogIndex, through: LogIndex) -> Vec<Entry> {
        let skipped = usize::try_from(after.get()).expect("a test log is short");
        let count = usize::try_from(through.since(after)).expect("a test log is short");
        self.iter().skip(skipped).take(count).cloned().collect()
    }
}

/// The snapshots of a member. Each one is complete and durable, or missing.
#[derive(Debug, Default)]
pub struct SnapshotStore {
    /// The newest durable snapshot.
    pub newest: Option<Snapshot>,
    /// A snapshot of the member's own state machine that is not stored yet.
    pub saving: Option<Snapshot>,
    /// A received snapshot of the leader that will be installed.
    pub adopting: Option<Snapshot>,
    /// While set, snapshots are neither stored nor installed until the test says so.
    pub held: bool,
}

impl SnapshotStore {
    /// Returns the last entry that the newest snapshot covers.
    pub fn covered(&self) -> LogPosition {
        self.newest.as_ref().map_or(LogPosition::ZERO, |snapshot| snapshot.meta.position)
    }

    /// Makes a snapshot durable, unless there is a newer one.
    pub fn store(&mut self, snapshot: Snapshot) {
        if snapshot.meta.position.index > self.covered().index {
            self.newest = Some(snapshot);
        }
    }

    /// Drops the snapshots that are not durable.
    pub fn crash(&mut self) {
        self.saving = None;
        self.adopting = None;
    }

    /// Returns the position to which the log must be reset before the member starts, if the last run ended before the
    /// reset was durable.
    ///
    /// # Panics
    /// If the log begins after the end of the snapshot, because the entries between them are lost then.
    pub fn pending_reset_position(&self, log: &raft_actor_core::Log) -> Option<LogPosition> {
        match LogSnapshotRelation::of(log, self.newest.as_ref().map(|snapshot| &snapshot.meta)) {
            LogSnapshotRelation::Continues => None,
            LogSnapshotRelation::LacksSnapshot { reset_to } => Some(reset_to),
            LogSnapshotRelation::BeginsAboveSnapshot => {
                panic!("the log begins after {}, but the snapshot ends at {}", log.base(), self.covered())
            }
        }
    }
}
