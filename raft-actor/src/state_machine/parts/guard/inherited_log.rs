//! Keeps the commands that an earlier build has applied to a state on disk from being applied again.
//!
//! A database keeps its results, so it has no replay that could be checked. Therefore the first start of another build replaces the log
//! by a snapshot, and a database that was emptied before that halts at the first such command.

use raft_actor_core::LogIndex;
use serde::{Deserialize, Serialize};

use super::development::warn_of_emptied_database;
use super::record::StateRecord;
use super::{GuardNotice, GuardSetup, StateGuard};
use crate::callers::{CannotApplyCause, UndecodableEntry};
use crate::executable::Build;
use crate::remedy::Remedy;

/// What a record says of the entries whose results come from earlier builds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct InheritedLog {
    /// The last entry that they have applied.
    through: LogIndex,
    /// Whether the database was emptied, and the recorded build has not filled it again. The next start would not see that.
    is_rebuilding: bool,
}

impl InheritedLog {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The results through this entry come from earlier builds.
    pub(super) fn end_at(&mut self, index: LogIndex) {
        self.through = index;
    }
}

impl GuardSetup {
    /// Returns whether the state is on disk, and its record can tell builds apart.
    fn guards_database(&self) -> bool {
        !self.is_in_memory && self.build.is_some() && self.file.is_some() && self.may_take_snapshots
    }
}

impl StateGuard {
    /// Returns the last entry that has to leave the log, so that no other member applies it by the rules of this build. `applied`: the
    /// last entry of the state that the machine has loaded.
    pub(crate) fn inherited_through(&self, applied: LogIndex) -> LogIndex {
        if self.has_new_build { applied } else { self.record.inherited.through.min(applied) }
    }

    /// Records the build of a state on disk at its start, unless the state has to wait for a snapshot.
    pub(super) fn begin_on_disk(&mut self, found: &StateRecord, applied: LogIndex) {
        if !self.setup.guards_database() {
            return;
        }
        let is_emptied = self.setup.is_emptied || found.inherited.is_rebuilding;
        // Without a record, the earlier build is unknown. A recovery also empties a database, and must not halt.
        let has_other_build = self.follows_other_build && found.build != Build::default();
        let foreign_through = if has_other_build { self.setup.replays_through.index } else { found.inherited.through };
        self.record.build = found.build;
        let may_change_results = is_emptied && applied < foreign_through;
        if !may_change_results || self.is_replay_accepted() {
            self.take_over_database(applied);
        } else if self.setup.accepts_any_replay {
            warn_of_emptied_database();
            self.take_over_database(applied);
        } else {
            self.foreign_through = Some(foreign_through);
            self.record.inherited.is_rebuilding = true;
        }
        if self.record != *found {
            self.store_record();
        }
    }

    fn take_over_database(&mut self, applied: LogIndex) {
        self.foreign_through = None;
        self.record.build = self.setup.build.unwrap_or_default();
        self.record.inherited.is_rebuilding = false;
        if self.follows_other_build {
            self.record.inherited.end_at(applied);
        }
    }

    /// The database has reached this entry without applying a command of an earlier build.
    pub(super) fn on_database_reached(&mut self, index: LogIndex) {
        if self.foreign_through.is_some_and(|through| through <= index) {
            self.take_over_database(index);
            self.store_record();
        }
    }

    /// Fails if an earlier build has applied this command to the database that was emptied.
    pub(super) fn refuse_foreign_command(&mut self, index: LogIndex) -> Result<(), UndecodableEntry> {
        self.on_database_reached(index.prev());
        if self.foreign_through.is_none() {
            return Ok(());
        }
        self.notify(GuardNotice::NeedsSnapshot(index));
        let earlier = if self.follows_other_build {
            "Start the earlier build, which builds the database again; once that is ready, start this one"
        } else {
            "Put the database back"
        };
        let reason = format!(
            "the database was emptied, and another build has applied the commands from entry {index} on, so this node serves nothing. If \
             another member serves, wait: this node continues from its snapshot. Otherwise: {earlier}. To apply the commands by the rules \
             of this build instead, set the option accept_replay to {}; see docs/operate/RECOVERY.md#a-replay-that-differs",
            self.names_to_accept()
        );
        let entry = UndecodableEntry::new(CannotApplyCause::ReplayDiffers, index, reason);
        Err(UndecodableEntry { remedy: Some(Remedy::AcceptReplay), ..entry })
    }
}
