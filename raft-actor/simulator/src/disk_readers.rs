//! Reads what is durable on all disks, with code that is independent of the code that writes it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use raft_actor::consensus::{Configuration, GroupId, HardState, LogIndex, LogPosition, NodeId};
use raft_actor::internal::sim_disk::SimDisk;

use super::checker::{Disks, DurableData, StoredEntry};
use super::durable::{DiskFormatError, DurableReader, DurableState, PayloadKind, RecordLocation, SnapshotReader};

/// The directory of a server's log on its simulated disk.
pub(super) const WAL_DIRECTORY: &str = "/data/wal";
/// The parent of the snapshot directories, one for each group.
pub(super) const SNAPSHOT_DIRECTORY: &str = "/data/snapshots";

/// The first group of a host. Most simulated hosts have no other.
pub(super) const GROUP: GroupId = GroupId::new(1);

fn snapshot_reader(group: GroupId, disk: &SimDisk) -> SnapshotReader {
    SnapshotReader::new(disk.clone(), format!("{SNAPSHOT_DIRECTORY}/{group}"), group)
}

/// Reads the durable data of one Raft group on one disk.
pub(super) struct GroupDiskReader {
    group: GroupId,
    log: DurableReader,
    snapshots: SnapshotReader,
}

impl GroupDiskReader {
    fn new(group: GroupId, disk: &SimDisk) -> Self {
        let log = DurableReader::new(disk.clone(), WAL_DIRECTORY);
        // The first group's reader reads all groups, because the readers of later groups begin as its copies.
        let log = if group == GROUP { log } else { log.only(group) };
        Self { group, log, snapshots: snapshot_reader(group, disk) }
    }

    /// Creates a reader for another Raft group with entries in the same log. It continues where this reader is in the
    /// log.
    fn for_group(&self, group: GroupId) -> Self {
        Self { group, log: self.log.only(group), snapshots: snapshot_reader(group, self.log.disk()) }
    }

    /// Reads what has become durable since the last call. Returns whether there was anything new.
    fn follow(&mut self) -> Result<bool, DiskFormatError> {
        // Read the snapshot first, because the log is compacted up to it.
        let has_another = self.snapshots.follow()?;
        Ok(self.log.follow()? || has_another)
    }

    /// Returns the configuration in the newest snapshot.
    pub(super) fn snapshot_configuration(&self) -> Option<&Configuration> {
        self.snapshots.newest().map(|snapshot| &snapshot.configuration)
    }

    fn group(&self) -> &DurableState {
        self.log.state(self.group)
    }
}

impl DurableData for GroupDiskReader {
    fn hard_state(&self) -> HardState {
        self.group().hard_state()
    }

    fn snapshot(&self) -> LogPosition {
        self.snapshots.newest().map_or(LogPosition::ZERO, |snapshot| snapshot.position)
    }

    fn snapshot_is_sound(&self) -> bool {
        self.snapshots.is_sound()
    }

    fn unverified_snapshot_end(&self) -> LogIndex {
        self.snapshots.unverified_end()
    }

    fn base(&self) -> LogPosition {
        self.group().base()
    }

    fn last(&self) -> LogPosition {
        self.group().last()
    }

    fn position_at(&self, index: LogIndex) -> Option<LogPosition> {
        self.group().position_at(index)
    }

    fn entry(&self, index: LogIndex) -> Option<StoredEntry<'_>> {
        let record = self.group().entry(index)?;
        let content = match record.kind {
            PayloadKind::Command => record.payload_hash,
            PayloadKind::Noop | PayloadKind::Configuration => 0,
        };
        let configuration = record.configuration.as_deref();
        Some(StoredEntry { position: record.position, kind: record.kind, content, configuration })
    }
}

/// Reads the durable data of one Raft group on the disks of all servers.
pub(super) struct GroupDiskReaders {
    group: GroupId,
    readers: BTreeMap<NodeId, GroupDiskReader>,
    /// Disks that were damaged, and on which no process has started since.
    damaged: BTreeSet<NodeId>,
    /// Disks on which a bit was flipped while a process was running.
    rotten: BTreeSet<NodeId>,
}

impl Default for GroupDiskReaders {
    fn default() -> Self {
        Self { group: GROUP, readers: BTreeMap::new(), damaged: BTreeSet::new(), rotten: BTreeSet::new() }
    }
}

impl GroupDiskReaders {
    /// Creates readers for a new Raft group whose entries are in the existing logs. They continue where these readers
    /// are, and do not read older parts of a log, which may have been damaged since.
    pub(super) fn for_group(&self, group: GroupId) -> Self {
        let readers = self.readers.iter().map(|(node, reader)| (*node, reader.for_group(group))).collect();
        Self { group, readers, damaged: self.damaged.clone(), rotten: self.rotten.clone() }
    }

    pub(super) fn add(&mut self, node: NodeId, disk: &SimDisk) {
        self.readers.insert(node, GroupDiskReader::new(self.group, disk));
    }

    /// Records that a bit of this disk was flipped. From now on it may be unreadable.
    pub(super) fn damaged(&mut self, node: NodeId) {
        self.damaged.insert(node);
    }

    /// Records that a bit of this disk was flipped while a process was running. The reader continues with new writes,
    /// because it does not read older ones again.
    pub(super) fn mark_rotted(&mut self, node: NodeId) {
        self.rotten.insert(node);
    }

    /// Records that the process on this disk has ended. Returns whether a bit was flipped while it was running.
    pub(super) fn take_rot_mark(&mut self, node: NodeId) -> bool {
        self.rotten.remove(&node)
    }

    pub(super) fn is_damaged(&self, node: NodeId) -> bool {
        self.damaged.contains(&node)
    }

    /// Reads a damaged disk again after a process has started on it. If the process could read the disk, this reader
    /// must be able to read it too.
    pub(super) fn reread(&mut self, node: NodeId) -> Result<(), DiskFormatError> {
        if !self.damaged.remove(&node) {
            return Ok(());
        }
        let Some(reader) = self.readers.get_mut(&node) else { return Ok(()) };
        reader.snapshots.follow()?;
        reader.log.reread()
    }

    pub(super) fn reader(&self, node: NodeId) -> Option<&GroupDiskReader> {
        self.readers.get(&node)
    }

    /// Reads what has become durable on a server's disk since the last call. Returns the disk if there was anything
    /// new.
    pub(super) fn follow(&mut self, node: NodeId) -> Result<Option<&GroupDiskReader>, DiskFormatError> {
        if self.damaged.contains(&node) {
            return Ok(None);
        }
        let Some(reader) = self.readers.get_mut(&node) else { return Ok(None) };
        Ok(reader.follow()?.then_some(&*reader))
    }

    /// Returns where the durable records of a log are on the disk, except those in the last batch.
    pub(super) fn earlier_records(&self, node: NodeId) -> Vec<RecordLocation> {
        self.readers.get(&node).map(|reader| reader.log.earlier_records()).unwrap_or_default()
    }

    /// Returns the file of a server's newest durable snapshot.
    pub(super) fn snapshot_file(&self, node: NodeId) -> Option<PathBuf> {
        self.readers.get(&node)?.snapshots.newest_file().map(Path::to_owned)
    }

    /// Returns whether the newest snapshot on a disk, if any, is intact.
    pub(super) fn snapshot_is_sound(&self, node: NodeId) -> bool {
        self.readers.get(&node).is_none_or(|reader| reader.snapshots.is_sound())
    }

    /// Reads all undamaged logs again from the beginning.
    pub(super) fn check(&mut self) -> Result<(), (NodeId, DiskFormatError)> {
        let is_sound = |node: &NodeId| !self.damaged.contains(node) && !self.rotten.contains(node);
        let sound = self.readers.iter_mut().filter(|(node, _)| is_sound(node));
        for (node, reader) in sound {
            reader.follow().and_then(|_| reader.log.check()).map_err(|damage| (*node, damage))?;
        }
        Ok(())
    }
}

impl Disks for GroupDiskReaders {
    fn disk(&self, node: NodeId) -> Option<&dyn DurableData> {
        self.readers.get(&node).map(|reader| reader as &dyn DurableData)
    }
}

#[cfg(test)]
mod tests;
