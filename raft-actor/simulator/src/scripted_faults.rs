//! Methods with which test scripts cause faults of disks, clocks and state machines.

use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::internal::sim_disk::{DiskFaultCounts, KeepUnsynced};

use super::event_loop::{Engine, SYNC, node_index};
use super::faults::FaultKind;
use super::virtual_time::WorkDurationRange;

impl Engine {
    pub(crate) fn slow_disk(&mut self, node: impl Into<NodeId>, sync: Duration) {
        self.tally.count(FaultKind::SlowDisk);
        self.node(node.into()).clock.set_sync_duration(WorkDurationRange::constant(sync));
    }

    pub(crate) fn kill_after(&mut self, node: impl Into<NodeId>, changes: u32) {
        self.node(node.into()).disk.kill_process_after(changes);
    }

    pub(crate) fn fail_next_sync(&mut self, node: impl Into<NodeId>) {
        self.node(node.into()).disk.fail_next_sync();
    }

    pub(crate) fn fill_disk(&mut self, node: impl Into<NodeId>, room_bytes: u64) {
        self.node(node.into()).disk.set_room(Some(room_bytes));
    }

    pub(crate) fn set_disk_size(&mut self, node: impl Into<NodeId>, bytes: Option<u64>) {
        self.node(node.into()).disk.set_quota(bytes);
    }

    pub(crate) fn heal_disk(&mut self, node: impl Into<NodeId>) {
        let node = self.node(node.into());
        node.disk.set_room(None);
        node.disk.cancel_pending_faults();
        node.clock.set_sync_duration(SYNC);
    }

    pub(crate) fn damage_disk(&mut self, node: impl Into<NodeId>) -> bool {
        let id = node.into();
        self.flip_a_bit(id, 0, 0)
    }

    pub(crate) fn corrupt_log_entry(&mut self, node: impl Into<NodeId>, among: usize) -> bool {
        self.flip_bit_in_running_log(node.into(), among, 0, 0)
    }

    pub(crate) fn corrupt_snapshot(&mut self, node: impl Into<NodeId>) -> bool {
        self.flip_bit_in_snapshot(node.into(), 4_321)
    }

    pub(crate) fn crash_machine_keeping(&mut self, node: impl Into<NodeId>, keep: KeepUnsynced) {
        let id = node.into();
        self.node(id).disk.crash_machine_keeping(keep);
        self.checks.trace_event(Some(id), "loses its power", 0);
        self.end_process(id, false);
    }

    pub(crate) fn disk_fault_counts(&self, node: impl Into<NodeId>) -> DiskFaultCounts {
        self.node(node.into()).disk.happened()
    }

    pub(crate) fn jump_clock(&mut self, node: impl Into<NodeId>, by: Duration) {
        let id = node.into();
        self.tally.count(FaultKind::ClockJump);
        self.node(id).clock.jump(by);
        self.schedule_timer(node_index(id));
    }

    pub(crate) fn slow_machine(&mut self, node: impl Into<NodeId>, apply: Duration) {
        self.tally.count(FaultKind::SlowMachine);
        self.node(node.into()).clock.set_apply_duration(WorkDurationRange::constant(apply));
    }
}
