//! Records how far a member has ever applied its log, so that a [recovery](crate::recovery) can drop a fatal entry.
//!
//! Here, an entry counts as *applied* once its effect can be seen: in a response, a view, a query or a snapshot. A
//! member applies only entries that are durable in its own log. So the end of the log is always a limit of what it has
//! applied, and a healthy member stores nothing. A member that stops or waits in front of further entries stores a
//! lower limit, in an [`ApplyRecord`].
//!
//! **The invariant:** if the record exists, the member has applied nothing beyond its limit, in any run.
//!
//! - A run knows what it has applied itself. For the runs before, it takes the limit of the record, or else the end of
//!   the log at its start. So a member that fails while it replays its log does not claim that it has never applied
//!   the entry.
//! - While the record exists, the state machine holds its responses back until the end of each batch. If the batch has
//!   passed the limit, the record is removed durably first. So a crash at any moment leaves a true record or none.
//! - Builds that do not know the record would not remove it. So it has a name that they all take for an unfinished
//!   snapshot, which they remove when they start.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::{DirectoryId, LogIndex, LogPosition};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::log_storage::disk::Disk;
use crate::log_storage::{LogError, RecoveredGroup, SealedFile, io_error};
use crate::state_machine::formats::snapshots::APPLY_RECORD_FILE;

/// Maximum number of characters that are stored of a reason.
const REASON_CHARS_MAX: usize = 500;

/// What a member knows about the entries that it has applied in all its runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ApplyRecord {
    /// The data directory that the record belongs to. A recovery gives the directory another id.
    pub(crate) directory: DirectoryId,
    /// The last entry that the member is known to have applied.
    pub(crate) applied: LogIndex,
    /// The member has applied no entry that this position does not [cover](covers).
    pub(crate) limit: LogPosition,
    /// Where the state machine has failed, if it has.
    pub(crate) stop: Option<ApplyStop>,
}

/// A failure of the state machine at committed entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ApplyStop {
    /// The entry that has failed, or the last entry of a batch whose commit has failed.
    pub(crate) index: LogIndex,
    pub(crate) reason: String,
}

impl SealedFile for ApplyRecord {
    const MAGIC: &[u8; 8] = b"raft-ap\n";
}

impl ApplyRecord {
    /// Reads the record from the directory of a group's snapshots. A damaged record counts as none, which is safe.
    pub(crate) fn find(disk: &dyn Disk, snapshots: &Path, directory: DirectoryId) -> Result<Option<Self>, LogError> {
        Ok(Self::read(disk, &snapshots.join(APPLY_RECORD_FILE))?.filter(|record| record.directory == directory))
    }
}

/// Returns whether a log that ends at `end` can contain `entry`. Neither indexes nor terms fall along a log (§5.3).
pub(crate) fn covers(end: LogPosition, entry: LogPosition) -> bool {
    entry.index <= end.index && entry.term <= end.term
}

/// Keeps the [`ApplyRecord`] of a running member true.
pub(crate) struct ApplyLimit {
    disk: Arc<dyn Disk>,
    /// The directory of the group's snapshots.
    path: PathBuf,
    /// The record that is true now.
    record: ApplyRecord,
    /// Whether the file may exist. It then has the limit of `record`.
    may_be_stored: bool,
    /// Whether the file is known to have the limit and the stop of `record`.
    is_current: bool,
    /// Closed once the host no longer waits for the state machine. Another run may use the directory then.
    exists: Option<watch::Sender<()>>,
}

impl ApplyLimit {
    /// Begins a run whose state machine has loaded the log through `loaded`. Returns `None` if no limit is known,
    /// because there is no record and the log has lost entries.
    pub(crate) fn open(
        (disk, path): (Arc<dyn Disk>, PathBuf),
        directory: DirectoryId,
        recovered: &RecoveredGroup,
        loaded: LogPosition,
    ) -> Result<Option<Box<Self>>, LogError> {
        let found = ApplyRecord::find(disk.as_ref(), &path, directory)?;
        let is_stored = found.is_some();
        if !is_stored && recovered.hard_state.damage.is_some() {
            return Ok(None);
        }
        let limit = recovered.log.last();
        let record = found.unwrap_or(ApplyRecord { directory, applied: LogIndex::ZERO, limit, stop: None });
        let mut this = Self { disk, path, record, may_be_stored: is_stored, is_current: is_stored, exists: None };
        // A state machine on disk may have committed a batch just before a crash.
        this.advance(loaded)?;
        Ok(Some(Box::new(this)))
    }

    /// Lets this limit write its record for as long as `exists` is open.
    pub(crate) fn attach(&mut self, exists: &watch::Sender<()>) {
        self.exists = Some(exists.clone());
    }

    /// Returns a position that [`covers`] all entries that the member has ever applied.
    pub(crate) fn limit(&self) -> LogPosition {
        self.record.limit
    }

    /// Returns where the state machine has failed, unless it has got further since.
    pub(crate) fn stop_index(&self) -> Option<LogIndex> {
        self.record.stop.as_ref().map(|stop| stop.index)
    }

    /// Returns whether responses have to wait for [`advance`](Self::advance).
    pub(crate) fn holds_responses(&self) -> bool {
        self.may_be_stored
    }

    /// Notes that the entries through `applied` are about to become visible. After an error, they must stay invisible.
    pub(crate) fn advance(&mut self, applied: LogPosition) -> Result<(), LogError> {
        // If the limit does not cover this entry, it covers no later committed entry. So this is the new limit.
        if !covers(self.record.limit, applied) {
            if self.may_be_stored {
                self.remove()?;
            }
            self.record.limit = applied;
        }
        self.record.applied = self.record.applied.max(applied.index);
        Ok(())
    }

    fn remove(&mut self) -> Result<(), LogError> {
        let file = self.path.join(APPLY_RECORD_FILE);
        self.is_current = false;
        match self.disk.remove(&file) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(io_error("remove", &file)(error)),
            Ok(()) | Err(_) => self.disk.sync_directory(&self.path).map_err(io_error("sync", &self.path))?,
        }
        self.may_be_stored = false;
        self.record.stop = None;
        Ok(())
    }

    /// Stores that the state machine has failed at `index`.
    pub(crate) fn record_stop(&mut self, index: LogIndex, reason: &str) {
        self.record.stop = Some(ApplyStop { index, reason: reason.chars().take(REASON_CHARS_MAX).collect() });
        self.store();
    }

    /// Stores the limit, if it says more than the end of the log does.
    pub(crate) fn record_below(&mut self, log_end: LogPosition) {
        if !self.is_current && !covers(self.record.limit, log_end) {
            self.store();
        }
    }

    fn store(&mut self) {
        if self.exists.as_ref().is_none_or(watch::Sender::is_closed) {
            return;
        }
        let stored = self.record.store(self.disk.as_ref(), &self.path, APPLY_RECORD_FILE);
        self.may_be_stored = true;
        self.is_current = stored.is_ok();
        if let Err(error) = stored {
            crate::log::warn!(%error, "this member cannot record how far it has applied its log");
        }
    }
}

#[cfg(test)]
mod tests;
