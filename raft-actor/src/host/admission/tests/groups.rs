//! Tests of disks that only some groups of a host have replaced.

use super::*;

const OTHER: GroupId = GroupId::new(2);

/// Returns the gate of a host on which node 3, with disk 33, is a first member of two groups.
fn gate_in_two_groups(path: &std::path::Path) -> AdmissionGate {
    let gate = new_gate_in(path);
    gate.load_groups(&[members(1, &[], &[1, 2, 3]), MembersChanged { group: OTHER, ..members(1, &[], &[1, 2, 3]) }]);
    gate
}

fn with_learner(index: u64, learner: u64) -> MembersChanged {
    let all = members(index, &[], &[1, 2, learner]);
    MembersChanged { voters: [1.into(), 2.into()].into(), learners: [learner.into()].into(), ..all }
}

#[test]
fn disk_admitted_by_one_group_is_no_voter_of_other() {
    let place = tempfile::tempdir().expect("a directory");
    let gate = gate_in_two_groups(place.path());
    gate.verdict(&hello(3, 33), &NOTHING).expect("a member");
    let waits = MembershipClaims { joining: [GROUP, OTHER].into(), ..NOTHING };
    assert!(matches!(gate.verdict(&hello(3, 34), &waits), Err(Refusal::Wiped { .. })));
    gate.on_members_changed(&members(5, &[3], &[1, 2]));
    assert_eq!(gate.on_members_changed(&with_learner(6, 3)), [3.into()].into(), "it was refused, and has to ask again");
    gate.verdict(&hello(3, 34), &waits).expect("a learner may have any disk");
    drop(gate);
    let gate = gate_in_two_groups(place.path());
    gate.verdict(&hello(3, 34), &credentials_with_disk(9)).expect("the first group has added it");
    assert_eq!(
        gate.peer_info(OTHER, 3.into()).expect("it is admitted").bound,
        None,
        "only its introduction gives it a vote"
    );
}

#[test]
fn learner_disk_changes_only_if_old_one_is_silent() {
    let gate = new_gate();
    gate.on_members_changed(&with_learner(5, 4));
    gate.verdict(&hello(4, 44), &NOTHING).expect("a member");
    let refused = gate.admit(&hello(4, 45), &NOTHING, Some(DirectoryId(44))).0;
    assert_eq!(refused, Err(Refusal::Wiped { node: 4.into(), known: DirectoryId(44) }));
    gate.verdict(&hello(4, 45), &NOTHING).expect("the old disk is silent");
}

#[test]
fn group_that_has_lost_its_members_keeps_their_disks() {
    let place = tempfile::tempdir().expect("a directory");
    gate_in_two_groups(place.path()).verdict(&hello(3, 33), &NOTHING).expect("a member");
    let gate = new_gate_in(place.path());
    let emptied = MembersChanged { group: OTHER, is_damaged: true, ..members(0, &[], &[]) };
    gate.load_groups(&[members(1, &[], &[1, 2, 3]), emptied]);
    gate.verdict(&hello(3, 34), &credentials_with_disk(9)).expect("our log of the first group is behind");
    gate.on_members_changed(&MembersChanged { group: OTHER, ..members(1, &[], &[1, 2, 3]) });
    assert_eq!(gate.state().identity.peers.get(&3.into()), Some(&DirectoryId(33)));
}

#[test]
fn host_with_many_groups_admits_a_new_disk_unless_the_old_one_answers() {
    let mut gate = new_gate();
    gate.has_many_groups = true;
    gate.state().identity.confirmed = true;
    gate.on_members_changed(&members_with_disks(5, &[1, 2, 3], &[(3, 33)]));
    let refused = |known| Err(Refusal::Wiped { node: 3.into(), known: DirectoryId(known) });
    assert_eq!(gate.admit(&hello(3, 34), &NOTHING, Some(DirectoryId(33))).0, refused(33));
    assert_eq!(gate.verdict(&hello(3, 34), &NOTHING), Ok(()));
    gate.on_members_changed(&members_with_disks(9, &[1, 2, 3], &[(3, 34)]));
    assert_eq!(gate.verdict(&hello(3, 33), &credentials_with_disk(5)), refused(34), "the old disk returns");
}

#[test]
fn disk_is_bound_only_by_the_identity_file() {
    let bound = [(GROUP, [(NodeId::from(3), DirectoryId(32))].into())].into();
    for (origin, bound) in
        [(DiskOrigin::default(), None), (DiskOrigin { bound, ..DiskOrigin::default() }, Some(DirectoryId(32)))]
    {
        let gate = AdmissionGate::new(hello(1, 11), founders(3), (identity(), origin), None);
        gate.on_members_changed(&members(1, &[], &[1, 2, 3]));
        gate.verdict(&hello(3, 33), &NOTHING).expect("a member");
        assert_eq!(gate.peer_info(GROUP, 3.into()).expect("it is admitted").bound, bound);
    }
}
