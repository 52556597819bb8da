//! Lets a leader's node find out whether the group can do without some voters.

use std::collections::BTreeSet;

use super::Raft;
use crate::role::RoleState;
use crate::{NodeId, PresenceCheck, PresenceFindings, Time};

impl Raft {
    /// Begins to find out which members are present, if this member leads. The check needs answers to messages that are
    /// sent from now on. [`Input::Read`](crate::Input::Read) sends such messages at once, also in a quiescent group.
    ///
    /// [`Input::ChangeMembership`](crate::Input::ChangeMembership) is answered in the same step, so it cannot wait for
    /// answers. Pass it only once [`PresenceFindings::allows_change`] agrees.
    pub fn begin_presence_check(&self, now: Time) -> Option<PresenceCheck> {
        let RoleState::Leader(leader) = &self.role else { return None };
        Some(leader.begin_presence_check(&self.common, now))
    }

    /// Returns what a check has found by `now`, or `None` if the leadership in which it began has ended.
    pub fn presence(&self, check: &PresenceCheck, now: Time) -> Option<PresenceFindings> {
        let RoleState::Leader(leader) = &self.role else { return None };
        (check.term == self.term()).then(|| leader.presence(&self.common, check, now))
    }

    /// Returns whether a change to `voters` takes the vote from a member that this leader has heard since `check` began. An
    /// automatic change must not begin then, because it was decided on the grounds that the member is gone.
    pub fn removes_returned_voter(&self, check: &PresenceCheck, voters: &BTreeSet<NodeId>) -> bool {
        let is_since_check = |at: Time| at.after(self.settings().election_timeout_min()) >= check.until;
        let is_leaving = |id| self.log().configuration().is_voter(id) && !voters.contains(&id);
        self.peers().any(|(id, peer)| is_leaving(id) && peer.last_contact.is_some_and(is_since_check))
    }
}
