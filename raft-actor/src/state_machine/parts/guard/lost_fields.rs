//! Keeps a strict member from serving a state that has lost stored values, because a field was moved or renamed.
//!
//! | the values come from | the member decides |
//! |---|---|
//! | its newest snapshot | at the last recorded state. If none lies ahead, at its start |
//! | the first state, or the commands of the replay | at the last recorded state |
//! | the snapshot of another member | when it has loaded that |
//!
//! A member that has halted takes no snapshot, and its record stays that of the earlier build. So that build finds its data.
//!
//! The operator accepts a loss under a name of its own, which accepts no changed replay. So the remaining fields are compared as usual.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::sync::{Arc, Weak};

use raft_actor_core::LogIndex;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::any_state::AnyState;
use super::development::advise_on_loss_after_edit;
use super::loss_decision::{is_loss, misleads_new_members};
use super::record::{RecordFile, RecordedState, StateRecord};
use super::replay::ReplayPhase;
use super::replay_refusal::is_accepted;
use super::{GuardSetup, Guarded, StateGuard};
use crate::builds::LoadOutcome;
use crate::callers::{CannotApplyCause, UndecodableEntry};
use crate::encoding::skipped::{Unread, while_surveying};
use crate::encoding::survey::{Dropped, Survey};
use crate::encoding::{Comparison, StateHash};
use crate::executable::Build;
use crate::remedy::Remedy;
use crate::state_machine::formats::snapshots::{SnapshotFile, SnapshotId};
use crate::state_machine::parts::sessions::Sessions;

/// Maximum number of fields that a message names.
const NAMED_MAX: usize = 5;

/// What a build that has served has made of a snapshot that another build may have written. It is a part of the record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LoadedSnapshot {
    id: SnapshotId,
    build: Build,
    hash: Option<StateHash>,
    /// Whether the member has to replace it, because a new member would refuse it.
    is_outdated: bool,
}

/// What the host says about losses.
#[derive(Clone, Default)]
pub(crate) struct LossRules {
    /// Whether the program is strict, and keeps its state in memory.
    pub(crate) is_binding: bool,
    pub(crate) build: Build,
    pub(crate) accepts_replay_of: Option<Arc<str>>,
}

/// What a member knows about the stored values that its build has dropped.
#[derive(Default)]
pub(crate) struct LossWatch {
    rules: LossRules,
    /// The loaded snapshot has dropped values, and the replay has yet to show whether that matters.
    suspicion: Option<Suspicion>,
    /// The names that were skipped in the first state, and those of them whose values are gone.
    skipped_in_first_state: BTreeSet<String>,
    dropped_of_first_state: BTreeSet<String>,
    /// The fields whose loss the operator has accepted.
    given_up: BTreeSet<String>,
    refusal: Option<UndecodableEntry>,
    wants_snapshot: bool,
    /// Whether the state of the stop has become the newest snapshot, and still has fields that were given up.
    has_outdated_stop_state: bool,
}

struct Suspicion {
    dropped: Dropped,
    /// The decision if the replay shows nothing.
    is_loss: bool,
    snapshot: LoadedSnapshot,
}

impl LossRules {
    /// Returns what the operator gives `accept_replay` to accept a loss. It accepts nothing under another executable.
    pub(crate) fn own_name(&self) -> String {
        format!("{:08x}", xxh3_64(self.build.to_string().as_bytes()) as u32)
    }

    pub(crate) fn accepts_loss(&self) -> bool {
        is_accepted(self.accepts_replay_of.as_deref(), &self.own_name())
    }

    /// Fails if `state` would lose values of this snapshot. That is for a recovery and a salvage, which save the state before a member runs.
    pub(crate) fn check_snapshot(&self, state: &dyn AnyState, snapshot: &SnapshotFile) -> io::Result<()> {
        if !self.is_binding || self.accepts_loss() {
            return Ok(());
        }
        let dropped = survey_snapshot(state, snapshot, &Unread::default());
        if !is_loss(&dropped, None) {
            return Ok(());
        }
        Err(io::Error::other(format!("{}. {}", describe_loss(&dropped.fields), advise(&self.own_name()))))
    }
}

impl LossWatch {
    /// Examines the `state` of a member that is about to start. `loaded`: the snapshot that it comes from. This may take long.
    pub(crate) fn at_start(
        rules: LossRules,
        state: &dyn AnyState,
        loaded: Option<(&SnapshotFile, &Unread)>,
        file: Option<&mut RecordFile>,
    ) -> Self {
        let mut watch = Self { rules, ..Self::default() };
        if let Some(((snapshot, unread), file)) = loaded.zip(file).filter(|_| watch.rules.is_binding) {
            watch.examine_newest(state, snapshot, unread, file);
        }
        watch
    }

    fn examine_newest(
        &mut self,
        state: &dyn AnyState,
        snapshot: &SnapshotFile,
        unread: &Unread,
        file: &mut RecordFile,
    ) {
        let id = snapshot.id();
        let record = &file.found;
        if let Some(known) = record.loaded.as_ref().filter(|known| known.id == id && known.build == self.rules.build) {
            self.wants_snapshot = known.is_outdated;
            return;
        }
        if record.build == self.rules.build && unread.skipped.is_empty() {
            return;
        }
        let hash = state.digest_of_all().compute(&|| true).ok();
        let last = record.states.last().filter(|last| last.position.index >= id.position.index);
        let has_state_ahead = last.is_some_and(|last| last.position.index > id.position.index);
        // Most states have a tagged enum, so a survey of each would slow down most upgrades.
        let may_be_renamed = hash.as_ref().zip(last).and_then(|(hash, last)| hash.has_lost_values_of(&last.hash));
        let needs_survey = !unread.skipped.is_empty() || (unread.has_buffered && may_be_renamed != Some(false));
        let dropped = if needs_survey { survey_snapshot(state, snapshot, unread) } else { Dropped::default() };
        let is_lost_since = hash.as_ref().filter(|_| !dropped.fields.is_empty());
        let is_lost_since = is_lost_since.and_then(|hash| compare_at_snapshot(record, id, state, hash));
        let is_loss = is_loss(&dropped, is_lost_since);
        let snapshot =
            LoadedSnapshot { id, build: self.rules.build, hash, is_outdated: misleads_new_members(&dropped) };
        let is_open = has_state_ahead && !dropped.fields.is_empty() && is_lost_since.is_none();
        if is_loss || is_open {
            if !self.rules.accepts_loss() {
                self.suspicion = Some(Suspicion { dropped, is_loss, snapshot });
                return;
            }
            self.give_up(dropped.fields);
        }
        self.wants_snapshot = snapshot.is_outdated;
        file.found.loaded = Some(snapshot);
        // Until a replay is checked, the record stays as it is.
        if !has_state_ahead {
            file.writer.store(&file.found);
        }
    }

    fn give_up(&mut self, mut fields: BTreeSet<String>) {
        tracing::warn!("this node gives up the values of the stored {}, as it was told to", name_fields(&fields));
        self.given_up.append(&mut fields);
    }

    pub(super) fn is_given_up(&self, field: &str) -> bool {
        self.given_up.contains(field)
    }

    /// Returns the name under which the operator has accepted a loss, if that has happened.
    pub(super) fn accepted_name(&self) -> Option<String> {
        self.rules.accepts_loss().then(|| self.rules.own_name())
    }

    /// The machine has reached a check, so a snapshot would now be newer than the state of the stop.
    pub(super) fn on_check(&mut self) {
        self.wants_snapshot |= std::mem::take(&mut self.has_outdated_stop_state);
    }

    /// Returns whether the loaded snapshot may have lost values, so that it must not be shown before the replay is checked.
    pub(super) fn is_suspicious(&self) -> bool {
        self.suspicion.is_some()
    }
}

impl GuardSetup {
    fn refuse_loss(&mut self, index: LogIndex, fields: &BTreeSet<String>) -> UndecodableEntry {
        let name = self.losses.rules.own_name();
        let advice = if self.accepts_any_replay { advise_on_loss_after_edit(&name) } else { advise(&name) };
        let reason = format!(
            "{}, so this node serves nothing, and takes no snapshot. {advice}; see docs/operate/RECOVERY.md#a-lost-field",
            describe_loss(fields)
        );
        let entry = UndecodableEntry::new(CannotApplyCause::ReplayDiffers, index, reason);
        self.losses.refusal.insert(UndecodableEntry { remedy: Some(Remedy::AcceptLoss), ..entry }).clone()
    }
}

impl StateGuard {
    /// Returns why this member must not serve, if it has lost stored values.
    pub(crate) fn loss(&self) -> Option<UndecodableEntry> {
        self.setup.losses.refusal.clone()
    }

    /// Returns the entry after which the state must not be shown until the replay is checked. `applied`: the last entry of the loaded state.
    pub(crate) fn unproven_after(&self, applied: LogIndex) -> LogIndex {
        if self.setup.losses.is_suspicious() { applied.prev() } else { applied }
    }

    /// Halts the member from its start if the loaded snapshot has lost values, and no replay can show otherwise. The record then stays
    /// that of the `earlier` build.
    pub(super) fn refuse_loss_at_start(&mut self, earlier: Build, applied: LogIndex) {
        let is_replaying = self.replay.is_running();
        let suspicion = self.setup.losses.suspicion.take_if(|_| !is_replaying);
        if let Some(Suspicion { dropped, .. }) = suspicion.filter(|suspicion| suspicion.is_loss) {
            self.setup.refuse_loss(applied, &dropped.fields);
            self.record.build = earlier;
            self.has_new_build = false;
            self.hold_version();
        }
    }

    fn hold_version(&mut self) {
        let _version_hold = self.setup.version_holders.as_ref().and_then(Weak::upgrade);
        self.replay = ReplayPhase::Refused { _version_hold };
    }

    /// Returns whether to replace the newest snapshot now. That has to wait until the replay has turned out right.
    pub(super) fn take_wish_for_snapshot(&mut self) -> bool {
        match self.replay {
            ReplayPhase::Unrecorded { .. } | ReplayPhase::Over => std::mem::take(&mut self.setup.losses.wants_snapshot),
            ReplayPhase::Comparing(_) | ReplayPhase::Skipping { .. } | ReplayPhase::Refused { .. } => false,
        }
    }

    /// The machine may have loaded the first state, which is `saved`, and has left this of it unread.
    pub(crate) fn examine_first_state(&mut self, machine: &dyn Guarded, saved: &[u8], unread: Unread) {
        // The warning of skipped fields follows the batch.
        unread.note();
        let losses = &mut self.setup.losses;
        if losses.rules.is_binding && self.follows_other_build && self.replay.is_running() && !unread.is_empty() {
            losses.dropped_of_first_state = survey(machine.state(), &mut { saved }, &unread).fields;
            losses.skipped_in_first_state = unread.skipped;
        }
    }

    /// Fails if the replay has reached its last `recorded` state without values that it had then. `replayed`: the present hash.
    pub(super) fn refuse_loss_in_replay(
        &mut self,
        machine: &dyn Guarded,
        recorded: &RecordedState,
        replayed: Option<&StateHash>,
    ) -> Result<(), UndecodableEntry> {
        let losses = &mut self.setup.losses;
        if !losses.rules.is_binding {
            return Ok(());
        }
        let suspicion = losses.suspicion.take();
        let mut dropped = suspicion.as_ref().map(|suspicion| suspicion.dropped.clone()).unwrap_or_default();
        dropped.fields.append(&mut losses.dropped_of_first_state);
        let is_new =
            |name: &&String| !self.record.skipped.contains_key(*name) && !losses.skipped_in_first_state.contains(*name);
        dropped.fields.extend(self.skipped_fields.keys().filter(is_new).cloned());
        let replayed = replayed.filter(|hash| !dropped.fields.is_empty() && covers_all(machine.state(), hash));
        let is_lost_since = replayed.and_then(|replayed| replayed.has_lost_values_of(&recorded.hash));
        let at_snapshot = suspicion.as_ref().map(|suspicion| suspicion.is_loss);
        if is_loss(&dropped, is_lost_since.or(at_snapshot)) {
            if !losses.rules.accepts_loss() {
                return Err(self.setup.refuse_loss(machine.covered().position.index, &dropped.fields));
            }
            losses.give_up(dropped.fields);
        }
        if let Some(Suspicion { snapshot, .. }) = suspicion {
            losses.wants_snapshot = snapshot.is_outdated;
            self.record.loaded = Some(snapshot);
        }
        Ok(())
    }

    /// The machine has loaded the snapshot of another member, and has left this of it unread. [`loss`](Self::loss) has the result.
    pub(crate) fn examine_received(&mut self, machine: &dyn Guarded, snapshot: &SnapshotFile, unread: &Unread) {
        let losses = &mut self.setup.losses;
        losses.suspicion = None;
        losses.refusal = None;
        if !losses.rules.is_binding || unread.skipped.is_empty() {
            return;
        }
        let id = snapshot.id();
        let dropped = survey_snapshot(machine.state(), snapshot, unread);
        let is_loss = is_loss(&dropped, None);
        if is_loss {
            if !losses.rules.accepts_loss() {
                self.setup.refuse_loss(id.position.index, &dropped.fields);
                return self.hold_version();
            }
            losses.give_up(dropped.fields);
        }
        losses.wants_snapshot = is_loss;
        self.record_loaded(machine, id, is_loss);
        self.store_record();
    }

    /// The machine has loaded the state of the stop, which is now the newest snapshot. The caller stores the record.
    pub(super) fn on_stop_state_adopted(&mut self, machine: &dyn Guarded, id: SnapshotId) {
        if !self.setup.losses.given_up.is_empty() {
            self.setup.losses.has_outdated_stop_state = true;
            self.record_loaded(machine, id, true);
        }
    }

    fn record_loaded(&mut self, machine: &dyn Guarded, id: SnapshotId, is_outdated: bool) {
        let hash = machine.state().digest_of_all().compute(&|| true).ok();
        self.record.loaded = Some(LoadedSnapshot { id, build: self.setup.losses.rules.build, hash, is_outdated });
    }
}

/// Returns whether `state`, with this `hash`, has lost values that the previous build has read from the same snapshot, if that is known.
fn compare_at_snapshot(record: &StateRecord, id: SnapshotId, state: &dyn AnyState, hash: &StateHash) -> Option<bool> {
    if let Some(known) = record.loaded.as_ref().filter(|known| known.id == id) {
        let earlier = known.hash.as_ref()?;
        // The previous build may have read a stored name through an `alias`. Both builds then have the same fields.
        let has_other_values = hash.compare(earlier, false) == Comparison::Differs;
        return hash.has_lost_values_of(earlier).map(|is_lost| is_lost || has_other_values);
    }
    let recorded = record.states.iter().find(|recorded| recorded.position == id.position)?;
    let compared = state.compared_digest().compute(&|| true).ok().filter(|compared| compared.whole == hash.whole)?;
    compared.has_lost_values_of(&recorded.hash)
}

/// Returns whether the `compared` hash of a state covers all its fields. Otherwise it cannot show that none is lost.
fn covers_all(state: &dyn AnyState, compared: &StateHash) -> bool {
    state.digest_of_all().compute(&|| true).is_ok_and(|all| all.whole == compared.whole)
}

/// Returns what a standby has made of the snapshot of another build. `loaded`: what the `state` has left unread, or why it cannot be loaded.
pub(crate) fn judge_foreign_load(
    state: &dyn AnyState,
    snapshot: &SnapshotFile,
    loaded: Result<Unread, String>,
) -> LoadOutcome {
    match loaded {
        Ok(unread) if unread.is_empty() => LoadOutcome::Loaded { dropped: BTreeSet::new() },
        Ok(unread) => LoadOutcome::Loaded { dropped: survey_snapshot(state, snapshot, &unread).fields },
        Err(error) => LoadOutcome::Failed(error),
    }
}

/// Like [`survey`], for a file in the format of a snapshot.
pub(super) fn survey_snapshot(state: &dyn AnyState, snapshot: &SnapshotFile, unread: &Unread) -> Dropped {
    let mut body = snapshot.body();
    match Sessions::load(&mut body) {
        Ok(_) => survey(state, &mut body, unread),
        Err(_) => Dropped { fields: unread.skipped.clone(), lacks_fields: false },
    }
}

/// Returns what a state of this type drops of a saved one. If no copy can load that, only what an earlier load has left `unread` is known.
fn survey(state: &dyn AnyState, saved: &mut dyn Read, unread: &Unread) -> Dropped {
    let surveyed = state.copy().and_then(|mut copy| survey_copy(&mut *copy, saved).ok());
    surveyed.unwrap_or_else(|| Dropped { fields: unread.skipped.clone(), lacks_fields: false })
}

fn survey_copy(copy: &mut dyn AnyState, saved: &mut dyn Read) -> io::Result<Dropped> {
    let mut survey = Survey::default();
    let (loaded, unread) = Unread::during(|| while_surveying(&mut survey, || copy.read_state(saved)));
    loaded?;
    if unread.is_empty() {
        return Ok(Dropped::default());
    }
    let mut again = Vec::new();
    copy.write_state(&mut again)?;
    survey.begin_saved_again();
    Unread::during(|| while_surveying(&mut survey, || copy.read_state(&mut again.as_slice()))).0?;
    Ok(survey.finish(&unread.skipped))
}

fn name_fields(fields: &BTreeSet<String>) -> String {
    let names = Vec::from_iter(fields.iter().take(NAMED_MAX).map(|name| format!("`{name}`"))).join(", ");
    if fields.len() == 1 { format!("field {names}") } else { format!("fields {names}") }
}

fn describe_loss(fields: &BTreeSet<String>) -> String {
    format!(
        "this build does not read the values of the stored {}, and has a field that the stored state lacks. A move or a rename would \
         lose these values",
        name_fields(fields)
    )
}

fn advise(name: &str) -> String {
    format!(
        "Start the earlier build, which finds its data, and let the new one keep the stored name, with \
         #[serde(rename = \"old name\", alias = \"new name\")] or #[serde(flatten)]. If another member or shard serves with this build, \
         it may have stored the new name, so go straight to the corrected build. To give these values up for good instead, set the \
         option accept_replay to {name}"
    )
}
