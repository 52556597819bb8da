//! Reads the record before its member starts.

use std::fmt::Display;

use raft_actor_core::DirectoryId;

use super::StateRecord;
use crate::executable::Build;
use crate::log_storage::LogError;
use crate::state_machine::formats::snapshots::{SnapshotId, SnapshotStore};
use crate::state_machine::parts::guard::nested_actors::OwnActors;
use crate::state_machine::parts::guard::record_writer::WriterOwner;
use crate::state_machine::parts::guard::recorded::{LoadedSnapshot, RecordedState};
use crate::state_machine::parts::guard::start_decision::FoundRecord;

/// The record of a member that is about to start.
pub(crate) struct RecordFile {
    found: StateRecord,
    file: WriterOwner<StateRecord>,
}

impl RecordFile {
    /// Reads the record from the directory of a group's snapshots.
    pub(crate) fn open(snapshots: &SnapshotStore, directory: DirectoryId) -> Result<Self, LogError> {
        let files = snapshots.for_guard();
        let found = match files.read_record::<StateRecord>()? {
            Some(record) if record.directory == Some(directory) => record,
            Some(_) | None => StateRecord { directory: Some(directory), ..StateRecord::default() },
        };
        if found.at_stop.is_none() {
            files.remove_stop_state();
        }
        Ok(Self { found, file: WriterOwner::new(files, warn_of_failed_store) })
    }

    /// Gives the record and its file to the running member.
    pub(super) fn into_parts(self) -> (StateRecord, WriterOwner<StateRecord>) {
        (self.found, self.file)
    }

    /// Warns of the edits of nested actors that have no effect.
    pub(crate) fn note_actors(&mut self, own: &OwnActors) {
        let Some(earlier) = self.found.actors.replace(own.versions()) else { return };
        own.warnings(&earlier).iter().for_each(|warning| crate::log::warn!("{warning}"));
    }

    /// Returns what the judgement of the start needs.
    pub(crate) fn summary(&self) -> FoundRecord {
        let found = &self.found;
        FoundRecord {
            build: found.build,
            last_state: found.states.last().map(|state| state.position.index),
            stop_state: found.at_stop.map(|id| id.position.index),
            diverged: found.diverged.clone(),
            stop: found.stop,
            settled_at: found.settled_at,
            has_answered: found.has_answered,
            inherited_through: found.inherited.through,
            is_rebuilding: found.inherited.is_rebuilding,
            in_charge: found.in_charge,
            in_charge_since: found.in_charge_since,
            awaits_first_switch: found.awaits_first_switch,
            is_strict: found.is_strict,
        }
    }

    pub(crate) fn build(&self) -> Build {
        self.found.build
    }

    pub(crate) fn states(&self) -> &[RecordedState] {
        &self.found.states
    }

    /// Returns what an earlier run has made of this snapshot.
    pub(crate) fn loaded(&self, id: SnapshotId) -> Option<&LoadedSnapshot> {
        let loaded = self.found.loaded.as_ref()?;
        if loaded.id == id { Some(loaded) } else { None }
    }

    /// This build has loaded the newest snapshot, and may serve from it. Until a replay is checked, the file stays as it is.
    pub(crate) fn on_snapshot_loaded(&mut self, snapshot: LoadedSnapshot, has_state_ahead: bool) {
        self.found.loaded = Some(snapshot);
        if !has_state_ahead {
            self.file.writer().store(&self.found);
        }
    }
}

fn warn_of_failed_store(error: &dyn Display) {
    crate::log::warn!(%error, "this member cannot record its state, so its next replay is checked only up to an earlier entry");
}
