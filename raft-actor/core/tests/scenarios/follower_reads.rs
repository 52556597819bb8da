//! The request of a follower confirms its own read, if the follower and the leader are a quorum.

use raft_actor_core::{DirectoryId, IdentityInput, Input, ReadKind, Role};

use crate::support::cluster::ReadOutcome;
use crate::support::{Cluster, ClusterSetup, index, log_of_terms, node, term};

/// Returns whether leader n1 answers a read of this member without any further message. The checker fails if the answer is stale.
fn is_answered_at_once(cluster: &mut Cluster, n: u64) -> bool {
    let (read, request) = cluster.begin_read_at(n);
    cluster.change_locally(1, request);
    cluster.reads.contains_key(&read)
}

#[test]
fn follower_of_three_voters_needs_no_heartbeat() {
    let mut cluster = Cluster::led_by_1(3);
    assert!(is_answered_at_once(&mut cluster, 2));
    assert_eq!(cluster.deliver_round(), 0);
}

#[test]
fn request_confirms_no_other_read_and_counts_as_no_contact() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[1]);
    let (early, request) = cluster.begin_read_at(2);
    let own = cluster.read(1);
    cluster.elect(3);
    cluster.propose(3, "x");
    cluster.settle();
    let contact = |cluster: &Cluster| Vec::from_iter(cluster.raft(1).peers().map(|(_, peer)| peer.last_contact));
    let before = contact(&cluster);
    cluster.change_locally(1, request);
    assert_eq!(cluster.reads.get(&early), Some(&ReadOutcome::Ready(index(1))), "it began before the write");
    assert_eq!((cluster.reads.get(&own), contact(&cluster)), (None, before));
    assert!(!is_answered_at_once(&mut cluster, 2), "the follower has a later term now");
}

#[test]
fn follower_of_five_voters_waits_for_a_majority() {
    let mut cluster = Cluster::led_by_1(5);
    let (read, request) = cluster.begin_read_at(2);
    cluster.change_locally(1, request);
    assert_eq!(cluster.reads.get(&read), None);
    cluster.settle();
    assert_eq!(cluster.reads.get(&read), Some(&ReadOutcome::Ready(index(1))));
}

#[test]
fn learner_confirms_no_read() {
    let mut cluster = ClusterSetup::of(3).joining(4).start_led_by_1();
    cluster.change_membership(1, &[1, 2, 3], &[4]);
    cluster.run(300);
    assert_eq!(cluster.role(4), Role::Learner);
    assert_eq!([4, 2].map(|n| is_answered_at_once(&mut cluster, n)), [false, true]);
}

#[test]
fn replaced_disk_confirms_no_read() {
    let mut cluster = ClusterSetup::of(2).joining(3).disks().start_led_by_1();
    cluster.run(200);
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.run(300);
    assert!(is_answered_at_once(&mut cluster, 3));
    cluster.input(node(1), Input::Identity(IdentityInput::Met { peer: node(3), directory: DirectoryId(31) }));
    assert!(!is_answered_at_once(&mut cluster, 3));
}

#[test]
fn follower_gets_no_read_index_before_the_no_op_commits() {
    let mut cluster = ClusterSetup::of(3).log(1, log_of_terms(&[1, 1])).log(2, log_of_terms(&[1, 1])).start();
    cluster.deadline(1);
    (0..4).for_each(|_| _ = cluster.deliver_round());
    [2, 3].into_iter().for_each(|n| cluster.member_mut(n).disk.held = true);
    cluster.read(1);
    cluster.settle();
    assert_eq!((cluster.role(1), cluster.term(2)), (Role::Leader, cluster.term(1)));
    assert!(!is_answered_at_once(&mut cluster, 2));
}

#[test]
fn follower_refuses_the_read_of_another() {
    let mut cluster = Cluster::led_by_1(3);
    let id = cluster.new_read_id();
    cluster.change_locally(2, Input::Read { id, kind: ReadKind::ForFollower { from: node(3), term: term(1) } });
    assert_eq!(cluster.reads.get(&id), Some(&ReadOutcome::Refused));
}
