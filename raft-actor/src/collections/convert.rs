//! Gives the items of a collection another type, for a migration.

/// Converts each item of [`Timers`](super::Timers), an [`Outbox`](super::Outbox) or a [`Feed`](super::Feed) in a
/// [migration](crate::migrations).
///
/// | collection | keeps |
/// |---|---|
/// | `Timers`, `DateTimers` | the deadlines, and the order among equal ones |
/// | `Outbox` | the ids, the idempotency and ordering keys, the attempts and delays, the capacity, and a pause |
/// | `Feed` | the indexes, the limits, and the sizes by which the events count towards these |
///
/// ```
/// use raft_actor::{collections::Outbox, migrations::ConvertItems};
///
/// let euros: Outbox<u32> = Outbox::with_capacity(10);
/// let cents: Outbox<u64> = euros.convert_items(|euros| u64::from(euros) * 100);
/// assert_eq!(cents.capacity(), 10);
/// ```
pub trait ConvertItems<Old, New> {
    /// The same kind of collection, with the new items.
    type Converted;

    /// Returns the collection with the result of `convert` in place of each item.
    ///
    /// # Panics
    /// If two timers get the same key, because one of them would be lost. That fails the migration.
    fn convert_items(self, convert: impl FnMut(Old) -> New) -> Self::Converted;
}
