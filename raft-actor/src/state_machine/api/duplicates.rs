//! Tells a load that has failed because rows of a [`Table`](crate::collections::Table) break a unique index from any other failure.
//!
//! The operator can correct such rows while the old build serves, so that trial is repeated. An error of serde has only a text, so the
//! table leaves a note with its thread.

use std::cell::Cell;

thread_local! {
    static HAS_DUPLICATES: Cell<bool> = const { Cell::new(false) };
}

/// A table is about to fail the load that runs on this thread.
pub(crate) fn note() {
    HAS_DUPLICATES.set(true);
}

/// Runs a load, and returns whether a table has refused its rows meanwhile.
pub(crate) fn during<T>(load: impl FnOnce() -> T) -> (T, bool) {
    HAS_DUPLICATES.set(false);
    (load(), HAS_DUPLICATES.take())
}
