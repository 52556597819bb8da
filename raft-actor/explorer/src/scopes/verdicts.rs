//! The searches of the rule that lets only one state serve.

use super::{Scope, ScopeSize, Subject};
use crate::models::verdicts::{BINDS_ABSENT_LEADER, COPIES_STATE, REFUSES_REPLAY, SERVES_AGAIN, VerdictBounds};

const ONE_WRITE: VerdictBounds =
    VerdictBounds { writes: 1, flaws: 2, checks: 2, elections: 0, crashes: 0, snapshots: 0, lost_digests: 0 };

pub(super) const SCOPES: &[Scope] = &[
    Scope {
        name: "verdict_absence",
        about: "A write with two flawed results, two checks from which any follower may be absent, and an election",
        size: ScopeSize::Small,
        witnesses: &["Majority", "LeaderOnly", "Undecided", "LeaderOutvoted", "AllStop", BINDS_ABSENT_LEADER],
        subject: Subject::Verdicts(VerdictBounds { elections: 1, ..ONE_WRITE }),
    },
    Scope {
        name: "verdict_crashes",
        about: "The same with a crash, so that a replay gives another result",
        size: ScopeSize::Medium,
        witnesses: &["LeaderOutvoted", BINDS_ABSENT_LEADER, REFUSES_REPLAY, SERVES_AGAIN],
        subject: Subject::Verdicts(VerdictBounds { elections: 1, crashes: 1, ..ONE_WRITE }),
    },
    Scope {
        name: "verdict_snapshots",
        about: "A snapshot keeps or copies a flawed result, with a crash and no election",
        size: ScopeSize::Medium,
        witnesses: &["AllStop", COPIES_STATE],
        subject: Subject::Verdicts(VerdictBounds { crashes: 1, snapshots: 1, ..ONE_WRITE }),
    },
    Scope {
        name: "verdict_two_writes",
        about: "A write may lie between a check and its verdict, and a digest fails",
        size: ScopeSize::Medium,
        witnesses: &["Agrees", "AllStop"],
        subject: Subject::Verdicts(VerdictBounds { writes: 2, lost_digests: 1, ..ONE_WRITE }),
    },
    Scope {
        name: "verdict_two_leaders",
        about: "The same with an election, so that each leader may answer a write",
        size: ScopeSize::Long,
        witnesses: &["Agrees", "LeaderOutvoted", "AllStop"],
        subject: Subject::Verdicts(VerdictBounds { writes: 2, elections: 1, lost_digests: 1, ..ONE_WRITE }),
    },
];
