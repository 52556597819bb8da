//! Changes at a member's own node that many tests make.

use raft_actor_core::{DiskSpace, LocalChange};

use super::cluster::Cluster;

impl Cluster {
    /// Makes the state machine of a member fail on a committed command, as if its build did not understand it.
    pub fn cannot_apply(&mut self, n: u64) {
        self.change_locally(n, LocalChange::CannotApply);
    }

    /// Sets how much space the disk of a member has for more entries.
    pub fn set_disk_space(&mut self, n: u64, room: DiskSpace) {
        self.change_locally(n, LocalChange::DiskSpace(room));
    }
}
