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

/// Calls come in waves, so a host counts as busy for this long after one.
const BUSY_FOR: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(crate) struct Departures {
    busy_until_us: AtomicU64,
    /// The shards for whose next calls messages wait.
    awaited: Mutex<BTreeMap<u32, Arc<Notify>>>,
}

impl Departures {
    fn awaited(&self) -> MutexGuard<'_, BTreeMap<u32, Arc<Notify>>> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record(&self, shard: u32, is_busy: bool, now: Time) {
        if is_busy {
            self.busy_until_us.store(now.after(BUSY_FOR).as_micros(), Ordering::Relaxed);
        }
        self.awaited().remove(&shard).inspect(|messages| messages.notify_waiters());
    }

    pub(crate) fn is_busy(&self, now: Time) -> bool {
        now.as_micros() < self.busy_until_us.load(Ordering::Relaxed)
    }

    /// Waits for the next calls of this host to a shard.
    pub(crate) async fn next_to(&self, shard: u32) {
        let calls = Arc::clone(self.awaited().entry(shard).or_default());
        calls.notified().await;
    }
}
