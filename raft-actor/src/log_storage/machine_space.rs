//! The disk space that a state machine needs for its snapshots. The log leaves it free.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

/// The disk space that a state machine needs now; see [`MachineStart::plan_space`](crate::state_machine::MachineStart::plan_space).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SpaceNeeds {
    /// Size that a snapshot of the state would have.
    pub state_bytes: u64,
    /// Maximum space that saving the state takes in addition to the snapshot.
    pub scratch_bytes: u64,
    /// Size of the temporary files that exist now, and whose space will be free again.
    pub held_bytes: u64,
    /// Space that the files will still take for changes that are committed already.
    pub owed_bytes: u64,
    /// Maximum space that loading a snapshot takes in addition to it, in multiples of its size.
    pub load_copies: u64,
}

/// What the log's actor and the snapshot store of a group know of its state machine's needs.
pub(crate) struct MachineSpace {
    needs: Box<dyn Fn() -> SpaceNeeds + Send + Sync>,
    /// Size of the snapshot file that is being written, or 0.
    written_bytes: AtomicU64,
}

impl MachineSpace {
    pub(crate) fn new(needs: Box<dyn Fn() -> SpaceNeeds + Send + Sync>) -> Self {
        Self { needs, written_bytes: AtomicU64::new(0) }
    }

    pub(crate) fn needs(&self) -> SpaceNeeds {
        (self.needs)()
    }

    pub(crate) fn record_written(&self, bytes: u64) {
        self.written_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Returns the free space that the next snapshot still needs. If it is larger than the one that it replaces, the difference
    /// counts twice, so that the snapshot after it fits too.
    pub(super) fn planned_bytes(&self, snapshot_bytes: u64) -> u64 {
        let SpaceNeeds { state_bytes, scratch_bytes, held_bytes, owed_bytes, .. } = (self.needs)();
        let taken_bytes = held_bytes.saturating_add(self.written_bytes.load(Ordering::Relaxed));
        let growth_bytes = state_bytes.saturating_sub(snapshot_bytes).saturating_add(owed_bytes);
        state_bytes.saturating_add(scratch_bytes).saturating_add(growth_bytes).saturating_sub(taken_bytes)
    }

    /// Returns the free space that loading a snapshot of this size needs.
    pub(crate) fn load_bytes(&self, snapshot_bytes: u64) -> u64 {
        (self.needs)().load_copies.saturating_mul(snapshot_bytes)
    }
}

impl fmt::Debug for MachineSpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineSpace").finish_non_exhaustive()
    }
}
