//! The disk of a server: which writes can be read, and which would survive a crash.

use std::sync::Arc;

use raft_actor_core::{
    Configuration, DirectoryId, Entries, Entry, HardState, Log, LogIndex, LogPosition, LogSnapshotRelation, LogWrite,
    WriteSeq,
};

use crate::kv_machine::Snapshot;

/// The content of a disk: term, vote and log.
#[derive(Debug, Clone, Default)]
pub(crate) struct DiskImage {
    pub(crate) hard_state: HardState,
    /// The last entry that was compacted.
    pub(crate) base: LogPosition,
    /// All entries after `base`.
    pub(crate) entries: Vec<Entry>,
}

#[derive(Debug, Clone)]
struct PendingWrite {
    seq: WriteSeq,
    hard_state: Option<HardState>,
    log: Option<LogWrite>,
}

#[derive(Debug, Clone)]
pub(crate) struct Disk {
    /// The id of this disk. If the server loses the disk, the next one has another id.
    pub(crate) directory: DirectoryId,
    /// How long a sync takes, if that differs from the settings.
    pub(crate) delay_us: Option<u64>,
    /// The newest durable snapshot.
    pub(crate) snapshot: Option<Arc<Snapshot>>,
    durable: DiskImage,
    written: DiskImage,
    /// Writes that are not durable yet, oldest first.
    pending: Vec<PendingWrite>,
    /// The current sync: when it ends, and how many pending writes it covers.
    sync: Option<(u64, usize)>,
}

impl DiskImage {
    /// Returns the entries after `after` up to and including `through`.
    pub(crate) fn range(&self, after: LogIndex, through: LogIndex) -> &[Entry] {
        let end = self.offset_of(through).min(self.entries.len());
        &self.entries[self.offset_of(after).min(end)..end]
    }

    /// Returns the number of entries from the start of the log through `index`, assuming that the log reaches that far.
    fn offset_of(&self, index: LogIndex) -> usize {
        usize::try_from(index.since(self.base.index)).unwrap_or(usize::MAX)
    }

    fn apply(&mut self, write: &PendingWrite) {
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
        match &write.log {
            None => {}
            Some(LogWrite::Append(entries)) => self.entries.extend(entries.iter()),
            Some(LogWrite::Replace(entries)) => {
                let kept = entries.first_index().map_or(self.entries.len(), |first| self.offset_of(first.prev()));
                self.entries.truncate(kept);
                self.entries.extend(entries.iter());
            }
            Some(LogWrite::Reset { to }) => {
                self.base = *to;
                self.entries = Vec::new();
            }
            Some(LogWrite::Compact { through }) => {
                let compacted = self.offset_of(*through).min(self.entries.len());
                self.base = self.entries.drain(..compacted).next_back().map_or(self.base, |entry| entry.position);
            }
        }
    }
}

impl Disk {
    /// Returns a disk with this content, all of it durable.
    pub(crate) fn with(directory: DirectoryId, image: DiskImage) -> Self {
        let durable = image.clone();
        let written = image;
        Self { directory, delay_us: None, snapshot: None, durable, written, pending: Vec::new(), sync: None }
    }

    /// Returns what was written, durable or not. Reads see this.
    pub(crate) fn written(&self) -> &DiskImage {
        &self.written
    }

    /// Returns the content of the disk that would survive a crash now.
    pub(crate) fn durable(&self) -> &DiskImage {
        &self.durable
    }

    /// Reads the entries after `after` up to and including `through`.
    pub(crate) fn read(&self, after: LogIndex, through: LogIndex) -> Entries {
        self.written.range(after, through).iter().cloned().collect()
    }

    /// Writes a change. It can be read at once, but is durable only after a sync that covers it.
    pub(crate) fn write(&mut self, seq: WriteSeq, hard_state: Option<HardState>, log: Option<LogWrite>) {
        let write = PendingWrite { seq, hard_state, log };
        self.written.apply(&write);
        self.pending.push(write);
    }

    /// Starts a sync of all pending writes, unless a sync is running.
    pub(crate) fn begin_sync(&mut self, now_us: u64, usual_us: u64) {
        if self.sync.is_none() && !self.pending.is_empty() {
            self.sync = Some((now_us.saturating_add(self.delay_us.unwrap_or(usual_us)), self.pending.len()));
        }
    }

    /// Returns when the current sync ends.
    pub(crate) fn due_us(&self) -> Option<u64> {
        self.sync.map(|(ends_us, _)| ends_us)
    }

    /// Ends the current sync. Returns the last write that it made durable.
    pub(crate) fn end_sync(&mut self) -> Option<WriteSeq> {
        let (_, count) = self.sync.take()?;
        let mut last = None;
        for write in self.pending.drain(..count) {
            self.durable.apply(&write);
            last = Some(write.seq);
        }
        last
    }

    /// Loses all writes that are not durable.
    pub(crate) fn crash(&mut self) {
        self.pending.clear();
        self.sync = None;
        self.written = self.durable.clone();
    }

    /// Opens the disk for a server that starts. `first` is the configuration before the first entry. If the server
    /// crashed between storing a snapshot and resetting its log, resets the log now.
    pub(crate) fn open(&mut self, first: &Configuration) -> Log {
        let log = log_metadata(&self.durable, first);
        match LogSnapshotRelation::of(&log, self.snapshot.as_ref().map(|snapshot| &snapshot.meta)) {
            LogSnapshotRelation::Continues | LogSnapshotRelation::BeginsAboveSnapshot => log,
            LogSnapshotRelation::LacksSnapshot { reset_to } => {
                self.durable.base = reset_to;
                self.durable.entries = Vec::new();
                self.written = self.durable.clone();
                log_metadata(&self.durable, first)
            }
        }
    }
}

fn log_metadata(image: &DiskImage, first: &Configuration) -> Log {
    // After a compaction, the log no longer holds the configuration. The snapshot does.
    let first = if image.base == LogPosition::ZERO { first.clone() } else { Configuration::default() };
    let mut log = Log::new(image.base, first);
    image.entries.iter().for_each(|entry| log.push(entry));
    log
}

#[cfg(test)]
mod tests {
    use raft_actor_core::{Payload, Term};

    use super::*;

    fn entries(first: u64, terms: &[u64]) -> Entries {
        let entry = |(index, term): (u64, &u64)| Entry {
            position: LogPosition::new(Term::new(*term), LogIndex::new(index)),
            payload: Payload::Noop,
        };
        (first..).zip(terms).map(entry).collect()
    }

    fn terms(image: &DiskImage) -> Vec<u64> {
        image.entries.iter().map(|entry| entry.position.term.get()).collect()
    }

    #[test]
    fn crash_loses_unsynced_writes() {
        let mut disk = Disk::with(DirectoryId(1), DiskImage::default());
        disk.write(WriteSeq::new(1), None, Some(LogWrite::Append(entries(1, &[1, 1]))));
        disk.begin_sync(0, 10);
        disk.write(WriteSeq::new(2), None, Some(LogWrite::Replace(entries(2, &[2, 2]))));
        disk.begin_sync(5, 10);
        assert_eq!((disk.due_us(), terms(disk.written())), (Some(10), vec![1, 2, 2]));
        assert_eq!(disk.end_sync(), Some(WriteSeq::new(1)));
        assert_eq!(terms(disk.durable()), [1, 1]);
        disk.crash();
        assert_eq!((disk.due_us(), terms(disk.written())), (None, vec![1, 1]));
    }

    #[test]
    fn compact_drops_entries_and_keeps_indexes() {
        let mut disk = Disk::with(DirectoryId(1), DiskImage::default());
        disk.write(WriteSeq::new(1), None, Some(LogWrite::Append(entries(1, &[1, 1, 2, 3]))));
        disk.write(WriteSeq::new(2), None, Some(LogWrite::Compact { through: LogIndex::new(2) }));
        assert_eq!(disk.written().base, LogPosition::new(Term::new(1), LogIndex::new(2)));
        assert_eq!(disk.read(LogIndex::new(2), LogIndex::new(3)).len(), 1);
        assert_eq!(disk.read(LogIndex::new(3), LogIndex::new(9)).first_index(), Some(LogIndex::new(4)));
        assert!(disk.read(LogIndex::new(4), LogIndex::new(9)).is_empty());
    }
}
