//! A member's side of [one build at a time](crate::builds): it exchanges reports, and does what the pure rules decide.
//!
//! | file | is about |
//! |---|---|
//! | `reports` | the reports of the other members |
//! | `leading` | the pause and the switch, and which stopping members the leader still needs |
//! | `fetching` | a standby's snapshots and its trial, and the snapshots that a member takes for standbys |
//! | `stopping` | the snapshot of a stop |
//!
//! The part sends nothing unless its program asks for one build at a time, a build is in charge, or another member asks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Input, LocalChange, LogIndex, NodeId, Role, Time};

use super::MemberSetup;
use super::apply::ApplyProgress;
use super::context::{Order, PartContext};
use super::parts::{Part, RoleChange};
use super::status::StatusPublisher;
use crate::builds::{BuildId, Charge, Duty, Group, Report, StandbyProgress, StandbyReport, Trial, TrialRules, name_of};
use crate::envelope::Carried;
use crate::executable::PeerExecutables;
use crate::handle::{BuildStatus, StopReason};
use crate::remedy::Remedy;
use crate::state_machine::SharedSessions;
use crate::state_machine::guard::{RecentDigests, is_accepted};
use crate::state_machine::snapshots::SnapshotStore;

mod fetching;
mod leading;
mod reports;
mod stopping;

use fetching::{Fetching, OwnSnapshot};
use leading::Leading;
use reports::Reports;
use stopping::Stopping;

/// How often the status learns of slow changes, such as the time that a snapshot takes.
const REFRESH_EVERY: Duration = Duration::from_secs(5);

/// What the host tells a member about its build.
#[derive(Debug, Clone, Default)]
pub(crate) struct BuildSetup {
    pub(crate) own: BuildId,
    /// Whether the program asks for one build at a time.
    pub(crate) is_wanted: bool,
    pub(crate) holds_switch: bool,
    pub(crate) limits_version: bool,
    /// Whether the member takes no commands, and only gives its state to the next build.
    pub(crate) only_hands_over: bool,
    /// The entry at which the last run of such a member has failed.
    pub(crate) fatal_entry: Option<LogIndex>,
    pub(crate) trial: TrialRules,
    pub(crate) accepts_replay_of: Option<Arc<str>>,
    pub(crate) accepts_any_replay: bool,
    pub(crate) stop_timeout: Duration,
    pub(crate) charge: Charge,
    pub(crate) standby: Option<StandbyProgress>,
}

impl BuildSetup {
    /// Returns the status before the member has heard of any other one.
    pub(crate) fn first_status(&self) -> Option<BuildStatus> {
        (self.is_wanted || self.charge.release.is_some()).then(|| BuildStatus {
            own: name_of(self.own.executable),
            in_charge: self.charge.release.as_ref().map(|release| release.name()),
            is_standby: self.standby.is_some(),
            not_ready: self.standby.as_ref().map(|_| "this node has just started as a standby".to_owned()),
            stop_timeout: self.stop_timeout,
            ..BuildStatus::default()
        })
    }
}

/// What the other parts have to know.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::node) struct BuildCondition {
    /// Whether the member proposes no commands if it leads.
    pub(in crate::node) holds_commands: bool,
    /// Whether a build is in charge.
    pub(in crate::node) is_on: bool,
    /// The members that are known to be standbys.
    pub(in crate::node) standbys: BTreeSet<NodeId>,
}

pub(crate) struct Builds {
    /// Its `charge` and `standby` follow the log and the state machine.
    setup: BuildSetup,
    reports: Reports,
    leading: Leading,
    fetching: Fetching,
    own_snapshot: OwnSnapshot,
    stopping: Stopping,
    was_ready: bool,
    /// Whether the member waits for something that any step may bring.
    is_watching: bool,
    run_at: Time,
    shown: Option<BuildStatus>,
    executables: Arc<PeerExecutables>,
    sessions: SharedSessions,
    store: SnapshotStore,
    digests: Option<Arc<RecentDigests>>,
}

impl Builds {
    fn is_active(&self) -> bool {
        self.setup.is_wanted || self.setup.charge.release.is_some()
    }

    pub(super) fn standby(&self) -> Option<&StandbyProgress> {
        self.setup.standby.as_ref()
    }

    pub(super) fn set_standby(&mut self, standby: Option<StandbyProgress>) {
        self.setup.standby = standby;
    }

    /// Notes a committed switch, unless a later one is known.
    pub(super) fn on_charge(&mut self, cx: &PartContext<'_>, charge: &Charge) {
        if charge.since <= self.setup.charge.since {
            return;
        }
        let node = cx.node();
        let group = cx.group();
        let index = charge.since;
        match &charge.release {
            Some(release) => tracing::info!(%node, %group, %index, "build {} is in charge from now on", release.name()),
            None => tracing::info!(%node, %group, %index, "members with different builds may run commands from now on"),
        }
        self.setup.charge = charge.clone();
        self.was_ready = false;
    }

    /// `commit`: the sender's commit index, which saves a standby the wait for the next heartbeat.
    pub(super) fn on_report(
        &mut self,
        cx: &mut PartContext<'_>,
        from: NodeId,
        report: Report,
        commit: LogIndex,
        wants_answer: bool,
    ) {
        if !cx.raft.log().configuration().is_member(from) && cx.raft.leader() != Some(from) {
            return;
        }
        if let Some(leader) = report.leader.as_ref().filter(|its| cx.raft.objection_to_leader(from, its.term).is_none())
        {
            cx.input(Input::Committed { term: leader.term, through: commit });
            if leader.may_stop.contains(&cx.node()) {
                self.stopping.on_permission(commit);
            }
        }
        self.on_charge(cx, &report.charge);
        self.reports.add(cx.now, from, report, commit, wants_answer);
    }

    /// The peer may have restarted with another build.
    pub(super) fn on_peer_connected(&mut self, peer: NodeId) {
        self.reports.forget(peer);
    }

    /// The report and the status have to show the new snapshot.
    pub(super) fn on_snapshot_ended(&mut self) {
        if self.is_active() {
            self.run_at = Time::ZERO;
        }
    }

    pub(super) fn on_switch_proposed(&mut self, index: Option<LogIndex>) {
        self.leading.on_proposed(index);
    }

    /// Returns whether a member that shuts down has stored its state, or need not.
    pub(super) fn may_stop(&self) -> bool {
        self.setup.charge.release.is_none() || self.stopping.is_done()
    }

    /// Returns this member's report, without what it decides in this turn.
    fn plain_report(&self, cx: &PartContext<'_>) -> Report {
        let setup = &self.setup;
        let has_sound_snapshot = cx.condition.cannot_apply.is_none() && !self.has_diverged_snapshot();
        let duty = match self.standby().filter(|_| cx.condition.is_standby) {
            Some(progress) => Duty::Standby(StandbyReport {
                reached: progress.reached,
                wants: LogIndex::ZERO,
                trial: setup.trial.judge(progress, self.fetching.trial_time()),
                is_left_behind: progress.is_left_behind,
                accepts_replay: setup.charge.release.as_ref().is_some_and(|release| {
                    (setup.accepts_any_replay && !release.contains(setup.own.executable))
                        || is_accepted(setup.accepts_replay_of.as_deref(), &release.name())
                }),
            }),
            None if cx.condition.cannot_apply.is_some() || cx.condition.is_standby => Duty::Unable,
            None if setup.only_hands_over => {
                let applied = cx.raft.applied();
                let has_applied_all =
                    setup.fatal_entry == Some(applied.next()) || cx.raft.log().term_at(applied) == Some(cx.raft.term());
                Duty::HandsOver { has_stored_all: has_applied_all && fetching::snapshot_end(cx) >= applied }
            }
            None => Duty::Serves,
        };
        Report {
            build: setup.own.clone(),
            is_wanted: setup.is_wanted,
            holds_switch: setup.holds_switch || (setup.limits_version && setup.charge.release.is_none()),
            pause_ms_max: u32::try_from(setup.trial.pause_max.as_millis()).unwrap_or(u32::MAX),
            is_stopping: cx.condition.is_shutting_down,
            needs_leader: !cx.is_leader()
                && (cx.raft.is_damaged() || !cx.raft.has_suffrage() || cx.raft.role() == Role::Learner),
            charge: setup.charge.clone(),
            snapshot: if has_sound_snapshot { fetching::snapshot_end(cx) } else { LogIndex::ZERO },
            duty,
            leader: None,
        }
    }

    /// Returns whether this standby's snapshot is one of a state that had diverged.
    pub(super) fn has_diverged_snapshot(&self) -> bool {
        self.standby().is_some_and(|progress| progress.load == crate::builds::LoadOutcome::Diverged)
    }

    pub(in crate::node) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        apply: &ApplyProgress,
        status: &mut StatusPublisher,
    ) {
        let has_settled = self.shown.is_none() && !cx.condition.builds.holds_commands;
        if !self.is_active() && has_settled && !self.reports.owes_answer() {
            return;
        }
        self.fetching.measure_trial(cx);
        let mut own = self.plain_report(cx);
        let Self { setup, reports, leading, fetching, own_snapshot, stopping, .. } = self;
        let seen = own.clone();
        let group = reports.group(cx, &seen, &setup.charge);
        let leader = reports.of_leader(cx);
        let holds_commands = if cx.is_leader() {
            let revision = self.sessions.time_and_version().1.revision;
            leading.run(cx, setup, &group, reports, revision, &mut own)
        } else {
            false
        };
        let wants = fetching.run(cx, setup, &group, leader, apply);
        if let Duty::Standby(standby) = &mut own.duty {
            standby.wants = wants;
        }
        own_snapshot.take_for_standbys(cx, &group, &own, apply);
        if cx.condition.is_shutting_down && setup.charge.release.is_some() {
            stopping.run(cx, setup, &own, own_snapshot, apply);
        }
        if cx.condition.is_standby || (setup.only_hands_over && cx.condition.cannot_apply.is_none()) {
            lead_only_if_no_voter_serves(cx, &group);
        }
        let standbys = group.members.iter().filter(|member| member.report.is_some_and(|its| its.standby().is_some()));
        let condition = BuildCondition {
            holds_commands: holds_commands || cx.condition.is_standby || setup.only_hands_over,
            is_on: setup.charge.release.is_some(),
            standbys: standbys.map(|member| member.id).collect(),
        };
        let waits_for = own.leader.as_ref().or(leader.and_then(|(report, _)| report.leader.as_ref()));
        let waits_for = waits_for.and_then(|leader| leader.waits_for.clone());
        let not_ready = own
            .standby()
            .and_then(|standby| crate::builds::why_not_ready(&group, own.build.executable, standby, self.was_ready));
        // If no voter serves, the leader knows what is missing.
        let is_down = group.serving_voters().next().is_none();
        let not_ready = waits_for.clone().filter(|_| is_down && own.standby().is_some()).or(not_ready);
        let is_held = group.members.iter().any(|member| member.holds_switch);
        self.was_ready |= own.standby().is_some() && not_ready.is_none();

        let is_unsettled = self.is_active()
            && (own.duty != Duty::Serves || own.is_stopping || waits_for.is_some() || condition.holds_commands);
        let is_asking = is_unsettled || (own.leader.is_some() && self.is_active() && self.needs_reports());
        self.is_watching = cx.condition.is_shutting_down
            || self.leading.is_busy()
            || self.fetching.is_busy()
            || self.own_snapshot.is_needed();
        if condition != cx.condition.builds {
            cx.order(Order::SetBuildCondition(Box::new(condition)));
        }
        let has_failed = own.standby().is_some_and(|its| matches!(its.trial, Trial::Failed(_) | Trial::TooSlow(_)));
        self.show(cx, status, waits_for, not_ready, is_held, has_failed.then_some(Remedy::SteerRollout));
        let is_active = self.is_active();
        let ask_at = self.reports.send(cx, own, is_active, is_asking);
        self.run_at = if is_active { ask_at.min(cx.now.after(REFRESH_EVERY)) } else { Time::NEVER };
    }

    /// Returns whether a leader has to keep asking: for the first switch or the last one, or whether a member has returned.
    fn needs_reports(&self) -> bool {
        self.setup.is_wanted != self.setup.charge.release.is_some() || self.reports.stopping().next().is_some()
    }

    fn show(
        &mut self,
        cx: &PartContext<'_>,
        status: &mut StatusPublisher,
        waits_for: Option<String>,
        not_ready: Option<String>,
        is_held: bool,
        remedy: Option<Remedy>,
    ) {
        let own = name_of(self.setup.own.executable);
        let members = cx.raft.log().configuration().members().into_iter().filter_map(|id| {
            let name = if id == cx.node() { own.clone() } else { name_of(self.executables.of(id)?) };
            Some((id, name))
        });
        // A digest reads the whole state too, and is taken far more often.
        let digest_time = self.digests.as_ref().and_then(|digests| digests.steady_cost()).unwrap_or_default();
        let snapshot_time = self.store.last_save_time().max(digest_time);
        let shown = self.setup.first_status().map(|first| BuildStatus {
            is_standby: cx.condition.is_standby,
            members: members.collect(),
            waits_for,
            not_ready,
            is_held,
            snapshot_time: Duration::from_millis(crate::clock::millis(snapshot_time)),
            ..first
        });
        if shown != self.shown {
            let reason = shown.as_ref().and_then(|shown| shown.not_ready.as_ref());
            if let Some(reason) =
                reason.filter(|_| reason != self.shown.as_ref().and_then(|its| its.not_ready.as_ref()))
            {
                tracing::info!(node = %cx.node(), group = %cx.group(), remedy = remedy.map(Remedy::logged), "{reason}");
            }
            status.set_builds(shown.clone());
            self.shown = shown;
        }
    }
}

/// A member that takes no commands has to lead if no voter serves, because the group must still commit a switch. It hands over as soon as one does.
fn lead_only_if_no_voter_serves(cx: &mut PartContext<'_>, group: &Group<'_>) {
    let serving = group.serving_voters().min_by_key(|voter| std::cmp::Reverse(cx.raft.precedence(*voter)));
    match (serving, cx.raft.can_apply()) {
        (Some(voter), true) => {
            if cx.is_leader() {
                let id = raft_actor_core::ProposalId(cx.next_id());
                cx.input(Input::TransferLeadership { id, to: Some(voter) });
            }
            cx.change(LocalChange::CannotApply);
        }
        (None, false) => cx.change(LocalChange::CanApply),
        (Some(_), false) | (None, true) => {}
    }
}

impl Part for Builds {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            setup: setup.builds.clone(),
            reports: Reports::new(setup.raft.settings()),
            leading: Leading::default(),
            fetching: Fetching::default(),
            own_snapshot: OwnSnapshot::default(),
            stopping: Stopping::default(),
            was_ready: false,
            is_watching: false,
            run_at: Time::NEVER,
            shown: None,
            executables: Arc::clone(&setup.executables),
            sessions: setup.sessions.clone(),
            store: setup.links.streams.snapshots.clone(),
            digests: setup.digests.clone(),
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.run_at.min(self.leading.next_deadline())
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.is_watching
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.leading = Leading::since(change.now);
        self.fetching.on_leader_change();
    }

    fn on_peer_lost(&mut self, peer: NodeId) {
        self.reports.outdate(peer);
    }

    fn on_members_change(&mut self, change: &super::MembersChanged) {
        change.left.iter().for_each(|peer| self.reports.forget(*peer));
    }

    fn on_stop(&mut self, reason: &StopReason) {
        self.fetching.on_stop(reason);
    }
}

/// Sends this member's report to one other member.
fn send_report(cx: &PartContext<'_>, to: NodeId, report: &Report, wants_answer: bool) {
    cx.send(to, Carried::Builds { report: Box::new(report.clone()), commit: cx.raft.commit(), wants_answer });
}
