//! The cases that are measured: each line of Figure 16, with several variants of the election rules.

use std::fmt;

use raft_actor_core::{ELECTION_PRIORITY_MAX, Settings};

/// One of the two graphs in Figure 16 of the paper.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Figure16Graph {
    /// The upper graph. Its lines differ in the width of the range of election timeouts.
    Randomness,
    /// The lower graph. Its lines differ in the length of the election timeouts.
    Timeouts,
}

impl Figure16Graph {
    /// Both graphs of Figure 16 of the paper.
    pub const ALL: [Self; 2] = [Self::Randomness, Self::Timeouts];

    /// Returns the ranges of election timeouts in milliseconds, as in the figure.
    pub const fn timeouts_ms(self) -> &'static [(u64, u64)] {
        match self {
            Self::Randomness => &[(150, 150), (150, 151), (150, 155), (150, 175), (150, 200), (150, 300)],
            Self::Timeouts => &[(12, 24), (25, 50), (50, 100), (100, 200), (150, 300)],
        }
    }
}

/// The rules by which the other servers elect a leader after the old one has crashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElectionRules {
    /// The rules of the paper, without pre-vote.
    Paper,
    /// The rules of the core, with pre-vote.
    PreVote,
    /// The rules of the core. One of the servers has a higher election priority than the others.
    Priority,
    /// The rules of the core. The servers are notified of the leader's crash.
    HungUp,
}

impl ElectionRules {
    /// All variants of the election rules.
    pub const ALL: [Self; 4] = [Self::Paper, Self::PreVote, Self::Priority, Self::HungUp];

    /// Returns the name of this variant of the election rules.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Paper => "paper",
            Self::PreVote => "pre-vote",
            Self::Priority => "priority",
            Self::HungUp => "hung-up",
        }
    }

    /// Returns whether candidates begin with a pre-vote.
    pub const fn pre_votes(self) -> bool {
        match self {
            Self::Paper => false,
            Self::PreVote | Self::Priority | Self::HungUp => true,
        }
    }

    /// Returns whether the servers are notified of the leader's crash.
    pub const fn notifies_of_crash(self) -> bool {
        match self {
            Self::Paper | Self::PreVote | Self::Priority => false,
            Self::HungUp => true,
        }
    }

    /// Returns the election priority of a server. `is_preferred` marks the server with the higher one.
    const fn priority(self, is_preferred: bool) -> u8 {
        match self {
            Self::Priority if !is_preferred => ELECTION_PRIORITY_MAX - 1,
            Self::Paper | Self::PreVote | Self::Priority | Self::HungUp => ELECTION_PRIORITY_MAX,
        }
    }
}

/// One curve of a graph in Figure 16 of the paper: a range of election timeouts, and the election rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Experiment {
    /// The range of election timeouts in milliseconds.
    pub timeouts_ms: (u64, u64),
    /// The rules of the election.
    pub variant: ElectionRules,
}

impl Experiment {
    /// Returns the settings of a server. The leader sends two heartbeats in a minimum election timeout (§9.3).
    pub fn settings(&self, is_preferred: bool) -> Settings {
        let (min, max) = self.timeouts_ms;
        Settings {
            election_timeout_ms_min: min,
            election_timeout_ms_max: max,
            heartbeat_ms: min / 2,
            election_priority: self.variant.priority(is_preferred),
            ..Settings::default()
        }
    }
}

impl fmt::Display for Experiment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (min, max) = self.timeouts_ms;
        write!(f, "{min}-{max} ms")
    }
}
