//! Tests of quiescence: an idle group sends no messages, and wakes when it is needed.

use std::time::Duration;

use raft_actor_core::{Input, LeaseReadSettings, Message, PeerInput, ReadId};

use crate::support::cluster::ReadOutcome;
use crate::support::single_node::{pre_vote, request_vote};
use crate::support::{Cluster, ClusterSetup, Packet, at, node, voters};

const QUIESCENT_MS_MAX: u64 = 10_000;

/// Returns three quiescent members under leader 1. A group becomes quiescent after 50 ms.
fn quiescent_cluster() -> Cluster {
    quiescent_cluster_with(None, 0)
}

/// Returns three quiescent members under leader 1, with these lease reads. Their election timeouts depend on `seed`.
fn quiescent_cluster_with(lease_reads: Option<LeaseReadSettings>, seed: u64) -> Cluster {
    let setup =
        ClusterSetup::of(3).with_short_timeouts().seed(seed).configuration(voters(3).with_lease_reads(lease_reads));
    let mut cluster = setup
        .settings(|settings| {
            settings.rest_after_ms = 50;
            settings.rest_ms_max = QUIESCENT_MS_MAX;
        })
        .start();
    // A member that has just started may have heard a leader before its restart. That leader may hold a lease, so the
    // member helps to elect no other one for a while.
    while cluster.leaders() != [1] {
        cluster.deadline(1);
        cluster.settle();
    }
    cluster.propose_all(1, &["a", "b", "c"]);
    cluster.run(90);
    assert!(all_are_quiescent(&cluster), "all members are quiescent");
    assert_eq!(cluster.leaders(), [1]);
    cluster.delivered.clear();
    cluster
}

fn all_are_quiescent(cluster: &Cluster) -> bool {
    (1..=3).all(|n| cluster.raft(n).is_quiescent())
}

fn is_answered(cluster: &Cluster, read: ReadId) -> bool {
    matches!(cluster.reads.get(&read), Some(ReadOutcome::Ready(_)))
}

fn report_host_silent(cluster: &mut Cluster, n: u64, host: u64) {
    cluster.input(node(n), Input::Peer(PeerInput::HostSilent(node(host))));
    cluster.settle();
}

#[test]
fn quiescent_group_is_silent_and_keeps_its_leader() {
    let mut cluster = quiescent_cluster();
    let before = cluster.raft(1).term();
    cluster.run(QUIESCENT_MS_MAX / 2);
    assert_eq!(cluster.delivered, [], "a quiescent group sends nothing");
    assert!(
        (1..=3)
            .all(|n| cluster.raft(n).next_deadline() > cluster.now.after(Duration::from_millis(QUIESCENT_MS_MAX / 4))),
        "a quiescent member has no early deadline"
    );
    cluster.run(QUIESCENT_MS_MAX * 20);
    assert_eq!((cluster.leaders(), cluster.raft(2).term()), (vec![1], before));
    // In each period the leader sends one heartbeat, and all members reply.
    assert!(cluster.delivered.len() <= 22 * 4, "{} messages", cluster.delivered.len());
}

#[test]
fn quiescent_leader_does_not_count_as_silent() {
    let mut cluster = quiescent_cluster();
    cluster.run(QUIESCENT_MS_MAX * 3);
    cluster.propose(1, "x");
    cluster.run(90);
    cluster.run(QUIESCENT_MS_MAX / 2);
    let longest = (1..=3).map(|n| cluster.raft(n).longest_silence()).max();
    assert!(longest.is_some_and(|longest| longest < Duration::from_millis(200)), "{longest:?}");
}

#[test]
fn quiescence_needs_its_setting() {
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start_led_by_1();
    cluster.run(5000);
    assert!((1..=3).all(|n| !cluster.raft(n).is_quiescent()));
    let is_call = |message: &Message| matches!(message, Message::AppendEntries(append) if append.rest);
    assert!(!cluster.delivered.iter().any(|Packet { message, .. }| is_call(message)));
}

#[test]
fn command_wakes_a_quiescent_group_and_is_committed() {
    let mut cluster = quiescent_cluster();
    cluster.run(3000);
    cluster.propose(1, "x");
    cluster.settle();
    assert_eq!(cluster.applied(1).len(), 5);
    assert!(!cluster.raft(1).is_quiescent());
    cluster.run(20);
    assert_eq!(cluster.applied(3).len(), 5);
    cluster.run(90);
    assert!(all_are_quiescent(&cluster), "all members are quiescent again");
}

#[test]
fn read_in_a_quiescent_group_asks_a_quorum() {
    let mut cluster = quiescent_cluster();
    cluster.run(3000);
    cluster.partition(&[1]);
    let read = cluster.read(1);
    cluster.settle();
    assert!(!is_answered(&cluster, read), "the leader may have been replaced while it was quiescent");
    cluster.heal();
    cluster.run(20);
    assert!(is_answered(&cluster, read));
}

#[test]
fn quiescent_follower_campaigns_on_silent_host() {
    let mut cluster = quiescent_cluster();
    cluster.run(3000);
    cluster.partition(&[1]);
    report_host_silent(&mut cluster, 2, 1);
    report_host_silent(&mut cluster, 3, 1);
    cluster.run(300);
    assert!(cluster.leaders().iter().any(|leader| *leader != 1), "{:?}", cluster.leaders());
}

#[test]
fn isolated_quiescent_leader_steps_down() {
    let mut cluster = quiescent_cluster();
    cluster.partition(&[1]);
    cluster.run(3000);
    assert_eq!(cluster.leaders(), [1], "the leader has not noticed yet");
    report_host_silent(&mut cluster, 1, 2);
    cluster.run(250);
    assert_eq!(cluster.leader(), None, "check-quorum (dissertation 6.2)");
}

/// The leader does not notice that one follower cannot reach another, so it has no reason to send a heartbeat. A
/// follower that stopped being quiescent would wait for one in vain, and then campaign.
#[test]
fn unreachable_follower_wakes_no_other_follower() {
    for loss_of in [PeerInput::Unreachable, PeerInput::PeerProcessEnded] {
        let after_loss = |n, peer| {
            let mut cluster = quiescent_cluster();
            cluster.input(node(n), Input::Peer(loss_of(node(peer))));
            cluster
        };
        let mut cluster = after_loss(2, 3);
        assert!(cluster.raft(2).is_quiescent());
        cluster.run(QUIESCENT_MS_MAX / 2);
        assert_eq!(cluster.delivered, [], "no member asks for votes");
        assert!(!after_loss(2, 1).raft(2).is_quiescent(), "a follower that cannot reach its leader wakes");
        assert!(!after_loss(1, 3).raft(1).is_quiescent(), "a leader that cannot reach a member wakes");
    }
}

/// The removed server asks for votes, but its requests may not reach the leader. Followers that stopped being quiescent
/// because of them would wait for the leader's heartbeats in vain, and then campaign.
#[test]
fn unaware_removed_server_wakes_no_member() {
    let mut cluster = quiescent_cluster();
    cluster.run(3000);
    let before = cluster.term(1);
    let behind = at(1, 1);
    for n in 1..=3 {
        cluster.receive(n, 4, pre_vote(9, behind));
        cluster.receive(n, 4, request_vote(9, behind));
        assert!(cluster.raft(n).is_quiescent(), "n{n}");
    }
    cluster.run(QUIESCENT_MS_MAX / 2);
    assert_eq!((cluster.leaders(), cluster.raft(1).term()), (vec![1], before));
    assert_eq!(cluster.delivered, [], "no member asks for votes");
}

/// The sender's configuration may be a later one, whose leader is gone (dissertation 4.1).
#[test]
fn electable_server_wakes_quiescent_member() {
    let mut cluster = quiescent_cluster();
    let last = cluster.raft(2).log().last();
    cluster.receive(2, 4, pre_vote(9, last));
    assert!(!cluster.raft(2).is_quiescent());
}

/// No report may ever tell the followers that the leader is gone: its host may be alive while the group on it has
/// stopped.
#[test]
fn leaderless_follower_does_not_stay_quiescent() {
    let mut cluster = quiescent_cluster();
    cluster.partition(&[1]);
    cluster.run(QUIESCENT_MS_MAX * 2 + 500);
    assert!(cluster.leaders().iter().any(|leader| *leader != 1), "{:?}", cluster.leaders());
}

#[test]
fn false_host_silence_costs_at_most_one_election() {
    let mut cluster = quiescent_cluster();
    report_host_silent(&mut cluster, 2, 1);
    report_host_silent(&mut cluster, 3, 1);
    cluster.run(1000);
    assert_eq!(cluster.leaders().len(), 1);
    assert!(all_are_quiescent(&cluster));
}

#[test]
fn restarted_member_does_not_depose_leader() {
    let mut cluster = quiescent_cluster();
    cluster.run(3000);
    let term = cluster.raft(1).term();
    cluster.crash(3);
    cluster.restart(3);
    cluster.run(400);
    assert_eq!((cluster.leaders(), cluster.raft(3).leader(), cluster.raft(3).term()), (vec![1], Some(node(1)), term));
}

#[test]
fn lagging_or_absent_member_prevents_quiescence() {
    let mut cluster = quiescent_cluster();
    cluster.partition(&[3]);
    cluster.propose(1, "x");
    cluster.run(1000);
    assert!(!cluster.raft(1).is_quiescent() && !cluster.raft(2).is_quiescent());
    cluster.heal();
    cluster.run(2000);
    assert!(all_are_quiescent(&cluster));
}

/// Reports about hosts do not change when a member last heard its leader. Leases rely on that time, because the member
/// does not help to elect another leader for a while after it (dissertation 6.4.1).
#[test]
fn host_silence_does_not_reset_leader_contact() {
    let mut cluster = quiescent_cluster();
    cluster.input(node(1), Input::Woken);
    cluster.run(90);
    assert!(cluster.raft(2).is_quiescent());
    let heard = cluster.now;
    report_host_silent(&mut cluster, 2, 1);
    cluster.receive(2, 3, pre_vote(9, at(8, 8)));
    let is_refusal = |message: &Message| matches!(message, Message::PreVoteReply(reply) if !reply.granted);
    let refused = cluster.network.in_flight.iter().any(|packet| packet.from == node(2) && is_refusal(&packet.message));
    assert!(refused && cluster.now == heard, "within the minimum election timeout");
}

#[test]
fn single_member_becomes_quiescent_too() {
    let mut cluster =
        ClusterSetup::of(1).with_short_timeouts().settings(|settings| settings.rest_after_ms = 50).start();
    cluster.run(200);
    assert!(cluster.raft(1).is_quiescent());
    cluster.propose(1, "x");
    cluster.settle();
    assert_eq!(cluster.applied(1).len(), 2);
}

fn reads_by_lease(cluster: &mut Cluster) -> bool {
    let read = cluster.read_by_lease(1);
    is_answered(cluster, read)
}

/// A quiescent leader sends no heartbeats, so no quorum renews its lease, even if the other hosts are alive
/// (dissertation 6.4.1).
#[test]
fn read_after_expired_lease_wakes_quiescent_group() {
    let lease_reads = LeaseReadSettings { election_timeout_ms_min: 150, drift_percent_max: 10 };
    let mut cluster = quiescent_cluster_with(Some(lease_reads), 0);
    cluster.run(u64::try_from(lease_reads.promise().as_millis()).expect("a short time"));
    assert!(cluster.raft(1).is_quiescent());
    assert!(!reads_by_lease(&mut cluster), "the leader may have been replaced while it was quiescent");
    cluster.run(20);
    assert!(!cluster.raft(1).is_quiescent());
    assert!(reads_by_lease(&mut cluster), "a quorum has confirmed the leader");
    let answered = cluster.reads.values().filter(|read| matches!(read, ReadOutcome::Ready(_)));
    assert_eq!(answered.count(), 2, "the first read is answered as well");
}

/// Because of leases, a member that has heard a leader elects no other one for a time that the configuration sets. Here
/// it is longer than the members' own timeouts.
#[test]
fn no_election_during_quiescent_leaders_lease() {
    let lease_reads = LeaseReadSettings { election_timeout_ms_min: 150, drift_percent_max: 0 };
    for seed in 0..50 {
        let mut cluster = quiescent_cluster_with(Some(lease_reads), seed);
        cluster.partition(&[1]);
        let mut has_answered = false;
        for _ in 0..500 {
            report_host_silent(&mut cluster, 2, 1);
            report_host_silent(&mut cluster, 3, 1);
            let is_replaced = cluster.leaders().iter().any(|leader| *leader != 1);
            let is_answered = cluster.leaders().contains(&1) && reads_by_lease(&mut cluster);
            assert!(!(is_replaced && is_answered), "{seed}");
            has_answered |= is_answered;
            cluster.run(1);
        }
        let is_exercised = has_answered && cluster.leaders().iter().any(|leader| *leader != 1);
        assert!(is_exercised, "seed {seed}: no read was answered or no other leader was elected");
    }
}

/// If the leader's host restarts quickly, the report of its silence may come right after the follower has heard the
/// leader.
#[test]
fn follower_waits_full_timeout_after_leader_contact() {
    for seed in 0..50 {
        let mut cluster = quiescent_cluster_with(None, seed);
        cluster.input(node(1), Input::Woken);
        cluster.run(1);
        assert!(!cluster.raft(2).is_quiescent(), "the leader's heartbeat has woken the follower");
        while !cluster.raft(2).is_quiescent() {
            cluster.run(1);
        }
        let heard = cluster.now;
        report_host_silent(&mut cluster, 2, 1);
        assert!(cluster.raft(2).next_deadline() >= heard.after(Duration::from_millis(99)), "{seed}");
    }
}
