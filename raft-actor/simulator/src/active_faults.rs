//! Tracks the faults that are currently active, by their numbers in the plan of the run.
//!
//! Several faults of one kind may affect the same place at the same time. Each of them ends separately, and the effects
//! of the others remain.

use std::collections::BTreeMap;

use raft_actor::consensus::NodeId;
use raft_actor::internal::sim_disk::DiskFaultCounts;

use super::event_loop::{Engine, Node, SYNC, node_index};
use super::faults::NetworkFaultRates;
use super::virtual_time::WorkDurationRange;

/// The effects of faults in force, by the numbers of the faults.
#[derive(Debug, Clone)]
pub(super) struct ActiveFaults<T>(BTreeMap<usize, T>);

impl<T> Default for ActiveFaults<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> ActiveFaults<T> {
    pub(super) fn activate(&mut self, fault: usize, what: T) {
        self.0.insert(fault, what);
    }

    pub(super) fn deactivate(&mut self, fault: usize) {
        self.0.remove(&fault);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn all(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.0.values()
    }
}

/// The effects of faults in force on one server.
#[derive(Debug, Default)]
pub(super) struct ServerFaults {
    pub(super) sync: ActiveFaults<WorkDurationRange>,
    pub(super) apply: ActiveFaults<WorkDurationRange>,
    /// The clock rates that faults impose, in parts per million of the correct rate.
    pub(super) rate: ActiveFaults<u64>,
    pub(super) full_disk: ActiveFaults<()>,
    /// The rate of the server's clock while no fault changes it. `None` means the correct rate.
    pub(super) own_rate: Option<u64>,
}

impl Node {
    /// Sets how long syncing and applying take on this server. If several faults slow the server down, the slowest
    /// counts.
    pub(super) fn apply_slowdowns(&self) {
        let worst = |paces: &ActiveFaults<WorkDurationRange>| {
            paces.all().copied().max_by_key(|pace| (pace.max_us, pace.min_us))
        };
        self.clock.set_sync_duration(worst(&self.broken.sync).unwrap_or(SYNC));
        self.clock.set_apply_duration(worst(&self.broken.apply).unwrap_or(WorkDurationRange::INSTANT));
    }

    /// Returns how often the server's disk has reported a failure to a process so far.
    pub(super) fn disk_failure_count(&self) -> u64 {
        let DiskFaultCounts { failed_syncs, failed_reads, full_writes, .. } = self.disk.happened();
        failed_syncs + failed_reads + full_writes
    }

    /// Returns whether the server's disk has failed since its process was started. If so, the process may stop or fail
    /// to start.
    pub(super) fn disk_has_failed(&self) -> bool {
        self.disk_failure_count() > self.failures_before
    }
}

impl Engine {
    /// Sets the rate of this server's clock. The latest fault in force decides.
    pub(super) fn apply_clock_rate(&mut self, id: NodeId) {
        let ServerFaults { rate, own_rate, .. } = &self.node(id).broken;
        match rate.all().next_back().copied().or(*own_rate) {
            Some(rate) => self.node(id).clock.set_rate(rate),
            None => self.node(id).clock.reset_rate(),
        }
        self.schedule_timer(node_index(id));
    }

    /// Combines the effects of all network faults in force.
    pub(super) fn apply_network_faults(&mut self) {
        self.noise = self.noises.all().fold(NetworkFaultRates::default(), NetworkFaultRates::with);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::faults::FaultKind;
    use super::*;

    #[test]
    fn faults_of_one_kind_do_not_end_each_other() {
        let mut sync = ActiveFaults::default();
        sync.activate(1, WorkDurationRange::constant(Duration::from_millis(9)));
        sync.activate(2, WorkDurationRange::constant(Duration::from_millis(5)));
        sync.deactivate(1);
        assert_eq!(sync.all().copied().collect::<Vec<_>>(), [WorkDurationRange::constant(Duration::from_millis(5))]);
        sync.deactivate(2);
        assert!(sync.is_empty(), "{:?}", FaultKind::SlowDisk);
    }
}
