//! Messages that wait in the state until a worker has handled them.
//!
//! Unless it waits behind another one with its [key](OrderingKeys), a message is always in one of two places: it is *ready*, or it has a
//! timer. A claim moves it from the first to the second, and only a worker's success removes it. So whatever fails, it becomes ready again.
//! [`Retries`] gives each failed attempt its delay, and shares the workers between first attempts and repetitions.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Timers;
use super::small::{SmallMap, SmallSet};
use crate::clock::millis;
use crate::history::{INDEXES_PER_TERM, TERMS_APART};
use crate::state_machine::{ApplyContext, Backlog, FailingMessage, OutboxReport, QueryContext, old_rules};

mod convert;
mod keys;
mod messages;
mod retries;
#[cfg(test)]
mod tests;

use keys::OrderingKeys;
pub use keys::PushError;
pub use messages::{AskOutbox, Delivery, OutboxStatus, OutboxStep, Retry, RetryTime};
pub(crate) use messages::{FinishedAttempt, OutboxName};
pub(crate) use retries::RetryDelays;
use retries::{Retries, jitter};

/// Maximum number of messages in an outbox, unless it is created with another one.
const DEFAULT_CAPACITY: u64 = 65_536;
/// Maximum number of failing messages in a report.
const REPORTED_MAX: usize = 10;
/// A success with this number, which no attempt has, drops the message. So builds that know no dropping remove it too.
const NO_ATTEMPT: u32 = 0;

/// Messages from the state machine to the world outside. [`deliver_to`](crate::RaftClient::deliver_to) passes each
/// of them to a worker **at least once**, and tries again until the worker has succeeded or the message is dropped.
///
/// A field of a [`#[replicated]`](crate::attributes) struct needs nothing more. With
/// [`replicated_actor!`](crate::replicated_actor), list the field under `outboxes`. Another state machine passes the
/// messages [`OutboxStep`] and [`AskOutbox`] to [`step`](Self::step) and [`answer`](Self::answer), and lets its
/// [alarm](crate::StateMachine::alarm) call [`release_due`](Self::release_due) at [`next_deadline`](Self::next_deadline).
///
/// The messages are part of the state, so every snapshot contains them. A worker writes one log entry to claim a message, and a
/// second to report the result. A busy worker needs only one entry per message, because each report also claims the next message.
///
/// # Order of attempts
/// Workers get new outbox messages in the order of their ids. A failed message is retried after a delay. If several retries are
/// due, the one that became due first goes first.
///
/// Retries and new messages take turns, so that neither kind starves the other. A slow retry is an exception: after it, new
/// messages have priority for as long as the retry took, up to 10 s.
///
/// A message from [`push_keyed`](Self::push_keyed) begins only when the earlier ones with its key have ended.
///
/// # Messages that keep failing
/// The query [`AskOutbox`] counts the failing messages, [`failing`](Self::failing) lists them, and the command
/// [`OutboxStep::drop_message`] removes one:
///
/// ```
/// use raft_actor::prelude::*;
///
/// #[replicated]
/// struct Shop {
///     mail: Outbox<String>,
/// }
///
/// #[handlers]
/// impl Shop {}
///
/// async fn drop_oldest_failure(raft: &RaftHandle<Shop>) -> Result<(), Box<dyn std::error::Error>> {
///     let status = raft.ask(AskOutbox::<String>::default()).await?;
///     println!("{} of {} pending messages have failed", status.failing, status.pending);
///     if let Some(id) = status.oldest_failing {
///         println!("dropped {:?}", raft.call(OutboxStep::<String>::drop_message(id)).await?);
///     }
///     Ok(())
/// }
/// # fn main() {}
/// ```
///
/// [`RaftAdmin`](crate::RaftAdmin) has `outboxes`, `set_outbox_paused` and `drop_outbox_message`, which `raftctl jobs` uses. These
/// methods and the alert for old jobs see the outboxes of a replicated actor. Any other state machine must call
/// [`report`](Self::report) for that. Without that call, a group that was upgraded to [histories](crate::revision::HISTORIES) also
/// gets its history only after its next push.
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
    #[serde(default, skip_serializing_if = "is_default")]
    is_paused: bool,
    #[serde(default, skip_serializing_if = "OrderingKeys::is_unused")]
    keys: OrderingKeys,
}

/// A message, and the number of its claims.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingMessage<M>(Arc<M>, u32, #[serde(default, skip_serializing_if = "is_default")] Stamp);

/// The origin of a message, and the log time of its push in milliseconds. Both are 0 while the history has no name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Stamp(u64, u64);

impl<M> PendingMessage<M> {
    fn delivery<'a, N>(&'a self, id: u64, ordering_key: Option<Arc<str>>, convert: fn(&'a M) -> N) -> Delivery<N> {
        let Self(message, attempt, Stamp(origin, _)) = self;
        let retry = RetryTime::default();
        Delivery {
            id,
            attempt: *attempt,
            message: convert(message),
            origin: *origin,
            ordering_key,
            retry,
            outbox: None,
        }
    }
}

fn is_default<V: Default + PartialEq>(value: &V) -> bool {
    *value == V::default()
}

/// Returns the lowest id for a message of this command, and its stamp.
fn begin_message(ctx: &ApplyContext<'_>) -> (u64, Stamp) {
    // Asking also lets the leader raise the revision, so that the first claim already follows the new rules.
    let origin = old_rules::origin_of_message(ctx);
    let lowest_id = old_rules::lowest_message_id(ctx);
    if origin == 0 {
        return (lowest_id.get(), Stamp::default());
    }
    // For programs that use only the id, each term leaves room for the uncommitted entries of the one before. A recovery can bring them back.
    let terms = Some(ctx.term().get()).filter(|term| *term < TERMS_APART).unwrap_or(0);
    (lowest_id.get().saturating_add(terms * INDEXES_PER_TERM), Stamp(origin, millis(ctx.time())))
}

/// The error of an outbox that is full, because its workers are too slow or gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("the outbox is full with {capacity} messages; check that its workers run and succeed, and try again")]
#[non_exhaustive]
pub struct OutboxFull {
    /// The maximum number of messages.
    pub capacity: u64,
}

impl<M: Clone> Outbox<M> {
    /// Creates an outbox for at most this many messages. The default is 65 536. The capacity is part of the state, so
    /// change that of an existing outbox with [`set_capacity`](Self::set_capacity).
    ///
    /// Create a field that you add to an existing state with `Outbox::default()`.
    pub fn with_capacity(capacity: u64) -> Self {
        Self {
            capacity,
            pushed: 0,
            last_id: 0,
            messages: SmallMap::default(),
            ready: SmallSet::default(),
            delayed: Timers::default(),
            retries: Retries::default(),
            is_paused: false,
            keys: OrderingKeys::default(),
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
        let id = self.store(message, ctx)?;
        self.ready.insert(id);
        Ok(id)
    }

    /// Adds a message with an *ordering key*, such as the id of a tenant, and returns its [id](Delivery::id).
    ///
    /// The messages of one key run one at a time, in the order of their pushes: the next one begins when this one has succeeded or was
    /// dropped. So a message that hangs or keeps failing delays only its own key. Different keys run side by side, up to
    /// [`keyed_concurrency`](crate::client::DeliveryOptions::keyed_concurrency) at each worker.
    ///
    /// # Errors
    /// If the outbox is full, or [too many](Self::set_capacity_per_key) messages with this key are pending.
    pub fn push_keyed(&mut self, key: impl ToString, message: M, ctx: &ApplyContext<'_>) -> Result<u64, PushError> {
        if !old_rules::has_ordering_keys(ctx) {
            return Err(PushError::NeedsUpgrade);
        }
        let key = key.to_string();
        let capacity = self.keys.capacity();
        if self.keys.pending_with(&key) >= capacity {
            return Err(PushError::KeyFull { capacity });
        }
        let id = self.store(message, ctx)?;
        if self.keys.add(&key, id) {
            self.ready.insert(id);
        }
        Ok(id)
    }

    /// Changes the maximum number of pending messages with one key, which is 1 024 by default. They count towards the
    /// [capacity](Self::set_capacity) too, and the same rules hold for a change.
    pub fn set_capacity_per_key(&mut self, capacity: u64) {
        self.keys.capacity = Some(capacity);
    }

    /// Adds a message that is not ready yet.
    fn store(&mut self, message: M, ctx: &ApplyContext<'_>) -> Result<u64, OutboxFull> {
        let (lowest_id, stamp) = begin_message(ctx);
        if self.messages.len() as u64 >= self.capacity {
            return Err(OutboxFull { capacity: self.capacity });
        }
        // A restore forgets ids, but continues above the indexes that were used, or at least above the terms.
        self.last_id = ctx.nesting.next_outbox_id(self.last_id.saturating_add(1).max(lowest_id));
        self.pushed += 1;
        self.messages.insert(self.last_id, PendingMessage(Arc::new(message), 0, stamp));
        Ok(self.last_id)
    }

    /// Returns how many messages there are.
    pub fn status(&self) -> OutboxStatus {
        OutboxStatus {
            pushed: self.pushed,
            pending: self.messages.len() as u64,
            ready: if self.is_paused { 0 } else { (self.ready.len() + self.retries.ready_count()) as u64 },
            failing: self.retries.failing_count() as u64,
            oldest_failing: self.retries.failing().next(),
            dropped: self.retries.dropped,
            is_paused: self.is_paused,
            has_ended: false,
        }
    }

    /// Answers the query of a worker or an operator.
    pub fn answer(&self, query: AskOutbox<M>) -> OutboxStatus {
        let about = |id| OutboxStatus { has_ended: self.messages.get(&id).is_none(), ..OutboxStatus::default() };
        query.about.map_or_else(|| self.status(), about)
    }

    /// Returns the message that has waited longest, and the log time at which it was pushed. That is zero if it has no
    /// [origin](Delivery::origin).
    pub fn oldest(&self) -> Option<(&M, Duration)> {
        let (_, PendingMessage(message, _, Stamp(_, pushed_ms))) = self.messages.iter().next()?;
        Some((message, Duration::from_millis(*pushed_ms)))
    }

    /// Adds this outbox to the [backlog](crate::extension::Hooks::report_backlog). `name` is the variant of the command with its steps.
    pub fn report(&self, name: &'static str, ctx: &QueryContext, backlog: &mut Backlog) {
        if let Some((_, pushed_at)) = self.oldest() {
            backlog.add_job(ctx.time().saturating_sub(pushed_at));
        }
        if backlog.wants_only_age {
            return;
        }
        let OutboxStatus { pending, ready, failing, oldest_failing, dropped, is_paused, .. } = self.status();
        let oldest = self.messages.iter().next().map(|(id, _)| *id);
        let oldest_failing = oldest_failing.and_then(|id| Some((id, self.messages.get(&id)?.1)));
        let describe = |id| {
            let attempts = self.messages.get(&id)?.1;
            Some(FailingMessage { id, attempts, ordering_key: self.keys.key_of(id), reason: None })
        };
        let failing_messages = self.retries.failing().take(REPORTED_MAX).filter_map(describe).collect();
        backlog.outboxes.push(OutboxReport {
            name,
            pending,
            ready,
            failing,
            oldest,
            oldest_failing,
            failing_messages,
            dropped,
            is_paused,
            last_id_if_attempted: (failing > 0 || !self.delayed.is_empty()).then_some(self.last_id),
        });
    }

    /// Returns the pending messages, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &M> {
        self.messages.iter().map(|(_, PendingMessage(message, ..))| &**message)
    }

    /// Returns the [failing](OutboxStatus::failing) messages by ascending id, each with the number of its latest attempt.
    /// A query of the application can list them with it.
    pub fn failing(&self) -> impl Iterator<Item = Delivery<&M>> {
        self.retries
            .failing()
            .filter_map(|id| Some(self.messages.get(&id)?.delivery(id, self.keys.key_of(id), |message| message)))
    }

    /// Applies the command of a worker. Returns the message that it has claimed or dropped.
    pub fn step(&mut self, step: OutboxStep<M>, ctx: &ApplyContext<'_>) -> Option<Delivery<M>> {
        self.step_by_rules(step, old_rules::has_retries(ctx), ctx)
    }

    /// `has_retries`: whether the rules of revision 1 hold.
    fn step_by_rules(&mut self, step: OutboxStep<M>, has_retries: bool, ctx: &ApplyContext<'_>) -> Option<Delivery<M>> {
        if let Some(pauses) = step.pauses
            && old_rules::has_job_control(ctx)
        {
            self.is_paused = pauses;
        }
        match step.finished {
            Some(FinishedAttempt { id, attempt, retry_ms: Some(claim_ms) })
                if step.renews && old_rules::has_job_control(ctx) =>
            {
                let has_claim = self.retries.is_claimed(id) && self.messages.get(&id)?.1 == attempt;
                if has_claim {
                    self.delayed.set(id, Duration::from_millis(claim_ms), ctx);
                }
            }
            Some(FinishedAttempt { id, attempt: NO_ATTEMPT, retry_ms: None }) if has_retries => {
                let PendingMessage(_, _, Stamp(origin, _)) = self.messages.get(&id)?;
                if step.origin.is_some_and(|named| named != *origin) && old_rules::has_job_control(ctx) {
                    return None;
                }
                let key = self.keys.key_of(id);
                let dropped = self.remove(id, ctx)?;
                self.retries.dropped += 1;
                return Some(dropped.delivery(id, key, M::clone));
            }
            Some(finished) => self.finish_attempt(finished, has_retries, ctx),
            None => {}
        }
        if self.is_paused {
            return None;
        }
        let claim = Duration::from_millis(step.claim_ms?);
        let now_ms = millis(ctx.time());
        let id = self.retries.take_turn(self.ready.len() > 0, now_ms).or_else(|| self.ready.pop_first())?;
        let claimed = self.messages.get_mut(&id)?;
        let PendingMessage(_, attempts, Stamp(origin, _)) = claimed;
        *attempts = attempts.saturating_add(1);
        self.delayed.set(id, claim, ctx);
        if has_retries {
            let delay_ms = step.delays.unwrap_or_default().after(*attempts);
            let jitter_ms = if *origin == 0 { 0 } else { jitter(id ^ *origin, *attempts, delay_ms / 2) };
            self.retries.begin_attempt(id, delay_ms.saturating_add(jitter_ms), now_ms);
        }
        Some(claimed.delivery(id, self.keys.key_of(id), M::clone))
    }

    fn finish_attempt(&mut self, finished: FinishedAttempt, has_retries: bool, ctx: &ApplyContext<'_>) {
        let FinishedAttempt { id, attempt, retry_ms } = finished;
        let Some(&PendingMessage(_, attempts, _)) = self.messages.get(&id) else { return };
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
        if let Some(next) = self.keys.remove(id) {
            self.ready.insert(next);
        }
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
