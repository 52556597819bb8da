//! Linearizable reads (§8, dissertation 6.4).

use raft_actor_core::{Effect, Input, ReadId, ReadKind, Role};

use crate::support::cluster::ReadOutcome;
use crate::support::{Cluster, ClusterSetup, SingleNode, index, log_of_terms, node};

/// tikv #9239: a new leader does not know which entries are committed, so it serves no read before its own no-op is
/// committed.
#[test]
fn no_read_is_served_before_no_op_commits() {
    let mut cluster = ClusterSetup::of(3).log(1, log_of_terms(&[1, 1])).log(2, log_of_terms(&[1, 1])).start();
    cluster.deadline(1);
    for _ in 0..4 {
        cluster.deliver_round();
    }
    assert_eq!(cluster.role(1), Role::Leader);
    let read = cluster.read(1);
    // The followers answer the heartbeat, but refuse the no-op or have not stored it yet.
    cluster.member_mut(2).disk.held = true;
    cluster.member_mut(3).disk.held = true;
    cluster.settle();
    assert_eq!(cluster.reads.get(&read), None);
    cluster.sync(node(2), usize::MAX);
    cluster.settle();
    let outcome = cluster.reads.get(&read);
    assert_eq!(outcome, Some(&ReadOutcome::Ready(index(3))), "the read sees all entries of the former leader");
}

/// A reply to a heartbeat that was sent before the read arrived does not confirm the read.
#[test]
fn earlier_round_does_not_confirm_read() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.deadline(1);
    cluster.deliver(1, 2);
    // The reply to the heartbeat is in flight when the read arrives and n1 is cut off.
    let read = cluster.read(1);
    cluster.network.take_matching(|packet| packet.from == node(1));
    assert!(cluster.deliver(2, 1) > 0);
    assert_eq!(cluster.reads.get(&read), None);
    cluster.deadline(1);
    cluster.settle();
    assert_eq!(cluster.reads.get(&read), Some(&ReadOutcome::Ready(index(1))));
}

/// A leader that was replaced without noticing serves no stale read.
#[test]
fn deposed_leader_refuses_its_reads() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[1]);
    let stale = cluster.read(1);
    cluster.elect(2);
    cluster.propose(2, "x");
    cluster.settle();
    assert_eq!(cluster.role(1), Role::Leader, "the old leader does not know yet");
    let late = cluster.read(1);
    cluster.heal();
    cluster.run(2000);
    assert_eq!(cluster.reads.get(&stale), Some(&ReadOutcome::Refused));
    assert_eq!(cluster.reads.get(&late), Some(&ReadOutcome::Refused));
    let fresh = cluster.read(2);
    cluster.settle();
    assert_eq!(cluster.reads.get(&fresh), Some(&ReadOutcome::Ready(index(3))));
}

/// Reads that wait at the same time are confirmed by the same heartbeat.
#[test]
fn concurrent_reads_share_a_round() {
    let mut leader = SingleNode::leader(&ClusterSetup::of(3), 3);
    for read in 0..100 {
        leader.input(Input::Read { id: ReadId(read), kind: ReadKind::AskAll });
    }
    let sent = leader.take_sent_appends().len();
    assert!(sent <= 6, "100 reads caused {sent} messages");
    let answered = leader.effects().iter().filter(|effect| matches!(effect, Effect::ReadReady { .. })).count();
    assert_eq!(answered, 0);
}

#[test]
fn read_is_refused_when_its_leader_steps_down() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[1]);
    let read = cluster.read(1);
    cluster.run(5000);
    assert_eq!(cluster.reads.get(&read), Some(&ReadOutcome::Refused));
}
