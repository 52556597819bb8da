//! The space that a member's storage has for more entries.

use super::Raft;
use crate::role::RoleState;
use crate::{DiskSpace, NodeId};

impl Raft {
    /// Sets how much space the storage has for more entries. At the start it is [`DiskSpace::Enough`]. With less, the member
    /// leaves the leadership to others, and with [`DiskSpace::Full`] it stores only the commands that the leader cannot
    /// commit without it.
    ///
    /// The core does not refuse the commands of clients by itself. The node should do that, and should
    /// [transfer](crate::Input::TransferLeadership) the leadership.
    pub fn set_disk_space(&mut self, room: DiskSpace) {
        if std::mem::replace(&mut self.common.space.level, room) != room {
            self.set_allowance(self.common.settings.uncommitted_bytes_max / 2);
        }
    }

    /// Sets how many bytes of commands this member may store from now on while its storage is [full](DiskSpace::Full). Each
    /// change of the room sets it to half of [`uncommitted_bytes_max`](crate::Settings::uncommitted_bytes_max).
    pub fn set_allowance(&mut self, bytes: u64) {
        self.common.space.set_allowance(bytes);
    }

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

    /// Lowers [`log_tail_bytes_max`](crate::Settings::log_tail_bytes_max), because the disk is short of space, or with
    /// `None` ends that. The log is purged when the next snapshot is [requested](crate::Input::TakeSnapshot), and again
    /// when it is durable.
    pub fn limit_log_tail(&mut self, bytes_max: Option<u64>) {
        self.common.compaction.tail_bytes_max = bytes_max;
    }

    /// Returns the total size of the applied entries that are still in the log. A snapshot lets them be purged.
    pub fn applied_log_bytes(&self) -> u64 {
        self.log().bytes_between(self.log().base().index, self.applied())
    }

    /// Returns how much space the storage has for more entries, as last passed to `set_disk_space`.
    pub fn disk_space(&self) -> DiskSpace {
        self.common.space.level
    }
}
