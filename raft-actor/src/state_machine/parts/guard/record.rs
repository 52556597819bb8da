//! The file in which a member remembers its earlier states, and its only owner.
//!
//! No other file can change the record or write it. Each operation of [`Record`] says what has happened, and decides whether the
//! change has to be durable. An operation whose name begins with `note` changes only the memory, and a later one stores that too.
//!
//! Builds that do not know the file would not keep it true. So it has a name that they all take for an unfinished snapshot, which
//! they remove when they start. A damaged file counts as none, because a replay that is not checked is better than a false alarm.
//! A file that cannot be read fails the start, because it may be intact: the member would overwrite it, and remove the state of its stop.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_actor_core::{DirectoryId, LogIndex, LogPosition};
use serde::{Deserialize, Serialize};

use super::nested_actors::ActorVersions;
use super::record_writer::{RecordWriter, WriterOwner};
use super::recorded::{LoadedSnapshot, RecordedState, add_state};
use super::rules::name_of_replay;
use super::setup::GuardSetup;
use super::start_decision::{DatabaseStart, FirstPhase, GuardStart};
use crate::envelope::VerdictStatus;
use crate::executable::{Build, Executable};
use crate::log_storage::SealedFile;
use crate::state_machine::formats::snapshots::{SnapshotId, SnapshotStore};
use crate::verdict::Stop;

mod at_start;
mod earlier_states;

pub(crate) use at_start::RecordFile;
pub(crate) use earlier_states::EarlierStates;

/// What a member knows about its states in earlier runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct StateRecord {
    /// The data directory that the record belongs to. A recovery gives the directory another id.
    directory: Option<DirectoryId>,
    /// The build that has computed the hashes of the states.
    build: Build,
    /// In the order of the log. The file keeps the released name of this field.
    #[serde(rename = "marks")]
    states: Vec<RecordedState>,
    /// The file with the whole of the last recorded state, if the member has stopped cleanly there.
    at_stop: Option<SnapshotId>,
    /// The last verdict that has stopped this member, and the message for the operator.
    diverged: Option<(LogIndex, String)>,
    #[serde(default, skip_serializing_if = "Stop::is_default")]
    stop: Stop,
    /// A replay passes the verdicts through this entry, because this member's state was named or chosen there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settled_at: Option<LogIndex>,
    /// Whether this member may have answered a write from its state.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_answered: bool,
    /// Whether the program gives each member a first state of its own, which the one in the log must not replace.
    keeps_first_state: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    loaded: Option<LoadedSnapshot>,
    /// The fields of replayed commands that the build has not read, each with the first entry that may have it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    skipped: BTreeMap<String, LogIndex>,
    #[serde(default, skip_serializing_if = "InheritedLog::is_default")]
    inherited: InheritedLog,
    /// The executable with which this member was last [in charge](crate::builds).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    in_charge: Option<Executable>,
    /// The index of the switch to that executable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    in_charge_since: Option<LogIndex>,
    /// Whether `build` runs the user's code, and has a state although none is in charge. Only an executable that allows mixed builds may then follow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    awaits_first_switch: bool,
    /// Whether a check may keep this member from serving. Without this field, the record may be that of a *lenient* program, whose members
    /// were allowed to differ. They then keep serving until they have agreed once, so that the group can get a build with a digest.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_strict: bool,
    /// The actors of the last build that has stored this record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    actors: Option<ActorVersions>,
}

/// What a record says of the entries whose results come from earlier builds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct InheritedLog {
    /// The last entry that they have applied.
    through: LogIndex,
    /// Whether the database was emptied, and the recorded build has not filled it again. The next start would not see that.
    is_rebuilding: bool,
}

impl InheritedLog {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl SealedFile for StateRecord {
    const MAGIC: &[u8; 8] = b"raft-st\n";
}

/// How far an emptied database has been filled again, without applying a command of an earlier build.
#[derive(Clone, Copy)]
pub(super) enum Refill {
    NotNeeded,
    /// Until it is filled, the record stays that of the earlier build.
    Pending,
    Completed,
}

/// The record of a running member.
pub(super) struct Record {
    content: StateRecord,
    /// `None` if the member has no data directory.
    file: Option<WriterOwner<StateRecord>>,
    own: Option<Build>,
    may_start_threads: bool,
    /// Whether another build than this one may have applied the log before.
    follows_other_build: bool,
    /// Whether the member has started without a record, and has applied no command since.
    lacks_record: bool,
    /// See [`FoundState::may_change_rules`](super::start_decision::FoundState::may_change_rules).
    may_change_rules: bool,
    knows_build_in_charge: bool,
    /// Whether a command has led to the state, here or on another member. Otherwise another executable has no result to change.
    has_state: bool,
}

impl Record {
    /// Makes the changes that the start of a member has decided on.
    pub(super) fn begin(file: Option<RecordFile>, setup: &GuardSetup, start: &GuardStart) -> Self {
        let (content, file) = match file.map(RecordFile::into_parts) {
            Some((found, file)) => (found, Some(file)),
            None => (StateRecord::default(), None),
        };
        let plan = start.record;
        let mut record = Self {
            content,
            file,
            own: setup.rules.build,
            may_start_threads: setup.may_start_threads,
            follows_other_build: plan.follows_other_build,
            lacks_record: plan.stores_at_first_command,
            may_change_rules: plan.may_change_rules,
            knows_build_in_charge: plan.knows_build_in_charge,
            has_state: plan.has_results,
        };
        record.content.has_answered = plan.has_answered;
        record.content.states.retain(|state| state.position.index > start.applied);
        record.content.is_strict = plan.is_strict;
        let found = record.content.clone();
        if plan.forgets_states {
            record.content.states.clear();
        }
        if plan.forgets_skipped {
            record.content.skipped.clear();
        }
        if plan.takes_over {
            record.take_over();
        }
        if plan.forgets_stop_state {
            record.forget_stop_state();
        }
        match start.database {
            DatabaseStart::Unguarded => {}
            DatabaseStart::TakeOver | DatabaseStart::TakeOverAfterEdit => record.take_over_database(start.applied),
            DatabaseStart::AwaitSnapshot { .. } => record.content.inherited.is_rebuilding = true,
        }
        if start.database != DatabaseStart::Unguarded && record.content != found {
            record.store();
        }
        if let Some(index) = plan.takes_charge_at {
            record.on_switch(index, false);
        }
        if start.phase == FirstPhase::Over {
            record.store_wait_for_switch();
        }
        record
    }

    /// Returns whether another build than this one may have applied the log before this run.
    pub(super) fn follows_other_build(&self) -> bool {
        self.follows_other_build
    }

    /// Returns what the operator gives `accept_replay` to give up the results of that build.
    pub(super) fn name_to_accept(&self) -> String {
        name_of_replay(self.content.build, self.follows_other_build)
    }

    pub(super) fn states(&self) -> &[RecordedState] {
        &self.content.states
    }

    pub(super) fn skipped(&self) -> &BTreeMap<String, LogIndex> {
        &self.content.skipped
    }

    pub(super) fn diverged(&self) -> Option<&(LogIndex, String)> {
        self.content.diverged.as_ref()
    }

    /// Returns how a verdict has stopped this member, if one has.
    pub(super) fn stop(&self) -> Option<Stop> {
        self.content.diverged.is_some().then_some(self.content.stop)
    }

    pub(super) fn verdict_status(&self) -> VerdictStatus {
        match self.stop() {
            Some(stop) => stop.status(),
            None if self.content.is_strict => VerdictStatus::Serves,
            None => VerdictStatus::Exempt,
        }
    }

    /// Returns whether a verdict at this entry still says anything of this member. In a replay, it may know a later one.
    pub(super) fn heeds_verdict_at(&self, index: LogIndex) -> bool {
        let knows_later_stop = self.diverged().is_some_and(|(stopped_at, _)| *stopped_at > index);
        self.content.settled_at < Some(index) && !knows_later_stop
    }

    /// Returns the hash of the recorded state at this entry, if there is one.
    pub(super) fn hash_at(&self, index: LogIndex, ignores_order: bool) -> Option<u64> {
        let hash = &self.content.states.iter().find(|state| state.position.index == index)?.hash;
        Some(if ignores_order { hash.any_order.unwrap_or(hash.whole) } else { hash.whole })
    }

    pub(super) fn has_answered(&self) -> bool {
        self.content.has_answered
    }

    pub(super) fn is_strict(&self) -> bool {
        self.content.is_strict
    }

    pub(super) fn keeps_first_state(&self) -> bool {
        self.content.keeps_first_state
    }

    /// Returns the file of the last stop, if it holds the state at this position.
    pub(super) fn stop_state_at(&self, position: LogPosition) -> Option<SnapshotId> {
        let id = self.content.at_stop?;
        if id.position == position { Some(id) } else { None }
    }

    /// The member applies a command that no recorded state covers.
    pub(super) fn on_command(&mut self) {
        self.has_state = true;
        self.store_wait_for_switch();
        // After a crash before the first check, the next build could not know that another one has answered the commands.
        if std::mem::take(&mut self.lacks_record) {
            self.store_soon();
        }
    }

    /// Stores whether this build has a state that no switch protects, once the record is its own.
    fn store_wait_for_switch(&mut self) {
        let awaits = self.may_change_rules && self.has_state && !self.knows_build_in_charge;
        if self.is_own() && std::mem::replace(&mut self.content.awaits_first_switch, awaits) != awaits {
            self.store_soon();
        }
    }

    /// The member is about to answer a write. It has to know that after a crash, because its snapshot may keep the result.
    pub(super) fn on_answer(&mut self) {
        if !std::mem::replace(&mut self.content.has_answered, true) {
            self.store();
        }
    }

    /// The members have agreed at a check. `agreed`: the state to record. `covered`: the end of the newest snapshot.
    pub(super) fn on_agreement(&mut self, agreed: Option<RecordedState>, covered: LogIndex) {
        if self.note_state(agreed, covered) {
            self.store_soon();
        }
    }

    /// Returns whether there is a new state.
    fn note_state(&mut self, state: Option<RecordedState>, covered: LogIndex) -> bool {
        self.content.states.retain(|state| state.position.index > covered);
        let Some(state) = state else { return false };
        add_state(&mut self.content.states, state);
        true
    }

    /// A verdict names this member's state. Like [`on_agreement`](Self::on_agreement), but durable at once, because a replay then
    /// passes the verdicts through `settled`.
    pub(super) fn on_named(&mut self, settled: LogIndex, named: Option<RecordedState>, covered: LogIndex) {
        self.note_state(named, covered);
        self.note_served(settled);
        self.store();
    }

    fn note_served(&mut self, settled: LogIndex) {
        self.content.diverged = None;
        self.content.stop = Stop::default();
        if settled > LogIndex::ZERO {
            self.content.settled_at = self.content.settled_at.max(Some(settled));
        }
    }

    /// The verdict at this index stops the member. That is durable before a snapshot or a commit can cover the entry.
    pub(super) fn on_stopped(&mut self, index: LogIndex, stop: Stop, reason: String) {
        self.content.diverged = Some((index, reason));
        self.content.stop = stop;
        self.content.is_strict = true;
        self.store();
    }

    /// All members have had one state, so they are not meant to differ.
    pub(super) fn become_strict(&mut self) {
        if !std::mem::replace(&mut self.content.is_strict, true) && self.is_own() {
            self.store_soon();
        }
    }

    /// Returns false if a restart would forget that a verdict has stopped this member, even after a further attempt to store that.
    pub(super) fn ensure_stop_is_stored(&mut self) -> bool {
        let is_unstored = |record: &Self| {
            record.stop().is_some() && record.file.as_ref().is_some_and(|file| file.writer().has_failed())
        };
        if is_unstored(self) {
            self.store();
        }
        !is_unstored(self)
    }

    /// The others take this member's state at this entry. Its recorded states stay, because they guard the replay until it has a snapshot.
    pub(super) fn on_state_chosen(&mut self, index: LogIndex) {
        if let Some((stopped_at, _)) = self.content.diverged {
            self.note_served(index.max(stopped_at));
            self.store();
        }
    }

    /// The state is that of another member from this entry on. So the recorded states no longer count.
    pub(super) fn on_state_replaced(&mut self, index: LogIndex, refill: Refill) {
        let had_record = !self.content.states.is_empty() || self.content.diverged.is_some();
        self.content.states = Vec::new();
        self.note_served(LogIndex::ZERO);
        // After the loss of a part of the log, this state may be earlier than a verdict that has named the old one.
        let had_record = self.content.settled_at.take().is_some() || had_record;
        self.content.has_answered = false;
        match refill {
            // The replay may not have ended, and the next recorded states are those of this build.
            Refill::NotNeeded => self.take_over(),
            Refill::Pending => {}
            Refill::Completed => self.on_database_refilled(index),
        }
        self.forget_stop_state();
        self.has_state = true;
        self.store_wait_for_switch();
        if had_record {
            self.store();
        }
    }

    /// The emptied database has reached this entry, and with it all commands of the earlier build.
    pub(super) fn on_database_refilled(&mut self, index: LogIndex) {
        self.take_over_database(index);
        self.store();
    }

    /// The replay has passed its last recorded state, so this build takes the record over. `skipped`: the fields that it has not read.
    pub(super) fn on_replay_passed(&mut self, confirmed: Vec<RecordedState>, skipped: &BTreeMap<String, LogIndex>) {
        if self.follows_other_build {
            self.content.skipped.clone_from(skipped);
        }
        let has_changed =
            confirmed != self.content.states || self.content.at_stop.is_some() || self.follows_other_build;
        self.content.states = confirmed;
        self.take_over();
        self.forget_stop_state();
        self.has_state = true;
        self.store_wait_for_switch();
        if has_changed {
            self.store();
        }
    }

    /// This build has replayed commands for which no state is recorded. The record has to name it, so that the next start does not warn.
    pub(super) fn on_unrecorded_replayed(&mut self) {
        self.store_wait_for_switch();
        self.store();
    }

    /// Returns whether the member has been in charge after a later switch than the one at this index. It then only replays its past,
    /// as in a rollback from a snapshot that precedes that switch. So it must not count as left behind, which would make it ready at once.
    pub(super) fn knows_later_switch(&self, index: LogIndex) -> bool {
        self.content.in_charge_since > Some(index)
    }

    /// This build is in charge after the switch at this index. The record has to say so, because that tells an earlier build from a new
    /// one after a restart. `ends`: whether any build may run the later commands.
    pub(super) fn on_switch(&mut self, index: LogIndex, ends: bool) {
        let own = self.own.map(Build::executable);
        let has_been_in_charge = own.is_some() && self.content.in_charge == own;
        let is_recorded = has_been_in_charge && self.content.in_charge_since == Some(index);
        if !self.knows_later_switch(index) {
            self.knows_build_in_charge = !ends;
        }
        // The first switch follows a check at which all members agree.
        self.content.is_strict = true;
        self.store_wait_for_switch();
        if !is_recorded && !self.knows_later_switch(index) {
            self.content.in_charge = own;
            self.content.in_charge_since = Some(index);
            self.store_soon();
        }
    }

    /// Each run of the constructor may give another state, so the first state in the log must not replace it.
    pub(super) fn keep_first_state(&mut self) {
        if !std::mem::replace(&mut self.content.keeps_first_state, true) {
            self.store();
        }
    }

    /// The member serves from the snapshot of another member, although it has not read all of it.
    pub(super) fn on_snapshot_received(&mut self, snapshot: LoadedSnapshot) {
        self.note_loaded(snapshot);
        self.store();
    }

    pub(super) fn note_loaded(&mut self, snapshot: LoadedSnapshot) {
        self.content.loaded = Some(snapshot);
    }

    /// This build does not read a field that replayed commands have, from this entry on.
    pub(super) fn note_skipped(&mut self, field: String, from: LogIndex) {
        self.content.skipped.insert(field, from);
    }

    /// The results through this entry come from earlier builds.
    pub(super) fn note_inherited_results(&mut self, through: LogIndex) {
        self.content.inherited.through = through;
    }

    /// Returns the record for the thread that writes the state of the stop. `None` if the member has no data directory.
    pub(super) fn for_stop(&self) -> Option<StopRecord> {
        let writer = Arc::clone(self.file.as_ref()?.writer());
        Some(StopRecord { content: self.content.clone(), writer })
    }

    /// Returns whether this build has taken the record over. Until then, the record stays as the earlier build needs it.
    fn is_own(&self) -> bool {
        self.own == Some(self.content.build)
    }

    fn take_over(&mut self) {
        self.content.build = self.own.unwrap_or_default();
    }

    /// This build takes charge of a database at this entry. Call this before [`on_switch`](Self::on_switch), which stores the record.
    pub(super) fn on_database_switched(&mut self, index: LogIndex) {
        let was_other_in_charge =
            self.content.in_charge.is_some() && self.content.in_charge != self.own.map(Build::executable);
        if was_other_in_charge || self.content.inherited.is_rebuilding {
            self.take_over_database(index);
        }
    }

    fn take_over_database(&mut self, applied: LogIndex) {
        self.take_over();
        self.content.inherited.is_rebuilding = false;
        if self.follows_other_build {
            self.note_inherited_results(applied);
        }
    }

    /// Removes the state of the last stop. The caller stores the record.
    fn forget_stop_state(&mut self) {
        if self.content.at_stop.take().is_some()
            && let Some(file) = &self.file
        {
            file.writer().files().remove_stop_state();
        }
    }

    /// Returns when the record is durable, or has failed to become so.
    fn store(&self) {
        if let Some(file) = &self.file {
            file.writer().store(&self.content);
        }
    }

    /// Stores the record on another thread, if the member may start one.
    fn store_soon(&self) {
        if !self.may_start_threads {
            return self.store();
        }
        if let Some(file) = &self.file {
            file.writer().store_soon(&self.content);
        }
    }
}

/// The record of a member that has stopped cleanly.
pub(super) struct StopRecord {
    content: StateRecord,
    writer: Arc<RecordWriter<StateRecord>>,
}

impl StopRecord {
    /// Returns the directory into which the state of the stop is written.
    pub(super) fn files(&self) -> SnapshotStore {
        self.writer.files().clone()
    }

    pub(super) fn store_hash(&mut self, state: RecordedState) {
        add_state(&mut self.content.states, state);
        self.writer.store(&self.content);
    }

    pub(super) fn store_stop_state(&mut self, id: SnapshotId) {
        self.content.at_stop = Some(id);
        self.writer.store(&self.content);
    }
}

#[cfg(test)]
mod tests;
