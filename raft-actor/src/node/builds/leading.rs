//! Carries out a leader's [plan](crate::builds::Plan): it holds the commands for a while, and appends the switch.

use std::time::Duration;

use raft_actor_core::{LogIndex, Time};

use super::BuildSetup;
use super::permit::MovePermit;
use super::reports::Reports;
use crate::builds::{Duty, Group, LeaderReport, Plan, Report, StopRule, stop_rule};
use crate::node::context::{Order, PartContext};
use crate::node::requests::proposals::{self, OwnEntry};
use crate::remedy::Remedy;

/// After a pause that has failed, the group serves this many times as long before the next one.
const SERVES_PER_PAUSE: u32 = 10;

/// A leader that a switch has left behind makes no plan for this long. No voter serves until the new build has taken over, and the
/// plan would take that for a crash of all members.
const TAKEOVER_TIME: Duration = Duration::from_secs(3);

/// What a member does in its present term as the leader.
#[derive(Default)]
pub(super) struct Leading {
    elected_at: Time,
    phase: Phase,
    /// No pause begins before this time.
    pause_not_before: Time,
    /// Number of pauses of this rollout that have reached their limit.
    overruns: u32,
    /// The new build has until this time to take over from this leader.
    takeover_until: Time,
    /// Whether the plan waits for an entry that the leader has appended by itself: its first one, or that of a revision.
    awaits_log: bool,
    /// Whether other members have stopped since the leader announced its own stop. It then holds the commands until its end, because
    /// those that return may not follow it before that.
    stops_with_others: bool,
    /// The last text that was logged.
    waits_for: Option<String>,
}

/// What a switch needs of the group, apart from the reports.
#[derive(Clone, Copy)]
pub(super) struct GroupProgress {
    pub(super) revision: u32,
    /// See [`Group::plan`].
    pub(super) states_agree: bool,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    #[default]
    Serving,
    Paused {
        since: Time,
        until: Time,
    },
    Proposing,
    /// The switch is in the log at this index. No command may follow it until this member has applied it.
    Appended(LogIndex),
}

impl Leading {
    pub(super) fn since(elected_at: Time) -> Self {
        Self { elected_at, ..Self::default() }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.phase != Phase::Serving
    }

    /// Nothing tells the part that an entry was applied, so it has to look in each turn.
    pub(super) fn awaits_log(&self) -> bool {
        self.awaits_log
    }

    pub(super) fn next_deadline(&self) -> Time {
        if let Phase::Paused { until, .. } = self.phase { until } else { Time::NEVER }
    }

    pub(super) fn on_proposed(&mut self, index: Option<LogIndex>) {
        self.phase = match index {
            Some(index) => Phase::Appended(index),
            None => Phase::Serving,
        };
    }

    /// Adds the leader's part to its `own` report. Returns whether it has to hold the commands.
    pub(super) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        setup: &BuildSetup,
        group: &Group<'_>,
        (reports, permit): (&Reports, &mut MovePermit),
        progress: GroupProgress,
        own: &mut Report,
    ) -> bool {
        // A standby knows of a switch when it has seen it, and any other member when it has applied it.
        let known = match cx.service().standby_progress() {
            Some(progress) => progress.scanned,
            None => cx.raft.applied(),
        };
        if matches!(self.phase, Phase::Appended(index) if index <= known) {
            self.phase = Phase::Serving;
            self.takeover_until = cx.now.after(TAKEOVER_TIME);
        }
        let awaits_takeover = own.duty != Duty::Serves && cx.now < self.takeover_until;
        let knows_charge = cx.raft.log().term_at(known) == Some(cx.raft.term()) || setup.fatal_entry.is_some();
        self.awaits_log = !knows_charge;
        let mut waits_for = None;
        let mut asks_for_option = false;
        if knows_charge && !awaits_takeover && matches!(self.phase, Phase::Serving | Phase::Paused { .. }) {
            let has_heard_all = cx.now.since(self.elected_at) >= cx.raft.settings().election_timeout_min()
                || group.members.iter().all(|member| member.report.is_some());
            let plan = group.plan(own, cx.raft.log().last().index, has_heard_all, progress.states_agree);
            let plan = self.wait_for_permit(cx, plan, permit);
            asks_for_option = matches!(plan, Plan::AskForOption(_));
            let is_pause = matches!(plan, Plan::Pause(_));
            waits_for = self.follow(cx, setup, plan, progress.revision);
            asks_for_option |= is_pause && self.keeps_overrunning(cx.now);
        }
        let mut report =
            LeaderReport { term: cx.raft.term(), paused_at: None, may_stop: Vec::new(), waits_for, asks_for_option };
        self.log(cx, &report, own);
        if let Phase::Paused { .. } = self.phase {
            report.paused_at = Some(cx.raft.log().last().index);
        }
        let mut holds_commands = self.is_busy();
        let mut stopping = Vec::from_iter(reports.stopping());
        if own.is_stopping {
            stopping.push(cx.node());
        }
        if !stopping.is_empty() && setup.charge.release.is_some() {
            let rule = rule_for(cx, own, reports);
            holds_commands |= rule.holds_commands;
            self.stops_with_others |= cx.condition.stop.is_announced();
            if rule.lets_members_stop {
                report.may_stop = stopping;
            }
        }
        own.leader = Some(report);
        holds_commands || self.stops_with_others
    }

    /// Lets a pause begin only with the host's permit.
    fn wait_for_permit(&self, cx: &PartContext<'_>, plan: Plan, permit: &mut MovePermit) -> Plan {
        let would_pause = matches!(plan, Plan::Pause(_)) && cx.now >= self.pause_not_before;
        if would_pause && !permit.ask(cx) {
            return Plan::Wait("other groups of the leader's host switch first".to_owned());
        }
        plan
    }

    /// Returns what the switch waits for.
    fn follow(&mut self, cx: &mut PartContext<'_>, setup: &BuildSetup, plan: Plan, revision: u32) -> Option<String> {
        let needed_revision = setup.charge.revision_of_next_switch();
        let may_append = proposals::may_propose_own(cx) && !cx.raft.log().configuration().is_joint();
        match plan {
            Plan::Nothing => {
                self.overruns = 0;
                self.end_pause(cx, "the members with the new build have left");
                None
            }
            Plan::Wait(reason) | Plan::AskForOption(reason) => {
                self.end_pause(cx, &reason);
                Some(reason)
            }
            Plan::AskForReplay { advice, value } => {
                let option = setup.replay_option.unwrap_or("the option accept_replay set to");
                self.end_pause(cx, "no voter serves");
                Some(format!("{advice} {option} {value}"))
            }
            Plan::Append(_) if revision < needed_revision => {
                self.awaits_log = true;
                Some(format!("the group has yet to rise to revision {needed_revision}"))
            }
            Plan::Append(_) | Plan::Pause(_) if !may_append => {
                let reason = "the leader changes the members, hands over, or has a full disk";
                self.end_pause(cx, reason);
                Some(reason.to_owned())
            }
            Plan::Append(switch) => {
                self.phase = Phase::Proposing;
                cx.order(Order::Propose(OwnEntry::Switch(Box::new(switch))));
                None
            }
            Plan::Pause(pause_ms_max) => Some(self.pause(cx, Duration::from_millis(pause_ms_max.into()))),
        }
    }

    fn pause(&mut self, cx: &PartContext<'_>, time_max: Duration) -> String {
        if self.next_deadline() <= cx.now {
            self.overruns = self.overruns.saturating_add(1);
            self.end_pause(cx, "the state has not moved in time");
        }
        if self.keeps_overrunning(cx.now) {
            return format!(
                "the switch is abandoned again and again, because the state does not move within {time_max:?}. Start the new build with a \
                 higher value of the option switch_pause_max, and give your calls such a timeout"
            );
        }
        if cx.now < self.pause_not_before {
            return "the last switch was abandoned, and the leader tries again soon".to_owned();
        }
        if self.phase == Phase::Serving {
            self.phase = Phase::Paused { since: cx.now, until: cx.now.after(time_max) };
        }
        "writes are paused while the state moves to the new build".to_owned()
    }

    /// After one overrun, the standbys measure how long the state takes. Further ones have a cause that they do not see.
    fn keeps_overrunning(&self, now: Time) -> bool {
        now < self.pause_not_before && self.overruns > 1
    }

    fn end_pause(&mut self, cx: &PartContext<'_>, why: &str) {
        let Phase::Paused { since, .. } = self.phase else { return };
        let took = cx.now.since(since);
        crate::log::warn!(node = %cx.node(), group = %cx.group(), ?took, "the switch is abandoned, and the old build goes on: {why}");
        self.phase = Phase::Serving;
        self.pause_not_before = cx.now.after((took * SERVES_PER_PAUSE).max(cx.raft.settings().election_timeout_min()));
    }

    fn log(&mut self, cx: &PartContext<'_>, report: &LeaderReport, own: &Report) {
        let Some(reason) = &report.waits_for else { return };
        if self.waits_for.as_ref() == Some(reason) {
            return;
        }
        let remedy = if report.asks_for_option { Some(Remedy::SteerRollout.logged()) } else { None };
        if own.duty == Duty::Serves {
            crate::log::info!(node = %cx.node(), group = %cx.group(), remedy, "{reason}");
        } else {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), remedy, "{reason}");
        }
        self.waits_for = Some(reason.clone());
    }
}

fn rule_for(cx: &PartContext<'_>, own: &Report, reports: &Reports) -> StopRule {
    let voters = &cx.raft.log().configuration().voters;
    // If the leader itself stops, the number of staying voters does not matter.
    let staying = reports.staying(cx.now).chain([cx.node()]).filter(|id| voters.contains(id));
    // A leader that still waits for its workers may stop before the members that have returned can commit its commands.
    let goes_on = own.duty == Duty::Serves && !own.is_stopping && !cx.condition.stop.is_announced();
    stop_rule(goes_on, staying.count(), voters.len(), cx.raft.commit() == cx.raft.log().last().index)
}
