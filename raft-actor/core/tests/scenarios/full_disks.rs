//! Members whose disks have no space for more entries. A write that fails ends a member, so it has to stop taking
//! commands before that, and keep its vote (etcd #2819).

use raft_actor_core::{DiskSpace, FollowerNotice, Input, PeerInput, Role, Term, TransferOutcome, TransferRefusal};

use crate::led_by_node_1;
use crate::support::single_node::pre_vote_reply;
use crate::support::{Cluster, ClusterSetup, node};

/// Returns how often n1 has sent entries to `to`.
fn count_appends_sent_to(cluster: &Cluster, to: u64) -> usize {
    let receiver = format!("-> n{to} AppendEntries");
    let has_entries = |line: &&String| line.starts_with("n1@") && line.contains(&receiver) && !line.contains(" [] ");
    cluster.trace.iter().filter(has_entries).count()
}

/// Members without free space are asked again later.
#[test]
fn leadership_goes_to_member_with_free_space() {
    let mut cluster = led_by_node_1(3);
    cluster.set_disk_space(2, DiskSpace::Low);
    let first = cluster.transfer(1, None);
    cluster.run(500);
    assert!(matches!(cluster.transfers[&first], TransferOutcome::Done { leader, .. } if leader == node(3)));

    cluster.set_disk_space(1, DiskSpace::Low);
    let refused = cluster.transfer(3, None);
    cluster.run(500);
    assert_eq!(cluster.transfers[&refused], TransferOutcome::Refused(TransferRefusal::NobodyElse));
    assert_eq!(cluster.leader(), Some(3));

    cluster.set_disk_space(2, DiskSpace::Enough);
    let second = cluster.transfer(3, None);
    cluster.run(500);
    assert!(matches!(cluster.transfers[&second], TransferOutcome::Done { leader, .. } if leader == node(2)));
}

/// The network delivers the leader's PreVote again, long after the election. Both followers deny it.
#[test]
fn late_denial_of_pre_vote_is_not_a_full_disk() {
    let mut cluster = Cluster::of(3);
    cluster.deadline(1);
    let pre_votes = cluster.network.in_flight.clone();
    cluster.run(500);
    assert_eq!((cluster.leader(), pre_votes.len()), (Some(1), 2));
    cluster.network.in_flight.extend(pre_votes);
    cluster.settle();
    assert_eq!(cluster.delivered.last().map(|packet| &packet.message), Some(&pre_vote_reply(1, false)));
    assert!(!cluster.raft(1).is_full(node(2)) && !cluster.raft(1).is_full(node(3)));
}

/// The link to n3 is slow, so the leader has repeated its TimeoutNow before the first refusal arrives.
#[test]
fn each_notice_has_one_meaning_and_counts_only_in_its_term() {
    let mut cluster = led_by_node_1(3);
    let term = cluster.term(1);
    let from_3 = |term, notice| Input::Peer(PeerInput::FollowerNotice { from: node(3), term, notice });
    let transfer = cluster.transfer(1, Some(3));
    cluster.receive(1, 3, pre_vote_reply(term.get(), false));
    cluster.change_locally(1, from_3(Term::ZERO, FollowerNotice::CannotLead));
    assert_eq!(cluster.raft(1).transfer_target(), Some(node(3)));

    (0..2).for_each(|_| cluster.change_locally(1, from_3(term, FollowerNotice::CannotLead)));
    assert_eq!(cluster.transfers[&transfer], TransferOutcome::Refused(TransferRefusal::CannotApply { to: node(3) }));
    cluster.change_locally(1, from_3(Term::ZERO, FollowerNotice::DiskFull));
    assert!(!cluster.raft(1).is_full(node(3)));
    cluster.change_locally(1, from_3(term, FollowerNotice::DiskFull));
    assert!(cluster.raft(1).is_full(node(3)));
}

#[test]
fn follower_catches_up_when_disk_space_returns() {
    let mut cluster = led_by_node_1(3);
    let stored = cluster.log(3).len();
    cluster.set_disk_space(3, DiskSpace::Full);
    cluster.propose(1, "c");
    cluster.run(20_000);
    assert_eq!(cluster.status(1).commit, cluster.status(1).last.index, "n1 and n2 commit");
    assert_eq!((cluster.log(3).len(), cluster.role(3)), (stored, Role::Follower));
    assert_eq!(cluster.term(3), cluster.term(1), "there was no election");
    assert!(count_appends_sent_to(&cluster, 3) < 8, "the command is not sent again and again");

    cluster.set_disk_space(3, DiskSpace::Enough);
    cluster.run(500);
    assert_eq!(cluster.log(3).len(), cluster.log(1).len());
}

/// A new leader's no-op and a membership change contain no commands, so members with full disks still store them. An
/// operator may need both to replace a member with a full disk.
#[test]
fn full_disks_still_allow_elections_and_changes() {
    let mut cluster = led_by_node_1(3);
    (1..=3).for_each(|n| cluster.set_disk_space(n, DiskSpace::Full));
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

fn has_committed_all(cluster: &Cluster, n: u64) -> bool {
    cluster.status(n).commit == cluster.status(n).last.index
}

/// More commands are on their way than fit into the leader's window, so the followers never see the configuration.
#[test]
fn full_follower_disks_block_no_membership_change() {
    let mut cluster = led_by_node_1(3);
    (2..=3).for_each(|n| cluster.set_disk_space(n, DiskSpace::Full));
    for _ in 0..30 {
        cluster.propose(1, "on its way");
    }
    cluster.set_disk_space(1, DiskSpace::Full);
    cluster.change_membership(1, &[1, 2], &[3]);
    cluster.run(2_000);
    assert!(has_committed_all(&cluster, 1));
    assert_eq!(cluster.status(1).configuration.voters.len(), 2);
}

#[test]
fn full_follower_disks_block_no_read_after_election() {
    let mut cluster = led_by_node_1(3);
    (2..=3).for_each(|n| cluster.set_disk_space(n, DiskSpace::Full));
    cluster.propose(1, "on its way");
    cluster.settle();
    cluster.crash(1);
    cluster.restart(1);
    cluster.set_disk_space(1, DiskSpace::Full);
    cluster.elect(1);
    cluster.run(2_000);
    assert!(has_committed_all(&cluster, 1), "the no-op is committed");
}

/// The commands that the full follower lacks are committed, so only the leader knows that it is needed now.
#[test]
fn full_disk_follower_catches_up_if_quorum_needs_it() {
    for dead in [1, 2] {
        let mut cluster = led_by_node_1(3);
        cluster.set_disk_space(3, DiskSpace::Full);
        for _ in 0..30 {
            cluster.propose(1, "without n3");
            cluster.run(10);
        }
        assert!(!cluster.member(1).core().needs_full_followers() && cluster.member(1).core().is_full(node(3)));
        cluster.crash(dead);
        cluster.run(10_000);
        let leader = 3 - dead;
        assert!(cluster.member(leader).core().needs_full_followers());
        cluster.change_membership(leader, &[leader, 3], &[]);
        cluster.run(2_000);
        assert!(has_committed_all(&cluster, leader));
        assert_eq!(cluster.status(leader).configuration.voters.len(), 2);

        cluster.set_disk_space(3, DiskSpace::Enough);
        cluster.run(1_000);
        assert!(!cluster.member(leader).core().needs_full_followers());
    }
}

#[test]
fn full_disk_follower_stays_within_its_allowance() {
    let mut cluster = ClusterSetup::of(3).settings(|settings| settings.uncommitted_bytes_max = 1_000).start_led_by_1();
    cluster.run(300);
    let stored = cluster.log(3).len();
    (2..=3).for_each(|n| cluster.set_disk_space(n, DiskSpace::Full));
    for _ in 0..10 {
        cluster.propose(1, &"x".repeat(100));
        cluster.run(1_000);
    }
    assert_eq!(cluster.log(3).len(), stored + 4, "each takes 124 of the 500 bytes");
    let sent = count_appends_sent_to(&cluster, 3);
    cluster.run(20_000);
    assert_eq!(count_appends_sent_to(&cluster, 3), sent, "the rest is not sent again and again");

    cluster.set_disk_space(3, DiskSpace::Enough);
    cluster.run(500);
    assert!(has_committed_all(&cluster, 1));
}
