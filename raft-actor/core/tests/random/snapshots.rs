//! Snapshots in random runs.

use raft_actor_core::{Input, Settings, SnapshotInput};
use rand::RngExt;
use rand::rngs::ChaCha8Rng;

use super::{FaultyCluster, node};

/// The probabilities of events with snapshots in a run.
#[derive(Debug)]
pub(super) struct SnapshotProbabilities {
    /// The percentage of steps in which a new or a received snapshot is stored.
    store: u32,
    /// The probabilities, per mille of the steps, that a member is asked for a snapshot, cannot store one, or gives up
    /// sending one.
    ask: u32,
    fail: u32,
    give_up: u32,
}

impl SnapshotProbabilities {
    pub(super) fn draw(mut sometimes: impl FnMut(u32) -> u32) -> Self {
        Self { store: 5 + sometimes(95), ask: sometimes(20), fail: sometimes(100), give_up: 3 + sometimes(20) }
    }
}

/// Sets how often snapshots are taken: every few entries or never. Sometimes the log keeps no entries that a snapshot
/// covers.
pub(super) fn draw_snapshot_settings(settings: &mut Settings, rng: &mut ChaCha8Rng) {
    settings.snapshot_entries = [0, 3, 10, 30][rng.random_range(0..4)];
    settings.snapshot_bytes = [0, 0, 500][rng.random_range(0..3)];
    settings.log_tail_entries = [0, 2, 20][rng.random_range(0..3)];
    settings.log_tail_bytes_max = [0, 200, 1 << 20][rng.random_range(0..3)];
}

impl FaultyCluster {
    /// Sends, stores and installs snapshots of a member, with the probabilities of this run.
    pub(super) fn run_snapshot_work(&mut self, n: u64) {
        let id = node(n);
        if self.rng.random_range(0..100) < self.mix.streams {
            self.cluster.run_snapshot_order(id);
        }
        if self.rng.random_range(0..100) < self.mix.snapshots.store {
            self.cluster.adopt_snapshot(id);
        }
        if self.rng.random_range(0..100) < self.mix.snapshots.store {
            if self.random_chance(self.mix.snapshots.fail) {
                self.cluster.fail_snapshot(id);
            } else {
                self.cluster.store_snapshot(id);
            }
        }
        if self.is_installing_snapshot(n) && self.random_chance(self.mix.crash_in_change) {
            self.crash(n);
            return;
        }
        if self.random_chance(self.mix.snapshots.ask) {
            let input = if self.rng.random_bool(0.25) {
                Input::Snapshot(SnapshotInput::Lost)
            } else {
                Input::Snapshot(SnapshotInput::Requested)
            };
            self.cluster.step(id, input);
        }
        if self.random_chance(self.mix.snapshots.give_up) {
            self.abort_snapshot_sends(n);
        }
        self.cluster.report_snapshot_failure(id);
    }

    /// Returns whether a leader's snapshot is stored, but the log is not durably reset to it yet.
    fn is_installing_snapshot(&self, n: u64) -> bool {
        let member = self.cluster.member(n);
        let covered = member.snapshots.covered();
        covered.index > member.machine.applied() || !member.disk.durable().contains(covered)
    }

    /// Makes a member treat all snapshots that it is sending as lost.
    pub(super) fn abort_snapshot_sends(&mut self, n: u64) {
        let sending = self.cluster.member(n).sending.clone();
        sending.into_iter().for_each(|peer| self.cluster.on_snapshot_lost(node(n), peer));
    }
}
