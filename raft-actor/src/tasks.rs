//! Starts tasks. They are boxed, because the compiler generates tokio's code for a task again for each type.

use std::any::Any;
use std::pin::Pin;

use tokio::task::{JoinHandle, spawn_blocking};

/// The type-erased result of work on another thread.
pub(crate) type AnyResult = Box<dyn Any + Send>;

/// Runs a future on this thread, which must be in an actix System.
pub(crate) fn spawn(future: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    actix_rt::spawn::<Pin<Box<dyn Future<Output = ()>>>>(Box::pin(future))
}

/// Starts `work` at once on a thread that may block. The work also runs to its end if the future is dropped. The result is
/// `None` if the work has panicked, or if the runtime is shutting down.
pub(crate) fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Option<T>> {
    let work: Box<dyn FnOnce() -> AnyResult + Send> = Box::new(move || Box::new(work()));
    let task = spawn_blocking(work);
    async move { Some(*task.await.ok()?.downcast().expect("the work returns a T")) }
}
