//! Reads the commands of a data directory, also beside a running node.
//!
//! It takes no lock, so it keeps no node from starting. A running node may replace the files at any time, which looks like damage.
//! Each record has a checksum, so wrong bytes are never returned, and the log is scanned again before damage is reported.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::{GroupId, LogIndex, Term};

use super::directory_contents::DirectoryContents;
use super::{RecoveryError, evidence};
use crate::encoding::to_json;
use crate::log_storage::directory::{WAL_DIRECTORY, read_identity};
use crate::log_storage::disk::{Disk, ReadOnlyDisk};
use crate::log_storage::{LogError, LogWindow, WindowReader};
use crate::state_machine::entry::{self, DecodedEntry, Deduplication, Mark};

/// Maximum number of entries whose locations are in memory. They take about 30 MB.
const WINDOW_ENTRIES_MAX: usize = 1 << 19;
/// How often a log is scanned before a missing file or a hole counts as real.
const SCANS_MAX: usize = 4;

/// The commands that a node has stored for one group, as an iterator in the order of the log.
///
/// It changes no file, and the node may be running. Its memory does not grow with the length of the log. It ends at the
/// entry that was the last when it was opened. Entries without a command of the application, such as configurations, are left out.
///
/// ```no_run
/// use raft_actor::recovery::StoredLog;
/// use raft_actor::{GroupId, LogIndex};
///
/// for command in StoredLog::open("data", GroupId::new(1), LogIndex::ZERO)? {
///     let command = command?;
///     println!("{} {}", command.index, command.to_json());
/// }
/// # Ok::<(), raft_actor::recovery::RecoveryError>(())
/// ```
///
/// It goes on after [`RecoveryError::EntriesUnreadable`], [`RecoveryError::EntriesCompacted`] and
/// [`RecoveryError::LogHasHoles`], and ends after any other error.
#[derive(Debug)]
pub struct StoredLog {
    source: LogSource,
    reader: WindowReader,
    first: LogIndex,
    last: LogIndex,
    committed: LogIndex,
    next: LogIndex,
    /// The entry that has caused the last scan by being unreadable. If it still is, the log is damaged.
    doubted: Option<LogIndex>,
    has_unreported_holes: bool,
}

/// A command as it is in the log, whether or not this build can decode it.
///
/// A retry in a session or with an idempotency key is stored again, although it is applied only once.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredCommand {
    /// The index of its entry.
    pub index: LogIndex,
    /// The term of its entry.
    pub term: Term,
    /// The encoded command, which [`decode_command`](crate::state_machine::decode_command) reads.
    pub bytes: Vec<u8>,
    /// The name of the client and the sequence number, if the command belongs to a session.
    pub session: Option<(String, u64)>,
    /// The hash of its idempotency key, if it has one. The key itself is not stored.
    pub key_hash: Option<u128>,
    /// If handlers have [panicked](crate::HostBuilder::supervised), their numbers within the command. Empty if all of it has failed.
    pub failed_handlers: Option<Vec<u16>>,
}

impl StoredCommand {
    /// Returns the command as one line of JSON, as the command `log` of a service prints it.
    pub fn to_json(&self) -> String {
        to_json(&self.bytes, &|_, data| Some(to_json(crate::encoding::split_nested(data)?.1, &|_, _| None)))
    }

    /// Returns `None` for an entry of the library itself.
    fn parse(index: LogIndex, term: Term, framed: &[u8]) -> Option<Self> {
        let command = match DecodedEntry::decode(framed) {
            DecodedEntry::Command(command) => command,
            DecodedEntry::Marked { mark, unmarked } => {
                let failed_handlers = match mark {
                    Mark::Failed | Mark::Refused => Vec::new(),
                    Mark::Handlers(numbers) => numbers.to_vec(),
                };
                return Some(Self { failed_handlers: Some(failed_handlers), ..Self::parse(index, term, unmarked)? });
            }
            DecodedEntry::KeepAlive(_)
            | DecodedEntry::Tick(_)
            | DecodedEntry::InitialState { .. }
            | DecodedEntry::FirstState { .. }
            | DecodedEntry::Check(_)
            | DecodedEntry::Version { .. }
            | DecodedEntry::Preamble(_)
            | DecodedEntry::Date(_)
            | DecodedEntry::Purge { .. }
            | DecodedEntry::Repair { .. }
            | DecodedEntry::Verdict { .. }
            | DecodedEntry::Switch(_)
            | DecodedEntry::Unknown => return None,
        };
        let mut stored =
            Self { index, term, bytes: command.bytes.to_vec(), session: None, key_hash: None, failed_handlers: None };
        match command.deduplication {
            Deduplication::None => {}
            Deduplication::Session(session) => {
                stored.session = Some((session.header.client.to_owned(), session.header.sequence))
            }
            Deduplication::Key { key, .. } => stored.key_hash = Some(u128::from_le_bytes(key.key)),
        }
        Some(stored)
    }
}

/// Where a log is, and how much of it a scan takes.
#[derive(Debug)]
pub(super) struct LogSource {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    pub(super) group: GroupId,
    pub(super) window_entries_max: usize,
}

impl LogSource {
    fn scan(&self, from: LogIndex) -> Result<WindowReader, RecoveryError> {
        DirectoryContents::check_has_node_data(self.disk.as_ref(), &self.path)?;
        let scan = || {
            let window = LogWindow::new(self.group, from, self.window_entries_max, entry::commit_lag);
            WindowReader::scan(self.disk.as_ref(), &self.path.join(WAL_DIRECTORY), window)
        };
        for _ in 1..SCANS_MAX {
            match scan() {
                Err(LogError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
                Ok(reader) if reader.has_holes() => {}
                outcome => return Ok(outcome?),
            }
        }
        Ok(scan()?)
    }

    /// Like [`scan`](Self::scan), but the group must exist.
    fn scan_group(&self, from: LogIndex) -> Result<WindowReader, RecoveryError> {
        let reader = self.scan(from)?;
        if !reader.window.groups.contains(&self.group) {
            let path = self.path.clone();
            let groups = reader.window.groups;
            return Err(RecoveryError::NoGroup { path, group: self.group, groups });
        }
        Ok(reader)
    }

    /// Returns how far the member is known to have applied its log. A damaged identity only hides that.
    fn applied(&self) -> Option<LogIndex> {
        let identity = read_identity(self.disk.as_ref(), &self.path).ok()??;
        if self.group != evidence::GROUP {
            return None;
        }
        Some(evidence::read_record(self.disk.as_ref(), &self.path, &identity).ok()??.applied)
    }
}

impl StoredLog {
    /// Opens the log of a group in the data directory `path`, to read it from the entry `from` on, or from its first entry if that
    /// is later. A host with a single group has the group 1.
    ///
    /// # Errors
    /// [`RecoveryError::NoData`] if this is no data directory, and [`RecoveryError::NoGroup`] if it lacks the group.
    /// [`LogError::Version`] if a newer build wrote it. Errors of the operating system.
    pub fn open(path: impl AsRef<Path>, group: GroupId, from: LogIndex) -> Result<Self, RecoveryError> {
        let disk = Arc::new(ReadOnlyDisk);
        let path = path.as_ref().to_owned();
        Self::open_source(LogSource { disk, path, group, window_entries_max: WINDOW_ENTRIES_MAX }, from)
    }

    /// Returns the groups that have a log in the data directory `path`.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    pub fn groups(path: impl AsRef<Path>) -> Result<BTreeSet<GroupId>, RecoveryError> {
        let disk = Arc::new(ReadOnlyDisk);
        let path = path.as_ref().to_owned();
        let source = LogSource { disk, path, group: evidence::GROUP, window_entries_max: 0 };
        Ok(source.scan(LogIndex::ZERO)?.window.groups)
    }

    pub(super) fn open_source(source: LogSource, from: LogIndex) -> Result<Self, RecoveryError> {
        let reader = source.scan_group(from)?;
        let LogWindow { base, last, committed, .. } = reader.window;
        let committed = committed.max(base).max(source.applied().unwrap_or_default()).min(last);
        let first = base.next();
        let has_unreported_holes = reader.has_holes();
        Ok(Self { source, reader, first, last, committed, next: from.max(first), doubted: None, has_unreported_holes })
    }

    /// Returns the first entry of the log. A snapshot, or the database of a state machine on disk, has replaced all before it.
    pub const fn first_index(&self) -> LogIndex {
        self.first
    }

    /// Returns the last entry of the log. It is below [`first_index`](Self::first_index) if the log is empty.
    pub const fn last_index(&self) -> LogIndex {
        self.last
    }

    /// Returns the last entry that the files show to be committed. A node does not store its commit index, so later entries are often
    /// committed too. But a leader may still replace them.
    pub const fn committed_index(&self) -> LogIndex {
        self.committed
    }

    /// Moves past at least one entry, or scans the log again. Returns the command of that entry, if it has one.
    fn advance(&mut self) -> Result<Option<StoredCommand>, RecoveryError> {
        let index = self.next;
        let window = &self.reader.window;
        if index <= window.base {
            self.next = window.base.next();
            return Err(RecoveryError::EntriesCompacted { first: index, last: window.base.min(self.last) });
        }
        if window.end.is_some_and(|end| index >= end) {
            return self.scan_again();
        }
        let found = window.entries.range(index..).next().map(|(found, entry)| (*found, *entry));
        let last_missing = match found {
            Some((found, entry)) if found == index => {
                let parse =
                    |framed| entry.is_command.then(|| StoredCommand::parse(index, entry.term, framed)).flatten();
                if let Some(command) = self.reader.payload(index, entry)?.map(parse) {
                    self.next = index.next();
                    return Ok(command);
                }
                index
            }
            Some((found, _)) => found.prev(),
            None => window.end.map_or(self.last, LogIndex::prev),
        };
        // Once one entry is known to be damaged, the others are not worth a scan each.
        if self.doubted.is_none() {
            self.doubted = Some(index);
            return self.scan_again();
        }
        self.next = last_missing.next();
        Err(RecoveryError::EntriesUnreadable { first: index, last: last_missing.min(self.last) })
    }

    fn scan_again(&mut self) -> Result<Option<StoredCommand>, RecoveryError> {
        self.reader.window.entries.clear();
        self.reader = self.source.scan_group(self.next)?;
        self.last = self.last.min(self.reader.window.last);
        Ok(None)
    }
}

impl Iterator for StoredLog {
    type Item = Result<StoredCommand, RecoveryError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.next <= self.last {
            let index = self.next;
            let outcome = self.advance();
            let is_damaged = matches!(outcome, Err(RecoveryError::EntriesUnreadable { .. }));
            if self.next > index && !is_damaged && self.doubted == Some(index) {
                self.doubted = None;
            }
            if outcome.is_err() && self.next == index {
                self.next = self.last.next();
                self.has_unreported_holes = false;
            }
            if let Some(item) = outcome.transpose() {
                return Some(item);
            }
        }
        std::mem::take(&mut self.has_unreported_holes).then_some(Err(RecoveryError::LogHasHoles {}))
    }
}
