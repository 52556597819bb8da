//! Changes at a member's own node that many tests make.

use raft_actor_core::{DiskInput, DiskSpace, Input, MachineInput, Message, NodeId, PeerInput, ReadId, ReadKind};

use super::cluster::Cluster;

impl Cluster {
    /// Delivers the notice, if any, with which a member answers a message. It arrives at once, unless the link is cut.
    pub(super) fn answer_with_notice(&mut self, from: NodeId, leader: NodeId, message: &Message) {
        let Some(notice) = self.raft(from.get()).notice_for(leader, message) else { return };
        if self.network.is_link_up(from, leader) && self.running_ids().contains(&leader) {
            let term = self.term(from.get());
            self.trace.push(format!("n{from}@{term} -> n{leader} {notice:?}"));
            self.change_locally(leader.get(), Input::Peer(PeerInput::FollowerNotice { from, term, notice }));
        }
    }

    /// Begins a read at a follower. Returns its id, and the request for the leader.
    pub fn begin_read_at(&mut self, n: u64) -> (ReadId, Input) {
        let id = self.new_read_id();
        (id, Input::Read { id, kind: ReadKind::ForFollower { from: NodeId::new(n), term: self.term(n) } })
    }

    /// Makes the state machine of a member fail on a committed command, as if its build did not understand it.
    pub fn cannot_apply(&mut self, n: u64) {
        self.change_locally(n, Input::Machine(MachineInput::CannotApply));
    }

    /// Sets how much space the disk of a member has for more entries.
    pub fn set_disk_space(&mut self, n: u64, room: DiskSpace) {
        self.change_locally(n, Input::Disk(DiskInput::Space(room)));
    }
}
