//! Messages that wait in the state until a worker has handled them.
//!
//! A message is always in one of two places: it is *ready*, or it has a timer. A claim moves it from the first to the
//! second, and only a worker's success removes it. So whatever fails, it becomes ready again.
//!
//! Members of two builds apply the same log, so there are two sets of rules. Under revision 0, a message is ready as soon
//! as its claim ends, and the lowest id is claimed first. From revision 1 on, [`Retries`] gives each failed attempt its
//! delay, and shares the workers between first attempts and repetitions. It stays empty and is not stored until then.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};

use super::Timers;
use super::small::{SmallMap, SmallSet};
use crate::clock::millis;
use crate::history::first_index_of;
use crate::revision;
use crate::state_machine::ApplyContext;

mod retries;
#[cfg(test)]
mod tests;

use retries::Retries;
pub(crate) use retries::RetryDelays;

/// Maximum number of messages in an outbox, unless it is created with another one.
const DEFAULT_CAPACITY: u64 = 65_536;
/// A success with this number, which no attempt has, drops the message. So builds that know no dropping remove it too.
const NO_ATTEMPT: u32 = 0;

/// Messages from the state machine to the world outside. [`deliver_to`](crate::RaftClient::deliver_to) passes each
/// of them to a worker **at least once**, and tries again until the worker has succeeded or the message is dropped.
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
    /// Each message by its id.
    messages: SmallMap<u64, PendingMessage<M>>,
    /// The messages that a worker can claim, except for those in the queue of `retries`.
    ready: SmallSet<u64>,
    /// The messages that are claimed, or wait for their next attempt.
    delayed: Timers<u64>,
    #[serde(default, skip_serializing_if = "Retries::is_unused")]
    retries: Retries,
}

/// A message, and the number of its claims.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingMessage<M>(Arc<M>, u32);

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
/// Applications use it to [drop a message](Self::drop_message).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct OutboxStep<M> {
    finished: Option<FinishedAttempt>,
    /// For how long to claim the next message. `None` claims none.
    claim_ms: Option<u64>,
    /// The delays if the claim ends without a report. Workers of version 0.1.1 name none, and get the default ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delays: Option<RetryDelays>,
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
        Self { finished, claim_ms, delays: None, outbox: PhantomData }
    }

    pub(crate) fn with_delays(self, delays: RetryDelays) -> Self {
        Self { delays: self.claim_ms.and(Some(delays)), ..self }
    }

    /// Returns the command that removes a message without delivering it: `raft.call(OutboxStep::<Mail>::drop_message(id))`.
    /// A worker that has the message at that moment may still finish it.
    ///
    /// The result is the message with the number of its attempts, or `None` if the outbox has no such message. While the
    /// group still follows the rules of version 0.1.1, the message is removed too, but the result is always `None`.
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
    /// Number of pending messages of which an attempt has failed, or has outlasted its claim.
    #[serde(default)]
    pub failing: u64,
    /// The lowest [id](Delivery::id) among the failing messages. If it stays the same, that message keeps failing.
    #[serde(default)]
    pub oldest_failing: Option<u64>,
    /// Number of messages that were ever [dropped](OutboxStep::drop_message).
    #[serde(default)]
    pub dropped: u64,
}

impl<M: Clone> Outbox<M> {
    /// Creates an outbox for at most this many messages. The default is 65 536. The capacity is part of the state, so
    /// change that of an existing outbox with [`set_capacity`](Self::set_capacity).
    pub fn with_capacity(capacity: u64) -> Self {
        Self {
            capacity,
            pushed: 0,
            last_id: 0,
            messages: SmallMap::default(),
            ready: SmallSet::default(),
            delayed: Timers::default(),
            retries: Retries::default(),
        }
    }

    /// Returns the maximum number of pending messages.
    pub fn capacity(&self) -> u64 {
        self.capacity
    }

    /// Changes the maximum number of pending messages. Call it in the handler of a command, so that all members change it
    /// at the same entry. Messages beyond the new capacity stay, and [`push`](Self::push) fails until enough have left.
    pub fn set_capacity(&mut self, capacity: u64) {
        self.capacity = capacity;
    }

    /// Adds a message, and returns its [id](Delivery::id). First attempts begin in the order of the ids.
    ///
    /// # Errors
    /// If the outbox is full. Return the error to the caller, and leave the rest of the state as it is.
    pub fn push(&mut self, message: M, ctx: &ApplyContext<'_>) -> Result<u64, OutboxFull> {
        // Asking also lets the leader raise the revision, so that the first claim already follows the new rules.
        let lowest_id = if ctx.uses_revision(revision::TIMERS_AND_OUTBOXES) {
            ctx.index().max(first_index_of(ctx.term()))
        } else {
            ctx.index()
        };
        if self.messages.len() as u64 >= self.capacity {
            return Err(OutboxFull { capacity: self.capacity });
        }
        // A restore forgets ids, but continues above the indexes that were used, or at least above the terms.
        self.last_id = ctx.outboxes.next_id(self.last_id.saturating_add(1).max(lowest_id.get()));
        self.pushed += 1;
        self.messages.insert(self.last_id, PendingMessage(Arc::new(message), 0));
        self.ready.insert(self.last_id);
        Ok(self.last_id)
    }

    /// Returns how many messages there are.
    pub fn status(&self) -> OutboxStatus {
        OutboxStatus {
            pushed: self.pushed,
            pending: self.messages.len() as u64,
            ready: (self.ready.len() + self.retries.ready_count()) as u64,
            failing: self.retries.failing_count() as u64,
            oldest_failing: self.retries.failing().next(),
            dropped: self.retries.dropped,
        }
    }

    /// Returns the [failing](OutboxStatus::failing) messages by ascending id, each with the number of its latest attempt.
    /// A query of the application can list them with it.
    pub fn failing(&self) -> impl Iterator<Item = Delivery<&M>> {
        self.retries.failing().filter_map(|id| {
            let PendingMessage(message, attempt) = self.messages.get(&id)?;
            Some(Delivery { id, attempt: *attempt, message: &**message })
        })
    }

    /// Applies the command of a worker. Returns the message that it has claimed or dropped.
    pub fn step(&mut self, step: OutboxStep<M>, ctx: &ApplyContext<'_>) -> Option<Delivery<M>> {
        self.step_by_rules(step, ctx.uses_revision(revision::TIMERS_AND_OUTBOXES), ctx)
    }

    /// `has_retries`: whether the rules of revision 1 hold.
    fn step_by_rules(&mut self, step: OutboxStep<M>, has_retries: bool, ctx: &ApplyContext<'_>) -> Option<Delivery<M>> {
        match step.finished {
            Some(FinishedAttempt { id, attempt: NO_ATTEMPT, retry_ms: None }) if has_retries => {
                let PendingMessage(message, attempt) = self.remove(id, ctx)?;
                self.retries.dropped += 1;
                return Some(Delivery { id, attempt, message: Arc::unwrap_or_clone(message) });
            }
            Some(finished) => self.finish_attempt(finished, has_retries, ctx),
            None => {}
        }
        let claim = Duration::from_millis(step.claim_ms?);
        let now_ms = millis(ctx.time());
        let id = self.retries.take_turn(self.ready.len() > 0, now_ms).or_else(|| self.ready.pop_first())?;
        let PendingMessage(message, attempts) = self.messages.get_mut(&id)?;
        *attempts = attempts.saturating_add(1);
        self.delayed.set(id, claim, ctx);
        if has_retries {
            self.retries.begin_attempt(id, step.delays.unwrap_or_default().after(*attempts), now_ms);
        }
        Some(Delivery { id, attempt: *attempts, message: M::clone(message) })
    }

    fn finish_attempt(&mut self, finished: FinishedAttempt, has_retries: bool, ctx: &ApplyContext<'_>) {
        let FinishedAttempt { id, attempt, retry_ms } = finished;
        let Some(&PendingMessage(_, attempts)) = self.messages.get(&id) else { return };
        match retry_ms {
            // A success counts even if its claim is over. An attempt that this state never began was made for another
            // message, in a history that a recovery has lost.
            None if attempt <= attempts => drop(self.remove(id, ctx)),
            // A late failure must not end the claim of a later attempt. Until one begins, its delay counts.
            Some(delay_ms) if attempt == attempts && (has_retries || !self.ready.contains(&id)) => {
                if has_retries {
                    self.ready.remove(&id);
                    self.retries.fail_attempt(id, millis(ctx.time()));
                }
                self.delayed.set(id, Duration::from_millis(delay_ms), ctx);
            }
            None | Some(_) => {}
        }
    }

    /// Removes a message. Returns it with the number of its claims.
    fn remove(&mut self, id: u64, ctx: &ApplyContext<'_>) -> Option<PendingMessage<M>> {
        self.ready.remove(&id);
        self.delayed.cancel(&id);
        self.retries.forget(id, millis(ctx.time()));
        self.messages.remove(&id).map(|(_, message)| message)
    }

    /// Returns when the next claim or delay ends, in log time.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.delayed.next_deadline()
    }

    /// Counts the claims that have ended as failed attempts, and makes the messages ready whose delays have ended.
    pub fn release_due(&mut self, ctx: &ApplyContext<'_>) {
        // `retries` knows no message that was claimed under revision 0, so such a message follows the old rule.
        while let Some(id) = self.delayed.pop_due(ctx) {
            if let Some(delay) = self.retries.end_claim(id, millis(ctx.time())) {
                self.delayed.set(id, delay, ctx);
            } else if !self.retries.enqueue(id) {
                self.ready.insert(id);
            }
        }
    }
}

impl<M: Clone> Default for Outbox<M> {
    fn default() -> Self {
        Self::with_capacity(DEFAULT_CAPACITY)
    }
}
