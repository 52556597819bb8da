//! Follows the time before the [first switch](crate::builds::Founders): it holds the first command of a new group whose founders
//! differ, and warns if no build takes charge.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::Time;

use crate::builds::{Duty, Founders, Group, Report, describe_missing_charge};
use crate::executable::PeerExecutables;
use crate::node::context::PartContext;

/// A member warns when no build has taken charge for this many of the shortest election timeouts. The first switch usually takes a few
/// round trips, but an election may come between them.
const WARN_AFTER_TIMEOUTS: u32 = 3;
/// Minimum time before that warning, because short timeouts do not make a disk faster.
const WARN_AFTER_MIN: Duration = Duration::from_secs(3);

const COMPARES_BUILDS: &str = "this node has seen no command yet, and compares the builds of the members";

#[derive(Default)]
pub(super) struct Adopting {
    founders: Founders,
    leader_changed_at: Time,
    /// Since when this member knows that no build is in charge.
    known_since: Option<Time>,
    /// The last warning that was logged.
    logged: Option<String>,
}

/// What a member does about a missing build in charge. The default is nothing.
#[derive(Default)]
pub(super) struct Adoption {
    /// Whether the member waits for the first switch, and so needs the reports of all others.
    pub(super) is_pending: bool,
    /// Whether the group has also run no command.
    pub(super) is_founding: bool,
    /// Whether its founders are also known to run different builds.
    pub(super) has_odd_founder: bool,
    /// Why the group must not take its first command.
    pub(super) not_ready: Option<String>,
    /// The same for callers, once it is certain that the founders differ. `None` without a leader, because a missing majority comes first.
    pub(super) refusal: Option<Arc<str>>,
    pub(super) warning: Option<String>,
}

impl Adopting {
    pub(super) fn on_leader_change(&mut self, now: Time) {
        self.leader_changed_at = now;
    }

    /// `is_unused`: whether this member has seen no command. `waits_for`: what the leader says that the switch waits for.
    pub(super) fn run(
        &mut self,
        cx: &PartContext<'_>,
        group: &Group<'_>,
        own: &Report,
        executables: &PeerExecutables,
        is_unused: bool,
        waits_for: Option<&str>,
    ) -> Adoption {
        let is_member = cx.raft.log().configuration().is_member(cx.node());
        if !own.is_wanted || group.charge.release.is_some() || !is_member {
            *self = Self { leader_changed_at: self.leader_changed_at, ..Self::default() };
            return Adoption::default();
        }
        let is_overdue = self.is_overdue(cx);
        let is_founding = is_unused && own.duty == Duty::Serves;
        let mut adoption = Adoption { is_pending: true, is_founding, ..Adoption::default() };
        let mut refusal = None;
        if is_founding {
            self.founders.learn(group, |member| executables.of(member));
            refusal = self.founders.refusal();
            let must_wait = refusal.is_some() || self.awaits_first_switch(cx, group, own);
            if must_wait && cx.raft.leader().is_some() {
                adoption.not_ready = Some(COMPARES_BUILDS.to_owned());
            }
        }
        adoption.has_odd_founder = refusal.is_some();
        if is_overdue {
            if refusal.is_some() {
                adoption.not_ready.clone_from(&refusal);
            }
            if cx.raft.leader().is_some() {
                adoption.refusal = refusal.as_deref().map(Arc::from);
            }
            let warning = refusal.unwrap_or_else(|| describe_missing_charge(group, waits_for));
            self.log(cx, &warning);
            adoption.warning = Some(warning);
        }
        adoption
    }

    /// Returns whether the first switch takes longer than usual. That time begins when the member has applied an entry of its leader,
    /// because the rest of its log may have a command or a switch.
    fn is_overdue(&mut self, cx: &PartContext<'_>) -> bool {
        let has_caught_up = cx.raft.log().term_at(cx.raft.applied()) == Some(cx.raft.term());
        if has_caught_up && cx.raft.leader().is_some() {
            self.known_since.get_or_insert(cx.now);
        }
        let Some(since) = self.known_since else { return false };
        cx.now.since(since) >= WARN_AFTER_MIN.max(cx.raft.settings().election_timeout_min() * WARN_AFTER_TIMEOUTS)
    }

    /// The first command waits for the first switch, which then needs no check, or at least until the build of each founder is known. A
    /// slow founder delays it as long as it delays the [version](crate::node::versions). After that, the majority serves without it.
    fn awaits_first_switch(&self, cx: &PartContext<'_>, group: &Group<'_>, own: &Report) -> bool {
        let wait_max = cx.raft.settings().election_timeout_min() / 2;
        let is_worth_waiting = group.may_be_uniform(own) || !self.founders.are_all_known(group);
        is_worth_waiting && cx.now.since(self.leader_changed_at) < wait_max
    }

    fn log(&mut self, cx: &PartContext<'_>, warning: &str) {
        if self.logged.as_deref() != Some(warning) {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), "{warning}");
            self.logged = Some(warning.to_owned());
        }
    }
}
