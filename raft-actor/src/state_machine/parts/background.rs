//! Runs long work at a low priority, and only a little of it at a time.
//!
//! Writing a snapshot keeps a processor busy for as long as it takes to encode the state and to read it back. If all
//! processors are in use, clients would wait for that work. At the low priority, a snapshot takes up to ten times as
//! long on busy processors, even if an operator waits for it. Only a snapshot for a switch of builds or for a stop has the normal one.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{Builder, scope};
use std::time::Duration;

use raft_actor_core::Time;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::builds::QuietBudget;

/// The priority of the thread that writes a snapshot.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Priority {
    Low,
    Normal,
}

/// Limits the snapshots and digests of all groups of a host. Each holds a frozen state, and groups with even load become due together.
#[derive(Debug)]
pub(crate) struct HostBudget {
    /// A state is frozen only when its snapshot has a permit.
    pub(crate) snapshots: Arc<Semaphore>,
    /// A digest cannot wait, because all members take it at the same entry. So it is the entry that needs a permit.
    pub(crate) checks: Arc<Semaphore>,
    /// Limits the states of a stop or a switch that are frozen. Their fsyncs take longest, so several at a time are faster.
    pub(crate) stops: Arc<Semaphore>,
    /// Lets one group at a time move its state, for the trial of a build or in the pause of a switch.
    pub(crate) moves: Arc<Semaphore>,
    quiet: Mutex<QuietBudget>,
    /// Limits the forks that other threads are freeing.
    pub(crate) disposals: Arc<Semaphore>,
    /// Limits the members that keep the file of their apply notes open, because a host may have more groups than file descriptors.
    pub(crate) open_notes: Arc<Semaphore>,
    /// When the next automatic check may begin, in microseconds.
    next_check_us: AtomicU64,
    /// The time through which the budget for apply notes is spent, in microseconds.
    notes_spent_us: AtomicU64,
    /// The same for the digests around rehearsals.
    watch_spent_us: AtomicU64,
    /// The places in the code at which a supervised state machine has panicked.
    panic_places: Mutex<BTreeSet<String>>,
}

impl HostBudget {
    /// How long any work keeps its permit, so that a `save` that hangs does not let the logs of other groups fill the disk.
    pub(crate) const HOLD_MAX: Duration = Duration::from_secs(300);
    /// Minimum time between two automatic checks that a host begins, because each costs every member an entry and a small file.
    const CHECK_SPACING: Duration = Duration::from_millis(200);
    /// A host may write one apply note in this time, which takes about a thousandth of it, and may save up for this many notes.
    const NOTE_SPACING_US: u64 = 1_000;
    const NOTES_SAVED_MAX: u64 = 250;
    /// The digests around rehearsals get one part in this many of a host's time, and it may save up for this long.
    const WATCH_SHARE: u32 = 100;
    const WATCH_SAVED_MAX: Duration = Duration::from_secs(30);
    /// The most that one digest costs, so that a group with a large state leaves time for the others.
    const WATCH_COST_MAX: Duration = Duration::from_secs(10);
    /// Maximum number of places whose first panic gets a backtrace.
    const PANIC_PLACES_MAX: usize = 1_024;

    /// Returns what the host's groups have spent on the snapshots that they take when they are quiet.
    pub(crate) fn quiet(&self) -> MutexGuard<'_, QuietBudget> {
        self.quiet.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a panic, and returns whether it is this host's first one at that place.
    pub(crate) fn is_first_panic_at(&self, place: &str) -> bool {
        let mut places = self.panic_places.lock().unwrap_or_else(PoisonError::into_inner);
        places.len() < Self::PANIC_PLACES_MAX && places.insert(place.to_owned())
    }

    /// Returns whether a leader may check now that a rehearsal leaves its real state alone.
    pub(crate) fn may_watch(&self, now: Time) -> bool {
        self.watch_spent_us.load(Ordering::Relaxed) <= now.after(Self::WATCH_SAVED_MAX).as_micros()
    }

    pub(crate) fn pay_for_watch(&self, now: Time, took: Duration) {
        let cost = (took * Self::WATCH_SHARE).min(Self::WATCH_COST_MAX);
        let pay = |spent_us| Some(now.max(Time::from_micros(spent_us)).after(cost).as_micros());
        _ = self.watch_spent_us.fetch_update(Ordering::Relaxed, Ordering::Relaxed, pay);
    }

    /// Returns whether the caller may write this many [apply notes](super::apply_note) now.
    pub(crate) fn spend_on_notes(&self, now: Time, notes: u64) -> bool {
        let now_us = now.as_micros();
        let cost_us = notes.saturating_mul(Self::NOTE_SPACING_US);
        let limit_us = now_us + Self::NOTES_SAVED_MAX * Self::NOTE_SPACING_US;
        let spend = |spent_us: u64| Some(spent_us.max(now_us).saturating_add(cost_us)).filter(|us| *us <= limit_us);
        self.notes_spent_us.fetch_update(Ordering::Relaxed, Ordering::Relaxed, spend).is_ok()
    }

    /// Pays for notes that are written already.
    pub(crate) fn owe_for_notes(&self, notes: u64) {
        self.notes_spent_us.fetch_add(notes.min(Self::NOTES_SAVED_MAX) * Self::NOTE_SPACING_US, Ordering::Relaxed);
    }

    /// Returns when the caller may begin an automatic check.
    pub(crate) fn reserve_check(&self, now: Time) -> Time {
        let after = |next_us| Some(now.max(Time::from_micros(next_us)).after(Self::CHECK_SPACING).as_micros());
        let next_us = self.next_check_us.fetch_update(Ordering::Relaxed, Ordering::Relaxed, after).unwrap_or_default();
        now.max(Time::from_micros(next_us))
    }
}

impl Default for HostBudget {
    fn default() -> Self {
        let [snapshots, checks, stops, moves, disposals, open_notes] =
            [2, 1, 8, 1, 1, 4].map(|permits| Arc::new(Semaphore::new(permits)));
        let [next_check_us, notes_spent_us, watch_spent_us] = Default::default();
        Self {
            snapshots,
            checks,
            stops,
            moves,
            quiet: Mutex::default(),
            disposals,
            open_notes,
            next_check_us,
            notes_spent_us,
            watch_spent_us,
            panic_places: Mutex::default(),
        }
    }
}

/// Like [`run_at_low_priority`], without waiting.
pub(crate) fn start_in_background(work: Box<dyn FnOnce() + Send>) {
    drop(crate::tasks::start_blocking(|| run_at_low_priority(work)));
}

/// Runs `work` on a thread that gets little time while others need the processors, and waits for the result. If no
/// thread can be started, runs it on this one.
pub(crate) fn run_at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    // The user's code finds the same subscriber and runtime there as on this thread.
    let subscriber = crate::tasks::InheritedSubscriber::of_this_thread();
    let runtime = Handle::try_current().ok();
    let mut work = Some(work);
    let mut run = || work.take().map(|work| work());
    let result = scope(|scope| {
        let thread = Builder::new().name("raft-snapshot".to_owned()).spawn_scoped(scope, || {
            lower_priority();
            let _runtime = runtime.as_ref().map(Handle::enter);
            let _subscriber = subscriber.install();
            run()
        });
        thread.ok().map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    });
    result.flatten().or_else(run).expect("one of the two has done the work")
}

/// How much lower the priority of a background thread is, as a nice value. Such a thread gets a tenth of the time that
/// a thread with the normal priority gets.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// Lowers the priority of this thread, and of the threads that it starts. It cannot be raised again.
fn lower_priority() {
    // Only Linux does this for a single thread. If it refuses, the work runs at the normal priority.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(NICENESS);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_share_the_time_for_watched_rehearsals() {
        let budget = HostBudget::default();
        let watched = (0..100_000).map(Time::from_millis).filter(|now| budget.may_watch(*now));
        let milliseconds = watched.inspect(|now| budget.pay_for_watch(*now, Duration::from_millis(1))).count();
        assert_eq!(milliseconds, 300 + 1_000);
    }

    #[test]
    fn slow_digests_of_one_group_leave_time_for_the_others() {
        let budget = HostBudget::default();
        budget.pay_for_watch(Time::ZERO, Duration::from_secs(5));
        budget.pay_for_watch(Time::from_millis(5_000), Duration::from_secs(5));
        assert!(budget.may_watch(Time::from_millis(10_000)));
    }

    #[test]
    fn background_work_returns_result_or_panic() {
        let here = std::thread::current().id();
        assert_ne!(run_at_low_priority(|| std::thread::current().id()), here);
        assert!(std::panic::catch_unwind(|| run_at_low_priority(|| panic!("it fails"))).is_err());
    }

    #[tokio::test]
    async fn background_work_can_use_callers_runtime() {
        let task = run_at_low_priority(|| tokio::spawn(async { 7 }));
        assert_eq!(task.await.expect("it runs here"), 7);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn only_background_thread_gets_lower_priority() {
        let niceness = || rustix::process::nice(0).expect("Linux tells it");
        let before = niceness();
        assert_eq!(run_at_low_priority(niceness), (before + NICENESS).min(19));
        assert_eq!(niceness(), before);
    }
}
