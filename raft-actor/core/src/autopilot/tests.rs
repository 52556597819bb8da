//! Tests of the membership changes that a leader makes without an operator.

use proptest::prelude::*;

use super::*;
use crate::testing::{configuration, id};
use crate::{AbsenceReason, DirectoryId};

const MINUTE: Duration = Duration::from_secs(60);

fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().map(|n| id(*n)).collect()
}

fn joiners(ids: impl IntoIterator<Item = u64>) -> Vec<WaitingServer> {
    ids.into_iter().map(|n| WaitingServer { id: id(n), address: format!("n{n}") }).collect()
}

/// Returns the state of a leader's membership checks, in which each of the given members has been silent for the given
/// time.
fn autopilot(rules: AutopilotRules, absences: &[(u64, Duration)]) -> Autopilot {
    let silent =
        absences.iter().filter(|(_, absence)| !absence.is_zero()).map(|(n, _)| (id(*n), AbsenceReason::Silent));
    let presence = PresenceFindings { absent: silent.collect(), is_over: true, ..PresenceFindings::default() };
    Autopilot {
        absences: absences.iter().map(|(n, absence)| (id(*n), *absence)).collect(),
        presence,
        ..Autopilot::new(rules)
    }
}

const ADDS: AutopilotRules = AutopilotRules { adds_servers: true, replaces_after: None };
const REPLACES: AutopilotRules = AutopilotRules { adds_servers: false, replaces_after: Some(MINUTE) };
const BOTH: AutopilotRules = AutopilotRules { adds_servers: true, ..REPLACES };

fn voters_after(autopilot: &Autopilot, voters: &[u64], newcomers: &[u64]) -> Option<BTreeSet<NodeId>> {
    let change = autopilot.next_change(&configuration(voters.iter().copied()), &joiners(newcomers.iter().copied()));
    change.map(|membership| membership.voters)
}

/// A server that waits is added unless the voters need each other for a majority.
#[test]
fn pending_server_is_added_only_when_safe() {
    let all_present = autopilot(ADDS, &[]);
    assert_eq!(voters_after(&all_present, &[1], &[2, 3]), Some(ids(&[1, 2])), "one at a time");
    assert_eq!(voters_after(&all_present, &[1, 2, 3], &[4]), Some(ids(&[1, 2, 3, 4])));
    assert_eq!(voters_after(&all_present, &[1, 2, 3], &[]), None);
    assert_eq!(voters_after(&autopilot(REPLACES, &[]), &[1, 2, 3], &[4]), None, "it may only replace");
    let one_gone = autopilot(ADDS, &[(3, MINUTE)]);
    assert_eq!(voters_after(&one_gone, &[1, 2, 3], &[4]), None, "if server 4 failed, two of four would be no majority");
    assert_eq!(voters_after(&one_gone, &[1, 2, 3, 4, 5], &[6]), Some(ids(&[1, 2, 3, 4, 5, 6])));
    let many = autopilot(ADDS, &[]).next_change(&configuration(1..=7), &joiners([8])).expect("a change");
    assert_eq!((many.voters.len(), many.learners), (VOTERS_MAX, ids(&[8])));
}

#[test]
fn pending_server_replaces_longest_absent_voter() {
    let gone = autopilot(REPLACES, &[(2, MINUTE), (3, 2 * MINUTE), (4, MINUTE / 2)]);
    assert_eq!(voters_after(&gone, &[1, 2, 3, 5, 6], &[7]), Some(ids(&[1, 2, 5, 6, 7])));
    assert_eq!(voters_after(&gone, &[1, 4, 5], &[7]), None, "server 4 may come back");
    assert_eq!(voters_after(&gone, &[1, 2, 3, 4, 5], &[7]), None, "a majority is gone");
    assert_eq!(voters_after(&gone, &[1, 2, 5], &[]), None, "no server could take its place");
}

#[test]
fn member_with_new_disk_is_removed_then_added() {
    assert_eq!(voters_after(&autopilot(ADDS, &[(3, MINUTE)]), &[1, 2, 3], &[3]), Some(ids(&[1, 2])));
    assert_eq!(voters_after(&autopilot(ADDS, &[]), &[1, 2], &[3]), Some(ids(&[1, 2, 3])));
    let voters = voters_after(&autopilot(ADDS, &[]), &[1, 2, 3], &[3]);
    assert_eq!(voters, None, "the member with the old disk still answers");
    let voters = voters_after(&autopilot(REPLACES, &[(3, MINUTE)]), &[1, 2, 3], &[3]);
    assert_eq!(voters, None, "it could not be added again");
}

#[test]
fn full_or_damaged_disk_makes_voter_count_as_absent() {
    for absence in [AbsenceReason::Full, AbsenceReason::Damaged] {
        let mut autopilot = autopilot(ADDS, &[]);
        autopilot.presence.absent.insert(id(3), absence);
        assert_eq!(voters_after(&autopilot, &[1, 2, 3], &[4]), None, "{absence:?}");
    }
}

#[test]
fn replaced_disk_gets_its_old_role_back() {
    let with_learner = Configuration { learners: ids(&[4]), ..configuration([1, 2, 3]) };
    let change = autopilot(ADDS, &[(4, MINUTE)]).next_change(&with_learner, &joiners([4]));
    assert_eq!(change, None, "a learner keeps its place");
    let after_removal = Autopilot { former_voters: ids(&[9]), ..autopilot(ADDS, &[]) };
    assert_eq!(voters_after(&after_removal, &[1, 2, 3, 4, 5, 6], &[8, 9]), Some(ids(&[1, 2, 3, 4, 5, 6, 9])));
    assert_eq!(voters_after(&after_removal, &[1, 2, 3, 4, 5, 6, 7], &[9]), Some(ids(&[1, 2, 3, 4, 5, 6, 7, 9])));
    let voters = voters_after(&autopilot(BOTH, &[(3, MINUTE)]), &[1, 2, 3], &[3, 4]);
    assert_eq!(voters, Some(ids(&[1, 2])), "not by a spare");
}

#[test]
fn dead_voter_is_replaced_before_a_server_is_added() {
    assert_eq!(voters_after(&autopilot(BOTH, &[(5, MINUTE / 2)]), &[1, 2, 3, 4, 5], &[6]), None, "it may be needed");
    let mut gone = autopilot(BOTH, &[(3, MINUTE)]);
    assert_eq!(revised_voters(&mut gone, &automatic_change(&[1, 2, 3, 4]), &[]), Some((ids(&[1, 2, 4]), ids(&[]))));
}

/// Returns a configuration of the voters 1, 2 and 3 that waits for an operator's change to these voters.
fn operator_change(voters: &[u64]) -> Configuration {
    let wish = TargetMembership { voters: ids(voters), learners: ids(&[]) };
    let first = configuration([1, 2, 3]);
    Configuration { learners: &wish.voters - &first.voters, wish: Some(wish), ..first }
}

/// Like `requested`, for a change that a leader has chosen.
fn automatic_change(voters: &[u64]) -> Configuration {
    let waiting = operator_change(voters);
    Configuration { directories: waiting.learners.iter().map(|id| (*id, DirectoryId(7))).collect(), ..waiting }
}

fn revised_voters(
    autopilot: &mut Autopilot,
    now: &Configuration,
    spares: &[u64],
) -> Option<(BTreeSet<NodeId>, BTreeSet<NodeId>)> {
    let membership =
        autopilot.revise_pending_change(now, now.wish.as_ref().expect("a wish"), &joiners(spares.iter().copied()))?;
    Some((membership.voters, membership.learners))
}

/// Lets server 4 lack the same entries for this time.
fn stall_joiner(autopilot: &mut Autopilot, time: Duration) {
    autopilot.attempts.reset_progress();
    (0..2).for_each(|_| autopilot.attempts.record_progress([(id(4), 100)].into_iter(), time));
}

#[test]
fn stalled_joiner_is_dropped_and_retried_last() {
    let mut autopilot = autopilot(ADDS, &[]);
    let addition = automatic_change(&[1, 2, 3, 4]);
    stall_joiner(&mut autopilot, STALL_TIMEOUT_MIN / 2);
    assert_eq!(revised_voters(&mut autopilot, &addition, &[]), None);
    stall_joiner(&mut autopilot, STALL_TIMEOUT_MIN);
    assert_eq!(revised_voters(&mut autopilot, &addition, &[]), Some((ids(&[1, 2, 3]), ids(&[]))));
    assert_eq!(voters_after(&autopilot, &[1, 2, 3], &[4]), None, "not at once");
    stall_joiner(&mut autopilot, STALL_TIMEOUT_MIN);
    assert_eq!(voters_after(&autopilot, &[1, 2, 3], &[4, 5]), Some(ids(&[1, 2, 3, 5])));
    assert_eq!(voters_after(&autopilot, &[1, 2, 3], &[4]), Some(ids(&[1, 2, 3, 4])));
    assert_eq!(revised_voters(&mut autopilot, &addition, &[]), None, "the second attempt gets twice the time");
}

#[test]
fn joiner_progress_needs_a_new_best_lag() {
    let mut attempts = PromotionAttempts::default();
    let mut stalled_after = |missing, snapshot_bytes| {
        attempts.record_progress([(id(4), missing)].into_iter(), POLL_INTERVAL);
        attempts.snapshot_received(id(4), snapshot_bytes);
        attempts.stalled_for(id(4)).as_secs()
    };
    let seen = [(100, 0), (110, 5), (120, 9), (130, 2), (140, 9), (50, 0), (70, 0), (60, 0)];
    assert_eq!(seen.map(|(missing, bytes)| stalled_after(missing, bytes)), [0, 0, 0, 1, 2, 0, 1, 2]);
}

/// An operator's change may stall for five minutes, unless a voter has to be replaced.
#[test]
fn operator_change_may_stall_for_five_minutes() {
    let mut autopilot = autopilot(REPLACES, &[(3, MINUTE)]);
    let addition = operator_change(&[1, 2, 3, 4, 5]);
    stall_joiner(&mut autopilot, MINUTE);
    assert_eq!(revised_voters(&mut autopilot, &addition, &[]), None);
    assert_eq!(revised_voters(&mut autopilot, &addition, &[6]), Some((ids(&[1, 2, 3, 5]), ids(&[]))));
    stall_joiner(&mut autopilot, STALL_TIMEOUT_MAX);
    assert_eq!(revised_voters(&mut autopilot, &operator_change(&[1, 2, 4]), &[]), Some((ids(&[1, 2, 3]), ids(&[]))));
}

/// An automatic replacement ends when the voter returns, but an operator's replacement continues.
#[test]
fn returning_voter_cancels_automatic_replacement() {
    assert_eq!(revised_voters(&mut autopilot(REPLACES, &[(3, MINUTE)]), &automatic_change(&[1, 2, 4]), &[]), None);
    assert_eq!(
        revised_voters(&mut autopilot(REPLACES, &[]), &automatic_change(&[1, 2, 4]), &[]),
        Some((ids(&[1, 2, 3]), ids(&[])))
    );
    assert_eq!(revised_voters(&mut autopilot(REPLACES, &[]), &operator_change(&[1, 2, 4]), &[]), None);
}

proptest! {
    /// The servers that answer now are a majority before and after every change, even if the new server fails. And no
    /// server that answers loses its vote.
    #[test]
    fn no_change_puts_the_majority_at_risk(
        voters in 1_u64..10,
        absent in prop::collection::btree_map(2_u64..10, 0_u64..200, 0..6),
        newcomers in prop::collection::btree_set(2_u64..14, 0..4),
        adds_servers: bool,
        replaces_after in prop::option::of(0_u64..150),
    ) {
        let rules = AutopilotRules { adds_servers, replaces_after: replaces_after.map(Duration::from_secs) };
        let absences: Vec<_> = absent.iter().map(|(n, seconds)| (*n, Duration::from_secs(*seconds))).collect();
        let autopilot = autopilot(rules, &absences);
        let before = configuration(1..=voters);
        let Some(after) = autopilot.next_change(&before, &joiners(newcomers)) else { return Ok(()) };
        let answers = |id: &&NodeId| autopilot.silent_for(**id).is_zero();
        let present: BTreeSet<NodeId> = before.voters.iter().filter(answers).copied().collect();
        prop_assert!(present.len() * 2 > before.voters.len());
        prop_assert!(present.len() * 2 > after.voters.len() || before.voters.len() == 1);
        prop_assert!(present.is_subset(&after.voters));
        prop_assert!(before.voters.symmetric_difference(&after.voters).count() <= 2);
        prop_assert!(after.voters.is_disjoint(&after.learners));
        for removed in before.voters.difference(&after.voters) {
            let limit = if after.addresses.is_empty() { Some(DISK_LOST_AFTER) } else { rules.replaces_after };
            prop_assert!(limit.is_some_and(|limit| autopilot.silent_for(*removed) >= limit));
        }
    }
}
