//! The losses that the rule is known not to prevent. Each is defined by what has really happened, and not by what a member believes.
//!
//! docs/internals/VERIFICATION.md lists them, and `stories` has a run of each.

use super::truth::Causes;
use crate::search::Violation;

pub(crate) const FLAWED_LEADER: &str = "a leader with a flawed answer is outvoted";
pub(crate) const FORGOTTEN_ANSWER: &str = "a flawed answer is forgotten";
pub(crate) const FORGOTTEN_COPY: &str = "a member has failed to store that its wrong state is a copy";
pub(crate) const MISSED_TERM: &str = "a rollback undoes the replay of a missed term";
pub(crate) const NEW_MEMBER_REPLAYS: &str = "a new member replays the log by another rule";
pub(crate) const FORGOTTEN_LEADER: &str = "a member has failed to store the build of a leader";
pub(crate) const SILENT_LEARNER: &str = "the voters have agreed on wrong results without a learner";
pub(crate) const LOST_ON_ALL: &str = "results return after all members have agreed on others";
pub(crate) const FLAW_AND_CHANGED_RULE: &str = "a flawed state wins against a new or rolled back member";
pub(crate) const UNCOMPARED_LEADER: &str = "a halted member names a leader that differs by a flawed result";

/// What the rule has done to the results that clients were told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    /// A check stops a member with all results, but advises to look first. No result is lost.
    StopsKeeper,
    /// A check advises a repair from a state that lacks results.
    CheckAdvisesRepair,
    /// A member that has refused its replay advises such a repair.
    HaltedMemberAdvisesRepair,
    /// A rollback replaces a recorded state with the right results.
    Rollback,
}

/// Whether a leader has told a client a result that no build gives again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum FlawedAnswer {
    #[default]
    None,
    Given,
    /// Since then, that leader was replaced, or has ended while it could not write its record.
    Forgotten,
}

/// The rule has preferred a state that lacks results.
#[derive(Debug, Clone, Copy)]
pub(super) struct Loss {
    pub(super) harm: Harm,
    /// How that state has come about.
    pub(super) causes: Causes,
    /// Whether it has a result that no build gives again.
    pub(super) has_flaw: bool,
    pub(super) flawed_answer: FlawedAnswer,
    /// Whether a member with all results has a [reason to doubt](super::member::Member::has_reason_to_doubt) them.
    pub(super) has_doubtful_keeper: bool,
}

impl Loss {
    /// Returns the name of the exception that covers this loss.
    pub(super) fn exception(self) -> Option<&'static str> {
        let Self { harm, causes, has_flaw, flawed_answer, has_doubtful_keeper } = self;
        let is_stop = harm == Harm::StopsKeeper;
        let is_rollback = harm == Harm::Rollback;
        if is_stop && flawed_answer != FlawedAnswer::None {
            Some(FLAWED_LEADER)
        } else if harm == Harm::CheckAdvisesRepair && flawed_answer == FlawedAnswer::Forgotten {
            Some(FORGOTTEN_ANSWER)
        } else if !is_rollback && causes.forgotten_copy {
            Some(FORGOTTEN_COPY)
        } else if is_rollback && causes.replay_of_missed_term {
            Some(MISSED_TERM)
        } else if is_rollback && causes.replay_of_new_member {
            Some(NEW_MEMBER_REPLAYS)
        } else if harm != Harm::CheckAdvisesRepair && causes.forgotten_leader {
            Some(FORGOTTEN_LEADER)
        } else if !is_rollback && causes.found_without_learner {
            Some(SILENT_LEARNER)
        } else if !is_rollback && causes.found_on_all {
            Some(LOST_ON_ALL)
        } else if has_flaw && has_doubtful_keeper {
            Some(FLAW_AND_CHANGED_RULE)
        } else if harm == Harm::HaltedMemberAdvisesRepair && (has_flaw || flawed_answer != FlawedAnswer::None) {
            Some(UNCOMPARED_LEADER)
        } else {
            None
        }
    }

    pub(super) fn violation(self) -> Violation {
        Violation::from(match self.harm {
            Harm::StopsKeeper => ("keeper_serves", "a check stops no member that has all results"),
            Harm::CheckAdvisesRepair | Harm::HaltedMemberAdvisesRepair => {
                ("advice_keeps_results", "no advice overwrites all results with a state that lacks some")
            }
            Harm::Rollback => {
                ("rollback_keeps_results", "a rollback replaces no state whose results clients were told")
            }
        })
    }
}
