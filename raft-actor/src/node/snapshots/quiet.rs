//! Takes a snapshot when the group has become quiet, as [the rule](crate::builds::QuietRule) decides. A database only syncs then.
//!
//! No write wakes this part. It looks at the last command once in each [`QUIET_TIME`], which is early enough. In a quiescent
//! group that needs no snapshot, it has no deadline, and waits for the turn that wakes the group.

use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use raft_actor_core::{Entries, Input, LogIndex, SameTermRun, SnapshotInput, Time};
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::builds::{LastCommand, QUIET_TIME, QuietRule};
use crate::node::MemberSetup;
use crate::node::apply::ApplyProgress;
use crate::node::context::PartContext;
use crate::node::parts::Part;
use crate::state_machine::{HostBudget, MeasureState, StateMachineActor, SyncDatabase, entry};

/// How often the part looks for the result of a measurement.
const POLL_EVERY: Duration = Duration::from_millis(100);

pub(crate) struct QuietSnapshots {
    rule: QuietRule,
    /// The last command of the state that is being measured, and where its size arrives.
    measuring: Option<(LastCommand, oneshot::Receiver<u64>)>,
    run_at: Time,
    is_dormant: bool,
    budget: Arc<HostBudget>,
    is_on_disk: bool,
    machine: Addr<StateMachineActor>,
}

/// Returns the end of the last run of entries that has a command, if any has one.
pub(in crate::node) fn end_of_commands(entries: &Entries) -> Option<LogIndex> {
    let mut end = None;
    for run in entries.runs() {
        let last = run.last().index;
        if let SameTermRun::Commands(_, commands) = run
            && !commands.iter().all(entry::is_neutral)
        {
            end = Some(last);
        }
    }
    end
}

/// Returns whether this member serves with the build in charge, has applied this command, and is busy with no other snapshot.
fn is_free(cx: &PartContext<'_>, apply: &ApplyProgress, last: LastCommand) -> bool {
    let serves = cx.condition.builds.is_on && cx.service().serves() && apply.awaited_proof().is_none();
    // A switch or a stop takes its own snapshot, which must not wait for this one.
    let hands_over = cx.condition.hands_state_over();
    let is_busy = cx.raft.is_taking_snapshot() || cx.raft.installing().is_some();
    serves && !hands_over && !is_busy && cx.raft.applied() >= last.index
}

impl QuietSnapshots {
    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, apply: &ApplyProgress) {
        let Some(last) = apply.last_command() else { return };
        self.end_measurement(cx, apply, last);
        let snapshot = cx.raft.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.position.index);
        let due_at = self.rule.due_at(last, snapshot);
        let is_due = self.measuring.is_none() && due_at <= cx.now && is_free(cx, apply, last);
        if is_due && self.is_on_disk {
            self.machine.do_send(SyncDatabase);
            self.rule.on_synced(last);
        } else if is_due && self.rule.finds_credit(cx.now, &self.budget.quiet()) {
            let (answer, answered) = oneshot::channel();
            self.machine.do_send(MeasureState(answer));
            self.measuring = Some((last, answered));
        }
        let due_at = self.rule.due_at(last, snapshot);
        // Whatever lets a member that is due take its snapshot also gives it a turn.
        self.is_dormant = self.measuring.is_none() && cx.raft.is_quiescent();
        self.run_at = match self.measuring {
            Some(_) => cx.now.after(POLL_EVERY),
            None if self.is_dormant => Time::NEVER,
            None => cx.now.after(QUIET_TIME),
        };
        if due_at > cx.now {
            self.run_at = self.run_at.min(due_at);
        }
    }

    fn end_measurement(&mut self, cx: &mut PartContext<'_>, apply: &ApplyProgress, last: LastCommand) {
        let Some((measured, mut answered)) = self.measuring.take() else { return };
        match answered.try_recv() {
            Ok(bytes) => {
                let is_free = is_free(cx, apply, measured);
                if is_free && self.rule.on_measured(cx.now, measured, bytes, last, &mut self.budget.quiet()) {
                    cx.input(Input::Snapshot(SnapshotInput::Requested));
                }
            }
            Err(TryRecvError::Empty) => self.measuring = Some((measured, answered)),
            // The state machine has stopped serving, and the member is about to learn that.
            Err(TryRecvError::Closed) => {}
        }
    }
}

impl Part for QuietSnapshots {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            rule: QuietRule::default(),
            measuring: None,
            run_at: Time::NEVER,
            is_dormant: false,
            budget: Arc::clone(&setup.budget),
            is_on_disk: setup.start.builds.is_on_disk,
            machine: setup.machine.actor.clone(),
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.run_at
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.is_dormant
    }
}
