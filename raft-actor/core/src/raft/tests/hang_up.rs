//! When a leader's process ends, its connections break, and the followers do not wait for an election timeout.

use std::time::Duration;

use crate::testing::*;
use crate::*;

/// Returns three members under leader 1. The minimum election timeout is 100 ms.
fn led_by_1(settings: impl Fn(u64, Settings) -> Settings, lease_reads: Option<LeaseReads>) -> Cluster {
    let mut cluster = Cluster::of(3);
    for (n, member) in &mut cluster.members {
        let start = start(n.get(), 1..=3, &[]);
        let log = Log::new(LogPosition::ZERO, configuration(1..=3).with_lease_reads(lease_reads));
        member.raft = Raft::new(Start { settings: settings(n.get(), start.settings), log, ..start });
    }
    cluster.run_for(lease_reads.map_or(Duration::ZERO, |lease_reads| lease_reads.promise()));
    while cluster.leaders() != [id(1)] {
        cluster.time_out(1);
    }
    cluster.run_for(Duration::from_millis(30));
    assert_eq!(cluster.leaders(), [id(1)]);
    cluster
}

/// Ends the process of `n`: it sends nothing more, and the other members notice the broken connections.
fn end(cluster: &mut Cluster, n: u64) {
    for other in (1..=3).filter(|other| *other != n) {
        cluster.cut.extend([(id(n), id(other)), (id(other), id(n))]);
    }
    (1..=3).filter(|other| *other != n).for_each(|other| hang_up(cluster, other, n));
}

fn hang_up(cluster: &mut Cluster, n: u64, by: u64) {
    cluster.input(id(n), Input::HungUp(id(by)));
    cluster.settle();
}

fn leads(cluster: &Cluster, n: u64) -> bool {
    cluster.leaders().contains(&id(n))
}

#[test]
fn a_leader_whose_process_ends_is_replaced_within_a_tenth_of_the_timeout() {
    let mut cluster = led_by_1(|_, settings| settings, None);
    end(&mut cluster, 1);
    cluster.run_for(Duration::from_millis(10));
    assert!(leads(&cluster, 2) || leads(&cluster, 3), "{:?}", cluster.leaders());
}

/// The first candidate wins before the next one would begin, so votes are not split although all followers notice the
/// end of the leader at the same time.
#[test]
fn followers_that_lose_their_leader_campaign_in_turns() {
    for dead in 1..=3 {
        let mut cluster = led_by_1(|_, settings| settings, None);
        while cluster.leaders() != [id(dead)] {
            cluster.run_for(Duration::from_millis(150));
            cluster.time_out(dead);
        }
        cluster.run_for(Duration::from_millis(30));
        cluster.delivered.clear();
        end(&mut cluster, dead);
        cluster.run_for(Duration::from_millis(20));
        let asked = cluster.delivered.iter().filter(|(_, _, message)| matches!(message, Message::RequestVote(_)));
        let candidates: std::collections::BTreeSet<_> = asked.map(|(from, ..)| *from).collect();
        assert_eq!(candidates.len(), 1, "after {dead}: {candidates:?}");
        assert!(leads(&cluster, candidates.first().expect("one").get()));
    }
}

/// A follower that lost only its own connection to the leader cannot disturb the others (dissertation 4.2.3).
#[test]
fn a_follower_that_alone_lost_its_leader_does_not_disturb_the_cluster() {
    let mut cluster = led_by_1(|_, settings| settings, None);
    let term = cluster.raft(1).term();
    for _ in 0..20 {
        hang_up(&mut cluster, 2, 1);
        cluster.run_for(Duration::from_millis(40));
    }
    assert_eq!((cluster.leaders(), cluster.raft(1).term()), (vec![id(1)], term));
    assert_eq!(cluster.raft(2).leader(), Some(id(1)), "member 2 still follows the leader");
}

#[test]
fn the_end_of_another_followers_process_is_no_reason_to_campaign() {
    let mut cluster = led_by_1(|_, settings| settings, None);
    cluster.delivered.clear();
    hang_up(&mut cluster, 2, 3);
    hang_up(&mut cluster, 3, 2);
    cluster.run_for(Duration::from_millis(90));
    assert!(!cluster.delivered.iter().any(|(_, _, message)| matches!(message, Message::PreVote(_))));
}

/// Only the connection may have failed, and the leader may still answer reads by its lease, relying on this member's
/// promise (dissertation 6.4.1).
#[test]
fn a_lease_promise_outlives_the_connection() {
    let lease_reads = LeaseReads { election_timeout_ms_min: 100, drift_percent_max: 10 };
    let mut cluster = led_by_1(|_, settings| settings, Some(lease_reads));
    let heard = cluster.now;
    end(&mut cluster, 1);
    while cluster.now < heard.after(lease_reads.promise() - Duration::from_millis(15)) {
        assert!(!leads(&cluster, 2) && !leads(&cluster, 3), "elected after {:?}", cluster.now.since(heard));
        cluster.run_for(Duration::from_millis(1));
    }
    cluster.run_for(Duration::from_secs(1));
    assert!(leads(&cluster, 2) || leads(&cluster, 3), "{:?}", cluster.leaders());
}

#[test]
fn a_member_with_a_lower_priority_still_waits_longer() {
    let settings = |n, settings| Settings { election_priority: if n == 3 { 1 } else { 3 }, ..settings };
    let mut cluster = led_by_1(settings, None);
    end(&mut cluster, 1);
    cluster.run_for(Duration::from_millis(10));
    assert!(leads(&cluster, 2), "{:?}", cluster.leaders());
}
