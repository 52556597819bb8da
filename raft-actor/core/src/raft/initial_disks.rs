//! The disks of a group's first members, which its first configuration does not record.

use super::Raft;
use crate::{DirectoryId, NodeId};

impl Raft {
    /// Sets the disk with which `peer` counts as long as it is a voter whose disk no configuration records. That is the
    /// disk with which this member's host first met it. The host has to remember it across restarts, and to call this
    /// before it reports the peer as [met](crate::Input::Met). Otherwise such a voter counts with any disk.
    pub fn bind(&mut self, peer: NodeId, directory: DirectoryId) {
        if peer != self.common.id {
            self.common.directories.bind(peer, directory);
        }
    }

    /// Sets whether this member's disk has joined the group instead of founding it. Such a disk does not get the vote
    /// that a first member with the same id had. The host has to remember this across restarts.
    pub fn set_joined(&mut self, has_joined: bool) {
        self.common.directories.has_joined = has_joined;
        self.facts = None;
    }
}
