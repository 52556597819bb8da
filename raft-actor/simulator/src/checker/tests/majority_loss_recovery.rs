//! A server whose log is damaged is recovered after the majority was lost. Its state machine on disk has applied more
//! than the log has left.

use raft_actor::consensus::{Configuration, Entry, LogIndex, LogPosition, LogWrite, Payload, Role, SnapshotMeta, Term};

use super::model_cluster::ModelCluster;
use super::{assert_violation, at, node};
use crate::checker::DurableData;

/// The term in which the recovered server continues.
const TERM: u64 = 1_000_001;
/// The last entry that the damaged log has left.
const LEFT: u64 = 5;

/// Returns a cluster that has stopped after some writes, and its last committed entry. The first server's log is cut
/// short, and ends with the configuration that a recovery appends.
fn recovered_cluster() -> (ModelCluster, LogPosition) {
    let mut world = ModelCluster::led_by_1();
    for number in 0..8 {
        world.write(1, &[&format!("command {number}")]);
    }
    let last = world.checker.committed();
    assert_eq!(last, world.raft(1).log().last());
    (1..=3).for_each(|n| world.crash(n, usize::MAX, 0).unwrap());
    let alone = Configuration::of_voters([(node(1), "n1".to_owned())]);
    let disk = world.disk(1);
    disk.truncate(LogIndex::new(LEFT));
    disk.hard_state.term = Term::new(TERM);
    disk.hard_state.vote = None;
    disk.entries.push(Entry { position: at(LEFT + 1, TERM), payload: Payload::Configuration(Box::new(alone)) });
    (world, last)
}

/// Puts a snapshot of the state machine on the disk of the first server, and continues the log after it.
fn install_recovery_snapshot(world: &mut ModelCluster, position: LogPosition) {
    let disk = world.disk(1);
    let Some(Entry { position: configured_at, payload: Payload::Configuration(configuration) }) =
        disk.entries.last().cloned()
    else {
        panic!("the recovery adds a configuration")
    };
    disk.snapshot = Some(SnapshotMeta { position, configuration: *configuration, configured_at });
    disk.apply(None, Some(&LogWrite::Reset { to: position }));
}

#[test]
fn recovered_state_beyond_log_counts_as_committed() {
    let (mut world, last) = recovered_cluster();
    let disk = world.disk(1).clone();
    world.checker.begin_new_history(node(1), &disk, true, last.index).unwrap();
    assert!(world.checker.is_committed(last), "its effect is in the state");
    install_recovery_snapshot(&mut world, at(last.index.get(), TERM));
    world.start(1).unwrap();
    world.elect(1);
    world.propose(1, &["the next command"]).unwrap();
    assert_eq!(world.raft(1).role(), Role::Leader);
    assert_eq!(world.checker.committed(), world.raft(1).log().last());
}

#[test]
fn recovery_with_one_lost_entry_skips_its_index() {
    let (mut world, _) = recovered_cluster();
    let disk = world.disk(1).clone();
    world.checker.begin_new_history(node(1), &disk, true, LogIndex::new(LEFT + 1)).unwrap();
    assert!(!world.checker.is_committed(at(LEFT + 2, 2)), "the state does not contain this entry");
    install_recovery_snapshot(&mut world, at(LEFT + 2, TERM));
    world.start(1).unwrap();
}

#[test]
fn recovery_allows_only_snapshot_of_full_state() {
    let start = |applied: u64, snapshot: Option<u64>| {
        let (mut world, _) = recovered_cluster();
        let disk = world.disk(1).clone();
        world.checker.begin_new_history(node(1), &disk, true, LogIndex::new(applied))?;
        if let Some(snapshot) = snapshot {
            install_recovery_snapshot(&mut world, at(snapshot, TERM));
        }
        world.start(1)
    };
    start(9, Some(9)).unwrap();
    assert_violation(start(9, Some(8)), "recovery_keeps_the_state");
    assert_violation(start(9, Some(10)), "state_machine_safety");
    assert_violation(start(9, None), "recovery_keeps_the_state");
    // The log has everything that the state machine has applied, so the recovery adds no snapshot.
    start(LEFT, None).unwrap();
    assert_violation(start(LEFT, Some(LEFT + 2)), "state_machine_safety");
    // The state machine claims to have applied entry 100, which was never committed.
    assert_violation(start(100, Some(100)), "state_machine_safety");
}

#[test]
fn recovery_keeps_all_of_an_intact_log() {
    let (mut world, last) = recovered_cluster();
    let disk = world.disk(1).clone();
    assert!(disk.last().index < last.index);
    assert_violation(world.checker.begin_new_history(node(1), &disk, false, LogIndex::ZERO), "recovery_keeps_the_log");
}

#[test]
fn recovered_log_may_end_with_an_unconfirmed_replacement() {
    let recover = |missing_entries: u64| {
        let mut world = ModelCluster::of(5);
        world.elect(1);
        world.tick(1);
        world.cut = vec![node(3), node(4), node(5)];
        world.write(1, &["never", "committed"]);
        world.crash(1, usize::MAX, 0).unwrap();
        world.cut.clear();
        world.held.push(node(2));
        world.elect(3);
        (2..=5).for_each(|n| world.checker.crashed(node(n)));
        let mut disk = world.server(2).written.clone();
        assert_eq!((world.disk(2).last(), disk.last()), (at(4, 2), at(3, 3)));
        let kept = 3 - missing_entries;
        disk.truncate(LogIndex::new(kept));
        let alone = Configuration::of_voters([(node(2), "n2".to_owned())]);
        disk.entries.push(Entry { position: at(kept + 1, TERM), payload: Payload::Configuration(Box::new(alone)) });
        world.checker.begin_new_history(node(2), &disk, false, LogIndex::ZERO)
    };
    recover(0).unwrap();
    assert_violation(recover(1), "recovery_keeps_the_log");
    assert_violation(recover(2), "recovery_keeps_the_log");
}

/// Only the recovery commits the last command, so no state machine has come to it before.
#[test]
fn recovered_machine_may_skip_last_command_only_if_it_is_a_repetition() {
    use raft_actor::consensus::{Input, ProposalId};

    use super::sessions::{MAY_OPEN, session_command};

    let start_without_last = |sequence| {
        let mut world = ModelCluster::led_by_1();
        world.commit_command(session_command("till-7", 5, MAY_OPEN, 1, 0)).unwrap();
        let applied = world.checker.committed().index;
        let commands = vec![session_command("till-7", 6, 0, sequence, 0)].into();
        world.request(1, |id| Input::Propose { id: ProposalId(id), commands }).unwrap();
        (1..=3).for_each(|n| world.crash(n, usize::MAX, 0).unwrap());
        let alone = Box::new(Configuration::of_voters([(node(1), "n1".to_owned())]));
        let disk = world.disk(1);
        disk.hard_state.term = Term::new(TERM);
        disk.hard_state.vote = None;
        disk.entries.push(Entry { position: at(applied.get() + 2, TERM), payload: Payload::Configuration(alone) });
        let disk = disk.clone();
        let above = applied.plus(5);
        world.checker.begin_new_history(node(1), &disk, false, LogIndex::ZERO).unwrap();
        world.checker.continue_above(node(1), &disk, above).unwrap();
        world.checker.loaded(node(1), applied).unwrap();
        install_recovery_snapshot(&mut world, at(above.get(), TERM));
        world.start(1)
    };
    start_without_last(1).unwrap();
    assert_violation(start_without_last(2), "applied_in_order");
}
