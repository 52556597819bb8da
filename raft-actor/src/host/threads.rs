//! The threads of a host. The library owns them: nodes never run on a caller's runtime, unless the caller asks for
//! that.

use std::io;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use actix::prelude::*;
use actix_rt::ArbiterHandle;
use tokio::sync::oneshot;

use super::StartError;
use crate::tasks::{InheritedSubscriber, spawn_detached};

/// Stack size of a thread that may run state machines. Deeply nested commands are applied, cloned and dropped there,
/// and a debug build needs about a kilobyte for each level of nesting. Only the part that is used takes memory.
const STACK_BYTES: usize = 16 << 20;

/// How long a stopping host waits for a thread before it leaves the thread behind. Only user code or a disk that never
/// returns takes so long.
pub(super) const JOIN_MAX: Duration = Duration::from_secs(10);

/// A thread with its own actix System, on which nodes run.
///
/// By default every host has one for itself. Give the same thread to several hosts with
/// [`Placement::on_thread`](super::Placement::on_thread). It ends when the last clone is dropped.
///
/// The thread uses the tracing subscriber of the thread that spawned it, or a global one that is installed later.
#[derive(Debug, Clone)]
pub struct NodeThread {
    inner: Arc<ThreadState>,
}

#[derive(Debug)]
struct ThreadState {
    arbiter: ArbiterHandle,
    system: System,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl NodeThread {
    /// Starts a thread with this name.
    ///
    /// # Errors
    /// If the operating system cannot start another thread.
    pub fn spawn(name: &str) -> io::Result<Self> {
        let (started, ready) = mpsc::channel();
        let subscriber = InheritedSubscriber::of_this_thread();
        let builder = std::thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);
        let thread = builder.spawn(move || {
            let _subscriber = subscriber.install();
            let runner = System::new();
            // Sending fails only if the spawning thread has ended.
            let _ = started.send((Arbiter::current(), System::current()));
            if let Err(error) = runner.run() {
                crate::log::error!(%error, "a node thread ended with an error");
            }
        })?;
        let (arbiter, system) =
            ready.recv().map_err(|_| io::Error::other("the node thread ended before it had started"))?;
        Ok(Self { inner: Arc::new(ThreadState { arbiter, system, thread: Mutex::new(Some(thread)) }) })
    }

    /// Runs `task` on the thread, within its System. Returns whether the thread still accepts tasks.
    ///
    /// The task can start actors, and spawn futures with `actix_rt::spawn`. These share the thread with the nodes, so
    /// their requests wake no other thread. They must not block, because the nodes could not send heartbeats meanwhile.
    pub fn run(&self, task: impl FnOnce() + Send + 'static) -> bool {
        self.inner.arbiter.spawn_fn(task)
    }

    /// Returns the arbiter that starts actors on this thread.
    pub(super) fn arbiter(&self) -> ArbiterHandle {
        self.inner.arbiter.clone()
    }

    /// Stops the thread and everything that runs on it, and waits until it has ended.
    pub(crate) fn stop_and_join(&self) {
        self.inner.system.stop();
        let thread = self.inner.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = thread
            && thread.thread().id() != std::thread::current().id()
        {
            // An error means that the thread panicked. The panic hook has already reported that.
            let _ = thread.join();
        }
    }
}

impl Drop for ThreadState {
    fn drop(&mut self) {
        self.system.stop();
    }
}

/// The threads that a host owns, and that end with it.
#[derive(Default)]
pub(super) struct OwnedThreads {
    pub(super) log: Option<Arbiter>,
    /// The threads of state machines and of nodes, in the order in which they end.
    pub(super) others: Vec<NodeThread>,
}

impl OwnedThreads {
    /// Starts another thread, and returns the arbiter that starts actors on it.
    pub(super) fn spawn(&mut self, name: &str) -> Result<ArbiterHandle, StartError> {
        let thread = NodeThread::spawn(name).map_err(StartError::Thread)?;
        let arbiter = thread.arbiter();
        self.others.push(thread);
        Ok(arbiter)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.log.is_none() && self.others.is_empty()
    }

    /// Stops the threads, and waits until they have ended. Must not run on one of them.
    pub(super) fn stop_and_join(self) {
        if let Some(arbiter) = self.log {
            wait_for(Box::new(move || {
                arbiter.stop();
                // An error means that the thread panicked. The panic hook has already reported that.
                let _ = arbiter.join();
            }));
        }
        for thread in self.others {
            wait_for(Box::new(move || thread.stop_and_join()));
        }
    }
}

/// Waits until `join` returns, for at most [`JOIN_MAX`].
fn wait_for(join: Box<dyn FnOnce() + Send>) {
    let (done, has_ended) = mpsc::channel();
    std::thread::spawn(move || {
        join();
        let _ = done.send(());
    });
    if has_ended.recv_timeout(JOIN_MAX).is_err() {
        crate::log::error!("a thread of this host does not end; it is left behind");
    }
}

/// Starts an arbiter whose thread uses the caller's tracing subscriber. Call this on a node thread.
pub(super) fn spawn_arbiter() -> Arbiter {
    let arbiter = Arbiter::new();
    let subscriber = InheritedSubscriber::of_this_thread();
    arbiter.spawn_fn(move || {
        // Keep the subscriber until the thread ends together with the arbiter.
        std::mem::forget(subscriber.install());
    });
    arbiter
}

/// Runs blocking work on a thread of its own. The work also runs to its end if the caller gives up.
pub(super) async fn run_on_new_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StartError> {
    let (done, result) = oneshot::channel();
    spawn_detached(name, Box::new(move || drop(done.send(work())))).map_err(StartError::Thread)?;
    result.await.map_err(|_| StartError::Crashed)
}
