//! A model of a log storage. It tracks all writes, and which of them would survive a crash.

use std::collections::VecDeque;

use raft_actor_core::{
    Configuration, DamageId, Entries, Entry, HardState, Log, LogIndex, LogPosition, LogWrite, WriteSeq,
};

/// The content of a storage at one moment.
#[derive(Debug, Clone, Default)]
pub struct DiskImage {
    /// The stored term and vote, and whether the log is marked as damaged.
    pub hard_state: HardState,
    /// The last entry that was compacted.
    pub base: LogPosition,
    /// All entries after the last compacted one.
    pub entries: Vec<Entry>,
}

#[derive(Debug, Clone)]
struct PendingWrite {
    seq: WriteSeq,
    hard_state: Option<HardState>,
    log: Option<LogWrite>,
}

/// A storage whose writes become durable when the test says so.
#[derive(Debug, Default)]
pub struct Disk {
    durable: DiskImage,
    written: DiskImage,
    pending: VecDeque<PendingWrite>,
    /// The durable content before entries were last replaced.
    before_replacement: Option<DiskImage>,
    /// The durable content before the storage was damaged, until the member is repaired.
    before_damage: Option<DiskImage>,
    /// How often this disk was damaged.
    damages: u64,
    /// While set, writes stay pending until the test calls [`Disk::sync`].
    pub held: bool,
}

/// Returns the position of the entry at index `at`. The log consists of `entries`, which follow the compacted entry at
/// `base`.
pub(super) fn position_in(entries: &[Entry], base: LogPosition, at: LogIndex) -> Option<LogPosition> {
    if at <= base.index {
        return (at == base.index).then_some(base);
    }
    usize::try_from(at.prev().since(base.index)).ok().and_then(|offset| entries.get(offset)).map(|entry| entry.position)
}

impl DiskImage {
    /// Returns the position of the entry at this index, which may be the last compacted one.
    pub fn position_at(&self, at: LogIndex) -> Option<LogPosition> {
        position_in(&self.entries, self.base, at)
    }

    /// Returns whether the log holds the entry with this index and term.
    pub fn contains(&self, position: LogPosition) -> bool {
        self.position_at(position.index) == Some(position)
    }

    /// Returns the position of the last entry.
    pub fn last(&self) -> LogPosition {
        self.entries.last().map_or(self.base, |entry| entry.position)
    }

    /// Returns the entries `after+1 ..= through`, as far as they exist.
    pub fn range(&self, after: LogIndex, through: LogIndex) -> Vec<Entry> {
        let inside = |entry: &&Entry| entry.position.index > after && entry.position.index <= through;
        self.entries.iter().filter(inside).cloned().collect()
    }

    fn add(&mut self, entries: &Entries) {
        for entry in entries.iter() {
            let last = self.last();
            assert_eq!(entry.position.index, last.index.next(), "a write left a gap in the log");
            assert!(entry.position.term >= last.term, "a written term decreases: {} after {last}", entry.position);
            self.entries.push(entry.clone());
        }
    }

    fn apply(&mut self, write: &PendingWrite) {
        if let Some(new) = write.hard_state {
            let old = self.hard_state;
            assert!(new.term >= old.term, "the durable term decreases from {} to {}", old.term, new.term);
            let same_term = new.term == old.term;
            assert!(!same_term || old.vote.is_none() || old.vote == new.vote, "a vote changes: {old:?} to {new:?}");
            self.hard_state = new;
        }
        match &write.log {
            None => {}
            Some(LogWrite::Append(entries)) => {
                assert!(!entries.is_empty(), "an empty append was ordered");
                self.add(entries);
            }
            Some(LogWrite::Replace(entries)) => {
                let from = entries.first_index().expect("a replacement is never empty");
                assert!(
                    from > self.base.index,
                    "a replacement from {from} begins in the entries compacted through {}",
                    self.base
                );
                let keep = usize::try_from(from.prev().since(self.base.index)).expect("a test log is short");
                assert!(keep <= self.entries.len(), "a replacement from {from} leaves a gap");
                self.entries.truncate(keep);
                self.add(entries);
            }
            Some(LogWrite::Reset { to }) => {
                self.base = *to;
                self.entries = Vec::new();
            }
            Some(LogWrite::Compact { through }) => {
                let base = self.position_at(*through).expect("the log holds the entries that are compacted");
                assert!(base.index > self.base.index, "{through} is already compacted");
                self.entries.retain(|entry| entry.position.index > *through);
                self.base = base;
            }
        }
    }
}

impl Disk {
    /// Returns a disk on which this content is durable.
    pub fn with(image: DiskImage) -> Self {
        Self { durable: image.clone(), written: image, ..Self::default() }
    }

    /// Returns the content that would survive a crash now.
    pub fn durable(&self) -> &DiskImage {
        &self.durable
    }

    /// Returns the written content, durable or not. Reads see this.
    pub fn written(&self) -> &DiskImage {
        &self.written
    }

    /// Returns whether an entry on this disk counts towards a majority. It does if it is durable. On a damaged disk it
    /// does only if it was durable before the damage, of which the leader may not have heard yet. Entries that a
    /// damaged log has recovered do not count.
    pub fn counts_for_majority(&self, position: LogPosition) -> bool {
        match (&self.before_damage, self.durable.hard_state.damage) {
            (Some(before), Some(_)) => before.contains(position),
            (None, Some(_)) => false,
            (_, None) => self.durable.contains(position),
        }
    }

    /// Returns the last entry that the log held before the disk was damaged, or [`LogPosition::ZERO`] if it is not
    /// damaged.
    pub fn last_before_damage(&self) -> LogPosition {
        self.before_damage.as_ref().map_or(LogPosition::ZERO, DiskImage::last)
    }

    /// Returns the number of pending writes.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Accepts a write, which can be read at once.
    pub fn write(&mut self, seq: WriteSeq, hard_state: Option<HardState>, log: Option<LogWrite>) {
        if let Some(last) = self.pending.back() {
            assert!(seq > last.seq, "write {seq} was ordered after {}", last.seq);
        }
        let write = PendingWrite { seq, hard_state, log };
        self.written.apply(&write);
        self.pending.push_back(write);
    }

    /// Makes the oldest `count` pending writes durable. Returns the last of them, which the test must confirm.
    pub fn sync(&mut self, count: usize) -> Option<WriteSeq> {
        let mut last = None;
        for write in self.pending.drain(..count.min(self.pending.len())) {
            if let Some(LogWrite::Replace(_)) = write.log {
                self.before_replacement = Some(self.durable.clone());
            }
            self.durable.apply(&write);
            last = Some(write.seq);
        }
        self.before_damage.take_if(|_| self.durable.hard_state.damage.is_none());
        last
    }

    /// Leaves the disk as after a crash during a write: `count` complete writes are durable but unconfirmed. The next
    /// write is durable only in part: its term and vote, and at most `entries` of its entries. The caller must then
    /// crash the member.
    pub fn tear_write(&mut self, count: usize, entries: usize) {
        self.sync(count);
        let Some(PendingWrite { seq, hard_state, log }) = self.pending.pop_front() else { return };
        let cut = |all: Entries| all.iter().take(entries).collect::<Entries>();
        let log = match log {
            Some(LogWrite::Append(all)) => Some(LogWrite::Append(cut(all))),
            Some(LogWrite::Replace(all)) => Some(LogWrite::Replace(cut(all))),
            other @ (None | Some(LogWrite::Reset { .. } | LogWrite::Compact { .. })) => other,
        };
        let is_empty = matches!(&log, Some(LogWrite::Append(cut) | LogWrite::Replace(cut)) if cut.is_empty());
        self.durable.apply(&PendingWrite { seq, hard_state, log: log.filter(|_| !is_empty) });
    }

    /// Repeats a reset of the log that was not durable when the last run ended.
    pub fn reset(&mut self, to: LogPosition) {
        self.durable.base = to;
        self.durable.entries = Vec::new();
        self.written = self.durable.clone();
    }

    /// Damages the disk: durable entries after `through` are lost. The storage keeps the intact ones and marks the log
    /// as damaged.
    pub fn damage(&mut self, through: LogIndex) {
        self.damages += 1;
        self.before_damage.get_or_insert_with(|| self.durable.clone());
        self.durable.entries.retain(|entry| entry.position.index <= through);
        self.durable.hard_state.damage = Some(DamageId(self.damages));
        self.crash();
    }

    /// Damages the disk: it loses the last write that replaced entries, and all later ones. So the log holds the
    /// replaced entries again.
    pub fn lose_last_overwrite(&mut self) {
        let DiskImage { base, entries, .. } = self.before_replacement.take().expect("entries were replaced");
        self.durable.base = base;
        self.durable.entries = entries;
        self.damage(LogIndex::new(u64::MAX));
    }

    /// Drops all writes that are not durable.
    pub fn crash(&mut self) {
        self.pending.clear();
        self.written = self.durable.clone();
    }

    /// Returns the durable log as a member reads it at its start. `first` is the configuration before the first entry.
    pub fn log(&self, first: &Configuration) -> Log {
        // If the beginning was compacted, the configuration comes from the snapshot.
        let is_whole = self.durable.base == LogPosition::ZERO;
        let first = if is_whole { first.clone() } else { Configuration::default() };
        let mut log = Log::new(self.durable.base, first);
        for entry in &self.durable.entries {
            log.push(entry);
        }
        log
    }
}
