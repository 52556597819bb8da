//! Compares a member's clock with its leader's, so that a wrong one shows before the date depends on it.
//!
//! **Right clocks never differ.** The leader reads its clock between the member's question and the arrival of the answer. So only a reading
//! outside of that span counts, however slow the link or the leader is. No date in the log is used, because an entry may be old.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{NodeId, Time};

use crate::clock::Clock;
use crate::clock_rule::OFFSET_MAX;
use crate::envelope::Carried;
use crate::node::MemberSetup;
use crate::node::context::PartContext;
use crate::node::parts::{Part, RoleChange};
use crate::state_machine::SharedBacklog;

/// How long after it has learnt of a leader a member asks, and how long it waits between two questions.
const FIRST_QUESTION_AFTER: Duration = Duration::from_secs(1);
const ASK_EVERY: Duration = Duration::from_secs(10);
const WARN_EVERY: Duration = Duration::from_secs(600);

pub(in crate::node) struct ClockCheck {
    clock: Clock,
    /// `None` unless the group gives dates to its commands. Of the groups of a cluster of entities, only the directory asks.
    shown_in: Option<Arc<SharedBacklog>>,
    ask_at: Time,
    /// The id of the open question, and what this member's clock has shown then.
    asked: Option<(u64, u64)>,
    warn_at: Time,
}

impl Part for ClockCheck {
    fn from_setup(setup: &MemberSetup) -> Self {
        let uses_dates = setup.dates.are_needed || setup.preamble_note.is_some();
        Self {
            clock: setup.links.streams.clock.clone(),
            shown_in: if uses_dates && !setup.follows_versions { setup.backlog.clone() } else { None },
            ask_at: Time::NEVER,
            asked: None,
            warn_at: Time::ZERO,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.ask_at
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        let Some(backlog) = &self.shown_in else { return };
        let follows = change.leader.is_some() && change.noop.is_none();
        self.ask_at = if follows { change.now.after(FIRST_QUESTION_AFTER) } else { Time::NEVER };
        self.asked = None;
        if change.noop.is_some() {
            backlog.set_clock_offset(Duration::ZERO);
        }
    }
}

impl ClockCheck {
    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>) {
        if cx.now < self.ask_at {
            return;
        }
        self.ask_at = cx.now.after(ASK_EVERY);
        if let Some(leader) = cx.raft.leader()
            && leader != cx.node()
        {
            let id = cx.next_id();
            self.asked = Some((id, self.clock.unix_ms()));
            cx.send(leader, Carried::AsksClock { id });
        }
    }

    pub(in crate::node) fn answer(&self, cx: &PartContext<'_>, asker: NodeId, id: u64) {
        cx.send(asker, Carried::Clock { id, unix_ms: self.clock.unix_ms() });
    }

    pub(in crate::node) fn on_answer(&mut self, cx: &PartContext<'_>, leader: NodeId, id: u64, leader_ms: u64) {
        let Some(backlog) = &self.shown_in else { return };
        let Some((_, asked_ms)) = self.asked.take_if(|(asked, _)| *asked == id && cx.raft.leader() == Some(leader))
        else {
            return;
        };
        let ahead_ms = asked_ms.saturating_sub(leader_ms);
        let behind_ms = leader_ms.saturating_sub(self.clock.unix_ms());
        let offset = Duration::from_millis(ahead_ms.max(behind_ms));
        backlog.set_clock_offset(offset);
        if offset <= OFFSET_MAX {
            self.warn_at = Time::ZERO;
        } else if cx.now >= self.warn_at {
            self.warn_at = cx.now.after(WARN_EVERY);
            let side = if ahead_ms > behind_ms { "ahead of" } else { "behind" };
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "this node's clock is {} s {side} that of its leader, node {leader}. The date stands still unless most voters' clocks agree, so \
                 correct the wrong clock now; see docs/operate/RECOVERY.md#a-wrong-date", offset.as_secs());
        }
    }
}
