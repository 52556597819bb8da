//! Messages that wait in the state until a worker has handled them.
//!
//! A message is always in one of two places: it is *ready*, or it has a timer. A claim moves it from the first to the
//! second, and only a worker's success removes it. So whatever fails, it becomes ready again.

use std::marker::PhantomData;
use std::time::Duration;

use actix::Message;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::Timers;
use crate::state_machine::ApplyContext;

/// Maximum number of messages in an outbox, unless it is created with another one.
const DEFAULT_CAPACITY: u64 = 65_536;

/// Messages from the state machine to the world outside. [`RaftClient::deliver`](crate::RaftClient::deliver) passes each
/// of them to an actor **at least once**, and tries again until the actor has succeeded.
///
/// List the field under `outboxes` in [`replicated_actor!`](crate::replicated_actor). Another state machine passes the
/// messages [`OutboxStep`] and [`AskOutbox`] to [`step`](Self::step) and [`status`](Self::status), and lets its
/// [alarm](crate::StateMachine::alarm) call [`release_due`](Self::release_due) at [`next_deadline`](Self::next_deadline).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox<M: Clone> {
    capacity: u64,
    /// Number of messages that were ever pushed.
    pushed: u64,
    last_id: u64,
    /// Each message by its id, with the number of its claims.
    messages: OrdMap<u64, (M, u32)>,
    ready: OrdSet<u64>,
    /// The messages that are claimed, or wait for their next attempt.
    delayed: Timers<u64>,
}

/// The error of an outbox that is full, because its workers are too slow or gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("the outbox is full with {capacity} messages; check that its workers run and succeed, and try again")]
#[non_exhaustive]
pub struct OutboxFull {
    /// The maximum number of messages.
    pub capacity: u64,
}

/// A message of an outbox on its way to a worker. The worker returns `Ok(())` when it is done with it, or gives up on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Delivery<M> {
    /// Identifies the message in its outbox, and is the same in every attempt. So a receiver can recognize repetitions.
    /// It is never below the [index](ApplyContext::index) of the command that has pushed the message.
    pub id: u64,
    /// The number of this attempt, from 1. It rises with each one, but a worker that has crashed may have taken some.
    pub attempt: u32,
    /// The message that the state machine has pushed.
    pub message: M,
}

/// A worker's answer to a [`Delivery`] that has failed. The message is delivered again after a delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retry;

impl<M> Message for Delivery<M> {
    type Result = Result<(), Retry>;
}

/// The command with which [`deliver`](crate::RaftClient::deliver) reports an attempt, and claims the next message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct OutboxStep<M> {
    finished: Option<FinishedAttempt>,
    /// For how long to claim the next message. `None` claims none.
    claim_ms: Option<u64>,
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
        Self { finished, claim_ms, outbox: PhantomData }
    }
}

impl<M: 'static> Message for OutboxStep<M> {
    type Result = Option<Delivery<M>>;
}

/// The query for the [`OutboxStatus`] of the outbox with messages of type `M`: `raft.ask(AskOutbox::<Mail>::default())`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct AskOutbox<M> {
    #[serde(skip)]
    outbox: PhantomData<fn() -> M>,
}

impl<M> Default for AskOutbox<M> {
    fn default() -> Self {
        Self { outbox: PhantomData }
    }
}

impl<M> Message for AskOutbox<M> {
    type Result = OutboxStatus;
}

/// How many messages an outbox has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutboxStatus {
    /// Number of messages that were ever pushed.
    pub pushed: u64,
    /// Number of messages that no worker has finished.
    pub pending: u64,
    /// Number of pending messages that a worker can claim now.
    pub ready: u64,
}

impl<M: Clone> Outbox<M> {
    /// Creates an outbox for at most this many messages. The default is 65 536. The capacity is part of the state.
    pub fn with_capacity(capacity: u64) -> Self {
        Self {
            capacity,
            pushed: 0,
            last_id: 0,
            messages: OrdMap::new(),
            ready: OrdSet::new(),
            delayed: Timers::default(),
        }
    }

    /// Adds a message, and returns its [id](Delivery::id). First attempts begin in the order of the ids.
    ///
    /// # Errors
    /// If the outbox is full. Return the error to the caller, and leave the rest of the state as it is.
    pub fn push(&mut self, message: M, ctx: &ApplyContext<'_>) -> Result<u64, OutboxFull> {
        if self.messages.len() as u64 >= self.capacity {
            return Err(OutboxFull { capacity: self.capacity });
        }
        // A restore forgets ids, but can continue above the indexes that were used.
        self.last_id = self.last_id.saturating_add(1).max(ctx.index().get());
        self.pushed += 1;
        self.messages.insert(self.last_id, (message, 0));
        self.ready.insert(self.last_id);
        Ok(self.last_id)
    }

    /// Returns how many messages there are.
    pub fn status(&self) -> OutboxStatus {
        OutboxStatus { pushed: self.pushed, pending: self.messages.len() as u64, ready: self.ready.len() as u64 }
    }

    /// Applies the command of a worker. Returns the message that it has claimed.
    pub fn step(&mut self, step: OutboxStep<M>, ctx: &ApplyContext<'_>) -> Option<Delivery<M>> {
        if let Some(finished) = step.finished {
            self.finish_attempt(finished, ctx);
        }
        let claim = Duration::from_millis(step.claim_ms?);
        let id = self.ready.remove_min()?;
        let (message, attempts) = self.messages.get_mut(&id)?;
        *attempts = attempts.saturating_add(1);
        self.delayed.set(id, claim, ctx);
        Some(Delivery { id, attempt: *attempts, message: message.clone() })
    }

    fn finish_attempt(&mut self, FinishedAttempt { id, attempt, retry_ms }: FinishedAttempt, ctx: &ApplyContext<'_>) {
        let Some(&(_, attempts)) = self.messages.get(&id) else { return };
        match retry_ms {
            // A success counts even if its claim is over. An attempt that this state never began was made for another
            // message, in a history that a recovery has lost.
            None if attempt <= attempts => {
                self.messages.remove(&id);
                self.ready.remove(&id);
                self.delayed.cancel(&id);
            }
            // A late failure must not end the claim of a later attempt.
            Some(delay_ms) if attempt == attempts && !self.ready.contains(&id) => {
                self.delayed.set(id, Duration::from_millis(delay_ms), ctx);
            }
            None | Some(_) => {}
        }
    }

    /// Returns when the next claim or delay ends, in log time.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.delayed.next_deadline()
    }

    /// Makes the messages ready whose claims or delays have ended.
    pub fn release_due(&mut self, ctx: &ApplyContext<'_>) {
        while let Some(id) = self.delayed.pop_due(ctx) {
            self.ready.insert(id);
        }
    }
}

impl<M: Clone> Default for Outbox<M> {
    fn default() -> Self {
        Self::with_capacity(DEFAULT_CAPACITY)
    }
}
