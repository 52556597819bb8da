//! One voter: its snapshot, its database, its state, and how it follows the log. It copies what `state_machine/runner/duty.rs` does with the rules.

use raft_actor::internal::explore::explored_builds::{ExploredCharge, ExploredEntry, ExploredReport, ExploredStandby};

use super::log::Log;
use super::{BrokenRule, BuildBounds, NEW, OLD};
use crate::models::require;
use crate::search::{Violation, Witnesses};

/// The replicated state, in memory, in a database or in a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) applied: u8,
    charge: ExploredCharge,
    /// A bit for the index of each command whose result it has.
    commands: u32,
    /// Those of these bits whose commands the new build has run before the first switch.
    mixed_in: u32,
    /// Whether it holds a value that the new build cannot load.
    pub(super) has_old_variant: bool,
}

impl State {
    /// Returns whether both states have the same result for each command before the first switch that both have.
    pub(super) fn agrees_with(&self, other: &Self) -> bool {
        (self.mixed_in ^ other.mixed_in) & self.commands & other.commands == 0
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Process {
    Running,
    Stopping,
    Stopped,
    Crashed,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Member {
    pub(super) build: u8,
    pub(super) process: Process,
    pub(super) snapshot: State,
    /// What a database has made durable. `None` for a state in memory.
    database: Option<State>,
    pub(super) state: State,
    pub(super) standby: Option<ExploredStandby>,
    /// The build that has last been in charge on its disk.
    last_in_charge: u8,
}

impl Member {
    pub(super) fn new(charge: ExploredCharge, is_on_disk: bool) -> Self {
        let state = State { applied: 0, charge, commands: 0, mixed_in: 0, has_old_variant: false };
        let database = is_on_disk.then_some(state);
        Self {
            build: OLD,
            process: Process::Running,
            snapshot: state,
            database,
            state,
            standby: None,
            last_in_charge: OLD,
        }
    }

    /// Returns the state with which it would start.
    pub(super) fn stored(&self) -> State {
        self.database.unwrap_or(self.snapshot)
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.process, Process::Running | Process::Stopping)
    }

    pub(super) fn report(&self, accepts_replay: bool) -> ExploredReport {
        ExploredReport {
            build: self.build,
            is_stopping: self.process == Process::Stopping,
            accepts_replay,
            is_on_disk: self.database.is_some(),
            snapshot: self.snapshot.applied,
            reached: self.state.applied,
            standby: self.standby,
        }
    }

    /// Only the disk remains.
    pub(super) fn end(&mut self, process: Process) {
        *self = Self { process, build: OLD, state: self.stored(), standby: None, ..*self };
    }

    pub(super) fn start(&mut self, build: u8) {
        *self = Self { process: Process::Running, build, standby: None, ..*self };
        self.open(self.stored(), false);
    }

    /// Takes a snapshot. A standby never does.
    pub(super) fn save(&mut self) {
        if self.standby.is_none() {
            self.snapshot = self.state;
            self.sync();
        }
    }

    /// Makes a database durable. A standby writes nothing to it.
    pub(super) fn sync(&mut self) {
        if self.standby.is_none() && self.database.is_some() {
            self.database = Some(self.state);
        }
    }

    /// Stores the state for the next build. A database takes no snapshot for that.
    pub(super) fn store_at_stop(&mut self) {
        if self.database.is_some() {
            self.sync();
        } else if self.state.charge.build.is_some() {
            self.save();
        }
    }

    /// Stores a snapshot, and loads it. `is_trial`: whether a leader that serves has just taken it.
    pub(super) fn load(&mut self, snapshot: State, is_trial: bool) {
        self.snapshot = snapshot;
        self.database = self.database.and(Some(snapshot));
        self.open(snapshot, is_trial);
    }

    fn open(&mut self, stored: State, is_trial: bool) {
        let is_timed = is_trial || self.standby.is_some_and(|standby| standby.is_timed);
        let is_loaded = !(stored.has_old_variant && self.build == NEW);
        self.state = if is_loaded { stored } else { State { commands: 0, ..stored } };
        if stored.charge.excludes(self.build) {
            let is_left_behind = self.last_in_charge == self.build;
            self.standby = Some(ExploredStandby { is_loaded, is_blocked: !is_loaded, is_timed, is_left_behind });
        } else {
            self.take_charge();
        }
    }

    fn take_charge(&mut self) {
        self.standby = None;
        self.last_in_charge = self.build;
    }

    /// Applies the committed entries as far as the rules allow. `me`: this member's number.
    pub(super) fn apply(
        &mut self,
        me: usize,
        log: &mut Log,
        bounds: &BuildBounds,
        witnesses: &Witnesses,
    ) -> Result<(), Violation> {
        while self.state.applied < log.commit && !self.standby.is_some_and(|standby| standby.is_blocked) {
            let entry = log.entry(self.state.applied + 1);
            let passes_anyway = bounds.broken_rule == Some(BrokenRule::AnyBuildRunsCommands);
            let skips = bounds.broken_rule == Some(BrokenRule::StandbySkipsCommands);
            if self.state.charge.may_pass(self.build, entry) || (passes_anyway && entry == ExploredEntry::Command) {
                log.record_run(self.state.applied + 1, self.build)?;
                self.pass(log);
            } else if skips && entry == ExploredEntry::Command {
                self.state.applied += 1;
            } else {
                self.sync();
                let given_up =
                    ExploredStandby { is_loaded: true, is_blocked: true, is_timed: false, is_left_behind: true };
                self.standby = Some(ExploredStandby { is_blocked: true, ..self.standby.unwrap_or(given_up) });
            }
        }
        let own_replay = ExploredEntry::Switch { to: self.build, replayed_by: Some(me as u8) };
        let replay = (self.state.applied + 1..=log.commit).find(|index| log.entry(*index) == own_replay);
        if let Some(switch) = replay.filter(|_| self.standby.is_some_and(|standby| standby.is_loaded)) {
            require(
                bounds.accepts_replay,
                "one_build",
                "only the operator lets a build replay the commands of another",
            )?;
            witnesses.add(super::REPLAYS);
            (self.state.applied..switch).for_each(|_| self.pass(log));
            return self.apply(me, log, bounds, witnesses);
        }
        let is_complete = self.standby.is_some() || self.state.commands == log.commands_through(self.state.applied);
        require(is_complete, "complete_state", "a member serves only a state with the results of all earlier commands")
    }

    fn pass(&mut self, log: &Log) {
        self.state.applied += 1;
        let index = self.state.applied;
        match log.entry(index) {
            ExploredEntry::Neutral => {}
            ExploredEntry::Command => {
                self.state.commands |= 1 << index;
                if self.state.charge.build.is_none() && self.build == NEW {
                    self.state.mixed_in |= 1 << index;
                }
                self.state.has_old_variant |= self.build == OLD && log.stores_old_variant == Some(index);
            }
            ExploredEntry::Switch { to, .. } => {
                self.state.charge = ExploredCharge { build: Some(to), since: index };
                self.take_charge();
            }
        }
    }
}
