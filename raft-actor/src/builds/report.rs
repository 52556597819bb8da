//! What the members tell each other about their builds. It travels in the carrier, so its names never change.
//!
//! A report has all that its sender knows, and is repeated while it matters. So a lost or late one only delays a step.

use std::time::Duration;

use raft_actor_core::{LogIndex, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::charge::{BuildId, Charge};
use super::unverified::Unverified;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) build: BuildId,
    /// Whether its program asks for one build at a time.
    pub(crate) is_wanted: bool,
    /// Whether the operator keeps the group from switching.
    pub(crate) holds_switch: bool,
    /// The longest pause that it accepts for a switch to its build.
    pub(crate) pause_ms_max: u32,
    pub(crate) is_stopping: bool,
    /// Whether it needs a leader before it can become one, because its disk is new or damaged.
    pub(crate) needs_leader: bool,
    /// The latest switch that it knows to be committed.
    pub(crate) charge: Charge,
    /// The end of the snapshot that it can give to others.
    pub(crate) snapshot: LogIndex,
    /// About how long it takes to write a snapshot. Zero if it does not know.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub(crate) save_time: Duration,
    /// The later snapshots that it can give, which their writers could not read back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unverified: Vec<Unverified>,
    pub(crate) duty: Duty,
    /// `None` unless it leads.
    pub(crate) leader: Option<LeaderReport>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Duty {
    /// It applies the log, and takes commands if it leads.
    #[default]
    Serves,
    /// It applies the log, but takes no commands, because it only runs to give its state to the next build.
    HandsOver {
        has_stored_all: bool,
    },
    /// It has halted or diverged.
    Unable,
    Standby(StandbyReport),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StandbyReport {
    /// The last entry of its loaded state. Zero while the result of its migration is [unconfirmed](super::migration).
    pub(crate) reached: LogIndex,
    /// The entry that its next snapshot has to cover, or zero if it needs none.
    pub(crate) wants: LogIndex,
    pub(crate) trial: Trial,
    /// Whether it has been in charge with its present build.
    pub(crate) is_left_behind: bool,
    /// Whether the operator lets it run the commands of the build in charge.
    pub(crate) accepts_replay: bool,
    /// Whether it can use an unverified snapshot. Releases up to 0.1.5 cannot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) loads_unverified: bool,
    /// `None` unless it has migrated its state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) migration: Option<MigrationReport>,
    /// The value that its option `accept_replay` needs, apart from the name of a replay: the present one, and the name of its loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accept_value: Option<String>,
    /// The names of some fields, if its trial has failed because it would drop their values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) dropped: Option<String>,
    /// Whether its trial has failed because it would drop or change values, which that value accepts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_acceptance: bool,
    /// Whether its state is a database. That may be later than its snapshot, and the standby can give it to no other member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_on_disk: bool,
}

/// The result of a standby's migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MigrationReport {
    /// The first and the last entry after which the group had the state that the standby has migrated.
    pub(crate) from: LogIndex,
    pub(crate) through: LogIndex,
    pub(crate) digest: u64,
}

/// Whether a standby's build can take the state over. The texts are for the operator.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Trial {
    /// It has no state at all.
    #[default]
    NotBegun,
    /// It has loaded a state, but has yet to measure how long a fresh one takes.
    Untimed,
    Passed,
    TooSlow(String),
    Failed(String),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaderReport {
    pub(crate) term: Term,
    /// The end of its log, while it holds the commands for a switch.
    pub(crate) paused_at: Option<LogIndex>,
    /// The stopping members that it no longer needs.
    pub(crate) may_stop: Vec<NodeId>,
    /// What the next switch waits for.
    pub(crate) waits_for: Option<String>,
    /// Whether that text names an option that the operator can set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) asks_for_option: bool,
}

impl StandbyReport {
    /// Returns whether its build is new, and has failed its trial for another reason than time.
    pub(crate) fn cannot_take_state(&self) -> bool {
        matches!(self.trial, Trial::Failed(_)) && !self.is_left_behind
    }

    /// Returns whether its trial has failed, and an option would let it pass.
    pub(crate) fn asks_for_option(&self) -> bool {
        self.awaits_acceptance || matches!(self.trial, Trial::TooSlow(_))
    }
}

impl Report {
    pub(crate) fn standby(&self) -> Option<&StandbyReport> {
        match &self.duty {
            Duty::Standby(standby) => Some(standby),
            Duty::Serves | Duty::HandsOver { .. } | Duty::Unable => None,
        }
    }

    /// Returns the last entry whose state a standby would have after a restart.
    pub(crate) fn last_kept(&self) -> LogIndex {
        match self.standby() {
            Some(standby) if standby.is_on_disk => standby.reached.max(self.snapshot),
            Some(_) | None => self.snapshot,
        }
    }

    /// Returns the end of its sender's log, if the sender leads and holds the commands for a switch.
    pub(crate) fn paused_at(&self) -> Option<LogIndex> {
        self.leader.as_ref()?.paused_at
    }

    /// Returns whether its sender can lead under this charge. The sender itself may not have learnt of the last switch yet.
    pub(crate) fn serves(&self, charge: &Charge) -> bool {
        self.duty == Duty::Serves && !self.is_stopping && !self.needs_leader && !charge.excludes(self.build.executable)
    }
}
