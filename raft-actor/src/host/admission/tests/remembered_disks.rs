//! Tests of how long a host remembers a disk.

use super::*;
use crate::log_storage::sim_disk::SimDisk;

const NEW: GroupId = GroupId::new(2);

/// Returns the gate of node 1 after a start with these groups. If the disk is empty, its identity has these peers.
fn start(disk: &SimDisk, peers: &[(u64, u64)], groups: &[MembersChanged]) -> AdmissionGate {
    let mut directory = DataDirectory::open_on(disk.process(), "/data").expect("opens");
    if directory.identity().is_none() {
        let peers = peers.iter().map(|(node, disk)| (NodeId::from(*node), DirectoryId(*disk))).collect();
        directory.store(&Identity { confirmed: true, peers, ..identity() }).expect("stores");
    }
    let stored = (directory.identity().cloned().expect("it was stored"), directory.origin().clone());
    let gate = AdmissionGate::new(hello(1, 11), founders(3), stored, Some(directory));
    gate.load_groups(groups);
    gate
}

fn new_group() -> MembersChanged {
    MembersChanged { group: NEW, ..members(1, &[], &[1, 2, 3]) }
}

fn stored_peers(gate: &AdmissionGate) -> Vec<u64> {
    let state = gate.state();
    let stored = state.directory.as_ref().and_then(DataDirectory::identity).expect("it has a directory");
    stored.peers.keys().map(|node| node.get()).collect()
}

const REFUSED: Result<(), Refusal> = Err(Refusal::Wiped { node: NodeId::new(3), known: DirectoryId(33) });

#[test]
fn removed_node_that_connects_during_a_start_is_forgotten() {
    let unsure = MembersChanged { members: founders(3), ..members(5, &[], &[1, 2]) };
    let gate = start(&SimDisk::new(0), &[(2, 22)], &[unsure]);
    gate.verdict(&hello(3, 33), &NOTHING).expect("its removal may not be committed");
    assert_eq!(gate.verdict(&hello(3, 34), &NOTHING), REFUSED);
    assert_eq!(gate.on_members_changed(&members(5, &[], &[1, 2])), [3.into()].into(), "it has to ask again");
    assert_eq!((stored_peers(&gate), gate.verdict(&hello(3, 34), &NOTHING)), (vec![2], Ok(())));
}

#[test]
fn start_forgets_the_disks_that_an_earlier_build_has_kept() {
    let both = [members(5, &[], &[1, 2]), MembersChanged { group: NEW, ..members(1, &[], &[1, 4]) }];
    for (groups, kept) in [(&both[..], vec![2, 4]), (&[], vec![])] {
        let gate = start(&SimDisk::new(0), &[(2, 22), (3, 33), (4, 44)], groups);
        assert_eq!((stored_peers(&gate), gate.verdict(&hello(3, 34), &NOTHING)), (kept, Ok(())));
    }
}

#[test]
fn destroyed_group_takes_its_disks_with_it() {
    let gate = start(&SimDisk::new(0), &[(2, 22), (3, 33)], &[members(5, &[], &[1, 2]), new_group()]);
    assert_eq!(gate.verdict(&hello(3, 34), &NOTHING), REFUSED);
    assert_eq!(gate.forget_group(NEW), [3.into()].into());
    assert_eq!((stored_peers(&gate), gate.verdict(&hello(3, 34), &NOTHING)), (vec![2], Ok(())));
}

#[test]
fn log_that_damage_has_emptied_forgets_no_disk() {
    let emptied = MembersChanged { is_damaged: true, ..members(0, &[], &[]) };
    let gate = start(&SimDisk::new(0), &[(3, 33)], &[emptied]);
    assert_eq!(gate.verdict(&hello(3, 34), &NOTHING), REFUSED);
    gate.on_members_changed(&MembersChanged { is_damaged: true, ..members(1, &[], &[1, 2, 3]) });
    assert_eq!(gate.verdict(&hello(3, 34), &NOTHING), REFUSED);
}

#[test]
fn waiting_host_refuses_no_disk_of_the_leader_that_it_has_heard() {
    let place = tempfile::tempdir().expect("a directory");
    let gate = joined_gate(place.path());
    gate.record_group_join(GROUP);
    gate.verdict(&hello(3, 33), &with_entries(NOTHING)).expect("it knows no founding yet");
    assert!(gate.accepts(3.into(), SenderRole::Leader).0);
    assert_eq!(gate.verdict(&Hello { incarnation: UNKNOWN, ..hello(3, 34) }, &NOTHING), Ok(()));
}

/// The disk has no reserve, as after an upgrade on a full disk.
#[test]
fn full_disk_keeps_no_member_out() {
    let disk = SimDisk::new(0);
    let gate = start(&disk, &[], &[members(1, &[], &[1, 2, 3])]);
    disk.set_quota(Some(0));
    let learners = [NodeId::from(4)].into();
    gate.on_members_changed(&MembersChanged { voters: founders(3), learners, ..members(5, &[], &[1, 2, 3, 4]) });
    assert_eq!(gate.verdict(&hello(4, 44), &NOTHING), Ok(()));
    assert_eq!(gate.verdict(&hello(3, 33), &NOTHING), Ok(()), "no vote depends on this record");
}

#[test]
fn reserve_lets_a_full_disk_record_one_member_after_another() {
    let disk = SimDisk::new(0);
    let gate = start(&disk, &[], &[members(1, &[], &[1, 2, 3, 4, 5])]);
    gate.state().directory.as_mut().expect("it has a directory").reserve_space_for_identity();
    for node in 2..=5 {
        // Other files take whatever is free.
        disk.set_quota(Some(disk.bytes()));
        assert_eq!(gate.verdict(&hello(node, node), &NOTHING), Ok(()));
    }
    assert_eq!(stored_peers(&gate), [2, 3, 4, 5]);
}
