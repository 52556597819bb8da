//! The commands and queries of a shard. Logs store the names of their variants and fields.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::batch::Piece;
use super::cut::{ExportedPiece, PageStart};
use super::queues::PendingMessages;
use super::timeline::Timeline;
use crate::types::Key;

/// A command of a shard. `B` is a [`Batch`](super::batch::Batch), or its bytes for a sender that need not know the entity types.
///
/// Calls are written in a session. All other commands may be applied any number of times, and late.
#[derive(Serialize, Deserialize)]
pub(crate) enum ShardCommand<B = Bytes> {
    Found(Layout),
    Calls(B),
    Deliver(Delivery<B>),
    /// Other shards have received these numbers of messages. `cut` is the latest that any of them had made.
    Acknowledge {
        cut: u64,
        received: Vec<(u32, u64)>,
    },
    /// Fires the next timer that is due.
    Alarm,
    /// Keeps a copy of the state for the backup with this number, or keeps that copy for longer.
    Cut(u64),
    EndCut(u64),
    /// A step of the restore with this number.
    Restore(u64, RestoreStep),
}

/// What a shard knows of its cluster. It never changes.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Layout {
    /// Zero until the shard is founded.
    pub(crate) shards: u32,
    pub(crate) queue_bytes_max: u64,
}

/// Messages from another shard, or from the same one.
#[derive(Serialize, Deserialize)]
pub(crate) struct Delivery<B> {
    pub(crate) from: u32,
    /// The latest cut that the sender had made.
    pub(crate) cut: u64,
    /// The number of the first message.
    pub(crate) first: u64,
    pub(crate) content: DeliveryContent<B>,
    /// Whether the handlers may send to full queues, because these wait for each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) breaks_deadlock: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum DeliveryContent<B> {
    Batch(B),
    Piece(Piece),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// How many messages of the sender have been applied so far.
    pub(crate) received: u64,
    /// The latest cut that the receiver had made.
    pub(crate) cut: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum RestoreStep {
    Begin,
    Page { number: u64, piece: Piece },
    Finish { backup: u64, unix_time: Duration },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ShardResponse<R = ()> {
    Done,
    Calls(Vec<Result<R, Refusal>>),
    Receipt(Receipt),
    Refused(Refusal),
}

/// Why a shard has changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The handler has sent to this shard, for which too many messages wait.
    QueueFull(u32),
    /// A restore is in progress.
    Restoring,
    /// The request cannot be decoded, or comes out of order.
    Malformed,
    /// The query has panicked, or its answer cannot be encoded.
    QueryFailed,
    /// A restore needs an unused shard.
    NotEmpty,
    /// A later backup or restore has begun.
    Superseded,
    /// This build cannot read a page of the backup.
    OtherBuild,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ShardQuery {
    Entity {
        name: Key,
        key: Key,
        query: Bytes,
    },
    Summary,
    /// See [`Queues::pending`](super::queues::Queues::pending).
    Pending {
        skipped: Vec<u64>,
        only_full: bool,
    },
    /// Which full queue keeps the next message from this shard waiting?
    BlockedBy {
        from: u32,
    },
    Export {
        cut: u64,
        page: PageStart,
        offset: usize,
    },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ShardAnswer {
    /// Only a restored shard sends its timeline.
    Entity(Bytes, Option<Timeline>),
    Summary(ShardSummary),
    Pending {
        cut: u64,
        batches: Vec<PendingMessages>,
    },
    BlockedBy(Option<u32>),
    Export(ExportedPiece),
    Refused(Refusal),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ShardSummary {
    pub(crate) entities: u64,
    pub(crate) sent_messages: u64,
    pub(crate) waiting_messages: u64,
    pub(crate) longest_queue_bytes: u64,
    pub(crate) version: u32,
    pub(crate) stage: Stage,
}

/// Where a shard's data comes from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    #[default]
    Unused,
    Used,
    /// The shard takes nothing but the pages of the restore with this number.
    Restoring {
        restore: u64,
        pages: u64,
    },
    Restored {
        backup: u64,
    },
}
