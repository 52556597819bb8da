//! Which unverified snapshots a member keeps, gives and loads.

use super::*;
use crate::encoding::{decode_record, encode_to_vec};

fn unverified(writer: u64, end: u64) -> Unverified {
    Unverified { end: at(end), flaw: Flaw { release: release(writer), has_other_values: false, error: "e".to_owned() } }
}

fn giver() -> Report {
    Report { snapshot: at(5), unverified: vec![unverified(OLD, 9)], ..serving(OLD) }
}

fn asking(loads_unverified: bool) -> Report {
    standby_with(NEW, StandbyReport { wants: at(8), loads_unverified, ..passed() })
}

fn progress(reached: u64) -> StandbyProgress {
    let loaded = StandbyProgress::new(LoadOutcome::Loaded { dropped: Default::default() }, at(reached), false);
    StandbyProgress { scanned: at(100), ..loaded }
}

fn choice(charge: &Charge, reports: &[Report], reached: u64) -> Option<(u64, u64)> {
    let (giver, end) = group(charge, reports).choose_unverified(NodeId::new(1), &progress(reached), at(5))?;
    Some((giver.get(), end.get()))
}

#[test]
fn newest_of_the_last_two_builds_stay_until_a_snapshot_covers_them() {
    let stored =
        [unverified(OLD, 3), unverified(NEW, 5), unverified(NEW, 6), unverified(THIRD, 8), unverified(THIRD, 9)];
    let kept = |verified| {
        Vec::from_iter(stored.iter().filter(|one| is_needed(one, &stored, at(verified))).map(|one| one.end.get()))
    };
    assert_eq!([kept(0), kept(6), kept(9)], [vec![6, 9], vec![9], vec![]]);
}

#[test]
fn standby_of_an_earlier_release_keeps_waiting_for_a_verified_snapshot() {
    let charge = charge(OLD);
    assert_eq!(group(&charge, &[asking(true), giver()]).wanted_of(&giver()), at(0));
    assert_eq!(group(&charge, &[asking(false), giver()]).wanted_of(&giver()), at(8));
    assert_eq!(choice(&charge, &[asking(false), giver()], 5), None);
}

#[test]
fn standby_prefers_its_own_copy_and_takes_none_of_its_own_build() {
    assert_eq!(choice(&charge(OLD), &[asking(true), giver()], 5), Some((2, 9)));
    let holder = Report { unverified: vec![unverified(OLD, 9), unverified(NEW, 12)], ..asking(true) };
    assert_eq!(choice(&charge(OLD), &[holder, giver()], 5), Some((1, 9)));
}

#[test]
fn member_that_has_given_up_its_charge_does_not_go_back() {
    let charge = Switch::to(release(THIRD)).charge_at(at(21));
    assert_eq!(choice(&charge, &[asking(true), giver()], 20), None);
}

#[test]
fn replay_does_not_begin_at_an_unverified_state() {
    assert!(progress(9).may_replay());
    assert!(!StandbyProgress { unverified: Some(Box::new(unverified(OLD, 9))), ..progress(9) }.may_replay());
}

#[test]
fn unverified_snapshot_has_its_documented_bytes() {
    let bytes =
        b"\x82\xa3end\x09\xa4flaw\x83\xa7release\x91\x83\xaaexecutable\x0a\xacarchitecture\xa3x86\xa7release\xc0\
        \xb0has_other_values\xc2\xa5error\xa1e";
    assert_eq!(encode_to_vec(&unverified(OLD, 9)).unwrap(), bytes);
    assert_eq!(decode_record::<Unverified>(bytes).unwrap(), unverified(OLD, 9));
}

#[test]
fn standby_takes_none_before_it_has_read_the_last_switch() {
    let charge = Charge { since: at(12), ..charge(NEW) };
    let reports = [asking(true), giver()];
    let choose = |scanned| {
        let progress = StandbyProgress { scanned: at(scanned), ..progress(5) };
        group(&charge, &reports).choose_unverified(NodeId::new(1), &progress, at(5)).map(|(_, end)| end.get())
    };
    assert_eq!([choose(11), choose(12)], [None, Some(9)]);
}

#[test]
fn standby_keeps_its_giver_when_another_standby_has_got_the_file() {
    let faster = Report { unverified: vec![unverified(OLD, 9)], ..asking(true) };
    assert_eq!(choice(&charge(OLD), &[asking(true), giver(), faster], 5), Some((2, 9)));
}
