//! Checks reads by lease (dissertation 6.4.1) from outside.

use raft_actor_core::{ReadId, Status};

use super::{Checker, Verdict};

/// The reads that may use the lease.
#[derive(Debug, Default)]
pub(super) struct LeaseReadRecords {
    /// A read that may use the lease, and that a member receives in the next step.
    beginning: Option<ReadId>,
    /// The number of reads that were answered by the lease, that is, in the same step that received them.
    served: usize,
}

impl LeaseReadRecords {
    /// Removes and returns the read by lease that a member receives in the current step, if there is one.
    pub(super) fn take(&mut self) -> Option<ReadId> {
        self.beginning.take()
    }
}

impl Checker {
    /// Records that the next step receives a read that may use the lease.
    pub fn on_lease_read_start(&mut self, id: ReadId) {
        self.on_read_start(id);
        self.leases.beginning = Some(id);
    }

    /// Returns the number of reads that were answered by a lease.
    pub fn lease_read_count(&self) -> usize {
        self.leases.served
    }

    /// Checks a read that was answered without a quorum: no later leader was elected that could have committed entries
    /// since.
    pub(super) fn check_lease_read(&mut self, by: &Status) -> Verdict {
        let latest = self.leaders.last_key_value().map(|(term, leader)| (*term, *leader));
        let is_latest = latest.is_some_and(|(term, _)| term <= by.term);
        ensure!(is_latest, "n{}@{} serves a read by its lease, but {latest:?} was elected", by.id, by.term);
        self.leases.served += 1;
        Ok(())
    }
}
