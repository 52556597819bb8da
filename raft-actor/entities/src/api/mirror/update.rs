//! What a mirror and its store tell each other.

use std::error::Error;

pub(super) type Outcome<V = ()> = Result<V, Box<dyn Error + Send + Sync>>;

/// What a [mirror](crate::Entities::mirror_in_parts) has stored for a shard. Both numbers fit JSON and a `BIGINT`. The default stands for no copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorPosition {
    /// The last [`new_history`](MirrorUpdate::new_history).
    pub history: u64,
    /// The last [`new_position`](MirrorUpdate::new_position).
    pub position: u64,
}

impl MirrorPosition {
    /// Returns the position with these stored numbers.
    pub const fn new(history: u64, position: u64) -> Self {
        Self { history, position }
    }
}

/// What a [mirror](crate::Entities::mirror) has to store, in one transaction.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct MirrorUpdate<C> {
    /// The number of the shard. Store it with each row.
    pub shard: u32,
    /// The transaction must fail unless this is the stored position of the shard.
    pub old_position: u64,
    /// The position to store. While it is 0, the copy of the shard is not complete.
    pub new_position: u64,
    /// With [`mirror_in_parts`](crate::Entities::mirror_in_parts), the transaction must also fail unless this is the stored history.
    pub old_history: u64,
    /// The history to store beside the position.
    pub new_history: u64,
    /// Whether all rows of the shard must be deleted first. The events then stand for all its entities, or for their first part.
    /// That hides live rows until the last part, so a store in parts should use `scan_id` and `ends_scan` instead.
    pub replaces_all: bool,
    /// The number to store with each row of this update. Each scan has its own, which fits a `BIGINT`. It is 0 outside of a scan.
    pub scan_id: u64,
    /// Whether this is the last update of a scan. After its events, delete the rows of the shard that have another `scan_id`.
    /// In SQL, declare that column `NOT NULL DEFAULT 0`, because `<>` matches no row with `NULL`.
    pub ends_scan: bool,
    /// The events in their order, each with the key of its entity.
    pub events: Vec<(String, C)>,
}
