//! A damaged log is repaired from the peers. Until then its member elects no leader and helps to commit nothing. The
//! tests cover the ways in which a repair can elect or commit wrongly (Protocol-Aware Recovery, FAST 2018).

use raft_actor_core::{
    AppendEntriesReply, AppendOutcome, DamageId, Effect, LogIndex, LogPosition, Message, RepairTarget, Role, Round,
};

use crate::support::single_node::{append, pre_vote, pre_vote_reply, request_vote};
use crate::support::{Cluster, ClusterSetup, SingleNode, at, entry, index, log_of_terms};

/// Returns three servers with some entries under leader n1. n3 is down, and its disk has lost all but the first entry.
pub(crate) fn cluster_with_damaged_n3() -> Cluster {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose_all(1, &["a", "b", "c"]);
    cluster.run(300);
    cluster.crash(3);
    cluster.damage(3, 1);
    cluster
}

#[test]
fn repaired_member_has_all_entries_and_can_lead() {
    let mut cluster = cluster_with_damaged_n3();
    cluster.restart(3);
    assert!(cluster.is_damaged(3));
    cluster.run(500);
    assert!(!cluster.is_damaged(3), "the mark is durably removed");
    assert_eq!(cluster.log(3), cluster.log(1));
    cluster.crash(1);
    cluster.run(5_000);
    cluster.propose(cluster.leader().expect("two undamaged servers elect a leader"), "d");
    cluster.run(500);
    assert_eq!(cluster.applied(2), cluster.applied(3));
}

/// The entry was on n1 and on n3's damaged disk. n2 never had it, and must not win with n3's vote.
#[test]
fn damaged_member_does_not_elect_stale_candidate() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.partition(&[2]);
    cluster.propose(1, "only on n1 and n3");
    cluster.run(300);
    let committed = cluster.checker.committed();
    cluster.crash(1);
    cluster.crash(3);
    cluster.damage(3, 1);
    cluster.heal();
    cluster.restart(3);
    cluster.run(30_000);
    assert_eq!(cluster.leader(), None, "no running server holds all committed entries");
    cluster.restart(1);
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(1), "the last holder leads");
    assert!(!cluster.is_damaged(3));
    assert!(cluster.status(3).last.index > committed);
}

#[test]
fn damaged_member_does_not_campaign_with_longest_log() {
    let mut lone = damaged_node(&[1, 1, 1], 3);
    for _ in 0..5 {
        lone.deadline();
        assert_eq!(lone.status().role, Role::Follower);
    }
    // The damaged member asks for pre-votes only to show that it needs a leader. It claims an empty log, so no server
    // grants one.
    let is_empty =
        |message: &Message| matches!(message, Message::PreVote(request) if request.last == LogPosition::ZERO);
    assert!(lone.take_sent().iter().all(|(_, message)| is_empty(message)));
}

#[test]
fn damaged_member_grants_neither_vote_nor_pre_vote() {
    let mut lone = damaged_node(&[1, 1], 1);
    lone.deadline();
    lone.clear_output();
    lone.receive(2, pre_vote(9, at(50, 8)));
    assert_eq!(lone.take_sent(), [(2, pre_vote_reply(1, false))]);
    lone.clear_output();
    lone.receive(2, request_vote(9, at(50, 8)));
    assert!(matches!(lone.take_sent().as_slice(), [(2, Message::RequestVoteReply(reply))] if !reply.granted));
}

/// The entries that a damaged member has recovered are correct, but it may have acknowledged more. So its log counts
/// towards no majority yet.
#[test]
fn damaged_member_is_in_no_commit_quorum() {
    let mut cluster = cluster_with_damaged_n3();
    cluster.crash(2);
    cluster.restart(3);
    cluster.member_mut(3).disk.held = true;
    cluster.propose(1, "d");
    let committed = cluster.status(1).commit;
    cluster.run(400);
    assert_eq!(cluster.status(1).commit, committed, "the repair target is not durable on n3");
    cluster.member_mut(3).disk.held = false;
    cluster.work(3.into());
    cluster.run(500);
    assert!(cluster.status(1).commit > committed);
    assert!(!cluster.is_damaged(3));
}

#[test]
fn repair_resumes_after_crash() {
    let mut cluster = cluster_with_damaged_n3();
    cluster.restart(3);
    cluster.member_mut(3).disk.held = true;
    cluster.run(300);
    cluster.crash(3);
    cluster.member_mut(3).disk.held = false;
    cluster.crash(1);
    cluster.restart(3);
    assert!(cluster.is_damaged(3));
    cluster.run(10_000);
    assert_eq!(cluster.leader(), None, "only n2 is undamaged");
    cluster.restart(1);
    cluster.run(10_000);
    assert!(!cluster.is_damaged(3) && cluster.leader().is_some());
}

#[test]
fn log_damaged_twice_is_repaired_twice() {
    let mut cluster = cluster_with_damaged_n3();
    for command in ["d", "e", "f"] {
        cluster.restart(3);
        cluster.run(500);
        assert!(!cluster.is_damaged(3));
        cluster.propose(1, command);
        cluster.run(500);
        assert_eq!(cluster.log(3), cluster.log(1));
        cluster.crash(3);
        cluster.damage(3, 2);
    }
    assert_eq!(cluster.leader(), Some(1), "the same leader repaired all damages");
}

/// n1 leads while both other members are damaged. They still answer its heartbeats, so n1 keeps its leadership and
/// repairs both.
#[test]
fn leader_repairs_damaged_majority() {
    let mut cluster = cluster_with_damaged_n3();
    cluster.crash(2);
    cluster.damage(2, 2);
    cluster.restart(2);
    cluster.restart(3);
    cluster.run(1_000);
    assert_eq!(cluster.leader(), Some(1));
    assert!(!cluster.is_damaged(2) && !cluster.is_damaged(3));
    assert_eq!((cluster.log(2), cluster.log(3)), (cluster.log(1), cluster.log(1)));
}

#[test]
fn no_leader_if_all_members_are_damaged() {
    let mut cluster = cluster_with_damaged_n3();
    cluster.crash(1);
    cluster.crash(2);
    for n in 1..=3 {
        cluster.damage(n, 3);
        cluster.restart(n);
    }
    cluster.run(30_000);
    assert_eq!(cluster.leader(), None);
    assert!((1..=3).all(|n| cluster.is_damaged(n)));
}

/// A damaged leader restarts as a follower. The entries that were committed with its own copy are safe on the other
/// members.
#[test]
fn damaged_leader_is_repaired_by_its_successor() {
    let mut cluster = cluster_with_damaged_n3();
    cluster.restart(3);
    cluster.run(500);
    cluster.crash(1);
    cluster.damage(1, 1);
    cluster.restart(1);
    cluster.run(10_000);
    assert!(matches!(cluster.leader(), Some(2 | 3)));
    assert!(!cluster.is_damaged(1));
    assert_eq!(cluster.log(1), cluster.log(2));
}

/// Returns server 1 of three. Its log had entries with these terms, has lost those after `through`, and is marked as
/// damaged, with the damage id 1.
fn damaged_node(terms: &[u64], through: u64) -> SingleNode {
    let mut member = ClusterSetup::of(3).log(1, log_of_terms(terms)).member(1);
    member.disk.damage(index(through));
    SingleNode::started(member)
}

/// Returns a heartbeat that tells a damaged member through which index it must hold the leader's log to be repaired.
fn repair_heartbeat(of: u64, damage: u64, through: u64) -> Message {
    with_repair_target(append(of, at(0, 0), vec![], 0), damage, through)
}

pub(crate) fn with_repair_target(heartbeat: Message, damage: u64, through: u64) -> Message {
    let Message::AppendEntries(mut heartbeat) = heartbeat else { panic!("only an AppendEntries has a target") };
    heartbeat.repair = Some(RepairTarget { damage: DamageId(damage), through: index(through) });
    Message::AppendEntries(heartbeat)
}

fn is_repaired(lone: &SingleNode) -> bool {
    lone.member.disk.durable().hard_state.damage.is_none()
}

#[test]
fn repair_target_needs_log_equal_to_leaders() {
    let mut lone = damaged_node(&[1, 1], 1);
    lone.receive(2, repair_heartbeat(1, 1, 2));
    assert!(!is_repaired(&lone), "one entry is missing");
    lone.receive(2, append(1, at(1, 1), vec![entry(2, 1)], 0));
    assert!(is_repaired(&lone));
}

#[test]
fn repair_target_of_earlier_damage_is_ignored() {
    let mut lone = damaged_node(&[1, 1], 1);
    lone.receive(2, append(1, at(0, 0), vec![entry(1, 1)], 0));
    lone.receive(2, repair_heartbeat(1, 7, 1));
    assert!(!is_repaired(&lone), "the target is for another damage");
    lone.receive(2, repair_heartbeat(1, 1, 1));
    assert!(is_repaired(&lone));
}

#[test]
fn repair_target_ignores_other_leaders_entries() {
    let mut lone = damaged_node(&[1, 1], 1);
    lone.receive(2, repair_heartbeat(1, 1, 2));
    lone.receive(3, append(2, at(1, 1), vec![entry(2, 2)], 0));
    assert!(!is_repaired(&lone), "n3 has not named a target of its own");
    lone.receive(3, repair_heartbeat(2, 1, 2));
    assert!(is_repaired(&lone));
}

/// A damaged member may hold as many entries as the leader asks for, but some may differ from the leader's. So only
/// entries that are known to match count.
#[test]
fn repair_target_ignores_unverified_entries() {
    let mut lone = damaged_node(&[1, 1, 1], 2);
    lone.receive(2, repair_heartbeat(2, 1, 2));
    assert!(!is_repaired(&lone), "the member holds two entries, but the second differs from the leader's");
    lone.receive(2, append(2, at(1, 1), vec![entry(2, 2)], 0));
    assert!(is_repaired(&lone));
}

/// A crash can interrupt a write, so that its term, vote and flag for a damaged log are durable, but its entries are
/// not.
#[test]
fn damage_id_outlasts_write_of_last_entries() {
    let mut lone = damaged_node(&[1, 1], 1);
    lone.receive(2, repair_heartbeat(1, 1, 2));
    lone.clear_output();
    lone.member.disk.held = true;
    lone.receive(2, append(1, at(1, 1), vec![entry(2, 1)], 0));
    let unmarks =
        |effect: &Effect| matches!(effect, Effect::Persist { hard_state: Some(state), .. } if state.damage.is_none());
    assert!(!lone.effects().iter().any(unmarks));
    lone.member.disk.held = false;
    lone.persist();
    assert!(is_repaired(&lone));
}

/// A leader of three servers with one entry of its own. n3 never answers.
struct LeaderOfThree(SingleNode);

impl LeaderOfThree {
    fn new() -> Self {
        Self(SingleNode::leader(&ClusterSetup::of(3), 3))
    }

    /// Sends a heartbeat and returns its number.
    fn heartbeat(&mut self) -> Round {
        self.0.clear_output();
        self.0.deadline();
        self.0.take_appends_to(2).last().expect("a heartbeat is due").round
    }

    /// Delivers n2's reply to the heartbeat with this number.
    fn receive_ack(&mut self, round: Round, durable: u64, damage: Option<u64>) {
        let term = self.0.status().term;
        let outcome = AppendOutcome::Matched { durable: index(durable) };
        let reply = AppendEntriesReply { term, round, outcome, damage: damage.map(DamageId) };
        self.0.receive(2, Message::AppendEntriesReply(reply));
    }

    fn commit(&self) -> LogIndex {
        self.0.status().commit
    }
}

#[test]
fn damaged_members_entries_count_only_after_repair() {
    let mut leader = LeaderOfThree::new();
    let round = leader.heartbeat();
    leader.receive_ack(round, 0, Some(1));
    let round = leader.heartbeat();
    leader.receive_ack(round, 1, Some(1));
    assert_eq!(leader.commit(), LogIndex::ZERO, "the entry is on two of three servers, but one of them is damaged");
    let round = leader.heartbeat();
    leader.receive_ack(round, 1, None);
    assert_eq!(leader.commit(), index(1));
}

/// A late reply reports a loss of entries that is already repaired. If it began another repair, the leader would
/// require entries that the member never had, and the member would mark its log as damaged again.
#[test]
fn late_reply_starts_no_second_repair() {
    let mut leader = LeaderOfThree::new();
    let round = leader.heartbeat();
    leader.receive_ack(round, 0, Some(1));
    let during = leader.heartbeat();
    let end = leader.heartbeat();
    leader.receive_ack(end, 1, None);
    leader.receive_ack(during, 0, Some(1));
    assert_eq!(leader.0.status().peers[&2.into()].matched, index(1));
    let later = leader.heartbeat();
    leader.receive_ack(later, 0, Some(1));
    assert_eq!(leader.0.status().peers[&2.into()].matched, LogIndex::ZERO, "the later reply reports a new damage");
}

/// The member has all entries before it learns of the repair target, so the end of the repair does not move its match index.
#[test]
fn late_reply_starts_no_second_repair_of_a_log_that_lacked_nothing() {
    let mut leader = LeaderOfThree::new();
    let round = leader.heartbeat();
    leader.receive_ack(round, 1, Some(1));
    let during = leader.heartbeat();
    let end = leader.heartbeat();
    leader.receive_ack(end, 1, None);
    leader.receive_ack(during, 1, Some(1));
    leader.0.clear_output();
    leader.0.deadline();
    let later = leader.0.take_appends_to(2).pop().expect("a heartbeat is due");
    assert_eq!(later.repair, None);
    leader.receive_ack(later.round, 0, Some(2));
    assert_eq!(leader.0.status().peers[&2.into()].matched, LogIndex::ZERO, "the later reply reports a new damage");
}

#[test]
fn reply_from_before_damage_completes_no_repair() {
    let mut leader = LeaderOfThree::new();
    let before = leader.heartbeat();
    let after = leader.heartbeat();
    leader.receive_ack(after, 0, Some(1));
    leader.receive_ack(before, 1, None);
    assert_eq!(leader.commit(), LogIndex::ZERO, "the acknowledged entries were lost after that reply");
}
