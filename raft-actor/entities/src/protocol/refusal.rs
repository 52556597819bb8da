//! Why a shard refuses a request, and how that is encoded.

use serde::{Deserialize, Serialize};

/// Why a request to a shard has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The handler has sent to this shard, for which too many messages wait, or has started a job of a kind that has too many.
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
    /// The same request may succeed in a moment.
    NotYet,
    /// The call was applied, but its result is too large or cannot be encoded.
    BadResult,
    /// The shard sets aside too many kinds of messages already.
    TooManyHolds,
    /// The idempotency key belongs to another message.
    KeyReused,
    /// The call was applied before, and its result was erased.
    ResultErased,
    /// The shard remembers too many idempotency keys.
    TooManyKeys,
    /// The handler has panicked in its rehearsal, and has not run.
    Panicked,
    /// The call must not create its entity.
    NotFound,
}

/// A handler can wait for a full kind of jobs as it does for a full queue. The kinds have the numbers from here on, above all shards.
pub(crate) const FIRST_KIND: u32 = 1 << 15;
