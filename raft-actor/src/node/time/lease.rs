//! Publishes the lease that the core holds, so that callers can read from a view on their own threads. The documentation
//! of [`views`](crate::state_machine::views) explains why that is safe.

use crate::node::RaftNode;

/// A new end of the lease is published only once it has advanced by the lease's duration divided by this number,
/// because each update costs the reading threads a cache miss.
const PUBLISH_STEPS: u32 = 16;

impl RaftNode {
    /// Publishes the lease after a step of the core. Must be called before the effects of the step are carried out: a
    /// message may start an election, or tell a follower about a commit that no reader here may miss from then on.
    pub(crate) fn publish_lease(&mut self) {
        let shared = self.front.queue.lease();
        if !shared.is_wanted() {
            return;
        }
        let lease = self.raft.log().configuration().lease_reads.map(|reads| reads.lease());
        let until = self.raft.lease_until().and_then(|until| self.suspension.lease_end(until, self.stepped_at));
        let (Some(until), Some(lease)) = (until, lease) else { return shared.end() };
        shared.commit(self.raft.commit());
        let published = shared.until();
        if until >= published && until.since(published) < lease / PUBLISH_STEPS {
            return;
        }
        if self.suspension.allows_leases(self.clock.suspended(), self.stepped_at, lease) {
            shared.extend(until);
        } else {
            shared.end();
        }
    }
}
