//! The state machine's side of a state check: it takes the digests, and acts on the verdict.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::LogIndex;

use super::machine::{Guarded, newest_snapshot_end};
use super::messages::{GuardNotice, Verdict};
use super::origin::Origin;
use super::recent_digests::{RecentDigests, TracedCommand};
use super::record::Record;
use super::setup::GuardSetup;
use crate::envelope::{CommandDigest, Standing, Trust};
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::background::start_in_background;

/// Maximum size of a traced command that is kept for the message.
const TRACED_BYTES_MAX: usize = 4096;

/// How a member's state differs from that of others.
enum Difference {
    /// Another state is the right one. The text is for the operator.
    Decided(String),
    /// No state is known to be better.
    Disputed,
}

/// What the checks of this run have found.
pub(super) struct Checks {
    /// Checks before this index say nothing of the present state.
    judged_through: LogIndex,
    /// Whether the last check has found this member apart from a majority, or in a program that is not strict, apart from any.
    has_diverged: bool,
    trace: Trace,
}

/// The digests of single commands, which show the first one that members apply differently.
struct Trace {
    /// How long they may still take before the next check.
    time_left: Duration,
    /// The last command, or an entry after it.
    previous: LogIndex,
}

impl Checks {
    /// `applied`: the last entry of the state that the machine has loaded.
    pub(super) fn new(setup: &GuardSetup, record: &Record, applied: LogIndex) -> Self {
        let trace = Trace { time_left: trace_time_max(setup), previous: applied };
        Self { judged_through: applied, has_diverged: record.diverged().is_some(), trace }
    }

    pub(super) fn has_diverged(&self) -> bool {
        self.has_diverged
    }

    /// The checks through this entry no longer count, because the state was replaced or chosen there.
    pub(super) fn forget(&mut self, setup: &GuardSetup, through: LogIndex) {
        self.judged_through = self.judged_through.max(through);
        self.has_diverged = false;
        self.forget_traced(setup, through);
    }

    pub(super) fn forget_traced(&mut self, setup: &GuardSetup, through: LogIndex) {
        if let Some(digests) = &setup.digests {
            digests.note_agreement(through);
        }
        self.trace.previous = through;
    }

    /// Takes a digest after this command, unless the time or the space for that is used up.
    pub(super) fn trace_command(
        &mut self,
        setup: &GuardSetup,
        machine: &mut dyn Guarded,
        command: &[u8],
    ) -> Result<(), MachineError> {
        let index = machine.covered().position.index;
        let previous = std::mem::replace(&mut self.trace.previous, index);
        let Some(digests) = &setup.digests else { return Ok(()) };
        if !digests.can_trace(self.trace.time_left) {
            return Ok(());
        }
        let began = setup.clock.now();
        machine.commit()?;
        let (digest, _) = machine.digest();
        let show = digest.show_command;
        if let Ok(hash) = digest.compute(&|| true) {
            let bytes = if command.len() <= TRACED_BYTES_MAX { Some(Bytes::copy_from_slice(command)) } else { None };
            let digest = CommandDigest { index, previous, hash: hash.whole };
            digests.add_traced(TracedCommand { digest, bytes, show });
        }
        self.trace.time_left = self.trace.time_left.saturating_sub(setup.clock.now().since(began));
        Ok(())
    }

    /// Begins to compute the digest of the present state, at the entry of a check. Returns whether the check is a new one, because
    /// no member waits for one that is replayed.
    pub(super) fn begin(&mut self, setup: &GuardSetup, machine: &mut dyn Guarded) -> Result<bool, MachineError> {
        let index = machine.covered().position.index;
        let Some(digests) = &setup.digests else { return Ok(false) };
        let is_replayed = index <= setup.rules.replays_through.index;
        if is_replayed {
            return Ok(false);
        }
        machine.commit()?;
        self.trace.time_left = digests.trace_time_max();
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
            Verdict::Acknowledged => record_acknowledged(setup, record, machine, index),
            Verdict::Agreed(shared) => self.on_agreement(setup, record, machine, index, shared),
            Verdict::Unanimous => {
                record.change_origin(Origin::on_unanimity);
                self.on_agreement(setup, record, machine, index, Standing::default());
            }
            Verdict::Refuted(reason) => {
                record.change_origin(Origin::refute);
                self.on_difference(setup, record, index, Difference::Decided(reason));
            }
            Verdict::Outvoted(reason) => {
                if !setup.rules.is_strict {
                    record.change_origin(Origin::on_dispute);
                }
                self.on_difference(setup, record, index, Difference::Decided(reason));
            }
            Verdict::Disputed => {
                record.change_origin(Origin::on_dispute);
                self.on_difference(setup, record, index, Difference::Disputed);
            }
        }
    }

    fn on_agreement(
        &mut self,
        setup: &GuardSetup,
        record: &mut Record,
        machine: &dyn Guarded,
        index: LogIndex,
        shared: Standing,
    ) {
        record.change_origin(|origin| origin.on_agreement(index, shared));
        if let Some(digests) = &setup.digests
            && digests.standing().trust == Trust::Refuted
        {
            // The members with the right state are absent.
            return;
        }
        self.has_diverged = false;
        record_agreement(setup, record, machine, index);
    }

    fn on_difference(&mut self, setup: &GuardSetup, record: &mut Record, index: LogIndex, difference: Difference) {
        // Otherwise a restart would forget that this member has diverged.
        record.repeat_failed_store();
        match difference {
            Difference::Decided(reason) if setup.rules.is_strict => {
                self.has_diverged = true;
                record.on_divergence(index, reason);
            }
            // The operator chooses the state to keep. So a strict member keeps its own across a stop.
            Difference::Disputed if setup.rules.is_strict => {}
            // This program may store what differs from run to run. Its members have then agreed only by chance.
            Difference::Decided(_) | Difference::Disputed => {
                self.has_diverged = true;
                record.forget_states();
            }
        }
    }
}

/// Returns how long the digests of single commands may take between two checks. Zero if none are taken.
pub(super) fn trace_time_max(setup: &GuardSetup) -> Duration {
    let Some(digests) = &setup.digests else { return Duration::ZERO };
    digests.trace_time_max()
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

/// Otherwise the leader of a long upgrade would record nothing, and a new build could change all its answers after a crash. The state
/// of a program that is not strict may differ from run to run, so only a majority shows that it can be replayed.
fn record_acknowledged(setup: &GuardSetup, record: &mut Record, machine: &dyn Guarded, index: LogIndex) {
    if setup.rules.is_strict && record.diverged().is_none() {
        record_agreement(setup, record, machine, index);
    }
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
