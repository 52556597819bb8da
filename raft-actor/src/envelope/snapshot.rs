//! Messages that carry a snapshot from one host to another, in chunks.
//!
//! The leader asks how much of a snapshot the follower already has, and continues from there. The follower writes the
//! chunks to its disk without involving the core. Only the complete, verified snapshot reaches the core, as the Raft
//! message [`InstallSnapshot`](raft_actor_core::Message).

use bytes::Bytes;
use raft_actor_core::{LogPosition, Round, Term};
use serde::{Deserialize, Serialize};

/// Identifies one snapshot file. Two servers may write different bytes for a snapshot of the same entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SnapshotId {
    /// The last entry that the snapshot covers.
    pub position: LogPosition,
    /// Size of the complete snapshot file, in bytes.
    pub size_bytes: u64,
    /// CRC-32 of the file up to its last block.
    pub checksum: u32,
}

/// A chunk of a snapshot file. Without bytes, it asks how much of the file the receiver already has.
#[derive(Debug, Clone, PartialEq)]
pub struct SnapshotChunk {
    /// The term in which the sender leads.
    pub term: Term,
    /// Identifies the leader's attempt to send a snapshot. An attempt with a higher number replaces this one.
    pub round: Round,
    /// Identifies the snapshot.
    pub id: SnapshotId,
    /// Offset of the bytes in the snapshot file.
    pub offset: u64,
    /// The bytes. They do not reach past the end of the file.
    pub bytes: Bytes,
}

impl SnapshotChunk {
    /// Returns whether this chunk asks how much of the file the receiver has.
    pub fn is_question(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the offset after the last byte, if it lies within the file.
    pub fn end(&self) -> Option<u64> {
        let end = self.offset.checked_add(u64::try_from(self.bytes.len()).ok()?)?;
        (end <= self.id.size_bytes).then_some(end)
    }
}

/// Answers a [`SnapshotChunk`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotReply {
    /// Identifies the snapshot.
    pub id: SnapshotId,
    /// The number of the leader's attempt to send the snapshot, copied from the chunk that this answers.
    pub round: Round,
    /// Number of bytes that the receiver's file holds, counted from its beginning.
    pub received: u64,
    /// What the sender has to do next.
    pub outcome: SnapshotOutcome,
}

/// The state of a transfer, as the receiver of the snapshot reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SnapshotOutcome {
    /// Send the next bytes.
    Continue,
    /// The chunk starts after the end of the receiver's file. Continue from that end.
    Gap,
    /// The receiver has the complete file and is verifying or installing it.
    Whole,
    /// The receiver does not need the snapshot, because its own state already covers it.
    Covered,
    /// The receiver cannot take the snapshot: its disk fails, or the received file is not the snapshot that was
    /// announced.
    Failed,
}
