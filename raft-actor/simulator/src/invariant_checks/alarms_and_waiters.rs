//! Checks the commands of alarms and the answers of waiting reads, as they occur.

use std::sync::Arc;
use std::time::Duration;

use raft_actor::consensus::{GroupId, LogIndex, LogPosition, NodeId};
use serde::Serialize;

use super::{ClusterChecks, GroupMemberKey, group_index};
use crate::checker::Violation;
use crate::replay::RecordedAnswer;
use crate::virtual_time::NodeClock;

/// Pauses of a process in the middle of a waiter's query.
#[derive(Default)]
pub(super) struct PausesInChecks {
    /// The server that is paused in its next such query, its clock, and the length of the pause.
    planned: Option<(NodeId, Arc<NodeClock>, Duration)>,
    pub(super) count: u64,
}

impl ClusterChecks {
    pub(crate) fn plan_pause_in_check(&self, (group, node): GroupMemberKey, clock: Arc<NodeClock>, pause: Duration) {
        self.lock_state().group_checks(group).pauses.planned = Some((node, clock, pause));
    }

    pub(crate) fn cancel_pause_in_check(&self, group: GroupId) {
        self.lock_state().group_checks(group).pauses.planned = None;
    }

    /// A state machine runs the query of a waiting read.
    pub(crate) fn on_waiting_query(&self, (group, node): GroupMemberKey) {
        let state = &mut *self.lock_state();
        let pauses = &mut state.cases[group_index(group)].pauses;
        if let Some((_, clock, pause)) = pauses.planned.take_if(|(planned, ..)| *planned == node) {
            clock.jump(pause);
            pauses.count += 1;
        }
    }

    /// Records a command that no client has sent, and returns a number for its request. `alarm`: the deadline of the alarm
    /// that has written it, and the log time that it has got.
    pub(crate) fn on_internal_command(
        &self,
        (group, node): GroupMemberKey,
        position: LogPosition,
        command: &impl Serialize,
        alarm: Option<(Duration, Duration)>,
    ) -> u64 {
        let state = &mut *self.lock_state();
        if let Some((deadline, time)) = alarm {
            if time < deadline {
                let what =
                    format!("n{node} applies the alarm for {deadline:?} at {position}, whose log time is {time:?}");
                state.record_result(Err(Violation { invariant: "alarm_is_never_early", node: Some(node), what }));
            }
            let case = state.group_checks(group);
            case.last_alarm = case.last_alarm.max((position.index, time.saturating_sub(deadline)));
        }
        let at_us = state.now.as_micros();
        state.group_checks(group).oracle.record_internal_command(
            position,
            at_us,
            rmp_serde::to_vec_named(command).unwrap_or_default(),
        )
    }

    /// Returns the index of the last command of an alarm, and how long after its deadline it was written.
    pub(crate) fn last_alarm(&self, group: GroupId) -> (LogIndex, Duration) {
        self.lock_state().group_checks(group).last_alarm
    }

    /// Checks that all members apply a command by the same revision of the library's rules, and in the same history.
    pub(crate) fn on_revision(
        &self,
        (group, node): GroupMemberKey,
        index: LogIndex,
        rules: (u32, raft_actor::collections::HistoryId),
    ) {
        let state = &mut *self.lock_state();
        let verdict = state.group_checks(group).oracle.record_apply_revision(node, index, rules);
        state.record_result(verdict);
    }

    /// Checks the date and the seed that a member has got with a command.
    pub(crate) fn on_date(
        &self,
        (group, node): GroupMemberKey,
        index: LogIndex,
        given: raft_actor::internal::DateAndSeed,
    ) {
        let state = &mut *self.lock_state();
        let verdict = state.group_checks(group).oracle.dates.record(node, index, given);
        state.record_result(verdict);
    }

    /// Returns whether a group has not given a date to any command yet.
    pub(crate) fn has_group_without_date(&self) -> bool {
        self.lock_state().cases.iter().any(|group| group.oracle.dates.is_empty())
    }

    /// Returns the version that state machines got with the latest command.
    pub(crate) fn version_in_use(&self, group: GroupId) -> u32 {
        self.lock_state().group_checks(group).oracle.version_at(LogIndex::new(u64::MAX))
    }

    /// Returns the index that a linearizable read must see from now on.
    pub(crate) fn min_linearizable_index(&self, group: GroupId) -> LogIndex {
        self.lock_state().group_checks(group).oracle.seen()
    }

    /// Checks that the answer of a waiting read is not older than `floor`, and keeps it for the replay.
    pub(crate) fn on_waiting_read_answer(
        &self,
        (group, node): GroupMemberKey,
        floor: LogIndex,
        answer: RecordedAnswer,
    ) {
        let state = &mut *self.lock_state();
        let index = answer.ctx.index();
        if index < floor {
            let what = format!("a waiting read at n{node} gets the state at {index}, but {floor} had been seen");
            state.record_result(Err(Violation { invariant: "waiting_read_goes_forward", node: Some(node), what }));
        }
        let case = state.group_checks(group);
        case.waited_answers.push((case.oracle.last_command_through(index), answer));
    }

    pub(crate) fn take_waiting_read_answers(&self, group: GroupId) -> Vec<(LogIndex, RecordedAnswer)> {
        std::mem::take(&mut self.lock_state().group_checks(group).waited_answers)
    }
}
