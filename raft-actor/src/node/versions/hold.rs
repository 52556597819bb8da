//! Keeps a new version of commands back until the member, or the groups that follow its group, have checked their replays.
//!
//! A member that refuses its replay needs the earlier build, which could not start once the version has risen.

use std::sync::Weak;
use std::time::Duration;

use raft_actor_core::{NodeId, Time};

use super::CommandVersions;
use crate::envelope::Carried;
use crate::node::context::PartContext;

const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A hold warns after this many checks, and again after as many.
const WARN_EVERY: u64 = 600;

#[derive(Debug)]
pub(super) struct VersionHold {
    /// The hold lasts while this has an owner.
    holders: Weak<()>,
    pub(super) check_at: Time,
    checks: u64,
    /// The last leader that has asked for this member's version, and the id of its question.
    question: Option<(NodeId, u64)>,
}

impl VersionHold {
    pub(super) fn new(holders: Weak<()>) -> Box<Self> {
        Box::new(Self { holders, check_at: Time::ZERO, checks: 0, question: None })
    }
}

impl CommandVersions {
    /// Tells the leader which version this member understands, now or when the hold ends.
    pub(in crate::node) fn on_question(&mut self, cx: &PartContext<'_>, leader: NodeId, id: u64) {
        match &mut self.hold {
            Some(hold) => hold.question = Some((leader, id)),
            None => _ = cx.send(leader, Carried::Answer { id, answer: self.answer() }),
        }
    }

    pub(in crate::node) fn is_held(&self) -> bool {
        self.hold.is_some()
    }

    pub(in crate::node) fn end_hold_if_free(&mut self, cx: &PartContext<'_>) {
        // The other members also let go when the host stops.
        let is_free = |hold: &mut Box<VersionHold>| hold.holders.strong_count() == 0;
        if !cx.condition.stop.is_shutting_down()
            && let Some(hold) = self.hold.take_if(is_free)
        {
            hold.question.into_iter().for_each(|(leader, id)| self.on_question(cx, leader, id));
        } else if let Some(hold) = self.hold.as_mut().filter(|hold| hold.check_at <= cx.now) {
            hold.check_at = cx.now.after(CHECK_EVERY);
            hold.checks += 1;
            if hold.checks == 1 {
                crate::log::info!(node = %cx.node(), group = %cx.group(),
                    "this host offers version {} of the commands when all its groups have checked their replays, and none is a standby", self.own.commands);
            } else if hold.checks.is_multiple_of(WARN_EVERY) {
                crate::log::warn!(node = %cx.node(), group = %cx.group(),
                    "this host holds the upgrade back, because one of its groups is a standby, or has not finished its replay. See raftctl groups");
            }
        }
    }
}
