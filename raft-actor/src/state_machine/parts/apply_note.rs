//! Notes which entry a member is about to apply, so that the next start can name an entry that has ended or blocked the process.
//!
//! An abort, a stack overflow and an endless loop leave no chance to record anything afterwards. So a member overwrites a small file before
//! the entry, without an fsync: the operating system keeps it when the process ends. A note proves that its entries were committed, and
//! that the member has applied at least so many. It never proves that the member has not gone further.
//!
//! A note costs a system call, so the members of a host share [a budget](HostBudget::spend_on_notes), and write few notes under a heavy
//! load. The next start then notes every entry of its log that follows the last note.
//!
//! A leader notes the handlers of its [rehearsals](super::supervision) in the same file and within the same budget, and all of them in its
//! first seconds.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use raft_actor_core::{DirectoryId, GroupId, LogIndex, LogPosition, NodeId, Term, Time};
use tokio::sync::OwnedSemaphorePermit;
use xxhash_rust::xxh3::xxh3_64;

use super::background::HostBudget;
use crate::log_storage::disk::{Disk, DiskFile};
use crate::remedy::Remedy;
use crate::state_machine::formats::snapshots::{APPLY_NOTE_FILE, SnapshotStore};

const MAGIC: &[u8; 8] = b"raft-an\n";
/// The magic bytes, five numbers and a CRC. One write replaces them all.
const NOTE_BYTES: usize = 8 + 5 * 8 + 4;
/// Where the name of a handler is, after its length (u16) and its CRC. A length of zero means that none runs.
const HANDLER_AT: u64 = 64;
const NAME_BYTES_MAX: usize = 2_000;
/// For this long after its first rehearsal, a member notes all handlers.
const NOTES_ALL_HANDLERS_FOR: Duration = Duration::from_secs(5);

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
        let mut bytes = [0; NOTE_BYTES];
        file.read_at(&mut bytes, 0).ok()?;
        let mut rest = &bytes[MAGIC.len() + 8..];
        let [applied, reached, term, index] = [(); 4].map(|()| rest.get_u64_le());
        let unfinished = (index > 0).then(|| LogPosition::new(Term::new(term), LogIndex::new(index)));
        let note = Self { applied: LogIndex::new(applied), reached: LogIndex::new(reached), unfinished };
        (note.encode(directory) == bytes).then_some(note)
    }

    pub(crate) fn encode(&self, directory: DirectoryId) -> [u8; NOTE_BYTES] {
        let mut bytes = [0; NOTE_BYTES];
        let LogPosition { term, index } = self.unfinished.unwrap_or(LogPosition::ZERO);
        let (content, crc) = bytes.split_at_mut(NOTE_BYTES - 4);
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
    notes_all_handlers_until: Option<Time>,
    /// The file, if this member [may keep it open](HostBudget::open_notes). Other members open it for each batch.
    kept_file: Option<(Arc<dyn DiskFile>, OwnedSemaphorePermit)>,
}

/// Returns the id by which an operator names a handler.
pub(crate) fn handler_id(name: &str) -> String {
    format!("{:012x}", xxh3_64(name.as_bytes()) >> 16)
}

/// The notes of one rehearsal. When this is dropped, no handler runs any more.
#[derive(Debug)]
pub(crate) struct HandlerNotes {
    file: Arc<dyn DiskFile>,
    /// The budget that pays for the notes afterwards, because their number is unknown at first.
    budget: Option<Arc<HostBudget>>,
    count: u64,
}

impl HandlerNotes {
    pub(crate) fn begin(&mut self, name: &str) {
        let name = Some(name.as_bytes()).filter(|name| name.len() <= NAME_BYTES_MAX).unwrap_or_default();
        let note = [&(name.len() as u16).to_le_bytes()[..], &crc32fast::hash(name).to_le_bytes(), name].concat();
        drop(self.file.write_at(&note, HANDLER_AT));
        self.count += 1;
    }

    /// Returns the handler that was running when the last run ended, and forgets it.
    fn take_unfinished(file: &dyn DiskFile) -> Option<String> {
        let mut bytes = [0; 6 + NAME_BYTES_MAX];
        file.read_at(&mut bytes, HANDLER_AT).ok()?;
        let mut rest = &bytes[..];
        let length = rest.get_u16_le();
        let crc = rest.get_u32_le();
        let name = rest.get(..length.into()).filter(|name| !name.is_empty() && crc32fast::hash(name) == crc)?;
        drop(file.write_at(&[0; 2], HANDLER_AT));
        String::from_utf8(name.to_vec()).ok()
    }
}

impl Drop for HandlerNotes {
    fn drop(&mut self) {
        self.begin("");
        self.budget.iter().for_each(|budget| budget.owe_for_notes(self.count));
    }
}

/// The notes of one batch of entries.
pub(crate) struct BatchNotes {
    file: Arc<dyn DiskFile>,
    /// Whether each entry gets a note, and not only the end of the batch.
    pub(crate) has_each_entry: bool,
}

impl NoteWriter {
    /// Begins a run whose log ends at `log_end`, and logs what the last run has not finished. Returns `None` if the disk keeps no notes.
    pub(crate) fn open(
        (disk, snapshots): (Arc<dyn Disk>, PathBuf),
        (node, directory, group): (NodeId, DirectoryId, GroupId),
        log_end: LogIndex,
    ) -> Option<Box<Self>> {
        let path = snapshots.join(APPLY_NOTE_FILE);
        let file = match disk.open_without_waiting(&path) {
            Err(error) if error.kind() == ErrorKind::Unsupported => return None,
            opened => opened.ok(),
        };
        let note = file.as_deref().and_then(|file| ApplyNote::read_from(file, directory)).unwrap_or_default();
        if let Some(LogPosition { index, .. }) = note.unfinished {
            crate::log::warn!(%node, %group, %index,
                "the last run of this node has not finished entry {index}. That is normal after a kill. If apply fails, aborts or hangs \
                there at every start, correct the build, or drop the entry: raftctl recover --fatal-entry");
        }
        if let Some(noted) = file.as_deref().and_then(HandlerNotes::take_unfinished) {
            let name = noted.lines().next().unwrap_or_default();
            let id_of_all = (name != noted).then(|| handler_id(name));
            crate::log::warn!(%node, %group, id_of_all, remedy = Remedy::FailHandler.logged(),
                "the last run of this node has ended while it rehearsed {name}. That is normal after a kill. If this handler aborts or \
                hangs again, correct the build, or let it fail: start all members with the option fail_handler {}; see \
                docs/operate/RECOVERY.md#a-handler-that-aborts-or-hangs-in-a-supervised-program", handler_id(&noted));
        }
        let suspects = (note.reached, log_end);
        Some(Box::new(Self {
            disk,
            path,
            directory,
            note,
            suspects,
            budget: None,
            notes_all_handlers_until: None,
            kept_file: None,
        }))
    }

    /// Returns the entry that an earlier run has begun and not finished.
    pub(crate) fn unfinished(&self) -> Option<LogIndex> {
        self.note.unfinished.map(|entry| entry.index)
    }

    /// Lets this member also note what is not suspect.
    pub(crate) fn set_budget(&mut self, budget: Arc<HostBudget>) {
        self.budget = Some(budget);
    }

    /// Returns the notes for a rehearsal, if it gets any.
    pub(crate) fn begin_rehearsal(&mut self, now: Time, snapshots: &SnapshotStore) -> Option<HandlerNotes> {
        let is_early = now < *self.notes_all_handlers_until.get_or_insert(now.after(NOTES_ALL_HANDLERS_FOR));
        let budget = self.budget.as_ref().filter(|budget| !is_early && budget.spend_on_notes(now, 4)).cloned();
        let file = (is_early || budget.is_some()).then(|| self.open_file(snapshots))??;
        Some(HandlerNotes { file, budget, count: 0 })
    }

    fn open_file(&mut self, snapshots: &SnapshotStore) -> Option<Arc<dyn DiskFile>> {
        if snapshots.is_closed() {
            return None;
        }
        if let Some((file, _)) = &self.kept_file {
            return Some(Arc::clone(file));
        }
        let file = Arc::from(match self.disk.open_without_waiting(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => snapshots.create_unless_closed(&self.path).ok()?,
            opened => opened.ok()?,
        });
        let permit = self.budget.as_ref().and_then(|budget| Arc::clone(&budget.open_notes).try_acquire_owned().ok());
        self.kept_file = permit.map(|permit| (Arc::clone(&file), permit));
        Some(file)
    }

    /// Returns the notes for a batch with the entries after `applied` and through `last`, if it gets any.
    pub(crate) fn begin_batch(
        &mut self,
        (applied, last): (LogIndex, LogIndex),
        now: Time,
        snapshots: &SnapshotStore,
    ) -> Option<BatchNotes> {
        let spend = |writes| self.budget.as_ref().is_some_and(|budget| budget.spend_on_notes(now, writes));
        let has_suspect = applied < self.suspects.1 && self.suspects.0 < last;
        // To open the file costs as much as two writes, and the end of the batch takes one.
        let has_each_entry = has_suspect || spend(last.get().saturating_sub(applied.get()) + 3);
        let file = (has_each_entry || spend(3)).then(|| self.open_file(snapshots))??;
        Some(BatchNotes { file, has_each_entry })
    }

    /// The member has applied the log through `applied`, and now begins `entry`.
    pub(crate) fn begin_entry(&mut self, batch: &BatchNotes, applied: LogIndex, entry: LogPosition) {
        self.advance(applied);
        self.write(batch, ApplyNote { unfinished: Some(entry), ..self.note });
    }

    pub(crate) fn end_batch(&mut self, batch: &BatchNotes, applied: LogIndex) {
        self.advance(applied);
        self.write(batch, self.note);
    }

    /// An unfinished entry of an earlier run stays in the note until this run has passed it.
    fn advance(&mut self, applied: LogIndex) {
        self.note.applied = self.note.applied.max(applied);
        self.note.reached = applied;
        self.note.unfinished.take_if(|entry| entry.index <= applied);
    }

    fn write(&self, batch: &BatchNotes, note: ApplyNote) {
        drop(batch.file.write_at(&note.encode(self.directory), 0));
    }
}

#[cfg(all(test, unix))]
mod tests;
