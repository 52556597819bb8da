//! The rule that picks the surviving state, under upgrades, rollbacks, crashes, missed terms, snapshots and repairs.
//!
//! Three members run the production `Origin`, and the production check judges their digests. Two builds give
//! different results for each command. Cores and clocks are left out: a connected member applies each entry at once.
//!
//! | file | has |
//! |---|---|
//! | `truth` | the results that each state has and that clients were told, without any production code |
//! | `member` | when a member tells its origin of an event, and when it stores its record |
//! | `operator` | the production check, and how an operator reads its advice |
//! | `property` | the comparison of the rule's decisions with the truth |
//! | `exceptions` | the losses that the rule is known not to prevent |
//! | `stories` | a run of each exception, and the wrong variants of the rule |

pub(crate) mod exceptions;
mod member;
mod operator;
pub(crate) mod property;
#[cfg(test)]
mod stories;
mod truth;

use raft_actor::internal::explore::explored_checks::{ExploredDigest, ExploredPlace, ExploredVerdict};

use self::exceptions::{FlawedAnswer, Harm};
use self::member::{LogEnd, Member};
use self::property::Notes;
use self::truth::{FLAWED, History};
use super::System;
use crate::search::{self, Replay, Violation, Witnesses};

const MEMBERS: usize = 3;
const OLD: u8 = 1;
const NEW: u8 = 2;

pub(crate) const COPIES_WRONG_STATE: &str = "a snapshot passes a wrong state on";
pub(crate) const REPAIRS: &str = "a repair replaces a state";
pub(crate) const CONFIRMS_WITHOUT_LEARNER: &str = "the voters confirm their state without a learner";

/// How often each event may happen in a run. Checks have no limit.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct SurvivalBounds {
    /// Number of followers that run the new build at the beginning. The first leader has the old one.
    pub(crate) upgraded: u8,
    /// Whether a member may start with the new build.
    pub(crate) has_new_build: bool,
    /// Whether member 1 is a learner from the beginning. The other members begin as voters.
    pub(crate) has_learner: bool,
    /// A voter becomes a learner.
    pub(crate) demotions: u8,
    pub(crate) writes: u8,
    pub(crate) elections: u8,
    /// A member crashes or stops, and starts with either build.
    pub(crate) restarts: u8,
    /// A member is cut off, until it reconnects or restarts. To the others, that is the same as if it were down.
    pub(crate) absences: u8,
    /// One member computes a result that no build gives again.
    pub(crate) flaws: u8,
    pub(crate) snapshots: u8,
    /// A member with an empty disk replaces another.
    pub(crate) new_members: u8,
    pub(crate) repairs: u8,
    /// A member starts with `accept_replay`.
    pub(crate) accepted_replays: u8,
    /// A member cannot write its record until it stops.
    pub(crate) failing_records: u8,
    pub(crate) broken_rule: Option<BrokenRule>,
}

impl SurvivalBounds {
    pub(crate) const NONE: Self = Self {
        upgraded: 0,
        has_new_build: true,
        has_learner: false,
        demotions: 0,
        writes: 0,
        elections: 0,
        restarts: 0,
        absences: 0,
        flaws: 0,
        snapshots: 0,
        new_members: 0,
        repairs: 0,
        accepted_replays: 0,
        failing_records: 0,
        broken_rule: None,
    };
}

/// A wrong variant of the rule, which the search has to refute. The model withholds or changes what it tells the production code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[cfg_attr(not(test), allow(dead_code, reason = "only the tests break rules"))]
pub(crate) enum BrokenRule {
    /// No member notes which build has answered a command.
    MajorityAlwaysWins,
    /// Members that agree with most voters count as confirmed, although none of them was.
    AnyMajorityConfirms,
    /// A leader does not note that it has answered a command.
    AnswersAreNotNoted,
    /// A member stores the builds of its leaders only after it has passed its replay.
    HaltedMemberForgetsLeaders,
    /// A state from a snapshot counts like one that the member has computed.
    CopyCountsAsVote,
    /// A return to the old build always keeps the replay, even if the new build has answered commands.
    EveryOlderBuildRollsBack,
    /// The voters confirm their state without any learner, even if it has been a voter.
    NoLearnerHasAnswered,
}

/// The numbers are positions of members, from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// The leader answers a command. One member may compute a flawed result.
    Write {
        flawed: Option<usize>,
    },
    /// One connected member may give no digest in time.
    Check {
        late: Option<usize>,
    },
    Elect(usize),
    Demote(usize),
    Restart {
        member: usize,
        is_crash: bool,
        build: u8,
        accepts_replay: bool,
    },
    CutOff(usize),
    Reconnect(usize),
    Snapshot(usize),
    Replace {
        member: usize,
        build: u8,
        gets_snapshot: bool,
    },
    /// The operator chooses a state, whatever the advice. Its results count as the right ones from then on.
    Repair(usize),
    RecordFails(usize),
}

#[derive(Clone)]
pub(crate) struct SurvivingState {
    members: [Member; MEMBERS],
    places: [ExploredPlace; MEMBERS],
    leader: Option<usize>,
    term: u8,
    history: History,
    /// The member that has told a client a flawed result, until that answer is [forgotten](FlawedAnswer::Forgotten).
    flawed_answerer: Option<usize>,
    has_flaws: bool,
    left: SurvivalBounds,
}

/// Uses up one event, and returns whether one was left.
fn spend(left: &mut u8) -> bool {
    let Some(rest) = left.checked_sub(1) else { return false };
    *left = rest;
    true
}

impl SurvivingState {
    pub(crate) fn new(bounds: SurvivalBounds) -> Self {
        let members = std::array::from_fn(|position| {
            let is_upgraded = position + usize::from(bounds.upgraded) >= MEMBERS;
            Member::founder(OLD, if is_upgraded { NEW } else { OLD }, bounds.broken_rule)
        });
        let mut places = [ExploredPlace::Voter; MEMBERS];
        if bounds.has_learner {
            places[1] = ExploredPlace::Learner;
        }
        let history = History::default();
        let mut system = Self {
            members,
            places,
            leader: None,
            term: 0,
            history,
            flawed_answerer: None,
            has_flaws: bounds.flaws > 0,
            left: bounds,
        };
        system.elect(0, &mut Notes::new(&Witnesses::default()));
        system
    }

    fn is_voter(&self, position: usize) -> bool {
        self.places[position] == ExploredPlace::Voter
    }

    fn voters(&self) -> impl Iterator<Item = usize> {
        (0..MEMBERS).filter(|position| self.is_voter(*position))
    }

    fn has_quorum(&self) -> bool {
        2 * self.voters().filter(|voter| self.members[*voter].is_connected).count() > self.voters().count()
    }

    fn log_end(&self) -> LogEnd {
        LogEnd { term: self.term, commands: self.history.told.count() as u8, ..LogEnd::default() }
    }

    /// The connected members commit an entry, which the others miss.
    fn commit(&mut self) {
        let end = self.log_end();
        for member in &mut self.members {
            if member.is_connected {
                member.log = end;
            } else {
                member.log.is_behind = true;
            }
        }
    }

    fn elect(&mut self, leader: usize, notes: &mut Notes<'_>) {
        self.term += 1;
        self.leader = Some(leader);
        for member in 0..MEMBERS {
            if self.members[member].is_connected {
                self.follow(member, notes);
            }
        }
        self.commit();
    }

    /// A connected member meets the leader, if there is one, and catches up.
    fn follow(&mut self, position: usize, notes: &mut Notes<'_>) {
        let Some(leader) = self.leader else { return };
        let Member { build, snapshot, .. } = self.members[leader];
        let end = self.log_end();
        let member = &mut self.members[position];
        member.meet(self.term, (position != leader).then_some(build));
        if member.log.misses_repair || usize::from(member.log.commands) < snapshot.results.count() {
            member.load(snapshot, &self.history);
            if self.history.is_contradicted_by(snapshot) {
                notes.witnesses.add(COPIES_WRONG_STATE);
            }
        }
        if let Some(rollback) = member.catch_up(&self.history, end) {
            self.judge_rollback(rollback, notes);
        }
    }

    fn flawed_answer(&self) -> FlawedAnswer {
        if !self.history.told.has_flaw() {
            FlawedAnswer::None
        } else if self.flawed_answerer.is_some() {
            FlawedAnswer::Given
        } else {
            FlawedAnswer::Forgotten
        }
    }

    fn on_record_lost(&mut self, member: usize) {
        self.flawed_answerer.take_if(|answerer| *answerer == member);
    }

    fn write(&mut self, leader: usize, flawed: Option<usize>) {
        let result_of = |position, member: &Member| if flawed == Some(position) { FLAWED } else { member.build };
        self.history.add(self.term, result_of(leader, &self.members[leader]));
        if flawed == Some(leader) {
            self.flawed_answerer = flawed;
        }
        self.commit();
        for (position, member) in self.members.iter_mut().enumerate() {
            if member.is_connected && !member.is_halted() {
                member.apply(&self.history, result_of(position, member));
            }
        }
    }

    fn check(&mut self, late: Option<usize>, notes: &mut Notes<'_>) {
        let mut digests = self.members.each_ref().map(Member::digest);
        if let Some(late) = late {
            digests[late] = ExploredDigest::Pending;
        }
        let mut places = self.places;
        if self.left.broken_rule == Some(BrokenRule::NoLearnerHasAnswered) {
            places = places.map(|place| if place == ExploredPlace::Voter { place } else { ExploredPlace::Learner });
        }
        let outcome = operator::check(digests, places);
        if digests.contains(&ExploredDigest::Pending) && outcome.verdicts.contains(&Some(ExploredVerdict::Unanimous)) {
            notes.witnesses.add(CONFIRMS_WITHOUT_LEARNER);
        }
        self.note_comparison(digests);
        self.judge_check(outcome, notes);
        self.commit();
        for (member, verdict) in self.members.iter_mut().zip(outcome.verdicts) {
            if let Some(verdict) = verdict {
                member.on_verdict(verdict);
            }
        }
    }

    /// Notes in the truth which members a check has compared.
    fn note_comparison(&mut self, digests: [ExploredDigest; MEMBERS]) {
        let has_digest = digests.map(|digest| matches!(digest, ExploredDigest::Ready { .. }));
        let is_partial = has_digest.contains(&false);
        let is_silent_learner =
            |at: &usize| self.places[*at] == ExploredPlace::Learner && digests[*at] == ExploredDigest::Pending;
        let needed = Vec::from_iter((0..MEMBERS).filter(|at| !is_silent_learner(at)));
        let first = self.members[needed[0]].state();
        let are_alike = needed.iter().all(|at| has_digest[*at] && self.members[*at].state().results == first.results);
        if are_alike && self.history.is_contradicted_by(first) {
            needed.iter().for_each(|at| self.members[*at].on_loss_on_all(is_partial));
        }
        let is_doubtful = |at: &usize| has_digest[*at] && self.members[*at].has_reason_to_doubt;
        let doubted = Vec::from_iter((0..MEMBERS).filter(is_doubtful).map(|at| self.members[at].state().results));
        for (member, has_digest) in self.members.iter_mut().zip(has_digest) {
            if has_digest {
                member.has_reason_to_doubt |= doubted.contains(&member.state().results);
            }
        }
    }

    fn repair(&mut self, source: usize, notes: &mut Notes<'_>) {
        if self.members.iter().any(|member| member.state().results != self.members[source].state().results) {
            notes.witnesses.add(REPAIRS);
        }
        let snapshot = self.members[source].give_state();
        self.history.told = snapshot.results;
        self.commit();
        for (position, member) in self.members.iter_mut().enumerate() {
            if !member.is_connected {
                member.log.misses_repair = true;
            } else if position != source {
                member.load(snapshot, &self.history);
            }
        }
    }

    /// Takes a step that [`steps`](System::steps) has offered.
    fn carry_out(&mut self, step: Step, notes: &mut Notes<'_>) {
        match step {
            Step::Write { flawed } => self.write(self.leader.expect("a write has a leader"), flawed),
            Step::Check { late } => self.check(late, notes),
            Step::Elect(member) => self.elect(member, notes),
            Step::Demote(member) => {
                self.places[member] = ExploredPlace::FormerVoter;
                self.commit();
                self.leader.take_if(|leader| *leader == member);
            }
            Step::Restart { member, is_crash, build, accepts_replay } => {
                self.members[member].end(is_crash);
                if self.members[member].cannot_store() {
                    self.on_record_lost(member);
                }
                self.leader.take_if(|leader| *leader == member);
                self.members[member].start(build, accepts_replay);
                self.follow(member, notes);
            }
            Step::CutOff(member) => self.members[member].is_connected = false,
            Step::Reconnect(member) => {
                self.members[member].is_connected = true;
                self.follow(member, notes);
            }
            Step::Snapshot(member) => self.members[member].take_snapshot(),
            Step::Replace { member, build, gets_snapshot } => {
                let leader = &mut self.members[self.leader.expect("a change of members has a leader")];
                if gets_snapshot {
                    leader.take_snapshot();
                }
                self.members[member] = Member::new(build, &self.history, self.left.broken_rule);
                self.on_record_lost(member);
                self.follow(member, notes);
            }
            Step::Repair(source) => self.repair(source, notes),
            Step::RecordFails(member) => self.members[member].fail_to_store(),
        }
        self.leader.take_if(|leader| !self.members[*leader].serves());
        self.judge_halted_members(notes);
    }

    /// Returns the bounds that are left after the step, or `None` if they do not allow it.
    fn left_after(&self, step: Step) -> Option<SurvivalBounds> {
        let mut left = self.left;
        let is_allowed = match step {
            Step::Write { flawed } => spend(&mut left.writes) && (flawed.is_none() || spend(&mut left.flaws)),
            Step::Elect(_) => spend(&mut left.elections),
            Step::Demote(_) => spend(&mut left.demotions),
            Step::Restart { accepts_replay, .. } => {
                spend(&mut left.restarts) && (!accepts_replay || spend(&mut left.accepted_replays))
            }
            Step::CutOff(_) => spend(&mut left.absences),
            Step::Snapshot(_) => spend(&mut left.snapshots),
            Step::Replace { .. } => spend(&mut left.new_members),
            Step::Repair(_) => spend(&mut left.repairs),
            Step::RecordFails(_) => spend(&mut left.failing_records),
            Step::Check { .. } | Step::Reconnect(_) => true,
        };
        is_allowed.then_some(left)
    }

    fn builds(&self) -> &'static [u8] {
        if self.left.has_new_build { &[OLD, NEW] } else { &[OLD] }
    }

    /// Adds the steps that need no leader.
    fn add_steps_of(&self, position: usize, steps: &mut Vec<Step>) {
        let member = &self.members[position];
        for &build in self.builds() {
            for (is_crash, accepts_replay) in [(false, false), (true, false), (false, true), (true, true)] {
                steps.push(Step::Restart { member: position, is_crash, build, accepts_replay });
            }
        }
        steps.push(Step::RecordFails(position));
        steps.push(if member.is_connected { Step::CutOff(position) } else { Step::Reconnect(position) });
        if !member.serves() {
            return;
        }
        if self.is_voter(position) && self.has_quorum() && !member.log.is_behind {
            steps.push(Step::Elect(position));
        }
        if member.state().results != member.snapshot.results {
            steps.push(Step::Snapshot(position));
        }
    }

    /// Adds the steps of a leader that can commit.
    fn add_steps_with_leader(&self, leader: usize, steps: &mut Vec<Step>) {
        steps.extend([Step::Write { flawed: None }, Step::Check { late: None }]);
        for member in 0..MEMBERS {
            if self.members[member].is_connected && !self.members[member].is_halted() {
                let its = Some(member);
                steps.extend([Step::Write { flawed: its }, Step::Check { late: its }]);
                if self.is_voter(member) {
                    steps.push(Step::Repair(member));
                }
            }
            let are_others_connected = self.voters().all(|voter| voter == member || self.members[voter].is_connected);
            if self.is_voter(member) && are_others_connected {
                steps.push(Step::Demote(member));
            }
            if member != leader {
                for &build in self.builds() {
                    steps.extend([true, false].map(|gets_snapshot| Step::Replace { member, build, gets_snapshot }));
                }
            }
        }
    }
}

impl System for SurvivingState {
    type Step = Step;

    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::with_capacity(48);
        if let Some(leader) = self.leader
            && self.has_quorum()
        {
            self.add_steps_with_leader(leader, &mut steps);
        }
        for member in 0..MEMBERS {
            self.add_steps_of(member, &mut steps);
        }
        steps.retain(|step| self.left_after(*step).is_some());
        steps
    }

    fn take(&mut self, step: &Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        let Some(left) = self.left_after(*step) else { return Ok(false) };
        self.left = left;
        let mut notes = Notes::new(witnesses);
        self.carry_out(*step, &mut notes);
        for loss in &notes.losses {
            witnesses.count_exception(loss.exception().ok_or_else(|| loss.violation())?);
        }
        // A known loss ends the run, so that the exceptions need not cover what follows from it.
        let has_lost_results = notes.losses.iter().any(|loss| loss.harm != Harm::StopsKeeper);
        // Without a leader, no member applies an entry or checks a state.
        let may_have_leader = self.leader.is_some() || self.left.elections > 0;
        Ok(may_have_leader && !has_lost_results)
    }

    /// States that differ only in the order of their members count as one.
    fn fingerprint(&self) -> u128 {
        let terms = self.history.terms() | 1 << self.term;
        let mut members: [u128; MEMBERS] = std::array::from_fn(|position| {
            let key = self.members[position].key(self.left.restarts > 0, self.has_flaws, terms);
            let roles = (self.places[position], self.leader == Some(position), self.flawed_answerer == Some(position));
            search::fingerprint(&(key, roles))
        });
        members.sort_unstable();
        search::fingerprint(&(members, self.term, self.history, self.left))
    }

    fn replay(mut self, steps: &[Step]) -> Replay {
        let mut replay = Replay::default();
        for step in steps {
            replay.violation = self.take(step, &Witnesses::default()).err();
            replay.story.push(format!("{step:?}"));
            replay.story.push(format!("    clients were told {}", self.history.told));
            for (position, member) in self.members.iter().enumerate() {
                let role = if self.leader == Some(position) { "leads, " } else { "" };
                replay.story.push(format!("    {position} is a {:?}, {role}{member}", self.places[position]));
            }
        }
        replay
    }
}
