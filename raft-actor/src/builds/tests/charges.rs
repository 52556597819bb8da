//! Which executables are one build, and which entries a build may pass.

use super::*;

#[test]
fn name_has_the_lower_eight_hex_digits() {
    assert_eq!(name_of(0x1234_5678_00ab_cdef), "00abcdef");
}

#[test]
fn only_the_build_in_charge_passes_a_command() {
    assert!(charge(OLD).may_pass(OLD, EntryKind::Command));
    assert!(!charge(OLD).may_pass(NEW, EntryKind::Command));
    assert!(charge(OLD).may_pass(NEW, EntryKind::Neutral));
    assert!(Charge::default().may_pass(NEW, EntryKind::Command));
}

#[test]
fn only_the_next_build_passes_a_switch() {
    let switch = Switch::to(release(NEW));
    for before in [Charge::default(), charge(OLD)] {
        let passes = [OLD, NEW, THIRD].map(|executable| before.may_pass(executable, EntryKind::Switch(&switch)));
        assert_eq!(passes, [false, true, false]);
    }
}

#[test]
fn no_build_passes_a_switch_that_orders_a_replay() {
    let switch = Switch { replayed_by: Some(NodeId::new(1)), ..Switch::to(release(NEW)) };
    assert!(!charge(OLD).may_pass(NEW, EntryKind::Switch(&switch)));
    assert!(!charge(NEW).may_pass(NEW, EntryKind::Switch(&switch)));
}

/// A standby still needs a snapshot from behind that entry, because it lacks the earlier commands.
#[test]
fn last_switch_stops_other_builds_and_then_excludes_none() {
    let switch = Switch { ends: true, ..Switch::to(release(OLD)) };
    assert!(!charge(OLD).may_pass(NEW, EntryKind::Switch(&switch)));
    let after = switch.charge_at(at(9));
    assert_eq!(after, Charge { release: None, since: at(9) });
    assert!(after.may_pass(NEW, EntryKind::Command) && !after.is_unset());
}

#[test]
fn release_has_one_executable_for_each_architecture_with_its_name() {
    let others = [named(2, "arm", "v1"), named(3, "arm", "v1"), named(4, "x86", "v1"), named(5, "riscv", "v2")];
    let release = Release::of(&named(1, "x86", "v1"), &others);
    assert_eq!([1, 2, 3, 4, 5].map(|executable| release.contains(executable)), [true, true, false, false, false]);
    assert_eq!(release.name(), "00000001");
}

#[test]
fn executables_without_a_name_are_different_builds() {
    let other = BuildId { architecture: "arm".to_owned(), ..build(NEW) };
    assert!(!Release::of(&build(OLD), [&other]).contains(NEW));
}
