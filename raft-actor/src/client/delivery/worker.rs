//! The workers of an outbox: actors and async functions, and how their attempts end.

use std::sync::Arc;

use actix::Recipient;
use futures_core::future::BoxFuture;

use crate::collections::{Delivery, Retry};

/// The worker's answer to one delivery. Dropping it cancels a function, and a delivery that is still in a mailbox.
/// It is `None` if an actor has stopped.
pub(super) type Attempt = BoxFuture<'static, Option<Result<(), Retry>>>;

type Work<M> = dyn Fn(Delivery<M>) -> BoxFuture<'static, Result<(), Retry>> + Send + Sync;

pub(crate) enum Worker<M: Send> {
    Actor(Recipient<Delivery<M>>),
    Function(Arc<Work<M>>),
}

impl<M: Send + 'static> Worker<M> {
    pub(crate) fn function<F>(work: impl Fn(Delivery<M>) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), Retry>> + Send + 'static,
    {
        Self::Function(Arc::new(move |delivery| Box::pin(work(delivery))))
    }

    /// A function may panic before it returns its future, so the attempt calls it.
    pub(super) fn attempt(&self, delivery: Delivery<M>) -> Attempt {
        match self {
            Self::Actor(actor) => {
                let actor = actor.clone();
                Box::pin(async move { actor.send(delivery).await.ok() })
            }
            Self::Function(work) => {
                let work = Arc::clone(work);
                Box::pin(async move { Some(work(delivery).await) })
            }
        }
    }
}
