//! Tables of starts. Each row changes the facts of an ordinary start, and names the decision. The guard has tables for its own share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use raft_actor_core::{Configuration, Term};

use super::*;
use crate::builds::{BuildId, Release};
use crate::callers::FaultCause;
use crate::host::MemberOptions;

struct Case {
    options: MemberOptions,
    is_founder: bool,
    only_hands_over: bool,
    traits: MachineTraits,
    machine: MachineFacts,
    log: LogFacts,
    state: StateFacts,
}

type Change = fn(&mut Case);

fn at(index: u64) -> LogIndex {
    LogIndex::new(index)
}

fn record(case: &mut Case) -> &mut FoundRecord {
    case.state.record.as_mut().unwrap()
}

fn charge_of(executable: u64) -> Charge {
    let build = BuildId { executable, ..BuildId::default() };
    Charge { release: Some(Release::of(&build, [])), since: at(5) }
}

const BLANK: Change = |case| {
    case.log = LogFacts::default();
    case.state = StateFacts::default();
};
const FOUNDER: Change = |case| case.is_founder = true;
const SUPERVISED: Change = |case| case.options.is_supervised = true;
const LIMITED: Change = |case| case.options.commands_version_max = Some(2);
const NO_FORK: Change = |case| case.traits.can_fork = false;
const DIRECTORY: Change = |case| case.options.version_holders = Some(Weak::new());
const DIVERGED: Change = |case| record(case).diverged = Some((at(15), "differs".to_owned()));
const UPGRADED: Change = |case| record(case).build = Build::new(2, "Counter", 3);
const IN_CHARGE: Change = |case| case.state.charge = charge_of(1);
const STANDBY: Change = |case| {
    case.state.charge = charge_of(2);
    case.state.foreign = Some(LoadOutcome::Loaded { dropped: BTreeSet::new() });
};
const DATABASE: Change = |case| {
    case.traits.is_in_memory = false;
    case.traits.can_fork = false;
    case.machine.undoes_panics = true;
    case.machine.needs = Needs::rules_of(revision::FAILED_FUNCTIONS);
};

/// Judges the restart of a member with the executable 1, with these changes. Its snapshot ends at entry 10, its last recorded state is at
/// entry 20, and its log ends at entry 30.
fn judge(changes: &[Change]) -> StartDecision {
    let mut case = Case {
        options: MemberOptions::default(),
        is_founder: false,
        only_hands_over: false,
        traits: MachineTraits {
            type_name: "Counter",
            version: 3,
            schema: 0,
            has_digest: true,
            is_in_memory: true,
            can_fork: true,
            needs_dates: false,
            queries_read_time: false,
            forgets_records: false,
            is_saved_by_serde: true,
            runs_only_library: false,
            declaration: Default::default(),
            actors: None,
        },
        machine: MachineFacts { version: 3, revision: revision::NEWEST, needs: Needs::default(), undoes_panics: false },
        log: LogFacts { last: LogPosition::new(Term::new(2), at(30)), ..LogFacts::default() },
        state: StateFacts { applied: at(10), record: Some(FoundRecord::default()), ..StateFacts::default() },
    };
    record(&mut case).build = Build::new(1, "Counter", 3);
    record(&mut case).last_state = Some(at(20));
    changes.iter().for_each(|change| change(&mut case));
    let Case { mut options, is_founder, only_hands_over, traits, machine, log, state } = case;
    options.builds.only_hands_over = only_hands_over;
    let node = NodeId::new(1);
    let mut config = options.for_only_group();
    if is_founder {
        config.founds = Some(Configuration::of_voters(BTreeMap::from([(node, "here".to_owned())])));
    }
    let lifetime = GroupLifetime::OfItsOwn;
    judge_start(StartFacts {
        node,
        executable: Some(1),
        config: &config,
        lifetime,
        traits: &traits,
        machine,
        log,
        state,
    })
}

#[track_caller]
fn assert_rows<T: PartialEq + std::fmt::Debug>(answer: fn(StartDecision) -> T, rows: &[(&[Change], T)]) {
    for (row, (changes, expected)) in rows.iter().enumerate() {
        assert_eq!(answer(judge(changes)), *expected, "row {row}");
    }
}

#[test]
fn only_a_founder_that_has_never_run_founds() {
    // The answers are whether the member may found, whether it seeks the founders, and whether it joins.
    assert_rows(
        |start| (start.member.may_found, start.entry.seeks_founders, start.entry.joins),
        &[
            (&[], (false, false, false)),
            (&[FOUNDER], (false, false, false)),
            (&[BLANK], (false, false, true)),
            (&[BLANK, |case| case.log.is_damaged = true], (false, false, false)),
            (&[BLANK, FOUNDER], (true, true, false)),
            (&[BLANK, FOUNDER, |case| case.log.hard_state.term = Term::new(1)], (true, true, false)),
            (&[BLANK, FOUNDER, |case| case.log.hard_state.term = Term::new(2)], (false, true, true)),
            (&[BLANK, FOUNDER, |case| case.log.hard_state.vote = Some(NodeId::new(2))], (false, true, true)),
        ],
    );
}

#[test]
fn diverged_member_serves_nothing_and_diverged_standby_offers_no_state() {
    let loaded = LoadOutcome::Loaded { dropped: BTreeSet::new() };
    let answer = |StartDecision { member, .. }| {
        (member.cannot_apply.map(|entry| entry.cause), member.builds.standby.map(|standby| standby.load))
    };
    assert_rows(
        answer,
        &[
            (&[], (None, None)),
            (&[DIVERGED], (Some(FaultCause::Diverged), None)),
            (&[STANDBY], (None, Some(loaded))),
            (&[STANDBY, DIVERGED], (None, Some(LoadOutcome::Diverged))),
        ],
    );
}

#[test]
fn diverged_database_offers_no_state_although_its_load_has_failed() {
    let fails: Change = |case| case.state.foreign = Some(LoadOutcome::Failed("unknown table".to_owned()));
    assert_rows(
        |StartDecision { member, .. }| member.builds.standby.map(|standby| standby.is_rejected),
        &[(&[DATABASE, STANDBY, fails], Some(false)), (&[DATABASE, STANDBY, fails, DIVERGED], Some(true))],
    );
}

#[test]
fn standby_that_was_in_charge_is_left_behind() {
    let was_in_charge: Change = |case| record(case).in_charge = Some(crate::executable::Executable::new(1));
    let answer = |StartDecision { duty, member, .. }| {
        (duty.has_been_in_charge, member.builds.standby.map(|standby| standby.is_left_behind))
    };
    assert_rows(
        answer,
        &[
            (&[], (false, None)),
            (&[IN_CHARGE], (true, None)),
            (&[STANDBY], (false, Some(false))),
            (&[STANDBY, was_in_charge], (true, Some(true))),
        ],
    );
}

#[test]
fn member_that_only_hands_over_stops_before_the_entry_of_its_failure() {
    let hands_over: Change = |case| case.only_hands_over = true;
    let stopped: Change = |case| case.state.stopped_at = Some(at(12));
    let unfinished: Change = |case| case.state.unfinished = Some(at(14));
    assert_rows(
        |start| start.member.builds.fatal_entry,
        &[
            (&[stopped], None),
            (&[hands_over], None),
            (&[hands_over, unfinished], Some(at(14))),
            (&[hands_over, unfinished, stopped], Some(at(12))),
            (&[hands_over, stopped, |case| case.state.applied = at(12)], None),
            (&[hands_over, stopped, STANDBY], None),
        ],
    );
}

#[test]
fn limit_on_the_version_also_holds_the_revision() {
    assert_rows(
        |start| (start.member.commands_version_max, start.member.revision_max),
        &[
            (&[], (3, revision::NEWEST)),
            (&[LIMITED], (2, 0)),
            (&[|case| case.options.commands_version_max = Some(9)], (3, 0)),
        ],
    );
}

#[test]
fn supervision_rehearses_only_a_state_that_forks() {
    let answer = |start: StartDecision| {
        (start.member.is_supervised, start.halts_at_panic, start.member.needs.revision_of_commands())
    };
    assert_rows(
        answer,
        &[
            (&[], (false, false, 0)),
            (&[SUPERVISED], (true, true, revision::SUPERVISION)),
            (&[SUPERVISED, NO_FORK], (false, true, 0)),
            (&[SUPERVISED, DATABASE], (false, false, revision::FAILED_FUNCTIONS)),
        ],
    );
}

#[test]
fn only_a_group_without_a_build_in_charge_needs_the_revision_of_the_first_switch() {
    let mixed: Change = |case| case.options.builds.allows_mixed_builds = true;
    assert_rows(
        |start| start.member.needs.revision(),
        &[(&[], revision::ONE_BUILD_BY_DEFAULT), (&[IN_CHARGE], 0), (&[STANDBY], 0), (&[mixed], 0)],
    );
}

#[test]
fn each_gap_in_supervision_is_reported() {
    let none = SupervisionGaps::default();
    let needs_newest: Change = |case| case.machine.needs = Needs::rules_of(revision::NEWEST);
    let has_risen: Change = |case| case.state.revision = revision::FAILED_FUNCTIONS;
    assert_rows(
        |start| start.gaps,
        &[
            (&[NO_FORK, LIMITED], none),
            (&[SUPERVISED], none),
            (&[SUPERVISED, NO_FORK], SupervisionGaps { cannot_rehearse: true, ..none }),
            (&[SUPERVISED, NO_FORK, DIRECTORY], none),
            (&[SUPERVISED, LIMITED], SupervisionGaps { cannot_begin: true, ..none }),
            (&[SUPERVISED, LIMITED, has_risen], none),
            (&[SUPERVISED, DATABASE], none),
            (&[SUPERVISED, DATABASE, LIMITED], SupervisionGaps { cannot_undo: true, ..none }),
            (&[SUPERVISED, DATABASE, LIMITED, has_risen], none),
            (&[SUPERVISED, DATABASE, LIMITED, has_risen, needs_newest], none),
        ],
    );
}

#[test]
fn upgrade_holds_the_version_that_the_group_follows() {
    assert_rows(
        |start| start.version_hold,
        &[
            (&[], VersionHold::Own { is_held: false }),
            (&[UPGRADED], VersionHold::Own { is_held: true }),
            (&[UPGRADED, IN_CHARGE], VersionHold::Own { is_held: false }),
            (&[UPGRADED, DIRECTORY], VersionHold::ByShards),
            (&[UPGRADED, DIRECTORY, |case| case.options.follows_versions = true], VersionHold::OfDirectory),
        ],
    );
}

#[test]
fn guard_takes_snapshots_only_of_a_program_that_needs_or_takes_them() {
    let never: Change = |case| {
        case.options.snapshot_entries = Some(0);
        case.options.snapshot_bytes = Some(0);
        case.traits.has_digest = false;
        case.traits.is_saved_by_serde = false;
        case.options.builds.allows_mixed_builds = true;
    };
    assert_rows(
        |start| start.member.may_take_snapshots,
        &[
            (&[never], false),
            (&[never, |case| case.traits.has_digest = true], true),
            (&[never, |case| case.traits.is_saved_by_serde = true], true),
            (&[never, |case| case.options.snapshot_entries = Some(100)], true),
            (&[never, |case| case.options.snapshot_bytes = Some(100)], true),
        ],
    );
}
