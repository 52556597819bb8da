//! Simulates bit rot: flips bits in logs and snapshots, whether or not the server is running. Decides which damage
//! allows a process to stop or refuse to start, and checks that damaged members do not hold up the others.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_actor::consensus::{LogIndex, NodeId};
use raft_actor::log_storage::LogError;
use raft_actor::state_machine::SnapshotError;

use super::checker::Violation;
use super::durable::{RecordContent, RecordLocation};
use super::event_loop::{Engine, Node, node_index};

/// The bits that were flipped on a server's disk.
#[derive(Debug, Default)]
pub(super) struct FlippedBits {
    /// Log records with a bit that was flipped since the process was started. The process may stop because of them.
    records: Vec<(PathBuf, Range<u64>)>,
    /// The path of the snapshot with a flipped bit, and the disk's change counter when that file was last seen on the
    /// disk. The counter increases whenever durable data changes.
    snapshot: Option<(PathBuf, u64)>,
}

impl FlippedBits {
    /// Forgets the damaged records, because a new process finds them when it opens the log.
    pub(super) fn on_process_start(&mut self) {
        self.records.clear();
    }

    /// Returns whether the log was damaged while the process was running.
    pub(super) fn has_damaged_log(&self) -> bool {
        !self.records.is_empty()
    }

    /// Returns whether the newest snapshot is damaged.
    pub(super) fn has_damaged_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }
}

impl Node {
    /// Returns whether an injected fault justifies that this server stops with this log error. Either the error names a
    /// record with a flipped bit, or the disk has failed since the process started.
    pub(super) fn may_stop_for_log(&self, error: &LogError) -> bool {
        match error {
            LogError::Damaged { path, offset, .. } => {
                self.rot.records.iter().any(|(rotten, record)| rotten == path && record.contains(offset))
            }
            _ => self.disk_has_failed(),
        }
    }

    /// Returns whether an injected fault justifies that this server reports this snapshot error. Either the error names
    /// the file with the flipped bit, or the disk has failed since the process started.
    pub(super) fn may_report_snapshot_damage(&self, error: &SnapshotError) -> bool {
        match error {
            SnapshotError::Damaged { path, .. } => self.is_snapshot_damaged(path),
            _ => self.disk_has_failed(),
        }
    }

    fn is_snapshot_damaged(&self, snapshot: &Path) -> bool {
        self.rot.snapshot.as_ref().is_some_and(|(path, _)| path == snapshot)
    }
}

fn choose_record(records: &[RecordLocation], which: u64) -> Option<(PathBuf, Range<u64>)> {
    let which = usize::try_from(which % (records.len() as u64).max(1)).unwrap_or_default();
    let RecordLocation { path, offset, length, .. } = records.get(which)?;
    Some((path.clone(), *offset..offset + length))
}

impl Engine {
    /// Kills the process, then flips a bit in a durable record, except those in the last batch. Returns whether there
    /// is such a record.
    pub(super) fn flip_a_bit(&mut self, id: NodeId, which: u64, bit: u64) -> bool {
        let records = self.checks.earlier_records(id);
        let Some((path, record)) = choose_record(&records, which) else { return false };
        self.crash(id);
        self.checks.on_damage(id);
        let is_flipped = self.flip_bit_in_record(id, &path, record, bit);
        self.schedule_restart(id);
        is_flipped
    }

    /// Flips a bit in a durable entry while the process runs. It is one of the latest `among` entries, except those in
    /// the last batch. The process finds it when it reads the entry or at the next start.
    pub(super) fn flip_bit_in_running_log(&mut self, id: NodeId, among: usize, which: u64, bit: u64) -> bool {
        let mut records = self.checks.earlier_records(id);
        records.retain(|record| matches!(record.subject, RecordContent::Entry(_)));
        let latest = &records[records.len().saturating_sub(among)..];
        let Some((path, record)) = choose_record(latest, which) else { return false };
        if !self.is_up(id) {
            return false;
        }
        self.checks.on_bit_rot(id);
        let is_flipped = self.flip_bit_in_record(id, &path, record.clone(), bit);
        if is_flipped {
            self.tally.rotten_records += 1;
            self.node_mut(id).rot.records.push((path, record));
        }
        is_flipped
    }

    /// Flips a bit in the newest snapshot. The server finds it when it sends the snapshot or starts.
    pub(super) fn flip_bit_in_snapshot(&mut self, id: NodeId, bit: u64) -> bool {
        let Some(path) = self.checks.snapshot_file(id) else { return false };
        let node = self.node_mut(id);
        let size = node.disk.with_durable(&path, <[u8]>::len).unwrap_or_default() as u64;
        let is_flipped = size > 0 && node.disk.flip_bit(&path, bit / 8 % size, (bit % 8) as u8);
        if is_flipped {
            node.rot.snapshot = Some((path, node.disk.version()));
            self.tally.rotten_snapshots += 1;
            self.checks.trace_event(Some(id), "has a damaged snapshot", 0);
        }
        is_flipped
    }

    fn flip_bit_in_record(&mut self, id: NodeId, path: &Path, record: Range<u64>, bit: u64) -> bool {
        let node = self.node_mut(id);
        let offset = record.start + bit / 8 % (record.end - record.start);
        let is_flipped = node.disk.flip_bit(path, offset, (bit % 8) as u8);
        node.disk_is_damaged |= is_flipped;
        is_flipped
    }

    /// Forgets the damage to a snapshot after another snapshot has replaced it.
    pub(super) fn forget_rot_of_replaced_snapshot(&mut self, id: NodeId) {
        let node = &self.nodes[node_index(id)];
        let version = node.disk.version();
        if node.rot.snapshot.as_ref().is_none_or(|(_, seen)| *seen == version) {
            return;
        }
        let is_sound = self.checks.snapshot_is_sound(id);
        self.tally.snapshots_replaced += u64::from(is_sound);
        let rotten = &mut self.node_mut(id).rot.snapshot;
        *rotten = if is_sound { None } else { rotten.take().map(|(path, _)| (path, version)) };
    }

    /// Checks that damaged disks hold up no other member: each gets the entries that it lacks from this leader or the
    /// next. Then restarts the servers with damaged disks, so that they find the damage.
    pub(super) fn check_rot_blocks_no_member(&mut self, limit: Duration) -> Result<(), Violation> {
        let has_rotted = |node: &Node| node.is_up() && (node.rot.has_damaged_log() || node.rot.has_damaged_snapshot());
        if !self.nodes.iter().any(has_rotted) {
            return Ok(());
        }
        self.check(limit, "a server leads although disks are damaged", |sim| sim.leader().is_some())?;
        let goal = self.checks.running(self.group().id).iter().map(|seen| seen.commit).max().unwrap_or(LogIndex::ZERO);
        self.check(limit, "a leader with a damaged disk holds up no other member", |sim| {
            let voters = sim.voters();
            let mut sound = sim.nodes.iter().filter(|node| node.is_intact() && voters.contains(&node.id));
            sound.all(|node| sim.observed_state(node.id).is_some_and(|seen| seen.applied >= goal))
        })?;
        let rotten: Vec<NodeId> = self.nodes.iter().filter(|node| has_rotted(node)).map(|node| node.id).collect();
        for id in &rotten {
            self.crash(*id);
            self.schedule_restart(*id);
        }
        // Whether the servers with damaged disks have lost data is known only after they have restarted.
        self.check(limit, "servers with damaged disks notice that when they start", |sim| {
            rotten.iter().all(|id| sim.node(*id).is_lost || sim.observed_state(*id).is_some())
        })
    }
}
