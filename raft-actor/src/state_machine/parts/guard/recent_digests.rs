//! The digests of a member's state, which its state machine shares with its node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor_core::{LogIndex, LogPosition};

use super::any_state::AnyState;
use super::command_comparison::ComparedCommands;
use super::recorded::RecordedState;
use super::unstable_digest::{StabilityTest, warn_of_unstable_digest};
use crate::encoding::StateHash;
use crate::envelope::{AnyOrderDigest, ListOrder, MemberDigest, ReadyDigest};

/// Number of digests that a member remembers, for other members that ask late.
const REMEMBERED_MAX: usize = 8;

/// Computes a digest. It may hold a copy of the state.
pub(super) type DigestWork = Box<dyn FnOnce() + Send>;

/// The latest digests of a member. Its state machine writes them, and its node reads them.
pub(crate) struct RecentDigests {
    compared_commands: Option<Arc<ComparedCommands>>,
    shared: Mutex<Digests>,
}

#[derive(Default)]
struct Digests {
    by_index: BTreeMap<LogIndex, MemberDigest>,
    is_computing: bool,
    /// The check whose digest comes next. A later check takes its place, because a verdict needs the last digest before it.
    waiting: Option<(LogIndex, DigestWork)>,
    /// The states of the latest checks, which are recorded if the members agree on them.
    candidates: BTreeMap<LogIndex, RecordedState>,
    /// How long the last digest took. `None` if it has failed.
    cost: Option<Duration>,
    steady_cost: Duration,
    /// Whether the next check has to test the order of lists, and whether a test has found that it varies.
    wants_order_test: bool,
    has_varying_order: bool,
    /// The check whose digest a verdict waits for.
    awaited: Option<LogIndex>,
    /// An entry that the member has answered from this state. No check lies between it and the last one that it has answered.
    answered_at: Option<LogIndex>,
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

    /// Takes the state of the check at this index, to record it.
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

    /// Like [`at`](Self::at). If the digest is still to come, [`finish`](Self::finish) says that it was awaited.
    pub(super) fn read_or_await(&self, index: LogIndex) -> Option<MemberDigest> {
        let mut all = self.lock();
        let digest = all.by_index.get(&index).copied();
        if digest == Some(MemberDigest::Pending) {
            all.awaited = Some(index);
        }
        digest
    }

    /// See [`Evidence::ruling`](crate::verdict::Evidence::ruling).
    pub(crate) fn answered_at(&self) -> Option<LogIndex> {
        self.lock().answered_at
    }

    pub(super) fn set_answered_at(&self, index: Option<LogIndex>) {
        self.lock().answered_at = index;
    }

    /// Records that the member has reached a check, and whether a digest will come.
    pub(super) fn begin(&self, index: LogIndex, gives_digest: bool) {
        let mut all = self.lock();
        let Digests { by_index, candidates, waiting, .. } = &mut *all;
        let oldest_done =
            by_index.iter().find(|(_, digest)| **digest != MemberDigest::Pending).map(|(index, _)| *index);
        if by_index.len() >= REMEMBERED_MAX
            && let Some(oldest) = oldest_done
        {
            by_index.remove(&oldest);
            candidates.remove(&oldest);
        }
        by_index.insert(index, if gives_digest { MemberDigest::Pending } else { MemberDigest::Missing });
        let skipped = waiting.take_if(|_| gives_digest);
        if let Some((earlier, _)) = &skipped {
            by_index.insert(*earlier, MemberDigest::Missing);
        }
        // Freeing a copy of the state runs the user's code.
        drop(all);
    }

    /// Returns the work if the caller has to run it, and then all [further work](Self::take_waiting).
    pub(super) fn start_or_queue(&self, index: LogIndex, work: DigestWork) -> Option<DigestWork> {
        let mut all = self.lock();
        if std::mem::replace(&mut all.is_computing, true) {
            all.waiting = Some((index, work));
            return None;
        }
        Some(work)
    }

    pub(super) fn take_waiting(&self) -> Option<DigestWork> {
        let mut all = self.lock();
        all.is_computing = all.waiting.is_some();
        all.waiting.take().map(|(_, work)| work)
    }

    /// Returns whether a verdict waits for this digest.
    pub(super) fn finish(
        &self,
        position: LogPosition,
        computed: Option<(ReadyDigest, StateHash)>,
        is_tested: bool,
        cost: Duration,
    ) -> bool {
        let mut all = self.lock();
        all.cost = if computed.is_some() { Some(cost) } else { None };
        all.steady_cost = cost.min(4 * all.steady_cost.max(Duration::from_millis(1)));
        let order = match (all.has_varying_order, is_tested) {
            (true, _) => ListOrder::Varies,
            (false, true) => ListOrder::Stable,
            (false, false) => ListOrder::Untested,
        };
        let mut digest = MemberDigest::Missing;
        if let Some((ready, hash)) = computed {
            let any_order = hash.any_order.map(|hash| AnyOrderDigest { hash, order });
            digest = MemberDigest::Ready(ReadyDigest { any_order, ..ready });
            all.candidates.insert(position.index, RecordedState { position, hash });
        }
        all.by_index.insert(position.index, digest);
        all.awaited == Some(position.index)
    }

    fn lock(&self) -> MutexGuard<'_, Digests> {
        // No user code runs under this lock, so continue with a poisoned mutex.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
