//! When entries are committed.

use raft_actor_core::{Input, Message, Role};

use crate::support::{Cluster, ClusterSetup, SingleNode, at, index, log_of_terms, node, term};

/// Figure 8 (e); logcabin #44: once an entry of the leader's own term is on a majority, all entries before it are
/// committed, and the server with the conflicting entry of term 3 can never be elected again.
#[test]
fn old_entry_commits_only_with_current_term_entry() {
    // Figure 8 (c): n1 led term 2 and n5 term 3; n1 leads again and has replicated 2@2 to n3.
    let mut cluster = ClusterSetup::of(5)
        .settings(|settings| {
            settings.append_batch_bytes_max = 1;
            settings.inflight_appends_max = 1;
        })
        .log(1, log_of_terms(&[1, 2]))
        .log(2, log_of_terms(&[1, 2]))
        .log(3, log_of_terms(&[1]))
        .log(4, log_of_terms(&[1]))
        .log(5, log_of_terms(&[1, 3]))
        .term(1, 3)
        .term(3, 3)
        .start();
    cluster.crash(5);
    cluster.deadline(1);
    for _ in 0..4 {
        cluster.deliver_round();
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, term(4)));
    cluster.partition(&[4, 5]);
    let has_old_entry = |cluster: &Cluster, n| cluster.member(n).disk.durable().contains(at(2, 2));
    while !has_old_entry(&cluster, 3) {
        assert!(cluster.deliver(1, 3) > 0, "n1 continues to replicate to n3");
        cluster.deliver(3, 1);
    }
    assert!((1..=3).all(|n| has_old_entry(&cluster, n)), "2@2 is on a majority");
    assert_eq!(cluster.status(1).commit, index(0), "2@2 is not committed");

    cluster.settle();
    assert_eq!(cluster.status(1).commit, index(3), "once 3@4 is on a majority, both are committed");
    cluster.crash(1);
    cluster.heal();
    cluster.restart(5);
    for _ in 0..20 {
        cluster.deadline(5);
        cluster.settle();
        assert_ne!(cluster.role(5), Role::Leader, "n5 lacks a committed entry");
    }
}

/// openraft #1802: acknowledgements that arrive out of order move the commit index forwards only.
#[test]
fn reordered_acks_never_lower_commit_index() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[3]);
    // Two messages are in flight. Their replies arrive in reverse order, and then once more.
    for command in ["x", "y"] {
        cluster.propose(1, command);
    }
    assert_eq!(cluster.deliver(1, 2), 2);
    let replies = cluster.network.take_matching(|packet| packet.to == node(1));
    assert_eq!(replies.len(), 2);
    let mut commits = Vec::new();
    for packet in replies.iter().rev().chain(&replies) {
        cluster.deliver_packet(packet.clone());
        commits.push(cluster.status(1).commit.get());
    }
    assert_eq!(commits, [3, 3, 3, 3]);
    let names: Vec<_> = cluster.applied(1).iter().map(|entry| entry.position).collect();
    assert_eq!(names, [at(1, 1), at(2, 1), at(3, 1)], "the entries are applied once, in order");
}

/// Similar to etcd #7625: if the leader's commit index lies beyond a follower's log, the follower applies only the
/// entries that it holds.
#[test]
fn commit_index_beyond_the_log_waits_for_the_entries() {
    let mut lone = SingleNode::of(3);
    lone.receive(2, crate::support::single_node::append(1, at(0, 0), log_of_terms(&[1]), u64::MAX));
    assert_eq!(lone.status().commit, index(1));
    lone.receive(2, crate::support::single_node::append(1, at(1, 1), vec![crate::support::entry(2, 1)], 2));
    assert_eq!(lone.applied(), [at(1, 1), at(2, 1)]);
}

/// CCF #5674: a leader that steps down keeps its uncommitted entries. A majority may hold them, and the next leader may
/// commit them, so removing them could lose committed entries.
#[test]
fn deposed_leader_keeps_uncommitted_entries() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, "x");
    // Both followers hold the entry, but the leader never learns of it.
    cluster.deliver(1, 2);
    cluster.deliver(1, 3);
    cluster.network.take_matching(|_| true);
    cluster.partition(&[1]);
    cluster.advance_time(1500, false);
    assert_eq!(cluster.role(1), Role::Follower, "check-quorum makes the leader step down");
    assert_eq!(cluster.status(1).last, at(2, 1));
    cluster.network.take_matching(|_| true);

    // The old leader votes only for a candidate that holds this entry, and the next leader commits it.
    cluster.heal();
    cluster.run(4000);
    for n in 1..=3 {
        let commands: Vec<_> = cluster.log(n).iter().map(|entry| entry.position).take(2).collect();
        assert_eq!(commands, [at(1, 1), at(2, 1)]);
        assert!(cluster.status(n).applied >= index(2), "n{n} has applied the entry");
    }
}

/// Figure 2: a leader that learns of a later term stops at once. Its uncommitted entries are neither reported as
/// committed nor removed until the new leader decides.
#[test]
fn deposed_leader_commits_nothing_more() {
    let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
    leader.input(Input::Propose { id: raft_actor_core::ProposalId(1), commands: vec!["x".into()].into() });
    let appends = leader.take_sent_appends();
    leader.receive(3, crate::support::single_node::vote(2, false));
    assert_eq!(leader.status().role, Role::Follower);
    // The followers' acknowledgements arrive after the leader has stepped down.
    for (from, append) in appends {
        leader.acknowledge(from, &append);
    }
    leader.receive(2, crate::support::single_node::matched(1, 1, 2));
    assert_eq!(leader.status().commit, index(0));
    assert_eq!(leader.status().last, at(2, 1));
    let late: Vec<(u64, Message)> = leader.take_sent();
    assert!(late.iter().all(|(_, message)| !matches!(message, Message::AppendEntries(_))), "{late:?}");
}

/// A commit index that arrives outside AppendEntries takes effect immediately for the entries known to match the
/// leader's, and for the rest as they arrive.
#[test]
fn leader_commit_counts_only_where_logs_match() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, "x");
    cluster.settle();
    // Entry 3 is committed while it is still on its way to n2, with a commit index of 2.
    cluster.propose(1, "y");
    cluster.deliver(1, 3);
    cluster.deliver(3, 1);
    assert_eq!((cluster.status(1).commit, cluster.status(2).commit), (index(3), index(1)));
    cluster.input(node(2), Input::Committed { term: term(9), through: index(2) });
    assert_eq!(cluster.status(2).commit, index(1), "the commit index of another term's leader does not count");
    cluster.input(node(2), Input::Committed { term: term(1), through: index(3) });
    assert_eq!(cluster.status(2).commit, index(2));
    cluster.deliver(1, 2);
    assert_eq!(cluster.status(2).commit, index(3), "the commit index advances with the entry");
}
