//! What a node shares with its handles: the request queue, the status and the events.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_core::Stream;
use raft_actor_core::{Term, Time};
use tokio::sync::watch;

use crate::callers::Failure;
use crate::events::EventPublisher;
use crate::handle::{ClientBatch, ClientQueue, NodeStopped, Status, StopReason, Subscriptions};
use crate::scheduler::WakeHandle;

/// The node's side of the request queue, the status and the events that it shares with its handles.
pub(crate) struct HandleChannels {
    pub(crate) queue: Arc<ClientQueue>,
    pub(crate) status: watch::Sender<Arc<Status>>,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) events: EventPublisher,
    pub(crate) cluster: Arc<str>,
}

impl HandleChannels {
    /// Closes the queue for good, and tells waiting callers and subscribers why.
    pub(super) fn close(&self, reason: &StopReason, term: Term, now: Time) {
        let failure = match reason {
            StopReason::ShutDown => Failure::ShuttingDown,
            reason => Failure::NodeStopped { reason: reason.clone(), maybe_applied: false },
        };
        self.queue.close(failure);
        self.subscriptions.publish(&NodeStopped { reason: reason.clone() });
        self.events.close(term, now, reason.to_string());
    }

    /// Returns the stream of the clients' requests. It gives one batch per poll, so that other actors on the thread get
    /// their turns between two batches.
    pub(super) fn client_batches(&self, wake_handle: WakeHandle) -> ClientBatches {
        ClientBatches { queue: Arc::clone(&self.queue), wake_handle, has_taken: false, watcher: None }
    }
}

/// The stream of the clients' requests that [`HandleChannels::client_batches`] returns.
pub(super) struct ClientBatches {
    queue: Arc<ClientQueue>,
    wake_handle: WakeHandle,
    has_taken: bool,
    /// The waker of the task that found the queue empty.
    watcher: Option<Waker>,
}

impl Stream for ClientBatches {
    type Item = ClientBatch;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<ClientBatch>> {
        let is_watcher = |watcher: &Waker| watcher.will_wake(cx.waker());
        if self.queue.is_watched() && self.watcher.as_ref().is_some_and(is_watcher) {
            // The queue is still empty: the actor was woken for another reason.
            self.has_taken = false;
            return Poll::Pending;
        }
        if self.wake_handle.must_wait() {
            // A message has woken the actor before its turn. Taking requests now would delay those of the other groups.
            self.has_taken = false;
            return Poll::Pending;
        }
        let waker = self.wake_handle.waker(cx).clone();
        let mut scheduled = Context::from_waker(&waker);
        if std::mem::take(&mut self.has_taken) {
            if self.queue.has_more(&mut scheduled) {
                waker.wake();
            } else {
                self.watcher = Some(cx.waker().clone());
            }
            return Poll::Pending;
        }
        let batch = self.queue.poll_batch(&mut scheduled);
        match &batch {
            Poll::Pending => self.watcher = Some(cx.waker().clone()),
            Poll::Ready(batch) => self.has_taken = batch.is_some(),
        }
        batch
    }
}
