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

use crate::clock::millis;
use crate::node::parts::{Part, RoleChange};
use crate::node::requests::proposals;
use crate::node::snapshots::disk_space;
use crate::node::{NodeSetup, RaftNode, initial_state};
use crate::state_machine::{Applied, DueAlarm, GetDueAlarm};

/// How long the leader waits after an alarm that it could not write, or whose command has no effect.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How often an alarm that its own command has left or made due is written again at once.
const REPEATS_MAX: u32 = 100;
/// How often the leader looks for other timers that have become due, while it delays such an alarm.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(10);

/// The state machine's alarm, as its node sees it.
pub(crate) struct MachineAlarm {
    /// The deadline in log time that the state machine has named last.
    deadline: Option<Duration>,
    phase: Phase,
    /// The earliest time for the next command.
    not_before: Time,
    /// When the deadline comes on this node's clock, if this node leads and waits for it.
    rings_at: Time,
    last: Option<WrittenAlarm>,
    /// Whether this leader has logged that it has no space for the alarm, since it last wrote one.
    has_reported_full_disk: bool,
}

/// The alarm that was written last.
struct WrittenAlarm {
    due: DueAlarm,
    at: Time,
    /// The log time of its commands, in milliseconds.
    time_ms: u64,
    /// The index of its last command.
    last: LogIndex,
    /// How many alarms in a row, up to this one, were only due because of the one before.
    repeats: u32,
}

impl WrittenAlarm {
    /// Returns whether `next` is only due because this alarm's command has left it due, or has set it without a delay.
    /// `last`: the end of the log. If a client has written since, its command may have set the alarm.
    fn has_caused(&self, next: &DueAlarm, last: LogIndex) -> bool {
        !next.has_more && (self.due == *next || (next.deadline_ms == self.time_ms && last == self.last))
    }

    /// Returns whether `next` has to wait. It does not if further timers are due besides those that repeat.
    fn delays(&self, next: &DueAlarm, last: LogIndex, now: Time) -> bool {
        let is_endless = self.repeats >= REPEATS_MAX && self.has_caused(next, last);
        is_endless && next.copies <= self.due.copies && now.since(self.at) < RETRY_AFTER
    }

    /// Returns the [`repeats`](Self::repeats) of the next alarm. Commands of clients between two alarms do not end a row.
    fn repeats_of(&self, next: &DueAlarm, last: LogIndex) -> u32 {
        if self.has_caused(next, last) {
            self.repeats.saturating_add(1)
        } else if next.deadline_ms <= self.time_ms {
            self.repeats
        } else {
            0
        }
    }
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
        let (phase, not_before, rings_at) = (Phase::Waiting, Time::ZERO, Time::NEVER);
        Self { deadline: None, phase, not_before, rings_at, last: None, has_reported_full_disk: false }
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
            self.not_before = Time::ZERO;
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
    let (before, time_ms) = (node.raft.log().last().index, node.parts.log_time.leader_time(now).map_or(0, millis));
    let alarm = &mut node.parts.machine_alarm;
    if alarm.last.as_ref().is_some_and(|last| last.delays(&due, before, now)) {
        alarm.not_before = now.after(LOOK_AGAIN_AFTER);
        return;
    }
    if !try_propose_alarm_command(node, &due, now, ctx) {
        node.parts.machine_alarm.not_before = now.after(RETRY_AFTER);
        return;
    }
    let is_applied = node.raft.applied() >= node.raft.log().last().index;
    let alarm = &mut node.parts.machine_alarm;
    alarm.phase = if is_applied { Phase::Waiting } else { Phase::Appended(node.raft.log().last().index) };
    let earlier_repeats = alarm.last.as_ref().map_or(0, |last| last.repeats);
    let repeats = alarm.last.as_ref().map_or(0, |last| last.repeats_of(&due, before));
    if repeats == REPEATS_MAX && earlier_repeats < repeats {
        tracing::warn!(node = %node.context.node, group = %node.group, ?deadline,
            "the alarm of the state machine is due again after each of its commands, and is now written only ten times a \
             second. Give a timer that sets itself a delay, let the command remove what is due, or implement alarms_due");
    }
    alarm.last = Some(WrittenAlarm { due, at: now, time_ms, last: node.raft.log().last().index, repeats });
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
    if !std::mem::replace(&mut node.parts.machine_alarm.has_reported_full_disk, !has_space) && !has_space {
        tracing::warn!(node = %node.context.node, group = %node.group,
            "the alarm of the state machine is due, but its command is not written until the disks have more space");
    }
    if !has_space || node.raft.transfer_target().is_some() {
        return false;
    }
    node.wake_group(ctx);
    initial_state::write_if_first(node, ctx);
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
