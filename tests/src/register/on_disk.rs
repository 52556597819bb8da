//! The register as a state machine on disk. It is the simplest store that fulfils the requirements, on a disk with
//! simulated faults.
//!
//! The store is a journal. Each commit appends a frame, `u32 length | u32 CRC | MessagePack`. The CRC continues that of
//! the previous frame, so remains of an earlier journal are never mistaken for new frames. If a frame is incomplete, it
//! and all later ones are ignored. Commits are not synced. Only [`sync`](OnDisk::sync) does that, so a power loss can
//! erase as much as possible. A long journal is replaced by a new one with a single frame, under the same name.
//!
//! A register that [defers its commits](DiskRegister::open_deferring) syncs before each commit, so that a failing sync fails the commit.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;

use raft_actor::extension::Hooks;
use raft_actor::internal::disk::{Disk, DiskFile};
use raft_actor::{ApplyContext, LogIndex, OnDisk, Records, Snapshot, StateMachine, View};
use serde::{Deserialize, Serialize};

use super::apply_record::RecordCheck;
use super::{Command, Get, Key, Register, Response, Value};

const DIRECTORY: &str = "/machine";
const JOURNAL: &str = "/machine/journal";
const NEW_JOURNAL: &str = "/machine/new";
/// Maximum size of the journal in bytes. A longer journal is replaced at the next sync.
const JOURNAL_BYTES_MAX: u64 = 16 << 10;
const FRAME_HEAD_BYTES: usize = 8;

/// The key-value state machine of the simulations, stored on a disk.
#[derive(Debug)]
pub struct DiskRegister {
    register: Register,
    /// The log index of the last command that was applied.
    last: u64,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The changes since the last commit.
    batch: JournalFrame,
    journal: io::Result<Journal>,
    /// `None` unless this register defers its commits.
    deferring: Option<Deferring>,
}

#[derive(Debug)]
struct Deferring {
    /// The records of the last command whose commit is deferred.
    records: Option<Records>,
    check: RecordCheck,
}

#[derive(Debug)]
struct Journal {
    disk: Arc<dyn Disk>,
    file: Box<dyn DiskFile>,
    end: u64,
    /// The CRC of the last frame.
    crc: u32,
    /// Whether the journal's directory still needs a sync. Until then, a power loss may remove the file's name.
    name_is_open: bool,
}

/// One transaction in the journal of the state machine.
#[derive(Debug, Default, Serialize, Deserialize)]
struct JournalFrame {
    /// Whether this frame replaces all earlier ones.
    replaces: bool,
    last: u64,
    values: BTreeMap<Key, Option<Value>>,
    records: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl DiskRegister {
    /// Opens the state on a disk. An error is not returned here, but later by `records`.
    pub fn open(disk: Arc<dyn Disk>) -> Self {
        let register = Register::default();
        let records = BTreeMap::new();
        let batch = JournalFrame::default();
        let mut opened =
            Self { register, last: 0, records, batch, journal: Err(ErrorKind::NotFound.into()), deferring: None };
        opened.journal = Journal::open(disk, |frame| opened.apply_frame(frame));
        opened
    }

    /// Like [`open`](Self::open), for a register that commits as SQLite does: a `Put` shares the commit of the commands before it, and
    /// any other command first commits them inside `apply`.
    ///
    /// # Panics
    /// If a commit has failed in an earlier run, and the member's apply record does not follow the last commit before it.
    pub fn open_deferring(disk: Arc<dyn Disk>) -> Self {
        let opened = Self::open(Arc::clone(&disk));
        Self { deferring: Some(Deferring { records: None, check: RecordCheck::open(&*disk, opened.last) }), ..opened }
    }

    fn write_records(&mut self, records: &Records) {
        for (key, value) in records.iter() {
            self.batch.records.push((key.to_vec(), value.map(<[u8]>::to_vec)));
            match value {
                Some(value) => self.records.insert(key.to_vec(), value.to_vec()),
                None => self.records.remove(key),
            };
        }
    }

    fn commit_batch(&mut self) -> io::Result<()> {
        let frame = JournalFrame { last: self.last, ..std::mem::take(&mut self.batch) };
        let journal = self.journal.as_mut().map_err(|error| error.kind())?;
        let Some(Deferring { records, check }) = &mut self.deferring else { return journal.append(&frame) };
        check.on_commit(self.last, journal.sync().and_then(|()| journal.append(&frame)))?;
        records.take().iter().for_each(Records::report_committed);
        Ok(())
    }

    fn apply_frame(&mut self, frame: JournalFrame) {
        if frame.replaces {
            self.register.values.clear();
        }
        self.last = frame.last;
        for (key, value) in frame.values {
            match value {
                Some(value) => self.register.values.insert(key, value),
                None => self.register.values.remove(&key),
            };
        }
        for (key, value) in frame.records {
            match value {
                Some(value) => self.records.insert(key, value),
                None => self.records.remove(&key),
            };
        }
    }

    fn journal(&mut self) -> io::Result<&mut Journal> {
        self.journal.as_mut().map_err(|error| error.kind().into())
    }
}

impl Journal {
    fn open(disk: Arc<dyn Disk>, mut each: impl FnMut(JournalFrame)) -> io::Result<Self> {
        let path = Path::new(JOURNAL);
        disk.create_directory(Path::new(DIRECTORY))?;
        let file = match disk.open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => disk.create(path)?,
            opened => opened?,
        };
        let mut bytes = vec![0; usize::try_from(file.length()?).map_err(io::Error::other)?];
        let length = file.read_at(&mut bytes, 0)?;
        bytes.truncate(length);
        let mut journal = Self { disk, file, end: 0, crc: 0, name_is_open: true };
        let mut rest = bytes.as_slice();
        while let Some((frame, crc, behind)) = next_frame(rest, journal.crc) {
            each(frame);
            journal.crc = crc;
            rest = behind;
        }
        journal.end = (length - rest.len()) as u64;
        Ok(journal)
    }

    fn append(&mut self, frame: &JournalFrame) -> io::Result<()> {
        let content = rmp_serde::to_vec(frame).map_err(io::Error::other)?;
        let crc = crc_after(self.crc, &content);
        let mut bytes = u32::try_from(content.len()).map_err(io::Error::other)?.to_le_bytes().to_vec();
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes.extend_from_slice(&content);
        self.file.write_at(&bytes, self.end)?;
        self.end += bytes.len() as u64;
        self.crc = crc;
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        if std::mem::take(&mut self.name_is_open) {
            self.disk.sync_directory(Path::new(DIRECTORY))?;
        }
        Ok(())
    }

    /// Starts a new journal with this frame. After a crash, either the old or the new one exists.
    fn replace(&mut self, frame: &JournalFrame) -> io::Result<()> {
        let file = self.disk.create(Path::new(NEW_JOURNAL))?;
        let mut new = Self { disk: Arc::clone(&self.disk), file, end: 0, crc: 0, name_is_open: true };
        new.append(frame)?;
        new.file.sync_data()?;
        new.disk.rename(Path::new(NEW_JOURNAL), Path::new(JOURNAL))?;
        new.sync()?;
        *self = new;
        Ok(())
    }
}

fn crc_after(before: u32, content: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(before);
    hasher.update(content);
    hasher.finalize()
}

/// Decodes the next frame of the journal. `before` is the CRC of the previous frame. Returns the frame, its CRC, and
/// the remaining bytes.
fn next_frame(bytes: &[u8], before: u32) -> Option<(JournalFrame, u32, &[u8])> {
    let (head, rest) = bytes.split_at_checked(FRAME_HEAD_BYTES)?;
    let number = |at: usize| Some(u32::from_le_bytes(head[at..at + 4].try_into().ok()?));
    let length = usize::try_from(number(0)?).ok()?;
    let crc = number(4)?;
    let (content, behind) = rest.split_at_checked(length).filter(|_| length > 0)?;
    if crc_after(before, content) != crc {
        return None;
    }
    Some((rmp_serde::from_slice(content).ok()?, crc, behind))
}

impl StateMachine for DiskRegister {
    type Command = Command;
    type Response = Response;
    type Query = Get;
    type Answer = Option<Value>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Command) -> Response {
        // No command may be applied twice.
        assert!(
            ctx.index().get() > self.last,
            "entry {} is applied again, but the register holds {}",
            ctx.index(),
            self.last
        );
        if let Some(deferring) = &self.deferring
            && deferring.records.is_some()
            && !matches!(command, Command::Put { .. })
            && let Err(error) = self.commit_batch()
        {
            ctx.fail(error);
        }
        self.deferring.iter_mut().for_each(|deferring| deferring.check.on_command(ctx.index().get()));
        let key = command.key();
        let response = self.register.execute(command);
        self.last = ctx.index().get();
        self.batch.values.insert(key, self.register.values.get(&key).copied());
        response
    }

    /// Returns 1, so that the simulation covers upgrades between versions, although all versions have the same
    /// commands.
    fn version(&self) -> u32 {
        1
    }

    /// For the same reason, and so that the stored data of releases has records with a revision.
    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.needs_revision = || true;
        hooks
    };

    fn query(&self, Get(key): Get) -> Option<Value> {
        self.register.values.get(&key).copied()
    }

    fn view(&self) -> Option<View<Self>> {
        let register = self.register.clone();
        Some(View::new(move |query| register.query(query)))
    }

    fn durable_through(&self) -> Option<LogIndex> {
        Some(LogIndex::new(self.last))
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }

    fn is_comparable() -> bool {
        false
    }
}

impl OnDisk for DiskRegister {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        self.write_records(records);
        self.commit_batch()
    }

    fn commits_each_command(&self) -> bool {
        self.deferring.is_some()
    }

    fn commit_or_defer(&mut self, records: &Records) -> io::Result<bool> {
        self.write_records(records);
        self.deferring.iter_mut().for_each(|deferring| deferring.records = Some(records.clone()));
        Ok(true)
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        self.journal.as_ref().map_err(|error| error.kind())?;
        Ok(self.records.clone().into_iter().collect())
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.journal()?.end <= JOURNAL_BYTES_MAX {
            return self.journal()?.sync();
        }
        let values = self.register.values.iter().map(|(key, value)| (*key, Some(*value))).collect();
        let records = self.records.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
        let all = JournalFrame { replaces: true, last: self.last, values, records };
        self.journal()?.replace(&all)
    }
}

impl Snapshot for DiskRegister {
    type Frozen = (Register, u64);

    fn freeze(&self) -> Self::Frozen {
        (self.register.clone(), self.last)
    }

    fn save(frozen: Self::Frozen, out: &mut dyn Write) -> io::Result<()> {
        <Self::Frozen as Snapshot>::save(frozen, out)
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let mut loaded = Self::Frozen::default();
        Snapshot::load(&mut loaded, input)?;
        (self.register, self.last) = loaded;
        let values = self.register.values.iter().map(|(key, value)| (*key, Some(*value))).collect();
        self.batch = JournalFrame { replaces: true, values, ..JournalFrame::default() };
        Ok(())
    }
}
