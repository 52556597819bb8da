//! Lets the messages of a busy host leave together with its calls.
//!
//! With many shards, a batch has few calls, and its round of replication costs more than they do. Requests that reach a leader together
//! share one round.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor::consensus::Time;
use tokio::sync::Notify;

use super::Router;

/// Maximum time for which messages wait for a call to their shard.
const WAIT_MAX: Duration = Duration::from_millis(200);
/// Calls come in waves, so a host counts as busy for this long after one.
const BUSY_FOR: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Departures {
    busy_until_us: AtomicU64,
    /// The shards for whose next calls messages wait.
    awaited: Mutex<BTreeMap<u32, Arc<Notify>>>,
}

impl Departures {
    fn awaited(&self) -> MutexGuard<'_, BTreeMap<u32, Arc<Notify>>> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Router {
    /// `in_flight`: the number of this host's batches of calls, with the one that leaves.
    pub(super) fn record_departure(&self, shard: u32, in_flight: usize, now: Time) {
        if in_flight >= self.options.busy_batches {
            self.departures.busy_until_us.store(now.after(BUSY_FOR).as_micros(), Ordering::Relaxed);
        }
        self.departures.awaited().remove(&shard).inspect(|messages| messages.notify_waiters());
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.now().as_micros() < self.departures.busy_until_us.load(Ordering::Relaxed)
    }

    /// Waits a moment for the next calls of this host to a shard.
    pub(crate) async fn wait_for_calls_to(&self, shard: u32) {
        let calls = Arc::clone(self.departures.awaited().entry(shard).or_default());
        self.within(WAIT_MAX, calls.notified()).await;
    }
}
