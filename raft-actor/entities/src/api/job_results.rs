//! Keeps the result of a job until its shard has taken it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use raft_actor::internal::HostedJob;
use tokio::sync::Notify;

use crate::protocol::JobId;

/// The results that a shard has not taken yet. A full queue can hold one up beyond its claim. The next attempt then writes the same
/// result, because another run would repeat the work, or give up on a job that has succeeded.
#[derive(Default)]
pub(super) struct WaitingResults {
    pub(super) batches: BTreeMap<JobId, Bytes>,
    bytes: usize,
}

impl WaitingResults {
    /// Beyond this, the oldest results are forgotten. Their jobs may have ended at another leader, and otherwise run again.
    const BYTES_MAX: usize = 16 << 20;
    const OVERHEAD_BYTES: usize = 128;

    /// Returns the result to write, which is the first one of its job.
    pub(super) fn keep(&mut self, id: JobId, batch: Bytes) -> Bytes {
        while self.bytes > Self::BYTES_MAX
            && let Some(oldest) = self.batches.keys().next()
        {
            self.forget(*oldest);
        }
        let kept = self.batches.entry(id).or_insert_with(|| {
            self.bytes += batch.len() + Self::OVERHEAD_BYTES;
            batch
        });
        kept.clone()
    }

    pub(super) fn forget(&mut self, id: JobId) {
        self.bytes -= self.batches.remove(&id).map_or(0, |batch| batch.len() + Self::OVERHEAD_BYTES);
    }
}

#[derive(Default)]
pub(crate) struct Results {
    waiting: Mutex<WaitingResults>,
    pub(super) has_new: Notify,
}

impl Results {
    /// Waits until another attempt has the result. So the work of this one ends before that is in the log.
    pub(super) async fn wait_for(&self, id: JobId) -> Bytes {
        loop {
            let has_new = self.has_new.notified();
            if let Some(batch) = lock(self).batches.get(&id) {
                return batch.clone();
            }
            has_new.await;
        }
    }
}

/// What a delivery knows of a job. An attempt that is cancelled before its job has ended leaves its result to the next one.
pub(crate) struct ClaimedJob {
    pub(crate) id: JobId,
    pub(crate) name: String,
    pub(crate) results: Arc<Results>,
}

impl HostedJob for ClaimedJob {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn until_result(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.results.wait_for(self.id).map(drop))
    }

    fn forget_result(&self) {
        lock(&self.results).forget(self.id);
    }
}

pub(super) fn lock(results: &Results) -> MutexGuard<'_, WaitingResults> {
    results.waiting.lock().unwrap_or_else(PoisonError::into_inner)
}
