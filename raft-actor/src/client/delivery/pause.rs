//! Keeps workers from claiming messages while their provider wants no calls.
//!
//! A client has no clock to read, so a pause has no deadline. It lasts as long as any [`PauseGuard`] exists, and the delivery that has
//! begun it drops its guard after a sleep. So the longest of several pauses counts.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

/// The pause that all deliveries with clones of one `DeliveryOptions` share.
#[derive(Debug, Default)]
pub(super) struct Pause {
    guards: AtomicUsize,
    /// Programs may pass their options through `catch_unwind`.
    has_ended: AssertUnwindSafe<Notify>,
}

/// Keeps a pause on until it is dropped.
pub(super) struct PauseGuard(Arc<Pause>);

impl Pause {
    pub(super) fn begin(self: &Arc<Self>) -> PauseGuard {
        self.guards.fetch_add(1, Ordering::SeqCst);
        PauseGuard(Arc::clone(self))
    }

    pub(super) fn is_on(&self) -> bool {
        self.guards.load(Ordering::SeqCst) > 0
    }

    pub(super) async fn until_over(&self) {
        loop {
            let has_ended = self.has_ended.notified();
            if !self.is_on() {
                return;
            }
            has_ended.await;
        }
    }
}

impl Drop for PauseGuard {
    fn drop(&mut self) {
        let was_last = self.0.guards.fetch_sub(1, Ordering::SeqCst) == 1;
        if was_last {
            self.0.has_ended.notify_waiters();
        }
    }
}
