//! The state of a clean stop.
//!
//! It is no snapshot, so it compacts no log, and the next start replays the log as usual. Only if that gives another state, the member
//! loads this one, and makes it its newest snapshot. So a changed rule acts on later commands only.
//!
//! The member writes it after it has handed over and stopped, so the other members do not wait for it.

use std::error::Error;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use super::lost_fields::{LossWatch, survey_snapshot};
use super::record::RecordedState;
use super::replay::ReplayProgress;
use super::{GuardNotice, Guarded, StateGuard};
use crate::encoding::skipped::{Unread, take_skipped};
use crate::encoding::{Comparison, StateHash};
use crate::state_machine::api::panics::catch_panic;
use crate::state_machine::formats::snapshots::{SnapshotFile, SnapshotId};
use crate::state_machine::parts::sessions::Sessions;

/// How long a stopping host waits for the states of all its groups. Without its state, a member has only the recorded hashes.
pub(crate) const STOP_WAIT_MAX: Duration = Duration::from_secs(2);
const LOSSY: &str = "load does not restore what save has written";

pub(crate) type SaveAtStop = Box<dyn FnOnce() + Send>;

/// What has come of the attempt to return to the state of the stop.
pub(super) enum StopStateOutcome {
    /// The member's state is right now.
    Right,
    /// There is no such state, or it cannot be used.
    Useless {
        /// Whether it shows that the replay differs, which the hashes may have left open.
        proves_difference: bool,
        /// Why it cannot be loaded.
        problem: Option<String>,
    },
}

impl StateGuard {
    /// Freezes the state, and returns the work that stores it. Returns `None` if the next start has no use for it.
    pub(crate) fn freeze_at_stop(&mut self, machine: &dyn Guarded) -> Option<SaveAtStop> {
        if self.current_record().origin.standing() != self.record.origin.standing() {
            self.store_record();
        }
        let meta = machine.covered().clone();
        let cost = self.setup.digests.as_ref()?.cost()?;
        let covered = machine.snapshots().newest().map(|newest| newest.id().position.index).unwrap_or_default();
        // A state that has diverged is not what happened, and a replay may well give the right one.
        if !self.setup.is_in_memory || self.has_diverged || self.replay.is_running() || meta.position.index <= covered {
            return None;
        }
        let writer = Arc::clone(&self.setup.file.as_ref()?.writer);
        if cost > STOP_WAIT_MAX {
            warn_of_large_state();
            return None;
        }
        let mut record = self.current_record();
        let (digest, _) = machine.digest();
        let frozen = machine.freeze();
        let check = machine.check_of_saved();
        Some(Box::new(move || {
            let Ok(hash) = digest.compute(&|| !writer.files.is_closed()) else { return };
            // The hash comes first, because it still guards the replay if the state takes too long.
            record.add(RecordedState { position: meta.position, hash });
            writer.store(&record);
            let write = |(format, write)| {
                catch_panic(|| {
                    let id = writer.files.write_stop_state(&meta, format, write)?;
                    check(&mut writer.files.body(&writer.files.open_stop_state(id)?)).map(|()| id)
                })
            };
            match frozen.map(write) {
                Ok(Ok(Ok(id))) => {
                    record.at_stop = Some(id);
                    writer.store(&record);
                }
                _ if writer.files.is_closed() => {}
                Err(error) | Ok(Ok(Err(error))) => warn_of_unsaved_state(&error),
                Ok(Err(panic)) => warn_of_unsaved_state(&panic),
            }
        }))
    }

    /// Goes back to the state of the stop, if there is one, because `replayed` does not confirm the last recorded state.
    pub(super) fn return_to_stop_state(
        &mut self,
        machine: &mut dyn Guarded,
        replay: &mut ReplayProgress,
        replayed: &StateHash,
        comparison: Comparison,
    ) -> StopStateOutcome {
        let unproven = |problem| StopStateOutcome::Useless { proves_difference: false, problem };
        let Some(id) = self.stop_state_at(&replay.last) else { return unproven(None) };
        let file = match machine.snapshots().open_stop_state(id) {
            Ok(file) => file,
            Err(error) => return unproven(Some(error.to_string())),
        };
        let saved = match self.hash_of_stop_state(machine, &replay.last) {
            // This build reads the stored state as the replayed one, for example because it converts a field.
            Ok(Some(saved)) if saved.compare(replayed, true) == Comparison::Same => return StopStateOutcome::Right,
            // Nothing proves a difference, and `save` may be a stub.
            Ok(None) if comparison == Comparison::Unknown => return unproven(None),
            Ok(saved) => saved,
            Err(error) => return unproven(Some(error.to_string())),
        };
        match self.replace_wrong_replay(machine, replay, file, replayed, saved.as_ref()) {
            Ok(()) => StopStateOutcome::Right,
            Err(error) => {
                StopStateOutcome::Useless { proves_difference: saved.is_some(), problem: Some(error.to_string()) }
            }
        }
    }

    /// Loads the state of the stop in place of the replayed one. `saved`: the hash of what this build reads from `file`.
    fn replace_wrong_replay(
        &mut self,
        machine: &mut dyn Guarded,
        replay: &mut ReplayProgress,
        file: SnapshotFile,
        replayed: &StateHash,
        saved: Option<&StateHash>,
    ) -> Result<(), Box<dyn Error>> {
        let recorded = &replay.last;
        refuse_renamed_field(machine, &file, saved, recorded, &self.setup.losses)?;
        let snapshots = machine.snapshots().clone();
        let sessions = machine.load(&mut snapshots.body(&file))?;
        let loaded = self.hash_of_loaded(machine, recorded)?;
        let may_convert = saved.is_some() && self.follows_other_build;
        let differs = loaded.compare(&recorded.hash, !self.follows_other_build) == Comparison::Differs;
        if (differs && !may_convert) || loaded.departs_from_both(&recorded.hash, replayed) {
            return Err(LOSSY.into());
        }
        self.continue_from_stop_state(machine, replay, file, sessions)
    }

    /// Loads the state of the stop in place of one that `apply` may have left half changed. No replay can vouch for it, so it has to
    /// match its recorded hash.
    pub(super) fn replace_failed_replay(
        &mut self,
        machine: &mut dyn Guarded,
        replay: &mut ReplayProgress,
    ) -> Result<(), Box<dyn Error>> {
        let recorded = &replay.last;
        let id = self.record.at_stop.filter(|id| id.position == machine.covered().position);
        let snapshots = machine.snapshots().clone();
        let file = snapshots.open_stop_state(id.ok_or("it belongs to another log")?)?;
        let saved = self.hash_of_stop_state(machine, recorded)?;
        refuse_renamed_field(machine, &file, saved.as_ref(), recorded, &self.setup.losses)?;
        let sessions = machine.load(&mut snapshots.body(&file))?;
        let loaded = self.hash_of_loaded(machine, recorded)?;
        if loaded.compare(&recorded.hash, false) == Comparison::Differs || !loaded.shares_fields_with(&recorded.hash) {
            return Err(LOSSY.into());
        }
        self.continue_from_stop_state(machine, replay, file, sessions)
    }

    fn continue_from_stop_state(
        &mut self,
        machine: &mut dyn Guarded,
        replay: &mut ReplayProgress,
        file: SnapshotFile,
        sessions: Sessions,
    ) -> Result<(), Box<dyn Error>> {
        let meta = file.meta().clone();
        let id = file.id();
        machine.snapshots().adopt_stop_state(file)?;
        machine.continue_from(meta.clone(), sessions);
        let entries = replay.wrong_entries();
        let index = machine.covered().position.index;
        if self.follows_other_build {
            tracing::warn!(
                "this build applies {entries} differently than they were applied before. The node continues from the state with which it \
                 stopped at entry {index}, so the change acts on later commands only. Loading that state has reset any field that serde skips"
            );
        } else {
            tracing::warn!(
                "the same executable applies {entries} differently than before, so apply depends on a clock, a random number, a setting or \
                 the order of a HashMap. Correct that, because after a crash this node would serve nothing. It continues from the state \
                 with which it stopped at entry {index}. Loading that state has reset any field that serde skips"
            );
        }
        replay.confirmed.clear();
        self.forget_traced(machine.covered().position.index);
        self.record.inherited.end_at(index);
        self.on_stop_state_adopted(machine, id);
        self.notify(GuardNotice::AdoptedStopState(Box::new(meta)));
        Ok(())
    }

    /// Returns the hash of what this build reads from the state of the stop, if that is the `recorded` one and serde saves it.
    pub(super) fn hash_of_stop_state(
        &self,
        machine: &dyn Guarded,
        recorded: &RecordedState,
    ) -> Result<Option<StateHash>, Box<dyn Error>> {
        let Some(id) = self.stop_state_at(recorded) else { return Ok(None) };
        let file = machine.snapshots().open_stop_state(id)?;
        take_skipped();
        let saved = machine.digest_of_saved(&mut machine.snapshots().body(&file));
        Ok(saved.map(|digest| digest?.compute(&|| true)).transpose()?)
    }

    /// Returns the file of the last stop, if it holds this recorded state.
    pub(super) fn stop_state_at(&self, recorded: &RecordedState) -> Option<SnapshotId> {
        self.record.at_stop.filter(|id| id.position == recorded.position)
    }

    /// Removes the state of the last stop. The caller stores the record.
    pub(super) fn forget_stop_state(&mut self) {
        if self.record.at_stop.take().is_some() {
            self.setup.file.iter().for_each(|file| file.writer.files.remove_stop_state());
        }
    }
}

/// Fails if the state of the stop, which this thread has just read as `saved`, has lost a field and gained another. The log would go with
/// the last copy of the values that this build can read. A field that the operator has given up does not count.
fn refuse_renamed_field(
    machine: &dyn Guarded,
    file: &SnapshotFile,
    saved: Option<&StateHash>,
    recorded: &RecordedState,
    losses: &LossWatch,
) -> Result<(), String> {
    let unread = Unread::take();
    // Without serde's loader, as in a shard, only the survey reads the state.
    if saved.is_some_and(|saved| !recorded.suggests_rename_in(saved)) {
        return Ok(());
    }
    let mut dropped = survey_snapshot(machine.state(), file, &unread);
    dropped.fields.retain(|name| !losses.is_given_up(name));
    dropped.fields.pop_first().filter(|_| saved.is_some() || dropped.lacks_fields).map_or(Ok(()), |name| {
        Err(format!(
            "this build would lose the values of its field `{name}`. If that was renamed, give it #[serde(rename = \"{name}\")]. \
             Otherwise remove it in a later upgrade"
        ))
    })
}

pub(crate) fn warn_of_large_state() {
    warn_of_unsaved_state(&format_args!("that takes more than {STOP_WAIT_MAX:?}"));
}

pub(crate) fn warn_of_unsaved_state(why: &dyn Display) {
    tracing::warn!(
        "the state of this stop is not stored: {why}. The next start replays the log, and stops if a changed build gets another \
         result. To avoid that, take a snapshot before you stop"
    );
}
