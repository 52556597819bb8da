//! Runs disk work without blocking the node's thread.

use crate::tasks::start_blocking;

/// Runs `work` on another thread, so that a slow disk does not block this one. If `is_fast` is set, runs it on this
/// thread: the work then only uses memory, or this is a simulation, which has a single thread. Returns `None` if the
/// runtime is shutting down.
pub(crate) async fn run_blocking<T: Send + 'static>(
    is_fast: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    if is_fast { Some(work()) } else { start_blocking(work).await }
}
