//! The workers of an outbox: actors and async functions, and how their attempts end.

use std::any::type_name;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use actix::Recipient;
use futures_core::future::BoxFuture;
use futures_util::FutureExt;

use crate::collections::{Delivery, Retry};
use crate::state_machine::panic_message;

/// The worker's answer to one delivery. Dropping it cancels a function, and a delivery that is still in a mailbox.
pub(super) type Attempt = BoxFuture<'static, Result<(), Retry>>;

pub(super) enum Worker<M: Send> {
    Actor(Recipient<Delivery<M>>),
    Function(Arc<dyn Fn(Delivery<M>) -> Attempt + Send + Sync>),
}

impl<M: Send + 'static> Worker<M> {
    pub(super) fn function<F>(work: impl Fn(Delivery<M>) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), Retry>> + Send + 'static,
    {
        Self::Function(Arc::new(move |delivery| Box::pin(work(delivery))))
    }

    pub(super) fn has_stopped(&self) -> bool {
        matches!(self, Self::Actor(actor) if !actor.connected())
    }

    /// Gives a message to the worker. A panic is logged, and becomes a failure.
    pub(super) fn attempt(&self, delivery: Delivery<M>) -> Attempt {
        let (outbox, id, attempt) = (type_name::<M>(), delivery.id, delivery.attempt);
        match self {
            Self::Actor(actor) => Box::pin(actor.send(delivery).map(move |answer| {
                answer.unwrap_or_else(|_| {
                    tracing::error!(outbox, id, attempt, "the worker has panicked or stopped; this attempt has failed");
                    Err(Retry)
                })
            })),
            Self::Function(work) => {
                let work = Arc::clone(work);
                // The function may panic before it returns its future, so it is called within the guarded one.
                let guarded = AssertUnwindSafe(async move { work(delivery).await }).catch_unwind();
                Box::pin(guarded.map(move |answer| {
                    answer.unwrap_or_else(|panic| {
                        let panic = panic_message(&*panic);
                        tracing::error!(outbox, id, attempt, panic, "the worker has panicked; this attempt has failed");
                        Err(Retry)
                    })
                }))
            }
        }
    }
}
