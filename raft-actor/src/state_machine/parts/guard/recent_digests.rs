//! The digests and the origin of a member's state, which its state machine shares with its node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor_core::{LogIndex, LogPosition, Term};

use super::any_state::AnyState;
use super::command_comparison::ComparedCommands;
use super::origin::Origin;
use super::recorded::RecordedState;
use super::unstable_digest::{StabilityTest, warn_of_unstable_digest};
use crate::encoding::StateHash;
use crate::envelope::{AnyOrderDigest, ListOrder, MemberDigest, Standing, Trust};
use crate::executable::Executable;

/// Maximum number of digests that a member computes at a time. Each may hold a copy of the state.
const COMPUTING_MAX: usize = 2;
/// Number of digests that a member remembers, for other members that ask late.
const REMEMBERED_MAX: usize = 8;

/// The latest digests of a member. Its state machine writes them, and its node reads them.
pub(crate) struct RecentDigests {
    compared_commands: Option<Arc<ComparedCommands>>,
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
    origin: Origin,
    /// The last check at which all members had one state.
    last_unanimous: LogIndex,
}

impl RecentDigests {
    pub(crate) fn new(compared_commands: Option<Arc<ComparedCommands>>) -> Self {
        Self { compared_commands, shared: Mutex::new(Digests { cost: Some(Duration::ZERO), ..Digests::default() }) }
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
        if all.cost.is_some() { Some(all.steady_cost) } else { None }
    }

    /// Returns where the members of this process compare their states after each command, if they do.
    pub(crate) fn compared_commands(&self) -> Option<&ComparedCommands> {
        self.compared_commands.as_deref()
    }

    /// Takes the state of the check at this index, because the members have agreed on it.
    pub(super) fn take_candidate(&self, index: LogIndex) -> Option<RecordedState> {
        self.lock().candidates.remove(&index)
    }

    pub(crate) fn note_unanimous(&self, index: LogIndex) {
        self.lock().last_unanimous = index;
    }

    /// Returns the last check of this run at which all members had one state, or zero.
    pub(crate) fn last_unanimous(&self) -> LogIndex {
        self.lock().last_unanimous
    }

    /// Says whether the following checks have to test if the lists of the state keep their order.
    pub(crate) fn want_order_test(&self, is_wanted: bool) {
        self.lock().wants_order_test = is_wanted;
    }

    pub(super) fn needs_order_test(&self) -> bool {
        let all = self.lock();
        all.wants_order_test && !all.has_varying_order
    }

    /// Tests whether the lists of a `copy` of the state with this hash keep their order.
    pub(super) fn test_order(
        &self,
        copy: Option<Box<dyn AnyState>>,
        hash: &StateHash,
        is_needed: &(dyn Fn() -> bool + Sync),
    ) {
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
    pub(super) fn begin(&self, index: LogIndex) -> bool {
        let Digests { by_index, candidates, .. } = &mut *self.lock();
        let oldest_done =
            by_index.iter().find(|(_, digest)| **digest != MemberDigest::Pending).map(|(index, _)| *index);
        if by_index.len() >= REMEMBERED_MAX
            && let Some(oldest) = oldest_done
        {
            by_index.remove(&oldest);
            candidates.remove(&oldest);
        }
        let has_capacity = by_index.values().filter(|digest| **digest == MemberDigest::Pending).count() < COMPUTING_MAX;
        by_index.insert(index, if has_capacity { MemberDigest::Pending } else { MemberDigest::Missing });
        has_capacity
    }

    pub(super) fn finish(
        &self,
        position: LogPosition,
        computed: Option<(u64, StateHash)>,
        standing: Standing,
        is_tested: bool,
        cost: Duration,
    ) {
        let mut all = self.lock();
        all.cost = if computed.is_some() { Some(cost) } else { None };
        all.steady_cost = cost.min(4 * all.steady_cost.max(Duration::from_millis(1)));
        let order = match (all.has_varying_order, is_tested) {
            (true, _) => ListOrder::Varies,
            (false, true) => ListOrder::Stable,
            (false, false) => ListOrder::Untested,
        };
        let Some((build, hash)) = computed else {
            all.by_index.insert(position.index, MemberDigest::Missing);
            return;
        };
        let any_order = hash.any_order.map(|hash| AnyOrderDigest { hash, order });
        let digest = MemberDigest::Ready { build, hash: hash.whole, standing, any_order };
        all.candidates.insert(position.index, RecordedState { position, hash });
        all.by_index.insert(position.index, digest);
    }

    fn lock(&self) -> MutexGuard<'_, Digests> {
        // No user code runs under this lock, so continue with a poisoned mutex.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
