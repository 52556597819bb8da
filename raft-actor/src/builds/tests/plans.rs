//! What a leader decides. It is node 1, and its log ends at entry 9.

use super::*;

fn plan_in(group: &Group<'_>) -> Plan {
    group.plan(group.members[0].report.expect("the leader has its own report"), at(9), true, true)
}

fn plan(reports: &[Report]) -> Plan {
    plan_in(&group(&charge(OLD), reports))
}

fn adoption(reports: &[Report]) -> Plan {
    plan_in(&group(&Charge::default(), reports))
}

fn switch_to(executable: u64) -> Plan {
    Plan::Append(Switch::to(release(executable)))
}

#[track_caller]
fn assert_waits(plan: Plan, text: &str) {
    let reason = match &plan {
        Plan::Wait(reason) | Plan::AskForOption(reason) => reason.clone(),
        Plan::AskForReplay { advice, value } => format!("{advice} accept_replay set to {value};"),
        Plan::Nothing | Plan::Pause(_) | Plan::Append(_) => String::new(),
    };
    assert!(reason.contains(text), "{plan:?} does not wait with {text:?}");
}

fn with_trial(trial: Trial, reached: u64) -> Report {
    standby_with(NEW, StandbyReport { trial, reached: at(reached), ..passed() })
}

/// Returns the report of a standby whose database is later than its snapshot.
fn database(executable: u64, reached: u64) -> Report {
    let standby = StandbyReport { is_on_disk: true, reached: at(reached), ..passed() };
    Report { snapshot: at(2), ..standby_with(executable, standby) }
}

fn accepting_replay(reached: u64) -> Report {
    standby_with(NEW, StandbyReport { accepts_replay: true, reached: at(reached), ..passed() })
}

#[test]
fn group_adopts_the_build_that_all_members_run() {
    assert_eq!(adoption(&[serving(OLD), serving(OLD), serving(OLD)]), switch_to(OLD));
    assert_eq!(adoption(&[Report { is_wanted: false, ..serving(OLD) }, serving(OLD)]), Plan::Nothing);
}

#[test]
fn adoption_names_the_member_that_keeps_it_back() {
    let obstacles = [
        (serving(NEW), "node 3 runs another build"),
        (Report { is_wanted: false, ..serving(OLD) }, "node 3 allows mixed builds"),
        (Report { holds_switch: true, ..serving(OLD) }, "node 3 holds the switch"),
    ];
    for (third, text) in obstacles {
        assert_waits(adoption(&[serving(OLD), serving(OLD), third]), text);
    }
}

#[test]
fn only_the_first_switch_waits_for_a_check() {
    let unchecked = |charge, reports: &[Report]| group(&charge, reports).plan(&reports[0], at(9), true, false);
    assert_waits(unchecked(Charge::default(), &[serving(OLD), serving(OLD)]), "no check has found the same state");
    assert_waits(unchecked(Charge::default(), &[serving(OLD), serving(NEW)]), "node 2 runs another build");
    assert_eq!(unchecked(charge(OLD), &[serving(OLD), standby(NEW, 9), standby(NEW, 9)]), switch_to(NEW));
}

#[test]
fn adoption_waits_for_a_silent_learner() {
    let unset = Charge::default();
    let reports = [serving(OLD), serving(OLD)];
    let mut group = group(&unset, &reports);
    group.members[1].is_voter = false;
    group.members[1].report = None;
    assert_waits(plan_in(&group), "node 2 does not answer");
}

#[test]
fn nothing_happens_between_releases() {
    assert_eq!(plan(&[serving(OLD), serving(OLD), serving(OLD)]), Plan::Nothing);
    assert_eq!(plan(&[serving(OLD), standby(OLD, 9), standby(OLD, 9)]), Plan::Nothing);
}

#[test]
fn learner_that_is_left_behind_is_no_waiting_release() {
    let in_charge = charge(NEW);
    let plan_with_learner = |learner| {
        let reports = [serving(NEW), serving(NEW), serving(NEW), learner];
        let mut group = group(&in_charge, &reports);
        group.members[3].is_voter = false;
        plan_in(&group)
    };
    assert_waits(
        plan_with_learner(standby_with(OLD, StandbyReport { is_left_behind: true, ..passed() })),
        "the switch is done, and the rollout has yet to replace the earlier build 0000000a on learner 4",
    );
    assert_waits(plan_with_learner(standby(THIRD, 9)), "runs on 0 of the voters, and the switch needs 2");
}

#[test]
fn single_serving_voter_counts_only_in_a_rollout_among_three_or_more() {
    let in_charge = charge(OLD);
    let single = |reports: &[Report]| group(&in_charge, reports).single_serving_voter().map(NodeId::get);
    let canary = Report { holds_switch: true, ..standby(NEW, 9) };
    assert_eq!(single(&[canary.clone(), serving(OLD), standby(NEW, 9)]), Some(2));
    assert_eq!(single(&[canary.clone(), serving(OLD), serving(OLD)]), None);
    assert_eq!(single(&[canary.clone(), serving(OLD)]), None);

    for (first, expected) in [(canary, Some(NodeId::new(2))), (Report { duty: Duty::Unable, ..serving(OLD) }, None)] {
        let reports = [first, serving(OLD), serving(OLD)];
        let mut group = group(&in_charge, &reports);
        group.members[2].report = None;
        assert_eq!(group.single_serving_voter(), expected);
    }
}

#[test]
fn three_voters_pause_at_the_second_standby() {
    assert_waits(
        plan(&[serving(OLD), serving(OLD), standby(NEW, 9)]),
        "runs on 1 of the voters, and the switch needs 2",
    );
    let patient = Report { pause_ms_max: 7_000, ..standby(NEW, 5) };
    assert_eq!(plan(&[serving(OLD), patient, standby(NEW, 5)]), Plan::Pause(7_000));
}

#[test]
fn switch_needs_the_whole_log_on_a_majority() {
    assert_eq!(plan(&[serving(OLD), standby(NEW, 8), standby(NEW, 9)]), Plan::Pause(4_000));
    assert_eq!(plan(&[serving(OLD), standby(NEW, 9), standby(NEW, 9)]), switch_to(NEW));
}

#[test]
fn one_voter_with_all_commands_suffices_if_none_serves() {
    let reports = [standby(NEW, 5), standby(NEW, 5), standby(NEW, 9)];
    assert_eq!(plan(&reports), switch_to(NEW));
    assert_eq!(plan(&[database(NEW, 5), database(NEW, 7), database(NEW, 9)]), switch_to(NEW));
    assert_waits(group(&charge(OLD), &reports).plan(&reports[0], at(9), false, true), "the members fetch");
    assert_waits(plan(&[standby(NEW, 9), standby(THIRD, 5), standby(OLD, 5)]), "runs on 1 of the 2 voters");
}

#[test]
fn unverified_or_migrated_state_needs_a_majority_even_if_none_serves() {
    let flaw = Flaw { release: release(OLD), has_other_values: false, error: String::new() };
    let unverified = Report { snapshot: at(5), unverified: vec![Unverified { end: at(9), flaw }], ..standby(NEW, 9) };
    let migration = Some(crate::builds::report::MigrationReport { from: at(9), through: at(9), digest: 1 });
    let migrated = standby_with(NEW, StandbyReport { migration, reached: at(9), ..passed() });
    for single in [unverified, migrated] {
        assert!(!matches!(plan(&[standby(NEW, 5), standby(NEW, 5), single.clone()]), Plan::Append(_)));
        assert_eq!(plan(&[standby(NEW, 5), single.clone(), single]), switch_to(NEW));
    }
}

#[test]
fn only_the_latest_database_replays() {
    let accepting = |reached| {
        let standby = StandbyReport { accepts_replay: true, is_on_disk: true, reached: at(reached), ..passed() };
        Report { snapshot: at(2), ..standby_with(NEW, standby) }
    };
    let replay = Switch { replayed_by: Some(NodeId::new(2)), ..Switch::to(release(NEW)) };
    assert_eq!(plan(&[accepting(5), accepting(7), Report { snapshot: at(4), ..accepting(6) }]), Plan::Append(replay));
    assert_waits(plan(&[accepting(5), database(NEW, 7), accepting(6)]), "at entry 7");
    assert_waits(plan(&[accepting(5), Report { snapshot: at(6), ..accepting(7) }]), "the members fetch");
}

#[test]
fn replay_of_a_database_is_accepted_only_from_the_named_entry_on() {
    assert_waits(plan(&[database(NEW, 5), database(NEW, 7), database(NEW, 6)]), "accept_replay set to 0000000a@7;");
    let accepts = |value, reached| crate::builds::is_replay_accepted(Some(value), "0000000a", at(reached));
    assert!(accepts("x,0000000a@7", 7) && accepts("0000000a", 1));
    assert!(!accepts("0000000a@7", 6) && !accepts("0000000b@7", 7) && !accepts("0000000a@", 7));
}

#[test]
fn build_in_charge_without_a_state_names_the_way_to_one() {
    let switched = Switch::to(release(NEW)).charge_at(at(8));
    let plan = |reports: &[Report]| plan_in(&group(&switched, reports));
    assert_waits(plan(&[database(NEW, 5), database(NEW, 5), database(OLD, 7)]), "Start it on node 3");
    assert_waits(plan(&[database(NEW, 5), database(NEW, 5)]), "Start the earlier build on one node");
    assert_waits(plan(&[standby(NEW, 5), standby(NEW, 5)]), "Restore a backup");
}

#[test]
fn four_and_five_voters_switch_at_the_third_standby() {
    for voters in [4, 5] {
        let with_standbys = |count| [vec![serving(OLD); voters - count], vec![standby(NEW, 9); count]].concat();
        assert_waits(plan(&with_standbys(2)), "runs on 2 of the voters, and the switch needs 3");
        assert_eq!(plan(&with_standbys(3)), switch_to(NEW));
    }
}

#[test]
fn learners_and_stopping_standbys_do_not_count() {
    let charge = charge(OLD);
    let reports = [serving(OLD), serving(OLD), standby(NEW, 9), standby(NEW, 9)];
    let mut group = group(&charge, &reports);
    group.members[3].is_voter = false;
    assert_waits(plan_in(&group), "runs on 1 of the voters, and the switch needs 2");

    let stopping = Report { is_stopping: true, ..standby(NEW, 9) };
    assert_waits(plan(&[serving(OLD), stopping, standby(NEW, 9)]), "runs on 1 of the voters");
}

#[test]
fn three_builds_switch_only_to_one_with_a_majority() {
    assert_waits(plan(&[serving(OLD), standby(NEW, 9), standby(THIRD, 9)]), "runs on 1 of the voters");
    let five = [serving(OLD), standby(THIRD, 9), standby(THIRD, 9), standby(THIRD, 9), standby(NEW, 9)];
    assert_eq!(plan(&five), switch_to(THIRD));
}

#[test]
fn member_holds_the_switch_also_while_it_is_silent() {
    let charge = charge(OLD);
    let reports = [serving(OLD), standby(NEW, 9), standby(NEW, 9), Report { holds_switch: true, ..serving(OLD) }];
    let mut group = group(&charge, &reports);
    group.members[3].is_voter = false;
    assert_waits(plan_in(&group), "node 4 holds the switch to build 0000000b");
    group.members[3].report = None;
    assert_waits(plan_in(&group), "node 4 holds the switch to build 0000000b");
}

#[test]
fn only_a_passed_trial_counts_while_a_voter_serves() {
    let trials = [
        (Trial::NotBegun, "load the state as a trial"),
        (Trial::Untimed, "load the state as a trial"),
        (Trial::TooSlow("slow".to_owned()), "has failed its trial on node 3: slow"),
        (Trial::Failed("lossy".to_owned()), "has failed its trial on node 3: lossy"),
    ];
    for (trial, text) in trials {
        assert_waits(plan(&[serving(OLD), standby(NEW, 9), with_trial(trial, 9)]), text);
    }
}

#[test]
fn time_of_the_trial_does_not_matter_if_no_voter_serves() {
    assert_eq!(plan(&[with_trial(Trial::Untimed, 9), with_trial(Trial::TooSlow(String::new()), 9)]), switch_to(NEW));
    assert_waits(plan(&[with_trial(Trial::Failed("lossy".to_owned()), 9)]), "lossy");
}

#[test]
fn stopping_leader_begins_no_pause() {
    let leader = Report { is_stopping: true, ..serving(OLD) };
    assert_waits(plan(&[leader, standby(NEW, 5), standby(NEW, 5)]), "node 1 has yet to store the last state");
}

#[test]
fn standby_that_stops_asks_for_no_switch() {
    let left = Report { is_stopping: true, ..standby(OLD, 5) };
    assert_eq!(plan_in(&group(&charge(NEW), &[serving(NEW), serving(NEW), left])), Plan::Nothing);
}

#[test]
fn members_left_behind_are_no_failed_rollout() {
    let left = StandbyReport { is_left_behind: true, trial: Trial::Failed("lossy".to_owned()), ..passed() };
    let reports = [serving(NEW), serving(NEW), standby_with(OLD, left)];
    assert_waits(plan_in(&group(&charge(NEW), &reports)), "yet to replace the earlier build 0000000a on 1");
}

#[test]
fn another_architecture_joins_the_release_without_a_transfer() {
    let first = named(OLD, "x86", "v1");
    let second = named(NEW, "arm", "v1");
    let charge = Switch::to(Release::of(&first, [])).charge_at(at(2));
    let reports =
        [Report { build: first.clone(), ..serving(OLD) }, Report { build: second.clone(), ..standby(NEW, 5) }];
    assert_eq!(plan_in(&group(&charge, &reports)), Plan::Append(Switch::to(Release::of(&first, [&second]))));
}

#[test]
fn forgotten_name_does_not_save_the_transfer() {
    let first = named(OLD, "x86", "v1");
    let charge = Switch::to(Release::of(&first, [])).charge_at(at(2));
    let next = Report { build: named(NEW, "x86", "v1"), ..standby(NEW, 5) };
    let reports = [Report { build: first, ..serving(OLD) }, next.clone(), next];
    assert_eq!(plan_in(&group(&charge, &reports)), Plan::Pause(4_000));
}

#[test]
fn forgotten_name_keeps_the_old_executable_of_another_architecture_out() {
    let old_arm = named(THIRD, "arm", "v1");
    let charge = Switch::to(Release::of(&named(OLD, "x86", "v1"), [&old_arm])).charge_at(at(2));
    let next = Report { build: named(NEW, "x86", "v1"), ..standby(NEW, 9) };
    let reports = [Report { build: old_arm.clone(), ..serving(THIRD) }, next.clone(), next];
    let Plan::Append(switch) = plan_in(&group(&charge, &reports)) else { panic!("both standbys have the whole log") };
    let release = switch.to.with([&old_arm]);
    assert_eq!([NEW, THIRD].map(|executable| release.contains(executable)), [true, false]);
}

#[test]
fn standbys_of_two_architectures_make_one_majority() {
    let x86 = Report { build: named(NEW, "x86", "v2"), ..standby(NEW, 9) };
    let arm = Report { build: named(THIRD, "arm", "v2"), ..standby(THIRD, 9) };
    let plan = plan(&[serving(OLD), x86, arm]);
    assert!(matches!(&plan, Plan::Append(switch) if switch.to.contains(NEW) && switch.to.contains(THIRD)), "{plan:?}");
}

#[test]
fn mixed_builds_return_when_all_members_allow_them() {
    let allows = |report| Report { is_wanted: false, ..report };
    let last = Plan::Append(Switch { ends: true, ..Switch::to(release(OLD)) });
    assert_eq!(plan(&[allows(serving(OLD)), allows(serving(OLD))]), last);
    assert_eq!(plan(&[allows(serving(OLD)), serving(OLD)]), Plan::Nothing);
    assert_waits(plan(&[allows(serving(OLD)), allows(standby(NEW, 9))]), "runs on 1 of the voters");
}

#[test]
fn commands_after_the_last_snapshot_need_the_operator() {
    let reports = [standby(NEW, 5), standby(NEW, 5), standby(NEW, 5)];
    for text in ["at entry 5", "accept_replay set to 0000000a", "DEPLOYING.md#after-a-crash-of-all-nodes"] {
        assert_waits(plan(&reports), text);
    }
}

#[test]
fn member_that_accepts_the_replay_is_chosen_for_it() {
    let replay = Switch { replayed_by: Some(NodeId::new(2)), ..Switch::to(release(NEW)) };
    assert_eq!(plan(&[standby(NEW, 5), accepting_replay(5), standby(NEW, 5)]), Plan::Append(replay));
}

#[test]
fn no_replay_is_ordered_if_a_snapshot_has_all_commands() {
    assert_eq!(plan(&[accepting_replay(9), accepting_replay(9)]), switch_to(NEW));
}

#[test]
fn advice_after_a_hand_over_does_not_ask_for_another_one() {
    let giver = Report { duty: Duty::HandsOver { has_stored_all: true }, snapshot: at(5), ..serving(OLD) };
    assert_waits(plan(&[standby(NEW, 5), standby(NEW, 5), giver]), "has handed its state over on node 3");
}

#[test]
fn replay_waits_for_every_newer_state() {
    let fetching = "the members fetch the last state of build 0000000a";
    let handing_over = |has_stored_all| Report { duty: Duty::HandsOver { has_stored_all }, ..serving(OLD) };
    let plan_with = |third| plan(&[accepting_replay(5), accepting_replay(5), third]);
    assert_waits(plan_with(standby(NEW, 7)), fetching);
    assert_waits(plan_with(serving(OLD)), fetching);
    assert_waits(plan_with(Report { is_stopping: true, ..serving(OLD) }), "node 3 has yet to store the last state");
    assert_waits(plan_with(handing_over(false)), "If it hangs, kill it");
    assert!(matches!(plan_with(handing_over(true)), Plan::Append(Switch { replayed_by: Some(_), .. })));

    let charge = charge(OLD);
    let reports = [accepting_replay(5), accepting_replay(5)];
    assert_waits(group(&charge, &reports).plan(&reports[0], at(9), false, true), fetching);
}

#[test]
fn replay_is_named_with_the_losses_of_all_standbys_but_not_ordered_for_them() {
    let lossy = |value: &str, reached, accepts_replay| {
        let trial = Trial::Failed("it would drop".to_owned());
        let dropped = Some("`fees`".to_owned());
        let accept_value = Some(value.to_owned());
        let refused = StandbyReport { trial, dropped, accept_value, awaits_acceptance: true, ..passed() };
        standby_with(NEW, StandbyReport { accepts_replay, reached: at(reached), ..refused })
    };
    assert_waits(plan(&[lossy("x86", 5, false), lossy("arm", 5, false)]), "accept_replay set to 0000000a,x86,arm;");
    assert_waits(plan(&[lossy("x86", 9, false), lossy("x86", 9, false)]), "has failed its trial");
    assert_waits(plan(&[lossy("x86", 5, true), lossy("x86", 5, true)]), "has failed its trial");
}

#[test]
fn replay_is_named_at_once_if_the_state_may_have_other_values() {
    let changed = || {
        let trial = Trial::Failed("it may load other values".to_owned());
        let refused = StandbyReport { trial, accept_value: Some("x86".to_owned()), ..passed() };
        standby_with(NEW, StandbyReport { awaits_acceptance: true, reached: at(5), ..refused })
    };
    assert_waits(plan(&[changed(), changed()]), "accept_replay set to 0000000a,x86;");
}

#[test]
fn earlier_schema_replays_no_command_of_a_build_that_has_migrated() {
    let migrated = Switch::to(Release::of(&BuildId { schema: 1, ..build(OLD) }, [])).charge_at(at(2));
    let with_schema = |schema| Report { build: BuildId { schema, ..build(NEW) }, ..accepting_replay(5) };
    assert_waits(plan_in(&group(&migrated, &[with_schema(0)])), "never runs its commands");
    assert!(matches!(plan_in(&group(&migrated, &[with_schema(1)])), Plan::Append(_)));
}

#[test]
fn plan_asks_for_an_option_only_if_one_helps() {
    let after = |trial| plan(&[serving(OLD), with_trial(trial, 5)]);
    assert!(matches!(after(Trial::TooSlow("slow".to_owned())), Plan::AskForOption(_)));
    assert!(matches!(after(Trial::Failed("unknown variant".to_owned())), Plan::Wait(_)));
    assert!(matches!(after(Trial::Passed), Plan::Wait(_)));
    let lossy = StandbyReport { trial: Trial::Failed("it would drop".to_owned()), awaits_acceptance: true, ..passed() };
    assert!(matches!(plan(&[serving(OLD), standby_with(NEW, lossy)]), Plan::AskForOption(_)));
}
