//! Lets a leader's node find out whether the group can do without some voters.

use super::Raft;
use crate::role::RoleState;
use crate::{ChangeOrigin, PresenceCheck, PresenceFindings, Time};

impl Raft {
    /// Makes this member, whenever it leads, check which voters are present before a change that has waited for future
    /// voters becomes joint. That takes one more round of heartbeats. Without this call, the change becomes joint as soon
    /// as they have caught up.
    pub fn check_presence_before_promotions(&mut self) {
        self.common.checks_presence = true;
    }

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

    /// Sets the source of the next [`Input::ChangeMembership`](crate::Input::ChangeMembership), which is
    /// [`ChangeOrigin::Operator`] otherwise. Only this leader remembers that a change is forced.
    pub fn set_change_origin(&mut self, origin: ChangeOrigin) {
        if let RoleState::Leader(leader) = &mut self.role {
            leader.set_change_origin(origin);
        }
    }
}
