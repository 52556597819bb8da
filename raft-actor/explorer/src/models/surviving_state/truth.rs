//! What has really happened: the results that each state has, and those that clients were told.
//!
//! This is the second opinion. It knows no origin and no standing, and calls no production code.

use std::fmt;

/// Maximum number of commands in a run.
const COMMANDS_MAX: usize = 3;
/// The result of a handler that is not deterministic. Any other result is the number of the build that has computed it.
pub(super) const FLAWED: u8 = 3;

/// The results of the first commands of the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Results {
    /// Zero stands for a command that is not applied yet.
    values: [u8; COMMANDS_MAX],
}

impl Results {
    pub(super) fn count(self) -> usize {
        self.values.iter().take_while(|value| **value != 0).count()
    }

    fn push(&mut self, result: u8) {
        self.values[self.count()] = result;
    }

    fn begins_with(self, earlier: Self) -> bool {
        self.values.starts_with(&earlier.values[..earlier.count()])
    }

    pub(super) fn has_flaw(self) -> bool {
        self.values.contains(&FLAWED)
    }

    /// Returns a number that differs for all different results.
    pub(super) fn digest(self) -> u8 {
        self.values.iter().fold(0, |digest, value| digest * (FLAWED + 1) + value)
    }
}

impl fmt::Display for Results {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", &self.values[..self.count()])
    }
}

/// What has happened to a state. Unless a field says otherwise, it is set only for results that differ from those that clients were told.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Causes {
    /// After a restart, a member has computed these results from a command in its log whose leader it has never met. They may well
    /// be the right ones.
    pub(super) replay_of_missed_term: bool,
    /// A member has applied a command of a leader whose build it has failed to store.
    pub(super) forgotten_leader: bool,
    /// A new member has applied a command from before it joined.
    pub(super) replay_of_new_member: bool,
    /// A member has loaded these results with the snapshot of another one, and has ended while it could not write its record.
    pub(super) forgotten_copy: bool,
    /// A check has found these results on all members, so the right ones were lost at that time.
    pub(super) found_on_all: bool,
    /// A check has found these results on all members but a silent learner that has never been a voter.
    pub(super) found_without_learner: bool,
}

impl Causes {
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            replay_of_missed_term: self.replay_of_missed_term || other.replay_of_missed_term,
            forgotten_leader: self.forgotten_leader || other.forgotten_leader,
            replay_of_new_member: self.replay_of_new_member || other.replay_of_new_member,
            forgotten_copy: self.forgotten_copy || other.forgotten_copy,
            found_on_all: self.found_on_all || other.found_on_all,
            found_without_learner: self.found_without_learner || other.found_without_learner,
        }
    }
}

/// The state of a member, in its memory or on its disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) results: Results,
    pub(super) causes: Causes,
}

/// The leaders that a member has really met, in all its runs. Each set has a bit for each term.
#[derive(Debug, Clone, Copy, Default, Hash)]
pub(super) struct Meetings {
    met: u8,
    /// The leaders that it has met while it could not write its record.
    unstored: u8,
    /// Number of commands in the log when the member joined.
    joined_after: u8,
}

impl Meetings {
    pub(super) fn of_new_member(commands: usize) -> Self {
        Self { joined_after: commands as u8, ..Self::default() }
    }

    pub(super) fn has_joined_after(self, command: usize) -> bool {
        command < usize::from(self.joined_after)
    }

    pub(super) fn has_met(self, term: u8) -> bool {
        self.met & (1 << term) != 0
    }

    pub(super) fn in_terms(self, terms: u8) -> Self {
        Self { met: self.met & terms, unstored: self.unstored & terms, ..self }
    }

    pub(super) fn add(&mut self, term: u8, can_store: bool) {
        let is_new = !self.has_met(term);
        self.met |= 1 << term;
        if can_store {
            self.unstored &= !(1 << term);
        } else if is_new {
            self.unstored |= 1 << term;
        }
    }
}

/// The committed commands. The leader that has appended a command has also answered it.
#[derive(Debug, Clone, Copy, Default, Hash)]
pub(super) struct History {
    pub(super) told: Results,
    terms: [u8; COMMANDS_MAX],
}

impl History {
    pub(super) fn add(&mut self, term: u8, result: u8) {
        self.terms[self.told.count()] = term;
        self.told.push(result);
    }

    /// Returns the terms that have commands, a bit for each.
    pub(super) fn terms(&self) -> u8 {
        self.terms.iter().fold(0, |terms, term| terms | 1 << term)
    }

    pub(super) fn term_of(&self, command: usize) -> u8 {
        self.terms[command]
    }

    /// Returns whether the state has all results that clients were told.
    pub(super) fn is_kept_by(&self, state: State) -> bool {
        state.results == self.told
    }

    /// Returns whether the state has another result than a client was told. A state that only lags has none.
    pub(super) fn is_contradicted_by(&self, state: State) -> bool {
        !self.told.begins_with(state.results)
    }

    /// Returns whether another build than the one that has answered the command has computed this result.
    pub(super) fn is_by_another_rule(&self, command: usize, result: u8) -> bool {
        let told = self.told.values[command];
        result != told && result != FLAWED && told != FLAWED
    }

    /// Adds the result of the next command to the state of a member with these meetings.
    pub(super) fn apply(&self, state: &mut State, result: u8, meetings: Meetings) {
        let command = state.results.count();
        state.results.push(result);
        if !self.is_by_another_rule(command, result) {
            return;
        }
        let term = 1 << self.term_of(command);
        if meetings.has_joined_after(command) {
            state.causes.replay_of_new_member = true;
        } else if meetings.unstored & term != 0 {
            state.causes.forgotten_leader = true;
        }
    }
}
