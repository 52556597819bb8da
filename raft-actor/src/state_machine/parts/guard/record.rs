//! The file in which a member remembers its earlier states.
//!
//! Builds that do not know the file would not keep it true. So it has a name that they all take for an unfinished snapshot, which
//! they remove when they start. A damaged file counts as none, because a replay that is not checked is better than a false alarm.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use raft_actor_core::{DirectoryId, GroupId, LogIndex, LogPosition};
use serde::{Deserialize, Serialize};

use super::inherited_log::InheritedLog;
use super::lost_fields::LoadedSnapshot;
use super::origin::Origin;
use crate::encoding::StateHash;
use crate::executable::{Build, Executable};
use crate::log_storage::SealedFile;
use crate::log_storage::disk::Disk;
use crate::state_machine::formats::snapshots::{
    STATE_RECORD_FILE, STOP_STATE_FILE, SnapshotFile, SnapshotId, SnapshotStore,
};
use crate::tasks::start_blocking;

/// Maximum number of recorded states. The last one decides, and the others say where a difference arose.
const STATES_MAX: usize = 8;

/// What a member knows about its states in earlier runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StateRecord {
    /// The data directory that the record belongs to. A recovery gives the directory another id.
    pub(super) directory: Option<DirectoryId>,
    /// The build that has computed the hashes of the states.
    pub(super) build: Build,
    /// In the order of the log. The file keeps the released name of this field.
    #[serde(rename = "marks")]
    pub(super) states: Vec<RecordedState>,
    /// The file with the whole of the last recorded state, if the member has stopped cleanly there.
    pub(super) at_stop: Option<SnapshotId>,
    /// The check that has found this member apart from a majority, and the message for the operator.
    pub(super) diverged: Option<(LogIndex, String)>,
    /// Whether the program gives each member a first state of its own, which the one in the log must not replace.
    pub(super) keeps_first_state: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) loaded: Option<LoadedSnapshot>,
    /// The fields of replayed commands that the build has not read, each with the first entry that may have it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) skipped: BTreeMap<String, LogIndex>,
    #[serde(default, skip_serializing_if = "Origin::is_default")]
    pub(super) origin: Origin,
    #[serde(default, skip_serializing_if = "InheritedLog::is_default")]
    pub(super) inherited: InheritedLog,
    /// The executable with which this member was last [in charge](crate::builds).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) in_charge: Option<Executable>,
    /// The index of the switch to that executable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) in_charge_since: Option<LogIndex>,
}

/// The hash of a state on which a majority of the voters has agreed, or with which this member has stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RecordedState {
    pub(super) position: LogPosition,
    pub(super) hash: StateHash,
}

impl RecordedState {
    /// Returns whether `later` has a new field, and lacks one in which this state had values.
    pub(super) fn suggests_rename_in(&self, later: &StateHash) -> bool {
        later.has_fields_beyond(&self.hash) && self.hash.has_values_beyond(later)
    }
}

impl SealedFile for StateRecord {
    const MAGIC: &[u8; 8] = b"raft-st\n";
}

impl StateRecord {
    /// Adds the newest state. The states that stay are the denser the newer they are.
    pub(super) fn add(&mut self, state: RecordedState) {
        let newest = state.position.index;
        self.states.retain(|earlier| earlier.position.index < newest);
        self.states.push(state);
        if self.states.len() > STATES_MAX {
            let index = |at: usize| self.states[at].position.index;
            let gap_per_age = |at: &usize| index(at + 1).since(index(at - 1)) * 64 / newest.since(index(*at));
            self.states.remove((1..STATES_MAX).min_by_key(gap_per_age).unwrap_or_default());
        }
    }
}

/// What the record of a member says of its past, for a replay without that member.
#[derive(Default)]
pub(crate) struct EarlierStates {
    pub(crate) build: Build,
    /// The last recorded state.
    pub(crate) last: Option<(LogPosition, StateHash)>,
    /// The state of the last stop, if the member has not replayed its log up to there since.
    pub(crate) at_stop: Option<SnapshotFile>,
}

impl EarlierStates {
    /// `path`: the directory of the group's snapshots. This changes no file.
    pub(crate) fn read(disk: &dyn Disk, path: &Path, group: GroupId, directory: DirectoryId) -> Self {
        let record = StateRecord::read(disk, &path.join(STATE_RECORD_FILE)).unwrap_or_default();
        let Some(mut record) = record.filter(|record| record.directory == Some(directory)) else {
            return Self::default();
        };
        let open = |id| SnapshotFile::open(disk, &path.join(STOP_STATE_FILE), group, id).ok();
        Self {
            build: record.build,
            last: record.states.pop().map(|state| (state.position, state.hash)),
            at_stop: record.at_stop.and_then(open),
        }
    }
}

/// Keeps the [`StateRecord`] of a running member. No file changes after it was dropped.
pub(crate) struct RecordFile {
    pub(super) found: StateRecord,
    pub(super) writer: Arc<RecordWriter>,
}

pub(super) struct RecordWriter {
    /// It is closed later than the group's own store, because the state of a stop is written after the member has stopped.
    pub(super) files: SnapshotStore,
    directory: DirectoryId,
    /// The newest record, until a thread begins to write it.
    waiting: Mutex<Option<StateRecord>>,
    /// Held while a record is written, so that an older one cannot overtake a newer one.
    writing: Mutex<()>,
    has_failed: AtomicBool,
}

impl RecordFile {
    /// Reads the record from the directory of a group's snapshots.
    pub(crate) fn open(snapshots: &SnapshotStore, directory: DirectoryId) -> Self {
        let files = snapshots.for_guard();
        let found = files.read_record::<StateRecord>().filter(|record| record.directory == Some(directory));
        let found = found.unwrap_or_default();
        if found.at_stop.is_none() {
            files.remove_stop_state();
        }
        let (waiting, writing, has_failed) = Default::default();
        Self { found, writer: Arc::new(RecordWriter { files, directory, waiting, writing, has_failed }) }
    }

    pub(super) fn take_found(&mut self) -> StateRecord {
        std::mem::take(&mut self.found)
    }

    /// Returns whether the last attempt to store the record has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.writer.has_failed.load(Ordering::Relaxed)
    }

    /// Stores the record on another thread. Only the newest record waits for a slow disk.
    pub(super) fn store_soon(&self, record: &StateRecord) {
        if !self.writer.replace_waiting(record) {
            let writer = Arc::clone(&self.writer);
            drop(start_blocking(move || writer.write_waiting()));
        }
    }
}

impl Drop for RecordFile {
    fn drop(&mut self) {
        self.writer.files.close();
    }
}

impl RecordWriter {
    pub(super) fn store(&self, record: &StateRecord) {
        self.replace_waiting(record);
        self.write_waiting();
    }

    /// Changes only the origin in the file. The guard's copy of the record may have changes that must wait for a checked replay.
    /// Returns whether the file has the origin now.
    pub(super) fn store_only(&self, origin: Origin) -> bool {
        self.write_waiting();
        let Some(stored) = self.files.read_record::<StateRecord>() else { return false };
        self.store(&StateRecord { origin, ..stored });
        !self.has_failed.load(Ordering::Relaxed)
    }

    /// Returns whether an earlier record was waiting.
    fn replace_waiting(&self, record: &StateRecord) -> bool {
        let record = StateRecord { directory: Some(self.directory), ..record.clone() };
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).replace(record).is_some()
    }

    fn write_waiting(&self) {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(record) = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take() else { return };
        let stored = self.files.store_record(&record);
        if !self.has_failed.swap(stored.is_err(), Ordering::Relaxed)
            && let Err(error) = stored
        {
            tracing::warn!(%error, "this member cannot record its state, so its next replay is checked only up to an earlier entry");
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::Term;

    use super::*;

    #[test]
    fn recorded_states_are_few_and_densest_at_the_end() {
        let mut record = StateRecord::default();
        for index in 1..=1_000 {
            record.add(RecordedState {
                position: LogPosition::new(Term::new(1), LogIndex::new(index)),
                hash: StateHash::opaque(0),
            });
        }
        let indexes = Vec::from_iter(record.states.iter().map(|state| state.position.index.get()));
        assert_eq!((indexes.len(), indexes[0], indexes[STATES_MAX - 1]), (STATES_MAX, 1, 1_000));
        assert!(indexes[STATES_MAX - 3] > 950, "{indexes:?}");
    }

    #[test]
    fn record_has_its_documented_bytes() {
        let bytes = b"\x86\xa9directory\x07\xa5build\x82\xaaexecutable\x00\xa7machine\x00\xa5marks\
            \x91\x82\xa8position\x82\xa4term\x01\xa5index\x09\xa4hash\x82\xa5whole\x05\xa6fields\xc0\
            \xa7at_stop\xc0\xa8diverged\x92\x09\xa2no\xb1keeps_first_state\xc2";
        let position = LogPosition::new(Term::new(1), LogIndex::new(9));
        let record = StateRecord {
            directory: Some(DirectoryId(7)),
            states: vec![RecordedState { position, hash: StateHash::opaque(5) }],
            diverged: Some((position.index, "no".to_owned())),
            ..StateRecord::default()
        };
        assert_eq!(crate::encoding::encode_to_vec(&record).unwrap(), bytes);
        assert_eq!(crate::encoding::decode_record::<StateRecord>(bytes).unwrap(), record);
    }
}
