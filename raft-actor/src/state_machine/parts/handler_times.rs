//! Counts how long each handler of an actor takes, and how often it returns an error.
//!
//! The expansion of [`replicated_actor!`](crate::replicated_actor) measures its handlers, because only it knows their names and results. It
//! may run within a shard or on a caller's thread, so it finds its host's counts through the thread. Rehearsals and replays
//! [record](HandlerTimes::record_on_this_thread) nothing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use raft_actor_core::Time;

use super::slow_clones::SlowClones;
use crate::clock::Clock;
use crate::latency::{Histogram, Latency};

/// Maximum number of handlers that one process measures. Those that first run after these are left out.
const HANDLERS_MAX: usize = 2_048;

/// Handlers are quick, so their buckets go from 10 µs to 1 s.
type HandlerHistogram = Histogram<100>;

thread_local! {
    /// The counts that this thread has last recorded in. They stay, because all threads of a host would share one reference count.
    static TIMES: RefCell<Option<Arc<HandlerTimes>>> = const { RefCell::new(None) };
    static IS_RECORDING: Cell<bool> = const { Cell::new(false) };
}

/// Identifies a handler in the metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HandlerName {
    pub(crate) actor: &'static str,
    pub(crate) handler: &'static str,
    /// `command`, `query` or `timer`.
    pub(crate) kind: &'static str,
}

/// A handler in the program's code.
#[derive(Debug)]
pub struct HandlerSite {
    name: HandlerName,
    /// Its position in the counts of each host.
    number: OnceLock<usize>,
}

/// The counts of all groups of one host.
pub(crate) struct HandlerTimes {
    clock: Clock,
    counts: OnceLock<Box<[OnceLock<Box<Counts>>]>>,
    slow_clones: SlowClones,
}

struct Counts {
    name: HandlerName,
    times: HandlerHistogram,
    errors: AtomicU64,
}

/// Ends the recording when it is dropped.
#[must_use]
pub(crate) struct Recording {
    was_recording: bool,
}

impl Drop for Recording {
    fn drop(&mut self) {
        IS_RECORDING.set(self.was_recording);
    }
}

fn with_recording<T>(work: impl FnOnce(&HandlerTimes) -> T) -> Option<T> {
    if IS_RECORDING.get() { TIMES.with_borrow(|times| times.as_deref().map(work)) } else { None }
}

impl HandlerTimes {
    pub(crate) fn new(clock: Clock) -> Arc<Self> {
        Arc::new(Self { slow_clones: SlowClones::new(clock.clone()), clock, counts: OnceLock::new() })
    }

    /// Lets the handlers that run on this thread count here.
    pub(crate) fn record_on_this_thread(self: &Arc<Self>) -> Recording {
        TIMES.with_borrow_mut(|last| {
            if !last.as_ref().is_some_and(|last| Arc::ptr_eq(last, self)) {
                *last = Some(Arc::clone(self));
            }
        });
        Recording { was_recording: IS_RECORDING.replace(true) }
    }

    /// Returns the durations and the errors of each handler that has run. Those of equal names in different modules are added up.
    pub(crate) fn read(&self) -> Vec<(HandlerName, Latency, u64)> {
        let mut by_name = BTreeMap::<_, Vec<&Counts>>::new();
        for counts in self.counts.get().into_iter().flatten().filter_map(OnceLock::get) {
            by_name.entry(counts.name).or_default().push(counts);
        }
        let sum = |(name, all): (HandlerName, Vec<&Counts>)| {
            let errors = all.iter().map(|counts| counts.errors.load(Ordering::Relaxed)).sum();
            (name, Latency::sum_of(all.iter().map(|counts| &counts.times)), errors)
        };
        by_name.into_iter().map(sum).collect()
    }

    fn record(&self, site: &HandlerSite, began: Time, is_error: bool) {
        static SITES: AtomicUsize = AtomicUsize::new(0);
        let took = self.clock.now().since(began);
        let all = self.counts.get_or_init(|| (0..HANDLERS_MAX).map(|_| OnceLock::new()).collect());
        let Some(counts) = all.get(*site.number.get_or_init(|| SITES.fetch_add(1, Ordering::Relaxed))) else { return };
        let new = || Box::new(Counts { name: site.name, times: Histogram::default(), errors: AtomicU64::new(0) });
        let counts = counts.get_or_init(new);
        counts.times.record(took, 1);
        if is_error {
            counts.errors.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl HandlerSite {
    /// The names are those of the source code.
    pub const fn new(actor: &'static str, handler: &'static str, kind: &'static str) -> Self {
        Self { name: HandlerName { actor, handler, kind }, number: OnceLock::new() }
    }

    /// Returns the time at which the handler begins, if this thread records.
    pub fn begin(&self) -> Option<Time> {
        with_recording(|times| times.clock.now())
    }

    /// The handler has returned.
    pub fn end(&self, began: Option<Time>, is_error: bool) {
        if let Some(began) = began {
            with_recording(|times| times.record(self, began, is_error));
        }
    }
}

/// Clones the state of an atomic handler, and warns if that is slow.
pub fn clone_for_undo<S: Clone>(state: &S) -> S {
    let began = with_recording(|times| times.clock.now());
    let copy = state.clone();
    if let Some(began) = began {
        with_recording(|times| times.slow_clones.note_clone(std::any::type_name::<S>(), began));
    }
    copy
}
