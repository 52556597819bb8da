//! Runs work that blocks, and passes the tracing subscriber on to new threads.

use tokio::task::spawn_blocking;
use tracing::Dispatch;
use tracing::dispatcher::{self, DefaultGuard};
use tracing::subscriber::NoSubscriber;

/// The tracing subscriber of a thread that starts another one.
pub(crate) struct InheritedSubscriber(Option<Dispatch>);

impl InheritedSubscriber {
    pub(crate) fn of_this_thread() -> Self {
        Self(dispatcher::get_default(|dispatch| (!dispatch.is::<NoSubscriber>()).then(|| dispatch.clone())))
    }

    /// Lets this thread use the subscriber until the result is dropped.
    ///
    /// An absent subscriber is not passed on. That would hide a later global one from this thread, and tracing would stop writing to
    /// the crate `log` in the whole process.
    #[must_use]
    pub(crate) fn install(&self) -> Option<DefaultGuard> {
        self.0.as_ref().map(dispatcher::set_default)
    }
}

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
    let subscriber = InheritedSubscriber::of_this_thread();
    let thread = std::thread::Builder::new().name(name.to_owned());
    let spawned = thread.spawn(move || {
        let _subscriber = subscriber.install();
        work();
    });
    spawned.map(drop)
}
