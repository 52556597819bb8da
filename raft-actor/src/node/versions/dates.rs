//! Keeps commands from running without their [date and random numbers](crate::date_and_random), which need revision 6.
//!
//! - The version of commands waits for that revision. So a handler of an existing group only has to test the version.
//! - A new group takes no command while a founder lacks the revision.
//! - Each new leader of a group below the revision lets commands wait for the members' answers, as the first leader does.
//! - A version waits until the leader has compared the clocks, and the commands that wait for that version wait with it.

use raft_actor_core::Time;

use super::{CommandVersions, PeerVersion};
use crate::revision::DATE_AND_RANDOM;
use crate::state_machine::Versions;

impl CommandVersions {
    /// Returns whether this member decides the versions of a group that needs dates, and cannot have them yet.
    pub(super) fn lacks_dates(&self) -> bool {
        self.needs_dates && self.followed.is_none() && self.in_use.revision < DATE_AND_RANDOM
    }

    /// Returns whether an alarm has to wait as the commands of callers do.
    pub(in crate::node) fn delays_alarm(&self) -> bool {
        (self.lacks_dates() && self.delays_first_command()) || self.awaits_first_version()
    }

    /// Returns whether this leader may be about to propose a version.
    pub(in crate::node) fn may_rise(&self) -> bool {
        self.must_check || self.delays_first_command()
    }

    /// Keeps the first command waiting, because the leader cannot propose a version yet.
    pub(in crate::node) fn prolong_first_wait(&mut self, now: Time) {
        if self.delays_first_command() {
            self.first_waits_until = now.after(self.first_wait_max);
        }
    }

    /// Returns the versions to which the group may rise from `present`, if all members understand `understood`.
    pub(super) fn hold_version_for_dates(&self, understood: Versions, present: Versions) -> Versions {
        let must_wait = self.lacks_dates() && understood.highest(present).revision < DATE_AND_RANDOM;
        if must_wait { Versions { commands: present.commands, ..understood } } else { understood }
    }

    pub(super) fn has_founder_without_dates(&self) -> bool {
        let is_old =
            |peer: &PeerVersion| matches!(peer, PeerVersion::Understands(its) if its.revision < DATE_AND_RANDOM);
        self.lacks_dates() && self.is_unused && self.others.values().any(is_old)
    }
}
