//! A member: when it tells its origin of an event, and when it stores its record.
//!
//! This file copies the order in which `raft-actor/src/state_machine/parts/guard` calls the rules, and does not run that code.

use std::fmt;
use std::hash::Hash;

use raft_actor::internal::explore::explored_checks::{
    ExploredDigest, ExploredOrigin, ExploredReplay, ExploredStanding, ExploredVerdict,
};

use super::BrokenRule;
use super::truth::{Causes, History, Meetings, State};

/// The build in the record of a member that has never stored one.
const NO_BUILD: u8 = 0;

#[derive(Debug, Clone, Copy, Default, Hash)]
struct Record {
    build: u8,
    origin: ExploredOrigin,
    /// The last recorded state.
    state: Option<State>,
    /// Whether that state is also in the file of a clean stop.
    has_stop_state: bool,
    has_diverged: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Replay {
    /// The recorded state lies ahead.
    Comparing {
        is_rolled_back: bool,
        is_accepted: bool,
    },
    Refused,
    #[default]
    Over,
}

/// What a crash loses.
#[derive(Debug, Clone, Copy, Default, Hash)]
struct Memory {
    state: State,
    origin: ExploredOrigin,
    record: Record,
    replay: Replay,
    cannot_store: bool,
}

/// What a member has of the Raft log.
#[derive(Debug, Clone, Copy, Default, Hash)]
pub(super) struct LogEnd {
    pub(super) term: u8,
    pub(super) commands: u8,
    /// Whether it lacks a committed entry, so that it wins no election.
    pub(super) is_behind: bool,
    /// Whether it has missed a repair, whose entry only a snapshot can pass.
    pub(super) misses_repair: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Member {
    /// A connected member has all committed entries whenever there is a leader.
    pub(super) is_connected: bool,
    pub(super) build: u8,
    pub(super) log: LogEnd,
    pub(super) snapshot: State,
    file: Record,
    memory: Memory,
    // These three belong to the truth, and no rule reads them.
    meetings: Meetings,
    /// Whether it has loaded wrong results with the snapshot of another member.
    is_wrong_copy: bool,
    /// Whether it has ever applied a command by another rule than its leader, or one from before it joined, or a check has found it
    /// with the state of such a member.
    pub(super) has_reason_to_doubt: bool,
    broken_rule: Option<BrokenRule>,
}

/// A rollback has replaced the first of these states by the second.
pub(super) struct Rollback {
    pub(super) recorded: State,
    pub(super) replayed: State,
}

impl Member {
    /// Returns a member that has started with an empty disk.
    pub(super) fn new(build: u8, history: &History, broken_rule: Option<BrokenRule>) -> Self {
        let mut member = Self {
            is_connected: true,
            build,
            log: LogEnd::default(),
            snapshot: State::default(),
            file: Record::default(),
            memory: Memory::default(),
            meetings: Meetings::of_new_member(history.told.count()),
            is_wrong_copy: false,
            has_reason_to_doubt: false,
            broken_rule,
        };
        member.start(build, false);
        member
    }

    /// Returns a member that has started with `build`, in a cluster that has only ever run `first_build`.
    pub(super) fn founder(first_build: u8, build: u8, broken_rule: Option<BrokenRule>) -> Self {
        let mut member = Self::new(first_build, &History::default(), broken_rule);
        member.file.build = first_build;
        member.start(build, false);
        member
    }

    /// Returns all that decides how the member goes on. `has_flaws`: whether the scope has any. `terms`: those whose commands it may still apply, a bit for each.
    pub(super) fn key(&self, may_restart: bool, has_flaws: bool, terms: u8) -> impl Hash + use<> {
        let Self {
            is_connected,
            build,
            mut log,
            snapshot,
            mut file,
            mut memory,
            meetings,
            is_wrong_copy,
            has_reason_to_doubt,
            broken_rule: _,
        } = *self;
        // Only a start reads the file and the last term, and only a replay reads the recorded state.
        if !may_restart {
            file = Record::default();
            log.term = 0;
            memory.record.origin = ExploredOrigin::default();
            if memory.replay == Replay::Over {
                memory.record.state = None;
            }
        }
        (
            is_connected,
            build,
            log,
            snapshot,
            file,
            memory,
            meetings.in_terms(terms),
            is_wrong_copy,
            has_reason_to_doubt && has_flaws,
        )
    }

    fn breaks(&self, rule: BrokenRule) -> bool {
        self.broken_rule == Some(rule)
    }

    pub(super) fn state(&self) -> State {
        self.memory.state
    }

    pub(super) fn standing(&self) -> ExploredStanding {
        self.memory.origin.standing()
    }

    pub(super) fn is_halted(&self) -> bool {
        self.memory.replay == Replay::Refused
    }

    pub(super) fn serves(&self) -> bool {
        self.is_connected && !self.is_halted() && !self.memory.record.has_diverged
    }

    /// Notes in the truth that all members have this member's wrong results. `lacks_learner`: except for a learner that is silent.
    pub(super) fn on_loss_on_all(&mut self, lacks_learner: bool) {
        let found = Causes { found_on_all: !lacks_learner, found_without_learner: lacks_learner, ..Causes::default() };
        self.memory.state.causes = self.memory.state.causes.or(found);
        if self.snapshot.results == self.state().results {
            self.snapshot.causes = self.snapshot.causes.or(found);
        }
    }

    /// Ends the process. The next start loses its memory.
    pub(super) fn end(&mut self, is_crash: bool) {
        self.snapshot.causes.forgotten_copy |= self.is_wrong_copy && self.memory.cannot_store;
        if !is_crash {
            self.store_at_stop();
        }
    }

    /// Returns the build that a halted member needs for its replay, and the state that it would get.
    pub(super) fn refused_replay(&self) -> Option<(u8, State)> {
        let Record { build, state, .. } = self.memory.record;
        if self.is_halted() && build != self.build { Some((build, state?)) } else { None }
    }

    pub(super) fn digest(&self) -> ExploredDigest {
        if !self.is_connected {
            ExploredDigest::Pending
        } else if self.is_halted() {
            ExploredDigest::Missing
        } else {
            ExploredDigest::Ready { build: self.build, hash: self.state().results.digest(), standing: self.standing() }
        }
    }

    /// Starts a new process, which has only what the disk holds.
    pub(super) fn start(&mut self, build: u8, is_accepted: bool) {
        let mut record = self.file;
        record.state.take_if(|state| state.results.count() <= self.snapshot.results.count());
        let origin = if record.build == build {
            record.origin
        } else if record.build == NO_BUILD {
            ExploredOrigin::unrecorded()
        } else {
            record.origin.for_another_build(record.build, build)
        };
        let is_rolled_back = record.origin.is_rollback_to(build)
            || (self.breaks(BrokenRule::EveryOlderBuildRollsBack) && build < record.build);
        let mut replay = Replay::Comparing { is_rolled_back, is_accepted };
        if record.state.is_none() {
            replay = Replay::Over;
            record.build = build;
            record.has_stop_state = false;
        }
        let origin = origin.starting_in(self.log.term);
        self.memory = Memory { state: self.snapshot, origin, record, replay, cannot_store: false };
        self.build = build;
        self.is_connected = true;
    }

    fn store_at_stop(&mut self) {
        let Memory { state, origin, record, replay, .. } = self.memory;
        let has_new_commands = state.results.count() > self.snapshot.results.count();
        if replay == Replay::Over && has_new_commands && !record.has_diverged {
            self.memory.record.state = Some(state);
            self.memory.record.has_stop_state = true;
            self.store();
        } else if replay != Replay::Refused && self.owns_record() && origin.standing() != record.origin.standing() {
            self.store();
        }
    }

    /// From now on until the process ends, no change of the record reaches the disk.
    pub(super) fn fail_to_store(&mut self) {
        self.memory.cannot_store = true;
    }

    pub(super) fn cannot_store(&self) -> bool {
        self.memory.cannot_store
    }

    pub(super) fn take_snapshot(&mut self) {
        self.snapshot = self.state();
        if self.owns_record() && self.standing() != self.memory.record.origin.standing() {
            self.store();
        }
    }

    fn owns_record(&self) -> bool {
        self.memory.record.build == self.build
    }

    fn store(&mut self) {
        if self.owns_record() {
            self.memory.record.origin = self.memory.origin.for_record();
        }
        if !self.memory.cannot_store {
            self.file = self.memory.record;
        }
    }

    fn change_origin(&mut self, change: impl FnOnce(&mut ExploredOrigin)) {
        change(&mut self.memory.origin);
        if self.memory.origin.has_outdated(self.memory.record.origin) && self.owns_record() {
            self.store();
        }
    }

    /// The member meets the leader of this term. `leader`: the build of that leader, or `None` if the member itself leads.
    pub(super) fn meet(&mut self, term: u8, leader: Option<u8>) {
        self.meetings.add(term, !self.memory.cannot_store);
        let origin = &mut self.memory.origin;
        match leader {
            None if self.broken_rule == Some(BrokenRule::AnswersAreNotNoted) => origin.on_leader(term, None),
            None => origin.on_elected(term),
            Some(build) if build == self.build => origin.on_leader(term, None),
            Some(build) => origin.on_leader(term, Some(build)),
        }
        if origin.is_default() {
            return;
        }
        if self.owns_record() {
            return self.change_origin(|_| {});
        }
        if !self.memory.cannot_store && !self.breaks(BrokenRule::HaltedMemberForgetsLeaders) {
            let record = &mut self.memory.record;
            record.origin = record.origin.with_leaders_of(record.build, self.memory.origin, self.build);
            self.file.origin = record.origin;
        }
    }

    /// Gets the log up to `end`, and applies all commands that the state lacks. Returns what a rollback has done on the way.
    pub(super) fn catch_up(&mut self, history: &History, end: LogEnd) -> Option<Rollback> {
        let commands_before = usize::from(std::mem::replace(&mut self.log, end).commands);
        let rollback = self.compare_replay(history);
        while !self.is_halted() && self.state().results.count() < history.told.count() {
            let command = self.state().results.count();
            let has_missed_term =
                !self.meetings.has_met(history.term_of(command)) && !self.meetings.has_joined_after(command);
            self.memory.state.causes.replay_of_missed_term |= has_missed_term && command < commands_before;
            self.apply(history, self.build);
        }
        rollback
    }

    /// Applies the next command with this result.
    pub(super) fn apply(&mut self, history: &History, result: u8) {
        let command = self.state().results.count();
        if !self.breaks(BrokenRule::MajorityAlwaysWins) {
            self.change_origin(|origin| origin.on_command(history.term_of(command)));
        }
        if self.file.build == NO_BUILD {
            self.store();
        }
        self.has_reason_to_doubt |=
            history.is_by_another_rule(command, result) || self.meetings.has_joined_after(command);
        history.apply(&mut self.memory.state, result, self.meetings);
    }

    fn compare_replay(&mut self, history: &History) -> Option<Rollback> {
        let Replay::Comparing { is_rolled_back, is_accepted } = self.memory.replay else { return None };
        let Record { state, has_stop_state, .. } = self.memory.record;
        let recorded = state.expect("a replay is compared with a recorded state");
        while self.state().results.count() < recorded.results.count() {
            history.apply(&mut self.memory.state, self.build, self.meetings);
        }
        let mut rollback = None;
        if self.state().results == recorded.results {
            self.memory.state = recorded;
        } else {
            match ExploredReplay::after_difference(has_stop_state, is_rolled_back, is_accepted) {
                ExploredReplay::Refuses => {
                    self.memory.replay = Replay::Refused;
                    return None;
                }
                ExploredReplay::LoadsStopState => {
                    self.memory.state = recorded;
                    self.snapshot = recorded;
                }
                ExploredReplay::RollsBack => {
                    rollback = Some(Rollback { recorded, replayed: self.state() });
                    self.change_origin(ExploredOrigin::on_rolled_back);
                }
                ExploredReplay::Accepts => self.change_origin(ExploredOrigin::on_results_changed),
            }
            self.memory.record.state = None;
        }
        let has_changed = self.memory.record.state.is_none() || has_stop_state || !self.owns_record();
        self.memory.replay = Replay::Over;
        self.memory.record.build = self.build;
        self.memory.record.has_stop_state = false;
        if has_changed {
            self.store();
        }
        rollback
    }

    /// Loads the snapshot of another member.
    pub(super) fn load(&mut self, snapshot: State, history: &History) {
        self.is_wrong_copy = history.is_contradicted_by(snapshot);
        let Record { state, has_diverged, origin, .. } = self.memory.record;
        self.snapshot = snapshot;
        self.memory.state = snapshot;
        self.memory.replay = Replay::Over;
        self.memory.record = Record { build: self.build, origin, ..Record::default() };
        if self.breaks(BrokenRule::CopyCountsAsVote) {
            self.change_origin(ExploredOrigin::on_state_chosen);
        } else {
            self.change_origin(ExploredOrigin::on_state_replaced);
        }
        if state.is_some() || has_diverged {
            self.store();
        }
    }

    /// The operator has chosen this member as the source of a repair. Returns its snapshot.
    pub(super) fn give_state(&mut self) -> State {
        self.change_origin(ExploredOrigin::on_state_chosen);
        if std::mem::take(&mut self.memory.record.has_diverged) {
            self.store();
        }
        self.memory.state = State { results: self.state().results, ..State::default() };
        self.is_wrong_copy = false;
        self.snapshot = self.state();
        self.snapshot
    }

    pub(super) fn on_verdict(&mut self, verdict: ExploredVerdict) {
        match verdict {
            ExploredVerdict::Acknowledged if self.memory.record.has_diverged => {}
            ExploredVerdict::Acknowledged => self.record_state(),
            ExploredVerdict::Agreed(_) if self.breaks(BrokenRule::AnyMajorityConfirms) => {
                self.on_agreement(ExploredStanding::default());
            }
            ExploredVerdict::Agreed(shared) => self.on_agreement(shared),
            ExploredVerdict::Unanimous => {
                self.change_origin(ExploredOrigin::on_unanimity);
                self.on_agreement(ExploredStanding::default());
            }
            ExploredVerdict::Refuted => {
                self.change_origin(ExploredOrigin::refute);
                self.stop_serving();
            }
            ExploredVerdict::Outvoted => self.stop_serving(),
            ExploredVerdict::Disputed => self.change_origin(ExploredOrigin::on_dispute),
        }
    }

    fn on_agreement(&mut self, shared: ExploredStanding) {
        self.change_origin(|origin| origin.on_agreement(shared));
        if !self.standing().is_refuted() {
            self.record_state();
        }
    }

    fn record_state(&mut self) {
        self.memory.record.state = Some(self.state());
        self.memory.record.state.take_if(|state| state.results.count() <= self.snapshot.results.count());
        self.memory.record.has_diverged = false;
        self.store();
    }

    fn stop_serving(&mut self) {
        if !std::mem::replace(&mut self.memory.record.has_diverged, true) {
            self.store();
        }
    }
}

/// The member in a line of a story.
impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_connected {
            write!(f, "is absent, ")?;
        }
        write!(f, "runs build {}, ", self.build)?;
        if self.is_halted() {
            return write!(f, "has refused its replay");
        }
        write!(f, "has {}, {:?}", self.state().results, self.standing())?;
        if self.memory.record.has_diverged { write!(f, ", serves nothing") } else { Ok(()) }
    }
}
