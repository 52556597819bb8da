//! Decides what the comparison of a replay with its last recorded state means. These functions are pure.

use std::fmt;

use raft_actor_core::LogIndex;

use crate::encoding::Comparison;

/// The entries among which the first difference of a replay lies.
#[derive(Debug, Clone, Copy)]
pub(super) struct WrongEntries {
    /// The last entry at which the replay was right.
    pub(super) right_at: LogIndex,
    /// The first entry after that at which it was not.
    pub(super) wrong_at: Option<LogIndex>,
}

impl fmt::Display for WrongEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entries {} to {}", self.right_at.next(), self.wrong_at.unwrap_or_default())
    }
}

/// All that the decision depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Findings {
    /// The replayed state, compared with the recorded one.
    pub(super) comparison: Comparison,
    /// Whether the replayed state has a digest. Without one, the comparison is unknown.
    pub(super) has_digest: bool,
    /// Whether the same build has recorded the state, in a group that was lenient and whose members have not all agreed since.
    pub(super) may_differ: bool,
    /// Whether the operator has given up the earlier results.
    pub(super) is_accepted: bool,
    /// Whether this build reads a field of the replayed commands that the earlier build has skipped.
    pub(super) regains_field: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    /// The replay has changed no result.
    Continue,
    /// Halt, and leave the data as the earlier build needs it.
    Refuse,
    /// Continue with a warning, because nothing proves a difference.
    ContinueUnchecked,
    /// Continue with a warning, because the operator has accepted the difference.
    ContinueAsAccepted,
    /// Continue with a warning, because the program may store what differs from run to run.
    ContinueLeniently,
}

impl Findings {
    fn must_keep_results(self) -> bool {
        self.has_digest && !self.is_accepted
    }

    /// Returns whether the member should continue from the state of its last stop. Only if it cannot, [`decide`] says how to go on.
    pub(super) fn needs_stop_state(self) -> bool {
        match self.comparison {
            Comparison::Same => false,
            // The state of the stop lacks the values of a regained field, and would replace the log that has them.
            Comparison::Differs => self.must_keep_results() && !self.regains_field,
            Comparison::Unknown => self.must_keep_results(),
        }
    }
}

/// Decides how a member goes on that has only its replayed state.
pub(super) fn decide(findings: Findings) -> Decision {
    match findings.comparison {
        Comparison::Same => Decision::Continue,
        Comparison::Differs if findings.is_accepted => Decision::ContinueAsAccepted,
        Comparison::Differs if findings.may_differ => Decision::ContinueLeniently,
        Comparison::Differs => Decision::Refuse,
        // A false alarm is worse than the fault, so only a proven difference stops a member.
        Comparison::Unknown => Decision::ContinueUnchecked,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A changed build has replayed the log to another state.
    const DIFFERS: Findings = Findings {
        comparison: Comparison::Differs,
        has_digest: true,
        may_differ: false,
        is_accepted: false,
        regains_field: false,
    };
    const UNKNOWN: Findings = Findings { comparison: Comparison::Unknown, ..DIFFERS };

    /// Returns whether the state of the stop is tried, and what happens without it.
    fn judge(findings: Findings) -> (bool, Decision) {
        (findings.needs_stop_state(), decide(findings))
    }

    #[test]
    fn equal_state_continues() {
        assert_eq!(judge(Findings { comparison: Comparison::Same, ..DIFFERS }), (false, Decision::Continue));
    }

    #[test]
    fn difference_is_refused_unless_the_state_of_the_stop_helps() {
        assert_eq!(judge(DIFFERS), (true, Decision::Refuse));
    }

    #[test]
    fn state_of_the_stop_never_replaces_the_values_of_a_regained_field() {
        assert_eq!(judge(Findings { regains_field: true, ..DIFFERS }), (false, Decision::Refuse));
    }

    #[test]
    fn accepted_difference_continues() {
        assert_eq!(judge(Findings { is_accepted: true, ..DIFFERS }), (false, Decision::ContinueAsAccepted));
    }

    #[test]
    fn lenient_member_prefers_the_state_of_its_stop_but_does_not_halt() {
        assert_eq!(judge(Findings { may_differ: true, ..DIFFERS }), (true, Decision::ContinueLeniently));
    }

    #[test]
    fn unknown_comparison_never_stops_a_member() {
        assert_eq!(judge(UNKNOWN), (true, Decision::ContinueUnchecked));
        assert_eq!(judge(Findings { has_digest: false, ..UNKNOWN }), (false, Decision::ContinueUnchecked));
    }
}
