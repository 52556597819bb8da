//! The queue capacity of callers that the state machine's actor may answer.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use super::permits::Permit;

/// Shared by a [`WaitingCallers`](super::WaitingCallers) and its [`AnswerSink`](super::AnswerSink), so that either of them can release the
/// capacity.
#[derive(Default)]
pub(crate) struct SharedQueuePermit {
    permit: Mutex<Option<Permit>>,
    answered: AtomicBool,
    /// Whether the state machine has given the callers back without an answer.
    returned: AtomicBool,
}

impl SharedQueuePermit {
    pub(crate) fn with_permit(permit: Permit) -> Self {
        Self { permit: Mutex::new(Some(permit)), ..Self::default() }
    }

    /// Returns whether all callers have been answered.
    pub(crate) fn is_finished(&self) -> bool {
        self.answered.load(Ordering::Acquire)
    }

    /// Notes that all callers have been answered, and releases their capacity without waiting for the node.
    pub(crate) fn finish(&self) {
        self.answered.store(true, Ordering::Release);
        self.release();
    }

    pub(crate) fn mark_returned(&self) {
        self.returned.store(true, Ordering::Release);
    }

    /// Returns whether the callers were given back since the last call.
    pub(crate) fn take_returned(&self) -> bool {
        self.returned.swap(false, Ordering::AcqRel)
    }

    pub(crate) fn release(&self) {
        drop(self.take_permit());
    }

    pub(crate) fn take_permit(&self) -> Option<Permit> {
        self.permit.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
