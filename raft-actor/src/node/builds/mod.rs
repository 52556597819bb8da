//! A member's side of [one build at a time](crate::builds): it exchanges reports, and does what the pure rules decide.
//!
//! | file | is about |
//! |---|---|
//! | `reports` | the reports of the other members |
//! | `adopting` | the time before the first switch: the first command of a new group, and the warning |
//! | `agreement` | the check before the first switch |
//! | `leading` | the pause and the switch, and which stopping members the leader still needs |
//! | `fetching` | a standby's snapshots and its trial, and the snapshots that a member takes for standbys |
//! | `permit` | the turns that the groups of a host take with their trials and pauses |
//! | `stopping` | the snapshot of a stop |
//! | `unverified` | the snapshots that the build in charge cannot read back |
//!
//! The part sends nothing unless its program asks for one build at a time, a build is in charge, or another member asks.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Input, LogIndex, MachineInput, NodeId, Role, Time};

use super::MemberSetup;
use super::apply::ApplyProgress;
use super::condition::BuildCondition;
use super::context::{Order, PartContext};
use super::parts::{Part, RoleChange};
use super::status::StatusPublisher;
use super::time::log_time::LogTime;
use crate::builds::{
    BuildId, Charge, Duty, Group, LeaderReport, LoadOutcome, MigrationCheck, Report, StandbyProgress, StandbyReport,
    TrialRules, is_replay_accepted, name_of,
};
use crate::envelope::Carried;
use crate::executable::PeerExecutables;
use crate::handle::{BuildStatus, StopReason};
use crate::remedy::Remedy;
use crate::state_machine::SharedSessions;
use crate::state_machine::guard::RecentDigests;
use crate::state_machine::snapshots::SnapshotStore;

mod adopting;
mod agreement;
mod fetching;
mod leading;
mod permit;
mod reports;
mod stopping;
mod unverified;

use adopting::Adopting;
use agreement::Agreement;
use fetching::{Fetching, OwnSnapshot};
use leading::{GroupProgress, Leading};
use permit::MovePermit;
use reports::{LeaderNews, Reports};
use stopping::Stopping;

/// How often the status learns of slow changes, such as the time that a snapshot takes.
const REFRESH_EVERY: Duration = Duration::from_secs(5);
/// A stop timeout that the program has not chosen is at least this many times as long as a snapshot takes.
const SAVES_PER_DEFAULT_STOP: u32 = 4;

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
    /// See [`name_replay_option`](crate::internal::name_replay_option).
    pub(crate) replay_option: Option<&'static str>,
    pub(crate) stop_timeout: Duration,
    /// Whether that timeout grows with the state. A program without a command line could not raise it for the build in charge.
    pub(crate) is_stop_timeout_default: bool,
    /// A database only syncs instead.
    pub(crate) takes_quiet_snapshots: bool,
    pub(crate) is_on_disk: bool,
    /// Whether the host has several groups, which share the time of its stop.
    pub(crate) is_one_of_several: bool,
    pub(crate) charge: Charge,
    /// The last verdict or repair that has named this member's state before this run, or zero.
    pub(crate) settled_at: LogIndex,
    /// `None` unless the member starts as a standby. Only its [`Service`](super::condition::Service) has the later progress.
    pub(crate) standby: Option<StandbyProgress>,
}

impl BuildSetup {
    /// Returns the status before the member has heard of any other one.
    pub(crate) fn first_status(&self) -> Option<BuildStatus> {
        if !self.is_active() {
            return None;
        }
        let mut status = self.plain_status();
        if self.standby.is_some() {
            status.is_standby = true;
            status.not_ready = Some("this node has just started as a standby".to_owned());
        }
        Some(status)
    }

    fn plain_status(&self) -> BuildStatus {
        BuildStatus {
            own: name_of(self.own.executable),
            in_charge: self.charge.release.as_ref().map(|release| release.name()),
            stop_timeout: self.stop_timeout,
            is_on_disk: self.is_on_disk,
            ..BuildStatus::default()
        }
    }

    fn is_active(&self) -> bool {
        self.is_wanted || self.charge.release.is_some()
    }

    /// See [`StandbyReport::accept_value`].
    fn accept_value(&self, progress: &StandbyProgress) -> Option<String> {
        self.trial.awaited_value(progress).or(self.accepts_replay_of.as_deref()).map(str::to_owned)
    }

    /// Returns whether the operator lets this member run the commands of the build in charge. Its state has `reached` this entry.
    fn accepts_replay(&self, reached: LogIndex) -> bool {
        let Some(release) = &self.charge.release else { return false };
        let is_other_build = !release.contains(self.own.executable);
        (self.accepts_any_replay && is_other_build)
            || is_replay_accepted(self.accepts_replay_of.as_deref(), &release.name(), reached)
    }
}

pub(crate) struct Builds {
    /// Its `charge` follows the log.
    setup: BuildSetup,
    reports: Reports,
    adopting: Adopting,
    agreement: Agreement,
    leading: Leading,
    fetching: Fetching,
    migration: MigrationCheck,
    own_snapshot: OwnSnapshot,
    stopping: Stopping,
    permit: MovePermit,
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
    /// Notes a committed switch, unless a later one is known.
    pub(super) fn on_charge(&mut self, cx: &PartContext<'_>, charge: &Charge) {
        if charge.since <= self.setup.charge.since {
            return;
        }
        let node = cx.node();
        let group = cx.group();
        let index = charge.since;
        match &charge.release {
            Some(release) => {
                crate::log::info!(%node, %group, %index, "build {} is in charge from now on", release.name())
            }
            None => {
                crate::log::info!(%node, %group, %index, "members with different builds may run commands from now on")
            }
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
        if let Some(leader) = &report.leader
            && cx.raft.objection_to_leader(from, leader.term).is_none()
        {
            cx.input(Input::Committed { term: leader.term, through: commit });
            if leader.may_stop.contains(&cx.node()) {
                self.stopping.on_permission(commit);
            }
        }
        self.on_charge(cx, &report.charge);
        self.reports.add(cx.now, from, report, commit, wants_answer);
    }

    pub(super) fn executable(&self) -> u64 {
        self.setup.own.executable
    }

    /// The peer may have restarted with another build.
    pub(super) fn on_peer_connected(&mut self, peer: NodeId) {
        self.reports.forget(peer);
    }

    /// The report and the status have to show the new snapshot.
    pub(super) fn on_snapshot_ended(&mut self) {
        if self.setup.is_active() {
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
        let may_offer_snapshot = cx.service().may_offer_snapshot();
        Report {
            build: setup.own.clone(),
            is_wanted: setup.is_wanted,
            holds_switch: setup.holds_switch || (setup.limits_version && setup.charge.release.is_none()),
            pause_ms_max: u32::try_from(setup.trial.pause_max.as_millis()).unwrap_or(u32::MAX),
            is_stopping: cx.condition.stop.is_shutting_down(),
            needs_leader: !cx.is_leader()
                && (cx.raft.is_damaged() || !cx.raft.has_suffrage() || cx.raft.role() == Role::Learner),
            charge: setup.charge.clone(),
            snapshot: if may_offer_snapshot { fetching::snapshot_end(cx) } else { LogIndex::ZERO },
            save_time: self.store.save_time(),
            unverified: unverified::to_report(cx, &self.store),
            duty: self.duty(cx),
            leader: None,
        }
    }

    fn duty(&self, cx: &PartContext<'_>) -> Duty {
        let setup = &self.setup;
        if let Some(progress) = cx.service().standby_progress() {
            return Duty::Standby(StandbyReport {
                reached: progress.reached,
                wants: LogIndex::ZERO,
                trial: setup.trial.judge(progress, self.fetching.trial_time()),
                is_left_behind: progress.is_left_behind,
                accepts_replay: setup.accepts_replay(progress.reached) && progress.unverified.is_none(),
                // Its diverged snapshot would stay, and would no longer count as such. A database passes in place instead.
                loads_unverified: progress.load != LoadOutcome::Diverged && !setup.is_on_disk,
                migration: None,
                accept_value: setup.accept_value(progress),
                dropped: setup.trial.refused_loss(progress),
                awaits_acceptance: setup.trial.awaited_value(progress).is_some(),
                is_on_disk: setup.is_on_disk,
            });
        }
        if !cx.service().serves() {
            return Duty::Unable;
        }
        if !setup.only_hands_over {
            return Duty::Serves;
        }
        let applied = cx.raft.applied();
        let has_applied_all =
            setup.fatal_entry == Some(applied.next()) || cx.raft.log().term_at(applied) == Some(cx.raft.term());
        let is_stored = fetching::snapshot_end(cx) >= applied || self.store.unverified_from(applied).is_some();
        Duty::HandsOver { has_stored_all: has_applied_all && is_stored }
    }

    pub(in crate::node) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        apply: &ApplyProgress,
        status: &mut StatusPublisher,
        log_time: &LogTime,
    ) {
        let has_settled = self.shown.is_none() && !cx.condition.builds.holds_commands;
        if !self.setup.is_active() && has_settled && !self.reports.owes_answer() {
            return;
        }
        if self.setup.is_stop_timeout_default {
            self.setup.stop_timeout = self.setup.stop_timeout.max(self.snapshot_time() * SAVES_PER_DEFAULT_STOP);
        }
        self.reports.follow_quiescence(cx.now, cx.raft.is_quiescent() && !self.is_busy(cx));
        self.fetching.measure_trial(cx);
        let mut own = self.plain_report(cx);
        if let Some(progress) = cx.service().standby_progress() {
            let plain = own.clone();
            self.migration.review(&self.reports.group(cx, &plain, &self.setup.charge), cx.node(), progress, &mut own);
        }
        let is_unused = self.setup.charge.is_unset() && self.is_unused(log_time);
        let Self { setup, reports, leading, fetching, own_snapshot, stopping, permit, .. } = self;
        let seen = own.clone();
        let group = reports.group(cx, &seen, &setup.charge);
        let leader = reports.of_leader(cx);
        let holds_commands = if cx.is_leader() {
            let revision = self.sessions.time_and_version().1.revision;
            let states_agree = match &self.digests {
                Some(digests) if !is_unused => self.agreement.run(cx, digests, &group, &own),
                Some(_) | None => true,
            };
            leading.run(cx, setup, &group, (reports, permit), GroupProgress { revision, states_agree }, &mut own)
        } else {
            false
        };
        let wants = fetching.run(cx, setup, &group, leader, apply, permit);
        permit.release_unless_asked_for();
        if let Duty::Standby(standby) = &mut own.duty {
            standby.wants = wants;
        }
        own_snapshot.take_for_standbys(cx, &group, &own, apply);
        if cx.condition.stop.is_shutting_down() && setup.charge.release.is_some() {
            stopping.run(cx, setup, &own, own_snapshot, apply);
        }
        if cx.service().leads_as_last_resort(setup.only_hands_over) {
            lead_only_if_no_voter_serves(cx, &group);
        }
        let waits_for = describe_wait_for_switch(&own, leader);
        let adoption = self.adopting.run(cx, &group, &own, &self.executables, is_unused, waits_for.as_deref());
        let holds_commands = holds_commands || (cx.is_leader() && adoption.not_ready.is_some());
        let not_ready = why_not_ready(&group, &own, waits_for.as_deref(), self.was_ready);
        let remedy = remedy_for_standby(&group, &own, leader);
        let is_led_in_vain = (own.leader.is_some() || leader.is_some()) && !group.is_served();
        let unserved: Option<Arc<str>> = if is_led_in_vain {
            waits_for.as_deref().or(not_ready.as_deref()).map(Arc::from)
        } else {
            adoption.refusal
        };
        let condition = BuildCondition {
            unserved,
            is_founding: adoption.is_founding,
            has_odd_founder: adoption.has_odd_founder,
            holds_commands: holds_commands || cx.service().is_standby() || setup.only_hands_over,
            is_paused: report_of_leader(&own, leader).is_some_and(|report| report.paused_at.is_some()),
            is_on: setup.charge.release.is_some(),
            holds_migrations: setup.is_on_disk && has_other_build(&group, &self.executables),
            standbys: group.standbys().map(|(id, _)| id).collect(),
        };
        let not_ready = not_ready.or(adoption.not_ready);
        // Only the leader is sure to hear all voters that serve.
        let counts_serving_voters = cx.is_leader() && group.has_standby_voter();
        let single_serving_voter = if counts_serving_voters { group.single_serving_voter() } else { None };
        let is_held = group.members.iter().any(|member| member.holds_switch);
        self.was_ready |= own.standby().is_some() && not_ready.is_none();

        let is_unsettled = self.setup.is_active()
            && (own.duty != Duty::Serves || own.is_stopping || waits_for.is_some() || condition.holds_commands);
        let is_asking = is_unsettled || (own.leader.is_some() && self.setup.is_active() && self.needs_reports());
        let is_asking = is_asking || adoption.is_pending || counts_serving_voters;
        // A quiescent group has few turns, and one of them wakes it.
        let is_dormant = cx.raft.is_quiescent() && !self.is_busy(cx);
        let awaits_log = self.leading.awaits_log() || self.agreement.awaits_check(cx.now);
        self.is_watching = self.is_busy(cx) || awaits_log || (is_dormant && self.setup.is_active());
        if condition != cx.condition.builds {
            cx.order(Order::SetBuildCondition(Box::new(condition)));
        }
        let mut shown = None;
        if self.setup.is_active() {
            let unprotected = adoption.warning;
            shown = Some(BuildStatus {
                waits_for,
                not_ready,
                is_held,
                remedy,
                unprotected,
                single_serving_voter,
                has_failed_trial: own.standby().is_some_and(StandbyReport::cannot_take_state),
                ..self.own_status(cx)
            });
        }
        self.show(cx, status, shown, remedy);
        let is_active = self.setup.is_active();
        self.reports.follow_quiescence(cx.now, is_dormant);
        let ask_at = self.reports.send(cx, own, is_active, is_asking);
        let refresh_at = if is_dormant { Time::NEVER } else { cx.now.after(REFRESH_EVERY) };
        self.run_at = if is_active { ask_at.min(refresh_at) } else { Time::NEVER };
    }

    /// Returns whether the member stops, or takes part in a move of the state.
    fn is_busy(&self, cx: &PartContext<'_>) -> bool {
        cx.condition.stop.is_shutting_down()
            || self.leading.is_busy()
            || self.fetching.is_busy()
            || self.own_snapshot.is_needed()
    }

    /// Returns whether this member has seen no command, in this run or an earlier one.
    ///
    /// A snapshot does not say that. But only commands move the log time of a group that [is being founded](BuildCondition::is_founding).
    fn is_unused(&self, log_time: &LogTime) -> bool {
        !log_time.has_commands_after_snapshot() && self.sessions.lock().is_unused()
    }

    /// Returns whether a leader has to keep asking: for the first switch or the last one, or whether a member has returned.
    fn needs_reports(&self) -> bool {
        self.setup.is_wanted != self.setup.charge.release.is_some() || self.reports.stopping().next().is_some()
    }

    fn show(
        &mut self,
        cx: &PartContext<'_>,
        status: &mut StatusPublisher,
        shown: Option<BuildStatus>,
        remedy: Option<Remedy>,
    ) {
        if shown == self.shown {
            return;
        }
        if let Some(reason) = reason_in(&shown)
            && reason_in(&self.shown) != Some(reason)
        {
            crate::log::info!(node = %cx.node(), group = %cx.group(), remedy = remedy.map(Remedy::logged), "{reason}");
        }
        status.set_builds(shown.clone());
        self.shown = shown;
    }

    /// Returns the status without what depends on the reports of other members.
    fn own_status(&self, cx: &PartContext<'_>) -> BuildStatus {
        let members = cx.raft.log().configuration().members().into_iter().filter_map(|id| {
            let executable = if id == cx.node() { self.setup.own.executable } else { self.executables.of(id)? };
            Some((id, name_of(executable)))
        });
        let snapshot_time = self.snapshot_time();
        BuildStatus {
            is_standby: cx.service().is_standby(),
            needs_earlier_build: self.setup.is_on_disk && fetching::snapshot_end(cx) < self.setup.charge.since,
            members: members.collect(),
            snapshot_time,
            too_large: self.setup.trial.warn_of_large_state(snapshot_time),
            ..self.setup.plain_status()
        }
    }

    /// Returns about how long this member takes to store its state, in whole milliseconds.
    fn snapshot_time(&self) -> Duration {
        // A digest reads the whole state too, and is taken far more often.
        let digest_time = self.digests.as_ref().and_then(|digests| digests.steady_cost()).unwrap_or_default();
        Duration::from_millis(crate::clock::millis(self.store.save_time().max(digest_time)))
    }
}

fn has_other_build(group: &Group<'_>, executables: &PeerExecutables) -> bool {
    group.members.iter().filter_map(|member| executables.of(member.id)).any(|its| group.charge.excludes(its))
}

/// Returns why a status says that its standby is not ready.
fn reason_in(status: &Option<BuildStatus>) -> Option<&str> {
    status.as_ref().filter(|status| status.is_standby)?.not_ready.as_deref()
}

/// Returns what the leader says that the next switch waits for. The leader may be this member.
fn describe_wait_for_switch(own: &Report, leader: Option<LeaderNews<'_>>) -> Option<String> {
    report_of_leader(own, leader)?.waits_for.clone()
}

fn report_of_leader<'a>(own: &'a Report, leader: Option<LeaderNews<'a>>) -> Option<&'a LeaderReport> {
    let report = if own.leader.is_some() { own } else { leader?.report };
    report.leader.as_ref()
}

/// Returns why a rollout must not go on after this member.
fn why_not_ready(group: &Group<'_>, own: &Report, waits_for: Option<&str>, was_ready: bool) -> Option<String> {
    let standby = own.standby()?;
    // If no voter serves, the leader knows what is missing.
    if !group.is_served()
        && let Some(reason) = waits_for
    {
        return Some(reason.to_owned());
    }
    crate::builds::why_not_ready(group, own.build.executable, standby, was_ready)
}

/// Returns a remedy if the text of [`why_not_ready`] names an option.
fn remedy_for_standby(group: &Group<'_>, own: &Report, leader: Option<LeaderNews<'_>>) -> Option<Remedy> {
    let standby = own.standby()?;
    let asks_for_option = match report_of_leader(own, leader) {
        Some(report) if !group.is_served() && report.waits_for.is_some() => report.asks_for_option,
        Some(_) | None => standby.asks_for_option() && !standby.is_left_behind,
    };
    if asks_for_option { Some(Remedy::SteerRollout) } else { None }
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
            cx.input(Input::Machine(MachineInput::CannotApply));
        }
        (None, false) => cx.input(Input::Machine(MachineInput::CanApply)),
        (Some(_), false) | (None, true) => {}
    }
}

impl Part for Builds {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            setup: BuildSetup { standby: None, ..setup.start.builds.clone() },
            reports: Reports::new(setup.raft.settings()),
            adopting: Adopting::default(),
            agreement: Agreement::default(),
            leading: Leading::default(),
            fetching: Fetching::default(),
            migration: MigrationCheck::default(),
            own_snapshot: OwnSnapshot::default(),
            stopping: Stopping::default(),
            permit: MovePermit::new(Arc::clone(&setup.budget.moves), setup.start.builds.trial.pause_max),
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
        self.adopting.on_leader_change(change.now);
        self.agreement = Agreement::default();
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
