//! Commands with a caller's idempotency key.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::envelope::ForwardKind;
use raft_actor::internal::engine::{KEYED_TIMEOUT_MAX, Repetition, UPGRADE_DELAYS_MS};
use raft_actor::internal::remote;
use raft_actor::messages::HandlesCommand;
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::{RaftClient, StateMachine, WriteError};
use tokio::sync::oneshot;

use super::requests::{Outcome, OutcomeRecipient, PendingRequest};
use super::{GroupClient, RemoteAnswer, RemoteClient, RemoteError, deadline_after};

const BAD_ANSWER: RemoteError = RemoteError::BadAnswer { maybe_applied: true };

/// A client for one command with an idempotency key. [`RemoteClient::once`] returns it.
#[must_use = "nothing is written before `call` or `apply_once`"]
pub struct KeyedClient<S: StateMachine> {
    client: RemoteClient<S>,
    key: Option<Vec<u8>>,
}

impl<S: StateMachine> RemoteClient<S> {
    /// Returns a client for one command with an idempotency key. The keys and their rules are those of
    /// [`RaftHandle::once`](raft_actor::RaftHandle::once).
    pub fn once(&self, key: Option<impl AsRef<[u8]>>) -> KeyedClient<S> {
        KeyedClient { client: self.clone(), key: key.map(|key| key.as_ref().to_vec()) }
    }
}

impl<S: StateMachine> KeyedClient<S> {
    /// Like [`RaftClient::apply_once`], but a command whose key is known gets the first response.
    ///
    /// # Errors
    /// See [`RemoteError`]. After a temporary one, you can repeat the command under its key.
    pub fn apply_once(self, command: S::Command) -> BoxFuture<'static, Result<S::Response, RemoteError>> {
        let Some(key) = self.key else { return self.client.apply_once(command) };
        let timeout = self.client.timeout.min(KEYED_TIMEOUT_MAX);
        let framed =
            remote::frame_keyed(&key, command, timeout).map_err(convert).and_then(|it| self.client.check_size(it));
        let response = framed.map(|framed| write(self.client.core, framed, timeout));
        Box::pin(async { remote::decode_answer(&response?.await?).map_err(|_| BAD_ANSWER) })
    }

    /// Like [`apply_once`](Self::apply_once), for a typed message.
    ///
    /// # Errors
    /// The errors of [`apply_once`](Self::apply_once).
    pub fn call<M: Message>(self, message: M) -> BoxFuture<'static, Result<M::Result, RemoteError>>
    where
        S: HandlesCommand<M>,
    {
        let response = self.apply_once(S::wrap_command(message));
        Box::pin(async { S::unwrap_response(response.await?).ok_or(BAD_ANSWER) })
    }
}

impl<S: StateMachine> Clone for KeyedClient<S> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), key: self.key.clone() }
    }
}

/// This gives it the methods of an actor, as in `once(key).deposit(5)`. The key serves one command, and queries ignore it.
impl<S: StateMachine> RaftClient<S> for KeyedClient<S> {
    type WriteError = RemoteError;
    type ReadError = RemoteError;

    fn apply_once(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, RemoteError>> {
        Self::apply_once(self.clone(), command)
    }

    fn read(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, RemoteError>> {
        RaftClient::read(&self.client, query)
    }

    fn observe(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, RemoteError>> {
        self.client.observe(query, seen)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.client.sleep(duration)
    }
}

impl<S: StateMachine> fmt::Debug for KeyedClient<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyedClient").field("client", &self.client).finish_non_exhaustive()
    }
}

pub(super) fn convert(error: WriteError) -> RemoteError {
    match error {
        WriteError::BadKey { .. } => RemoteError::BadKey {},
        WriteError::KeyReused { .. } => RemoteError::KeyReused {},
        WriteError::TooManyKeys { .. } => RemoteError::TooManyKeys {},
        WriteError::ResultErased { .. } => RemoteError::ResultErased {},
        WriteError::Panicked { .. } => RemoteError::Panicked {},
        WriteError::BadRequest { reason: Some(reason), .. } => RemoteError::UnwrittenField { reason },
        _ => RemoteError::BadRequest {},
    }
}

/// Returns the outcome of a keyed command. A failure leaves its key unused, so an earlier attempt may still be applied.
pub(super) fn outcome_of(response: Bytes, has_earlier_doubts: bool) -> Outcome {
    match remote::response_of(&response).err().map(convert) {
        Some(RemoteError::TooManyKeys {} | RemoteError::Panicked {}) if has_earlier_doubts => {
            Err(RemoteError::Unknown { maybe_applied: true })
        }
        Some(error) => Err(error),
        None => Ok(response),
    }
}

fn write(core: Arc<GroupClient>, framed: Bytes, timeout: Duration) -> BoxFuture<'static, Outcome> {
    let deadline = deadline_after(timeout, core.shared.now());
    let send = move |core: &Arc<GroupClient>| {
        let (caller, outcome) = oneshot::channel();
        let caller = OutcomeRecipient::KeyedCaller(caller);
        let request = PendingRequest::new(ForwardKind::Write, Repetition::SafeWrite, framed.clone(), deadline, caller);
        let pushed = core.shared.with_requests(|requests| requests.push(request, None, core.shared.now()));
        core.shared.notify();
        RemoteAnswer::<Bytes>::new(Arc::clone(core), None, true, pushed.map(|()| outcome)).undecoded()
    };
    let mut attempt = send(&core);
    let mut delays = UPGRADE_DELAYS_MS.iter();
    Box::pin(async move {
        loop {
            match attempt.await {
                Err(RemoteError::SessionExpired { maybe_applied: false }) => {}
                outcome => return outcome,
            }
            let delay = delays.next().map(|ms| Duration::from_millis(*ms));
            let delay =
                delay.filter(|delay| core.shared.now() + *delay < deadline).ok_or(RemoteError::KeysNeedUpgrade {})?;
            core.shared.pool.environment.sleep(delay).await;
            attempt = send(&core);
        }
    })
}
