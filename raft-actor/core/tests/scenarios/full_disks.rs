//! Members whose disks have no space for more entries. A write that fails ends a member, so it has to stop taking
//! commands before that, and keep its vote (etcd #2819).

use raft_actor_core::{DiskSpace, Input, ProposalId, Role, TransferOutcome, TransferRefusal};

use crate::led_by_node_1;
use crate::support::single_node::{SingleNode, pre_vote_reply};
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

/// Lets the leader send heartbeats, and plays its followers, which answer all that it sends.
fn answer_heartbeats(leader: &mut SingleNode) {
    for _ in 0..3 {
        leader.deadline();
        for (to, append) in leader.take_sent_appends() {
            leader.acknowledge(to, &append);
        }
    }
}

/// Delivers a denied pre-vote from n3. Returns whether the leader then takes the disk of n3 for full.
fn is_full_after_denial(leader: &mut SingleNode) -> bool {
    leader.receive(3, pre_vote_reply(leader.status().term.get(), false));
    leader.member.core().is_full(node(3))
}

/// n3 was a candidate in the same term, and its answer to the pre-vote arrives after the election.
#[test]
fn late_denial_of_pre_vote_is_not_a_full_disk() {
    let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
    assert!(!is_full_after_denial(&mut leader));
    answer_heartbeats(&mut leader);
    assert!(is_full_after_denial(&mut leader));
}

/// The link to n3 is slow, so the leader has repeated its TimeoutNow before the first refusal arrives.
#[test]
fn second_refusal_to_lead_is_not_a_full_disk() {
    let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
    answer_heartbeats(&mut leader);
    leader.input(Input::TransferLeadership { id: ProposalId(1), to: Some(node(3)) });
    leader.deadline();
    assert_eq!(leader.take_sent().iter().filter(|(_, message)| message.name() == "TimeoutNow").count(), 2);
    assert!(!is_full_after_denial(&mut leader), "the first refusal ends the transfer");
    assert!(!is_full_after_denial(&mut leader));
    answer_heartbeats(&mut leader);
    assert!(is_full_after_denial(&mut leader));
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
