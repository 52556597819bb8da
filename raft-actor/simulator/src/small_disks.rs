//! Disks that the log really fills, and the check that servers get their space back without an operator.
//!
//! The check measures the files itself, and looks at the answers to clients.

use std::path::PathBuf;
use std::time::Duration;

use raft_actor::Settings;
use raft_actor::consensus::{DiskSpace, NodeId};
use raft_actor::internal::sim_disk::SimDisk;

use super::checker::Violation;
use super::disk_readers::WAL_DIRECTORY;
use super::event_loop::Engine;
use super::seeded_rng::SimRng;
use super::server_lifecycle::SEGMENT_BYTES;

/// The size of a disk that no run fills.
const LARGE_BYTES: u64 = 1 << 30;
/// Maximum size of all snapshots of a server for which it has to get its space back. They have to fit a second time,
/// into what the log can lend.
const STATE_BYTES_MAX: u64 = SEGMENT_BYTES / 3;
/// The size that a log reaches before its disk is filled up, including its reserve.
const GROWN_BYTES: u64 = 4 * SEGMENT_BYTES;
/// Maximum time to wait for a log to grow. It never does if no client writes.
const GROWS_WITHIN: Duration = Duration::from_secs(30);

/// The servers with small disks, and the sizes of these in bytes.
pub(super) struct SmallDisks(Vec<(NodeId, u64)>);

/// Returns the settings for a run with small disks. Only a lack of space causes snapshots, and the entries in flight are
/// as few, compared with a segment, as with the default settings.
pub(super) fn small_disk_settings(settings: Settings) -> Settings {
    let append_batch_bytes_max = settings.append_batch_bytes_max.min(SEGMENT_BYTES / 32);
    Settings { snapshot_entries: 0, append_batch_bytes_max, inflight_bytes_max: SEGMENT_BYTES / 8, ..settings }
}

/// Returns the total size of the durable files for which `counts` holds.
fn durable_bytes(disk: &SimDisk, counts: impl Fn(&PathBuf) -> bool) -> u64 {
    let files = disk.files().into_iter().filter(counts);
    files.filter_map(|path| disk.with_durable(&path, <[u8]>::len)).sum::<usize>() as u64
}

impl Engine {
    /// Gives one server, a majority or all servers a disk of a few segments. They must not have run yet.
    pub(super) fn make_disks_small(&mut self) -> SmallDisks {
        let mut chance = SimRng::for_purpose(self.setup.seed, 50);
        let count = self.nodes.len() as u64;
        let first = chance.between(0..=self.setup.founders - 1);
        let small = *chance.pick(&[1, count / 2 + 1, count]);
        let size = |chance: &mut SimRng| chance.between(3 * SEGMENT_BYTES..=6 * SEGMENT_BYTES);
        let disks: Vec<_> = (0..small).map(|n| (NodeId::from((first + n) % count + 1), size(&mut chance))).collect();
        disks.iter().for_each(|(id, bytes)| self.set_disk_size(*id, Some(*bytes)));
        SmallDisks(disks)
    }

    /// Ends all other faults, and checks that the small disks have space and that writes succeed. Then lets the logs
    /// grow, takes away nearly all free space, and checks the same. The disks are large afterwards.
    pub(super) fn check_space_is_freed(&mut self, small: &SmallDisks, limit: Duration) -> Result<(), Violation> {
        self.heal_all();
        self.await_free_space(&small.0, limit)?;
        self.enlarge_disks(small);
        // A state machine on disk stops its server when it finds no space at all.
        if self.setup.machine.is_on_disk() {
            return Ok(());
        }
        let has_grown = |sim: &Self, id: NodeId| sim.node(id).disk.bytes() >= GROWN_BYTES + STATE_BYTES_MAX;
        let voters = self.voters();
        let grows = small.0.iter().map(|(id, _)| *id).filter(|id| voters.contains(id) && self.node(*id).is_intact());
        let grows: Vec<NodeId> = grows.collect();
        self.run_until(GROWS_WITHIN, |sim| grows.iter().all(|id| has_grown(sim, *id)))?;
        let mut chance = SimRng::for_purpose(self.setup.seed, 51);
        let mut filled = Vec::new();
        for id in grows.into_iter().filter(|id| has_grown(self, *id)) {
            let free = *chance.pick(&[0, 0, 2_000, SEGMENT_BYTES / 2]);
            filled.push((id, self.node(id).disk.bytes() + free));
        }
        filled.iter().for_each(|(id, bytes)| self.set_disk_size(*id, Some(*bytes)));
        self.situations.disk_filled_under_load += filled.len() as u64;
        self.situations.full_disk_freed += self.await_free_space(&filled, limit)?;
        self.enlarge_disks(small);
        Ok(())
    }

    fn enlarge_disks(&mut self, small: &SmallDisks) {
        small.0.iter().for_each(|(id, _)| self.set_disk_size(*id, Some(LARGE_BYTES)));
    }

    /// Checks that each of these disks gets a free segment beside its reserve, unless its state is too large for that,
    /// and that a write succeeds then. Returns the number of disks that did.
    fn await_free_space(&mut self, disks: &[(NodeId, u64)], limit: Duration) -> Result<u64, Violation> {
        let mut freed = 0;
        for &(id, size_bytes) in disks {
            let is_free = |sim: &Self| {
                let disk = &sim.node(id).disk;
                // The name of the reserve is not durable on a server that has written nothing since it created it.
                let has_reserve = disk.files().iter().any(|path| path.ends_with("reserve.wal"))
                    || sim.status(id).is_none_or(|status| status.disk_room == DiskSpace::Enough);
                disk.bytes() + SEGMENT_BYTES <= size_bytes && has_reserve
            };
            let is_excused = |sim: &Self| {
                let state_bytes = durable_bytes(&sim.node(id).disk, |path| !path.starts_with(WAL_DIRECTORY));
                !sim.node(id).is_intact() || state_bytes > STATE_BYTES_MAX
            };
            self.check(limit, &format!("n{id} frees its full disk"), |sim| is_free(sim) || is_excused(sim))?;
            freed += u64::from(is_free(self));
        }
        let is_asked = self.groups.iter().any(|group| !group.is_over && !group.is_quiet) && self.setup.clients > 0;
        if freed == disks.len() as u64 && is_asked && self.nodes.iter().all(|node| node.is_intact()) {
            let before = self.acked_writes;
            self.check(limit, "a write succeeds on disks that were full", |sim| sim.acked_writes > before)?;
        }
        Ok(freed)
    }
}
