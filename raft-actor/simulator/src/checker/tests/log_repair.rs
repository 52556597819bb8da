//! Damaged logs: what they may lose, what they count for, and when they are repaired.

use raft_actor::consensus::{DamageId, DirectoryId, IdentityInput, Input, LogIndex, Message, NodeId, TimeoutNow};
use raft_actor::envelope::{Body, Envelope};

use super::model_cluster::{ModelCluster, envelope};
use super::{assert_violation, node};
use crate::checker::Verdict;

impl ModelCluster {
    /// Removes everything after `kept` from the log of a server that is down, and marks the log as damaged. The checker
    /// is told about the damage.
    pub(super) fn truncate_as_damaged(&mut self, n: u64, kept: u64) {
        self.checker.damaged(node(n));
        let number = self.next_id();
        self.disk(n).truncate(LogIndex::new(kept));
        self.disk(n).hard_state.damage = Some(DamageId(number));
    }

    /// Stops a server, removes everything after `kept` from its log, and marks the log as damaged.
    fn crash_and_lose_log(&mut self, n: u64, kept: u64) {
        self.crash(n, usize::MAX, 0).expect("a sound end");
        self.disk(n).truncate(LogIndex::new(kept));
        self.disk(n).hard_state.damage = Some(DamageId(1));
    }

    /// Damages a server's log after `kept`, tells the checker, and starts the server again.
    fn restart_with_damage(&mut self, n: u64, kept: u64) -> Verdict {
        self.checker.damaged(node(n));
        self.crash_and_lose_log(n, kept);
        self.start(n)
    }
}

#[test]
fn damaged_disk_may_lose_and_regain_entries() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.restart_with_damage(3, 1).expect("it reports the loss");
    assert!(!world.checker.is_intact(node(3)));
    for _ in 0..5 {
        world.tick(1);
    }
    assert!(world.checker.is_intact(node(3)));
    assert_eq!(world.checker.situations().damage_repaired, 1);
    assert_eq!(world.disks[&node(3)].entries.len(), world.disks[&node(1)].entries.len());
}

#[test]
fn false_damage_id_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.crash_and_lose_log(3, 1);
    assert_violation(world.start(3), "what_is_durable_stays");
    // A log must not be marked as damaged while its server runs, even if the disk was damaged.
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.checker.damaged(node(3));
    world.disk(3).hard_state.damage = Some(DamageId(1));
    assert_violation(world.check_disk(3), "what_is_durable_stays");
}

#[test]
fn empty_disk_may_take_a_mark_only_from_a_damaged_predecessor() {
    let mark_new_disk = |was_damaged| {
        let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
        if was_damaged {
            world.restart_with_damage(3, 1).expect("it reports the loss");
        }
        world.crash(3, usize::MAX, 0).expect("a sound end");
        world.wipe(3);
        world.disk(3).hard_state.damage = Some(DamageId(2));
        world.check_disk(3)
    };
    mark_new_disk(true).expect("the leader still repairs this node");
    assert_violation(mark_new_disk(false), "what_is_durable_stays");
}

#[test]
fn unreported_loss_on_damaged_disk_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.checker.damaged(node(3));
    world.crash_and_lose_log(3, 1);
    world.disk(3).hard_state.damage = None;
    assert_violation(world.start(3), "what_is_durable_stays");
}

#[test]
fn vote_lost_to_damage_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.checker.damaged(node(3));
    world.crash_and_lose_log(3, 1);
    world.disk(3).hard_state.vote = None;
    assert_violation(world.start(3), "what_is_durable_stays");
}

#[test]
fn early_end_of_repair_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.restart_with_damage(3, 1).expect("it reports the loss");
    world.disk(3).hard_state.damage = None;
    assert_violation(world.check_disk(3), "the_damaged_become_whole");
}

/// The process dies after writing the removal of the mark and before syncing it. The next process syncs it when it
/// opens the log.
#[test]
fn written_mark_removal_may_apply_at_reopen() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.restart_with_damage(3, 1).expect("it reports the loss");
    world.held.push(node(3));
    let removes = |world: &mut ModelCluster| {
        let mut ordered = world.server(3).pending.iter();
        ordered.any(|(_, hard_state, _)| hard_state.is_some_and(|hard_state| hard_state.damage.is_none()))
    };
    for _ in 0..5 {
        world.tick(1);
        if removes(&mut world) {
            break;
        }
        world.sync(3, usize::MAX).expect("a sound step");
    }
    assert!(removes(&mut world) && !world.checker.is_intact(node(3)));
    world.crash(3, usize::MAX, 0).expect("it was written, and is durable now");
    assert_eq!(world.disks[&node(3)].hard_state.damage, None);
    world.start(3).expect("it was repaired");
    assert!(world.checker.is_intact(node(3)));
}

#[test]
fn damage_id_vanishing_offline_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.restart_with_damage(3, 1).expect("it reports the loss");
    world.crash(3, usize::MAX, 0).expect("a sound end");
    let whole = world.disks[&node(1)].entries.clone();
    world.disk(3).entries = whole;
    world.disk(3).hard_state.damage = None;
    assert_violation(world.check_disk(3), "the_damaged_become_whole");
}

#[test]
fn commit_counting_damaged_server_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.cut = vec![NodeId::from(2)];
    world.restart_with_damage(3, 1).expect("it reports the loss");
    // The leader considers the server repaired, so it counts the entries that the server stores.
    let entries = world.disks[&node(1)].entries.clone();
    world.propose(1, &["c"]).expect("a sound step");
    let last = world.disks[&node(1)].entries.last().expect("it is there").position;
    world.disk(3).entries =
        [entries, vec![world.disks[&node(1)].entries.last().expect("it is there").clone()]].concat();
    world.check_disk(3).expect("it may store anything");
    let term = world.raft(1).term();
    let commit = |world: &mut ModelCluster| {
        use raft_actor::consensus::{AppendEntriesReply, AppendOutcome, Input, Message, Round};
        let outcome = AppendOutcome::Matched { durable: last.index };
        for round in 1..100 {
            let reply = AppendEntriesReply { term, round: Round::new(round), outcome, damage: None };
            world.step(1, Input::Received { from: node(3), message: Message::AppendEntriesReply(reply) })?;
        }
        Ok(())
    };
    assert_violation(commit(&mut world), "commit_is_durable");
}

impl ModelCluster {
    /// Restarts a server with an empty disk, and lets it enter the term of its leader.
    fn restart_wiped(&mut self, n: u64, leader: u64) {
        self.crash(n, usize::MAX, 0).expect("a sound end");
        self.wipe(n);
        self.start(n).expect("it has nothing to start with");
        self.fire_deadline(leader).expect("a sound step");
        self.cut = vec![node(n)];
        self.deliver_all().expect("a sound step");
        self.cut.clear();
        assert_eq!(self.disks[&node(n)].hard_state.term, self.raft(leader).term());
    }

    fn report_peer_disk(&mut self, n: u64, peer: u64, directory: u64) -> Verdict {
        self.step(n, Input::Identity(IdentityInput::Met { peer: node(peer), directory: DirectoryId(directory) }))
    }
}

/// The leader's host does not accept the server's new disk, so the leader still believes what the server reported
/// before its disk was wiped.
#[test]
fn transfer_to_wiped_server_is_allowed_if_unaware() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.report_peer_disk(1, 3, 30).expect("a sound step");
    world.restart_wiped(3, 1);
    world.report_peer_disk(1, 3, 30).expect("it is told so again");
    world.transfer(1, 3).expect("as far as it knows, 3 has the whole log");
    assert_eq!(world.checker.situations().told_to_campaign, 1);
}

/// A flipped bit in an entry that a snapshot covers loses nothing, so the server does not report it.
#[test]
fn transfer_after_harmless_damage_is_allowed() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    for transfers in 1..=2 {
        world.checker.damaged(node(3));
        world.write(1, &["c"]);
        world.transfer(1, 3).expect("3 has the whole log");
        assert_eq!(world.checker.situations().told_to_campaign, transfers);
        world.deliver_all().expect("a sound step");
        world.elect(1);
        world.deliver_all().expect("a sound step");
    }
}

#[test]
fn leader_ignoring_reported_wipe_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.restart_wiped(3, 1);
    // The core of n1 never learned the id of the old disk, so it does not notice that the new disk is another one.
    world.report_peer_disk(1, 3, 31).expect("a sound step");
    assert_violation(world.transfer(1, 3), "the_next_leader_has_it_all");
}

#[test]
fn unknown_wipe_excuses_no_transfer_in_later_term() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.restart_wiped(3, 1);
    world.cut = vec![node(3)];
    world.elect(2);
    world.elect(1);
    world.transfer(1, 3).expect("3 has not reported any entries");
    assert_eq!(world.checker.situations().told_to_campaign, 0);
    let term = world.raft(1).term();
    world.disk(3).hard_state.term = term;
    let message = Message::TimeoutNow(TimeoutNow { term });
    assert_violation(
        world.checker.check_sent_message(&envelope(1, 3, message), &world.disks),
        "the_next_leader_has_it_all",
    );
}

#[test]
fn transfer_is_allowed_until_damage_is_reported() {
    let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
    world.restart_with_damage(3, 1).expect("it reports the loss");
    world.transfer(1, 3).expect("as far as it knows, 3 has the whole log");
    assert_eq!(world.checker.situations().told_to_campaign, 1);
    world.fire_deadline(1).expect("a sound step");
    let answer = |world: &mut ModelCluster| world.network.iter().position(|envelope| envelope.from == node(3));
    while answer(&mut world).is_none() {
        let next = world.network.pop_front().expect("3 answers");
        world.deliver(next).expect("a sound step");
    }
    let term = world.raft(1).term();
    let told = envelope(1, 3, Message::TimeoutNow(TimeoutNow { term }));
    world.checker.check_sent_message(&told, &world.disks).expect("it has not heard of the damage");
    let at = answer(&mut world).expect("just seen");
    let answer = world.network.remove(at).expect("just seen");
    let Envelope { from, body: Body::Raft(message), .. } = answer else { panic!("servers send nothing else here") };
    world.step(1, Input::Received { from, message }).expect("a sound step");
    assert_violation(world.checker.check_sent_message(&told, &world.disks), "the_next_leader_has_it_all");
}
