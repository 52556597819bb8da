//! Publishes the lease that the core holds, so that callers can read from a view on their own threads. The documentation
//! of [`views`](crate::state_machine::views) explains why that is safe.

use std::time::Duration;

use super::suspension::SuspendDetector;
use crate::clock::Clock;
use crate::node::context::PartContext;

/// A new end of the lease is published only once it has advanced by the lease's duration divided by this number,
/// because each update costs the reading threads a cache miss.
const PUBLISH_STEPS: u32 = 16;

/// What a member remembers between two publications of its lease.
pub(crate) struct LeasePublisher {
    /// Whether the group had lease reads after the last step.
    had_leases: bool,
    suspension: SuspendDetector,
}

impl LeasePublisher {
    pub(crate) fn new(clock: &Clock) -> Self {
        Self { had_leases: false, suspension: SuspendDetector::new(clock.suspended()) }
    }
}

/// Returns whether the member may rely on its clock for a lease of this duration.
pub(in crate::node) fn is_allowed(cx: &mut PartContext<'_>, lease: Duration) -> bool {
    cx.shared.lease.suspension.allows_leases(cx.links.streams.clock.suspended(), cx.now, lease)
}

/// Publishes the lease after a step of the core. Must be called before the effects of the step are carried out: a
/// message may start an election, or tell a follower about a commit that no reader here may miss from then on.
pub(in crate::node) fn publish(cx: &mut PartContext<'_>) {
    let lease = cx.raft.log().configuration().lease_reads.map(|reads| reads.lease());
    // Without leases, and once the last one has been ended, leave the shared memory alone: it would be a cache miss.
    if !std::mem::replace(&mut cx.shared.lease.had_leases, lease.is_some()) && lease.is_none() {
        return;
    }
    let shared = cx.links.handles.queue.lease();
    if !shared.is_wanted() {
        return;
    }
    let until = cx.raft.lease_until().and_then(|until| cx.shared.lease.suspension.lease_end(until, cx.now));
    let (Some(until), Some(lease)) = (until, lease) else { return shared.end() };
    shared.commit(cx.raft.commit());
    let published = shared.until();
    if until >= published && until.since(published) < lease / PUBLISH_STEPS {
        return;
    }
    if is_allowed(cx, lease) {
        shared.extend(until);
    } else {
        shared.end();
    }
}
