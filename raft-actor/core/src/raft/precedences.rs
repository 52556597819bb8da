//! How much the members should lead, as far as this one knows.

use super::Raft;
use crate::role::RoleState;
use crate::{NodeId, Precedence};

impl Raft {
    /// Returns the precedence of this member or of another one. The node has to [pass on](crate::PeerInput::Precedence) the
    /// reports of the others. While its own is not the [highest](Precedence::HIGHEST), it has to report that to all members, once in an
    /// election timeout in which it gets messages.
    #[inline]
    pub fn precedence(&self, id: NodeId) -> Precedence {
        let common = &self.common;
        match &self.role {
            _ if id == common.id => common.precedences.own(&common.settings, common.now),
            RoleState::Leader(leader) => leader.precedence_of(common, id),
            RoleState::Follower(_) | RoleState::Candidate(_) => {
                common.precedences.of_peer(id, common.last_leader_contact(), &common.settings)
            }
        }
    }

    /// Returns whether this member has given way as a leader in its last step, because its entries reached no majority.
    pub fn has_just_given_way(&self) -> bool {
        let common = &self.common;
        common.precedences.stands_back(common.now) && common.precedences.gave_way_at() == common.now
    }

    /// Returns the members whose precedence is not the highest.
    pub fn lower_precedences(&self) -> impl Iterator<Item = (NodeId, Precedence)> {
        let members = self.common.precedences.reporters().chain([self.id()]).filter(|id| self.common.is_member(*id));
        members.map(|id| (id, self.precedence(id))).filter(|(_, precedence)| *precedence != Precedence::HIGHEST)
    }
}
