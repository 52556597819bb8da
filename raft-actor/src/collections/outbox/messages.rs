//! The messages between an outbox, its workers and its operator.

use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};

use super::retries::{RetryDelays, jitter};
use super::{NO_ATTEMPT, is_default};
use crate::clock::deadline_millis;

/// A message of an outbox on its way to a worker. The worker returns `Ok(())` when it is done with it, or gives up on it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Delivery<M> {
    /// Identifies the message in its outbox, and is the same in every attempt. Other clusters have the same ids, so give a provider
    /// the [`key`](Self::key).
    /// It is never below the [index](crate::ApplyContext::index) of the command that has pushed the message.
    pub id: u64,
    /// The number of this attempt, from 1. It rises with each one, but a worker that has crashed may have taken some.
    pub attempt: u32,
    /// The message that the state machine has pushed.
    pub message: M,
    /// Tells this message from those with its id in other clusters, and in lost histories. It is below 2^53, and stays through restores. It
    /// is 0 for a message from before the [revision with histories](crate::revision::HISTORIES).
    ///
    /// A pending message also keeps its id and its origin through upgrades and recoveries.
    #[serde(default, skip_serializing_if = "is_default")]
    pub origin: u64,
    /// The key of a message from [`push_keyed`](super::Outbox::push_keyed).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ordering_key: Option<Arc<str>>,
    /// Says why this attempt fails, and when to try again: `Err(delivery.retry.because(error))`, `Err(delivery.retry.after(delay))`.
    #[serde(skip)]
    pub retry: RetryTime,
    /// The name of the outbox, once the message is on its way to a worker.
    #[serde(skip)]
    pub(crate) outbox: Option<OutboxName>,
}

#[derive(Debug, Clone)]
pub(crate) enum OutboxName {
    OfRoot(Arc<str>),
    /// The name begins with the field of its actor.
    Nested(Arc<str>),
}

/// Compares only what the outbox stores.
impl<M: PartialEq> PartialEq for Delivery<M> {
    fn eq(&self, other: &Self) -> bool {
        let Self { id, attempt, message, origin, ordering_key, retry: _, outbox: _ } = self;
        (id, attempt, origin, ordering_key) == (&other.id, &other.attempt, &other.origin, &other.ordering_key)
            && *message == other.message
    }
}

impl<M: Eq> Eq for Delivery<M> {}

impl<M> Delivery<M> {
    /// Returns an idempotency key for a provider: the id, and the origin if there is one. Two outboxes of one actor can give the same
    /// key, so use [`named_key`](Self::named_key) if they share a provider.
    ///
    /// For a [nested actor](crate::nested), this is the named key, so the keys of two actors never collide.
    pub fn key(&self) -> String {
        if matches!(self.outbox, Some(OutboxName::Nested(_))) { self.named_key() } else { self.plain_key() }
    }

    fn plain_key(&self) -> String {
        if self.origin == 0 { self.id.to_string() } else { format!("{}-{:x}", self.id, self.origin) }
    }

    /// Returns the [`key`](Self::key) after the name of the outbox, such as `mail-17-11e1f2998dda1c`. So it also differs between the outboxes
    /// of one actor. Change from `key` to this only while the outbox is empty, or a repeated job reaches its provider with another key.
    ///
    /// The name is that of the outbox's field in the source, after that of its actor's field. So the key changes if you
    /// [rename or move either](crate::manual::operate::deploying#renaming-an-outbox), whatever serde stores. Without a name, this returns the plain key: in a delivery that no
    /// worker has got, and if a handwritten state machine has no variant for its [`OutboxStep`].
    pub fn named_key(&self) -> String {
        match &self.outbox {
            Some(OutboxName::OfRoot(name) | OutboxName::Nested(name)) => format!("{name}-{}", self.plain_key()),
            None => self.plain_key(),
        }
    }

    pub(crate) fn without_message(&self) -> Delivery<()> {
        let Self { id, attempt, origin, .. } = *self;
        let ordering_key = self.ordering_key.clone();
        Delivery { id, attempt, origin, ordering_key, message: (), retry: self.retry.clone(), outbox: None }
    }
}

impl Delivery<()> {
    pub(crate) fn report(&self, answer: Result<(), Retry>, delays: RetryDelays) -> FinishedAttempt {
        let Self { id, attempt, origin, .. } = *self;
        let named = self.retry.lock().of_message;
        let (delay_ms, share) = named.map_or((delays.after(attempt), 2), |delay| (deadline_millis(delay), 8));
        let retry_ms =
            answer.err().map(|Retry| delay_ms.saturating_add(jitter(id ^ origin, attempt, delay_ms / share)));
        FinishedAttempt { id, attempt, retry_ms }
    }
}

/// Lets an attempt say why it fails, and name the delay before the next one, such as a provider's `Retry-After`.
#[derive(Debug, Clone, Default)]
pub struct RetryTime(Arc<Mutex<RetryDetails>>);

#[derive(Debug, Default)]
struct RetryDetails {
    of_message: Option<Duration>,
    of_worker: Option<Duration>,
    reason: Option<String>,
}

impl RetryTime {
    /// Returns the error of this attempt, and keeps its reason for `raftctl jobs`: `send(mail).await.map_err(|error| job.retry.because(error))?`.
    ///
    /// Only the worker's node keeps the reason, in memory: its first 300 characters, for the last 1 024 jobs that have failed there. An
    /// administrator can read it, so leave secrets out. A `RemoteClient` has no node, so it only logs the reason, at the level debug.
    #[must_use = "return it as the error of the attempt"]
    pub fn because(&self, reason: impl std::fmt::Display) -> Retry {
        // The alternative form of some errors includes their causes.
        self.lock().reason = Some(format!("{reason:#}"));
        Retry
    }

    pub(crate) fn take_reason(&self) -> Option<String> {
        self.lock().reason.take()
    }

    /// Returns the error after which the next attempt waits for this much log time, and for up to an eighth more. The worker goes on
    /// with other messages meanwhile.
    #[must_use = "return it as the error of the attempt"]
    pub fn after(&self, delay: Duration) -> Retry {
        self.lock().of_message = Some(delay);
        Retry
    }

    /// Like [`after`](Self::after), and the worker also claims no other message for this long. Use it for a provider's rate limit.
    ///
    /// The pause begins when this attempt ends. It covers all shards of this host, and all workers with clones of the same
    /// [`DeliveryOptions`](crate::client::DeliveryOptions). Attempts that have their claims go on, and so do the workers of other hosts.
    ///
    /// The pause is not replicated: each host pauses only after the provider has refused one of its own attempts, and a restart
    /// ends the pause. Bound the provider's value, for example with `seconds.clamp(1, 3600)`. Otherwise 0 repeats the call at once,
    /// and a Unix time pauses the worker for a year.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use raft_actor::prelude::*;
    /// # async fn post(_: &str) -> Result<(), Duration> { Ok(()) }
    /// async fn send(mail: Delivery<String>) -> Result<(), Retry> {
    ///     post(&mail.message).await.map_err(|retry_after| mail.retry.all_after(retry_after))
    /// }
    /// ```
    #[must_use = "return it as the error of the attempt"]
    pub fn all_after(&self, delay: Duration) -> Retry {
        self.lock().of_worker = Some(delay);
        self.after(delay)
    }

    /// Returns for how long the attempt has asked its worker to pause.
    pub(crate) fn pause(&self) -> Option<Duration> {
        self.lock().of_worker
    }

    fn lock(&self) -> MutexGuard<'_, RetryDetails> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// It is no part of the value of its delivery.
impl PartialEq for RetryTime {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for RetryTime {}

/// A worker's answer to a [`Delivery`] that has failed. The message is delivered again after a delay. [`RetryTime::because`] makes it of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retry;

impl<M> Message for Delivery<M> {
    type Result = Result<(), Retry>;
}

/// The command with which [`deliver`](crate::RaftClient::deliver) reports an attempt, and claims the next message.
/// Applications use it to [drop a message](Self::drop_message), and to [pause](Self::set_paused) an outbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct OutboxStep<M> {
    pub(super) finished: Option<FinishedAttempt>,
    /// For how long to claim the next message. `None` claims none.
    pub(super) claim_ms: Option<u64>,
    /// The delays if the claim ends without a report. Workers of version 0.1.1 name none, and get the default ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) delays: Option<RetryDelays>,
    /// Whether `finished` only renews its claim. Earlier revisions count that as a failure with this delay, which also keeps others away.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) renews: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) pauses: Option<bool>,
    /// The origin that a message must have to be dropped. Earlier revisions ignore it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) origin: Option<u64>,
    #[serde(skip)]
    outbox: PhantomData<fn() -> M>,
}

/// The outcome of an attempt to deliver a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FinishedAttempt {
    pub(crate) id: u64,
    pub(crate) attempt: u32,
    /// The delay of the next attempt. `None` if this one has succeeded.
    pub(crate) retry_ms: Option<u64>,
}

impl<M> OutboxStep<M> {
    pub(crate) fn new(finished: Option<FinishedAttempt>, claim_ms: Option<u64>) -> Self {
        Self { finished, claim_ms, delays: None, renews: false, pauses: None, origin: None, outbox: PhantomData }
    }

    pub(crate) fn with_delays(self, delays: RetryDelays) -> Self {
        Self { delays: self.claim_ms.and(Some(delays)), ..self }
    }

    pub(crate) fn with_origin(self, origin: Option<u64>) -> Self {
        Self { origin, ..self }
    }

    pub(crate) fn renewal(id: u64, attempt: u32, claim_ms: u64) -> Self {
        Self { renews: true, ..Self::new(Some(FinishedAttempt { id, attempt, retry_ms: Some(claim_ms) }), None) }
    }

    pub(crate) fn cast<N>(self) -> OutboxStep<N> {
        let Self { finished, claim_ms, delays, renews, pauses, origin, .. } = self;
        OutboxStep { finished, claim_ms, delays, renews, pauses, origin, outbox: PhantomData }
    }

    /// Returns the command that keeps all workers from claiming messages, or lets them again. Running attempts go on. It does nothing
    /// before [its revision](crate::revision::JOB_CONTROL), so look at [`is_paused`](OutboxStatus::is_paused) afterwards.
    pub fn set_paused(is_paused: bool) -> Self {
        Self { pauses: Some(is_paused), ..Self::new(None, None) }
    }

    /// Returns the command that removes a message without delivering it: `raft.call(OutboxStep::<Mail>::drop_message(id))`.
    /// A worker that has the message at that moment may still finish it.
    ///
    /// The result is the message with the number of its attempts, or `None` if the outbox has no such message. While the
    /// group still follows the rules of version 0.1.1, the message is removed too, but the result is always `None`.
    ///
    /// `raftctl jobs drop` sends this command, and takes an id such as `mail-17` or a [named key](Delivery::named_key). That tool
    /// does not reach an outbox within an entity, so drop such a message in code.
    pub fn drop_message(id: u64) -> Self {
        Self::new(Some(FinishedAttempt { id, attempt: NO_ATTEMPT, retry_ms: None }), None)
    }
}

impl<M: 'static> Message for OutboxStep<M> {
    type Result = Option<Delivery<M>>;
}

/// The query for the [`OutboxStatus`] of the outbox with messages of type `M`: `raft.ask(AskOutbox::<Mail>::default())`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct AskOutbox<M> {
    /// Asks only whether the message with this id has ended. Earlier builds skip it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) about: Option<u64>,
    #[serde(skip)]
    outbox: PhantomData<fn() -> M>,
}

impl<M> Default for AskOutbox<M> {
    fn default() -> Self {
        Self::about(None)
    }
}

impl<M> AskOutbox<M> {
    pub(crate) fn about(about: Option<u64>) -> Self {
        Self { about, outbox: PhantomData }
    }
}

impl<M> Message for AskOutbox<M> {
    type Result = OutboxStatus;
}

/// How many messages an outbox has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutboxStatus {
    /// Number of messages that were ever pushed.
    pub pushed: u64,
    /// Number of messages that no worker has finished.
    pub pending: u64,
    /// Number of pending messages that a worker can claim now.
    pub ready: u64,
    /// Number of pending messages of which an attempt has failed, or has outlasted its claim.
    #[serde(default)]
    pub failing: u64,
    /// The lowest [id](Delivery::id) among the failing messages. If it stays the same, that message keeps failing.
    #[serde(default)]
    pub oldest_failing: Option<u64>,
    /// Number of messages that were ever [dropped](OutboxStep::drop_message).
    #[serde(default)]
    pub dropped: u64,
    /// Whether the outbox is [paused](OutboxStep::set_paused), so that no message is ready.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_paused: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) has_ended: bool,
}
