//! A member comes back without entries that it had acknowledged, and its storage has not noticed: the disk holds an
//! older copy, or the log was truncated at a position that looks like its end. The leader knows which entries the
//! member had.

use raft_actor_core::{AppendEntriesReply, AppendOutcome, DamageId, LogIndex, Message, Round, Term};

use crate::log_repair::with_repair_target;
use crate::support::disk::{Disk, DiskImage};
use crate::support::single_node::{append, matched, pre_vote, pre_vote_reply};
use crate::support::{Cluster, ClusterSetup, SingleNode, at, entry, index, log_of_terms};

/// Returns three servers with some entries under leader n1, and a copy of n3's disk from before the last entries.
fn cluster_and_old_disk() -> (Cluster, DiskImage) {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, "a");
    cluster.run(300);
    let copy = cluster.member(3).disk.durable().clone();
    cluster.propose_all(1, &["b", "c", "d"]);
    cluster.run(300);
    (cluster, copy)
}

/// Restarts n3 with an older copy of its disk.
fn restore_old_disk(cluster: &mut Cluster, copy: &DiskImage) {
    if cluster.member(3).is_up() {
        cluster.crash(3);
    }
    cluster.member_mut(3).disk = Disk::with(copy.clone());
    cluster.restart(3);
}

#[test]
fn follower_with_stale_disk_copy_regains_entries() {
    let (mut cluster, copy) = cluster_and_old_disk();
    restore_old_disk(&mut cluster, &copy);
    cluster.run(1_000);
    assert_eq!(cluster.log(3), cluster.log(1));
    assert!(!cluster.is_damaged(3), "n3 is repaired");
    cluster.crash(2);
    let committed = cluster.status(1).commit;
    cluster.propose(1, "committed with n1 and n3");
    cluster.run(300);
    assert!(cluster.status(1).commit > committed);
}

#[test]
fn truncated_follower_regains_all_entries() {
    for left in 0..5 {
        let (mut cluster, _) = cluster_and_old_disk();
        let mut cut = cluster.member(3).disk.durable().clone();
        cut.entries.truncate(left);
        restore_old_disk(&mut cluster, &cut);
        cluster.run(1_000);
        assert_eq!(cluster.log(3), cluster.log(1), "{left} entries were left");
        assert!(!cluster.is_damaged(3));
    }
}

/// The follower had acknowledged the lost entries. Until it has recovered them, it elects no leader, and its log counts
/// towards no majority.
#[test]
fn follower_aware_of_loss_is_marked_and_abstains() {
    let (mut cluster, copy) = cluster_and_old_disk();
    cluster.crash(2);
    cluster.propose(1, "e");
    cluster.run(300);
    restore_old_disk(&mut cluster, &copy);
    cluster.member_mut(1).streams_held = true;
    cluster.run(500);
    assert!(cluster.is_damaged(3), "durably");
    assert_eq!(cluster.status(1).peers[&3.into()].matched, LogIndex::ZERO);
    cluster.crash(1);
    cluster.restart(2);
    cluster.run(30_000);
    assert_eq!(cluster.leader(), None, "n3 may have held what n2 lacks");
    cluster.member_mut(1).streams_held = false;
    cluster.restart(1);
    cluster.run(10_000);
    assert!(cluster.leader().is_some() && !cluster.is_damaged(3));
}

/// The leader has told the damaged follower the last entry that it may have acknowledged. The follower votes only for a
/// candidate that holds the log up to there.
#[test]
fn follower_in_repair_votes_only_for_complete_logs() {
    for (old_leader_is_back, successor) in [(true, 1), (false, 2)] {
        let (mut cluster, copy) = cluster_and_old_disk();
        restore_old_disk(&mut cluster, &copy);
        cluster.member_mut(1).streams_held = true;
        cluster.run(500);
        assert!(cluster.is_damaged(3));
        cluster.crash(1);
        if old_leader_is_back {
            cluster.crash(2);
            cluster.restart(1);
        }
        cluster.member_mut(1).streams_held = false;
        cluster.run(10_000);
        assert_eq!(cluster.leader(), Some(successor));
        assert!(!cluster.is_damaged(3) && cluster.log(3) == cluster.log(successor));
    }
}

#[test]
fn repeated_losses_under_one_leader_are_repaired() {
    let (mut cluster, copy) = cluster_and_old_disk();
    for command in ["e", "f", "g"] {
        restore_old_disk(&mut cluster, &copy);
        cluster.run(1_000);
        assert_eq!(cluster.log(3), cluster.log(1));
        cluster.propose(1, command);
        cluster.run(300);
    }
    assert_eq!(cluster.leader(), Some(1), "the same leader noticed all losses");
    assert_eq!(cluster.member(1).latest_loss().map(|loss| loss.number), Some(3));
}

#[test]
fn leader_reports_lost_entries_per_follower() {
    let (mut cluster, copy) = cluster_and_old_disk();
    let acknowledged = cluster.status(3).last.index;
    restore_old_disk(&mut cluster, &copy);
    cluster.run(1_000);
    let loss = cluster.member(1).latest_loss().expect("the leader has noticed the loss");
    assert_eq!((loss.member, loss.acknowledged, loss.holds), (3.into(), acknowledged, copy.last().index));
}

/// The copy of the disk was made during an earlier repair, so it already marks the log as damaged.
#[test]
fn loss_beyond_leaders_knowledge_is_repaired() {
    let (mut cluster, _) = cluster_and_old_disk();
    cluster.crash(3);
    cluster.damage(3, 1);
    let marked = cluster.member(3).disk.durable().clone();
    cluster.restart(3);
    cluster.run(1_000);
    assert!(!cluster.is_damaged(3));
    cluster.propose(1, "e");
    cluster.run(300);
    restore_old_disk(&mut cluster, &marked);
    cluster.run(1_000);
    assert!(!cluster.is_damaged(3));
    assert_eq!(cluster.log(3), cluster.log(1));
}

/// The leader compacts the entries that its snapshot covers, so the follower needs the snapshot.
#[test]
fn follower_that_lost_compacted_entries_gets_a_snapshot() {
    let setup = ClusterSetup::of(3).settings(|settings| {
        settings.snapshot_entries = 2;
        settings.log_tail_entries = 0;
    });
    let mut cluster = setup.start_led_by_1();
    let copy = DiskImage { hard_state: cluster.member(3).disk.durable().hard_state, ..DiskImage::default() };
    cluster.member_mut(3).snapshots.held = true;
    cluster.propose_all(1, &["a", "b", "c", "d"]);
    cluster.run(300);
    assert!(cluster.status(1).base.index > LogIndex::ZERO);
    cluster.member_mut(3).snapshots.held = false;
    restore_old_disk(&mut cluster, &copy);
    cluster.run(1_000);
    assert_eq!(cluster.status(3).last, cluster.status(1).last);
    assert!(!cluster.is_damaged(3));
}

/// Returns a follower with one entry, after the leader told it that it had acknowledged three. Also returns the
/// messages that the follower sent.
fn follower_told_of_loss(damage: u64) -> (SingleNode, Vec<(u64, Message)>) {
    let mut lone = SingleNode::with(&ClusterSetup::of(3).log(1, log_of_terms(&[1])));
    lone.receive(2, with_repair_target(append(1, at(1, 1), vec![], 0), damage, 3));
    let sent = lone.take_sent();
    (lone, sent)
}

#[test]
fn damage_id_is_durable_before_reply() {
    let (mut lone, sent) = follower_told_of_loss(7);
    assert!(matches!(sent.as_slice(), [(2, Message::AppendEntriesReply(reply))] if reply.damage == Some(DamageId(7))));
    assert_eq!(lone.member.disk.durable().hard_state.damage, Some(DamageId(7)));
    lone.deadline();
    lone.clear_output();
    lone.receive(3, pre_vote(9, at(2, 1)));
    assert_eq!(lone.take_sent(), [(3, pre_vote_reply(1, false))], "the follower may have acknowledged entry 3");
    lone.receive(3, pre_vote(9, at(3, 1)));
    assert_eq!(lone.take_sent(), [(3, pre_vote_reply(9, true))]);
    lone.receive(2, append(1, at(1, 1), vec![entry(2, 1), entry(3, 1)], 0));
    assert_eq!(lone.member.disk.durable().hard_state.damage, None, "the follower has recovered all entries");
}

/// Returns a leader of three servers with three entries of its term, all acknowledged by n2.
fn leader_with_caught_up_follower() -> (SingleNode, Term, Round) {
    let mut lone = SingleNode::leader(&ClusterSetup::of(3), 3);
    lone.receive(2, matched(1, 1, 1));
    lone.input(raft_actor_core::Input::Propose {
        id: raft_actor_core::ProposalId(1),
        commands: vec![bytes::Bytes::from_static(b"a"), bytes::Bytes::from_static(b"b")].into(),
    });
    let mut round = Round::ZERO;
    for _ in 0..3 {
        for append in lone.take_appends_to(2) {
            round = append.round;
            lone.acknowledge(2, &append);
        }
    }
    assert_eq!(lone.status().peers[&2.into()].matched, index(3));
    let term = lone.status().term;
    (lone, term, round)
}

fn refusal(term: Term, round: Round) -> Message {
    let outcome = AppendOutcome::Conflict { refused: index(3), hint: at(1, 1) };
    Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: None })
}

#[test]
fn late_refusal_is_not_taken_for_lost_entries() {
    let (mut lone, term, round) = leader_with_caught_up_follower();
    lone.receive(2, refusal(term, round));
    assert_eq!(lone.status().peers[&2.into()].matched, index(3));
    assert_eq!(lone.member.latest_loss(), None);
}

/// A follower of an older build ignores the leader's message that it has lost entries, so it never marks its log as
/// damaged.
#[test]
fn older_build_follower_regains_its_entries() {
    let (mut lone, term, _) = leader_with_caught_up_follower();
    lone.clear_output();
    lone.deadline();
    let mut holds = 1;
    for _ in 0..10 {
        for append in lone.take_appends_to(2) {
            let outcome = if append.prev.index > index(holds) {
                AppendOutcome::Conflict { refused: append.prev.index, hint: at(1, holds) }
            } else {
                holds = holds.max(append.entries.last_position().unwrap_or(append.prev).index.get());
                AppendOutcome::Matched { durable: index(holds.min(append.prev.index.get().max(holds))) }
            };
            let reply = AppendEntriesReply { term, round: append.round, outcome, damage: None };
            lone.receive(2, Message::AppendEntriesReply(reply));
        }
        lone.deadline();
    }
    assert_eq!(holds, 3);
    assert_eq!(lone.status().peers[&2.into()].matched, index(3), "the follower counts again");
}
