//! What a leader does next about the builds of its group.
//!
//! **The state moves first, and the switch comes last.** The leader appends a switch only when most voters have stored and loaded a
//! state that has the whole log. Until then the old build has given up nothing, so a failure only ends the pause. From then on, any
//! majority has a member that can serve with the new build.
//!
//! **If no voter serves, one voter with that state suffices**, once most voters run the new build. A standby may then lead. After a stop
//! of all members, only the last one may have all commands. A transfer would prolong the outage, and a standby cannot copy its database at
//! all. The switch takes nothing away, because the state exists as often after it as before it, and its owner then serves and gives copies.
//!
//! **The first switch moves no state**, so each member goes on with its own. Different builds may have run the earlier commands. So that
//! switch waits until all members run one build, and a check has found that all of them agree.

use raft_actor_core::{Configuration, LogIndex, NodeId};

use super::adoption::Obstacle;
use super::advice::advise_on_replay;
use super::charge::{BuildId, Charge, Release, Switch};
use super::migration;
use super::report::{Duty, Report, StandbyReport, Trial};

/// A member, as another one sees it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member<'a> {
    pub(crate) id: NodeId,
    pub(crate) is_voter: bool,
    /// `None` if it has not reported lately.
    pub(crate) report: Option<&'a Report>,
    /// Whether its last report has held the switch, however old that is.
    pub(crate) holds_switch: bool,
}

impl<'a> Member<'a> {
    /// `latest`: its last report, and whether that still counts.
    pub(crate) fn of(configuration: &Configuration, id: NodeId, latest: Option<(&'a Report, bool)>) -> Self {
        let is_voter = configuration.is_voter(id);
        let Some((report, is_fresh)) = latest else { return Self { id, is_voter, report: None, holds_switch: false } };
        let holds_switch = report.holds_switch;
        Self { id, is_voter, report: if is_fresh { Some(report) } else { None }, holds_switch }
    }
}

/// All members of a group, including the one that decides.
#[derive(Debug, Clone)]
pub(crate) struct Group<'a> {
    pub(crate) members: Vec<Member<'a>>,
    pub(crate) charge: &'a Charge,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Plan {
    Nothing,
    /// The text tells the operator what is missing.
    Wait(String),
    /// Like `Wait`, and the text names an option that the operator can set.
    AskForOption(String),
    /// Like `Wait`. The text goes on with the option `accept_replay` and this value, as the program spells them.
    AskForReplay {
        advice: String,
        value: String,
    },
    /// Hold the commands, so that the standbys can get a state that has all of them. Give up after this many milliseconds.
    Pause(u32),
    Append(Switch),
}

impl<'a> Group<'a> {
    pub(super) fn reports(&self) -> impl Iterator<Item = (&Member<'a>, &'a Report)> {
        self.members.iter().filter_map(|member| Some((member, member.report?)))
    }

    pub(super) fn builds(&self) -> impl Iterator<Item = &'a BuildId> {
        self.reports().map(|(_, report)| &report.build)
    }

    pub(crate) fn voter_count(&self) -> usize {
        self.members.iter().filter(|member| member.is_voter).count()
    }

    pub(super) fn majority(&self) -> usize {
        self.voter_count() / 2 + 1
    }

    /// Returns the voters that could lead and take commands.
    pub(crate) fn serving_voters(&self) -> impl Iterator<Item = NodeId> {
        self.reports()
            .filter(|(member, report)| member.is_voter && report.serves(self.charge))
            .map(|(member, _)| member.id)
    }

    pub(crate) fn is_served(&self) -> bool {
        self.serving_voters().next().is_some()
    }

    pub(crate) fn has_standby_voter(&self) -> bool {
        self.reports().any(|(member, report)| member.is_voter && report.standby().is_some())
    }

    /// Returns the voter whose crash would stop a rollout among three or more voters, because no other one serves.
    pub(crate) fn single_serving_voter(&self) -> Option<NodeId> {
        let is_single = self.voter_count() >= 3 && self.has_standby_voter() && self.serving_voters().count() == 1;
        if is_single { self.serving_voters().next() } else { None }
    }

    /// Returns the members that have lately reported as standbys.
    pub(crate) fn standbys(&self) -> impl Iterator<Item = (NodeId, &'a StandbyReport)> {
        self.reports().filter_map(|(member, report)| Some((member.id, report.standby()?)))
    }

    pub(crate) fn report_of(&self, id: NodeId) -> Option<&'a Report> {
        self.members.iter().find(|member| member.id == id)?.report
    }

    /// Returns the member with the newest snapshot, and the end of that.
    pub(crate) fn newest_snapshot(&self) -> Option<(NodeId, LogIndex)> {
        self.reports().map(|(member, report)| (member.id, report.snapshot)).max_by_key(|(_, end)| *end)
    }

    /// Decides for the leader that has this `own` report. Its log ends at `last`, and it knows the charge there.
    /// `has_heard_all`: whether each member that runs has had the time to report.
    /// `states_agree`: whether the group has run no command, or a check has found one state on all members since they run their
    /// present executables. Only the first switch depends on it.
    pub(crate) fn plan(&self, own: &Report, last: LogIndex, has_heard_all: bool, states_agree: bool) -> Plan {
        let Some(current) = &self.charge.release else { return self.plan_adoption(own, states_agree) };
        if own.duty == Duty::Serves
            && let Some(switch) = self.switch_without_transfer(current)
        {
            return Plan::Append(switch);
        }
        let is_served = self.is_served();
        let Some(target) = self.target(current, is_served) else { return Plan::Nothing };
        if let Some(holder) = self.members.iter().find(|member| member.holds_switch) {
            return Plan::Wait(format!("node {} holds the switch to build {}", holder.id, target.name()));
        }
        let standbys = Vec::from_iter(self.standby_voters(&target));
        // If no voter serves, the writes are paused anyway.
        let is_fit = |trial: &Trial| match trial {
            Trial::Passed => true,
            Trial::Untimed | Trial::TooSlow(_) => !is_served,
            Trial::NotBegun | Trial::Failed(_) => false,
        };
        let fit = Vec::from_iter(standbys.iter().copied().filter(|(_, _, standby)| is_fit(&standby.trial)));
        if fit.len() < self.majority() {
            if !is_served && has_heard_all && self.needs_loss_and_replay(&standbys, last) {
                return self.plan_replay(current, target, &standbys, last);
            }
            return self.wait_for_voters(&target, &standbys, is_served);
        }
        let complete = Vec::from_iter(fit.iter().filter(|(_, _, standby)| standby.reached >= last));
        let is_outage = !is_served && has_heard_all;
        if complete.len() >= self.majority() || (is_outage && complete.iter().copied().any(suffices_alone)) {
            return Plan::Append(Switch::to(target));
        }
        if own.duty == Duty::Serves && !own.is_stopping {
            return Plan::Pause(fit.iter().map(|(_, report, _)| report.pause_ms_max).max().unwrap_or_default());
        }
        if is_served || !has_heard_all {
            return Plan::Wait(format!("the members fetch the last state of build {}", current.name()));
        }
        self.plan_replay(current, target, &fit, last)
    }

    /// The first switch changes no build. So it needs one build on all members, and no transfer.
    fn plan_adoption(&self, own: &Report, states_agree: bool) -> Plan {
        if !own.is_wanted || own.duty != Duty::Serves {
            return Plan::Nothing;
        }
        let release = Release::of(&own.build, self.builds());
        match self.members.iter().find_map(|member| Some((member.id, Obstacle::of(member, &release)?))) {
            Some((id, obstacle)) => {
                Plan::Wait(format!("no build is in charge yet, because node {id} {}", obstacle.cause()))
            }
            None if states_agree => Plan::Append(Switch::to(release)),
            None => Plan::Wait(
                "no build is in charge yet, because no check has found the same state on all members".to_owned(),
            ),
        }
    }

    /// Returns a switch that the serving members pass: it adds the executable for another architecture, or allows mixed builds again.
    fn switch_without_transfer(&self, current: &Release) -> Option<Switch> {
        let extended = current.clone().with(self.builds());
        if extended != *current {
            return Some(Switch::to(extended));
        }
        let gives_up = |member: &Member<'_>| {
            let Some(report) = member.report else { return false };
            !report.is_wanted && current.contains(report.build.executable)
        };
        if self.members.iter().all(gives_up) { Some(Switch { ends: true, ..Switch::to(extended) }) } else { None }
    }

    /// Returns the build that most standbys among the voters run. While a voter serves, no switch is needed for a standby that stops,
    /// or for one with the build in charge.
    fn target(&self, current: &Release, is_served: bool) -> Option<Release> {
        let is_candidate = |report: &Report| {
            let awaits_switch = !report.is_stopping && self.charge.excludes(report.build.executable);
            report.standby().is_some() && (!is_served || awaits_switch)
        };
        let candidates = self.reports().filter(|(_, report)| is_candidate(report));
        let releases = candidates.map(|(_, report)| current.successor(&report.build, self.builds()));
        releases.max_by_key(|release| self.standby_voters(release).count())
    }

    fn standby_voters(&self, release: &Release) -> impl Iterator<Item = StandbyVoter<'a>> {
        let of_release = self.reports().filter(|(member, report)| {
            member.is_voter && !report.is_stopping && release.contains(report.build.executable)
        });
        of_release.filter_map(|(member, report)| Some((member.id, report, report.standby()?)))
    }

    /// Returns whether these standbys would need a replay once their lost or changed values are accepted, so that one message has to name
    /// both. None of them accepts that replay, so [`plan_replay`](Self::plan_replay) appends no switch for them.
    fn needs_loss_and_replay(&self, standbys: &[StandbyVoter<'_>], last: LogIndex) -> bool {
        let lacks_both =
            |standby: &StandbyReport| standby.awaits_acceptance && standby.reached < last && !standby.accepts_replay;
        standbys.len() >= self.majority() && standbys.iter().all(|(.., standby)| lacks_both(standby))
    }

    fn wait_for_voters(&self, target: &Release, standbys: &[StandbyVoter<'_>], is_served: bool) -> Plan {
        let name = target.name();
        let failure = standbys.iter().find_map(|(id, _, standby)| match &standby.trial {
            Trial::Failed(why) | Trial::TooSlow(why) => {
                let text = format!("build {name} has failed its trial on node {id}: {why}");
                Some(if standby.asks_for_option() { Plan::AskForOption(text) } else { Plan::Wait(text) })
            }
            Trial::NotBegun | Trial::Untimed | Trial::Passed => None,
        });
        let count = standbys.len();
        let majority = self.majority();
        let text = if is_served
            && count > 0
            && count < majority
            && standbys.iter().all(|(_, _, standby)| standby.is_left_behind)
        {
            format!(
                "the switch is done, and the rollout has yet to replace the earlier build {name} on {count} of the voters"
            )
        } else if is_served
            && count == 0
            && let Some(learner) = self.learner_left_behind(target)
        {
            format!(
                "the switch is done, and the rollout has yet to replace the earlier build {name} on learner {learner}"
            )
        } else if let Some(failure) = failure {
            return failure;
        } else if count >= majority {
            format!("the members with build {name} load the state as a trial")
        } else if is_served {
            format!("build {name} runs on {count} of the voters, and the switch needs {majority}")
        } else {
            format!(
                "no voter with the build in charge serves, and build {name} runs on {count} of the {majority} voters that a switch \
                 needs. Start one of these two builds on the other voters"
            )
        };
        Plan::Wait(text)
    }

    /// Returns a learner that still runs this release, which has been in charge.
    fn learner_left_behind(&self, release: &Release) -> Option<NodeId> {
        let is_left_behind = |report: &Report| {
            release.contains(report.build.executable) && report.standby().is_some_and(|standby| standby.is_left_behind)
        };
        self.reports().find(|(member, report)| !member.is_voter && is_left_behind(report)).map(|(member, _)| member.id)
    }

    /// No stored state has all commands. Only the operator can let another build run them.
    fn plan_replay(&self, current: &Release, target: Release, fit: &[StandbyVoter<'_>], last: LogIndex) -> Plan {
        let newest = match self.newest_snapshot() {
            Some((_, end)) => end,
            None => LogIndex::ZERO,
        };
        let name = current.name();
        let may_store_more = |report: &Report| {
            let is_empty = report.needs_leader && report.snapshot == LogIndex::ZERO;
            let applies = matches!(report.duty, Duty::Serves | Duty::HandsOver { has_stored_all: false });
            applies && !is_empty && current.contains(report.build.executable)
        };
        if let Some((member, _)) = self.reports().find(|(_, report)| may_store_more(report)) {
            return Plan::AskForOption(format!(
                "node {} has yet to store the last state of build {name}. If it hangs, kill it, and start it with the option \
                 only_hand_over once more",
                member.id
            ));
        }
        if fit.iter().any(|(id, report, standby)| report.last_kept() < newest || self.awaits_unverified(*id, standby)) {
            return Plan::Wait(format!("the members fetch the last state of build {name}"));
        }
        let migrations = Vec::from_iter(fit.iter().filter_map(|(_, _, standby)| standby.migration));
        if !migrations.is_empty() {
            return Plan::Wait(migration::describe_wait(&migrations, last, &name));
        }
        // The build in charge has crashed before it has stored the state that it has migrated.
        if target.schema() < current.schema() {
            return Plan::Wait(migration::describe_earlier_schema(&name));
        }
        // No standby can give its database to another one. So the one that has come furthest replays, and keeps the most results.
        let stored = fit.iter().map(|(_, report, _)| report.last_kept()).fold(newest, LogIndex::max);
        let may_replay = |(_, report, standby): &&StandbyVoter<'_>| {
            // The operator has accepted the replay of one build, and not that of the build which an earlier replay has put in charge.
            standby.accepts_replay && report.charge.since == self.charge.since && report.last_kept() >= stored
        };
        match fit.iter().find(may_replay) {
            Some((id, ..)) => Plan::Append(Switch { replayed_by: Some(*id), ..Switch::to(target) }),
            None => advise_on_replay(self, stored, &Vec::from_iter(fit.iter().map(|(.., standby)| *standby))),
        }
    }
}

/// Returns whether a switch may rest on this standby's state alone. The arguments for a [migration] and for an
/// [unverified snapshot](super::unverified) need a majority.
fn suffices_alone((_, report, standby): &StandbyVoter<'_>) -> bool {
    standby.migration.is_none() && report.last_stored() == report.snapshot
}

type StandbyVoter<'a> = (NodeId, &'a Report, &'a StandbyReport);
