//! Passes the messages of an outbox to a worker.
//!
//! Nothing here has to survive: a claim that is not reported ends at its deadline, which counts as a failed attempt. A
//! message is only claimed when the worker can begin with it, so a slow worker leaves the backlog in the outbox.
//!
//! **No message holds up the others for longer than its claim.** After that, the attempt is *overdue*: it is reported as
//! failed, and its loop claims the next message. The attempt goes on beside the loops, and its answer is still reported.
//! Otherwise a message whose work always takes longer than a claim would never be finished.

use std::any::type_name;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{AbortHandle, Abortable, Either, abortable, select, try_join_all};
use futures_util::stream::poll_fn;
use tokio::sync::mpsc;

use super::worker::{Attempt, Worker};
use super::{RaftClient, RequestError};
use crate::clock::{deadline_millis, millis};
use crate::collections::{AskOutbox, Delivery, FinishedAttempt, OutboxStep, Retry, RetryDelays};
use crate::messages::{HandlesCommand, HandlesQuery};

/// How long to wait after a request has failed.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(200);
/// How long an idle delivery leaves a ready message to other workers, if its own has not answered the last one. Otherwise a
/// worker that hangs for good, and learns of commits first, would get every attempt.
const YIELD_TO_OTHERS: Duration = Duration::from_millis(500);
/// How often an idle delivery looks whether its actor has stopped. actix has no way to wait for that.
const WORKER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum and maximum time to wait for a worker, whatever the claim is. Without a minimum, a claim of zero would let the
/// loops take all messages at once.
const WAIT_LIMITS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(365 * 86_400));
/// Maximum number of overdue attempts for each message that the worker may have at a time.
const OVERDUE_MAX: usize = 32;

/// How [`RaftClient::deliver_to`] and [`RaftClient::deliver_with`] pass messages to a worker.
#[derive(Debug, Clone)]
#[must_use]
pub struct DeliveryOptions {
    concurrency: usize,
    claim_for: Duration,
    retry_delays: RetryDelays,
}

impl Default for DeliveryOptions {
    fn default() -> Self {
        Self { concurrency: 1, claim_for: Duration::from_secs(10), retry_delays: RetryDelays::default() }
    }
}

impl DeliveryOptions {
    /// Sets how many messages the worker may have at a time, from 1 to 1 024. Attempts that have outlasted their
    /// [claims](Self::claim_for) do not count. Default: 1.
    pub fn concurrency(self, messages: usize) -> Self {
        Self { concurrency: messages.clamp(1, 1024), ..self }
    }

    /// Sets for how much log time a message belongs to one worker. After that, the attempt counts as failed, the worker
    /// gets the next message, and any worker gets this one after its delay. A later success still finishes the message.
    /// Choose more than the slowest attempt takes. Default: 10 s.
    pub fn claim_for(self, claim_for: Duration) -> Self {
        Self { claim_for, ..self }
    }

    /// Sets the delay after the first attempt has failed, and the limit up to which it doubles with each further one.
    /// Default: 100 ms and 60 s.
    pub fn retry_delays(self, first: Duration, max: Duration) -> Self {
        Self { retry_delays: RetryDelays { first_ms: deadline_millis(first), max_ms: millis(max) }, ..self }
    }

    fn wait_max(&self) -> Duration {
        self.claim_for.clamp(WAIT_LIMITS.0, WAIT_LIMITS.1)
    }
}

/// The id of a message, and the number of one of its attempts.
type AttemptId = (u64, u32);
/// An attempt that has outlasted its claim.
type OverdueAttempt = (AttemptId, Abortable<Attempt>);

/// What the loops of one delivery share.
struct Deliverer<S, C, M: Send> {
    client: C,
    worker: Worker<M>,
    options: DeliveryOptions,
    /// Of the loops without a message, only the one that holds this waits and claims. Otherwise each would write a command
    /// for every new message.
    idle_turn: tokio::sync::Mutex<()>,
    /// Cancels each overdue attempt. The oldest one comes first.
    overdue: Mutex<Vec<(AttemptId, AbortHandle)>>,
    /// Whether the last attempt that a loop has waited for has outlasted its claim.
    is_worker_silent: AtomicBool,
    machine: PhantomData<fn() -> S>,
}

pub(super) async fn run<S, C, M>(client: C, worker: Worker<M>, options: DeliveryOptions) -> Result<(), C::ReadError>
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    C: RaftClient<S>,
    M: Send + 'static,
{
    let (idle_turn, overdue, is_worker_silent) = Default::default();
    let this = &Deliverer { client, worker, options, idle_turn, overdue, is_worker_silent, machine: PhantomData };
    let (sender, mut overdue) = mpsc::channel(this.options.concurrency);
    let mut loops = Vec::new();
    for _ in 0..this.options.concurrency {
        loops.push(this.run_loop(sender.clone()));
    }
    drop(sender);
    let late_answers = poll_fn(move |cx| overdue.poll_recv(cx));
    let late_answers = pin!(late_answers.for_each_concurrent(None, |attempt| this.report_late_answer(attempt)));
    match select(try_join_all(loops), late_answers).await {
        Either::Left((ended, late_answers)) => {
            ended?;
            // The futures of an actor may outlast it.
            select(late_answers, this.client.sleep(this.options.wait_max())).await;
        }
        Either::Right(((), loops)) => drop(loops.await?),
    }
    tracing::warn!(
        outbox = type_name::<M>(),
        "the worker has stopped, so this delivery ends. If it has panicked, start a new one and deliver again, or use \
         deliver_to, which survives panics"
    );
    Ok(())
}

impl<S, C, M> Deliverer<S, C, M>
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    C: RaftClient<S>,
    M: Send + 'static,
{
    /// Claims and delivers one message at a time, until the worker stops.
    async fn run_loop(&self, overdue: mpsc::Sender<OverdueAttempt>) -> Result<(), C::ReadError> {
        let mut finished = None;
        while finished.is_some() || !self.worker.has_stopped() {
            let mut turn = None;
            if finished.is_none() {
                turn = Some(self.idle_turn.lock().await);
                if let Either::Right((ready, _)) =
                    select(pin!(self.worker_stops()), pin!(self.message_is_ready())).await
                {
                    ready?;
                } else {
                    break;
                }
            }
            let claim_ms = (!self.worker.has_stopped()).then(|| millis(self.options.claim_for));
            let Some(claimed) = self.try_step(&mut finished, claim_ms).await else { continue };
            drop(turn);
            if let Some(delivery) = claimed {
                finished = Some(self.deliver(delivery, &overdue).await);
            }
        }
        Ok(())
    }

    async fn worker_stops(&self) {
        match &self.worker {
            Worker::Actor(actor) => {
                while actor.connected() {
                    self.client.sleep(WORKER_CHECK_INTERVAL).await;
                }
            }
            Worker::Function(_) => std::future::pending().await,
        }
    }

    /// Waits until a message is ready. Fails only if the client is of no further use.
    async fn message_is_ready(&self) -> Result<(), C::ReadError> {
        let mut failures = 0_u64;
        while let Err(error) = self.client.ask_until(AskOutbox::<M>::default(), |status| status.ready > 0).await {
            if !error.is_temporary() {
                return Err(error);
            }
            failures += 1;
            if failures.is_power_of_two() {
                tracing::warn!(outbox = type_name::<M>(), %error, failures, "cannot wait for messages of the outbox; trying again");
            }
            self.client.sleep(PAUSE_AFTER_ERROR).await;
        }
        if self.is_worker_silent.load(Ordering::Relaxed) {
            self.client.sleep(YIELD_TO_OTHERS.min(self.options.wait_max())).await;
        }
        Ok(())
    }

    /// Reports the `finished` attempt, and claims a message. After an error it pauses and returns `None`, and leaves the
    /// report in place if another try may succeed.
    async fn try_step(
        &self,
        finished: &mut Option<FinishedAttempt>,
        claim_ms: Option<u64>,
    ) -> Option<Option<Delivery<M>>> {
        let report = finished.take();
        let step = OutboxStep::<M>::new(report, claim_ms).with_delays(self.options.retry_delays);
        let error = match self.client.call(step).await {
            Ok(claimed) => return Some(claimed),
            Err(error) => error,
        };
        tracing::warn!(outbox = type_name::<M>(), %error, "cannot claim or finish a message of the outbox; trying again");
        // Without the report, the message is delivered again. After a final error, the next wait tells why.
        *finished = report.filter(|_| error.is_temporary());
        self.client.sleep(PAUSE_AFTER_ERROR).await;
        None
    }

    /// Gives a message to the worker, and waits for its answer for as long as the claim lasts.
    async fn deliver(&self, delivery: Delivery<M>, overdue: &mpsc::Sender<OverdueAttempt>) -> FinishedAttempt {
        let (outbox, id, attempt) = (type_name::<M>(), delivery.id, delivery.attempt);
        // Counting here includes the attempts whose process has died.
        let failures = attempt.saturating_sub(1);
        if failures > 1 && failures.is_power_of_two() {
            tracing::warn!(
                outbox,
                id,
                failures,
                "a message of the outbox keeps failing. Repair its receiver, or let the worker give up on it. OutboxStep::drop_message removes \
                 it from an Outbox of your own"
            );
        }
        let first = select(self.worker.attempt(delivery), self.client.sleep(self.options.wait_max())).await;
        self.is_worker_silent.store(matches!(first, Either::Right(_)), Ordering::Relaxed);
        let unanswered = match first {
            Either::Left((answer, _)) => return self.finish((id, attempt), answer),
            Either::Right(((), unanswered)) => unanswered,
        };
        tracing::warn!(outbox, id, attempt, claim = ?self.options.claim_for,
            "the worker has not answered within its claim, so this attempt counts as failed. If the work needs more time, \
             raise DeliveryOptions::claim_for");
        let (unanswered, cancel) = abortable(unanswered);
        self.add_overdue((id, attempt), cancel);
        // The receiver lives as long as the loops.
        let _ = overdue.send(((id, attempt), unanswered)).await;
        self.report_of((id, attempt), Err(Retry))
    }

    /// Beyond the limit, the attempt in the middle is cancelled. A worker that takes its messages in turn is working on the
    /// oldest ones. If those hang for good, the newest ones still get their time.
    fn add_overdue(&self, attempt: AttemptId, cancel: AbortHandle) {
        let mut overdue = self.lock_overdue();
        overdue.push((attempt, cancel));
        if overdue.len() > OVERDUE_MAX * self.options.concurrency {
            let middle = overdue.len() / 2;
            overdue.remove(middle).1.abort();
        }
    }

    async fn report_late_answer(&self, (attempt, answer): OverdueAttempt) {
        let Ok(answer) = answer.await else { return };
        let mut finished = Some(self.finish(attempt, answer));
        while finished.is_some() {
            self.try_step(&mut finished, None).await;
        }
    }

    /// Returns the report of an attempt that the worker has answered. A success cancels the other attempts of its message.
    fn finish(&self, attempt: AttemptId, answer: Result<(), Retry>) -> FinishedAttempt {
        let is_over = |other: AttemptId| other == attempt || (answer.is_ok() && other.0 == attempt.0);
        self.lock_overdue().extract_if(.., |(other, _)| is_over(*other)).for_each(|(_, cancel)| cancel.abort());
        self.report_of(attempt, answer)
    }

    fn report_of(&self, (id, attempt): AttemptId, answer: Result<(), Retry>) -> FinishedAttempt {
        FinishedAttempt { id, attempt, retry_ms: answer.err().map(|Retry| self.options.retry_delays.after(attempt)) }
    }

    fn lock_overdue(&self) -> MutexGuard<'_, Vec<(AttemptId, AbortHandle)>> {
        self.overdue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
