//! The state machine's side of a state check: it takes the digests, and acts on the verdict.

use std::sync::Arc;

use raft_actor_core::LogIndex;

use super::machine::{Guarded, newest_snapshot_end};
use super::messages::{GuardNotice, Verdict};
use super::origin::Origin;
use super::recent_digests::RecentDigests;
use super::record::Record;
use super::setup::GuardSetup;
use crate::envelope::{Standing, Trust};
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::background::start_in_background;

/// What the checks of this run have found.
pub(super) struct Checks {
    /// Checks before this index say nothing of the present state.
    judged_through: LogIndex,
}

impl Checks {
    /// `applied`: the last entry of the state that the machine has loaded.
    pub(super) fn new(applied: LogIndex) -> Self {
        Self { judged_through: applied }
    }

    /// The checks through this entry no longer count, because the state was replaced or chosen there.
    pub(super) fn forget(&mut self, through: LogIndex) {
        self.judged_through = self.judged_through.max(through);
    }

    /// Begins to compute the digest of the present state, at the entry of a check. Returns whether the check is a new one, because
    /// no member waits for one that is replayed.
    pub(super) fn begin(&self, setup: &GuardSetup, machine: &mut dyn Guarded) -> Result<bool, MachineError> {
        let index = machine.covered().position.index;
        let Some(digests) = &setup.digests else { return Ok(false) };
        let is_replayed = index <= setup.rules.replays_through.index;
        if is_replayed {
            return Ok(false);
        }
        machine.commit()?;
        let has_begun = digests.begin(index);
        setup.notify(GuardNotice::CheckReached(index));
        if has_begun {
            compute_digest(setup, Arc::clone(digests), machine);
        }
        Ok(true)
    }

    pub(super) fn on_verdict(
        &mut self,
        setup: &GuardSetup,
        record: &mut Record,
        machine: &dyn Guarded,
        index: LogIndex,
        verdict: Verdict,
    ) {
        if index < self.judged_through {
            return;
        }
        self.judged_through = index;
        match verdict {
            // Otherwise the leader of a long upgrade would record nothing, and a new build could change all its answers after a crash.
            Verdict::Acknowledged if record.diverged().is_none() => record_agreement(setup, record, machine, index),
            Verdict::Acknowledged => {}
            Verdict::Agreed(shared) => on_agreement(setup, record, machine, index, shared),
            Verdict::Unanimous => {
                record.change_origin(Origin::on_unanimity);
                on_agreement(setup, record, machine, index, Standing::default());
            }
            Verdict::Refuted(reason) => {
                record.change_origin(Origin::refute);
                record.on_divergence(index, reason);
            }
            Verdict::Outvoted(reason) if record.is_strict() => record.on_divergence(index, reason),
            // The operator chooses the state to keep. So the member keeps its own across a stop.
            Verdict::Outvoted(_) | Verdict::Disputed => {
                record.change_origin(Origin::on_dispute);
                record.repeat_failed_store();
            }
        }
    }
}

fn on_agreement(setup: &GuardSetup, record: &mut Record, machine: &dyn Guarded, index: LogIndex, shared: Standing) {
    record.change_origin(|origin| origin.on_agreement(index, shared));
    if let Some(digests) = &setup.digests
        && digests.standing().trust == Trust::Refuted
    {
        // The members with the right state are absent.
        return;
    }
    record_agreement(setup, record, machine, index);
}

/// Computes the digest of the present state for a check, on another thread if the member may start one.
fn compute_digest(setup: &GuardSetup, digests: Arc<RecentDigests>, machine: &dyn Guarded) {
    let position = machine.covered().position;
    let clock = setup.clock.clone();
    let node = setup.notices.clone();
    let build = setup.rules.build;
    let standing = digests.standing();
    let began = clock.now();
    let (digest, exists) = machine.digest();
    let pause = clock.now().since(began);
    let is_tested = digests.needs_order_test();
    let copy = if is_tested { machine.state().copy() } else { None };
    let work = move || {
        let began = clock.now();
        let index = position.index;
        let hash = digest.compute(&|| node.is_running());
        if let Err(error) = &hash
            && node.is_running()
        {
            crate::log::warn!(%index, %error, "the digest of the state cannot be computed, so this member is not compared");
        }
        let cost = pause + clock.now().since(began);
        match &hash {
            Ok(hash) if is_tested => digests.test_order(copy, hash, &|| node.is_running()),
            // The copy may hold what a stopping group waits for.
            Ok(_) | Err(_) => drop(copy),
        }
        let computed = match (build, hash) {
            (Some(build), Ok(hash)) => Some((build.number(), hash)),
            (None, _) | (_, Err(_)) => None,
        };
        digests.finish(position, computed, standing, is_tested, cost);
        drop(exists);
    };
    if setup.may_start_threads { start_in_background(Box::new(work)) } else { work() }
}

fn record_agreement(setup: &GuardSetup, record: &mut Record, machine: &dyn Guarded, index: LogIndex) {
    let candidate = match &setup.digests {
        Some(digests) => digests.take_candidate(index),
        None => None,
    };
    // A state on disk has no replay that could be compared.
    let agreed = if setup.rules.is_in_memory { candidate } else { None };
    record.on_agreement(agreed, newest_snapshot_end(machine));
}
