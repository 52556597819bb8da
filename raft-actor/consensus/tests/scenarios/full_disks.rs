//! Members whose disks have no space for more entries. A write that fails ends a member, so it has to stop taking
//! commands before that, and keep its vote (etcd #2819).

use raft_consensus::{Role, Room, TransferOutcome, TransferRefusal};

use crate::support::{Cluster, node};

fn led_by_the_first(count: u64) -> Cluster {
    let mut cluster = Cluster::of(count);
    cluster.elect(1);
    cluster.propose_all(1, &["a", "b"]);
    cluster.run(300);
    cluster
}

/// Returns how often n1 has sent entries to `to`.
fn sent_entries(cluster: &Cluster, to: u64) -> usize {
    let receiver = format!("-> n{to} AppendEntries");
    let has_entries = |line: &&String| line.starts_with("n1@") && line.contains(&receiver) && !line.contains(" [] ");
    cluster.trace.iter().filter(has_entries).count()
}

#[test]
fn leadership_goes_to_a_member_with_space_and_each_one_is_asked_again_later() {
    let mut cluster = led_by_the_first(3);
    cluster.set_room(2, Room::Low);
    let first = cluster.transfer(1, None);
    cluster.run(500);
    assert!(matches!(cluster.transfers[&first], TransferOutcome::Done { leader, .. } if leader == node(3)));

    cluster.set_room(1, Room::Low);
    let refused = cluster.transfer(3, None);
    cluster.run(500);
    assert_eq!(cluster.transfers[&refused], TransferOutcome::Refused(TransferRefusal::NobodyElse));
    assert_eq!(cluster.leader(), Some(3));

    cluster.set_room(2, Room::Enough);
    let second = cluster.transfer(3, None);
    cluster.run(500);
    assert!(matches!(cluster.transfers[&second], TransferOutcome::Done { leader, .. } if leader == node(2)));
}

#[test]
fn a_follower_without_space_keeps_following_and_catches_up_when_it_has_some() {
    let mut cluster = led_by_the_first(3);
    let stored = cluster.log(3).len();
    cluster.set_room(3, Room::Full);
    cluster.propose(1, "c");
    cluster.run(20_000);
    assert_eq!(cluster.status(1).commit, cluster.status(1).last.index, "n1 and n2 commit");
    assert_eq!((cluster.log(3).len(), cluster.role(3)), (stored, Role::Follower));
    assert_eq!(cluster.term(3), cluster.term(1), "there was no election");
    assert!(sent_entries(&cluster, 3) < 8, "the command is not sent again and again");

    cluster.set_room(3, Room::Enough);
    cluster.run(500);
    assert_eq!(cluster.log(3).len(), cluster.log(1).len());
}

/// A new leader's no-op and a membership change contain no commands, so members with full disks still store them. An
/// operator may need both to replace a member with a full disk.
#[test]
fn members_without_space_elect_a_leader_and_change_the_membership() {
    let mut cluster = led_by_the_first(3);
    (1..=3).for_each(|n| cluster.set_room(n, Room::Full));
    cluster.crash(1);
    cluster.run(10_000);
    let leader = cluster.leader().expect("n2 and n3 elect one of them");
    let status = cluster.status(leader);
    assert_eq!(status.commit, status.last.index, "its first entry is committed, so it serves reads");
    let change = cluster.change_membership(leader, &[2, 3], &[]);
    cluster.run(1_000);
    let at = cluster.changes[&change].expect("it begins");
    assert!(cluster.status(leader).commit >= at.index);
    assert_eq!(cluster.status(leader).configuration.voters.len(), 2);
}
