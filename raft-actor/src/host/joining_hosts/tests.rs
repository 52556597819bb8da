use raft_actor_core::{Configuration, Log, LogIndex, LogPosition, TargetMembership};

use super::*;
use crate::transport::ClusterIncarnationId;

const GROUP: GroupId = GroupId::new(1);

fn hello(node: u64, directory: u64) -> Hello {
    let cluster = "c".to_owned();
    let incarnation = ClusterIncarnationId::default();
    let address = format!("local:{node}");
    Hello { node: node.into(), cluster, incarnation, directory: DirectoryId(directory), address }
}

fn joins() -> MembershipClaims {
    MembershipClaims { joining: [GROUP].into(), ..MembershipClaims::default() }
}

fn second(seconds: u64) -> Time {
    Time::from_millis(seconds * 1_000)
}

/// Returns the change to these voters, whose disks have their numbers, while `future` catches up.
fn voters(voters: &[u64], future: Option<u64>) -> MembersChanged {
    let mut latest = Configuration::of_voters(voters.iter().map(|id| (NodeId::from(*id), "")));
    latest.directories = voters.iter().map(|id| (NodeId::from(*id), DirectoryId(*id))).collect();
    latest.learners.extend(future.map(NodeId::from));
    latest.wish = future.map(|_| TargetMembership { voters: latest.members(), learners: [].into() });
    MembersChanged::new(
        GROUP,
        &Log::new(LogPosition::ZERO, latest.clone()),
        LogIndex::ZERO,
        latest.members(),
        [].into(),
        false,
    )
}

/// Returns the nodes that wait to be added to the group, and whether this host is connected to each of them.
fn waiting(hosts: &JoiningHosts) -> Vec<(u64, bool)> {
    hosts.of(GROUP, Time::ZERO).iter().map(|node| (node.node_id.get(), node.is_reached)).collect()
}

#[test]
fn join_is_pending_until_host_is_member_or_gone() {
    let hosts = JoiningHosts::default();
    assert!(
        hosts.record_admitted(&hello(3, 33), &MembershipClaims::default(), Time::ZERO).is_none(),
        "it waits for nothing"
    );
    for node in [4, 5] {
        hosts.record_admitted(&hello(node, node), &joins(), Time::ZERO).expect("it is to be met");
    }
    assert_eq!(waiting(&hosts), [(4, false), (5, false)]);
    hosts.record_connected(&hello(4, 4));
    hosts.record_connected(&hello(5, 55));
    assert_eq!(waiting(&hosts), [(4, true), (5, false)], "another process answers as node 5");
    hosts.on_members_changed(&voters(&[1], Some(4)));
    assert_eq!(waiting(&hosts), [(5, false)], "node 4 catches up");
    hosts.on_members_changed(&voters(&[1], None));
    assert_eq!(waiting(&hosts), [(4, true), (5, false)], "its addition was called off");
    hosts.on_members_changed(&voters(&[1, 4], None));
    hosts.on_members_changed(&voters(&[1], None));
    assert_eq!(waiting(&hosts), [(5, false)]);
    assert!(hosts.on_peer_exit(5.into()) && !hosts.on_peer_exit(5.into()));
    assert_eq!(waiting(&hosts), []);
}

#[test]
fn pending_join_shows_lost_connection() {
    let hosts = JoiningHosts::default();
    hosts.record_connected(&hello(4, 4));
    hosts.record_admitted(&hello(4, 4), &joins(), Time::ZERO);
    assert_eq!(waiting(&hosts), [(4, true)]);
    hosts.record_disconnected(4.into());
    assert_eq!(waiting(&hosts), [(4, false)]);
    hosts.record_connected(&hello(4, 4));
    hosts.record_admitted(&hello(4, 44), &joins(), Time::ZERO);
    assert_eq!(waiting(&hosts), [(4, false)], "it has another disk");
}

#[test]
fn request_of_a_member_counts_while_it_is_repeated() {
    let hosts = JoiningHosts::default();
    hosts.on_members_changed(&voters(&[1], None));
    for at in [0, 5] {
        hosts.record_waiting(4.into(), DirectoryId(4), "local:4", GROUP, second(at)).expect("it is to be met");
    }
    assert_eq!([14, 15].map(|at| hosts.of(GROUP, second(at)).len()), [1, 0]);
}

#[test]
fn new_disk_is_pending_only_while_old_one_is_silent() {
    let hosts = JoiningHosts::default();
    let waits_at = |at| hosts.of(GROUP, second(at)).first().map(|node| node.has_other_disk);
    let refuse_at = |at| {
        hosts.record_refused(&hello(3, 34), &joins(), second(at));
        hosts.doubt_member(3.into(), DirectoryId(34), second(at))
    };
    hosts.on_members_changed(&voters(&[1, 3], None));
    hosts.record_connected(&hello(3, 3));
    assert!(refuse_at(0));
    hosts.record_pong(3.into(), DirectoryId(3), DirectoryId(3));
    assert_eq!((refuse_at(2), waits_at(2)), (true, None), "the old disk answers");
    assert_eq!((refuse_at(4), waits_at(4)), (true, Some(true)), "the old process hangs");
    assert_eq!(waits_at(14), None, "the new process has probably ended");
    hosts.record_connected(&hello(3, 34));
    assert_eq!((refuse_at(14), waits_at(14)), (false, Some(true)), "it answers at the member's address");
    hosts.record_admitted(&hello(3, 3), &MembershipClaims::default(), second(14));
    assert_eq!(waits_at(14), None, "the old disk is back");
}

#[test]
fn pong_of_a_displaced_process_counts_only_while_a_ping_is_open() {
    let node = NodeId::from(3);
    let old_disk = DirectoryId(3);
    let new_disk = DirectoryId(34);
    let hosts = JoiningHosts::default();
    hosts.on_members_changed(&voters(&[1, 3], None));
    hosts.record_connected(&hello(3, 3));
    for at in 0..5 {
        hosts.record_waiting(node, new_disk, "local:3", GROUP, second(at));
        assert!(hosts.doubt_member(node, new_disk, second(at)));
        assert_eq!(waiting(&hosts), [], "the old disk answers each ping");
        hosts.record_pong(node, old_disk, new_disk);
    }

    assert!(hosts.doubt_member(node, new_disk, second(5)));
    hosts.record_connected(&hello(3, 34));
    hosts.record_pong(node, old_disk, new_disk);
    assert_eq!(hosts.connected_directory_of(node), Some(new_disk));
    assert_eq!(waiting(&hosts), [(3, true)]);
}

#[test]
fn pending_joins_are_bounded() {
    let hosts = JoiningHosts::default();
    for node in 1..=2 * JOINS_MAX as u64 {
        hosts.record_admitted(&hello(node, node), &joins(), Time::ZERO);
    }
    assert_eq!(waiting(&hosts).len(), JOINS_MAX);
}
