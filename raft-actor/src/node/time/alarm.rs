//! Writes the command of the state machine's [alarm](crate::StateMachine::alarm) when its deadline has come.
//!
//! **Never early.** The command follows a time stamp of its own, and is only proposed if that stamp has reached the
//! deadline. So every member applies it at that log time or a later one.
//!
//! **Never lost.** Nothing here has to survive. The state machine names its deadline after every batch of entries, so a
//! new leader knows it once it has applied its no-op, which is also when it first knows the log time.

use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{Commands, LogIndex, Time};
use tokio::sync::oneshot;

use crate::node::parts::{Part, RoleChange};
use crate::node::requests::proposals;
use crate::node::snapshots::disk_space;
use crate::node::{NodeSetup, RaftNode};
use crate::state_machine::{Applied, DueAlarm, GetDueAlarm};

/// How long the leader waits after an alarm that it could not write, or whose command has no effect.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How often the same alarm is written again at once.
const REPEATS_MAX: u32 = 100;

/// The state machine's alarm, as its node sees it.
pub(crate) struct MachineAlarm {
    /// The deadline in log time that the state machine has named last.
    deadline: Option<Duration>,
    phase: Phase,
    /// The earliest time for the next command.
    not_before: Time,
    /// When the deadline comes on this node's clock, if this node leads and waits for it.
    rings_at: Time,
    /// The alarm that was written last, and how often it has come back unchanged.
    last: Option<(DueAlarm, u32)>,
}

/// Only one alarm is in progress at a time, because its command decides what the next one is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    /// The state machine was asked for the command.
    Asking,
    /// The command is in the log up to this index, and not applied yet.
    Appended(LogIndex),
}

impl Part for MachineAlarm {
    fn from_setup(_: &NodeSetup) -> Self {
        Self { deadline: None, phase: Phase::Waiting, not_before: Time::ZERO, rings_at: Time::NEVER, last: None }
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.rings_at
    }

    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        let alarm = &mut node.parts.machine_alarm;
        alarm.rings_at = Time::NEVER;
        let Some(deadline) = alarm.deadline.filter(|_| alarm.phase == Phase::Waiting) else { return };
        let Some(time) = node.parts.log_time.leader_time(now).filter(|_| !node.parts.shutdown.has_begun()) else {
            return;
        };
        let rings_at = now.after(deadline.saturating_sub(time)).max(alarm.not_before);
        if now < rings_at {
            alarm.rings_at = rings_at;
            return;
        }
        alarm.phase = Phase::Asking;
        let (answer, answered) = oneshot::channel();
        node.machine.alarm.do_send(GetDueAlarm { time, answer });
        ctx.spawn(answered.into_actor(node).map(move |due, node, ctx| {
            node.parts.machine_alarm.phase = Phase::Waiting;
            if let Ok(due) = due {
                write_if_due(node, due, ctx);
            } else if node.parts.machine_alarm.deadline == Some(deadline) {
                // If a command has just cancelled the alarm, the report of that command ends the delay.
                node.parts.machine_alarm.not_before = node.clock.now().after(RETRY_AFTER);
            }
            node.run_timers(ctx);
        }));
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        // Entries of a leadership that is over may never be applied.
        if self.phase != Phase::Asking {
            self.phase = Phase::Waiting;
        }
        (self.not_before, self.last) = (Time::ZERO, None);
    }

    fn on_applied(&mut self, applied: &Applied, _: Time) {
        let deadline = applied.alarm_ms.map(Duration::from_millis);
        if std::mem::replace(&mut self.deadline, deadline) != deadline {
            (self.not_before, self.last) = (Time::ZERO, None);
        }
        if matches!(self.phase, Phase::Appended(last) if last <= applied.through) {
            self.phase = Phase::Waiting;
        }
    }
}

/// Proposes the alarm's command. The state machine may have moved its deadline since it was asked.
fn write_if_due(node: &mut RaftNode, due: DueAlarm, ctx: &mut Context<RaftNode>) {
    let (now, deadline) = (node.clock.now(), Duration::from_millis(due.deadline_ms));
    if node.parts.log_time.leader_time(now).is_none_or(|time| time < deadline) {
        return;
    }
    if !try_propose_alarm_command(node, &due, now, ctx) {
        node.parts.machine_alarm.not_before = now.after(RETRY_AFTER);
        return;
    }
    let is_applied = node.raft.applied() >= node.raft.log().last().index;
    let alarm = &mut node.parts.machine_alarm;
    alarm.phase = if is_applied { Phase::Waiting } else { Phase::Appended(node.raft.log().last().index) };
    let same = alarm.last.take().filter(|(last, _)| *last == due && !due.has_more);
    let repeats = same.map_or(0, |(_, repeats)| repeats.saturating_add(1));
    if repeats == REPEATS_MAX {
        tracing::warn!(node = %node.context.node, group = %node.group, ?deadline,
            "the alarm of the state machine stays due after its command, and is now written only ten times a second. Let \
             the command remove what is due, or implement alarms_due");
    }
    if repeats >= REPEATS_MAX && alarm.deadline == Some(deadline) {
        alarm.not_before = now.after(RETRY_AFTER);
    }
    alarm.last = Some((due, repeats));
}

/// Appends the copies of the command after a time stamp. Returns whether it did.
fn try_propose_alarm_command(node: &mut RaftNode, due: &DueAlarm, now: Time, ctx: &mut Context<RaftNode>) -> bool {
    if !node.client_side.queue.is_valid_command(&due.command) {
        tracing::error!(node = %node.context.node, group = %node.group, bytes = due.command.len(),
            "the command of the alarm is larger than the queue's limits allow; it is not written");
        return false;
    }
    let has_space =
        disk_space::disk_full_failure(node).is_none() || disk_space::is_accepted_when_full(node, &due.command);
    if !has_space || node.raft.transfer_target().is_some() {
        return false;
    }
    node.wake_group(ctx);
    let mut commands = Commands::from(vec![due.command.clone(); due.copies]);
    node.parts.log_time.forget_last_stamp();
    let uncommitted = proposals::uncommitted(node);
    node.parts.log_time.tick(&mut commands, now, uncommitted);
    let is_appended = proposals::propose_internal(node, commands, ctx);
    if !is_appended {
        node.parts.log_time.forget_last_stamp();
    }
    is_appended
}
