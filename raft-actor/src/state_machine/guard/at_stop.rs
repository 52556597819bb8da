//! The state of a clean stop.
//!
//! It is no snapshot, so it compacts no log, and the next start replays the log as usual. Only if that gives another state, the member
//! loads this one, and makes it its newest snapshot. So a changed rule acts on later commands only.
//!
//! The member writes it after it has handed over and stopped, so the other members do not wait for it.

use std::error::Error;
use std::fmt::Display;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::{AsyncContext, Context, WrapFuture};
use futures_util::future::{Either, select};
use tokio::sync::oneshot;

use super::record::Mark;
use super::{Guarded, StateGuard};
use crate::encoding::skipped::take_skipped;
use crate::encoding::{Comparison, StateHash};
use crate::state_machine::digest::catch_panic;
use crate::state_machine::snapshots::SnapshotFile;
use crate::state_machine::{Sessions, StateMachineActor};
use crate::tasks::spawn_detached;

/// How long a stopping host waits for the states of all its groups. Without its state, a member has only the marks.
const WAIT_MAX: Duration = Duration::from_secs(2);
const LOSSY: &str = "load does not restore what save has written";

pub(in crate::state_machine) type SaveAtStop = Box<dyn FnOnce() + Send>;

impl StateGuard {
    /// Freezes the state, and returns the work that stores it. Returns `None` if the next start has no use for it.
    pub(in crate::state_machine) fn freeze_at_stop(&self, machine: &dyn Guarded) -> Option<SaveAtStop> {
        let meta = machine.covered().clone();
        let cost = self.setup.digests.as_ref()?.cost()?;
        let covered = machine.snapshots().newest().map(|newest| newest.id().position.index).unwrap_or_default();
        // A state that has diverged is not what happened, and a replay may well give the right one.
        if !self.setup.is_in_memory || self.has_diverged || self.replay.is_running() || meta.position.index <= covered {
            return None;
        }
        let writer = Arc::clone(&self.setup.file.as_ref()?.writer);
        if cost > WAIT_MAX {
            warn_of_large_state();
            return None;
        }
        let mut record = self.record.clone();
        let (digest, _) = machine.digest();
        let frozen = machine.freeze();
        let check = machine.check_of_saved();
        Some(Box::new(move || {
            let Ok(hash) = digest.compute(&|| !writer.files.is_closed()) else { return };
            // The mark comes first, because it still guards the replay if the state takes too long.
            record.add(Mark { position: meta.position, hash });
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
                Err(error) | Ok(Ok(Err(error))) => warn_of_failure(&error),
                Ok(Err(panic)) => warn_of_failure(&panic),
            }
        }))
    }

    /// Goes back to the state of the stop, if there is one, because `replayed` does not confirm `mark`. Returns whether the state is
    /// right now. An error says why the state of the stop is of no use.
    pub(super) fn return_to_stop_state(
        &mut self,
        machine: &mut dyn Guarded,
        (mark, replayed): (&Mark, &StateHash),
        comparison: &mut Comparison,
    ) -> Result<bool, Box<dyn Error>> {
        let Some(id) = self.record.at_stop.filter(|id| id.position == mark.position) else { return Ok(false) };
        let snapshots = machine.snapshots().clone();
        let file = snapshots.open_stop_state(id)?;
        let saved = self.hash_of_stop_state(machine, mark)?;
        match &saved {
            // This build reads the stored state as the replayed one, for example because it converts a field.
            Some(saved) if saved.whole == replayed.whole => return Ok(true),
            Some(_) => *comparison = Comparison::Differs,
            // Nothing proves a difference, and `save` may be a stub.
            None if *comparison == Comparison::Unknown => return Ok(false),
            None => {}
        }
        refuse_renamed_field(saved.as_ref(), mark)?;
        let sessions = machine.load(&mut snapshots.body(&file))?;
        let loaded = machine.digest().0.compute(&|| true)?;
        let may_convert = saved.is_some() && !self.replay.is_same_build;
        let differs = loaded.compare(&mark.hash, self.replay.is_same_build) == Comparison::Differs;
        if (differs && !may_convert) || loaded.departs_from_both(&mark.hash, replayed) {
            return Err(LOSSY.into());
        }
        self.continue_from_stop_state(machine, file, sessions).map(|()| true)
    }

    /// Loads the state of the stop in place of one that `apply` may have left half changed. No replay can vouch for it, so it has to
    /// match its mark.
    pub(super) fn replace_failed_replay(
        &mut self,
        machine: &mut dyn Guarded,
        mark: &Mark,
    ) -> Result<(), Box<dyn Error>> {
        let id = self.record.at_stop.filter(|id| id.position == machine.covered().position);
        let snapshots = machine.snapshots().clone();
        let file = snapshots.open_stop_state(id.ok_or("it belongs to another log")?)?;
        refuse_renamed_field(self.hash_of_stop_state(machine, mark)?.as_ref(), mark)?;
        let sessions = machine.load(&mut snapshots.body(&file))?;
        let loaded = machine.digest().0.compute(&|| true)?;
        if loaded.compare(&mark.hash, false) != Comparison::Same || !loaded.shares_fields_with(&mark.hash) {
            return Err(LOSSY.into());
        }
        self.continue_from_stop_state(machine, file, sessions)
    }

    fn continue_from_stop_state(
        &mut self,
        machine: &mut dyn Guarded,
        file: SnapshotFile,
        sessions: Sessions,
    ) -> Result<(), Box<dyn Error>> {
        let meta = file.meta().clone();
        machine.snapshots().adopt_stop_state(file)?;
        machine.continue_from(meta, sessions);
        tracing::warn!(
            "this build applies {} differently than they were applied before. The node continues from the state with which it \
             stopped at entry {}, so the change acts on later commands only. Loading that state has reset any field that serde skips",
            self.wrong_entries(),
            machine.covered().position.index
        );
        self.replay.confirmed.clear();
        self.forget_traced(machine.covered().position.index);
        self.ends_replay = true;
        Ok(())
    }

    /// Returns the hash of what this build reads from the state of the stop, if that is at `mark` and serde saves it.
    pub(super) fn hash_of_stop_state(
        &self,
        machine: &dyn Guarded,
        mark: &Mark,
    ) -> Result<Option<StateHash>, Box<dyn Error>> {
        let Some(id) = self.record.at_stop.filter(|id| id.position == mark.position) else { return Ok(None) };
        let file = machine.snapshots().open_stop_state(id)?;
        take_skipped();
        let saved = machine.digest_of_saved(&mut machine.snapshots().body(&file));
        Ok(saved.map(|digest| digest?.compute(&|| true)).transpose()?)
    }

    /// Removes the state of the last stop. The caller stores the record.
    pub(super) fn forget_stop_state(&mut self) {
        if self.record.at_stop.take().is_some() {
            self.setup.file.iter().for_each(|file| file.writer.files.remove_stop_state());
        }
    }
}

/// Fails if the state of the stop, which this thread has just read as `saved`, has lost a field and gained another. The log would go with
/// the last copy of the values that this build can read.
fn refuse_renamed_field(saved: Option<&StateHash>, mark: &Mark) -> Result<(), String> {
    let is_renamed =
        saved.is_some_and(|saved| saved.has_fields_beyond(&mark.hash) && mark.hash.has_values_beyond(saved));
    take_skipped().pop_first().filter(|_| is_renamed).map_or(Ok(()), |name| {
        Err(format!(
            "this build would lose the values of its field `{name}`. If that was renamed, give it #[serde(rename = \"{name}\")]. \
             Otherwise remove it in a later upgrade"
        ))
    })
}

impl StateMachineActor {
    /// Keeps this actor, and so the host, until the state is stored or the time for that is over.
    pub(super) fn save_at_stop(&mut self, ctx: &mut Context<Self>) {
        let slot = Rc::clone(&self.owned);
        let freeze = move || slot.borrow_mut().as_mut()?.freeze_at_stop();
        if self.saves_here {
            return freeze().into_iter().for_each(|save| save());
        }
        let budget = Arc::clone(&self.budget.stops);
        let clock = self.clock.clone();
        let saved = async move {
            let _permit = budget.acquire().await;
            let (Some(save), (done, is_done)) = (freeze(), oneshot::channel::<()>()) else { return };
            // The runtime would wait for a thread of its own pool, however long `save` takes.
            let spawned = spawn_detached("raft-stop", Box::new(move || (save(), drop(done)).0));
            spawned.unwrap_or_else(|error| warn_of_failure(&error));
            drop(is_done.await);
        };
        let bounded = async move {
            if let Either::Right(_) = select(pin!(clock.sleep(WAIT_MAX)), pin!(saved)).await {
                return;
            }
            warn_of_large_state();
        };
        ctx.wait(bounded.into_actor(self));
    }
}

fn warn_of_large_state() {
    warn_of_failure(&format_args!("that takes more than {WAIT_MAX:?}"));
}

fn warn_of_failure(why: &dyn Display) {
    tracing::warn!(
        "the state of this stop is not stored: {why}. The next start replays the log, and stops if a changed build gets another \
         result. To avoid that, take a snapshot before you stop"
    );
}
