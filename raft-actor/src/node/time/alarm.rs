//! Writes the command of the state machine's [alarm](crate::StateMachine::alarm) when its deadline has come.
//!
//! **Never early.** The command follows a time stamp of its own, and is only proposed if that stamp has reached the
//! deadline. So every member applies it at that log time or a later one.
//!
//! **Never lost.** Nothing here has to survive. The state machine names its deadline after every batch of entries, so a
//! new leader knows it once it has applied its no-op, which is also when it first knows the log time.
//!
//! The state machine also names the date of its next [timer at a date](crate::date_and_random::DateTimers). The leader compares that with
//! its own clock, because the date in the log stands still in an idle group and during an outage. Its clock counts only while a
//! [majority agrees](crate::clock_rule) with it.

use std::time::Duration;

use actix::Recipient;
use raft_actor_core::{LogIndex, Time};
use tokio::sync::oneshot;

use super::log_time::LogTime;
use crate::clock::{Clock, millis};
use crate::clock_rule::{ComparisonNeed, LeadersDate, OwnClock};
use crate::handle::ClientQueue;
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::{Part, RoleChange};
use crate::node::requests::proposals::OwnEntry;
use crate::node::snapshots::disk_space;
use crate::state_machine::{DueAlarm, GetDueAlarm};

/// How long the leader waits after an alarm that it could not write, or whose command has no effect.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How long it waits after an alarm whose handler has panicked.
const RETRY_FAILED_AFTER: Duration = Duration::from_secs(5);
/// How often an alarm that its own command has left or made due is written again at once.
const REPEATS_MAX: u32 = 100;
/// How often the leader looks for other timers that have become due, while it delays such an alarm.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(10);
/// How often the leader reads its clock while a timer waits for a date, because the clock may be set.
const READ_CLOCK_EVERY: Duration = Duration::from_secs(1);

/// What the state machine has named last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Awaited {
    /// In log time.
    deadline: Option<Duration>,
    /// In milliseconds since 1970.
    date_ms: Option<u64>,
}

/// The state machine's alarm, as its node sees it.
pub(in crate::node) struct MachineAlarm {
    machine: Recipient<GetDueAlarm>,
    clock: Clock,
    awaited: Awaited,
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
    /// The command is being proposed. The log ended at this index before.
    Proposing(LogIndex),
    /// The command is in the log up to this index, and not applied yet.
    Appended(LogIndex),
}

/// The state machine's answer to the question for the command of its alarm.
pub(crate) struct AlarmAnswered {
    asked_for: Awaited,
    due: Option<DueAlarm>,
}

impl Part for MachineAlarm {
    fn from_setup(setup: &MemberSetup) -> Self {
        let phase = Phase::Waiting;
        let not_before = Time::ZERO;
        let rings_at = Time::NEVER;
        let machine = setup.machine.actor.clone().recipient();
        let clock = setup.links.streams.clock.clone();
        Self {
            machine,
            clock,
            awaited: Awaited::default(),
            phase,
            not_before,
            rings_at,
            last: None,
            has_reported_full_disk: false,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.rings_at
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        matches!(self.phase, Phase::Appended(_))
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        // Entries of a leadership that is over may never be applied.
        if self.phase != Phase::Asking {
            self.phase = Phase::Waiting;
        }
        self.not_before = Time::ZERO;
        self.last = None;
    }
}

impl MachineAlarm {
    /// The state machine has named another deadline in milliseconds of log time, or another date.
    pub(in crate::node) fn set_deadline(&mut self, alarm_ms: Option<u64>, date_ms: Option<u64>) {
        self.awaited = Awaited { deadline: alarm_ms.map(Duration::from_millis), date_ms };
        self.not_before = Time::ZERO;
    }

    pub(in crate::node) fn on_answer(
        &mut self,
        cx: &mut PartContext<'_>,
        queue: &ClientQueue,
        log_time: &LogTime,
        answer: AlarmAnswered,
    ) {
        self.phase = Phase::Waiting;
        if let Some(due) = answer.due {
            self.write_if_due(cx, queue, log_time, due);
        } else if self.awaited == answer.asked_for {
            // If a command has just cancelled the alarm, the report of that command ends the delay.
            self.not_before = cx.now.after(RETRY_AFTER);
        }
    }

    /// Proposes the alarm's command. The state machine may have moved its deadline since it was asked.
    fn write_if_due(&mut self, cx: &mut PartContext<'_>, queue: &ClientQueue, log_time: &LogTime, due: DueAlarm) {
        let now = cx.now;
        let deadline = Duration::from_millis(due.deadline_ms);
        if log_time.leader_time(now).is_none_or(|time| time < deadline) {
            // A state machine whose alarm ignores the date that it has named must not keep the node busy.
            if due.is_for_date {
                self.not_before = now.after(RETRY_AFTER);
            }
            return;
        }
        let before = cx.raft.log().last().index;
        if self.last.as_ref().is_some_and(|last| last.delays(&due, before, now)) {
            self.not_before = now.after(LOOK_AGAIN_AFTER);
        } else if self.may_propose(cx, queue, &due) {
            self.phase = Phase::Proposing(before);
            cx.order(Order::Propose(OwnEntry::Alarm(due)));
        } else {
            self.not_before = now.after(RETRY_AFTER);
        }
    }

    fn may_propose(&mut self, cx: &PartContext<'_>, queue: &ClientQueue, due: &DueAlarm) -> bool {
        if !queue.is_valid_command(&due.command) {
            crate::log::error!(node = %cx.node(), group = %cx.group(), bytes = due.command.len(),
                "the command of the alarm is larger than the queue's limits allow; it is not written");
            return false;
        }
        let has_space = !disk_space::is_full(cx) || disk_space::may_use_last_space(cx, queue, &due.command);
        if !std::mem::replace(&mut self.has_reported_full_disk, !has_space) && !has_space {
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "the alarm of the state machine is due, but its command is not written until the disks have more space");
        }
        has_space && cx.raft.transfer_target().is_none() && !cx.condition.builds.holds_commands
    }

    /// The core has appended or refused the command of this alarm.
    pub(in crate::node) fn on_proposed(
        &mut self,
        cx: &PartContext<'_>,
        log_time: &LogTime,
        due: DueAlarm,
        is_appended: bool,
    ) {
        let (Phase::Proposing(before), true) = (self.phase, is_appended) else {
            self.phase = Phase::Waiting;
            self.not_before = cx.now.after(RETRY_AFTER);
            return;
        };
        let last = cx.raft.log().last().index;
        let time_ms = log_time.leader_time(cx.now).map_or(0, millis);
        self.phase = Phase::Appended(last);
        let earlier_repeats = self.last.as_ref().map_or(0, |last| last.repeats);
        let repeats = self.last.as_ref().map_or(0, |last| last.repeats_of(&due, before));
        if repeats == REPEATS_MAX && earlier_repeats < repeats {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), deadline = ?Duration::from_millis(due.deadline_ms),
                "the alarm of the state machine is due again after each of its commands, and is now written only ten times \
                 a second. Give a timer that sets itself a delay, let the command remove what is due, or implement \
                 alarms_due");
        }
        self.last = Some(WrittenAlarm { due, at: cx.now, time_ms, last, repeats });
    }

    /// The first command of this alarm has panicked in its rehearsal, so nothing was written.
    pub(in crate::node) fn on_failed(&mut self, now: Time) {
        self.phase = Phase::Waiting;
        self.not_before = now.after(RETRY_FAILED_AFTER);
    }

    /// Returns whether this leader has applied all alarms that are due, except for those that it has put off.
    pub(in crate::node) fn has_caught_up(&self, cx: &PartContext<'_>, log_time: &LogTime) -> bool {
        let Some(time) = log_time.leader_time(cx.now) else { return false };
        let is_due = self.awaited.deadline.is_some_and(|deadline| deadline <= time)
            || self.awaited.date_ms.is_some_and(|date_ms| date_ms <= self.clock.unix_ms());
        self.phase == Phase::Waiting && (!is_due || cx.now < self.not_before)
    }

    pub(in crate::node) fn retry_at_once(&mut self) {
        self.not_before = Time::ZERO;
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, log_time: &LogTime) {
        self.rings_at = Time::NEVER;
        if matches!(self.phase, Phase::Appended(last) if last <= cx.raft.applied()) {
            self.phase = Phase::Waiting;
        }
        if self.phase != Phase::Waiting || cx.condition.stop.is_shutting_down() {
            return;
        }
        let Some(time) = log_time.leader_time(cx.now) else { return };
        let mut wait = self.awaited.deadline.map(|deadline| deadline.saturating_sub(time));
        let mut unix_ms = None;
        let agreement = cx.condition.clock_agreement();
        // Each verdict on the clocks lets this part run again.
        if let Some(date_ms) = self.awaited.date_ms
            && let own = OwnClock::from(&self.clock)
            && let LeadersDate::Runs(present_ms) = agreement.date(own)
        {
            if agreement.is_void(own) {
                return cx.order(Order::CompareClocks);
            }
            let until_date = Duration::from_millis(date_ms.saturating_sub(present_ms)).min(READ_CLOCK_EVERY);
            wait = Some(wait.map_or(until_date, |wait| wait.min(until_date)));
            unix_ms = until_date.is_zero().then_some(present_ms);
        }
        let Some(wait) = wait else { return };
        let rings_at = cx.now.after(wait).max(self.not_before);
        if cx.now < rings_at {
            self.rings_at = rings_at;
            return;
        }
        if cx.condition.clocks.is_some() && agreement.need(OwnClock::from(&self.clock)) == ComparisonNeed::First {
            return cx.order(Order::CompareClocks);
        }
        self.phase = Phase::Asking;
        let (answer, answered) = oneshot::channel();
        let member = cx.address().clone();
        self.machine.do_send(GetDueAlarm { time, unix_ms, answer });
        let asked_for = self.awaited;
        actix_rt::spawn(async move { member.do_send(AlarmAnswered { asked_for, due: answered.await.ok() }) });
    }
}
