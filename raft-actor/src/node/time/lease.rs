//! Publishes the lease that the core holds, so that callers can read from a view on their own threads. The documentation
//! of [`views`](crate::state_machine::views) explains why that is safe.

use std::time::Duration;

use raft_actor_core::{LogPosition, Raft, Time};

use super::suspension::SuspendDetector;
use crate::clock::Clock;
use crate::handle::ClientQueue;
use crate::node::context::PartContext;

/// A new end of the lease is published only once it has advanced by the lease's duration divided by this number,
/// because each update costs the reading threads a cache miss.
const PUBLISH_STEPS: u32 = 16;

/// What a member remembers between two publications of its lease.
pub(crate) struct LeasePublisher {
    /// The position of the latest configuration, if that allowed no lease reads after the last step.
    without_leases: Option<LogPosition>,
    suspension: SuspendDetector,
    clock: Clock,
}

impl LeasePublisher {
    pub(crate) fn new(clock: &Clock) -> Self {
        Self { without_leases: None, suspension: SuspendDetector::new(clock.suspended()), clock: clock.clone() }
    }

    /// Returns false if the group has no leases, and the last one has been ended. [`Self::publish`] would then only cause cache misses.
    pub(in crate::node) fn is_in_use(&self, raft: &Raft) -> bool {
        self.without_leases != Some(raft.log().configured_at())
    }

    /// Returns whether the member may rely on its clock for a lease of this duration.
    pub(in crate::node) fn is_allowed(&mut self, now: Time, lease: Duration) -> bool {
        self.suspension.allows_leases(self.clock.suspended(), now, lease)
    }

    /// Publishes the lease after a step of the core. Must be called before the effects of the step are carried out: a
    /// message may start an election, or tell a follower about a commit that no reader here may miss from then on.
    pub(in crate::node) fn publish(&mut self, cx: &PartContext<'_>, queue: &ClientQueue) {
        let configured_at = cx.raft.log().configured_at();
        let lease = cx.raft.log().configuration().lease_reads.map(|reads| reads.lease());
        self.without_leases = if lease.is_none() { Some(configured_at) } else { None };
        let shared = queue.lease();
        if !shared.is_wanted() {
            return;
        }
        let until = cx.raft.lease_until().and_then(|until| self.suspension.lease_end(until, cx.now));
        let (Some(until), Some(lease)) = (until, lease) else { return shared.end() };
        shared.commit(cx.raft.commit());
        let published = shared.until();
        if until >= published && until.since(published) < lease / PUBLISH_STEPS {
            return;
        }
        if self.is_allowed(cx.now, lease) {
            shared.extend(until);
        } else {
            shared.end();
        }
    }
}
