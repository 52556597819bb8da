//! Snapshots in the small cluster: the checker accepts correct ones and refuses wrong ones.

use raft_actor::consensus::{
    Effect, GroupId, Input, InstallSnapshot, LogIndex, LogPosition, LogWrite, Message, PeerInput, Role, Round,
    SendSnapshotOrder, Settings, SnapshotInput, SnapshotMeta, WriteSeq,
};
use raft_actor::envelope::{Body, Envelope, SnapshotChunk, SnapshotId};

use super::model_cluster::ModelCluster;
use super::sessions::{KEEP_ALIVE, MAY_OPEN, session_command};
use super::{assert_violation, at, node};
use crate::checker::{DurableData, Verdict};

impl ModelCluster {
    /// Sends a snapshot that the core has ordered, as one message.
    pub(super) fn send_snapshot(&mut self, n: u64, order: &SendSnapshotOrder) -> Verdict {
        let snapshot = self.disks[&node(n)].snapshot.clone().expect("a leader sends what it has");
        let SendSnapshotOrder { peer, term, round, .. } = *order;
        let message = Message::InstallSnapshot(InstallSnapshot { term, round, snapshot });
        self.send(Envelope { from: node(n), to: peer, group: GroupId::new(1), body: Body::Raft(message) })
    }

    /// Returns the metadata of a snapshot that this server would take now.
    pub(super) fn snapshot_meta(&self, n: u64, through: LogIndex) -> SnapshotMeta {
        let log = self.raft(n).log();
        let (configured_at, configuration) = log.configuration_entry();
        SnapshotMeta {
            position: LogPosition::new(log.term_at(through).expect("it is in the log"), through),
            configuration: configuration.clone(),
            configured_at: LogPosition::new(log.term_at(configured_at).unwrap_or_default(), configured_at),
        }
    }

    /// Lets server `n` immediately take and install the snapshots that its core has ordered.
    pub(super) fn work_on_snapshots(&mut self, n: u64) -> Verdict {
        if std::mem::take(&mut self.server(n).wants_snapshot) {
            let meta = self.snapshot_meta(n, self.servers[&node(n)].applied);
            self.disk(n).snapshot = Some(meta.clone());
            self.check_disk(n)?;
            self.step(n, Input::Snapshot(SnapshotInput::Taken(meta)))?;
            self.run_pending_work(n)?;
        }
        if let Some(meta) = self.server(n).to_install.take() {
            let position = meta.position;
            self.disk(n).snapshot = Some(meta);
            self.check_disk(n)?;
            self.checker.loaded(node(n), position.index)?;
            let server = self.server(n);
            server.apply = position.index;
            server.applied = position.index;
            self.step(n, Input::Snapshot(SnapshotInput::Installed(position)))?;
            self.run_pending_work(n)?;
        }
        Ok(())
    }
}

/// Returns a cluster of three servers that take a snapshot every five entries. The third has received only the first
/// few entries.
fn with_lagging_follower() -> ModelCluster {
    let settings = Settings { snapshot_entries: 5, log_tail_entries: 0, log_tail_bytes_max: 0, ..Settings::default() };
    let mut world = ModelCluster::with(3, 3, settings);
    world.elect(1);
    world.tick(1);
    world.cut = vec![node(3)];
    for number in 0..12 {
        world.write(1, &[&format!("command {number}")]);
    }
    world.step(1, Input::Peer(PeerInput::Unreachable(node(3)))).unwrap();
    world.cut.clear();
    world
}

#[test]
fn server_behind_compaction_catches_up_by_snapshot() {
    let mut world = with_lagging_follower();
    assert!(world.disk(1).base().index > world.disk(3).last().index, "the log lacks the entries that it needs");
    for _ in 0..4 {
        world.tick(1);
    }
    assert_eq!(world.disk(3).last(), world.disk(1).last());
    let seen = world.checker.situations();
    assert!(seen.snapshot_taken >= 4 && seen.snapshot_installed >= 1, "{seen:?}");
    world.checker.recheck(&world.disks).unwrap();
    for n in 1..=3 {
        world.crash(n, 9, 0).unwrap();
        world.start(n).unwrap();
    }
    world.elect(2);
    world.checker.recheck(&world.disks).unwrap();
}

/// Returns the verdict on the install of a snapshot that holds no command, although it ends after an entry of a session with these flags.
/// The checker hears of no state machine before that.
fn install_empty_state_after(flags: u8) -> Verdict {
    let mut world = ModelCluster::led_by_1();
    world.cut = vec![node(3)];
    world.skips_commands = true;
    world.commit_command(session_command("till-7", 5, flags, 1, 0))?;
    let meta = world.snapshot_meta(1, world.raft(1).applied());
    let position = meta.position;
    let message =
        Message::InstallSnapshot(InstallSnapshot { term: position.term, round: Round::new(1), snapshot: meta.clone() });
    world.step(3, Input::Received { from: node(1), message })?;
    world.disk(3).snapshot = Some(meta);
    world.check_disk(3)?;
    world.checker.loaded(node(3), LogIndex::ZERO)?;
    world.step(3, Input::Snapshot(SnapshotInput::Installed(position)))
}

#[test]
fn first_loaded_state_may_lack_a_keep_alive_but_no_command() {
    install_empty_state_after(MAY_OPEN | KEEP_ALIVE).unwrap();
    assert_violation(install_empty_state_after(MAY_OPEN), "applied_in_order");
}

#[test]
fn non_durable_snapshot_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.tick(1);
    let meta = world.snapshot_meta(1, world.raft(1).applied());
    assert_violation(world.step(1, Input::Snapshot(SnapshotInput::Taken(meta))), "snapshot_is_durable");
}

#[test]
fn unverified_snapshot_may_be_sent_only_if_it_is_durable_and_the_receiver_has_committed_it() {
    for (is_durable, receiver, is_allowed) in [(true, 2, true), (false, 2, false), (true, 3, false)] {
        let mut world = ModelCluster::led_by_1();
        world.checker.expect_standbys();
        world.cut = vec![node(3)];
        world.write(1, &["a command"]);
        world.tick(1);
        let position = world.disk(1).last();
        if is_durable {
            world.disk(1).unverified_end = position.index;
        }
        let id = SnapshotId { position, size_bytes: 100, checksum: 7 };
        let term = world.raft(1).term();
        let chunk = SnapshotChunk { term, round: Round::new(7), id, offset: 0, bytes: vec![0].into() };
        let sent =
            Envelope { from: node(1), to: node(receiver), group: GroupId::new(1), body: Body::SnapshotChunk(chunk) };
        let verdict = world.checker.check_sent_message(&sent, &world.disks);
        if is_allowed {
            verdict.unwrap();
            let meta = world.snapshot_meta(1, position.index);
            assert_violation(world.step(1, Input::Snapshot(SnapshotInput::Taken(meta))), "snapshot_is_durable");
        } else {
            assert_violation(verdict, "snapshot_is_durable");
        }
    }
}

/// The sender checks its snapshot only before the first part. The receiver detects damage that occurs later.
#[test]
fn sending_corrupt_snapshot_is_caught() {
    let mut world = with_lagging_follower();
    let position = world.disk(1).snapshot();
    let term = world.raft(1).term();
    let chunk = |round, length: u64| {
        let id = SnapshotId { position, size_bytes: 100, checksum: 7 };
        let bytes = vec![0; usize::try_from(length).expect("a few")].into();
        let body = Body::SnapshotChunk(SnapshotChunk { term, round: Round::new(round), id, offset: 0, bytes });
        Envelope { from: node(1), to: node(3), group: GroupId::new(1), body }
    };
    world.checker.check_sent_message(&chunk(7, 10), &world.disks).unwrap();
    world.disk(1).snapshot_has_rotted = true;
    world.checker.check_sent_message(&chunk(7, 10), &world.disks).unwrap();
    world.checker.check_sent_message(&chunk(8, 0), &world.disks).unwrap();
    assert_violation(world.checker.check_sent_message(&chunk(8, 10), &world.disks), "what_has_rotted_stays");
}

#[test]
fn log_starting_above_snapshot_is_caught() {
    let mut world = with_lagging_follower();
    let through = world.disk(2).last().index;
    world.disk(2).apply(None, Some(&LogWrite::Compact { through }));
    assert_violation(world.check_disk(2), "compacted_is_covered");
}

#[test]
fn loss_of_durable_snapshot_is_caught() {
    let mut world = with_lagging_follower();
    world.disk(2).snapshot = None;
    assert_violation(world.check_disk(2), "what_is_durable_stays");
}

#[test]
fn snapshot_of_uncommitted_entries_is_caught() {
    let mut world = with_lagging_follower();
    let snapshot = world.disk(2).snapshot.as_mut().expect("it has one");
    snapshot.position = at(snapshot.position.index.get() + 9, snapshot.position.term.get());
    assert_violation(world.check_disk(2), "state_machine_safety");
}

#[test]
fn loading_older_snapshot_is_caught() {
    let mut world = with_lagging_follower();
    assert_eq!(world.raft(1).role(), Role::Leader);
    assert_violation(world.checker.loaded(node(1), LogIndex::new(2)), "installed_is_newer");
}

/// A state machine knows only its last command. Later entries without a command do not change the state.
#[test]
fn state_age_ignores_entries_without_commands() {
    let mut world = ModelCluster::with_committed_commands(&["the last command"]);
    let last_command = world.disk(1).last().index;
    world.change_members(1, &[1, 2], &[]).unwrap();
    world.deliver_all().unwrap();
    assert!(world.disk(1).last().index > last_command);
    world.checker.loaded(node(1), last_command).unwrap();
    assert_violation(world.checker.loaded(node(1), last_command.prev()), "installed_is_newer");
}

#[test]
fn reapplying_entries_of_snapshot_is_caught() {
    let mut world = with_lagging_follower();
    let applied = world.disk(1).last();
    assert_violation(world.checker.applied(node(1), applied, 7, 7), "applied_in_order");
}

#[test]
fn dropping_matching_log_for_snapshot_is_caught() {
    let mut world = with_lagging_follower();
    let to = world.disk(2).snapshot();
    let reset = Effect::Persist { seq: WriteSeq::new(1 << 40), hard_state: None, log: Some(LogWrite::Reset { to }) };
    let core = world.core_from_disk(2);
    assert_violation(world.checker.after(node(2), &core, &[reset], &world.disks), "committed_is_immutable");
}

#[test]
fn disk_machine_behind_compaction_is_caught() {
    let mut world = with_lagging_follower();
    let covered = world.disk(2).snapshot().index;
    world.crash(2, 9, 0).unwrap();
    world.checker.record_opened_state(node(2), covered.prev());
    assert_violation(world.start(2), "compacted_is_covered");
}

#[test]
fn reapplying_to_disk_machine_is_caught() {
    let mut world = with_lagging_follower();
    let covered = world.disk(2).snapshot().index;
    world.crash(2, 9, 0).unwrap();
    world.checker.record_opened_state(node(2), covered.next());
    assert_violation(world.start(2), "applied_in_order");
    world.checker.record_opened_state(node(2), covered);
    world.start(2).unwrap();
}
