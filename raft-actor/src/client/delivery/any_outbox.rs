//! The door between the types of an outbox and its delivery, which is compiled once.

use std::any::type_name;
use std::error::Error;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use futures_core::future::BoxFuture;

use super::host::{DeliveryHost, HostedJob};
use super::worker::{Attempt, Worker};
use crate::callers::{ReadError, WriteError};
use crate::client::waiting_read::encode_query;
use crate::client::{RaftClient, RequestError};
use crate::collections::{AskOutbox, Delivery, OutboxName, OutboxStatus, OutboxStep, Retry};
use crate::encoding::unwritten::{self, UnwrittenField};
use crate::encoding::{encode_request, variant_of, write_to_exact_buffer};
use crate::messages::{HandlesCommand, HandlesQuery};

/// The error of any client.
pub(super) struct Failed {
    /// Whether the delivery should try again. It also outlasts a halt of its member, which a repair or a snapshot can end.
    pub(super) is_temporary: bool,
    pub(super) error: Box<dyn Error + Send + Sync>,
}

impl Failed {
    /// Returns whether the request has failed because the client's member has halted.
    pub(super) fn is_halt(&self) -> bool {
        matches!(self.error.downcast_ref(), Some(WriteError::CannotApply { .. }))
            || matches!(self.error.downcast_ref(), Some(ReadError::CannotApply { .. }))
    }
}

fn erase(error: impl RequestError) -> Failed {
    let mut failed = Failed { is_temporary: error.is_temporary(), error: Box::new(error) };
    // A later build may have pushed the message. Its claim ends, and another worker gets it.
    let is_unreadable = matches!(failed.error.downcast_ref(), Some(WriteError::UnreadableResponse { .. }));
    failed.is_temporary |= is_unreadable || failed.is_halt();
    failed
}

/// A message that belongs to this worker for a while.
pub(super) struct Claimed {
    pub(super) delivery: Delivery<()>,
    /// See [`DeliveryHost::job_of`].
    pub(super) job: Option<Arc<dyn HostedJob>>,
    /// The worker gets the message when this is polled.
    pub(super) attempt: Attempt,
}

pub(super) trait AnyOutbox: Send + Sync {
    fn name(&self) -> String;
    fn step(&self, step: OutboxStep<()>) -> BoxFuture<'_, Result<Option<Claimed>, Failed>>;
    /// Waits for a status of the outbox, or for one about the message with this id.
    fn wait<'a>(&'a self, about: Option<u64>, is_done: &'a IsDone<'a>) -> BoxFuture<'a, Result<(), Failed>>;
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()>;
    /// Returns `None` if the worker cannot stop.
    fn has_worker_stopped(&self) -> Option<bool>;
}

pub(super) type IsDone<'a> = dyn Fn(&OutboxStatus) -> bool + Sync + 'a;

pub(super) struct TypedOutbox<S, C, M: Send> {
    pub(super) client: C,
    pub(super) worker: Worker<M>,
    pub(super) host: Arc<dyn DeliveryHost>,
    /// See [`stored_name`].
    pub(super) stored_name: Option<OutboxName>,
    pub(super) machine: PhantomData<fn() -> S>,
}

/// Returns the variant of the command with the steps of an outbox. The log stores it, so all builds have the same one.
pub(super) fn stored_name<S: HandlesCommand<OutboxStep<M>>, M: 'static>(host: &dyn DeliveryHost) -> Option<OutboxName> {
    let command = S::wrap_command(OutboxStep::<M>::new(None, None));
    let encoded = write_to_exact_buffer(|out| encode_request(command, out)).ok()?;
    let name = full_name(host, variant_of(&encoded)?).into();
    Some(if host.actor_field().is_some() { OutboxName::Nested(name) } else { OutboxName::OfRoot(name) })
}

/// A message loses this field on its way from another node. A worker that handled it would remove the last copy of the value.
fn refuse_attempt(field: Box<UnwrittenField>) -> Attempt {
    Box::pin(async move {
        crate::log::error!(%field, "a message of an outbox waits for a corrected build");
        Some(Err(Retry))
    })
}

fn full_name(host: &dyn DeliveryHost, outbox: &str) -> String {
    host.actor_field().map_or_else(|| outbox.to_owned(), |field| format!("{field}.{outbox}"))
}

impl<S, C, M> AnyOutbox for TypedOutbox<S, C, M>
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    C: RaftClient<S>,
    M: Send + 'static,
{
    fn name(&self) -> String {
        let query = encode_query::<S, C::ReadError>(S::wrap_query(AskOutbox::default())).unwrap_or_default();
        full_name(&*self.host, variant_of(&query).unwrap_or(type_name::<M>()))
    }

    fn step(&self, step: OutboxStep<()>) -> BoxFuture<'_, Result<Option<Claimed>, Failed>> {
        let response = self.client.apply_once(S::wrap_command(step.cast::<M>()));
        Box::pin(async move {
            let response = response.await.map_err(erase)?;
            let checked = unwritten::check(&response);
            let claimed = S::unwrap_response(response).ok_or_else(|| erase(C::WriteError::malformed(true)))?;
            Ok(claimed.map(|delivery| Claimed {
                delivery: delivery.without_message(),
                job: self.host.job_of(&delivery.message),
                attempt: match checked {
                    Ok(()) => self.worker.attempt(Delivery { outbox: self.stored_name.clone(), ..delivery }),
                    Err(field) => refuse_attempt(field),
                },
            }))
        })
    }

    fn wait<'a>(&'a self, about: Option<u64>, is_done: &'a IsDone<'a>) -> BoxFuture<'a, Result<(), Failed>> {
        let status = self.client.ask_until(AskOutbox::<M>::about(about), is_done);
        Box::pin(async { status.await.map(drop).map_err(erase) })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.client.sleep(duration)
    }

    fn has_worker_stopped(&self) -> Option<bool> {
        if let Worker::Actor(actor) = &self.worker { Some(!actor.connected()) } else { None }
    }
}
