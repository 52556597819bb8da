//! A damaged member is repaired although no client writes anything. The next write may be far away, and the cluster has
//! one voter less until then.

use raft_actor_core::{
    AppendEntriesReply, AppendOutcome, DamageId, Input, Message, PeerInput, PreVoteReply, RequestVoteReply, Round,
};

use crate::log_repair::cluster_with_damaged_n3;
use crate::support::{Cluster, ClusterSetup, SingleNode, at, index, log_of_terms};

/// Returns three servers under leader n1 that become quiescent when they are idle for 200 ms.
fn quiescing_cluster() -> Cluster {
    let setup = ClusterSetup::of(3);
    setup
        .settings(|settings| {
            settings.rest_after_ms = 200;
            settings.rest_ms_max = 60_000;
        })
        .start_led_by_1()
}

/// n3 has recovered and acknowledged all lost entries, but crashes while its disk still marks the log as damaged.
#[test]
fn crash_at_end_of_repair_heals_without_writes() {
    let mut cluster = cluster_with_damaged_n3();
    cluster.restart(3);
    // Deliver one message at a time until n3 holds all entries, while its log is still marked as damaged.
    while cluster.member(3).disk.durable().entries.len() < cluster.log(1).len() {
        match cluster.network.in_flight.pop_front() {
            Some(packet) => cluster.deliver_packet(packet),
            None => {
                let (n, _) = cluster.earliest_deadline().expect("the members are running");
                cluster.deadline(n);
            }
        }
    }
    assert!(cluster.is_damaged(3), "n3 was repaired too early for this test");
    cluster.deliver(3, 1);
    cluster.network.take_matching(|_| true);
    cluster.crash(3);
    cluster.restart(3);
    cluster.run(1_000);
    assert!(!cluster.is_damaged(3));
    cluster.crash(1);
    cluster.run(5_000);
    assert!(cluster.leader().is_some(), "two undamaged servers elect a leader");
}

/// The leader's snapshot covers its whole log, and all entries are compacted.
#[test]
fn damaged_member_gets_snapshot_without_writes() {
    let setup = ClusterSetup::of(3).settings(|settings| {
        settings.snapshot_entries = 1;
        settings.log_tail_entries = 0;
        settings.log_tail_bytes_max = 0;
    });
    let mut cluster = setup.start_led_by_1();
    cluster.member_mut(3).snapshots.held = true;
    cluster.propose_all(1, &["a", "b", "c"]);
    cluster.run(300);
    assert_eq!(cluster.status(1).base, cluster.status(1).last, "the leader has compacted all of its log");
    cluster.crash(3);
    cluster.member_mut(3).snapshots.held = false;
    cluster.damage(3, 1);
    cluster.restart(3);
    cluster.run(1_000);
    assert!(!cluster.is_damaged(3));
    assert_eq!(cluster.status(3).applied, cluster.status(1).applied);
}

/// The group is quiescent, so its leader rarely sends heartbeats. It notices the damage because the connection to the
/// server breaks.
#[test]
fn damaged_member_of_a_quiescent_group_is_repaired() {
    let mut cluster = quiescing_cluster();
    cluster.propose_all(1, &["a", "b", "c"]);
    cluster.run(2_000);
    assert!(cluster.status(1).rests && cluster.status(3).rests);
    cluster.crash(3);
    cluster.damage(3, 1);
    cluster.restart(3);
    cluster.input(1.into(), Input::Peer(PeerInput::Unreachable(3.into())));
    cluster.run(2_000);
    assert!(!cluster.is_damaged(3));
    assert!(cluster.status(1).rests && cluster.status(3).rests, "the group is quiescent again");
}

/// A late reply about votes must not wake a quiescent follower: it would wait for its quiescent leader, and then
/// campaign against it.
#[test]
fn late_vote_reply_wakes_no_follower() {
    let mut cluster = quiescing_cluster();
    cluster.run(2_000);
    let term = cluster.status(3).term;
    for message in [
        Message::RequestVoteReply(RequestVoteReply { term, granted: true }),
        Message::PreVoteReply(PreVoteReply { term: term.next(), granted: true }),
        Message::PreVoteReply(PreVoteReply { term, granted: false }),
    ] {
        cluster.input(3.into(), Input::Received { from: 2.into(), message });
        assert!(cluster.status(3).rests);
    }
    cluster.run(2_000);
    assert_eq!((cluster.status(3).term, cluster.leader()), (term, Some(1)));
}

/// n1 led before and leads again. n2 answers a message of the earlier leadership with "your term is stale". This reply
/// reports a damage, but does not tell which entries n2 holds.
#[test]
fn earlier_term_reply_is_ignored_for_repair() {
    let mut lone = SingleNode::leader(&ClusterSetup::of(3).log(1, log_of_terms(&[1, 1, 1])), 3);
    let term = lone.status().term;
    let answer = |round, outcome| {
        Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: Some(DamageId(1)) })
    };
    lone.receive(2, answer(Round::new(1), AppendOutcome::Stale));
    // After that n2 answers correctly, and holds only the first entry.
    for _ in 0..20 {
        lone.deadline();
        for append in lone.take_appends_to(2) {
            if !append.entries.is_empty() {
                return;
            }
            let outcome = if append.prev.index > index(1) {
                AppendOutcome::Conflict { refused: append.prev.index, hint: at(1, 1) }
            } else {
                AppendOutcome::Matched { durable: append.prev.index }
            };
            lone.receive(2, answer(append.round, outcome));
        }
    }
    panic!("n2 lacks three entries, but the leader sends none");
}
