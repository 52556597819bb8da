//! The tasks of a simulated process.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use tokio::task::{AbortHandle, LocalSet};

/// Maximum number of times that the tasks of a process are polled at one moment. If they need more, they are in an
/// endless loop.
const TURNS_MAX: u32 = 100_000;

/// Tasks that run only when the simulation polls them. Dropping the set ends all of them at once.
pub(super) struct TaskSet {
    tasks: LocalSet,
    flag: Arc<WakeFlag>,
    waker: Waker,
}

/// Whether one of the futures that have this waker can continue.
pub(super) struct WakeFlag(pub(super) AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The error of a process whose tasks never finish their work.
pub(super) struct LivelockError;

impl TaskSet {
    pub(super) fn new() -> Self {
        let flag = Arc::new(WakeFlag(AtomicBool::new(true)));
        Self { tasks: LocalSet::new(), waker: Waker::from(Arc::clone(&flag)), flag }
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) -> AbortHandle {
        self.waker.wake_by_ref();
        self.tasks.spawn_local(task).abort_handle()
    }

    /// Returns whether a task can continue.
    pub(super) fn is_runnable(&self) -> bool {
        self.flag.0.load(Ordering::Relaxed)
    }

    /// Runs the tasks until none can continue.
    pub(super) fn run(&mut self) -> Result<(), LivelockError> {
        let mut cx = Context::from_waker(&self.waker);
        for _ in 0..TURNS_MAX {
            if !self.flag.0.swap(false, Ordering::Relaxed) {
                return Ok(());
            }
            // Ignore the result. The set of tasks never completes, because some actors wait for ever.
            let _ = Pin::new(&mut self.tasks).poll(&mut cx);
        }
        Err(LivelockError)
    }
}
