//! The interface through which the checker reads disks.

use std::collections::BTreeMap;

use raft_actor::consensus::{Configuration, HardState, LogIndex, LogPosition, NodeId, Payload};

use crate::durable::{PayloadKind, payload_hash};

/// An entry on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StoredEntry<'a> {
    /// The entry's term and index.
    pub position: LogPosition,
    /// Whether the entry is a no-op, a command or a configuration.
    pub kind: PayloadKind,
    /// For a command, the [`payload_hash`] of its bytes.
    pub content: u64,
    /// The cluster configuration, if the entry contains one.
    pub configuration: Option<&'a Configuration>,
}

impl<'a> StoredEntry<'a> {
    /// Returns this log entry in the form in which a disk should contain it.
    pub(crate) fn of(position: LogPosition, payload: &'a Payload) -> Self {
        let (kind, content, configuration) = match payload {
            Payload::Noop => (PayloadKind::Noop, 0, None),
            Payload::Command(command) => (PayloadKind::Command, payload_hash(command), None),
            Payload::Configuration(configuration) => (PayloadKind::Configuration, 0, Some(&**configuration)),
        };
        Self { position, kind, content, configuration }
    }
}

/// The data that would survive a power loss now. It is read by code that is independent of the log.
pub(crate) trait DurableData {
    /// Returns the term and the vote.
    fn hard_state(&self) -> HardState;
    /// Returns the last entry that the newest snapshot covers.
    fn snapshot(&self) -> LogPosition;
    /// Returns whether the file of the newest snapshot is intact.
    fn snapshot_is_sound(&self) -> bool;
    /// Returns the last entry of the newest snapshot that is kept although it has failed its check, or zero.
    fn unverified_snapshot_end(&self) -> LogIndex {
        LogIndex::ZERO
    }
    /// Returns the last entry that was removed from the log, which is called the base.
    fn base(&self) -> LogPosition;
    /// Returns term and index of the last log entry. If the log is empty, returns those of the base, the last compacted
    /// entry.
    fn last(&self) -> LogPosition;
    /// Returns term and index of the log entry at this index. It may also be the base, the last compacted entry.
    fn position_at(&self, index: LogIndex) -> Option<LogPosition>;
    /// Returns the entry at this index.
    fn entry(&self, index: LogIndex) -> Option<StoredEntry<'_>>;
}

/// The disks of all servers.
pub(crate) trait Disks {
    /// Returns the disk of this server, if it has one.
    fn disk(&self, node: NodeId) -> Option<&dyn DurableData>;
}

impl<D: DurableData> Disks for BTreeMap<NodeId, D> {
    fn disk(&self, node: NodeId) -> Option<&dyn DurableData> {
        self.get(&node).map(|disk| disk as &dyn DurableData)
    }
}

/// Returns whether a server durably holds this entry, or a snapshot that covers it.
pub(super) fn holds(disks: &dyn Disks, node: NodeId, position: LogPosition) -> bool {
    let Some(disk) = disks.disk(node) else { return position == LogPosition::ZERO };
    let covered = disk.snapshot();
    disk.position_at(position.index) == Some(position) || position.index < covered.index || position == covered
}
