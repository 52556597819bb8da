//! The state of a clean stop.
//!
//! It is no snapshot, so it compacts no log, and the next start replays the log as usual. Only if that gives another state, the member
//! loads this one, and makes it its newest snapshot. So a changed rule acts on later commands only.
//!
//! The member writes it after it has handed over and stopped, so the other members do not wait for it.

use std::error::Error;
use std::fmt::Display;
use std::time::Duration;

use raft_actor_core::SnapshotMeta;

use super::comparison::Reference;
use super::lost_fields::LossWatch;
use super::machine::{Guarded, newest_snapshot_end};
use super::record::Record;
use super::recorded::RecordedState;
use super::replay_decision::WrongEntries;
use super::setup::GuardSetup;
use super::survey::survey_snapshot;
use crate::encoding::rounding::{self, is_rounded};
use crate::encoding::skipped::Unread;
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
    /// This build reads it as the replayed state, for example because it converts a field. So the member's state is right.
    SameAsReplay,
    /// The member continues from it.
    Adopted(Box<AdoptedState>),
    /// There is no such state, or it cannot be used.
    Useless {
        /// Whether it shows that the replay differs, which the hashes may have left open.
        proves_difference: bool,
        /// Why it cannot be loaded.
        problem: Option<String>,
    },
}

/// The state of the stop, which has become the member's state and its newest snapshot.
pub(super) struct AdoptedState {
    pub(super) id: SnapshotId,
    pub(super) meta: SnapshotMeta,
}

/// Freezes the state, and returns the work that stores it. Returns `None` if the next start has no use for it.
pub(super) fn freeze_state(setup: &GuardSetup, record: &Record, machine: &dyn Guarded) -> Option<SaveAtStop> {
    let meta = machine.covered().clone();
    let cost = setup.digests.as_ref()?.cost()?;
    let is_in_snapshot = meta.position.index <= newest_snapshot_end(machine);
    if !setup.rules.is_in_memory || is_in_snapshot {
        return None;
    }
    let mut record = record.for_stop()?;
    if cost > STOP_WAIT_MAX {
        warn_of_large_state();
        return None;
    }
    let (digest, _) = machine.digest();
    let frozen = machine.freeze();
    let check = machine.check_of_saved();
    Some(Box::new(move || {
        let files = record.files();
        let Ok(hash) = digest.compute(&|| !files.is_closed()) else { return };
        // The hash comes first, because it still guards the replay if the state takes too long.
        record.store_hash(RecordedState { position: meta.position, hash });
        let write = |(format, write)| {
            catch_panic(|| {
                let id = files.write_stop_state(&meta, format, write)?;
                let file = files.open_stop_state(id)?;
                check(&mut files.body(&file)).map(|()| id)
            })
        };
        match frozen.map(write) {
            Ok(Ok(Ok(id))) => record.store_stop_state(id),
            _ if files.is_closed() => {}
            Err(error) | Ok(Ok(Err(error))) => warn_of_unsaved_state(&error),
            Ok(Err(panic)) => warn_of_unsaved_state(&panic),
        }
    }))
}

/// The way back to the state of the stop, after a replay that has not confirmed its last recorded state. It changes only the machine.
pub(super) struct ReturnToStop<'a> {
    pub(super) setup: &'a GuardSetup,
    pub(super) record: &'a Record,
    pub(super) losses: &'a LossWatch,
    /// The last recorded state.
    pub(super) recorded: &'a RecordedState,
    pub(super) wrong: WrongEntries,
}

impl ReturnToStop<'_> {
    /// Goes back to the state of the stop, if there is one, because `replayed` does not confirm the last recorded state.
    pub(super) fn after_difference(
        &self,
        machine: &mut dyn Guarded,
        replayed: &StateHash,
        comparison: Comparison,
    ) -> StopStateOutcome {
        let unproven = |problem| StopStateOutcome::Useless { proves_difference: false, problem };
        let Some(id) = self.record.stop_state_at(self.recorded.position) else { return unproven(None) };
        let file = match machine.snapshots().open_stop_state(id) {
            Ok(file) => file,
            Err(error) => return unproven(Some(error.to_string())),
        };
        let saved = self.reference().hash_of_stop_state(machine);
        if let Ok(Some(saved)) = &saved
            && saved.compare(&self.recorded.hash, false) != Comparison::Same
            && let Some(problem) = self.find_rounding(machine, &file)
        {
            return StopStateOutcome::Useless { proves_difference: true, problem: Some(problem) };
        }
        let saved = match saved {
            Ok(Some(saved)) if saved.compare(replayed, true) == Comparison::Same => {
                return StopStateOutcome::SameAsReplay;
            }
            // Nothing proves a difference, and `save` may be a stub.
            Ok(None) if comparison == Comparison::Unknown => return unproven(None),
            Ok(saved) => saved,
            Err(error) => return unproven(Some(error.to_string())),
        };
        match self.replace_wrong_replay(machine, file, replayed, saved.as_ref()) {
            Ok(adopted) => StopStateOutcome::Adopted(Box::new(adopted)),
            Err(error) => {
                StopStateOutcome::Useless { proves_difference: saved.is_some(), problem: Some(error.to_string()) }
            }
        }
    }

    /// Describes a field that this thread has just rounded in the state of the stop, unless the operator has given it up. The replay
    /// rounds alike, so it would agree with that state.
    fn find_rounding(&self, machine: &dyn Guarded, file: &SnapshotFile) -> Option<String> {
        let unread = Unread::take();
        unread.note();
        let lost =
            if unread.has_buffered { survey_snapshot(machine.state(), file, &unread).fields } else { unread.skipped };
        lost.iter().find(|name| is_rounded(name) && !self.losses.is_given_up(name)).map(|name| describe_rounding(name))
    }

    /// Loads the state of the stop in place of the replayed one. `saved`: the hash of what this build reads from `file`.
    fn replace_wrong_replay(
        &self,
        machine: &mut dyn Guarded,
        file: SnapshotFile,
        replayed: &StateHash,
        saved: Option<&StateHash>,
    ) -> Result<AdoptedState, Box<dyn Error>> {
        let recorded = self.recorded;
        refuse_renamed_field(machine, &file, saved, recorded, self.losses)?;
        let snapshots = machine.snapshots().clone();
        let sessions = machine.load(&mut snapshots.body(&file))?;
        let loaded = self.reference().hash_of_loaded(machine)?;
        let follows_other_build = self.record.follows_other_build();
        let may_convert = saved.is_some() && follows_other_build;
        let differs = loaded.compare(&recorded.hash, !follows_other_build) == Comparison::Differs;
        if (differs && !may_convert) || loaded.departs_from_both(&recorded.hash, replayed) {
            return Err(LOSSY.into());
        }
        self.continue_from(machine, file, sessions)
    }

    /// Loads the state of the stop in place of one that `apply` may have left half changed. No replay can vouch for it, so it has to
    /// match its recorded hash.
    pub(super) fn after_failure(&self, machine: &mut dyn Guarded) -> Result<AdoptedState, Box<dyn Error>> {
        let recorded = self.recorded;
        let Some(id) = self.record.stop_state_at(machine.covered().position) else {
            return Err("it belongs to another log".into());
        };
        let snapshots = machine.snapshots().clone();
        let file = snapshots.open_stop_state(id)?;
        let saved = self.reference().hash_of_stop_state(machine)?;
        refuse_renamed_field(machine, &file, saved.as_ref(), recorded, self.losses)?;
        let sessions = machine.load(&mut snapshots.body(&file))?;
        let loaded = self.reference().hash_of_loaded(machine)?;
        if loaded.compare(&recorded.hash, false) == Comparison::Differs || !loaded.shares_fields_with(&recorded.hash) {
            return Err(LOSSY.into());
        }
        self.continue_from(machine, file, sessions)
    }

    fn continue_from(
        &self,
        machine: &mut dyn Guarded,
        file: SnapshotFile,
        sessions: Sessions,
    ) -> Result<AdoptedState, Box<dyn Error>> {
        let meta = file.meta().clone();
        let id = file.id();
        machine.snapshots().adopt_stop_state(file)?;
        machine.continue_from(meta.clone(), sessions);
        let entries = self.wrong;
        let index = machine.covered().position.index;
        if self.record.follows_other_build() {
            crate::log::warn!(
                "this build applies {entries} differently than they were applied before. The node continues from the state with which it \
                 stopped at entry {index}, so the change acts on later commands only. Loading that state has reset any field that serde skips"
            );
        } else {
            crate::log::warn!(
                "the same executable applies {entries} differently than before, so apply depends on a clock, a random number, a setting or \
                 the order of a HashMap. Correct that, because after a crash this node would serve nothing. It continues from the state \
                 with which it stopped at entry {index}. Loading that state has reset any field that serde skips"
            );
        }
        Ok(AdoptedState { id, meta })
    }

    fn reference(&self) -> Reference<'_> {
        Reference::new(self.setup, self.record, self.recorded)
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
    if let Some(saved) = saved
        && !recorded.suggests_rename_in(saved)
    {
        return Ok(());
    }
    let mut dropped = survey_snapshot(machine.state(), file, &unread);
    dropped.fields.retain(|name| !losses.is_given_up(name));
    if let Some(name) = dropped.fields.iter().find(|name| is_rounded(name)) {
        return Err(describe_rounding(name));
    }
    let Some(name) = dropped.fields.pop_first() else { return Ok(()) };
    let has_gained_field = saved.is_some() || dropped.lacks_fields;
    if !has_gained_field {
        return Ok(());
    }
    Err(format!(
        "this build would lose the values of its field `{name}`. If that was renamed, give it #[serde(rename = \"{name}\")]. \
         Otherwise remove it in a later upgrade"
    ))
}

fn describe_rounding(name: &str) -> String {
    format!("this build would lose values of its field `{name}`. {}", rounding::ADVICE)
}

pub(crate) fn warn_of_large_state() {
    warn_of_unsaved_state(&format_args!("that takes more than {STOP_WAIT_MAX:?}"));
}

pub(crate) fn warn_of_unsaved_state(why: &dyn Display) {
    crate::log::warn!(
        "the state of this stop is not stored: {why}. The next start replays the log, and stops if a changed build gets another \
         result. To avoid that, take a snapshot before you stop"
    );
}
