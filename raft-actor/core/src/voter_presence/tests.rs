//! Tests of the rule that the present voters must remain a majority.

use super::AbsenceReason::{Behind, Damaged, Full, Silent};
use super::ChangeOrigin::{Automatic, Forced, Operator};
use super::*;
use crate::testing::{configuration, id};

fn presence_with_absent(absent: &[(u64, AbsenceReason)]) -> PresenceFindings {
    let absent = absent.iter().map(|(n, absence)| (id(*n), *absence)).collect();
    PresenceFindings { absent, caught_up: BTreeSet::new(), is_over: true }
}

fn check_change(presence: &PresenceFindings, from: &[u64], to: &[u64], origin: ChangeOrigin) -> Option<bool> {
    let from = configuration(from.iter().copied());
    let to = configuration(to.iter().copied());
    presence.allows_change(&from, &to.voters, origin).map(|outcome| outcome.is_ok())
}

#[test]
fn healthy_voter_stays_while_another_is_absent() {
    for absence in [Silent, Damaged, Full, Behind] {
        let presence = presence_with_absent(&[(3, absence)]);
        assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 3], Operator), Some(false), "{absence:?}");
        assert_eq!(check_change(&presence, &[1, 2, 3], &[2, 3], Operator), Some(false), "{absence:?}");
        assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2], Operator), Some(true), "{absence:?}");
        assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 3], Forced), Some(true), "{absence:?}");
        let may_stop = |n| presence.allows_stop([&configuration(1..=3)], id(n)).map(|outcome| outcome.is_ok());
        assert_eq!([1, 2, 3].map(may_stop), [Some(false), Some(false), Some(true)], "{absence:?}");
    }
}

#[test]
fn presence_check_waits_for_late_replies_only_to_refuse() {
    let presence = PresenceFindings { is_over: false, ..presence_with_absent(&[(3, Silent)]) };
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 3], Operator), None);
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2], Operator), Some(true));
}

/// A future voter counts for an operator's change, unless it is silent and would get its vote at once.
#[test]
fn silent_future_voter_counts_only_in_operator_change() {
    let mut presence = presence_with_absent(&[(3, Silent), (4, Silent)]);
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2, 3, 4], Operator), Some(true), "it is checked again");
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2, 3, 4], Automatic), Some(false));
    assert_eq!(check_change(&presence, &[1], &[1, 2], Automatic), Some(true));
    presence.caught_up.insert(id(4));
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2, 3, 4], Operator), Some(false));
}

#[test]
fn operator_can_change_members_despite_full_disks() {
    let presence = presence_with_absent(&[(2, Full), (3, Full)]);
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2, 3, 4], Operator), Some(true));
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2], Operator), Some(true));
    assert_eq!(check_change(&presence, &[1, 2, 3], &[1, 2], Automatic), Some(false));
    assert_eq!(
        check_change(&presence_with_absent(&[(2, Full), (3, Silent)]), &[1, 2, 3], &[1, 3], Operator),
        Some(false)
    );
}

#[test]
fn stop_needs_both_majorities_while_joint() {
    let joint = Configuration { voters_outgoing: configuration(1..=3).voters, ..configuration([1, 2, 4]) };
    let outcome = presence_with_absent(&[(3, Silent)]).allows_stop([&joint], id(2)).expect("decided");
    let reason = outcome.expect_err("the old voters need node 2").to_string();
    assert_eq!(reason, "1 of the voters 1, 2, 3 would be left, and a majority is 2; node 3 does not answer");
    assert_eq!(presence_with_absent(&[(3, Silent)]).allows_stop([&joint], id(4)), Some(Ok(())));
    assert!(
        matches!(presence_with_absent(&[]).allows_stop([&configuration([1])], id(1)), Some(Err(_))),
        "the only voter"
    );
}
