//! The searches in which the build in charge changes.

use super::{Scope, ScopeSize, Subject};
use crate::models::builds::{
    BuildBounds, DROPS_SWITCH, ENDS_ROLLOUT, FAILS_TRIAL, FINDS_DIFFERENCE, INHERITS_SWITCH, NEEDS_OLD_BUILD, REPLAYS,
    STANDBY_SWITCHES, STOPS_ALL, SWITCHES, SWITCHES_BACK, SWITCHES_FIRST, SWITCHES_IN_PLACE, SWITCHES_ON_ONE,
    SWITCHES_ON_STALE_REPORT,
};

const ONE_WRITE: BuildBounds = BuildBounds { writes: 1, ..BuildBounds::NONE };
/// Two of three voters have the new build, so the switch can begin at once.
const BEFORE_SWITCH: BuildBounds = BuildBounds { standbys: 2, ..ONE_WRITE };
const ROLLOUT: BuildBounds = BuildBounds { is_rollout: true, starts: 3, ..ONE_WRITE };
const DATABASE: BuildBounds = BuildBounds { is_on_disk: true, ..ONE_WRITE };
const SMALL_GROUP: BuildBounds = BuildBounds { accepts_replay: true, ..ONE_WRITE };

pub(super) const SCOPES: &[Scope] = &[
    Scope {
        name: "switch_crash",
        about: "A switch on three voters, with a crash of one or all, and a restart with either build",
        size: ScopeSize::Medium,
        witnesses: &[SWITCHES, SWITCHES_BACK, DROPS_SWITCH, INHERITS_SWITCH, NEEDS_OLD_BUILD],
        subject: Subject::Builds(BuildBounds { crashes: 1, starts: 1, elections: 1, ..BEFORE_SWITCH }),
    },
    Scope {
        name: "switch_stale_report",
        about: "A switch on three voters, while one restarts and a report is stale or a follower lags",
        size: ScopeSize::Medium,
        witnesses: &[SWITCHES_ON_STALE_REPORT],
        subject: Subject::Builds(BuildBounds { writes: 0, crashes: 1, starts: 1, delays: 1, ..BEFORE_SWITCH }),
    },
    Scope {
        name: "switch_unloadable",
        about: "After the trial, a command stores a value that the new build cannot load",
        size: ScopeSize::Medium,
        witnesses: &[SWITCHES, FAILS_TRIAL],
        subject: Subject::Builds(BuildBounds { has_old_variant: true, elections: 2, ..BEFORE_SWITCH }),
    },
    Scope {
        name: "switch_replay",
        about: "Three voters crash, and the operator accepts a replay",
        size: ScopeSize::Medium,
        witnesses: &[REPLAYS],
        subject: Subject::Builds(BuildBounds { standbys: 1, crashes: 1, starts: 2, accepts_replay: true, ..ONE_WRITE }),
    },
    Scope {
        name: "switch_full_stop",
        about: "Three voters get SIGTERM in any order, during a write and an election",
        size: ScopeSize::Medium,
        witnesses: &[STOPS_ALL],
        subject: Subject::Builds(BuildBounds { standbys: 1, stops: 3, elections: 1, ..ONE_WRITE }),
    },
    Scope {
        name: "switch_one_voter",
        about: "One voter crashes or stops three times, and restarts with either build",
        size: ScopeSize::Medium,
        witnesses: &[STANDBY_SWITCHES, SWITCHES_BACK, STOPS_ALL, REPLAYS],
        subject: Subject::Builds(BuildBounds { voters: 1, writes: 2, crashes: 2, stops: 1, starts: 3, ..SMALL_GROUP }),
    },
    Scope {
        name: "switch_two_voters",
        about: "Two voters crash or stop, and restart with either build",
        size: ScopeSize::Medium,
        witnesses: &[STANDBY_SWITCHES, STOPS_ALL, REPLAYS],
        subject: Subject::Builds(BuildBounds { voters: 2, crashes: 1, stops: 2, starts: 2, ..SMALL_GROUP }),
    },
    Scope {
        name: "switch_first",
        about: "No build is in charge of three voters, which run two builds and restart twice",
        size: ScopeSize::Medium,
        witnesses: &[SWITCHES_FIRST, FINDS_DIFFERENCE],
        subject: Subject::Builds(BuildBounds {
            begins_mixed: true,
            standbys: 2,
            crashes: 1,
            stops: 1,
            starts: 2,
            ..DATABASE
        }),
    },
    Scope {
        name: "switch_together",
        about: "Three voters get SIGTERM during a write, and two of them restart with either build",
        size: ScopeSize::Medium,
        witnesses: &[STOPS_ALL, SWITCHES_ON_ONE],
        subject: Subject::Builds(BuildBounds { standbys: 1, stops: 3, starts: 2, ..ONE_WRITE }),
    },
    Scope {
        name: "switch_databases_together",
        about: "The same with databases, which no standby can give",
        size: ScopeSize::Medium,
        witnesses: &[STOPS_ALL, SWITCHES_ON_ONE, SWITCHES_IN_PLACE],
        subject: Subject::Builds(BuildBounds { standbys: 1, stops: 3, starts: 2, ..DATABASE }),
    },
    Scope {
        name: "switch_databases_crash",
        about: "One or all of three databases crash, and the operator accepts a replay",
        size: ScopeSize::Medium,
        witnesses: &[SWITCHES_IN_PLACE, REPLAYS, NEEDS_OLD_BUILD],
        subject: Subject::Builds(BuildBounds { standbys: 1, crashes: 1, starts: 2, accepts_replay: true, ..DATABASE }),
    },
    Scope {
        name: "rollout_databases",
        about: "A rollout on three databases obeys readiness, and the new build may fail its trial",
        size: ScopeSize::Medium,
        witnesses: &[ENDS_ROLLOUT, FAILS_TRIAL],
        subject: Subject::Builds(BuildBounds { is_on_disk: true, stops: 3, has_old_variant: true, ..ROLLOUT }),
    },
    Scope {
        name: "rollout_sigterm",
        about: "A rollout on three voters obeys readiness, and the new build may fail its trial",
        size: ScopeSize::Medium,
        witnesses: &[ENDS_ROLLOUT, FAILS_TRIAL],
        subject: Subject::Builds(BuildBounds { stops: 3, has_old_variant: true, ..ROLLOUT }),
    },
    Scope {
        name: "rollout_sigkill",
        about: "The same rollout kills each voter",
        size: ScopeSize::Medium,
        witnesses: &[ENDS_ROLLOUT, FAILS_TRIAL],
        subject: Subject::Builds(BuildBounds { crashes: 3, has_old_variant: true, ..ROLLOUT }),
    },
    Scope {
        name: "rollout_two_voters",
        about: "A rollout on two voters, of which the last one hands over by its stop",
        size: ScopeSize::Medium,
        witnesses: &[ENDS_ROLLOUT, STANDBY_SWITCHES],
        subject: Subject::Builds(BuildBounds { voters: 2, writes: 2, stops: 2, elections: 1, ..ROLLOUT }),
    },
    Scope {
        name: "switch_all_faults",
        about: "A switch on three voters, with a write, a crash, a restart, an election and a delay",
        size: ScopeSize::Long,
        witnesses: &[SWITCHES_BACK, DROPS_SWITCH, SWITCHES_ON_STALE_REPORT],
        subject: Subject::Builds(BuildBounds { crashes: 1, starts: 1, elections: 1, delays: 1, ..BEFORE_SWITCH }),
    },
    Scope {
        name: "switch_during_stop",
        about: "Three voters get SIGTERM during a switch, with an election and a delay",
        size: ScopeSize::Long,
        witnesses: &[SWITCHES, STOPS_ALL],
        subject: Subject::Builds(BuildBounds { stops: 3, elections: 1, delays: 1, ..BEFORE_SWITCH }),
    },
];
