//! Tests of hosts of several foundings with the same name and members.

use super::*;

fn host(node: u64, directory: u64, founders: BTreeSet<NodeId>, origin: DiskOrigin) -> AdmissionGate {
    let joins = founders.is_empty();
    let incarnation = if joins { UNKNOWN } else { incarnation(CLUSTER, &founders, None) };
    let hello = Hello { incarnation, ..hello(node, directory) };
    let new = Identity::new(hello.node, CLUSTER, incarnation, hello.directory);
    let identity = Identity { confirmed: founders.len() <= 1 || origin.founding == Founding::Unrecorded, ..new };
    AdmissionGate::new(hello, founders, (identity, origin), None)
}

fn connect(from: &AdmissionGate, to: &AdmissionGate) -> (Result<(), Refusal>, GateActions) {
    let (verdict, orders) = to.admit(from.hello(), &from.credentials(), None);
    if verdict.is_ok() {
        from.on_admitted_by(to.hello());
    }
    (verdict, orders)
}

fn connect_all(hosts: &[&AdmissionGate]) {
    for (from, to) in hosts.iter().flat_map(|from| hosts.iter().map(move |to| (from, to))) {
        if from.hello() != to.hello() {
            connect(from, to).0.expect("they belong together");
        }
    }
}

/// Returns three founders that have met, with directories above `base`.
fn cluster(base: u64, origin: &DiskOrigin) -> [AdmissionGate; 3] {
    let all = [1, 2, 3].map(|node| host(node, base + node, founders(3), origin.clone()));
    all.iter().for_each(|gate| assert!(gate.on_members_changed(&members(1, &[], &[1, 2, 3])).is_empty()));
    connect_all(&all.each_ref());
    assert!(all.iter().all(AdmissionGate::may_vote));
    all
}

/// Returns a host that has joined, and has taken entries from `leader`.
fn follower_of(leader: &AdmissionGate, node: u64, directory: u64) -> AdmissionGate {
    let gate = host(node, directory, BTreeSet::new(), pending_origin());
    connect(leader, &gate).0.expect("it has no founding yet");
    assert!(gate.accepts(leader.hello().node, SenderRole::Leader).0);
    gate
}

/// A directory of another founding is refused, whichever builds founded the two clusters.
#[test]
fn directory_of_another_founding_is_refused() {
    for (earlier, later) in [
        (pending_origin(), pending_origin()),
        (DiskOrigin::default(), pending_origin()),
        (DiskOrigin::default(), DiskOrigin::default()),
    ] {
        let old = cluster(100, &earlier);
        let new = cluster(200, &later);
        let old_volume = follower_of(&old[0], 4, 104);
        old_volume.on_members_changed(&members_with_disks(90, &[1, 2, 3, 4], &[(4, 104)]));
        assert_eq!(connect(&old_volume, &new[1]).0, Err(Refusal::Incarnation));
        assert_eq!(connect(&new[1], &old_volume).0, Err(Refusal::Incarnation));
        connect_all(&[&old_volume, &old[1]]);
        connect_all(&[&follower_of(&new[0], 4, 204), &new[1]]);
    }
}

#[test]
fn bootstrap_disconnects_host_of_older_cluster() {
    let old_volume = follower_of(&cluster(100, &DiskOrigin::default())[0], 4, 104);
    let new = [1, 2, 3].map(|node| host(node, 200 + node, founders(3), pending_origin()));
    connect(&old_volume, &new[0]).0.expect("the founder has no founding yet");
    assert!(!new[0].accepts(4.into(), SenderRole::Candidate).0);
    connect_all(&new.each_ref());
    assert!(new[0].may_vote() && !new[0].accepts(4.into(), SenderRole::Leader).0);
    assert_eq!(connect(&old_volume, &new[0]).0, Err(Refusal::Incarnation));
}

#[test]
fn leader_introduces_itself_again_after_founding() {
    let new = [1, 2, 3].map(|node| host(node, node, founders(3), pending_origin()));
    let joiner = host(4, 4, BTreeSet::new(), pending_origin());
    connect(&new[0], &joiner).0.expect("neither has a founding");
    connect_all(&new.each_ref());
    assert_eq!(joiner.accepts(1.into(), SenderRole::Leader), (false, [1.into()].into()));
    connect(&new[0], &joiner).0.expect("the joiner has no founding");
    assert!(joiner.accepts(1.into(), SenderRole::Leader).0);
    assert_eq!(joiner.state().origin.founding, new[0].state().origin.founding);
}

/// Both would have a majority of the first configuration, and the founder that is left has forgotten their old disks.
#[test]
fn removed_founders_returning_empty_get_no_vote() {
    let [left, ..] = cluster(100, &pending_origin());
    left.on_members_changed(&members(9, &[2, 3], &[1, 4, 5]));
    let [two, three] = [2, 3].map(|node| host(node, 200 + node, founders(3), pending_origin()));
    [&two, &three].iter().for_each(|gate| assert!(gate.on_members_changed(&members(1, &[], &[1, 2, 3])).is_empty()));
    connect_all(&[&left, &two, &three]);
    assert!(
        two.voting_permission(GROUP).has_joined
            && three.voting_permission(GROUP).has_joined
            && !left.voting_permission(GROUP).has_joined
    );
}

fn sole_founder(directory: u64) -> AdmissionGate {
    let founding = Founding::Directories([DirectoryId(directory)].into());
    let gate = host(1, directory, founders(1), DiskOrigin { founding, founded_alone: true, ..DiskOrigin::default() });
    gate.on_members_changed(&members(1, &[], &[1]));
    gate
}

/// A single founder stops for one member of the existing cluster. A cluster that has grown stops for a majority.
#[test]
fn mistaken_founder_stops_for_existing_cluster() {
    let first = sole_founder(101);
    let [two, three] = [2, 3].map(|node| follower_of(&first, node, 100 + node));
    connect_all(&[&two, &three]);
    let wiped = sole_founder(201);
    assert_eq!(connect(&two, &wiped).1.stop_for, Some(2.into()));
    assert!(!wiped.may_vote());
    let grown = sole_founder(301);
    grown.on_members_changed(&members(5, &[], &[1, 4]));
    assert_eq!(connect(&two, &grown), (Err(Refusal::Incarnation), GateActions::default()));
    assert_eq!(connect(&three, &grown).1.stop_for, Some(3.into()));
}

#[test]
fn old_members_do_not_stop_a_restored_node() {
    let old = cluster(100, &pending_origin());
    let identity = crate::recovery::identity::new_cluster_identity(1.into(), CLUSTER, 7);
    let hello = Hello { incarnation: identity.incarnation, ..hello(1, identity.directory.0) };
    let restored = AdmissionGate::new(hello, founders(1), (identity, DiskOrigin::default()), None);
    restored.on_members_changed(&members(9, &[], &[1]));
    for member in &old[1..] {
        assert_eq!(connect(member, &restored), (Err(Refusal::Incarnation), GateActions::default()));
    }
    assert_eq!(restored.on_refused_as_wiped(2.into()), GateActions::default());
}

#[test]
fn wiped_founders_stop_for_a_majority_of_later_members() {
    let pair = |base: u64| {
        let both = [1, 2].map(|node| host(node, base + node, founders(2), pending_origin()));
        both.iter().for_each(|gate| drop(gate.on_members_changed(&members(1, &[], &[1, 2]))));
        connect_all(&both.each_ref());
        both
    };
    let [one, two] = pair(100);
    let [wiped, _] = pair(200);
    let added = [3, 4, 5].map(|node| follower_of(&one, node, 100 + node));
    connect_all(&[&one, &two, &added[0], &added[1], &added[2]]);
    assert_eq!(connect(&two, &wiped).1.stop_for, None, "node 2 may be on an old volume");
    assert_eq!(added.each_ref().map(|member| connect(member, &wiped).1.stop_for), [None, None, Some(5.into())]);
}

#[test]
fn stale_single_node_copy_stops_on_meeting_later_voter() {
    let original = sole_founder(101);
    let copy = sole_founder(101);
    let shrunk = sole_founder(101);
    let two = follower_of(&original, 2, 102);
    two.record_group_join(GROUP);
    two.on_members_changed(&MembersChanged {
        placed: [1.into()].into(),
        ..members_with_disks(8, &[1, 2], &[(2, 102)])
    });
    assert_eq!(connect(&two, &copy), (Ok(()), GateActions::default()), "the addition may never have been committed");
    two.on_members_changed(&members_with_disks(9, &[1, 2], &[(2, 102)]));
    shrunk.on_members_changed(&members(7, &[2], &[1]));
    assert_eq!(connect(&two, &shrunk).1.stop_for, None, "a removed leader may have a longer log");
    let (verdict, orders) = connect(&two, &copy);
    assert_eq!((verdict, orders.stop_for, copy.may_vote()), (Err(Refusal::Incarnation), Some(2.into()), false));
}

#[test]
fn old_member_of_a_reused_group_id_stops_no_host() {
    let group = GroupId::new(7);
    let old = sole_founder(101);
    old.on_members_changed(&MembersChanged { group, ..members_with_disks(9, &[1, 2], &[(1, 101)]) });
    let new = host(4, 104, BTreeSet::new(), pending_origin());
    new.on_members_changed(&MembersChanged { group, ..members(1, &[], &[4]) });
    assert_eq!(connect(&old, &new).1.stop_for, None);

    let founder = sole_founder(101);
    let leftover = follower_of(&founder, 3, 103);
    leftover.on_members_changed(&MembersChanged { group, ..members_with_disks(9, &[2, 3], &[(3, 103)]) });
    founder.on_members_changed(&members(5, &[], &[1, 3]));
    founder.forget_group(GROUP);
    founder.on_members_changed(&MembersChanged { group, ..members(1, &[], &[1]) });
    assert_eq!(connect(&leftover, &founder).1.stop_for, None);
}

#[test]
fn waiting_host_drops_messages_of_unadmitted_hosts() {
    let joiner = host(4, 4, BTreeSet::new(), pending_origin());
    assert!([SenderRole::Leader, SenderRole::Candidate].iter().all(|sender| !joiner.accepts(1.into(), *sender).0));
}
