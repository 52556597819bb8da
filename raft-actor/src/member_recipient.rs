//! How other actors and the handles send messages to a member of a group.
//!
//! A member is no actor of its own: the node of its thread steps it together with the other members there. So a message
//! for a member goes into the inbox of that node. The sender needs to know neither the node nor its other messages.

use std::sync::Arc;

/// Identifies a member among those of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct MemberKey {
    /// The member's place in the node. Another member may get it after this one has stopped.
    pub(crate) slot: usize,
    /// Differs for each member, so that a late message does not reach the next member in the slot.
    pub(crate) serial: u64,
}

/// Accepts messages of the type `M`, on any thread.
pub(crate) trait Deliver<M>: Send + Sync {
    /// Queues the message, or drops it if its receiver has stopped.
    fn deliver(&self, message: M);

    /// Returns whether the receiver still runs.
    fn is_running(&self) -> bool;
}

/// The address for one type of message, like a `Recipient` of actix. It does not keep the receiver running.
pub(crate) struct MemberRecipient<M>(Option<Arc<dyn Deliver<M>>>);

impl<M> MemberRecipient<M> {
    pub(crate) fn new(receiver: Arc<dyn Deliver<M>>) -> Self {
        Self(Some(receiver))
    }

    /// Returns an address that drops all messages.
    pub(crate) fn absent() -> Self {
        Self(None)
    }

    /// Queues the message, or drops it if its receiver has stopped.
    pub(crate) fn do_send(&self, message: M) {
        if let Some(receiver) = &self.0 {
            receiver.deliver(message);
        }
    }

    /// Returns whether the receiver still runs.
    pub(crate) fn is_running(&self) -> bool {
        self.0.as_ref().is_some_and(|receiver| receiver.is_running())
    }
}

impl<M> Clone for MemberRecipient<M> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}
