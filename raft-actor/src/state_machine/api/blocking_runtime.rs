//! Lets a state machine wait for an async driver.

use std::io;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A tokio runtime on a thread of its own, on which a state machine [waits](Self::block_on) for async code, such as the
/// driver of its database. `Handle::block_on`, `block_in_place` and `blocking_recv` would panic, because `apply` runs in an
/// actor.
///
/// Keep it in the state machine, and open the connections through it too, so that they do not depend on another runtime.
/// Clones share the runtime, which ends with the last of them. Do not combine it with
/// [`apply_inline`](crate::Placement::apply_inline), because heartbeats would wait as well.
///
/// ```
/// use raft_actor::BlockingRuntime;
///
/// # #[actix_rt::main]
/// # async fn main() -> std::io::Result<()> {
/// let (runtime, mut rows) = (BlockingRuntime::new()?, Vec::new());
/// runtime.block_on(async {
///     tokio::time::sleep(std::time::Duration::from_millis(1)).await;
///     tokio::task::yield_now().await;
///     rows.push(tokio::spawn(async { 7 }).await.ok());
/// });
/// assert_eq!(rows, [Some(7)]);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct BlockingRuntime {
    handle: Handle,
    /// The runtime's thread ends when this is dropped.
    _running: Arc<oneshot::Sender<()>>,
}

impl BlockingRuntime {
    /// Starts the runtime, with timers and I/O.
    ///
    /// # Errors
    /// If the operating system refuses a thread or a file descriptor.
    pub fn new() -> io::Result<Self> {
        let (running, ended) = oneshot::channel();
        let (started, handle) = std::sync::mpsc::sync_channel(1);
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => started.send(Ok(runtime.handle().clone())).map(|()| drop(runtime.block_on(ended))),
            Err(error) => started.send(Err(error)),
        };
        thread::Builder::new().name("raft-driver".to_owned()).spawn(run)?;
        Ok(Self { handle: handle.recv().map_err(io::Error::other)??, _running: Arc::new(running) })
    }

    /// Waits for a future, which may borrow the state machine. Each call starts a thread, so do all the work of a command
    /// in one. Pass an `async` block, so that timers and sockets are created within this runtime.
    ///
    /// # Panics
    /// If the future panics, or no thread can be started.
    pub fn block_on<T: Send>(&self, future: impl Future<Output = T> + Send) -> T {
        // On the caller's thread, tokio would pass a wake-up to the runtime that this call blocks.
        thread::scope(|scope| scope.spawn(|| self.handle.block_on(future)).join())
            .unwrap_or_else(|panic| resume_unwind(panic))
    }
}
