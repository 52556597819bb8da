//! Keeps a member from serving a state that has lost stored values, because a field was moved or renamed, or its new type rounds.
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

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use raft_actor_core::LogIndex;
use xxhash_rust::xxh3::xxh3_64;

use super::any_state::{AnyState, covers_all};
use super::development::advise_on_loss_after_edit;
use super::loss_decision::{has_lost_values, is_loss, misleads_new_members};
use super::machine::Guarded;
use super::record::{Record, RecordFile};
use super::recorded::{LoadedSnapshot, RecordedState};
use super::rules::is_accepted;
use super::start_decision::{FirstPhase, SnapshotLoss};
use super::survey::{survey, survey_snapshot};
use crate::builds::{KEYS_FOLLOW_THE_SOURCE, whole_value};
use crate::callers::{Fault, FaultCause};
use crate::encoding::rounding::{self, has_rounded, is_rounded};
use crate::encoding::skipped::Unread;
use crate::encoding::survey::Dropped;
use crate::encoding::{Comparison, StateHash};
use crate::executable::Build;
use crate::remedy::Remedy;
use crate::state_machine::formats::snapshots::{SnapshotFile, SnapshotId};

/// Maximum number of fields that a message names.
const NAMED_MAX: usize = 5;

/// What the host says about losses.
#[derive(Clone, Default)]
pub(crate) struct LossRules {
    /// A database keeps its values whatever a build reads of them.
    pub(crate) is_in_memory: bool,
    pub(crate) build: Build,
    pub(crate) accepts_replay_of: Option<Arc<str>>,
    /// Whether the member runs for development, which changes only the advice.
    pub(crate) is_for_development: bool,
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
    refusal: Option<Fault>,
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
    fn own_name(&self) -> String {
        format!("{:08x}", xxh3_64(self.build.to_string().as_bytes()) as u32)
    }

    /// Returns the value of `accept_replay` that accepts a loss, and all that the present value accepts.
    pub(crate) fn value_to_accept_loss(&self) -> String {
        whole_value(&self.own_name(), self.accepts_replay_of.as_deref())
    }

    pub(crate) fn accepts_loss(&self) -> bool {
        is_accepted(self.accepts_replay_of.as_deref(), &self.own_name())
    }

    /// Fails if `state` would lose values of this snapshot. That is for a recovery and a salvage, which save the state before a member runs.
    pub(crate) fn check_snapshot(&self, state: &dyn AnyState, snapshot: &SnapshotFile) -> io::Result<()> {
        if !self.is_in_memory || self.accepts_loss() {
            return Ok(());
        }
        let dropped = survey_snapshot(state, snapshot, &Unread::default());
        if !is_loss(&dropped, None) {
            return Ok(());
        }
        let advice = advise(&dropped.fields, &self.value_to_accept_loss());
        Err(io::Error::other(format!("{}. {advice}", describe_loss(&dropped.fields))))
    }

    /// Tells the operator why the member halts at this entry, where it has lost the values of these fields.
    fn refusal(&self, index: LogIndex, fields: &BTreeSet<String>) -> Fault {
        let name = self.value_to_accept_loss();
        let is_edit_of_name = self.is_for_development && !has_rounded(fields);
        let advice = if is_edit_of_name { advise_on_loss_after_edit(&name) } else { advise(fields, &name) };
        let reason = format!(
            "{}, so this node serves nothing, and takes no snapshot. {advice}; see docs/operate/RECOVERY.md#a-lost-field",
            describe_loss(fields)
        );
        let entry = Fault::new(FaultCause::ReplayDiffers, index, reason);
        Fault { remedy: Some(Remedy::AcceptLoss), ..entry }
    }
}

impl LossWatch {
    /// Returns the watch of a member that has no snapshot on disk.
    pub(crate) fn new(rules: LossRules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Examines the `state` of a member that is about to start, which it has loaded from `snapshot`. This may take long.
    pub(crate) fn examine_newest(
        &mut self,
        state: &dyn AnyState,
        snapshot: &SnapshotFile,
        unread: &Unread,
        file: &mut RecordFile,
    ) {
        if !self.rules.is_in_memory {
            return;
        }
        let id = snapshot.id();
        if let Some(known) = file.loaded(id)
            && known.build == self.rules.build
        {
            self.wants_snapshot = known.is_outdated;
            return;
        }
        if file.build() == self.rules.build && unread.skipped.is_empty() {
            return;
        }
        let hash = state.digest_of_all().compute(&|| true).ok();
        let mut has_state_ahead = false;
        let mut may_be_renamed = true;
        let mut has_other_values = false;
        if let Some(last) = file.states().last()
            && last.position.index >= id.position.index
        {
            has_state_ahead = last.position.index > id.position.index;
            if let Some(hash) = &hash {
                may_be_renamed = hash.has_lost_values_of(&last.hash) != Some(false);
                has_other_values = !has_state_ahead && hash.compare(&last.hash, false) != Comparison::Same;
            }
        }
        // Most states have a tagged enum, so a survey of each would slow down most upgrades.
        let needs_survey = !unread.skipped.is_empty() || (unread.has_buffered && may_be_renamed);
        let mut dropped = Dropped::default();
        if needs_survey {
            dropped = survey_snapshot(state, snapshot, unread);
        } else if unread.has_buffered && has_other_values {
            dropped.fields = survey_snapshot(state, snapshot, unread).fields;
            dropped.fields.retain(|name| is_rounded(name));
        }
        let is_lost_since = match &hash {
            Some(hash) if !dropped.fields.is_empty() => compare_at_snapshot(file, id, state, hash, &dropped),
            Some(_) | None => None,
        };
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
        file.on_snapshot_loaded(snapshot, has_state_ahead);
    }

    /// Returns what [`examine_newest`](Self::examine_newest) has found. `applied`: the last entry of the loaded state.
    pub(crate) fn in_snapshot(&self, applied: LogIndex) -> SnapshotLoss {
        match &self.suspicion {
            None => SnapshotLoss::Nothing,
            Some(Suspicion { is_loss: false, .. }) => SnapshotLoss::Possible,
            Some(Suspicion { dropped, .. }) => SnapshotLoss::Likely(self.rules.refusal(applied, &dropped.fields)),
        }
    }

    /// The member starts in this phase. Only a comparison of its replay could still confirm or clear a suspicion.
    pub(super) fn on_start(&mut self, phase: &FirstPhase) {
        match phase {
            FirstPhase::Compare(_) => {}
            FirstPhase::Unrecorded | FirstPhase::Over => self.suspicion = None,
            FirstPhase::RefuseLoss(refusal) => {
                self.suspicion = None;
                self.refusal = Some(refusal.clone());
            }
        }
    }

    fn give_up(&mut self, mut fields: BTreeSet<String>) {
        crate::log::warn!("this node gives up the values of the stored {}, as it was told to", name_fields(&fields));
        self.given_up.append(&mut fields);
    }

    pub(super) fn is_given_up(&self, field: &str) -> bool {
        self.given_up.contains(field)
    }

    /// Returns the value of `accept_replay` that accepts the `replay` of this name, and still accepts a loss that the present value
    /// accepts.
    pub(super) fn names_to_accept(&self, replay: String) -> String {
        if self.rules.accepts_loss() { format!("{replay},{}", self.rules.own_name()) } else { replay }
    }

    /// The machine has reached a check, so a snapshot would now be newer than the state of the stop.
    pub(super) fn on_check(&mut self) {
        self.wants_snapshot |= std::mem::take(&mut self.has_outdated_stop_state);
    }

    /// Returns whether the loaded snapshot may have lost values, so that it must not be shown before the replay is checked.
    pub(super) fn is_suspicious(&self) -> bool {
        self.suspicion.is_some()
    }

    /// Returns why this member must not serve, if it has lost stored values.
    pub(super) fn refusal(&self) -> Option<Fault> {
        self.refusal.clone()
    }

    fn refuse(&mut self, index: LogIndex, fields: &BTreeSet<String>) -> Fault {
        self.refusal.insert(self.rules.refusal(index, fields)).clone()
    }

    /// Returns whether to replace the newest snapshot.
    pub(super) fn take_wish_for_snapshot(&mut self) -> bool {
        std::mem::take(&mut self.wants_snapshot)
    }

    /// The replay of another build's log may have loaded the first state, which is `saved`, and has left this of it unread.
    pub(super) fn examine_first_state(&mut self, state: &dyn AnyState, mut saved: &[u8], unread: Unread) {
        if self.rules.is_in_memory && !unread.is_empty() {
            self.dropped_of_first_state = survey(state, &mut saved, &unread).fields;
            self.skipped_in_first_state = unread.skipped;
        }
    }

    /// Fails if the replay has reached its last `recorded` state without values that it had then. `replayed`: the present hash.
    /// `skipped`: the fields that the replay has skipped in commands.
    pub(super) fn examine_replay(
        &mut self,
        record: &mut Record,
        machine: &dyn Guarded,
        recorded: &RecordedState,
        replayed: Option<&StateHash>,
        skipped: &BTreeMap<String, LogIndex>,
    ) -> Result<(), Fault> {
        if !self.rules.is_in_memory {
            return Ok(());
        }
        let suspicion = self.suspicion.take();
        let mut dropped = Dropped::default();
        let mut is_lost_since = None;
        if let Some(suspicion) = &suspicion {
            dropped = suspicion.dropped.clone();
            is_lost_since = Some(suspicion.is_loss);
        }
        dropped.fields.append(&mut self.dropped_of_first_state);
        let is_new =
            |name: &&String| !record.skipped().contains_key(*name) && !self.skipped_in_first_state.contains(*name);
        dropped.fields.extend(skipped.keys().filter(is_new).cloned());
        // The hash of the replay has the last word, if it can tell.
        if let Some(replayed) = replayed
            && !dropped.fields.is_empty()
            && covers_all(machine.state(), replayed)
            && let Some(is_lost) = has_lost_values(&dropped, replayed, &recorded.hash)
        {
            is_lost_since = Some(is_lost);
        }
        if is_loss(&dropped, is_lost_since) {
            if !self.rules.accepts_loss() {
                return Err(self.refuse(machine.covered().position.index, &dropped.fields));
            }
            self.give_up(dropped.fields);
        }
        if let Some(Suspicion { snapshot, .. }) = suspicion {
            self.wants_snapshot = snapshot.is_outdated;
            record.note_loaded(snapshot);
        }
        Ok(())
    }

    /// The machine has loaded the snapshot of another member, and has left this of it unread. Fails if that has lost values.
    pub(super) fn examine_received(
        &mut self,
        record: &mut Record,
        machine: &dyn Guarded,
        snapshot: &SnapshotFile,
        unread: &Unread,
    ) -> Result<(), Fault> {
        self.suspicion = None;
        self.refusal = None;
        if !self.rules.is_in_memory || unread.skipped.is_empty() {
            return Ok(());
        }
        let id = snapshot.id();
        let dropped = survey_snapshot(machine.state(), snapshot, unread);
        let is_loss = is_loss(&dropped, None);
        if is_loss {
            if !self.rules.accepts_loss() {
                return Err(self.refuse(id.position.index, &dropped.fields));
            }
            self.give_up(dropped.fields);
        }
        self.wants_snapshot = is_loss;
        record.on_snapshot_received(self.describe_loaded(machine, id, is_loss));
        Ok(())
    }

    /// The machine has loaded the state of the stop, which is now the newest snapshot.
    pub(super) fn on_stop_state_adopted(&mut self, record: &mut Record, machine: &dyn Guarded, id: SnapshotId) {
        if !self.given_up.is_empty() {
            self.has_outdated_stop_state = true;
            record.note_loaded(self.describe_loaded(machine, id, true));
        }
    }

    fn describe_loaded(&self, machine: &dyn Guarded, id: SnapshotId, is_outdated: bool) -> LoadedSnapshot {
        let hash = machine.state().digest_of_all().compute(&|| true).ok();
        LoadedSnapshot { id, build: self.rules.build, hash, is_outdated }
    }
}

/// Returns whether `state`, with this `hash`, has lost values that the previous build has read from the same snapshot, if that is known.
fn compare_at_snapshot(
    file: &RecordFile,
    id: SnapshotId,
    state: &dyn AnyState,
    hash: &StateHash,
    dropped: &Dropped,
) -> Option<bool> {
    if let Some(known) = file.loaded(id) {
        let earlier = known.hash.as_ref()?;
        // The previous build may have read a stored name through an `alias`. Both builds then have the same fields.
        let has_other_values = hash.compare(earlier, false) == Comparison::Differs;
        let is_lost = has_lost_values(dropped, hash, earlier)?;
        return Some(is_lost || has_other_values);
    }
    let recorded = file.states().iter().find(|recorded| recorded.position == id.position)?;
    let compared = state.compared_digest().compute(&|| true).ok()?;
    let covers_all = compared.whole == hash.whole;
    if covers_all { has_lost_values(dropped, &compared, &recorded.hash) } else { None }
}

fn name_fields(fields: &BTreeSet<String>) -> String {
    let names = Vec::from_iter(fields.iter().take(NAMED_MAX).map(|name| format!("`{name}`"))).join(", ");
    if fields.len() == 1 { format!("field {names}") } else { format!("fields {names}") }
}

fn describe_loss(fields: &BTreeSet<String>) -> String {
    if has_rounded(fields) {
        return format!("this build would lose values of the stored {}", name_fields(fields));
    }
    format!(
        "this build does not read the values of the stored {}, and has a field that the stored state lacks. A move or a rename would \
         lose these values",
        name_fields(fields)
    )
}

fn advise(fields: &BTreeSet<String>, name: &str) -> String {
    if has_rounded(fields) {
        return format!(
            "Start the earlier build, which finds its data. {}. To give these values up for good instead, set the option accept_replay \
             to {name}",
            rounding::ADVICE
        );
    }
    format!(
        "Start the earlier build, which finds its data, and let the new one keep the stored name, with \
         #[serde(rename = \"old name\", alias = \"new name\")] or #[serde(flatten)]. {KEYS_FOLLOW_THE_SOURCE}. If another member or shard serves with this build, \
         it may have stored the new name, so go straight to the corrected build. To give these values up for good instead, set the \
         option accept_replay to {name}"
    )
}
