//! Decides what the comparison of a replay with its last recorded state means. The decision is a pure function.

use crate::encoding::Comparison;

/// All that the decision depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Findings {
    /// The replayed state, compared with the recorded one.
    pub(super) comparison: Comparison,
    /// Whether the replayed state has a digest. Without one, the comparison is unknown.
    pub(super) has_digest: bool,
    /// Whether the member has applied no command at all.
    pub(super) has_no_results: bool,
    pub(super) is_strict: bool,
    /// Whether a difference stops the member, because the program is strict or the build has changed.
    pub(super) is_binding: bool,
    /// Whether the operator has given up the earlier results.
    pub(super) is_accepted: bool,
    /// Whether this build reads a field of the replayed commands that the earlier build has skipped.
    pub(super) regains_field: bool,
    /// Whether the state of the last stop has turned out to be missing or useless.
    pub(super) has_tried_stop_state: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    /// The replay has changed no result.
    Continue,
    /// Continue from the state of the last stop. If that is impossible, decide again.
    TryStopState,
    /// Halt, and leave all files as they are.
    Refuse,
    /// Continue with a warning, because nothing proves a difference.
    ContinueUnchecked,
    /// Continue with a warning, because the operator has accepted the difference.
    ContinueAsAccepted,
    /// Continue with a warning, because the program may store what differs from run to run.
    ContinueLeniently,
}

pub(super) fn decide(findings: Findings) -> Decision {
    // Before the first command there is no result to keep. A member that is not strict would take the earlier build's first state for
    // its own, and keep it against the one that the log is yet to get.
    let has_nothing_to_keep = findings.has_no_results && !findings.is_strict;
    let must_keep_results = findings.is_binding && !findings.is_accepted && findings.has_digest;
    let may_try_stop_state = must_keep_results && !findings.has_tried_stop_state;
    match findings.comparison {
        Comparison::Same => Decision::Continue,
        Comparison::Differs | Comparison::Unknown if has_nothing_to_keep => Decision::Continue,
        // The state of the stop lacks the values of a regained field, and would replace the log that has them.
        Comparison::Differs if may_try_stop_state && !findings.regains_field => Decision::TryStopState,
        Comparison::Differs if must_keep_results => Decision::Refuse,
        Comparison::Differs if findings.is_accepted => Decision::ContinueAsAccepted,
        Comparison::Differs => Decision::ContinueLeniently,
        Comparison::Unknown if may_try_stop_state => Decision::TryStopState,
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
        has_no_results: false,
        is_strict: false,
        is_binding: true,
        is_accepted: false,
        regains_field: false,
        has_tried_stop_state: false,
    };
    const UNKNOWN: Findings = Findings { comparison: Comparison::Unknown, ..DIFFERS };

    #[test]
    fn equal_state_continues() {
        assert_eq!(decide(Findings { comparison: Comparison::Same, ..DIFFERS }), Decision::Continue);
    }

    #[test]
    fn difference_is_refused_unless_the_state_of_the_stop_helps() {
        assert_eq!(decide(DIFFERS), Decision::TryStopState);
        assert_eq!(decide(Findings { has_tried_stop_state: true, ..DIFFERS }), Decision::Refuse);
    }

    #[test]
    fn state_of_the_stop_never_replaces_the_values_of_a_regained_field() {
        assert_eq!(decide(Findings { regains_field: true, ..DIFFERS }), Decision::Refuse);
    }

    #[test]
    fn accepted_or_lenient_difference_continues() {
        assert_eq!(decide(Findings { is_accepted: true, ..DIFFERS }), Decision::ContinueAsAccepted);
        assert_eq!(decide(Findings { is_binding: false, ..DIFFERS }), Decision::ContinueLeniently);
    }

    #[test]
    fn unknown_comparison_never_stops_a_member() {
        assert_eq!(decide(UNKNOWN), Decision::TryStopState);
        assert_eq!(decide(Findings { has_tried_stop_state: true, ..UNKNOWN }), Decision::ContinueUnchecked);
        assert_eq!(decide(Findings { has_digest: false, ..UNKNOWN }), Decision::ContinueUnchecked);
    }

    #[test]
    fn only_a_strict_member_keeps_a_state_without_results() {
        assert_eq!(decide(Findings { has_no_results: true, ..DIFFERS }), Decision::Continue);
        assert_eq!(decide(Findings { has_no_results: true, is_strict: true, ..DIFFERS }), Decision::TryStopState);
    }
}
