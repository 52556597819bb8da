//! Commands with a client's idempotency key.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use futures_core::future::BoxFuture;
use raft_actor_core::Time;

use super::{RaftHandle, ReadError, WriteError};
use crate::callers::observation::{LastSeenAnswer, ObservedAnswer};
use crate::client::engine::{Attempts, KEYED_TIMEOUT_MAX, Repetition, Route, UPGRADE_DELAYS_MS};
use crate::client::{RaftClient, result_of_command};
use crate::clock::Clock;
use crate::encoding::hash_command;
use crate::messages::HandlesCommand;
use crate::state_machine::StateMachine;
use crate::state_machine::entry::{self, KeyHashes};

/// A handle for one command with an idempotency key. [`RaftHandle::once`] returns it.
#[must_use = "nothing is written before `call` or `apply_once`"]
pub struct KeyedHandle<S: StateMachine> {
    raft: RaftHandle<S>,
    key: Option<Result<KeyHashes, WriteError>>,
}

impl<S: StateMachine> RaftHandle<S> {
    /// Returns a handle for one command with an idempotency key, which has 1 to 255 bytes of text. With `None`, the command has no key.
    /// So a route passes on the header as it is: `raft.once(headers.get("Idempotency-Key")).call(bid)`.
    ///
    /// For a day by default, a command with the same key gets the first response at any node, and is not applied. Backups contain the keys.
    /// [CLIENTS](crate::manual::guide::clients#idempotency-keys) has the limits.
    ///
    /// ```
    /// use raft_actor::WriteError;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let key = Some("order-17");
    /// assert_eq!(cluster.node(1).once(key).apply_once(5).await?, 5);
    /// assert_eq!(cluster.node(2).once(key).apply_once(5).await?, 5, "not applied again");
    /// assert!(matches!(cluster.node(3).once(key).apply_once(6).await, Err(WriteError::KeyReused { .. })));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # When two commands count as the same
    /// A repeat must have the same command as the first call, so a route cannot put a new random value into it. The module
    /// `raft_actor_server::http` shows a sign-up that hands out a secret, and can be retried.
    ///
    /// - A group keeps only a hash of the command. It ignores the order in a `HashMap`, and in other collections except arrays,
    ///   `Vec` and `VecDeque`. It also ignores a field of a standard type that is `None`, zero, `false` or empty, so a later build
    ///   can add such a field. After any other change of the command's type, a repeat gets `KeyReused`.
    /// - A shard of entities keeps messages of up to 16 KiB whole. A larger one counts as another message once a build has added a
    ///   field to it.
    ///
    /// # Special cases
    /// - Quotes around a key do not count.
    /// - A state machine with a database takes keys only if it implements [`OnDisk`](crate::OnDisk). `durable_through` alone is not
    ///   enough.
    /// - The library's own retries are safe with any [lifetime of keys](crate::HostBuilder::key_lifetime). A group keeps each key
    ///   for at least twice the timeout of its call, and that timeout is limited to 12 hours. The retries of entities use sessions.
    /// - Keys need [revision 4](crate::revision::IDEMPOTENCY_KEYS) of the library's rules, which a new group has. In a group that
    ///   was founded with an older release, or with [`commands_version_max`](crate::HostBuilder::commands_version_max), the first
    ///   key raises the revision. That write gets `KeysNeedUpgrade` while a member is down, has an older build, or has that option.
    ///   Afterwards, you cannot roll back to a build without keys.
    pub fn once(&self, key: Option<impl AsRef<[u8]>>) -> KeyedHandle<S> {
        KeyedHandle {
            raft: self.clone(),
            key: key.map(|key| entry::hash_key(key.as_ref()).ok_or(WriteError::BadKey {})),
        }
    }
}

impl<S: StateMachine> KeyedHandle<S> {
    /// Like [`RaftClient::apply_once`], but a command whose key is known gets the first response.
    ///
    /// # Errors
    /// The errors of [`RaftHandle::write`], after which you can repeat the command under its key. Also
    /// [`KeyReused`](WriteError::KeyReused), [`BadKey`](WriteError::BadKey), [`TooManyKeys`](WriteError::TooManyKeys),
    /// [`KeysNeedUpgrade`](WriteError::KeysNeedUpgrade) and [`ResultErased`](WriteError::ResultErased).
    ///
    /// # Panics
    /// The future needs a tokio runtime with timers, such as that of actix-web or axum.
    pub fn apply_once(self, command: S::Command) -> BoxFuture<'static, Result<S::Response, WriteError>> {
        let key = match self.key {
            Some(key) if !self.raft.needs_write_once => key,
            _ => return self.raft.apply_once(command),
        };
        let timeout = self.raft.timeout().min(KEYED_TIMEOUT_MAX);
        let framed = match Self::encode(&self.raft, key, command, timeout) {
            Ok(framed) => framed,
            Err(error) => return Box::pin(async { Err(error) }),
        };
        let queue = Arc::clone(self.raft.queue());
        let mut attempts = Attempts::new(Repetition::SafeWrite, Route::Connection);
        attempts.begin(queue.now());
        let mut retries = Retries { deadline: queue.deadline(timeout), attempts, delays: 0 };
        let mut attempt = queue.enqueue_encoded_command(framed.clone(), retries.deadline);
        Box::pin(async move {
            loop {
                let error = match attempt.await {
                    Ok(response) => return Ok(response),
                    Err(error) => error,
                };
                retries.pause_after(error, queue.clock())?.await;
                retries.attempts.begin(queue.now());
                attempt = queue.enqueue_encoded_command(framed.clone(), retries.deadline);
            }
        })
    }

    /// Like [`apply_once`](Self::apply_once), for a [typed message](crate::messages).
    ///
    /// # Errors
    /// The errors of [`apply_once`](Self::apply_once).
    pub fn call<M: Message>(self, message: M) -> BoxFuture<'static, Result<M::Result, WriteError>>
    where
        S: HandlesCommand<M>,
    {
        result_of_command::<S, M, _>(|| self.apply_once(S::wrap_command(message)))
    }

    fn encode(
        raft: &RaftHandle<S>,
        key: Result<KeyHashes, WriteError>,
        mut command: S::Command,
        timeout: Duration,
    ) -> Result<Bytes, WriteError> {
        let hash = hash_command(&mut command);
        let mut framed = entry::keyed_header(key?, *hash.as_ref().unwrap_or(&0), timeout);
        // Encode even without a hash. The encoder has the better error, and drops a deeply nested command on a large stack.
        raft.queue().encode(command, &mut framed, 0)?;
        match hash {
            Ok(_) => Ok(framed.into_boxed_slice().into()),
            Err(error) => {
                crate::log::warn!(%error, "a command with an idempotency key was refused: it cannot be hashed");
                Err(WriteError::BadRequest { reason: Some("the log of this node has the error".into()) })
            }
        }
    }
}

impl<S: StateMachine> Clone for KeyedHandle<S> {
    fn clone(&self) -> Self {
        Self { raft: self.raft.clone(), key: self.key.clone() }
    }
}

/// This gives it the methods of an actor, as in `once(key).deposit(5)`. The key serves one command, and queries ignore it.
impl<S: StateMachine> RaftClient<S> for KeyedHandle<S> {
    type WriteError = WriteError;
    type ReadError = ReadError;

    fn apply_once(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, WriteError>> {
        Self::apply_once(self.clone(), command)
    }

    fn read(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, ReadError>> {
        RaftClient::read(&self.raft, query)
    }

    fn observe(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, ReadError>> {
        self.raft.observe(query, seen)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.raft.sleep(duration)
    }
}

impl<S: StateMachine> fmt::Debug for KeyedHandle<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyedHandle").field("raft", &self.raft).finish_non_exhaustive()
    }
}

/// Adds the wait for the revision with keys to the retry rule.
struct Retries {
    deadline: Time,
    attempts: Attempts,
    /// Number of attempts that came before the revision was raised.
    delays: usize,
}

impl Retries {
    /// Returns what the next attempt waits for, or the error for the caller.
    fn pause_after<'a>(&mut self, error: WriteError, clock: &'a Clock) -> Result<BoxFuture<'a, ()>, WriteError> {
        let error = match error {
            // The group has taken the entry for that of an unknown client.
            WriteError::SessionExpired {} => {
                let next = UPGRADE_DELAYS_MS.get(self.delays).map(|ms| clock.now().after(Duration::from_millis(*ms)));
                self.delays += 1;
                match next.filter(|next| *next < self.deadline) {
                    Some(next) => {
                        self.attempts.take_back();
                        return Ok(Box::pin(clock.sleep_until(next)));
                    }
                    None => WriteError::KeysNeedUpgrade {},
                }
            }
            error => error,
        };
        self.attempts.on_write_error(error, false)?;
        Ok(Box::pin(async {}))
    }
}
