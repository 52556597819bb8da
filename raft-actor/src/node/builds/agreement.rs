//! Gets the check that a leader needs before the first switch of a group that has run commands.
//!
//! Until then, different builds may have run the commands, so the members may differ. Each would take charge with its own state, and pass
//! it to the next build unchecked. A check counts only if it has begun after all members were seen with one build, because another build
//! could have made them differ after any earlier one.

use std::time::Duration;

use raft_actor_core::{LogIndex, Time};

use crate::builds::{Duty, Group, Report};
use crate::node::context::{Order, PartContext};
use crate::state_machine::guard::RecentDigests;

/// The leader waits at least this many times as long as a digest takes before it asks for a further check.
const RESTS_PER_DIGEST: u32 = 10;
/// The rest begins with an election timeout, and doubles up to this time.
const REST_MAX: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct Agreement {
    /// The end of the log when this leader first saw that only a check is missing.
    uniform_at: Option<LogIndex>,
    ask_at: Time,
    rest: Duration,
    /// The last check that the leader has asked for probably ends before this time.
    expects_check_until: Time,
}

impl Agreement {
    /// Nothing tells the part that a check has ended, so it looks in each turn for a while.
    pub(super) fn awaits_check(&self, now: Time) -> bool {
        now < self.expects_check_until
    }

    /// Returns whether all members are known to have one state. Asks for a check if the first switch waits for nothing else.
    pub(super) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        digests: &RecentDigests,
        group: &Group<'_>,
        own: &Report,
    ) -> bool {
        let awaits_only_check = group.charge.release.is_none() && own.duty == Duty::Serves && group.is_uniform(own);
        if !awaits_only_check {
            *self = Self::default();
            return false;
        }
        let uniform_at = *self.uniform_at.get_or_insert(cx.raft.log().last().index);
        if digests.last_unanimous() > uniform_at {
            return true;
        }
        if cx.now >= self.ask_at {
            self.rest = (2 * self.rest).min(REST_MAX).max(cx.raft.settings().election_timeout_min());
            self.ask_at = cx.now.after(self.rest.max(digests.cost().unwrap_or_default() * RESTS_PER_DIGEST));
            self.expects_check_until = cx.now.after(cx.raft.settings().election_timeout_min());
            cx.order(Order::CheckState);
        }
        false
    }
}
