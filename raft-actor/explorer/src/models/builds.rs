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
use super::{System, require};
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
pub(crate) const SWITCHES_FIRST: &str = "the first switch is committed";
pub(crate) const FINDS_DIFFERENCE: &str = "a check finds that members with one build differ";
pub(crate) const SWITCHES_ON_ONE: &str = "a switch rests on the state of one member";
pub(crate) const SWITCHES_IN_PLACE: &str = "a switch rests on a state that no snapshot has";
pub(crate) const ENDS_ROLLOUT: &str = "the rollout replaces the last member";

/// The bounds of a search. A number says how often something may happen in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct BuildBounds {
    pub(crate) voters: usize,
    /// How many of the voters begin as standbys that have passed their trial.
    pub(crate) standbys: usize,
    /// Whether no build is in charge at first. The standbys then serve with the new build.
    pub(crate) begins_mixed: bool,
    /// Whether each state is a database, which no standby can give. It loses its last commits if all members crash at once.
    pub(crate) is_on_disk: bool,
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
        begins_mixed: false,
        is_on_disk: false,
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
    FirstSwitchBeforeCheck,
    SwitchAlwaysNeedsMajority,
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
    /// Whether a member has ended without the rules of a stop.
    has_crashed: bool,
    /// Whether a check has found one state on all members, and none has ended since.
    states_agree: bool,
    /// Whether the leader knew of no serving voter when it appended the last switch.
    may_rest_on_one: bool,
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
    /// All members compare their states.
    Check,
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
        let log = Log::new(bounds.begins_mixed);
        let mut members = vec![Member::new(log.committed_charge(), bounds.is_on_disk); bounds.voters];
        for member in members.iter_mut().rev().take(bounds.standbys) {
            member.start(NEW);
            member.load(member.snapshot, true);
        }
        Self {
            left: bounds,
            log,
            members,
            leader: Some(Leader { member: 0, has_committed: true, is_switching: false }),
            stale: None,
            lagging: None,
            replaced: None,
            has_crashed: false,
            states_agree: false,
            may_rest_on_one: false,
            is_recovering: false,
        }
    }

    fn breaks(&self, rule: BrokenRule) -> bool {
        self.left.broken_rule == Some(rule)
    }

    fn is_mixed(&self) -> bool {
        self.log.committed_charge().build.is_none()
    }

    fn has_one_build(&self) -> bool {
        self.members.iter().all(|member| member.is_up() && member.build == self.members[0].build)
    }

    fn has_one_state(&self) -> bool {
        self.members.iter().all(|one| self.members.iter().all(|other| one.state.agrees_with(&other.state)))
    }

    /// Only a check counts in which all members take part, with one build.
    fn check(&mut self, witnesses: &Witnesses) -> bool {
        let has_applied_all = self.members.iter().all(|member| member.state.applied == self.log.last());
        if !self.is_mixed() || !has_applied_all || !self.has_one_build() {
            return false;
        }
        self.states_agree = self.has_one_state();
        if !self.states_agree {
            witnesses.add(FINDS_DIFFERENCE);
        }
        self.states_agree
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
        let is_unused = count(Process::Stopping) + count(Process::Stopped) == 0 || self.is_mixed();
        if is_unused || self.breaks(BrokenRule::MembersStopAtOnce) {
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
            witnesses.add(match (before.build, charge.build) {
                (None, _) => SWITCHES_FIRST,
                (Some(NEW), Some(OLD)) => SWITCHES_BACK,
                (Some(_), _) => SWITCHES,
            });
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
            let has_build = !self.log.committed_charge().excludes(member.build);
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

    fn plan(&mut self, unheard: Option<usize>, witnesses: &Witnesses) -> Result<bool, Violation> {
        let Some(leader) = self.leader.filter(Leader::knows_charge).filter(|leader| unheard != Some(leader.member))
        else {
            return Ok(false);
        };
        let own = self.report(leader.member);
        let states_agree = self.states_agree || self.breaks(BrokenRule::FirstSwitchBeforeCheck);
        let switch = match self.view(unheard).plan(own, self.log.last(), states_agree) {
            ExploredPlan::Append(switch) => switch,
            ExploredPlan::Pause if self.breaks(BrokenRule::SwitchBeforeTransfer) => {
                ExploredEntry::Switch { to: if own.build == OLD { NEW } else { OLD }, replayed_by: None }
            }
            ExploredPlan::Wait | ExploredPlan::Pause => return Ok(false),
        };
        // With reports that stay stale or missing, a leader could repeat a switch for ever.
        let is_repeated = self.log.last() > 0 && self.log.entry(self.log.last()) == switch;
        if is_repeated || (self.log.switch_count() >= SWITCHES_MAX && !self.is_recovering) {
            return Ok(false);
        }
        if self.is_mixed() {
            let is_one = self.has_one_build() && self.has_one_state();
            require(is_one, "first_switch_agrees", "the first switch finds one build and one state on all members")?;
        } else if matches!(switch, ExploredEntry::Switch { replayed_by: None, .. }) {
            let owners = self.members.iter().filter(|member| self.log.is_complete(member.stored().applied));
            if 2 * owners.count() <= self.members.len() {
                if self.breaks(BrokenRule::SwitchAlwaysNeedsMajority) {
                    return Ok(false);
                }
                witnesses.add(SWITCHES_ON_ONE);
            }
            if !self.members.iter().any(|member| self.log.is_complete(member.snapshot.applied)) {
                witnesses.add(SWITCHES_IN_PLACE);
            }
        }
        if own.standby.is_some() {
            witnesses.add(STANDBY_SWITCHES);
        }
        if self.stale.is_some_and(|(member, report)| report.build != self.members[member].build) {
            witnesses.add(SWITCHES_ON_STALE_REPORT);
        }
        self.may_rest_on_one = self.view(unheard).serving_voter().is_none();
        self.log.append(switch);
        self.leader = Some(Leader { is_switching: true, ..leader });
        Ok(true)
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
        let has = match receiver.standby {
            Some(_) => self.report(to).last_kept(),
            None => receiver.state.applied,
        };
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
        self.has_crashed |= process == Process::Crashed || self.is_mixed();
        self.states_agree = false;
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
        self.members[member].store_at_stop();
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
            Step::Check => self.check(witnesses),
            Step::Elect { leader, kept } => self.elect(leader, kept, witnesses),
            Step::Plan { unheard } => self.plan(unheard, witnesses)?,
            Step::Fetch { to, from } => self.fetch(to, from, witnesses),
            Step::Crash(member) => {
                let is_possible = spend(&mut self.left.crashes) && self.begin_to_end(member);
                self.members[member].sync();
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
        steps.push(Step::Check);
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
