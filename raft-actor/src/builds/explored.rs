//! The rules for builds on small plain values, so that an exhaustive search can copy and compare its states.
//!
//! Builds, members and log indexes are small numbers. All members are voters, and each build can read its own snapshots back.
//! Each function calls the production rule with its name.
//! No build migrates the state.

use std::time::Duration;

use raft_actor_core::{LogIndex, NodeId};

use super::charge::{BuildId, Charge, EntryKind, Release, Switch};
use super::plan::{Group, Member, Plan};
use super::report::{Duty, LeaderReport, Report, StandbyReport};
use super::standby::{self, LoadOutcome, StandbyProgress, TrialRules};

/// The build in charge, and the index of its switch. There is none before the first switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the fields are those of the production type")]
pub struct ExploredCharge {
    pub build: Option<u8>,
    pub since: u8,
}

/// An entry of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the variants are those of the production type")]
pub enum ExploredEntry {
    Neutral,
    Command,
    Switch { to: u8, replayed_by: Option<u8> },
}

/// What a member reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the fields are those of the production type")]
pub struct ExploredReport {
    pub build: u8,
    pub is_stopping: bool,
    pub accepts_replay: bool,
    pub is_on_disk: bool,
    pub snapshot: u8,
    pub reached: u8,
    pub standby: Option<ExploredStandby>,
}

/// How far a standby has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the fields are those of the production type")]
pub struct ExploredStandby {
    pub is_loaded: bool,
    pub is_blocked: bool,
    pub is_timed: bool,
    pub is_left_behind: bool,
}

/// What a leader does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are those of the production type")]
pub enum ExploredPlan {
    Wait,
    Pause,
    Append(ExploredEntry),
}

/// The reports that a member has of all voters, including itself.
#[derive(Debug)]
pub struct ExploredGroup {
    charge: Charge,
    reports: Vec<Option<Report>>,
}

fn index(number: u8) -> LogIndex {
    LogIndex::new(number.into())
}

fn build_id(build: u8) -> BuildId {
    BuildId { executable: build.into(), ..BuildId::default() }
}

fn release(build: u8) -> Release {
    Release::of(&build_id(build), [])
}

impl ExploredCharge {
    fn real(self) -> Charge {
        Charge { release: self.build.map(release), since: index(self.since) }
    }

    /// Returns whether another build is in charge.
    pub fn excludes(self, build: u8) -> bool {
        self.real().excludes(build.into())
    }

    /// Returns whether a member with this build may apply the next entry.
    pub fn may_pass(self, build: u8, entry: ExploredEntry) -> bool {
        let may_pass = |kind: EntryKind<'_>| self.real().may_pass(build.into(), kind);
        match entry {
            ExploredEntry::Neutral => may_pass(EntryKind::Neutral),
            ExploredEntry::Command => may_pass(EntryKind::Command),
            ExploredEntry::Switch { to, replayed_by } => {
                let replayed_by = replayed_by.map(|member| NodeId::new(member.into()));
                may_pass(EntryKind::Switch(&Switch { replayed_by, ..Switch::to(release(to)) }))
            }
        }
    }
}

impl ExploredReport {
    /// Returns the entry after which a standby's next snapshot has to end.
    pub fn last_kept(self) -> u8 {
        self.real(&Charge::default()).last_kept().get() as u8
    }

    fn progress(self) -> Option<StandbyProgress> {
        let standby = self.standby?;
        let load = match standby.is_loaded {
            true => LoadOutcome::Loaded { dropped: Default::default() },
            false => LoadOutcome::Failed(String::new()),
        };
        let loaded = StandbyProgress::new(load, index(self.reached), standby.is_left_behind);
        Some(StandbyProgress { is_blocked: standby.is_blocked, ..loaded })
    }

    fn real(self, charge: &Charge) -> Report {
        let took = match self.standby {
            Some(standby) if standby.is_timed => Some(Duration::ZERO),
            Some(_) | None => None,
        };
        let standby = self.progress().map(|progress| StandbyReport {
            reached: progress.reached,
            wants: LogIndex::ZERO,
            trial: TrialRules::default().judge(&progress, took),
            is_left_behind: progress.is_left_behind,
            accepts_replay: self.accepts_replay,
            loads_unverified: !self.is_on_disk,
            is_on_disk: self.is_on_disk,
            ..StandbyReport::default()
        });
        Report {
            build: build_id(self.build),
            is_wanted: true,
            is_stopping: self.is_stopping,
            charge: charge.clone(),
            snapshot: index(self.snapshot),
            duty: match standby {
                Some(standby) => Duty::Standby(standby),
                None => Duty::Serves,
            },
            ..Report::default()
        }
    }
}

impl ExploredGroup {
    /// A member's number is the place of its report. That is `None` if it has not reported lately.
    pub fn new(charge: ExploredCharge, reports: impl Iterator<Item = Option<ExploredReport>>) -> Self {
        let charge = charge.real();
        let reports = reports.map(|report| Some(report?.real(&charge))).collect();
        Self { charge, reports }
    }

    fn real(&self) -> Group<'_> {
        let members = (0..).zip(&self.reports).map(|(number, report)| Member {
            id: NodeId::new(number),
            is_voter: true,
            report: report.as_ref(),
            holds_switch: false,
        });
        Group { members: members.collect(), charge: &self.charge }
    }

    /// Returns the first voter that could lead and take commands.
    pub fn serving_voter(&self) -> Option<usize> {
        self.real().serving_voters().next().map(|id| id.get() as usize)
    }

    /// Decides for a leader whose log ends at `last`, and that has waited long enough for all reports.
    pub fn plan(&self, leader: ExploredReport, last: u8, states_agree: bool) -> ExploredPlan {
        match self.real().plan(&leader.real(&self.charge), index(last), true, states_agree) {
            Plan::Nothing | Plan::Wait(_) | Plan::AskForOption(_) | Plan::AskForReplay { .. } => ExploredPlan::Wait,
            Plan::Pause(_) => ExploredPlan::Pause,
            Plan::Append(switch) => ExploredPlan::Append(ExploredEntry::Switch {
                to: (0..=u8::MAX).find(|build| switch.to.contains((*build).into())).expect("a release has a build"),
                replayed_by: switch.replayed_by.map(|id| id.get() as u8),
            }),
        }
    }

    /// Returns the entry that a member's next snapshot has to cover, if it needs one.
    pub fn needed_snapshot(&self, own: ExploredReport, leader: ExploredReport, paused_at: Option<u8>) -> Option<u8> {
        let leading = LeaderReport { paused_at: paused_at.map(index), ..LeaderReport::default() };
        let leader = Report { leader: Some(leading), ..leader.real(&self.charge) };
        let needed = standby::needed_snapshot(&self.real(), own.build.into(), &own.progress()?, Some(&leader));
        if needed == LogIndex::ZERO { None } else { Some(needed.get() as u8) }
    }

    /// Returns whether the rules let a rollout go on after a member that has not been ready before.
    pub fn is_ready(&self, own: ExploredReport) -> bool {
        let report = own.real(&self.charge);
        let Some(standby) = report.standby() else { return true };
        standby::why_not_ready(&self.real(), own.build.into(), standby, false).is_none()
    }
}

/// Returns whether a leader holds the commands, and whether it lets the stopping members go.
pub fn stop_rule(goes_on: bool, staying: usize, voters: usize, is_log_committed: bool) -> (bool, bool) {
    let rule = super::stop::stop_rule(goes_on, staying, voters, is_log_committed);
    (rule.holds_commands, rule.lets_members_stop)
}
