//! The parts of a node that it shares with its handles: the request queue, the status, the events, and the reason why
//! it stopped.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_core::Stream;
use raft_actor_core::{LogPosition, Raft, Term, Time};
use tokio::sync::watch;

use crate::callers::{Failure, Outlet, Waiting};
use crate::envelope::Forward;
use crate::events::EventFeed;
use crate::handle::{
    AwaitBarrier, BecameCandidate, BecameFollower, BecameLeader, CannotApply, ClientBatch, ClientQueue, NodeStopped,
    Status, StopReason, Subscriptions,
};
use crate::scheduler::WakeHandle;

/// The node's side of the request queue, the status and the events that it shares with its handles.
pub(crate) struct ClientSide {
    pub(crate) queue: Arc<ClientQueue>,
    pub(crate) status: watch::Sender<Arc<Status>>,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) events: EventFeed,
    pub(crate) cluster: Arc<str>,
    /// Why the state machine has stopped applying, if it has.
    pub(crate) cannot_apply: Option<CannotApply>,
    /// Whether this node was removed from the group, as far as it knows.
    pub(crate) was_removed: bool,
    /// The version of commands that the group uses.
    pub(crate) commands_version: u32,
    /// The version of commands that this node's state machine understands.
    pub(crate) commands_version_max: u32,
    /// The log positions (term and index) of the configuration in the status, and of the beginning of the log. `None`
    /// before the first status was published. The beginning matters because a snapshot may bring another founding
    /// configuration, in which the addresses differ.
    pub(crate) status_of: Option<(LogPosition, LogPosition)>,
}

impl ClientSide {
    pub(super) fn publish_status(&mut self, raft: &Raft, now: Time) {
        let status_of = Some((raft.log().configured_at(), raft.log().base()));
        let has_same_members = std::mem::replace(&mut self.status_of, status_of) == status_of;
        let cannot_apply = self.cannot_apply.as_ref();
        let versions = (self.commands_version, self.commands_version_max);
        let fresh = || {
            let mut status = Status::new(Arc::clone(&self.cluster), &raft.status(), versions, now);
            status.refresh(raft, cannot_apply, versions.0, now);
            status.was_removed = self.was_removed;
            status
        };
        self.status.send_modify(|status| match Arc::get_mut(status) {
            // Usually no handle holds the last status and the members are the same, so update it in place.
            Some(status) if has_same_members => {
                status.refresh(raft, cannot_apply, versions.0, now);
                status.was_removed = self.was_removed;
                // In debug builds, check the updated status against a newly built one, but only at some steps. At every
                // step, this would take a tenth of a simulation's time.
                if cfg!(debug_assertions) && now.as_micros().is_multiple_of(8) {
                    assert_eq!(*status, fresh());
                }
            }
            Some(_) | None => *status = Arc::new(fresh()),
        });
    }

    pub(super) fn leads(&self, event: &BecameLeader) {
        self.subscriptions.publish(event);
    }

    pub(super) fn follows(&self, event: &BecameFollower) {
        self.subscriptions.publish(event);
    }

    pub(super) fn campaigns(&self, event: &BecameCandidate) {
        self.subscriptions.publish(event);
    }

    /// Closes the queue for good, and tells waiting callers and subscribers why.
    pub(super) fn stopped(&self, reason: &StopReason, term: Term, now: Time) {
        let failure = match reason {
            StopReason::ShutDown => Failure::ShuttingDown,
            reason => Failure::NodeStopped { reason: reason.clone(), maybe_applied: false },
        };
        self.queue.close(failure);
        self.subscriptions.publish(&NodeStopped { reason: reason.clone() });
        self.events.close(term, now, reason.to_string());
    }

    /// Accepts requests that another node has forwarded.
    pub(super) fn accept_forward(&self, forward: Forward, now: Time, outlet: Outlet) -> ClientBatch {
        self.queue.accept_forward(forward, now, outlet)
    }

    /// Accepts the request of another node for a read index.
    pub(super) fn accept_index_read(&self, forward: &Forward, now: Time, outlet: Outlet) -> Option<Waiting> {
        self.queue.accept_index_read(forward, now, outlet)
    }

    /// Accepts a caller that waits until this node is up to date.
    pub(super) fn accept_barrier(&self, barrier: AwaitBarrier) -> Option<Waiting> {
        self.queue.accept_barrier(barrier)
    }

    /// Returns the stream of the clients' requests. It gives one batch per poll, so that other actors on the thread get
    /// their turns between two batches.
    pub(super) fn client_batches(&self, wake_handle: WakeHandle) -> ClientBatches {
        ClientBatches { queue: Arc::clone(&self.queue), wake_handle, has_taken: false, watcher: None }
    }
}

/// The stream of the clients' requests that [`ClientSide::client_batches`] returns.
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
