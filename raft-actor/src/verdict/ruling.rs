//! What a verdict says, and what follows from it for one member. These types are stored, so their names never change.

use raft_actor_core::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use crate::envelope::VerdictStatus;

/// The entry that says which state serves after a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Verdict {
    /// The entry of the check.
    pub(crate) check: LogIndex,
    pub(crate) ruling: Ruling,
    /// The hash of the named state at the check, and whether it is the one in which the order of no list counts.
    pub(crate) hash: u64,
    pub(crate) ignores_order: bool,
    /// A member that had this state.
    pub(crate) source: NodeId,
    pub(crate) leader: NodeId,
    /// The last entry after which the states are known to have been equal.
    pub(crate) equal_at: LogIndex,
}

/// What a check has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Ruling {
    /// A member that has stopped has the leader's state after all. No member stops.
    Agrees,
    /// Most voters have the leader's state.
    Majority,
    /// No state has a majority, although all voters have answered. The leader's state serves.
    LeaderOnly,
    /// No state has a majority, and a voter is absent. The leader's state serves until a later check decides.
    Undecided,
    /// Most voters agree against the leader, and have all results that it has answered. Their state serves.
    LeaderOutvoted,
    /// Most voters agree against a leader that may have answered writes from its own state. No state serves.
    AllStop,
}

/// How a verdict has stopped a member. In each case, the member applies the log, and votes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Stop {
    /// It refuses reads. Releases up to 0.1.6 know only this stop.
    #[default]
    Outvoted,
    /// The leader answers its reads.
    PassesOn,
    /// It refuses reads, but a later check may find that most voters have its state.
    Undecided,
}

/// What a verdict does to one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Serves,
    Stops(Stop),
    Unchanged,
}

impl Stop {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns what a member with this stop says beside its digests.
    pub(crate) fn status(self) -> VerdictStatus {
        match self {
            Self::Outvoted | Self::PassesOn => VerdictStatus::Stopped,
            Self::Undecided => VerdictStatus::Undecided,
        }
    }
}

impl Verdict {
    /// `own`: the hash of the member's present state at the check, if it knows that. `earlier`: its stop by an earlier verdict.
    pub(crate) fn outcome(&self, own: Option<u64>, earlier: Option<Stop>) -> Outcome {
        let is_named = self.ruling != Ruling::AllStop && own == Some(self.hash);
        if is_named {
            return Outcome::Serves;
        }
        match self.ruling {
            Ruling::Agrees => Outcome::Unchanged,
            Ruling::Majority | Ruling::LeaderOutvoted | Ruling::AllStop => Outcome::Stops(Stop::Outvoted),
            Ruling::LeaderOnly => Outcome::Stops(Stop::PassesOn),
            // The absence of a voter must not reopen what an earlier verdict has decided.
            Ruling::Undecided => Outcome::Stops(earlier.unwrap_or(Stop::Undecided)),
        }
    }

    /// Returns whether this member has to save its state, because the operator may choose it, and a replay may not give it again.
    pub(crate) fn keeps_state_of(&self, member: NodeId) -> bool {
        self.ruling == Ruling::AllStop || (self.ruling == Ruling::LeaderOutvoted && member == self.leader)
    }
}
