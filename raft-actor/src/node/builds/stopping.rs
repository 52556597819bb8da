//! Lets a member that shuts down store its state, once its leader has [let it go](crate::builds::stop_rule).

use std::time::Duration;

use raft_actor_core::{LogIndex, Time};

use super::BuildSetup;
use super::fetching::{OwnSnapshot, snapshot_end};
use crate::builds::Report;
use crate::node::apply::ApplyProgress;
use crate::node::context::PartContext;

#[derive(Default)]
pub(super) struct Stopping {
    began: Option<Time>,
    /// The leader's commit index when it let this member go.
    permitted_at: Option<LogIndex>,
    phase: Phase,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    #[default]
    Applying,
    Saving,
    Done,
}

impl Stopping {
    pub(super) fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    pub(super) fn on_permission(&mut self, commit: LogIndex) {
        if self.began.is_some() {
            self.permitted_at.get_or_insert(commit);
        }
    }

    pub(super) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        setup: &BuildSetup,
        own: &Report,
        snapshot: &mut OwnSnapshot,
        apply: &ApplyProgress,
    ) {
        let waited = cx.now.since(*self.began.get_or_insert(cx.now));
        if let Some(leader) = &own.leader
            && leader.may_stop.contains(&cx.node())
        {
            self.on_permission(cx.raft.commit());
        }
        if self.phase != Phase::Done && waited >= setup.stop_timeout {
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "this node has not stored its state within its stop timeout. If no other member with its build is left, start this \
                 build once more before the next one, with a longer timeout");
            self.phase = Phase::Done;
        }
        match self.phase {
            // The next build continues with the database, which the member syncs as its last step.
            Phase::Applying if setup.is_on_disk && self.has_applied_all(cx, waited, apply) => self.phase = Phase::Done,
            Phase::Applying if self.has_applied_all(cx, waited, apply) && snapshot.has_ended(cx.now) => {
                let has_new_state = cx.service().applies_entries() && cx.raft.applied() > snapshot_end(cx);
                // The next build passes the entries after the last command, so the idle groups of a host leave the time to the others.
                let has_stored_commands = apply.last_command().is_some_and(|last| last.index <= snapshot_end(cx));
                let has_new_state = has_new_state && !(setup.is_one_of_several && has_stored_commands);
                if has_new_state {
                    snapshot.begin(cx);
                }
                self.phase = if has_new_state { Phase::Saving } else { Phase::Done };
            }
            Phase::Saving if snapshot.has_ended(cx.now) => self.phase = Phase::Done,
            Phase::Applying | Phase::Saving | Phase::Done => {}
        }
    }

    /// The member waits for its leader for an election timeout at most, but applies all that it knows to be committed.
    fn has_applied_all(&self, cx: &PartContext<'_>, waited: Duration, apply: &ApplyProgress) -> bool {
        let is_late = waited >= cx.raft.settings().election_timeout_min();
        let is_alone = cx.raft.leader().is_none() && cx.raft.commit() >= cx.raft.log().last().index;
        let through = match self.permitted_at {
            Some(commit) if is_late => commit.min(apply.allowed()),
            Some(commit) => commit,
            None if is_late || is_alone => apply.allowed(),
            None => return false,
        };
        cx.service().has_finished(through, cx.raft.applied())
    }
}
