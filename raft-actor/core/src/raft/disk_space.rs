//! The space that a member's storage has for more entries.

use super::Raft;
use crate::role::RoleState;
use crate::{DiskSpace, NodeId};

impl Raft {
    /// Returns whether the disk of this server is full. A leader knows that of its followers, other members only of
    /// themselves.
    pub fn is_full(&self, id: NodeId) -> bool {
        match &self.role {
            _ if id == self.id() => self.disk_space() == DiskSpace::Full,
            RoleState::Leader(leader) => leader.is_full(&self.common, id),
            RoleState::Follower(_) | RoleState::Candidate(_) => false,
        }
    }

    /// Returns whether this member leads, and can commit nothing without followers whose disks are full. The node should
    /// then refuse commands, because they would use up the reserves of these followers.
    pub fn needs_full_followers(&self) -> bool {
        matches!(&self.role, RoleState::Leader(leader) if leader.needs_full_followers(&self.common))
    }

    /// Returns the total size of the applied entries that are still in the log. A snapshot lets them be compacted.
    pub fn applied_log_bytes(&self) -> u64 {
        self.log().bytes_between(self.log().base().index, self.applied())
    }

    /// Returns how much space the storage has for more entries, as the node last [reported](crate::DiskInput::Space) it.
    pub fn disk_space(&self) -> DiskSpace {
        self.common.space.level
    }
}
