//! The searches of the rule that picks the surviving state. Each demands the known exceptions that occur in it, so that a mend shows.

use super::{Scope, ScopeSize, Subject};
use crate::models::surviving_state::exceptions::{
    FLAW_AND_CHANGED_RULE, FLAWED_LEADER, FORGOTTEN_ANSWER, FORGOTTEN_COPY, FORGOTTEN_LEADER, LOST_ON_ALL, MISSED_TERM,
    NEW_MEMBER_REPLAYS, SILENT_LEARNER, UNCOMPARED_LEADER,
};
use crate::models::surviving_state::property::{
    ADVISES_REPAIR, CANNOT_TELL, NAMES_LEADER, NO_KEEPER, OUTVOTES, REFUTES, ROLLS_BACK,
};
use crate::models::surviving_state::{CONFIRMS_WITHOUT_LEARNER, COPIES_WRONG_STATE, REPAIRS, SurvivalBounds};

/// Both followers have the new build, and the leader has the old one.
const UPGRADE: SurvivalBounds =
    SurvivalBounds { upgraded: 2, writes: 1, elections: 1, restarts: 2, ..SurvivalBounds::NONE };
const ONE_UPGRADED: SurvivalBounds = SurvivalBounds { upgraded: 1, ..UPGRADE };
const FLAW: SurvivalBounds = SurvivalBounds { upgraded: 0, has_new_build: false, flaws: 1, restarts: 1, ..UPGRADE };

pub(super) const SCOPES: &[Scope] = &[
    Scope {
        name: "survivor_upgrade",
        about: "A write during an upgrade that changes a rule, with an election, an absence and two restarts",
        size: ScopeSize::Small,
        witnesses: &[OUTVOTES, REFUTES, ADVISES_REPAIR, CANNOT_TELL, ROLLS_BACK, NAMES_LEADER],
        subject: Subject::SurvivingState(SurvivalBounds { absences: 1, ..UPGRADE }),
    },
    Scope {
        name: "survivor_missed_term",
        about: "The same with two elections, so that a member misses a whole term",
        size: ScopeSize::Medium,
        witnesses: &[ROLLS_BACK],
        subject: Subject::SurvivingState(SurvivalBounds { elections: 2, absences: 1, ..UPGRADE }),
    },
    Scope {
        name: "survivor_replayed_term",
        about: "The same with one upgraded follower, so that the other one can miss a term before its upgrade",
        size: ScopeSize::Medium,
        witnesses: &[ROLLS_BACK, MISSED_TERM],
        subject: Subject::SurvivingState(SurvivalBounds { elections: 2, absences: 1, ..ONE_UPGRADED }),
    },
    Scope {
        name: "survivor_two_writes",
        about: "Both builds may answer a write, and members restart three times",
        size: ScopeSize::Medium,
        witnesses: &[REFUTES, NAMES_LEADER, NO_KEEPER],
        subject: Subject::SurvivingState(SurvivalBounds { writes: 2, restarts: 3, ..UPGRADE }),
    },
    Scope {
        name: "survivor_new_member",
        about: "A member is replaced during an upgrade, with or without a snapshot",
        size: ScopeSize::Medium,
        witnesses: &[COPIES_WRONG_STATE, NEW_MEMBER_REPLAYS],
        subject: Subject::SurvivingState(SurvivalBounds { new_members: 1, ..ONE_UPGRADED }),
    },
    Scope {
        name: "survivor_flaw",
        about: "One build is not deterministic, and snapshots keep and copy the flawed result",
        size: ScopeSize::Medium,
        witnesses: &[OUTVOTES, CANNOT_TELL, COPIES_WRONG_STATE, FLAWED_LEADER],
        subject: Subject::SurvivingState(SurvivalBounds { snapshots: 1, new_members: 1, ..FLAW }),
    },
    Scope {
        name: "survivor_unrecorded_flaw",
        about: "A snapshot keeps a flawed result, a member is absent, and a record cannot be written",
        size: ScopeSize::Medium,
        witnesses: &[FORGOTTEN_ANSWER, FORGOTTEN_COPY],
        subject: Subject::SurvivingState(SurvivalBounds { snapshots: 1, absences: 1, failing_records: 1, ..FLAW }),
    },
    Scope {
        name: "survivor_flaw_in_upgrade",
        about: "A flawed result during an upgrade",
        size: ScopeSize::Medium,
        witnesses: &[FLAW_AND_CHANGED_RULE, UNCOMPARED_LEADER],
        subject: Subject::SurvivingState(SurvivalBounds { flaws: 1, ..ONE_UPGRADED }),
    },
    Scope {
        name: "survivor_repair",
        about: "The operator repairs from any member during an upgrade",
        size: ScopeSize::Medium,
        witnesses: &[REPAIRS, ADVISES_REPAIR],
        subject: Subject::SurvivingState(SurvivalBounds { writes: 2, repairs: 1, ..UPGRADE }),
    },
    Scope {
        name: "survivor_accepted_replay",
        about: "One of three restarts accepts a changed replay",
        size: ScopeSize::Medium,
        witnesses: &[ROLLS_BACK],
        subject: Subject::SurvivingState(SurvivalBounds { restarts: 3, accepted_replays: 1, ..ONE_UPGRADED }),
    },
    Scope {
        name: "survivor_failing_record",
        about: "A member cannot write its record, and members restart three times",
        size: ScopeSize::Medium,
        witnesses: &[LOST_ON_ALL],
        subject: Subject::SurvivingState(SurvivalBounds { restarts: 3, failing_records: 1, ..UPGRADE }),
    },
    Scope {
        name: "survivor_learner",
        about: "An upgrade of two voters and a learner, with an absence and three restarts",
        size: ScopeSize::Medium,
        witnesses: &[CONFIRMS_WITHOUT_LEARNER, REFUTES, SILENT_LEARNER],
        subject: Subject::SurvivingState(SurvivalBounds {
            has_learner: true,
            absences: 1,
            restarts: 3,
            ..ONE_UPGRADED
        }),
    },
    Scope {
        name: "survivor_demotion",
        about: "A voter becomes a learner during an upgrade, and may have answered the write",
        size: ScopeSize::Medium,
        witnesses: &[REFUTES, ROLLS_BACK],
        subject: Subject::SurvivingState(SurvivalBounds { demotions: 1, absences: 1, ..UPGRADE }),
    },
    Scope {
        name: "survivor_forgotten_leader",
        about: "A member cannot write its record, with two elections and an absence",
        size: ScopeSize::Long,
        witnesses: &[FORGOTTEN_LEADER],
        subject: Subject::SurvivingState(SurvivalBounds {
            elections: 2,
            absences: 1,
            failing_records: 1,
            ..ONE_UPGRADED
        }),
    },
    Scope {
        name: "survivor_flaw_and_copy",
        about: "A flawed result and a new member during an upgrade",
        size: ScopeSize::Long,
        witnesses: &[FLAW_AND_CHANGED_RULE, UNCOMPARED_LEADER],
        subject: Subject::SurvivingState(SurvivalBounds { flaws: 1, new_members: 1, ..ONE_UPGRADED }),
    },
    Scope {
        name: "survivor_long_upgrade",
        about: "An upgrade with two writes, two elections, an absence and two restarts",
        size: ScopeSize::Long,
        witnesses: &[ROLLS_BACK, NO_KEEPER],
        subject: Subject::SurvivingState(SurvivalBounds { writes: 2, elections: 2, absences: 1, ..UPGRADE }),
    },
    Scope {
        name: "survivor_whole_rollout",
        about: "All members begin with the old build, and restart four times, with two writes and two elections",
        size: ScopeSize::Long,
        witnesses: &[REFUTES, ROLLS_BACK, NO_KEEPER],
        subject: Subject::SurvivingState(SurvivalBounds {
            upgraded: 0,
            writes: 2,
            elections: 2,
            restarts: 4,
            ..UPGRADE
        }),
    },
];
