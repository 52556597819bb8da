//! For how long the mirrors of this host have stood still.

use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use raft_actor::consensus::Time;

/// A [mirror](crate::Entities::mirror) of a shard that this host leads.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorReport {
    /// The name of its events under `changes` in `entities!`.
    pub event: &'static str,
    /// The number of the shard.
    pub shard: u32,
    /// For how long it has had work, and has stored no position. Zero if it is current.
    pub stalled_for: Duration,
}

/// What a mirror remembers of a shard across its failures, while this host leads.
pub(crate) struct Progress {
    event: &'static str,
    shard: u32,
    behind_since: Mutex<Option<Time>>,
    pub(crate) unfinished_scans: AtomicU32,
    pub(crate) has_warned_of_foreign_rows: AtomicBool,
}

impl Progress {
    pub(crate) fn behind_since(&self) -> MutexGuard<'_, Option<Time>> {
        self.behind_since.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub(crate) struct RunningMirrors(Mutex<Vec<Weak<Progress>>>);

impl RunningMirrors {
    pub(crate) fn add(&self, event: &'static str, shard: u32) -> Arc<Progress> {
        let progress = Arc::new(Progress {
            event,
            shard,
            behind_since: Mutex::default(),
            unfinished_scans: 0.into(),
            has_warned_of_foreign_rows: false.into(),
        });
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&progress));
        progress
    }

    pub(crate) fn report(&self, now: Time) -> Vec<MirrorReport> {
        let describe = |mirror: Arc<Progress>| {
            let stalled_for = now.since(mirror.behind_since().unwrap_or(now));
            MirrorReport { event: mirror.event, shard: mirror.shard, stalled_for }
        };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade).map(describe).collect()
    }
}
