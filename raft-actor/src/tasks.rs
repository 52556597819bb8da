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

/// Starts a thread that uses the caller's tracing subscriber. The work is boxed, because the code that starts a thread
/// is large, and would be compiled several times for each type of state machine.
pub(crate) fn spawn_detached(name: &str, work: Box<dyn FnOnce() + Send>) -> std::io::Result<()> {
    let dispatch = tracing::dispatcher::get_default(Clone::clone);
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.spawn(move || tracing::dispatcher::with_default(&dispatch, work)).map(drop)
}
