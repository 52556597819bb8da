//! Reads by lease (dissertation 6.4.1).

use raft_actor_core::{Effect, Input, LeaseReadSettings, ReadId, ReadKind, Role};

use crate::support::cluster::ReadOutcome;
use crate::support::{ClusterSetup, SingleNode, index, node, voters};

/// Because of leases, a member that has heard a leader elects no other one for a time that the configuration sets, even
/// if its own timeouts are shorter.
#[test]
fn lease_promise_outlasts_shorter_own_timeouts() {
    let lease_reads = LeaseReadSettings { election_timeout_ms_min: 5000, drift_percent_max: 10 };
    let mut cluster = ClusterSetup::of(3).configuration(voters(3).with_lease_reads(lease_reads)).start();
    cluster.run(20_000);
    let leader = cluster.leader().expect("a leader is elected after the first five seconds");
    cluster.crash(leader);
    cluster.run(3_900);
    let others: Vec<u64> = (1..=3).filter(|n| *n != leader).collect();
    let roles = others.iter().map(|n| cluster.role(*n));
    assert!(roles.into_iter().all(|role| role == Role::Follower), "their own timeouts are at most two seconds");
    cluster.run(10_000);
    assert!(cluster.leader().is_some());
}

/// The configuration also determines the length of the lease, not the leader's own settings.
#[test]
fn lease_length_comes_from_configuration() {
    let lease_reads = LeaseReadSettings { election_timeout_ms_min: 500, drift_percent_max: 20 };
    let mut cluster = ClusterSetup::of(3).configuration(voters(3).with_lease_reads(lease_reads)).start_led_by_1();
    cluster.partition(&[1]);
    cluster.advance_time(299, false);
    let within = cluster.read_by_lease(1);
    cluster.advance_time(1, false);
    let beyond = cluster.read_by_lease(1);
    assert_eq!(cluster.reads.get(&within), Some(&ReadOutcome::Ready(index(1))));
    assert_eq!(cluster.reads.get(&beyond), None, "no quorum confirms the read");
}

/// If the configuration does not allow leases, a read by lease is handled like any other.
#[test]
fn reads_ask_a_majority_without_leases() {
    let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
    leader.input(Input::Read { id: ReadId(1), kind: ReadKind::ByLease });
    assert!(!leader.take_sent_appends().is_empty(), "it asks");
    let is_answered = leader.effects().iter().any(|effect| matches!(effect, Effect::ReadReady { .. }));
    assert!(!is_answered);
}

/// A restarted member does not know whether it had heard a leader. Even if all members restart, the cluster elects a
/// leader later.
#[test]
fn restarted_cluster_waits_out_possible_leases() {
    let mut cluster = ClusterSetup::of(3).lease_reads(10).start_led_by_1();
    for n in 1..=3 {
        cluster.crash(n);
        cluster.restart(n);
    }
    cluster.run(990);
    assert_eq!(cluster.leader(), None);
    cluster.run(5_000);
    let leader = cluster.leader().expect("all lease promises have ended");
    let read = cluster.read_by_lease(leader);
    assert!(matches!(cluster.reads.get(&read), Some(ReadOutcome::Ready(_))), "n{leader} has a lease");
    assert!(cluster.checker.leaders().values().any(|id| *id == node(leader)));
}

/// A member that answers heartbeats does not count for a lease until it durably holds the leader's first entry.
#[test]
fn ack_without_leaders_first_entry_gives_no_lease() {
    let mut cluster = ClusterSetup::of(3).lease_reads(10).start_led_by_1();
    cluster.crash(3);
    cluster.transfer(1, Some(2));
    cluster.settle();
    assert_eq!(cluster.role(2), Role::Leader);
    cluster.restart(3);
    // n1 and n2 have committed n2's first entry, and n1 is down. n3 receives heartbeats from n2, but no entries.
    cluster.crash(1);
    cluster.member_mut(2).streams_held = true;
    cluster.run(1000);
    cluster.settle();
    let read = cluster.read_by_lease(2);
    let outcome = cluster.reads.get(&read);
    assert_eq!(outcome, None, "the leader must ask a quorum, because n3 would forget its promise in a restart");
}
