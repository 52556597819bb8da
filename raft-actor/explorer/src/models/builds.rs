//! One build at a time: the switch between two builds, under crashes, elections, stops and stale reports.
//!
//! Up to three voters run the production rules of `raft-actor/src/builds`. Cores and clocks are left out. A pause only keeps writes
//! away, and may be abandoned at any moment. So the search has none: writes and transfers happen in every order.
//!
//! | file | has |
//! |---|---|
//! | `log` | the log, and which build has run each command |
//! | `member` | how a voter loads a snapshot and follows the log |
//! | `recovery` | the checks that the group serves again |

mod log;
mod member;
mod recovery;

use raft_actor::internal::explore::explored_builds::{
    ExploredEntry, ExploredGroup, ExploredPlan, ExploredReport, stop_rule,
};

use self::log::Log;
use self::member::{Member, Process};
use super::System;
use crate::search::{self, Violation, Witnesses};

const OLD: u8 = 0;
const NEW: u8 = 1;

/// Maximum number of switches in the log.
const SWITCHES_MAX: usize = 3;

pub(crate) const SWITCHES: &str = "a switch is committed";
pub(crate) const SWITCHES_BACK: &str = "a switch returns to the old build";
pub(crate) const STANDBY_SWITCHES: &str = "a standby appends a switch";
pub(crate) const DROPS_SWITCH: &str = "an election drops a switch";
pub(crate) const INHERITS_SWITCH: &str = "an election keeps an uncommitted switch";
pub(crate) const SWITCHES_ON_STALE_REPORT: &str = "a switch rests on a stale report";
pub(crate) const REPLAYS: &str = "a member replays";
pub(crate) const NEEDS_OLD_BUILD: &str = "only the build in charge can go on";
pub(crate) const STOPS_ALL: &str = "all members have stopped cleanly";
pub(crate) const FAILS_TRIAL: &str = "a standby cannot load the state";
pub(crate) const ENDS_ROLLOUT: &str = "the rollout replaces the last member";

/// The bounds of a search. A number says how often something may happen in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct BuildBounds {
    pub(crate) voters: usize,
    /// How many of the voters begin as standbys that have passed their trial.
    pub(crate) standbys: usize,
    pub(crate) writes: u8,
    /// One member crashes, or all at once.
    pub(crate) crashes: u8,
    /// A member gets SIGTERM.
    pub(crate) stops: u8,
    /// A member starts, with either build.
    pub(crate) starts: u8,
    /// A leader that runs and serves is replaced. Other elections are not counted.
    pub(crate) elections: u8,
    /// The others keep a member's present report for any time, or that member stops applying for any time.
    pub(crate) delays: u8,
    pub(crate) accepts_replay: bool,
    /// Whether the last write stores a value that the new build cannot load.
    pub(crate) has_old_variant: bool,
    /// Whether a member ends only to get the new build, and only after the one before it is ready.
    pub(crate) is_rollout: bool,
    pub(crate) broken_rule: Option<BrokenRule>,
}

impl BuildBounds {
    pub(crate) const NONE: Self = Self {
        voters: 3,
        standbys: 0,
        writes: 0,
        crashes: 0,
        stops: 0,
        starts: 0,
        elections: 0,
        delays: 0,
        accepts_replay: false,
        has_old_variant: false,
        is_rollout: false,
        broken_rule: None,
    };
}

/// A decision that a test takes in the place of the production rule, to show that the checks find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum BrokenRule {
    AnyBuildRunsCommands,
    StandbySkipsCommands,
    SwitchBeforeTransfer,
    MembersStopAtOnce,
    EveryStandbyIsReady,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Builds {
    /// What may still happen.
    left: BuildBounds,
    log: Log,
    members: Vec<Member>,
    leader: Option<Leader>,
    /// A member, and the earlier report that the others still have of it.
    stale: Option<(usize, ExploredReport)>,
    /// A follower that applies nothing.
    lagging: Option<usize>,
    /// The member that a rollout has ended last.
    replaced: Option<usize>,
    has_crashed: bool,
    /// Whether this is a copy on which a check plays its run.
    is_recovering: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Leader {
    member: usize,
    /// Whether it has committed an entry of its term, so that the members know the commit index.
    has_committed: bool,
    /// Whether it has appended a switch, and not committed it yet.
    is_switching: bool,
}

impl Leader {
    /// Until then it appends neither a command nor a switch.
    fn knows_charge(&self) -> bool {
        self.has_committed && !self.is_switching
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Write,
    Commit,
    /// The new leader's log ends at `kept`.
    Elect {
        leader: usize,
        kept: u8,
    },
    /// The leader follows its plan, perhaps without the report of a member that runs.
    Plan {
        unheard: Option<usize>,
    },
    /// One member takes a snapshot unless it is a standby, and the other one gets its newest.
    Fetch {
        to: usize,
        from: usize,
    },
    Crash(usize),
    CrashAll,
    BeginStop(usize),
    FinishStop(usize),
    Start {
        member: usize,
        build: u8,
    },
    KeepReport(usize),
    Lag(usize),
    EndDelay,
}

/// Uses up one of a number. Returns whether there was one.
fn spend(left: &mut u8) -> bool {
    left.checked_sub(1).map(|rest| *left = rest).is_some()
}

impl Builds {
    pub(crate) fn new(bounds: BuildBounds) -> Self {
        let mut members = vec![Member::FIRST; bounds.voters];
        for member in members.iter_mut().rev().take(bounds.standbys) {
            member.start(NEW);
            member.load(member.snapshot, true);
        }
        Self {
            left: bounds,
            log: Log::default(),
            members,
            leader: Some(Leader { member: 0, has_committed: true, is_switching: false }),
            stale: None,
            lagging: None,
            replaced: None,
            has_crashed: false,
            is_recovering: false,
        }
    }

    fn breaks(&self, rule: BrokenRule) -> bool {
        self.left.broken_rule == Some(rule)
    }

    fn has_majority(&self) -> bool {
        2 * self.members.iter().filter(|member| member.is_up()).count() > self.members.len()
    }

    fn leads(&self, member: usize) -> bool {
        self.leader.is_some_and(|leader| leader.member == member)
    }

    /// Returns the leader, if it has applied all committed entries and does not stop.
    fn serving_leader(&self) -> Option<usize> {
        let leader = self.leader.filter(|leader| leader.has_committed)?.member;
        let member = &self.members[leader];
        (member.standby.is_none() && member.process == Process::Running).then_some(leader)
    }

    fn report(&self, member: usize) -> ExploredReport {
        self.members[member].report(self.left.accepts_replay && !self.is_recovering)
    }

    /// Returns the reports that the leader has.
    fn view(&self, unheard: Option<usize>) -> ExploredGroup {
        let reports = (0..self.members.len()).map(|member| match self.stale {
            _ if unheard == Some(member) => None,
            Some((stale, report)) if stale == member && !self.leads(member) => Some(report),
            Some(_) | None => self.members[member].is_up().then(|| self.report(member)),
        });
        ExploredGroup::new(self.log.committed_charge(), reports)
    }

    /// Returns whether the leader holds the commands for a stop, and whether it lets the stopping members go. A crashed voter never counts
    /// as staying, because a leader counts only those that have reported since the stop began.
    fn stop_rule(&self, leader: Leader) -> (bool, bool) {
        let count = |process| self.members.iter().filter(|member| member.process == process).count();
        if count(Process::Stopping) + count(Process::Stopped) == 0 || self.breaks(BrokenRule::MembersStopAtOnce) {
            return (false, true);
        }
        let own = &self.members[leader.member];
        let goes_on = own.standby.is_none() && own.process == Process::Running;
        let is_log_committed = leader.has_committed && self.log.is_committed();
        stop_rule(goes_on, count(Process::Running), self.members.len(), is_log_committed)
    }

    /// Lets all members apply what they know to be committed, except for the one that lags.
    fn apply(&mut self, witnesses: &Witnesses) -> Result<(), Violation> {
        if !self.leader.is_some_and(|leader| leader.has_committed) {
            return Ok(());
        }
        for (me, member) in self.members.iter_mut().enumerate() {
            if member.is_up() && self.lagging != Some(me) {
                member.apply(me, &mut self.log, &self.left, witnesses)?;
            }
        }
        Ok(())
    }

    fn write(&mut self) -> bool {
        let Some(leader) = self.leader.filter(Leader::knows_charge) else { return false };
        let (holds_commands, _) = self.stop_rule(leader);
        if holds_commands || self.members[leader.member].standby.is_some() || !spend(&mut self.left.writes) {
            return false;
        }
        self.log.append(ExploredEntry::Command);
        if self.left.has_old_variant && self.left.writes == 0 {
            self.log.stores_old_variant = Some(self.log.last());
        }
        true
    }

    fn commit(&mut self, witnesses: &Witnesses) -> Result<bool, Violation> {
        let is_due = |leader: &Leader| self.has_majority() && !(leader.has_committed && self.log.is_committed());
        let Some(leader) = self.leader.filter(is_due) else { return Ok(false) };
        self.leader = Some(Leader { has_committed: true, is_switching: false, ..leader });
        let before = self.log.committed_charge();
        self.log.commit = self.log.last();
        let charge = self.log.committed_charge();
        if charge != before && !self.is_recovering {
            witnesses.add(if charge.build == OLD && before.build == NEW { SWITCHES_BACK } else { SWITCHES });
            self.check_switch()?;
        }
        Ok(true)
    }

    /// Any member may win, because a standby may believe that no voter serves. Such a leader hands over when it learns of one.
    fn elect(&mut self, member: usize, kept: u8, witnesses: &Witnesses) -> bool {
        if !self.has_majority() || !self.members[member].is_up() || self.leads(member) {
            return false;
        }
        let serves = |member: &Member| {
            let has_build = member.build == self.log.committed_charge().build;
            has_build && member.standby.is_none() && member.process == Process::Running
        };
        let is_handed_over = |leader: Leader| !serves(&self.members[leader.member]) && serves(&self.members[member]);
        let is_free = self.leader.is_none_or(|leader| is_handed_over(leader) && kept == self.log.last());
        if !is_free && !spend(&mut self.left.elections) {
            return false;
        }
        let switch = self.log.switch_through(self.log.last()).0.since;
        if switch > self.log.commit {
            witnesses.add(if switch > kept { DROPS_SWITCH } else { INHERITS_SWITCH });
        }
        self.log.begin_term(kept);
        self.leader = Some(Leader { member, has_committed: false, is_switching: false });
        self.lagging.take_if(|lagging| *lagging == member);
        true
    }

    fn plan(&mut self, unheard: Option<usize>, witnesses: &Witnesses) -> bool {
        let Some(leader) = self.leader.filter(Leader::knows_charge).filter(|leader| unheard != Some(leader.member))
        else {
            return false;
        };
        let own = self.report(leader.member);
        let switch = match self.view(unheard).plan(own, self.log.last()) {
            ExploredPlan::Append(switch) => switch,
            ExploredPlan::Pause if self.breaks(BrokenRule::SwitchBeforeTransfer) => {
                ExploredEntry::Switch { to: if own.build == OLD { NEW } else { OLD }, replayed_by: None }
            }
            ExploredPlan::Wait | ExploredPlan::Pause => return false,
        };
        // With reports that stay stale or missing, a leader could repeat a switch for ever.
        let is_repeated = self.log.last() > 0 && self.log.entry(self.log.last()) == switch;
        if is_repeated || (self.log.switch_count() >= SWITCHES_MAX && !self.is_recovering) {
            return false;
        }
        if own.standby.is_some() {
            witnesses.add(STANDBY_SWITCHES);
        }
        if self.stale.is_some_and(|(member, report)| report.build != self.members[member].build) {
            witnesses.add(SWITCHES_ON_STALE_REPORT);
        }
        self.log.append(switch);
        self.leader = Some(Leader { is_switching: true, ..leader });
        true
    }

    /// A member that is no standby gets a snapshot only if it lags, as it does from a leader that has compacted its log.
    fn fetch(&mut self, to: usize, from: usize, witnesses: &Witnesses) -> bool {
        let receiver = self.members[to];
        let mut giver = self.members[from];
        let is_wanted = receiver.standby.is_some() || (self.lagging == Some(to) && self.leads(from));
        if to == from || !is_wanted || receiver.process != Process::Running || !giver.is_up() {
            return false;
        }
        giver.save();
        let is_trial = self.serving_leader() == Some(from);
        let is_first_trial = is_trial && receiver.standby.is_some_and(|its| !its.is_timed && !its.is_left_behind);
        let has = if receiver.standby.is_some() { receiver.snapshot.applied } else { receiver.state.applied };
        if giver.snapshot.applied <= has && !is_first_trial {
            return false;
        }
        self.members[from] = giver;
        self.members[to].load(giver.snapshot, is_trial);
        if self.members[to].standby.is_some_and(|standby| !standby.is_loaded) {
            witnesses.add(FAILS_TRIAL);
        }
        true
    }

    /// Returns whether a member may be told to end now. If so, a rollout waits for that member from now on.
    fn begin_to_end(&mut self, member: usize) -> bool {
        if !self.left.is_rollout {
            return self.members[member].is_up();
        }
        let is_ready = |last: usize| {
            let is_allowed =
                self.breaks(BrokenRule::EveryStandbyIsReady) || self.view(None).is_ready(self.report(last));
            self.members[last].process == Process::Running && is_allowed && self.serving_leader().is_some()
        };
        let may_end = self.members[member].build == OLD && self.replaced.is_none_or(is_ready);
        self.replaced = Some(member);
        may_end
    }

    fn end(&mut self, member: usize, process: Process, witnesses: &Witnesses) -> Result<(), Violation> {
        self.members[member].end(process);
        self.has_crashed |= process == Process::Crashed;
        self.leader.take_if(|leader| leader.member == member);
        self.lagging.take_if(|lagging| *lagging == member);
        if self.members.iter().any(Member::is_up) {
            return Ok(());
        }
        if !self.has_crashed {
            witnesses.add(STOPS_ALL);
        }
        self.check_outage(witnesses)
    }

    /// A member goes when its leader lets it, when it has no leader and nothing to commit, or when no majority is left to wait for.
    fn finish_stop(&mut self, member: usize, witnesses: &Witnesses) -> Result<bool, Violation> {
        let may_go = match self.leader {
            Some(leader) => self.stop_rule(leader).1,
            None => self.log.is_committed(),
        };
        if self.members[member].process != Process::Stopping || (!may_go && self.has_majority()) {
            return Ok(false);
        }
        // The member has asked for this with a new report.
        self.stale.take_if(|(stale, _)| *stale == member);
        // The leader's report carries its commit index. We assume that the last one arrives.
        let is_leader = self.leads(member);
        self.lagging.take_if(|lagging| is_leader || *lagging == member);
        self.apply(witnesses)?;
        self.members[member].save();
        self.end(member, Process::Stopped, witnesses).map(|()| true)
    }

    fn start(&mut self, member: usize, build: u8, witnesses: &Witnesses) -> Result<bool, Violation> {
        if self.members[member].is_up() || (self.left.is_rollout && build == OLD) || !spend(&mut self.left.starts) {
            return Ok(false);
        }
        self.members[member].start(build);
        if self.left.is_rollout {
            if self.members.iter().all(|member| member.build == NEW) {
                witnesses.add(ENDS_ROLLOUT);
            }
            self.check_rollout()?;
        }
        Ok(true)
    }

    fn take_without_applying(&mut self, step: Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        Ok(match step {
            Step::Write => self.write(),
            Step::Commit => self.commit(witnesses)?,
            Step::Elect { leader, kept } => self.elect(leader, kept, witnesses),
            Step::Plan { unheard } => self.plan(unheard, witnesses),
            Step::Fetch { to, from } => self.fetch(to, from, witnesses),
            Step::Crash(member) => {
                let is_possible = spend(&mut self.left.crashes) && self.begin_to_end(member);
                is_possible && self.end(member, Process::Crashed, witnesses).map(|()| true)?
            }
            Step::CrashAll => {
                let up = Vec::from_iter((0..self.members.len()).filter(|member| self.members[*member].is_up()));
                let is_possible = up.len() > 1 && !self.left.is_rollout && spend(&mut self.left.crashes);
                for member in up.into_iter().filter(|_| is_possible) {
                    self.end(member, Process::Crashed, witnesses)?;
                }
                is_possible
            }
            Step::BeginStop(member) => {
                let is_running = self.members[member].process == Process::Running;
                let is_possible = is_running && spend(&mut self.left.stops) && self.begin_to_end(member);
                self.members[member].process = Process::Stopping;
                is_possible
            }
            Step::FinishStop(member) => self.finish_stop(member, witnesses)?,
            Step::Start { member, build } => self.start(member, build, witnesses)?,
            Step::KeepReport(member) => {
                self.stale = Some((member, self.report(member)));
                spend(&mut self.left.delays)
            }
            Step::Lag(member) => {
                self.lagging = Some(member);
                spend(&mut self.left.delays)
            }
            Step::EndDelay => self.stale.take().is_some() || self.lagging.take().is_some(),
        })
    }
}

impl System for Builds {
    type Step = Step;

    fn steps(&self) -> Vec<Step> {
        let mut steps = vec![Step::Write, Step::Commit, Step::Plan { unheard: None }, Step::CrashAll, Step::EndDelay];
        for member in 0..self.members.len() {
            if !self.members[member].is_up() {
                steps.extend([OLD, NEW].map(|build| Step::Start { member, build }));
                continue;
            }
            steps.extend((self.log.commit..=self.log.last()).map(|kept| Step::Elect { leader: member, kept }));
            steps.extend((0..self.members.len()).map(|from| Step::Fetch { to: member, from }));
            steps.extend([Step::Crash(member), Step::BeginStop(member), Step::FinishStop(member)]);
            if !self.leads(member) {
                steps.extend([Step::Plan { unheard: Some(member) }, Step::KeepReport(member), Step::Lag(member)]);
            }
        }
        steps
    }

    fn take(&mut self, step: &Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        let is_possible = self.take_without_applying(*step, witnesses)?;
        if is_possible {
            self.apply(witnesses)?;
        }
        Ok(is_possible)
    }

    fn fingerprint(&self) -> u128 {
        search::fingerprint(self)
    }
}
