//! Wakers left for a busy-polling thread, which then wakes its own tasks.
//!
//! Waking a task of another thread takes a lock of that thread's runtime, and touches data in that thread's caches.
//! Every task costs that again. So a thread that has answers for tasks of a busy-polling thread leaves their wakers in
//! a list of the busy-polling thread, its `WakerInbox`. The busy-polling thread then wakes the tasks itself, at almost no
//! cost.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Waker;

/// The wakers left for one thread.
#[derive(Debug, Default)]
pub(crate) struct WakerInbox {
    inner: Mutex<InboxState>,
}

#[derive(Debug, Default)]
struct InboxState {
    wakers: Vec<Waker>,
    /// Whether the owning thread is busy-polling, and so will soon take the wakers from this list.
    is_open: bool,
}

impl WakerInbox {
    fn lock(&self) -> MutexGuard<'_, InboxState> {
        // No user code runs while this lock is held, so the data is consistent even if the lock is poisoned.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves a waker for the thread. If the thread is asleep, wakes the task directly.
    pub(super) fn push(&self, waker: Waker) {
        let mut inner = self.lock();
        if inner.is_open {
            inner.wakers.push(waker);
        } else {
            drop(inner);
            waker.wake();
        }
    }

    pub(super) fn open(&self) {
        self.lock().is_open = true;
    }

    /// Wakes the tasks of all wakers that were left. Called on the thread that owns this list of wakers. Returns
    /// their number. `spare` is an empty list whose capacity is reused.
    pub(super) fn wake_all(&self, spare: &mut Vec<Waker>) -> u64 {
        std::mem::swap(&mut self.lock().wakers, spare);
        let count = spare.len() as u64;
        spare.drain(..).for_each(Waker::wake);
        count
    }

    /// Accepts no more wakers, and wakes the tasks of those that were left.
    pub(super) fn close(&self) {
        let mut inner = self.lock();
        inner.is_open = false;
        let wakers = std::mem::take(&mut inner.wakers);
        drop(inner);
        wakers.into_iter().for_each(Waker::wake);
    }
}
