//! Messages that arrive late or twice, or that refer to overwritten entries.

use bytes::Bytes;
use raft_actor_core::{Commands, Input, Message, PeerInput, ProposalOutcome};

use crate::support::single_node::append;
use crate::support::{Cluster, ClusterSetup, Packet, SingleNode, at, entry, index, log_of_terms, node};

/// §5.3, "if an existing entry conflicts": a late, repeated AppendEntries may cover fewer entries than the log holds.
/// It must not truncate the later ones, especially not committed ones.
#[test]
fn late_duplicate_does_not_truncate_committed_entries() {
    let mut follower = SingleNode::of(3);
    follower.receive(2, append(1, at(0, 0), log_of_terms(&[1, 1, 1]), 3));
    follower.clear_output();
    for late in
        [append(1, at(0, 0), log_of_terms(&[1]), 0), append(1, at(1, 1), vec![], 0), append(1, at(0, 0), vec![], 0)]
    {
        follower.receive(2, late);
        assert_eq!(follower.log(), [at(1, 1), at(2, 1), at(3, 1)]);
        assert_eq!(follower.status().commit, index(3));
    }
    assert_eq!(follower.take_log_writes(), []);
}

/// Leader Completeness (§5.4): no correct leader contradicts a committed entry, so such a message is ignored.
#[test]
fn contradicting_committed_entries_changes_nothing() {
    let mut follower = SingleNode::of(3);
    follower.receive(2, append(1, at(0, 0), log_of_terms(&[1, 1, 1]), 3));
    follower.clear_output();
    follower.receive(3, append(2, at(1, 1), vec![entry(2, 2)], 3));
    assert_eq!(follower.log(), [at(1, 1), at(2, 1), at(3, 1)]);
    assert_eq!(follower.take_log_writes(), []);
}

/// A leader orders entries to be sent, and they are read from the log a little later. By then the leader may have
/// stepped down, and the entries may be overwritten. The order names the last one with its term, so the sender notices
/// that and sends nothing.
#[test]
fn send_of_overwritten_entries_is_dropped() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.member_mut(1).streams_held = true;
    cluster.propose(1, "lost");
    assert_eq!(cluster.member(1).orders.len(), 2);
    cluster.partition(&[1]);
    cluster.deadline(2);
    cluster.settle();
    cluster.propose(2, "kept");
    cluster.settle();
    cluster.heal();
    cluster.run(500);
    assert_eq!(cluster.log(1), cluster.log(2), "n1's entry was overwritten");
    // Only now does n1 carry out its old orders to send entries.
    cluster.member_mut(1).streams_held = false;
    cluster.work(node(1));
    assert!(cluster.network.in_flight.is_empty(), "no message of the old term is sent");
    assert_eq!(cluster.trace.iter().filter(|line| line.ends_with(": overwritten")).count(), 2);
}

/// Without replies a leader sends only as much as its window allows, however many commands are proposed.
#[test]
fn window_bounds_the_messages_in_flight() {
    let setup = ClusterSetup::of(3).settings(|settings| settings.inflight_appends_max = 3);
    let mut cluster = setup.start_led_by_1();
    for n in 0..100 {
        cluster.propose(1, &format!("{n}"));
    }
    for to in [2, 3] {
        let under_way = cluster.network.in_flight.iter().filter(|packet| packet.to == node(to)).count();
        assert!(under_way <= 3, "{under_way} messages to n{to}");
    }
    cluster.run(200);
    assert_eq!(cluster.applied(2).len(), 101);
    assert_eq!(cluster.applied(2), cluster.applied(3));
}

/// Lost entries are sent again after the peer replies, without a new election.
#[test]
fn lost_messages_are_sent_again() {
    let mut cluster = Cluster::led_by_1(3);
    for n in 0..10 {
        cluster.propose(1, &format!("{n}"));
        cluster.network.take_matching(|_| true);
    }
    cluster.run(300);
    assert_eq!((cluster.status(1).commit, cluster.status(1).peers[&node(2)].matched), (index(11), index(11)));
    assert_eq!(cluster.applied(2), cluster.applied(1));
    assert_eq!(cluster.applied(3), cluster.applied(1));
    assert_eq!(cluster.status(1).term.get(), 1);
}

/// Lets time pass and returns the number of entries that were sent to a server meanwhile.
fn count_entries_sent(cluster: &mut Cluster, to: u64, millis: u64) -> usize {
    let mut sent = 0;
    let end = cluster.now.after(std::time::Duration::from_millis(millis));
    while cluster.now < end {
        cluster.advance_time(10, false);
        while !cluster.network.in_flight.is_empty() {
            let packets = cluster.network.in_flight.iter().filter(|packet| packet.to == node(to));
            let entries =
                packets.map(|packet| if let Message::AppendEntries(m) = &packet.message { m.entries.len() } else { 0 });
            sent += entries.sum::<usize>();
            cluster.deliver_round();
        }
    }
    sent
}

/// A server that was down when the leader was elected is first asked where its log ends. The leader does not send it
/// the whole log, even if the connection was reported broken meanwhile.
#[test]
fn reconnected_server_gets_only_missing_entries() {
    for reported in [false, true] {
        let mut cluster = ClusterSetup::of(3)
            .log(1, log_of_terms(&[1; 1000]))
            .log(2, log_of_terms(&[1; 1000]))
            .log(3, log_of_terms(&[1; 990]))
            .start();
        cluster.crash(3);
        cluster.elect(1);
        if reported {
            cluster.input(node(1), Input::Peer(PeerInput::Unreachable(node(3))));
        }
        cluster.run(500);
        if reported {
            cluster.input(node(1), Input::Peer(PeerInput::Unreachable(node(3))));
        }
        cluster.restart(3);
        let sent = count_entries_sent(&mut cluster, 3, 1000);
        assert_eq!(cluster.log(3), cluster.log(1));
        assert!(sent < 30, "{sent} entries were sent for the 11 that it lacked (reported broken: {reported})");
    }
}

/// The leader takes a snapshot after each entry and keeps no entries that it covers. A follower that replies and lags a
/// little still needs only entries.
#[test]
fn lagging_live_follower_gets_no_snapshot() {
    let setup = ClusterSetup::of(3).settings(|settings| {
        settings.snapshot_entries = 1;
        settings.log_tail_entries = 0;
    });
    let mut cluster = setup.start_led_by_1();
    cluster.run(300);
    cluster.member_mut(3).disk.held = true;
    for _ in 0..10 {
        cluster.propose(1, "x");
        cluster.run(50);
    }
    assert!(cluster.status(1).snapshot.index > cluster.status(1).peers[&node(3)].matched, "it lags");
    cluster.member_mut(3).disk.held = false;
    cluster.work(node(3));
    cluster.run(300);
    assert_eq!(cluster.status(3).applied, cluster.status(1).last.index);
    assert!(!cluster.trace.iter().any(|line| line.contains(" orders its snapshot ")));
}

#[test]
fn heartbeat_claims_no_more_than_match_index() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[2]);
    cluster.propose_all(1, &["a", "b", "c"]);
    cluster.settle();
    cluster.heal();
    cluster.deadline(1);
    assert_eq!(cluster.network.in_flight.len(), 2);
    for Packet { to, message, .. } in &cluster.network.in_flight {
        let Message::AppendEntries(heartbeat) = message else { panic!("{message:?}") };
        let matched = if *to == node(2) { at(1, 1) } else { at(4, 1) };
        assert_eq!((heartbeat.prev, heartbeat.commit), (matched, matched.index), "to {to}");
    }
}

#[test]
fn leader_refuses_proposals_over_uncommitted_limit() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[1]);
    let large = Commands::from(vec![Bytes::from(vec![0; 40 << 20])]);
    let [_, second, third] = [(); 3].map(|()| {
        let id = cluster.new_proposal_id();
        cluster.input(node(1), Input::Propose { id, commands: large.clone() });
        cluster.proposals[&id]
    });
    assert!(matches!((second, third), (ProposalOutcome::Appended { .. }, ProposalOutcome::Overloaded)), "{third:?}");
}
