//! Runs work that blocks.

use tokio::task::spawn_blocking;

/// Starts `work` at once on a thread that may block. The work also runs to its end if the future is dropped. The result is
/// `None` if the work has panicked, or if the runtime is shutting down.
pub(crate) fn start_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Option<T>> {
    let task = spawn_blocking(work);
    async move { task.await.ok() }
}
