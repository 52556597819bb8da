//! The client of a nested actor, which wraps its requests for a client of the root.

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use bytes::Bytes;
use futures_core::future::BoxFuture;

use super::field::{ActorField, Answer, Command, Query, Response};
use crate::callers::observation::{LastSeenAnswer, ObservedAnswer};
use crate::client::delivery::{DeliveryHost, HostedJob, Workers};
use crate::client::{RaftClient, RequestError};
use crate::encoding::{decode, encode_answer, encode_request, write_to_exact_buffer};
use crate::handle::{Gateway, KeyedHandle, RaftHandle};

/// A [client](RaftClient) of the actor in the field `F`, so it has that actor's methods, `follow` and `deliver_to`.
///
/// Each client `C` of the root returns one from a method with the field's name, as in `raft.limiter()`. With the feature `actix-web`, a
/// route takes an `ActorRef<lobby::ToLimiter>` as an argument wherever it could take the root's [`RaftHandle`].
pub struct ActorRef<F: ActorField, C = RaftHandle<<F as ActorField>::Root>> {
    root: C,
    field: PhantomData<fn() -> F>,
}

// An inherent method would hide a handler with its name, so these have only names that no handler may have.
impl<F: ActorField> ActorRef<F> {
    /// Like [`RaftHandle::once`]. All actors of a node share their idempotency keys.
    pub fn once(&self, key: Option<impl AsRef<[u8]>>) -> ActorRef<F, KeyedHandle<F::Root>> {
        ActorRef::new(self.root.once(key))
    }

    /// Like [`RaftHandle::with_timeout`].
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self::new(self.root.with_timeout(timeout))
    }

    /// Returns the [address](RaftHandle::addr) of the root, which keeps one order for all actors. Wrap each message in `F`, as in
    /// `Call(lobby::ToLimiter(message))`.
    pub fn addr(&self) -> Addr<Gateway<F::Root>> {
        self.root.addr()
    }
}

impl<F: ActorField, C: RaftClient<F::Root>> ActorRef<F, C> {
    /// Returns the client of the field's actor, for this client of the root.
    pub fn new(root: C) -> Self {
        Self { root, field: PhantomData }
    }
}

impl<F: ActorField, C: Clone> Clone for ActorRef<F, C> {
    fn clone(&self) -> Self {
        Self { root: self.root.clone(), field: PhantomData }
    }
}

impl<F: ActorField, C> fmt::Debug for ActorRef<F, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ActorRef").field("field", &F::NAME).finish_non_exhaustive()
    }
}

type Reply<T, E> = BoxFuture<'static, Result<T, E>>;

fn unwrap_answer<F: ActorField, E: RequestError>(answer: Reply<Answer<F::Root>, E>) -> Reply<Answer<F::Actor>, E> {
    Box::pin(async { F::unwrap_answer(answer.await?).ok_or_else(|| E::malformed(false)) })
}

/// An encoded value may begin with a prefix, so it cannot become a part of another one without being decoded.
fn wrap_encoded_query<F: ActorField>(query: &[u8]) -> Option<Bytes> {
    let query = F::wrap_query(decode(query).ok()?);
    write_to_exact_buffer(|out| encode_request(query, out)).ok()
}

fn unwrap_encoded_answer<F: ActorField>(answer: &[u8]) -> Option<Bytes> {
    encode_answer(&mut F::unwrap_answer(decode(answer).ok()?)?).ok()
}

impl<F: ActorField, C: RaftClient<F::Root>> RaftClient<F::Actor> for ActorRef<F, C> {
    type WriteError = C::WriteError;
    type ReadError = C::ReadError;

    fn apply_once(&self, command: Command<F::Actor>) -> Reply<Response<F::Actor>, C::WriteError> {
        let response = self.root.apply_once(F::wrap_command(command));
        Box::pin(async { F::unwrap_response(response.await?).ok_or_else(|| RequestError::malformed(true)) })
    }

    fn read(&self, query: Query<F::Actor>) -> Reply<Answer<F::Actor>, C::ReadError> {
        unwrap_answer::<F, _>(self.root.read(F::wrap_query(query)))
    }

    fn read_lease(&self, query: Query<F::Actor>) -> Reply<Answer<F::Actor>, C::ReadError> {
        unwrap_answer::<F, _>(self.root.read_lease(F::wrap_query(query)))
    }

    fn read_local(&self, query: Query<F::Actor>) -> Reply<Answer<F::Actor>, C::ReadError> {
        unwrap_answer::<F, _>(self.root.read_local(F::wrap_query(query)))
    }

    fn observe(&self, query: Bytes, seen: Option<LastSeenAnswer>) -> Reply<ObservedAnswer, C::ReadError> {
        let malformed = || C::ReadError::malformed(false);
        let observed = wrap_encoded_query::<F>(&query).map(|query| self.root.observe(query, seen));
        Box::pin(async move {
            let observed = observed.ok_or_else(malformed)?.await?;
            let answer = unwrap_encoded_answer::<F>(observed.answer()).ok_or_else(malformed)?;
            // This keeps the hash of the root's answer. The node would take any other hash for a change, and never wait.
            Ok(observed.with_answer(answer))
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.root.sleep(duration)
    }

    fn delivery_host(&self) -> Arc<dyn DeliveryHost> {
        Arc::new(FieldHost { root: self.root.delivery_host(), field: F::NAME })
    }
}

/// The host of the root's deliveries, which also names the field.
struct FieldHost {
    root: Arc<dyn DeliveryHost>,
    field: &'static str,
}

impl DeliveryHost for FieldHost {
    fn workers(&self) -> &Workers {
        self.root.workers()
    }

    fn until_responsible(&self) -> BoxFuture<'_, ()> {
        self.root.until_responsible()
    }

    fn was_removed(&self) -> bool {
        self.root.was_removed()
    }

    fn job_name(&self) -> Option<&str> {
        self.root.job_name()
    }

    fn owner(&self) -> Option<&str> {
        self.root.owner()
    }

    fn job_of(&self, message: &dyn Any) -> Option<Arc<dyn HostedJob>> {
        self.root.job_of(message)
    }

    fn actor_field(&self) -> Option<&str> {
        Some(self.field)
    }
}

#[cfg(feature = "actix-web")]
impl<F: ActorField> actix_web::FromRequest for ActorRef<F> {
    type Error = actix_web::Error;
    type Future = std::future::Ready<Result<Self, actix_web::Error>>;

    fn from_request(request: &actix_web::HttpRequest, payload: &mut actix_web::dev::Payload) -> Self::Future {
        std::future::ready(RaftHandle::<F::Root>::from_request(request, payload).into_inner().map(Self::new))
    }
}
