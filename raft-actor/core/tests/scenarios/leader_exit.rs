//! When a leader's process ends, its connections break, and the followers do not wait for an election timeout.

use std::time::Duration;

use raft_actor_core::{Input, LeaseReadSettings, Message, PeerInput};

use crate::support::{Cluster, ClusterSetup, Packet, node, voters};

/// Returns three members under leader 1. The minimum election timeout is 100 ms.
fn led_by_1(lease_reads: Option<LeaseReadSettings>) -> Cluster {
    let mut cluster = ClusterSetup::of(3)
        .with_short_timeouts()
        .configuration(voters(3).with_lease_reads(lease_reads))
        .start_led_by_1();
    cluster.run(30);
    cluster
}

/// Ends the process of `n`. The other members notice the broken connections.
fn end_process(cluster: &mut Cluster, n: u64) {
    cluster.crash(n);
    (1..=3).filter(|other| *other != n).for_each(|other| close_connection(cluster, other, n));
}

fn close_connection(cluster: &mut Cluster, n: u64, by: u64) {
    cluster.input(node(n), Input::Peer(PeerInput::PeerProcessEnded(node(by))));
    cluster.settle();
}

fn is_leader(cluster: &Cluster, n: u64) -> bool {
    cluster.leaders().contains(&n)
}

/// A leader whose process ends is replaced within a tenth of the election timeout.
#[test]
fn closed_connection_speeds_up_leader_failover() {
    let mut cluster = led_by_1(None);
    end_process(&mut cluster, 1);
    cluster.run(10);
    assert!(is_leader(&cluster, 2) || is_leader(&cluster, 3), "{:?}", cluster.leaders());
}

/// The first candidate wins before the next one would begin, so votes are not split although all followers notice the
/// end of the leader at the same time.
#[test]
fn followers_that_lose_their_leader_campaign_in_turns() {
    for dead in 1..=3 {
        let mut cluster = led_by_1(None);
        while cluster.leaders() != [dead] {
            cluster.run(150);
            cluster.deadline(dead);
            cluster.settle();
        }
        cluster.run(30);
        cluster.delivered.clear();
        end_process(&mut cluster, dead);
        cluster.run(20);
        let asked =
            cluster.delivered.iter().filter(|Packet { message, .. }| matches!(message, Message::RequestVote(_)));
        let candidates: std::collections::BTreeSet<_> = asked.map(|packet| packet.from).collect();
        assert_eq!(candidates.len(), 1, "after {dead}: {candidates:?}");
        assert!(is_leader(&cluster, candidates.first().expect("one").get()));
    }
}

/// A follower that lost only its own connection to the leader cannot disturb the others (dissertation 4.2.3).
#[test]
fn one_disconnected_follower_does_not_disrupt() {
    let mut cluster = led_by_1(None);
    let term = cluster.raft(1).term();
    for _ in 0..20 {
        close_connection(&mut cluster, 2, 1);
        cluster.run(40);
    }
    assert_eq!((cluster.leaders(), cluster.raft(1).term()), (vec![1], term));
    assert_eq!(cluster.raft(2).leader(), Some(node(1)), "member 2 still follows the leader");
}

#[test]
fn follower_exit_starts_no_election() {
    let mut cluster = led_by_1(None);
    cluster.delivered.clear();
    close_connection(&mut cluster, 2, 3);
    close_connection(&mut cluster, 3, 2);
    cluster.run(90);
    assert!(!cluster.delivered.iter().any(|Packet { message, .. }| matches!(message, Message::PreVote(_))));
}

/// Only the connection may have failed, and the leader may still answer reads by its lease, relying on this member's
/// promise (dissertation 6.4.1).
#[test]
fn lease_promise_outlives_the_connection() {
    let lease_reads = LeaseReadSettings { election_timeout_ms_min: 100, drift_percent_max: 10 };
    let mut cluster = led_by_1(Some(lease_reads));
    let heard = cluster.now;
    end_process(&mut cluster, 1);
    while cluster.now < heard.after(lease_reads.promise() - Duration::from_millis(15)) {
        assert!(!is_leader(&cluster, 2) && !is_leader(&cluster, 3), "elected after {:?}", cluster.now.since(heard));
        cluster.run(1);
    }
    cluster.run(1000);
    assert!(is_leader(&cluster, 2) || is_leader(&cluster, 3), "{:?}", cluster.leaders());
}

#[test]
fn member_with_a_lower_priority_still_waits_longer() {
    let mut cluster = led_by_1(None);
    cluster.crash(3);
    cluster.member_mut(3).settings.election_priority = 1;
    cluster.restart(3);
    cluster.run(30);
    end_process(&mut cluster, 1);
    cluster.run(10);
    assert!(is_leader(&cluster, 2), "{:?}", cluster.leaders());
}

/// A distant voter notices the end of the leader later, and refuses the first pre-vote.
#[test]
fn near_follower_repeats_its_pre_vote_until_a_distant_one_agrees() {
    let mut cluster = led_by_1(None);
    cluster.crash(3);
    cluster.member_mut(3).settings.election_priority = 0;
    cluster.restart(3);
    cluster.run(30);
    cluster.crash(1);
    close_connection(&mut cluster, 2, 1);
    cluster.run(15);
    assert_eq!(cluster.leaders(), [0_u64; 0], "member 3 still hears its leader");
    close_connection(&mut cluster, 3, 1);
    cluster.run(11);
    assert_eq!(cluster.leaders(), [2]);
}

/// Both followers would get their pre-votes and split the votes, unless the later one gave up its turn.
#[test]
fn pre_votes_that_cross_elect_the_earlier_follower() {
    let mut cluster = led_by_1(None);
    let term = cluster.term(1);
    cluster.crash(1);
    [2, 3].into_iter().for_each(|n| cluster.input(node(n), Input::Peer(PeerInput::PeerProcessEnded(node(1)))));
    cluster.advance_time(6, false);
    cluster.settle();
    assert_eq!((cluster.leaders(), cluster.term(2)), (vec![2], term.next()));
}
