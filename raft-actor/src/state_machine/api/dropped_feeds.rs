//! Keeps a [migration](crate::migrations) from hiding the events that it drops.
//!
//! A new feed claims to have all events since the index 0. That is wrong if it replaces a stored one, whose consumers would then skip the
//! stored events without an error. A migration has no context, so this module leaves the feeds that it has read with its thread.

use std::cell::{Cell, RefCell};
use std::sync::Weak;
use std::sync::atomic::AtomicU64;

use raft_actor_core::LogIndex;

thread_local! {
    /// The feeds of the stored state. `None` unless that is being read.
    static READING: RefCell<Option<Vec<StoredFeed>>> = const { RefCell::new(None) };
    /// The feeds that the running migration has got.
    static STORED: RefCell<Vec<StoredFeed>> = const { RefCell::new(Vec::new()) };
    /// The index through which a feed that is created now lacks events.
    static MISSING_THROUGH: Cell<LogIndex> = const { Cell::new(LogIndex::ZERO) };
}

struct StoredFeed {
    /// Lives as long as the feed, a clone of it, or a feed with its converted events.
    identity: Weak<AtomicU64>,
    /// The index of the last event that the feed has ever had.
    last: LogIndex,
}

/// Runs a migration. If it drops a stored feed, it runs again, and the feeds that it then creates count the dropped events as compacted.
/// `migration` must not panic.
pub(crate) fn keeping_gaps_visible<T>(migration: impl Fn() -> T) -> T {
    let migrated = migration();
    if !begin_second_run() {
        return migrated;
    }
    drop(migrated);
    let migrated = migration();
    end_second_run();
    migrated
}

/// Returns whether the migration has dropped a feed with events. This and the next functions are not generic, so that a user's crate
/// does not compile them.
fn begin_second_run() -> bool {
    let dropped = STORED.take().into_iter().filter(|feed| feed.identity.strong_count() == 0);
    let dropped_through = dropped.map(|feed| feed.last).max().unwrap_or(LogIndex::ZERO);
    MISSING_THROUGH.set(dropped_through);
    dropped_through > LogIndex::ZERO
}

fn end_second_run() {
    MISSING_THROUGH.set(LogIndex::ZERO);
    STORED.take();
}

/// Lives while the state is decoded, so that the reading also ends at a panic.
struct Reading;

impl Reading {
    fn begin() -> Self {
        READING.set(Some(Vec::new()));
        Self
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        STORED.set(READING.take().unwrap_or_default());
    }
}

/// Runs `decode`, which reads the state that a migration gets, and notes the feeds in it.
pub(super) fn noting_feeds<T>(decode: impl FnOnce() -> T) -> T {
    let _reading = Reading::begin();
    decode()
}

/// Notes a feed that was decoded, if it is a part of the state that a migration gets.
pub(crate) fn note_decoded(identity: Weak<AtomicU64>, last: LogIndex) {
    READING.with_borrow_mut(|reading| {
        if let Some(feeds) = reading {
            feeds.push(StoredFeed { identity, last });
        }
    });
}

/// Returns the index through which a new feed lacks events. Outside of a migration, that is 0.
pub(crate) fn missing_through() -> LogIndex {
    MISSING_THROUGH.get()
}
