//! Shares the leader's lease with threads other than the node's, so that they can answer lease reads.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use raft_actor_core::{LogIndex, Time};

use crate::clock::Clock;

/// Until when this node holds a lease, and what is committed. The node writes it, the callers' threads read it. The
/// documentation of [`views`](super) explains why that is safe.
#[derive(Debug, Default)]
pub(crate) struct SharedLease {
    /// When the lease ends, in microseconds, by the clock that includes suspensions. Zero: there is no lease.
    until_us: AtomicU64,
    /// The node's commit index. Only kept up to date while there is a lease.
    commit: AtomicU64,
    /// Whether the node has to publish its lease, because other threads may read from a view.
    is_wanted: AtomicBool,
}

impl SharedLease {
    /// Asks the node to publish its lease from its next step on.
    pub(super) fn request_publishing(&self) {
        self.is_wanted.store(true, Ordering::Relaxed);
    }

    /// Returns whether the node has to publish its lease.
    pub(crate) fn is_wanted(&self) -> bool {
        self.is_wanted.load(Ordering::Relaxed)
    }

    /// Returns the published end of the lease, or [`Time::ZERO`] if there is none.
    pub(crate) fn until(&self) -> Time {
        Time::from_micros(self.until_us.load(Ordering::Relaxed))
    }

    /// Publishes the commit index, which never decreases. Call this before [`extend`](Self::extend).
    pub(crate) fn commit(&self, through: LogIndex) {
        if self.commit.load(Ordering::Relaxed) != through.get() {
            self.commit.store(through.get(), Ordering::Release);
        }
    }

    /// Publishes when the lease ends, by the clock that includes suspensions.
    pub(crate) fn extend(&self, until: Time) {
        self.until_us.store(until.as_micros(), Ordering::Release);
    }

    /// Ends the lease.
    pub(crate) fn end(&self) {
        if self.until() != Time::ZERO {
            self.until_us.store(0, Ordering::Release);
        }
    }

    /// Returns whether a lease read may be answered from a state that contains all entries through `through`.
    pub(super) fn allows_read(&self, through: LogIndex, clock: &Clock) -> bool {
        let until = Time::from_micros(self.until_us.load(Ordering::Acquire));
        // Read the commit index after the lease. An earlier commit index might not cover entries that reads at other
        // nodes have seen since.
        if until == Time::ZERO || through.get() < self.commit.load(Ordering::Acquire) {
            return false;
        }
        // Read the clock last. If the lease has not ended now, it also held when it was read above.
        clock.now_with_suspensions() < until
    }
}
