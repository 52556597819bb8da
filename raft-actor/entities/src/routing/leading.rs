//! Tells tasks which shards this host leads.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// The shards that this host leads, as far as it knows.
#[derive(Default)]
pub(crate) struct Leading {
    pub(crate) shards: Mutex<BTreeSet<u32>>,
    has_changed: Notify,
}

/// Lists a shard as led until it is dropped.
pub(crate) struct Leadership<'a>(&'a Leading, u32);

impl Leading {
    pub(crate) fn shards(&self) -> MutexGuard<'_, BTreeSet<u32>> {
        self.shards.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&self, shard: u32) -> Leadership<'_> {
        self.shards().insert(shard);
        self.has_changed.notify_waiters();
        Leadership(self, shard)
    }

    fn leads(&self, shard: u32) -> bool {
        self.shards().contains(&shard)
    }

    pub(crate) async fn wait_until(&self, shard: u32, leads: bool) {
        loop {
            let changed = self.has_changed.notified();
            if self.leads(shard) == leads {
                return;
            }
            changed.await;
        }
    }
}

impl Drop for Leadership<'_> {
    fn drop(&mut self) {
        self.0.shards().remove(&self.1);
        self.0.has_changed.notify_waiters();
    }
}
