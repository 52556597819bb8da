//! Methods with which test scripts cause faults of disks, clocks and state machines.

use std::time::Duration;

use raft_actor::StateMachine;
use raft_actor::consensus::NodeId;
use raft_actor::log_storage::sim_disk::{DiskFaultCounts, KeepUnsynced};

use super::event_loop::{SYNC, Sim, node_index};
use super::faults::FaultKind;
use super::virtual_time::WorkDurationRange;

impl<S: StateMachine> Sim<S> {
    /// Sets how long each sync of this server's disk takes from now on. It does not affect the current one.
    pub fn slow_disk(&mut self, node: impl Into<NodeId>, sync: Duration) {
        self.tally.count(FaultKind::SlowDisk);
        self.node(node.into()).clock.set_sync_duration(WorkDurationRange::constant(sync));
    }

    /// Kills the process after this many more changes to its disk, in the middle of its work.
    pub fn kill_after(&mut self, node: impl Into<NodeId>, changes: u32) {
        self.node(node.into()).disk.kill_process_after(changes);
    }

    /// Makes the next sync of this server's disk fail.
    pub fn fail_next_sync(&mut self, node: impl Into<NodeId>) {
        self.node(node.into()).disk.fail_next_sync();
    }

    /// Limits the free space on this server's disk to this many bytes. A write that exceeds it is written partially.
    pub fn fill_disk(&mut self, node: impl Into<NodeId>, room_bytes: u64) {
        self.node(node.into()).disk.set_room(Some(room_bytes));
    }

    /// Sets the size of this server's disk in bytes, or removes its limit. The server knows how much of it is free, if it
    /// has a size when the server starts.
    pub fn set_disk_size(&mut self, node: impl Into<NodeId>, bytes: Option<u64>) {
        self.node(node.into()).disk.set_quota(bytes);
    }

    /// Ends all faults of a disk: it is no longer slow, full or about to fail. Lost data stays lost.
    pub fn heal_disk(&mut self, node: impl Into<NodeId>) {
        let node = self.node(node.into());
        node.disk.set_room(None);
        node.disk.cancel_pending_faults();
        node.clock.set_sync_duration(SYNC);
    }

    /// Kills the process, then flips a bit in a durable log record. Records of the last batch are spared, because
    /// damage there looks like a write that a crash has interrupted. Returns whether there was a record to damage.
    ///
    /// The server is then started again. Either its peers repair it, or it refuses to run: see
    /// [`is_lost`](Self::is_lost).
    pub fn damage_disk(&mut self, node: impl Into<NodeId>) -> bool {
        let id = node.into();
        self.flip_a_bit(id, 0, 0)
    }

    /// Flips a bit in a durable log entry while the process runs. Entries of the last batch are spared, as in
    /// [`damage_disk`](Self::damage_disk). The damaged entry is the oldest of the last `among` entries before that
    /// batch. The process finds the damage when it reads the entry, or at the next start. Returns whether there is such
    /// an entry.
    pub fn corrupt_log_entry(&mut self, node: impl Into<NodeId>, among: usize) -> bool {
        self.flip_bit_in_running_log(node.into(), among, 0, 0)
    }

    /// Flips a bit in the newest snapshot of a server, whether or not a process runs. Returns whether it has a
    /// snapshot.
    pub fn corrupt_snapshot(&mut self, node: impl Into<NodeId>) -> bool {
        self.flip_bit_in_snapshot(node.into(), 4_321)
    }

    /// Crashes the machine like [`crash_machine`](Self::crash_machine), but `keep` decides what remains of the unsynced
    /// data.
    pub fn crash_machine_keeping(&mut self, node: impl Into<NodeId>, keep: KeepUnsynced) {
        let id = node.into();
        self.node(id).disk.crash_machine_keeping(keep);
        self.checks.trace_event(Some(id), "loses its power", 0);
        self.end_process(id, false);
    }

    /// Returns how often each kind of failure of this server's disk has occurred so far.
    pub fn disk_fault_counts(&self, node: impl Into<NodeId>) -> DiskFaultCounts {
        self.node(node.into()).disk.happened()
    }

    /// Moves this server's clock forward. All timers that are due by then expire at once.
    pub fn jump_clock(&mut self, node: impl Into<NodeId>, by: Duration) {
        let id = node.into();
        self.tally.count(FaultKind::ClockJump);
        self.node(id).clock.jump(by);
        self.schedule_timer(node_index(id));
    }

    /// Sets how long this server's state machine takes for each command from now on.
    pub fn slow_machine(&mut self, node: impl Into<NodeId>, apply: Duration) {
        self.tally.count(FaultKind::SlowMachine);
        self.node(node.into()).clock.set_apply_duration(WorkDurationRange::constant(apply));
    }
}
