//! Frees the state of a fork on another thread.
//!
//! Even if a clone costs nothing, a fork has its own copy of all that has changed since. After many or large commands, that can be most of
//! a large state, and the calls would wait while it is freed.

use std::sync::Arc;

use tokio::runtime::Handle;

use super::panic_log::PanicLog;
use super::silence::silently;
use crate::tasks::start_blocking;

/// Frees the state on this thread if the host's budget has no permit, so that states which wait for their turn cannot fill the memory.
///
/// `log` gets a panic of the user's `Drop`. A group that stops also waits until `log` is dropped, which follows the state.
pub(super) fn dispose(state: Box<dyn Send>, log: PanicLog) {
    let has_threads = log.may_start_threads && Handle::try_current().is_ok();
    if !has_threads {
        return drop(state);
    }
    let Ok(permit) = Arc::clone(&log.budget.disposals).try_acquire_owned() else { return drop(state) };
    drop(start_blocking(move || {
        _ = log.record(|| silently(|| drop(state)));
        drop(permit);
    }));
}
