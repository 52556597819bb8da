//! Publishes the lease that the core holds, so that callers can read from a view on their own threads. The documentation
//! of [`views`](crate::state_machine::views) explains why that is safe.

use crate::node::RaftNode;

/// A new end of the lease is published only once it has advanced by the lease's duration divided by this number,
/// because each update costs the reading threads a cache miss.
const PUBLISH_STEPS: u32 = 16;

/// Publishes the lease after a step of the core. Must be called before the effects of the step are carried out: a
/// message may start an election, or tell a follower about a commit that no reader here may miss from then on.
pub(crate) fn publish(node: &mut RaftNode) {
    let lease = node.raft.log().configuration().lease_reads.map(|reads| reads.lease());
    // Without leases, and once the last one has been ended, leave the shared memory alone: it would be a cache miss.
    if !std::mem::replace(&mut node.had_leases, lease.is_some()) && lease.is_none() {
        return;
    }
    let shared = node.client_side.queue.lease();
    if !shared.is_wanted() {
        return;
    }
    let until = node.raft.lease_until().and_then(|until| node.parts.suspension.lease_end(until, node.stepped_at));
    let (Some(until), Some(lease)) = (until, lease) else { return shared.end() };
    shared.commit(node.raft.commit());
    let published = shared.until();
    if until >= published && until.since(published) < lease / PUBLISH_STEPS {
        return;
    }
    if node.parts.suspension.allows_leases(node.clock.suspended(), node.stepped_at, lease) {
        shared.extend(until);
    } else {
        shared.end();
    }
}
