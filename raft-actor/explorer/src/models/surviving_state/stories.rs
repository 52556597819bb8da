//! A run of each known exception, similar runs that lose nothing, and the wrong variants of the rule that the model refutes.

use super::Step::{CutOff, Demote, Elect, Reconnect, RecordFails, Snapshot};
use super::exceptions::{
    FLAW_AND_CHANGED_RULE, FLAWED_LEADER, FORGOTTEN_ANSWER, FORGOTTEN_COPY, FORGOTTEN_LEADER, Harm, LOST_ON_ALL,
    MISSED_TERM, NEW_MEMBER_REPLAYS, SILENT_LEARNER, UNCOMPARED_LEADER,
};
use super::property::Notes;
use super::{BrokenRule, NEW, OLD, Step, SurvivalBounds, SurvivingState};
use crate::models::{self, System};
use crate::search::{SearchOptions, Witnesses};

/// One thread always finds the same one of several shortest counterexamples.
const ONE_THREAD: SearchOptions<'_> =
    SearchOptions { threads: 1, memory_bytes_max: usize::MAX, history_bytes_max: usize::MAX, on_progress: &|_| {} };
const WRITE: Step = Step::Write { flawed: None };
const CHECK: Step = Step::Check { late: None };
const ANY_EVENT: SurvivalBounds = SurvivalBounds {
    writes: 2,
    demotions: 1,
    elections: 2,
    restarts: 4,
    absences: 1,
    flaws: 1,
    snapshots: 1,
    new_members: 1,
    accepted_replays: 1,
    failing_records: 1,
    ..SurvivalBounds::NONE
};
const ONE_UPGRADED: SurvivalBounds = SurvivalBounds { upgraded: 1, ..ANY_EVENT };
const TWO_UPGRADED: SurvivalBounds = SurvivalBounds { upgraded: 2, ..ANY_EVENT };

fn flawed_write(member: usize) -> Step {
    Step::Write { flawed: Some(member) }
}

fn restart(member: usize, build: u8) -> Step {
    Step::Restart { member, is_crash: false, build, accepts_replay: false }
}

fn crash(member: usize, build: u8) -> Step {
    Step::Restart { member, is_crash: true, build, accepts_replay: false }
}

fn copy_to(member: usize) -> Step {
    Step::Replace { member, build: OLD, gets_snapshot: true }
}

/// Takes the steps, also beyond a loss. Returns each harm with the exception that covers it.
fn play(bounds: SurvivalBounds, steps: &[Step]) -> Vec<(Harm, Option<&'static str>)> {
    let mut system = SurvivingState::new(bounds);
    let witnesses = Witnesses::default();
    let mut notes = Notes::new(&witnesses);
    for step in steps {
        assert!(system.steps().contains(step), "{step:?} is not possible");
        system.carry_out(*step, &mut notes);
    }
    notes.losses.iter().map(|loss| (loss.harm, loss.exception())).collect()
}

#[test]
fn leader_with_a_flawed_answer_is_stopped_but_not_overwritten() {
    assert_eq!(play(ANY_EVENT, &[flawed_write(0), CHECK]), [(Harm::StopsKeeper, Some(FLAWED_LEADER))]);
}

/// The snapshot keeps the result that the client was told, and only the record says that this state has answered.
#[test]
fn leader_forgets_its_flawed_answer_only_if_it_cannot_store_it() {
    let story = [flawed_write(0), Snapshot(0), crash(0, OLD), Elect(0), CHECK];
    assert_eq!(play(ANY_EVENT, &story), [(Harm::StopsKeeper, Some(FLAWED_LEADER))]);
    let losses = play(ANY_EVENT, &[&[RecordFails(0)], &story[..]].concat());
    assert_eq!(losses, [(Harm::CheckAdvisesRepair, Some(FORGOTTEN_ANSWER))]);
}

#[test]
fn wrong_copy_and_its_source_do_not_confirm_each_other_without_the_right_member() {
    let story = [flawed_write(1), Elect(1), copy_to(0), CHECK, Step::Check { late: Some(2) }, CHECK];
    assert_eq!(play(ANY_EVENT, &story), []);
}

/// The right member takes part in the first check, but with another build.
#[test]
fn wrong_copy_and_its_source_do_not_confirm_each_other_beside_another_build() {
    let story = [flawed_write(1), restart(0, NEW), Elect(1), copy_to(2), CHECK, restart(0, OLD), CHECK];
    assert_eq!(play(ONE_UPGRADED, &story), []);
}

#[test]
fn wrong_copy_is_known_as_one_after_a_crash() {
    assert_eq!(play(ANY_EVENT, &[flawed_write(1), Elect(1), copy_to(0), crash(0, OLD), CHECK]), []);
}

/// The member has not stored that its state is a copy, so it counts as a second member that has computed the wrong results.
#[test]
fn wrong_copy_wins_if_the_member_cannot_store_that_it_is_one() {
    let copied = [RecordFails(2), CutOff(2), flawed_write(1), Elect(1), Snapshot(1), Reconnect(2)];
    let losses = play(ANY_EVENT, &[&copied[..], &[crash(2, OLD), CHECK]].concat());
    assert_eq!(losses, [(Harm::StopsKeeper, Some(FORGOTTEN_COPY))]);
}

/// Member 1 meets the old build before and after the term of the new one.
const MISSES_NEW_BUILD: [Step; 5] = [CutOff(1), Elect(2), WRITE, Elect(0), Reconnect(1)];

#[test]
fn rollback_keeps_the_results_of_a_missed_term() {
    let story = [&MISSES_NEW_BUILD[..], &[CHECK, restart(1, OLD), restart(1, NEW), CHECK]].concat();
    assert_eq!(play(TWO_UPGRADED, &story), []);
}

/// The upgraded member finds the write in its log, and takes it for one of the old build. A check confirms its right results, and the
/// rollback replaces them. The member is then unconfirmed, so it does not win.
#[test]
fn rollback_undoes_the_replay_of_a_missed_term_but_confirms_no_wrong_results() {
    let story = [&MISSES_NEW_BUILD[..], &[crash(1, NEW), CHECK, restart(1, OLD), restart(1, NEW), CHECK]].concat();
    assert_eq!(play(ONE_UPGRADED, &story), [(Harm::Rollback, Some(MISSED_TERM))]);
}

/// The leader loses its results in a crash. Only the learner has them, and it misses the check in which the voters agree.
#[test]
fn voters_overwrite_the_results_of_a_learner_that_has_never_voted() {
    let story = [WRITE, crash(0, NEW), Elect(2), Step::Check { late: Some(1) }, restart(1, NEW), CHECK];
    let losses = play(SurvivalBounds { has_learner: true, ..ONE_UPGRADED }, &story);
    assert_eq!(losses, [(Harm::CheckAdvisesRepair, Some(SILENT_LEARNER))]);
}

#[test]
fn voters_wait_for_a_learner_that_has_answered_a_write() {
    let story = [WRITE, Demote(0), Elect(1), Step::Check { late: Some(0) }, restart(0, NEW), CHECK];
    assert_eq!(play(TWO_UPGRADED, &story), []);
}

/// The new member takes its first leader for the one that has answered all earlier commands.
#[test]
fn new_member_without_a_snapshot_rolls_back_to_the_wrong_build() {
    let joins = Step::Replace { member: 0, build: NEW, gets_snapshot: false };
    let losses = play(ONE_UPGRADED, &[WRITE, Elect(2), joins, crash(0, OLD), restart(0, NEW)]);
    assert_eq!(losses, [(Harm::Rollback, Some(NEW_MEMBER_REPLAYS))]);
}

#[test]
fn member_that_has_not_stored_a_leader_rolls_its_results_back() {
    let rollback = [Elect(2), WRITE, Elect(1), restart(0, NEW), restart(0, OLD)];
    let losses = play(ONE_UPGRADED, &[&[RecordFails(0)], &rollback[..]].concat());
    assert_eq!(losses, [(Harm::Rollback, Some(FORGOTTEN_LEADER))]);
    assert_eq!(play(ONE_UPGRADED, &rollback), []);
}

/// The new build has answered the write, so the accepted results are the right ones.
#[test]
fn rollback_keeps_an_accepted_replay() {
    let accepts = Step::Restart { member: 0, is_crash: false, build: NEW, accepts_replay: true };
    assert_eq!(play(ONE_UPGRADED, &[Elect(2), WRITE, accepts, restart(0, OLD)]), []);
}

/// The new build replays the write after a crash, and all members agree. One cannot record that, and computes the old result again.
#[test]
fn results_that_return_after_all_members_have_agreed_are_overwritten() {
    let story = [WRITE, crash(0, NEW), RecordFails(0), Elect(1), CHECK, restart(0, OLD), restart(0, NEW), CHECK];
    assert_eq!(play(TWO_UPGRADED, &story), [(Harm::CheckAdvisesRepair, Some(LOST_ON_ALL))]);
}

/// Member 2 has the right results after its rollback, but is still unconfirmed. So the copy decides between it and the flawed source.
#[test]
fn flawed_state_and_its_copy_win_against_a_member_that_was_rolled_back() {
    let story = [flawed_write(1), Elect(1), copy_to(0), restart(2, OLD), CHECK];
    assert_eq!(play(ONE_UPGRADED, &story), [(Harm::CheckAdvisesRepair, Some(FLAW_AND_CHANGED_RULE))]);
}

/// The new member takes its first leader, which has another build, for the one that has answered the write. So it is unconfirmed.
#[test]
fn flawed_state_stops_a_new_member_that_has_replayed_the_log() {
    let joins = Step::Replace { member: 0, build: OLD, gets_snapshot: false };
    let losses = play(ONE_UPGRADED, &[flawed_write(1), Elect(2), joins, CHECK]);
    assert_eq!(losses, [(Harm::StopsKeeper, Some(FLAW_AND_CHANGED_RULE))]);
}

/// The flawed member misses the only check, and keeps its state through a clean upgrade. The halted member asks only for its standing.
#[test]
fn halted_member_names_a_flawed_leader_that_no_check_has_compared() {
    let story = [flawed_write(1), Step::Check { late: Some(1) }, crash(0, NEW), restart(1, NEW), Elect(1)];
    assert_eq!(play(ONE_UPGRADED, &story), [(Harm::HaltedMemberAdvisesRepair, Some(UNCOMPARED_LEADER))]);
}

#[test]
fn search_refutes_each_broken_rule() {
    let upgrade = SurvivalBounds { upgraded: 2, writes: 1, elections: 1, restarts: 1, ..SurvivalBounds::NONE };
    let copy = SurvivalBounds { has_new_build: false, upgraded: 0, restarts: 0, flaws: 1, new_members: 1, ..upgrade };
    let demotion = SurvivalBounds { demotions: 1, ..upgrade };
    for (bounds, rule, invariant) in [
        (SurvivalBounds { upgraded: 1, ..upgrade }, BrokenRule::MajorityAlwaysWins, "advice_keeps_results"),
        (upgrade, BrokenRule::AnyMajorityConfirms, "advice_keeps_results"),
        (copy, BrokenRule::AnswersAreNotNoted, "advice_keeps_results"),
        (copy, BrokenRule::CopyCountsAsVote, "advice_keeps_results"),
        (demotion, BrokenRule::NoLearnerHasAnswered, "advice_keeps_results"),
        (upgrade, BrokenRule::EveryOlderBuildRollsBack, "rollback_keeps_results"),
    ] {
        let explore =
            |broken_rule| models::explore(SurvivingState::new(SurvivalBounds { broken_rule, ..bounds }), ONE_THREAD);
        assert!(explore(None).is_exhausted, "{bounds:?}");
        let found = explore(Some(rule)).counterexample.map(|found| (found.violation.invariant, found.is_confirmed));
        assert_eq!(found, Some((invariant, true)), "{rule:?}");
    }
}

/// This run is longer than the scopes allow. Only the halted member 0 meets the leader with the new build, and all are rolled back.
#[test]
fn halted_member_has_to_store_the_builds_of_its_leaders() {
    let upgrade = [WRITE, CHECK, restart(2, NEW), crash(0, NEW), CutOff(1), Elect(2), WRITE];
    let story = [&upgrade[..], &[restart(2, OLD), restart(0, OLD), Elect(0), Reconnect(1), CHECK]].concat();
    assert_eq!(play(ANY_EVENT, &story), []);
    let broken = SurvivalBounds { broken_rule: Some(BrokenRule::HaltedMemberForgetsLeaders), ..ANY_EVENT };
    assert_eq!(play(broken, &story), [(Harm::StopsKeeper, None)]);
}
