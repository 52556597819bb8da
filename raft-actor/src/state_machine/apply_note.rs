//! Notes which entry a member is about to apply, so that the next start can name an entry that has ended or blocked the process.
//!
//! An abort, a stack overflow and an endless loop leave no chance to record anything afterwards. So a member overwrites a small file before
//! the entry, without an fsync: the operating system keeps it when the process ends. A note proves that its entries were committed, and
//! that the member has applied at least so many. It never proves that the member has not gone further.
//!
//! A note costs a system call, so the members of a host share [a budget](HostBudget::spend_on_notes), and write few notes under a heavy
//! load. The next start then notes every entry of its log that follows the last note.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, BufMut};
use raft_actor_core::{DirectoryId, GroupId, LogIndex, LogPosition, NodeId, Term, Time};

use super::HostBudget;
use super::snapshots::{APPLY_NOTE_FILE, SnapshotStore};
use crate::log_storage::disk::{Disk, DiskFile};

const MAGIC: &[u8; 8] = b"raft-an\n";
/// The magic bytes, five numbers and a CRC. One write replaces the whole file.
const FILE_BYTES: usize = 8 + 5 * 8 + 4;

/// What a member has noted last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ApplyNote {
    /// The highest entry that the member has applied in any run.
    pub(crate) applied: LogIndex,
    /// The last entry that its latest run has applied.
    pub(crate) reached: LogIndex,
    /// An entry that it has begun to apply, and has not finished since.
    pub(crate) unfinished: Option<LogPosition>,
}

impl ApplyNote {
    /// Reads the note from the directory of a group's snapshots. One that is damaged or of another data directory counts as none.
    pub(crate) fn read(disk: &dyn Disk, snapshots: &Path, directory: DirectoryId) -> Option<Self> {
        Self::read_from(&*disk.open_to_read(&snapshots.join(APPLY_NOTE_FILE)).ok()?, directory)
    }

    fn read_from(file: &dyn DiskFile, directory: DirectoryId) -> Option<Self> {
        let mut bytes = [0; FILE_BYTES];
        file.read_at(&mut bytes, 0).ok()?;
        let mut rest = &bytes[MAGIC.len() + 8..];
        let [applied, reached, term, index] = [(); 4].map(|()| rest.get_u64_le());
        let unfinished = (index > 0).then(|| LogPosition::new(Term::new(term), LogIndex::new(index)));
        let note = Self { applied: LogIndex::new(applied), reached: LogIndex::new(reached), unfinished };
        (note.encode(directory) == bytes).then_some(note)
    }

    pub(crate) fn encode(&self, directory: DirectoryId) -> [u8; FILE_BYTES] {
        let (mut bytes, LogPosition { term, index }) = ([0; FILE_BYTES], self.unfinished.unwrap_or(LogPosition::ZERO));
        let (content, crc) = bytes.split_at_mut(FILE_BYTES - 4);
        let mut rest = &mut *content;
        rest.put_slice(MAGIC);
        for number in [directory.0, self.applied.get(), self.reached.get(), term.get(), index.get()] {
            rest.put_u64_le(number);
        }
        crc.copy_from_slice(&crc32fast::hash(content).to_le_bytes());
        bytes
    }
}

/// Writes the notes of a running member. A note that cannot be written is left out, because no safety depends on it.
pub(crate) struct NoteWriter {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    directory: DirectoryId,
    note: ApplyNote,
    /// Each entry after the first of these and through the second gets a note, whatever the budget.
    suspects: (LogIndex, LogIndex),
    /// `None` if only the suspects get notes.
    budget: Option<Arc<HostBudget>>,
}

/// The notes of one batch of entries.
pub(super) struct BatchNotes {
    file: Box<dyn DiskFile>,
    /// Whether each entry gets a note, and not only the end of the batch.
    pub(super) has_each_entry: bool,
}

impl NoteWriter {
    /// Begins a run whose log ends at `log_end`. Returns `None` if the disk keeps no notes.
    pub(crate) fn open(
        (disk, snapshots): (Arc<dyn Disk>, PathBuf),
        directory: DirectoryId,
        log_end: LogIndex,
    ) -> Option<Box<Self>> {
        let path = snapshots.join(APPLY_NOTE_FILE);
        let note = match disk.open_without_waiting(&path) {
            Ok(file) => ApplyNote::read_from(&*file, directory).unwrap_or_default(),
            Err(error) if error.kind() == ErrorKind::Unsupported => return None,
            Err(_) => ApplyNote::default(),
        };
        Some(Box::new(Self { disk, path, directory, note, suspects: (note.reached, log_end), budget: None }))
    }

    /// Names the entry that the last run has not finished, unless the state that was `loaded` has it.
    pub(crate) fn begin_run(
        &mut self,
        (node, group): (NodeId, GroupId),
        loaded: LogIndex,
        budget: Option<Arc<HostBudget>>,
    ) {
        self.budget = budget;
        self.note.unfinished.take_if(|entry| entry.index <= loaded);
        if let Some(LogPosition { index, .. }) = self.note.unfinished {
            tracing::warn!(%node, %group, %index,
                "the last run of this node has not finished entry {index}. That is normal after a kill. If apply fails, aborts or hangs \
                there at every start, correct the build, or drop the entry: raftctl recover --fatal-entry");
        }
    }

    /// Returns the notes for a batch with the entries after `applied` and through `last`, if it gets any.
    pub(super) fn begin_batch(
        &mut self,
        (applied, last): (LogIndex, LogIndex),
        now: Time,
        snapshots: &SnapshotStore,
    ) -> Option<BatchNotes> {
        let spend = |writes| self.budget.as_ref().is_some_and(|budget| budget.spend_on_notes(now, writes));
        let has_suspect = applied < self.suspects.1 && self.suspects.0 < last;
        // To open the file costs as much as two writes, and the end of the batch takes one.
        let has_each_entry = has_suspect || spend(last.get().saturating_sub(applied.get()) + 3);
        if !(has_each_entry || spend(3)) || snapshots.is_closed() {
            return None;
        }
        let file = self.disk.open_without_waiting(&self.path).or_else(|error| match error.kind() {
            ErrorKind::NotFound => snapshots.create_unless_closed(&self.path),
            _ => Err(error),
        });
        Some(BatchNotes { file: file.ok()?, has_each_entry })
    }

    /// The member has applied the log through `applied`, and now begins `entry`.
    pub(super) fn begin_entry(&mut self, batch: &BatchNotes, applied: LogIndex, entry: LogPosition) {
        self.advance(applied);
        self.write(batch, ApplyNote { unfinished: Some(entry), ..self.note });
    }

    pub(super) fn end_batch(&mut self, batch: &BatchNotes, applied: LogIndex) {
        self.advance(applied);
        self.write(batch, self.note);
    }

    /// An unfinished entry of an earlier run stays in the note until this run has passed it.
    fn advance(&mut self, applied: LogIndex) {
        (self.note.applied, self.note.reached) = (self.note.applied.max(applied), applied);
        self.note.unfinished.take_if(|entry| entry.index <= applied);
    }

    fn write(&self, batch: &BatchNotes, note: ApplyNote) {
        drop(batch.file.write_at(&note.encode(self.directory), 0));
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::log_storage::disk::RealDisk;

    const DIRECTORY: DirectoryId = DirectoryId(11);

    fn at(index: u64) -> LogPosition {
        LogPosition::new(Term::new(3), LogIndex::new(index))
    }

    /// A later build reads the note of an earlier one, because it may be the corrected build.
    #[test]
    fn note_has_its_documented_bytes_and_no_damage_goes_unnoticed() {
        let note = ApplyNote { applied: at(9).index, reached: at(6).index, unfinished: Some(at(7)) };
        let stored = include_bytes!("apply_note.bin");
        assert_eq!(&note.encode(DIRECTORY), stored);
        let dir = tempfile::tempdir().expect("a directory");
        let read = |bytes: &[u8], directory| {
            std::fs::write(dir.path().join(APPLY_NOTE_FILE), bytes).expect("a file");
            ApplyNote::read(&RealDisk, dir.path(), directory)
        };
        assert_eq!((read(stored, DIRECTORY), read(stored, DirectoryId(12))), (Some(note), None));
        for place in 0..FILE_BYTES {
            let mut damaged = *stored;
            damaged[place] ^= 1;
            assert_eq!((read(&damaged, DIRECTORY), read(&stored[..place], DIRECTORY)), (None, None));
        }
    }

    #[test]
    fn busy_host_writes_few_notes_and_its_next_start_notes_each_later_entry() {
        let (dir, group) = (tempfile::tempdir().expect("a directory"), GroupId::new(1));
        let snapshots = SnapshotStore::open(Arc::new(RealDisk), dir.path(), group).expect("a store");
        let start = |log_end| {
            let mut writer = NoteWriter::open((Arc::new(RealDisk), dir.path().into()), DIRECTORY, at(log_end).index);
            writer.iter_mut().for_each(|it| it.begin_run((1.into(), group), LogIndex::ZERO, Some(Arc::default())));
            writer.expect("a real disk keeps notes")
        };
        // Returns whether the entry got a note. Each takes ten microseconds, and entry 100 000 ends the process.
        let apply = |writer: &mut NoteWriter, index: u64| {
            let (before, now) = (at(index - 1).index, Time::ZERO.after(Duration::from_micros(10 * index)));
            let Some(batch) = writer.begin_batch((before, at(index).index), now, &snapshots) else { return false };
            if batch.has_each_entry {
                writer.begin_entry(&batch, before, at(index));
            }
            if index < 100_000 {
                writer.end_batch(&batch, at(index).index);
            }
            batch.has_each_entry
        };
        let found = || ApplyNote::read(&RealDisk, dir.path(), DIRECTORY).expect("a note");
        let mut writer = start(0);
        assert_eq!((1..=100_000).filter(|index| apply(&mut writer, *index)).count(), 62);
        assert!(found().unfinished.is_none() && found().applied.get() > 99_500, "{:?}", found());

        let mut writer = start(100_000);
        (1..=100_000).for_each(|index| _ = apply(&mut writer, index));
        assert_eq!((found().unfinished, found().applied), (Some(at(100_000)), at(99_999).index));

        apply(&mut start(100_000), 1);
        assert_eq!(
            found(),
            ApplyNote { applied: at(99_999).index, reached: at(1).index, unfinished: Some(at(100_000)) }
        );
    }
}
