//! How far a state machine on disk has really committed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor_core::LogIndex;

/// The last entry of the last commit. All [`Records`](super::Records) share it, so a report passes through any wrapper, and the
/// framework need not ask a machine that has failed. The default ignores all reports.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastCommit(Option<Arc<AtomicU64>>);

impl LastCommit {
    pub(crate) fn tracked() -> Self {
        Self(Some(Arc::default()))
    }

    pub(crate) fn get(&self) -> LogIndex {
        LogIndex::new(self.0.as_ref().map_or(0, |last| last.load(Ordering::Relaxed)))
    }

    /// Unlike a report, this can lower the index, as a repair does.
    pub(crate) fn reset(&self, index: LogIndex) {
        if let Some(last) = &self.0 {
            last.store(index.get(), Ordering::Relaxed);
        }
    }

    pub(super) fn advance(&self, index: LogIndex) {
        if let Some(last) = &self.0 {
            last.fetch_max(index.get(), Ordering::Relaxed);
        }
    }
}

/// Records are compared only by their content.
impl PartialEq for LastCommit {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for LastCommit {}
