//! Destroyed groups: a group is destroyed only on order, and for ever.

use raft_actor::consensus::{HardState, LogWrite, Message, RequestVote, Term};

use super::model_cluster::{ModelCluster, envelope};
use super::{assert_violation, at, node};
use crate::checker::Verdict;

impl ModelCluster {
    /// Stops a server, and writes a tombstone to its disk.
    fn write_tombstone(&mut self, n: u64) -> Verdict {
        self.crash(n, usize::MAX, 0)?;
        let hard_state = HardState { term: Term::new(u64::MAX), vote: None, damage: None };
        self.disk(n).apply(Some(hard_state), Some(&LogWrite::Reset { to: at(u64::MAX, u64::MAX) }));
        self.check_disk(n)
    }
}

/// Returns a cluster of three servers, of which the last has destroyed the group.
fn with_destroyed_member() -> ModelCluster {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.checker.record_destroy_order(node(3));
    world.write_tombstone(3).expect("it was told to");
    world
}

#[test]
fn destroying_a_group_spares_the_others() {
    let mut world = with_destroyed_member();
    world.checker.check_destroyed(node(3), &world.disks[&node(3)]).expect("it is durable");
    assert!(!world.checker.participates(node(3)) && world.checker.participates(node(2)));
    world.write(1, &["c"]);
}

#[test]
fn destroyed_member_counts_only_for_the_entries_that_it_held() {
    for mark in [None, Some(raft_actor::consensus::DamageId(1 << 61))] {
        let mut world = with_destroyed_member();
        let held = world.raft(1).log().last();
        world.write(1, &["c"]);
        world.disk(3).hard_state.damage = mark;
        let counts = |position| world.checker.known.counts_for_commit(node(3), position, &world.disks);
        assert!(counts(held) && !counts(world.raft(1).log().last()), "{mark:?}");
    }
}

#[test]
fn unrequested_group_destruction_is_caught() {
    let mut world = ModelCluster::led_by_1();
    assert_violation(world.write_tombstone(3), "destroyed_on_order");
}

#[test]
fn group_is_destroyed_only_once_durable() {
    let mut world = ModelCluster::led_by_1();
    world.checker.record_destroy_order(node(3));
    assert_violation(world.checker.check_destroyed(node(3), &world.disks[&node(3)]), "destroyed_is_durable");
}

#[test]
fn revival_of_destroyed_group_is_caught() {
    let mut world = with_destroyed_member();
    assert_violation(world.start(3), "destroyed_for_good");
    let mut world = with_destroyed_member();
    let other = world.disks[&node(2)].clone();
    *world.disk(3) = other;
    assert_violation(world.check_disk(3), "destroyed_for_good");
    // A server with an empty disk has forgotten the destruction. The application must remember it, and not start the
    // group there again.
    let mut world = with_destroyed_member();
    world.wipe(3);
    world.check_disk(3).expect("it was wiped");
    assert_violation(world.start(3), "destroyed_for_good");
}

#[test]
fn message_of_destroyed_group_is_caught() {
    let mut world = with_destroyed_member();
    let request = RequestVote { term: Term::new(9), last: at(3, 1), leadership_transfer: false };
    let sent = envelope(3, 1, Message::RequestVote(request));
    assert_violation(world.checker.check_sent_message(&sent, &world.disks), "destroyed_for_good");
}

#[test]
fn only_a_new_member_may_rejoin() {
    let rejoin = |is_allowed, term, mark: Option<u64>, last| {
        let mut world = with_destroyed_member();
        if is_allowed {
            world.checker.allow_moves();
        }
        let hard_state =
            HardState { term: Term::new(term), vote: None, damage: mark.map(raft_actor::consensus::DamageId) };
        *world.disk(3) = Default::default();
        world.disk(3).apply(Some(hard_state), Some(&LogWrite::Reset { to: last }));
        world.check_disk(3)
    };
    rejoin(true, 9, Some(1 << 61), at(0, 0)).expect("it is empty, marked, and in no earlier term");
    assert_violation(rejoin(false, 9, Some(1 << 61), at(0, 0)), "destroyed_for_good");
    assert_violation(rejoin(true, 9, Some(1 << 61), at(1, 1)), "destroyed_for_good");
    assert_violation(rejoin(true, 0, Some(1 << 61), at(0, 0)), "rejoins_as_a_new_member");
    assert_violation(rejoin(true, 9, None, at(0, 0)), "rejoins_as_a_new_member");
}
