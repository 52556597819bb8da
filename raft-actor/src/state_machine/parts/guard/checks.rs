//! The state machine's side of a state check: it takes the digests, and acts on the verdict.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{LogIndex, LogPosition, Term};

use super::any_state::AnyState;
use super::origin::Origin;
use super::record::RecordedState;
use super::unstable_digest::{StabilityTest, warn_of_unstable_digest};
use super::{GuardNotice, GuardSetup, Guarded, StateGuard};
use crate::callers::{CannotApplyCause, UndecodableEntry};
use crate::encoding::StateHash;
use crate::envelope::{AnyOrderDigest, CommandDigest, ListOrder, MemberDigest, Standing, Trust};
use crate::executable::Executable;
use crate::state_machine::api::digest::ShowCommand;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::background::start_in_background;

/// Maximum number of digests that a member computes at a time. Each may hold a copy of the state.
const COMPUTING_MAX: usize = 2;
/// Number of digests that a member remembers, for other members that ask late.
const REMEMBERED_MAX: usize = 8;
/// Maximum number of commands with a digest of their own since the members last agreed.
const TRACED_MAX: usize = 4096;
/// Maximum size of a traced command that is kept for the message.
const TRACED_BYTES_MAX: usize = 4096;

/// What a check says of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// More than half of all voters have this member's state, which has this standing.
    Agreed(Standing),
    /// All members have this member's state, which none of them has confirmed.
    Unanimous,
    /// More than half of all voters have one other, confirmed state, with the same build. The text is for the operator.
    Outvoted(String),
    /// Another state has answered the commands that this member has applied by another rule. The text is for the operator.
    Refuted(String),
    /// The member lacks a majority only because of other builds, and has answered writes from a confirmed state.
    Acknowledged,
    /// The member differs from others, and no state is known to be better.
    Disputed,
}

/// How a member's state differs from that of others.
enum Difference {
    /// Another state is the right one. The text is for the operator.
    Decided(String),
    /// No state is known to be better.
    Disputed,
}

/// A command after which the member has taken a digest.
#[derive(Clone)]
pub(crate) struct TracedCommand {
    pub(crate) digest: CommandDigest,
    /// `None` if it is large.
    pub(crate) bytes: Option<Bytes>,
    pub(crate) show: ShowCommand,
}

/// The latest digests of a member. Its state machine writes them, and its node reads them.
pub(crate) struct RecentDigests {
    /// How long the digests of single commands may take between two checks.
    trace_time_max: Duration,
    shared: Mutex<Digests>,
}

#[derive(Default)]
struct Digests {
    by_index: BTreeMap<LogIndex, MemberDigest>,
    /// The states of the latest checks, which are recorded if the members agree on them.
    candidates: BTreeMap<LogIndex, RecordedState>,
    /// How long the last digest took. `None` if it has failed.
    cost: Option<Duration>,
    steady_cost: Duration,
    /// Whether the next check has to test the order of lists, and whether a test has found that it varies.
    wants_order_test: bool,
    has_varying_order: bool,
    traced: Vec<TracedCommand>,
    origin: Origin,
}

impl RecentDigests {
    pub(crate) fn new(trace_time_max: Duration) -> Self {
        Self { trace_time_max, shared: Mutex::new(Digests { cost: Some(Duration::ZERO), ..Digests::default() }) }
    }

    pub(crate) fn at(&self, index: LogIndex) -> Option<MemberDigest> {
        self.lock().by_index.get(&index).copied()
    }

    /// Returns how long the last digest took, or `None` if it has failed.
    pub(crate) fn cost(&self) -> Option<Duration> {
        self.lock().cost
    }

    /// Like [`cost`](Self::cost), but it rises only step by step. A digest has a low priority, so a busy machine can make one of a small
    /// state take long, and that must not postpone the next check by minutes.
    pub(crate) fn steady_cost(&self) -> Option<Duration> {
        let all = self.lock();
        all.cost.map(|_| all.steady_cost)
    }

    /// Returns the traced commands between the last agreement and this entry.
    pub(crate) fn traced_before(&self, index: LogIndex) -> Vec<TracedCommand> {
        self.lock().traced.iter().take_while(|command| command.digest.index < index).cloned().collect()
    }

    pub(crate) fn note_agreement(&self, index: LogIndex) {
        self.lock().traced.retain(|command| command.digest.index > index);
    }

    /// Says whether the following checks have to test if the lists of the state keep their order.
    pub(crate) fn want_order_test(&self, is_wanted: bool) {
        self.lock().wants_order_test = is_wanted;
    }

    fn needs_order_test(&self) -> bool {
        let all = self.lock();
        all.wants_order_test && !all.has_varying_order
    }

    /// Tests whether the lists of a `copy` of the state with this hash keep their order.
    fn test_order(&self, copy: Option<Box<dyn AnyState>>, hash: &StateHash, is_needed: &(dyn Fn() -> bool + Sync)) {
        let mut tested = hash.clone();
        let digest = |state: &dyn AnyState| state.compared_digest();
        StabilityTest { digest, is_explained: &|_| true, is_needed }.run(copy, &mut tested);
        if tested.varies_only_in_order() && !std::mem::replace(&mut self.lock().has_varying_order, true) {
            warn_of_unstable_digest();
        }
    }

    /// Gives a state of an earlier run as the one that this build should have had.
    pub(super) fn recall(&self, recorded: &RecordedState, build: u64) {
        let standing = Standing::of(Trust::Recalled);
        let digest = MemberDigest::Ready { build, hash: recorded.hash.whole, standing, any_order: None };
        self.lock().by_index.insert(recorded.position.index, digest);
    }

    /// Returns the standing of the present state.
    pub(crate) fn standing(&self) -> Standing {
        self.lock().origin.standing()
    }

    /// Another member leads in this term. `executable` is `None` if it has this member's build. Returns whether there is anything to store.
    pub(crate) fn note_leader(&self, term: Term, executable: Option<Executable>) -> bool {
        !self.change_origin(|origin| origin.on_leader(term, executable)).is_default()
    }

    /// This member leads in this term. Returns whether there is anything to store.
    pub(crate) fn note_election(&self, term: Term) -> bool {
        !self.change_origin(|origin| origin.on_elected(term)).is_default()
    }

    pub(super) fn origin(&self) -> Origin {
        self.lock().origin
    }

    /// Returns the origin after the change.
    pub(super) fn change_origin(&self, change: impl FnOnce(&mut Origin)) -> Origin {
        let mut all = self.lock();
        change(&mut all.origin);
        all.origin
    }

    /// Records that a digest is being computed. Returns false if too many are.
    fn begin(&self, index: LogIndex) -> bool {
        let Digests { by_index, candidates, .. } = &mut *self.lock();
        let oldest_done =
            by_index.iter().find(|(_, digest)| **digest != MemberDigest::Pending).map(|(index, _)| *index);
        if let Some(oldest) = oldest_done.filter(|_| by_index.len() >= REMEMBERED_MAX) {
            by_index.remove(&oldest);
            candidates.remove(&oldest);
        }
        let has_capacity = by_index.values().filter(|digest| **digest == MemberDigest::Pending).count() < COMPUTING_MAX;
        by_index.insert(index, if has_capacity { MemberDigest::Pending } else { MemberDigest::Missing });
        has_capacity
    }

    fn finish(
        &self,
        position: LogPosition,
        computed: Option<(u64, StateHash)>,
        standing: Standing,
        is_tested: bool,
        cost: Duration,
    ) {
        let mut all = self.lock();
        all.cost = computed.as_ref().map(|_| cost);
        all.steady_cost = cost.min(4 * all.steady_cost.max(Duration::from_millis(1)));
        let order = match (all.has_varying_order, is_tested) {
            (true, _) => ListOrder::Varies,
            (false, true) => ListOrder::Stable,
            (false, false) => ListOrder::Untested,
        };
        let digest = computed.map_or(MemberDigest::Missing, |(build, hash)| {
            let any_order = hash.any_order.map(|hash| AnyOrderDigest { hash, order });
            let digest = MemberDigest::Ready { build, hash: hash.whole, standing, any_order };
            all.candidates.insert(position.index, RecordedState { position, hash });
            digest
        });
        all.by_index.insert(position.index, digest);
    }

    fn lock(&self) -> MutexGuard<'_, Digests> {
        // No user code runs under this lock, so continue with a poisoned mutex.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The digests of single commands, which show the first one that members apply differently.
pub(super) struct Trace {
    /// How long they may still take before the next check.
    time_left: Duration,
    /// The last command, or an entry after it.
    pub(super) previous: LogIndex,
}

impl Trace {
    pub(super) fn new(setup: &GuardSetup, applied: LogIndex) -> Self {
        let time_left = setup.digests.as_ref().map_or(Duration::ZERO, |digests| digests.trace_time_max);
        Self { time_left, previous: applied }
    }
}

impl StateGuard {
    pub(crate) fn traces_commands(&self) -> bool {
        self.setup.digests.as_ref().is_some_and(|digests| !digests.trace_time_max.is_zero())
    }

    /// Takes a digest after this command, unless the time or the space for that is used up.
    pub(crate) fn trace_command(&mut self, machine: &mut dyn Guarded, command: &[u8]) -> Result<(), MachineError> {
        let index = machine.covered().position.index;
        let previous = std::mem::replace(&mut self.trace.previous, index);
        let has_room = |digests: &&Arc<RecentDigests>| {
            let all = digests.lock();
            all.traced.len() < TRACED_MAX && all.cost.is_some_and(|cost| cost < self.trace.time_left)
        };
        let Some(digests) = self.setup.digests.as_ref().filter(has_room) else { return Ok(()) };
        let began = self.setup.clock.now();
        machine.commit()?;
        let (digest, _) = machine.digest();
        let show = digest.show_command;
        if let Ok(hash) = digest.compute(&|| true) {
            let bytes = (command.len() <= TRACED_BYTES_MAX).then(|| Bytes::copy_from_slice(command));
            digests.lock().traced.push(TracedCommand {
                digest: CommandDigest { index, previous, hash: hash.whole },
                bytes,
                show,
            });
        }
        self.trace.time_left = self.trace.time_left.saturating_sub(self.setup.clock.now().since(began));
        Ok(())
    }

    /// Begins to compute the digest of the present state, at the entry of a check. Returns whether the check is a new one, because
    /// no member waits for one that is replayed.
    pub(crate) fn begin_check(&mut self, machine: &mut dyn Guarded) -> Result<bool, MachineError> {
        self.setup.losses.on_check();
        let position = machine.covered().position;
        let Some(digests) = self.setup.digests.clone().filter(|_| position.index > self.setup.replays_through.index)
        else {
            return Ok(false);
        };
        machine.commit()?;
        self.trace.time_left = digests.trace_time_max;
        let has_begun = digests.begin(position.index);
        self.notify(GuardNotice::CheckReached(position.index));
        if !has_begun {
            return Ok(true);
        }
        let clock = self.setup.clock.clone();
        let node = self.setup.notices.clone();
        let build = self.setup.build;
        let standing = digests.standing();
        let began = clock.now();
        let (digest, exists) = machine.digest();
        let pause = clock.now().since(began);
        let is_tested = digests.needs_order_test();
        let copy = is_tested.then(|| machine.state().copy()).flatten();
        let work = move || {
            let began = clock.now();
            let index = position.index;
            let hash = digest.compute(&|| node.is_running());
            if let Some(error) = hash.as_ref().err().filter(|_| node.is_running()) {
                tracing::warn!(%index, %error, "the digest of the state cannot be computed, so this member is not compared");
            }
            let cost = pause + clock.now().since(began);
            match &hash {
                Ok(hash) if is_tested => digests.test_order(copy, hash, &|| node.is_running()),
                // The copy may hold what a stopping group waits for.
                Ok(_) | Err(_) => drop(copy),
            }
            digests.finish(position, build.map(|build| build.number()).zip(hash.ok()), standing, is_tested, cost);
            drop(exists);
        };
        if self.setup.may_start_threads {
            start_in_background(Box::new(work))
        } else {
            work()
        }
        Ok(true)
    }

    /// Returns why this member must not serve, if a check has found it apart from a majority.
    pub(crate) fn divergence(&self) -> Option<UndecodableEntry> {
        let (index, reason) =
            self.record.diverged.as_ref().filter(|_| self.setup.is_strict && self.setup.digests.is_some())?;
        Some(UndecodableEntry::new(CannotApplyCause::Diverged, *index, reason.as_str()))
    }

    pub(crate) fn on_verdict(&mut self, machine: &dyn Guarded, index: LogIndex, verdict: Verdict) {
        if index < self.judged_through || self.replay.is_running() {
            return;
        }
        self.judged_through = index;
        match verdict {
            Verdict::Acknowledged => self.record_acknowledged(machine, index),
            Verdict::Agreed(shared) => self.on_agreement(machine, index, shared),
            Verdict::Unanimous => {
                self.change_origin(Origin::on_unanimity);
                self.on_agreement(machine, index, Standing::default());
            }
            Verdict::Refuted(reason) => {
                self.change_origin(Origin::refute);
                self.on_difference(index, Difference::Decided(reason));
            }
            Verdict::Outvoted(reason) => {
                if !self.setup.is_strict {
                    self.change_origin(Origin::on_dispute);
                }
                self.on_difference(index, Difference::Decided(reason));
            }
            Verdict::Disputed => {
                self.change_origin(Origin::on_dispute);
                self.on_difference(index, Difference::Disputed);
            }
        }
    }

    fn on_agreement(&mut self, machine: &dyn Guarded, index: LogIndex, shared: Standing) {
        self.change_origin(|origin| origin.on_agreement(index, shared));
        if self.setup.digests.as_ref().is_some_and(|digests| digests.standing().trust == Trust::Refuted) {
            // The members with the right state are absent.
            return;
        }
        self.has_diverged = false;
        self.record_agreement(machine, index);
    }

    fn on_difference(&mut self, index: LogIndex, difference: Difference) {
        if self.setup.file.as_ref().is_some_and(|file| file.has_failed()) {
            // Otherwise a restart would forget that this member has diverged.
            self.store_record();
        }
        match difference {
            Difference::Decided(reason) if self.setup.is_strict => {
                self.has_diverged = true;
                if self.record.diverged.is_none() {
                    self.record.diverged = Some((index, reason));
                    self.store_record();
                }
            }
            // The operator chooses the state to keep. So a strict member keeps its own across a stop.
            Difference::Disputed if self.setup.is_strict => {}
            // This program may store what differs from run to run. Its members have then agreed only by chance.
            Difference::Decided(_) | Difference::Disputed => {
                self.has_diverged = true;
                if !std::mem::take(&mut self.record.states).is_empty() {
                    self.store_record();
                }
            }
        }
    }

    /// Otherwise the leader of a long upgrade would record nothing, and a new build could change all its answers after a crash. The state
    /// of a program that is not strict may differ from run to run, so only a majority shows that it can be replayed.
    fn record_acknowledged(&mut self, machine: &dyn Guarded, index: LogIndex) {
        if self.setup.is_strict && self.record.diverged.is_none() {
            self.record_agreement(machine, index);
        }
    }

    fn record_agreement(&mut self, machine: &dyn Guarded, index: LogIndex) {
        let agreed = self.setup.digests.as_ref().and_then(|digests| digests.lock().candidates.remove(&index));
        let agreed = agreed.filter(|_| self.setup.is_in_memory);
        let has_new_state = agreed.is_some();
        let covered = machine.snapshots().newest().map_or(LogIndex::ZERO, |newest| newest.id().position.index);
        self.record.states.retain(|state| state.position.index > covered);
        if let Some(agreed) = agreed {
            self.record.add(agreed);
        }
        if self.record.diverged.take().is_some() {
            self.store_record();
        } else if has_new_state {
            self.store_record_soon();
        }
    }
}
