//! The state machine's side of a state check: it takes the digests, and applies the [verdict](crate::verdict).

use std::sync::Arc;

use raft_actor_core::LogIndex;

use super::machine::{Guarded, newest_snapshot_end};
use super::messages::GuardNotice;
use super::recent_digests::RecentDigests;
use super::record::Record;
use super::recorded::RecordedState;
use super::setup::GuardSetup;
use crate::envelope::{MemberDigest, ReadyDigest, VerdictStatus};
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::background::start_in_background;
use crate::verdict::{Outcome, Ruling, Verdict};

/// What the checks of this run have found.
pub(super) struct Checks {
    /// The digests through this index are those of another state than the present one.
    replaced_at: LogIndex,
    /// The last check whose state was recorded.
    recorded_at: LogIndex,
    /// A verdict that the member has reached before its own digest was ready, and the index of its entry.
    awaited: Option<(LogIndex, Verdict)>,
}

impl Checks {
    /// `applied`: the last entry of the state that the machine has loaded.
    pub(super) fn new(applied: LogIndex) -> Self {
        Self { replaced_at: applied, recorded_at: applied, awaited: None }
    }

    /// The checks through this entry no longer count, because the state was replaced or chosen there.
    pub(super) fn forget(&mut self, through: LogIndex) {
        *self = Self::new(self.replaced_at.max(through));
    }

    /// Begins to compute the digest of the present state, at the entry of a check. Returns whether the check is a new one, because
    /// no member waits for one that is replayed. `is_replay_compared`: whether a recorded state lies ahead.
    pub(super) fn begin(
        &self,
        setup: &GuardSetup,
        record: &Record,
        machine: &mut dyn Guarded,
        is_replay_compared: bool,
    ) -> Result<bool, MachineError> {
        let index = machine.covered().position.index;
        let Some(digests) = &setup.digests else { return Ok(false) };
        let is_new = index > setup.rules.replays_through.index;
        // After a crash of all members, a verdict would otherwise find none with the named state.
        let may_meet_verdict = !is_replay_compared && record.heeds_verdict_at(index.next());
        if !is_new && !may_meet_verdict {
            return Ok(false);
        }
        machine.commit()?;
        // A member that awaits a digest does not know whether it has stopped, and the leader has to know that.
        let gives_digest = self.awaited.is_none();
        digests.begin(index, gives_digest);
        if is_new {
            setup.notify(GuardNotice::CheckReached(index));
        }
        if gives_digest {
            compute_digest(setup, Arc::clone(digests), machine, record.verdict_status());
        }
        Ok(is_new)
    }

    /// Records the state that the member had at this check, unless it has stopped.
    pub(super) fn record_state(
        &mut self,
        setup: &GuardSetup,
        record: &mut Record,
        machine: &dyn Guarded,
        check: LogIndex,
    ) {
        if record.stop().is_none() {
            record.on_agreement(self.take_state(setup, check), newest_snapshot_end(machine));
        }
    }

    /// Returns the state at this check, unless it or a later one is recorded already.
    fn take_state(&mut self, setup: &GuardSetup, check: LogIndex) -> Option<RecordedState> {
        if check <= self.recorded_at {
            return None;
        }
        // A check without a digest must not keep the state of an earlier one from being recorded.
        let candidate = setup.digests.as_ref()?.take_candidate(check)?;
        self.recorded_at = check;
        // A state on disk has no replay that could be compared.
        setup.rules.is_in_memory.then_some(candidate)
    }

    /// Applies the verdict at the entry `index`.
    pub(super) fn apply_verdict(
        &mut self,
        setup: &GuardSetup,
        record: &mut Record,
        machine: &dyn Guarded,
        (index, verdict): (LogIndex, Verdict),
    ) {
        let Some(digests) = &setup.digests else { return };
        let changes_nothing = verdict.ruling == Ruling::Agrees && record.stop().is_none();
        if changes_nothing || !record.heeds_verdict_at(index) {
            return;
        }
        let computed = if verdict.check > self.replaced_at { digests.read_or_await(verdict.check) } else { None };
        let own = match computed {
            Some(MemberDigest::Ready(digest)) => Some(digest.compared_hash(verdict.ignores_order)),
            Some(MemberDigest::Pending | MemberDigest::Missing) => None,
            None => record.hash_at(verdict.check, verdict.ignores_order),
        };
        match verdict.outcome(own, record.stop()) {
            Outcome::Serves => {
                self.awaited = None;
                // A database may lose its last commits, and then has to meet the verdict again.
                let settled = if setup.rules.is_in_memory { index } else { LogIndex::ZERO };
                return record.on_named(settled, self.take_state(setup, verdict.check), newest_snapshot_end(machine));
            }
            Outcome::Stops(stop) => {
                self.awaited = None;
                record.on_stopped(index, stop, verdict.explain(own.is_some()));
                if setup.node.is_some_and(|node| verdict.keeps_state_of(node)) {
                    setup.notify(GuardNotice::MustSaveState);
                }
            }
            Outcome::Unchanged => {}
        }
        if computed == Some(MemberDigest::Pending) {
            self.awaited = Some((index, verdict));
        } else if own.is_none() && verdict.ruling != Ruling::AllStop && verdict.ruling != Ruling::Agrees {
            setup.notify(GuardNotice::NeedsCheck);
        }
    }

    /// The digest of this check is ready, or has failed.
    pub(super) fn on_digest(
        &mut self,
        setup: &GuardSetup,
        record: &mut Record,
        machine: &dyn Guarded,
        check: LogIndex,
    ) {
        if let Some(awaited) = self.awaited.take_if(|(_, verdict)| verdict.check == check) {
            self.apply_verdict(setup, record, machine, awaited);
        }
    }
}

/// Computes the digest of the present state for a check, on another thread if the member may start one.
fn compute_digest(setup: &GuardSetup, digests: Arc<RecentDigests>, machine: &dyn Guarded, status: VerdictStatus) {
    let position = machine.covered().position;
    let clock = setup.clock.clone();
    let node = setup.notices.clone();
    let build = setup.rules.build;
    let began = clock.now();
    let (digest, exists) = machine.digest();
    let pause = clock.now().since(began);
    let is_tested = digests.needs_order_test();
    let copy = if is_tested { machine.state().copy() } else { None };
    let queue = Arc::clone(&digests);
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
            (Some(build), Ok(hash)) => {
                Some((ReadyDigest { status, ..ReadyDigest::of(build.number(), hash.whole) }, hash))
            }
            (None, _) | (_, Err(_)) => None,
        };
        if digests.finish(position, computed, is_tested, cost) {
            node.do_send(GuardNotice::AwaitedDigestReady(index));
        }
        drop(exists);
    };
    let Some(first) = queue.start_or_queue(position.index, Box::new(work)) else { return };
    let run_all = move || {
        first();
        while let Some(next) = queue.take_waiting() {
            next();
        }
    };
    if setup.may_start_threads { start_in_background(Box::new(run_all)) } else { run_all() }
}
