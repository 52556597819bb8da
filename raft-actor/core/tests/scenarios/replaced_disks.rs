//! A server that comes back under its old id with an empty disk has forgotten its votes and acknowledgements. The
//! configuration records the disk with which each voter got its vote, so all members agree on which servers count.

use raft_actor_core::{DirectoryId, LogIndex, NodeId, Role};

use crate::support::{Cluster, ClusterSetup, node, term};

/// Returns a cluster of n1 and n2 under leader n1, in which all servers track disks. n3 and further servers up to
/// `count` wait to be added.
fn cluster(count: u64) -> Cluster {
    let mut cluster = (3..=count).fold(ClusterSetup::of(2), ClusterSetup::joining).disks().start_led_by_1();
    cluster.run(200);
    cluster
}

fn recorded_disks(cluster: &Cluster, n: u64) -> Vec<(u64, u64)> {
    cluster.status(n).configuration.directories.iter().map(|(id, directory)| (id.get(), directory.0)).collect()
}

fn voters(cluster: &Cluster, n: u64) -> Vec<NodeId> {
    cluster.status(n).configuration.voters.iter().copied().collect()
}

#[test]
fn promotion_records_disks_of_all_voters() {
    let mut cluster = cluster(4);
    assert_eq!(recorded_disks(&cluster, 1), [], "the disks of the founders are not recorded");
    cluster.change_membership(1, &[1, 2, 3], &[4]);
    cluster.run(300);
    for n in 1..=4 {
        assert_eq!(recorded_disks(&cluster, n), [(1, 10), (2, 20), (3, 30)], "n{n}");
    }
    cluster.change_membership(1, &[1, 3, 4], &[2]);
    cluster.run(300);
    let recorded = recorded_disks(&cluster, 4);
    assert_eq!(recorded, [(1, 10), (2, 20), (3, 30), (4, 40)], "a voter that becomes a learner keeps its record");
    cluster.change_membership(1, &[1, 3], &[]);
    cluster.run(300);
    assert_eq!(recorded_disks(&cluster, 1), [(1, 10), (3, 30)], "a removed member has no record");
}

/// n3 voted in a later term and then lost its disk. The old leader n2 knows nothing of that term, and had never heard
/// from n3 before. If n2 counted entries on n3's new disk, the leader of the later term could lack them.
#[test]
fn new_leader_does_not_count_replaced_disk() {
    let mut cluster = cluster(3);
    cluster.network.cut(node(3), node(2));
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.run(300);
    cluster.transfer(1, Some(2));
    cluster.run(100);
    assert_eq!(cluster.leader(), Some(2));
    let first_term = cluster.term(2);

    // n1 is elected with n3's vote, and n2 does not learn of it.
    cluster.cut_both_directions(1, 2);
    cluster.network.cut(node(2), node(3));
    let settings = cluster.member(3).settings.clone();
    cluster.now = cluster.now.after(settings.election_timeout_min() * 3);
    cluster.elect(1);
    assert!(cluster.term(1) > first_term);
    // n2 still believes that it leads, because it has not checked its deadline since.
    assert_eq!((cluster.role(2), cluster.term(2)), (Role::Leader, first_term));

    cluster.wipe(3);
    cluster.restart(3);
    cluster.cut_both_directions(1, 3);
    cluster.network.heal_link(node(2), node(3));
    cluster.network.heal_link(node(3), node(2));
    let before = cluster.status(2).commit;
    cluster.propose(2, "lost");
    for _ in 0..3 {
        // A read makes n2 ask all members whether it still leads.
        cluster.read(2);
        cluster.settle();
    }
    assert_eq!(cluster.term(3), first_term, "n3 follows the first leader that it hears");
    assert_eq!(cluster.status(2).commit, before, "the empty disk does not count");
    cluster.deadline(2);
    assert_ne!(cluster.role(2), Role::Leader, "the empty disk does not count as contact with n2's quorum either");

    cluster.heal();
    cluster.run(1000);
    assert!(cluster.leader().is_some_and(|leader| leader != 3));
    assert!(cluster.applied(1).iter().all(|entry| entry.payload != raft_actor_core::Payload::Command("lost".into())));
}

/// n3 starts with a copy of its log on another disk. It finds its old disk in the configuration, so it neither votes
/// nor campaigns.
#[test]
fn server_on_unrecorded_disk_abstains() {
    let mut cluster = cluster(3);
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.run(300);
    cluster.propose(1, "x");
    cluster.run(100);
    // As if an operator had copied the log to a new disk.
    cluster.crash(3);
    cluster.member_mut(3).directory = Some(DirectoryId(31));
    cluster.restart(3);
    cluster.crash(1);
    let first_term = cluster.term(3);
    cluster.run(10_000);
    assert_eq!(cluster.leader(), None, "n2 has only its own vote");
    assert_eq!((cluster.term(2), cluster.term(3)), (first_term, first_term));
    assert_eq!(cluster.role(3), Role::Follower);

    cluster.crash(3);
    cluster.member_mut(3).directory = Some(DirectoryId(30));
    cluster.restart(3);
    cluster.run(2000);
    assert!(cluster.leader().is_some(), "n3 counts with its own disk");
}

#[test]
fn readded_server_votes_with_its_new_disk() {
    let mut cluster = cluster(4);
    cluster.change_membership(1, &[1, 2, 3, 4], &[]);
    cluster.run(300);
    cluster.wipe(4);
    cluster.restart(4);
    cluster.run(300);
    assert_eq!(
        recorded_disks(&cluster, 4).last(),
        Some(&(4, 40)),
        "the configuration tells n4 that it has another disk"
    );
    assert_eq!(cluster.status(1).peers[&node(4)].matched, LogIndex::ZERO, "the leader ignores its replies");
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.run(2000);
    cluster.change_membership(1, &[1, 2, 3, 4], &[]);
    cluster.run(1000);
    assert_eq!(recorded_disks(&cluster, 4), [(1, 10), (2, 20), (3, 30), (4, 41)]);
    cluster.crash(3);
    cluster.crash(2);
    cluster.wipe(2);
    cluster.restart(3);
    cluster.propose(1, "committed with n3 and n4");
    cluster.run(300);
    assert_eq!(cluster.applied(4).len(), cluster.log(1).len());
}

/// A future voter that loses its disk also loses the entries that it has acknowledged. So it gets its vote only when
/// the new disk holds all entries.
#[test]
fn wiped_joiner_restarts_its_catch_up() {
    let mut cluster = cluster(3);
    cluster.propose_all(1, &["a", "b", "c"]);
    cluster.run(100);
    // n3 holds all entries, but the configuration is not committed yet.
    cluster.network.cut(node(2), node(1));
    cluster.change_membership(1, &[1, 2, 3], &[]);
    cluster.settle();
    let matched = |cluster: &Cluster| cluster.status(1).peers[&node(3)].matched;
    assert_eq!(matched(&cluster), cluster.status(1).last.index);

    cluster.wipe(3);
    cluster.restart(3);
    cluster.deadline(1);
    let packets = cluster.network.take_matching(|packet| packet.to == node(3));
    packets.into_iter().for_each(|packet| cluster.deliver_packet(packet));
    cluster.member_mut(3).disk.held = true;
    cluster.network.heal_link(node(2), node(1));
    cluster.deadline(1);
    cluster.settle();
    assert_eq!(matched(&cluster), LogIndex::ZERO);
    assert!(cluster.status(1).commit >= cluster.configured_at(1));
    assert_eq!(voters(&cluster, 1), [node(1), node(2)], "n3 does not count with the entries of its old disk");

    cluster.member_mut(3).disk.held = false;
    cluster.work(node(3));
    cluster.run(500);
    assert_eq!(voters(&cluster, 3), [node(1), node(2), node(3)]);
    assert_eq!(recorded_disks(&cluster, 3), [(1, 10), (2, 20), (3, 31)]);
    assert_eq!(cluster.log(3).len(), cluster.log(1).len());
}

/// The leader that promoted n4 with its first disk could not commit that configuration. The next leader promotes n4
/// with its second disk.
#[test]
fn recorded_disk_rolls_back_with_configuration() {
    let mut cluster = ClusterSetup::of(3).joining(4).disks().start_led_by_1();
    cluster.run(200);
    cluster.change_membership(1, &[1, 2, 3, 4], &[]);
    cluster.deliver_round();
    // The configuration that makes n4 a future voter is committed. Only n4 receives the next one, which gives it a
    // vote.
    while !cluster.status(1).configuration.is_joint() {
        cluster.deliver_round();
    }
    cluster.network.in_flight.retain(|packet| packet.to == node(4));
    cluster.partition(&[1, 4]);
    cluster.settle();
    assert!(cluster.status(4).configuration.is_joint());
    assert_eq!(recorded_disks(&cluster, 4).last(), Some(&(4, 40)));
    let mut oldest_term = cluster.term(1);
    cluster.run(2000);
    cluster.crash(1);
    assert!(cluster.leader().is_some_and(|leader| leader == 2 || leader == 3));

    cluster.wipe(4);
    cluster.restart(4);
    cluster.heal();
    cluster.run(2000);
    oldest_term = oldest_term.next();
    assert!(cluster.term(4) >= oldest_term && oldest_term > term(1));
    assert_eq!(voters(&cluster, 4), [1, 2, 3, 4].map(node));
    assert_eq!(recorded_disks(&cluster, 4), [(1, 10), (2, 20), (3, 30), (4, 41)]);
    cluster.restart(1);
    cluster.run(1000);
    assert_eq!(recorded_disks(&cluster, 1), recorded_disks(&cluster, 4));
}

/// The configuration that gives n4 a vote must record the disks of all voters. So the leader must have been in contact
/// with every voter before, not only with a majority.
#[test]
fn promotion_waits_until_all_voter_disks_are_known() {
    let mut cluster = ClusterSetup::of(3).joining(4).disks().start();
    cluster.crash(3);
    cluster.elect(1);
    cluster.run(200);
    cluster.change_membership(1, &[1, 2, 3, 4], &[]);
    cluster.run(1000);
    assert_eq!(voters(&cluster, 1), [1, 2, 3].map(node), "n4 has caught up, but the disk of n3 is unknown");
    assert_eq!(cluster.log(4).len(), cluster.log(1).len());
    cluster.restart(3);
    cluster.run(1000);
    assert_eq!(recorded_disks(&cluster, 4), [(1, 10), (2, 20), (3, 30), (4, 40)]);
    // Removing a member does not require contact with all voters.
    cluster.change_membership(1, &[1, 2, 4], &[]);
    cluster.run(500);
    assert_eq!(voters(&cluster, 4), [1, 2, 4].map(node));
}

/// The vote of n3 counts until the joint configuration ends, and n4 may never have met the disk that has this vote.
#[test]
fn joint_configuration_records_disks_of_outgoing_voters() {
    let mut cluster = ClusterSetup::of(3).joining(4).disks().start_led_by_1();
    cluster.run(200);
    cluster.change_membership(1, &[1, 2, 4], &[]);
    while !cluster.status(1).configuration.is_joint() {
        cluster.deliver_round();
    }
    assert_eq!(recorded_disks(&cluster, 1), [(1, 10), (2, 20), (3, 30), (4, 40)]);
    cluster.run(500);
    assert_eq!(recorded_disks(&cluster, 4), [(1, 10), (2, 20), (4, 40)]);
}

#[test]
fn snapshot_carries_recorded_disks() {
    let mut cluster = ClusterSetup::of(3)
        .settings(|settings| {
            settings.snapshot_entries = 5;
            settings.log_tail_entries = 0;
        })
        .joining(4);
    cluster = cluster.disks();
    let mut cluster = cluster.start_led_by_1();
    cluster.run(200);
    cluster.crash(3);
    cluster.restart(3);
    cluster.run(200);
    cluster.partition(&[3]);
    cluster.change_membership(1, &[1, 2, 3, 4], &[]);
    cluster.run(300);
    for at in 0..20 {
        cluster.propose(1, &format!("x{at}"));
        cluster.run(20);
    }
    cluster.heal();
    cluster.run(1000);
    assert!(cluster.status(3).base.index > LogIndex::ZERO);
    assert_eq!(recorded_disks(&cluster, 3), [(1, 10), (2, 20), (3, 30), (4, 40)]);
    // n3 finds the recorded disks again after a restart, when only the snapshot contains the configuration.
    cluster.crash(3);
    cluster.member_mut(3).directory = Some(DirectoryId(31));
    cluster.restart(3);
    assert_eq!(recorded_disks(&cluster, 3), [(1, 10), (2, 20), (3, 30), (4, 40)]);
    cluster.crash(1);
    cluster.crash(2);
    cluster.run(5000);
    assert_eq!(cluster.role(3), Role::Follower, "the snapshot's configuration tells n3 that it has another disk");
}
