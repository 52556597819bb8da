//! Passes the messages of an outbox to a worker.
//!
//! Nothing here has to survive: a claim that is not reported ends at its deadline, which counts as a failed attempt. A
//! message is only claimed when the worker can begin with it, so a slow worker leaves the backlog in the outbox.
//!
//! **No message holds up the others for longer than its claim is renewed.** After that, the attempt is *overdue*: it is reported as
//! failed, and its loop claims the next message. The attempt goes on beside the loops, and its answer is still reported.
//! Otherwise a message whose work always takes longer than a claim would never be finished.
//!
//! **A message with an ordering key holds up no loop.** Its loop lets it run beside the loops, and claims the next one as soon as the
//! delivery has a place for that. A loop takes its place before a claim, so it never waits for one particular attempt.
//!
//! **A success ends all attempts of its message.** This delivery cancels its own at once. An attempt that may have a twin at another
//! worker watches the outbox for that.

use std::collections::VecDeque;
use std::future::pending;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_core::future::BoxFuture;
use futures_util::future::{AbortHandle, Abortable, Either, abortable, join, select, try_join_all};
use futures_util::stream::poll_fn;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};

use super::RaftClient;
use crate::clock::millis;
use crate::collections::{AskOutbox, Delivery, FinishedAttempt, OutboxStatus, OutboxStep, Retry};
use crate::contained_panics::contain_panic_in_future;
use crate::messages::{HandlesCommand, HandlesQuery};
use crate::state_machine::panic_message;

mod any_outbox;
mod failures;
mod host;
mod options;
mod pause;
mod worker;

use any_outbox::{AnyOutbox, Claimed, Failed, TypedOutbox, stored_name};
pub(crate) use failures::REASON_CHARS_MAX;
use host::Busy;
pub(crate) use host::FinishCalls;
pub use host::{DeliveryHost, HostedJob, Workers};
pub use options::DeliveryOptions;
use options::WAIT_LIMITS;
use pause::PauseGuard;
use worker::Attempt;
pub(super) use worker::Worker;

/// How long to wait after a request has failed.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(200);
/// How long an idle delivery leaves a ready message to other workers, if its own has not answered the last one. Otherwise a
/// worker that hangs for good, and learns of commits first, would get every attempt.
const YIELD_TO_OTHERS: Duration = Duration::from_millis(500);
/// How often an idle delivery looks whether its actor has stopped. actix has no way to wait for that.
const WORKER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of overdue attempts for each message that the worker may have at a time.
const OVERDUE_MAX: usize = 32;
/// How long an attempt runs before it watches for the success of another one. So a quick failure costs no read.
const WATCH_AFTER: Duration = Duration::from_millis(50);
/// Maximum number of successes that are remembered.
const SUCCESSES_MAX: usize = 256;

/// The id of a message, and the number of one of its attempts.
type AttemptId = (u64, u32);

/// An attempt that has begun.
struct Running {
    delivery: Delivery<()>,
    /// It begins with the id by which the message can be dropped.
    name: String,
    job: Option<Arc<dyn HostedJob>>,
    answer: Abortable<Attempt>,
}

/// A message with an ordering key that runs beside the loops.
struct SideAttempt<'a> {
    claimed: Claimed,
    overdue: mpsc::Sender<Running>,
    /// Its places in the delivery, and in the limit of the host.
    permits: [Option<SemaphorePermit<'a>>; 2],
    _busy: Busy<'a>,
}

/// Where the loops of a delivery leave the attempts for which they do not wait.
#[derive(Clone)]
struct Aside<'a> {
    overdue: mpsc::Sender<Running>,
    /// Each has one of the `places`.
    keyed: mpsc::UnboundedSender<SideAttempt<'a>>,
    /// One for each attempt that may run at a time, with a key or without.
    places: &'a Semaphore,
}

#[derive(Default)]
struct Attempts {
    /// Cancels each attempt that has its claim.
    claimed: Vec<(AttemptId, AbortHandle)>,
    /// Cancels each overdue attempt. The oldest one comes first.
    overdue: Vec<(AttemptId, AbortHandle)>,
    /// The id and the origin of the last messages that have succeeded. Another loop may just have claimed one of them again.
    successes: VecDeque<(u64, u64)>,
    has_warned_of_short_id: bool,
}

/// What the loops of one delivery share.
struct Deliverer {
    outbox: Box<dyn AnyOutbox>,
    name: String,
    host: Arc<dyn DeliveryHost>,
    options: DeliveryOptions,
    /// Of the loops without a message, only the one that holds this waits and claims. Otherwise each would write a command
    /// for every new message.
    idle_turn: tokio::sync::Mutex<()>,
    attempts: Mutex<Attempts>,
    /// Whether the last attempt that a loop has waited for has outlasted its claim.
    is_worker_silent: AtomicBool,
    /// The pauses that attempts have begun, with their durations. No attempt begins during a pause, so there are few.
    pauses: mpsc::UnboundedSender<(PauseGuard, Duration)>,
}

pub(super) async fn run<S, C, M>(client: C, worker: Worker<M>, options: DeliveryOptions) -> Result<(), C::ReadError>
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    C: RaftClient<S>,
    M: Send + 'static,
{
    let host = client.delivery_host();
    let stored_name = stored_name::<S, M>(&*host);
    let outbox = Box::new(TypedOutbox { client, worker, host: Arc::clone(&host), stored_name, machine: PhantomData });
    run_any(outbox, host, options)
        .await
        .map_err(|failed| *failed.error.downcast().expect("only a read ends a delivery"))
}

fn run_any(
    outbox: Box<dyn AnyOutbox>,
    host: Arc<dyn DeliveryHost>,
    options: DeliveryOptions,
) -> BoxFuture<'static, Result<(), Failed>> {
    let (idle_turn, attempts, is_worker_silent) = Default::default();
    let name = host.job_name().map_or_else(|| outbox.name(), str::to_owned);
    let (pauses, begun_pauses) = mpsc::unbounded_channel();
    let this = Deliverer { name, outbox, host, options, idle_turn, attempts, is_worker_silent, pauses };
    Box::pin(async move { select(pin!(this.run()), pin!(this.end_pauses(begun_pauses))).await.factor_first().0 })
}

/// Gives up a place in the host's limit when a job has its result, because a shard without a majority never takes that. Never returns.
async fn release_at_result<T>(job: Option<Arc<dyn HostedJob>>, permit: &mut Option<SemaphorePermit<'_>>) -> T {
    if let Some(job) = job {
        job.until_result().await;
        *permit = None;
    }
    pending().await
}

impl Deliverer {
    async fn run(&self) -> Result<(), Failed> {
        let (sender, mut overdue) = mpsc::channel(self.options.concurrency);
        let own_limit = Semaphore::new(self.options.concurrency);
        let places = Semaphore::new(self.options.concurrency + self.options.keyed_concurrency);
        let (keyed, mut side_attempts) = mpsc::unbounded_channel();
        let aside = Aside { overdue: sender, keyed, places: &places };
        let mut loops = Vec::new();
        for _ in 0..self.options.concurrency {
            loops.push(self.run_loop(self.options.total.as_ref().map_or(&own_limit, |total| total), aside.clone()));
        }
        drop(aside);
        let side_attempts = poll_fn(move |cx| side_attempts.poll_recv(cx));
        let side_attempts = side_attempts.for_each_concurrent(None, |attempt| self.run_beside_loops(attempt)).boxed();
        let late_answers = poll_fn(move |cx| overdue.poll_recv(cx));
        let late_answers = late_answers.for_each_concurrent(None, |attempt| self.report_late_answer(attempt)).boxed();
        let late_answers = pin!(join(late_answers, side_attempts).map(drop));
        match select(try_join_all(loops), late_answers).await {
            Either::Left((ended, late_answers)) => {
                ended?;
                // The futures of an actor may outlast it.
                select(late_answers, self.outbox.sleep(self.options.wait_max())).await;
            }
            Either::Right(((), loops)) => drop(loops.await?),
        }
        crate::log::warn!(
            outbox = self.name,
            "the worker has stopped, so this delivery ends. If it has panicked, start a new one and deliver again, or use \
             deliver_to, which survives panics"
        );
        Ok(())
    }

    /// Ends each pause when its time is over. This runs beside the loops, because a report may take longer than that. Never returns.
    async fn end_pauses<T>(&self, mut begun: mpsc::UnboundedReceiver<(PauseGuard, Duration)>) -> T {
        let end = |(guard, duration)| self.outbox.sleep(duration).map(move |()| drop(guard));
        poll_fn(|cx| begun.poll_recv(cx)).for_each_concurrent(None, end).await;
        pending().await
    }

    /// Begins the pause that an attempt has asked for, if any.
    fn begin_pause(&self, running: &Running) {
        let Some(duration) = running.delivery.retry.pause() else { return };
        if !self.options.pause.is_on() {
            crate::log::info!(id = %running.name, ?duration, "this worker pauses, as an attempt has asked");
        }
        // The receiver lives as long as the loops.
        let _ = self.pauses.send((self.options.pause.begin(), duration.min(WAIT_LIMITS.1)));
    }

    /// Waits until the workers do not pause. The read meanwhile notices if the client is of no further use.
    async fn pause_ends(&self) -> Result<(), Failed> {
        if !self.options.pause.is_on() {
            return Ok(());
        }
        let is_over = pin!(self.options.pause.until_over().map(Ok));
        select(is_over, self.outbox.wait(None, &|_| false)).await.factor_first().0
    }

    /// Claims and delivers one message at a time, until the worker stops.
    async fn run_loop<'a>(&'a self, limit: &'a Semaphore, aside: Aside<'a>) -> Result<(), Failed> {
        loop {
            let mut turn = Some(self.idle_turn.lock().await);
            match select(pin!(self.worker_stops()), pin!(self.message_is_ready())).await {
                Either::Left(_) => return Ok(()),
                Either::Right((ready, _)) => ready?,
            }
            let mut place = aside.places.acquire().await.ok();
            let mut permit = limit.acquire().await.ok();
            let mut finished = None;
            let Some(_busy) = self.host.workers().begin() else { continue };
            loop {
                permit.take_if(|_| !self.may_claim());
                if permit.is_none() && finished.is_none() {
                    break;
                }
                let claimed = self.try_step(&mut finished, permit.is_some()).await;
                drop(turn.take());
                let has_claimed = claimed.is_some();
                if let Some(claimed) =
                    claimed.and_then(|claimed| self.put_aside(claimed, [&mut place, &mut permit], &aside))
                {
                    let release = pin!(release_at_result(claimed.job.clone(), &mut permit));
                    finished = select(pin!(self.deliver(claimed, &aside.overdue)), release).await.factor_first().0;
                }
                // A delivery that waits for the limit gets this place first.
                drop(permit);
                place = place.or_else(|| aside.places.try_acquire().ok());
                permit = if has_claimed && place.is_some() { limit.try_acquire().ok() } else { None };
            }
        }
    }

    /// Lets a message with an ordering key run beside the loops. Returns the message if its loop has to wait for it.
    fn put_aside<'a>(
        &'a self,
        claimed: Claimed,
        [place, permit]: [&mut Option<SemaphorePermit<'a>>; 2],
        aside: &Aside<'a>,
    ) -> Option<Claimed> {
        if claimed.delivery.ordering_key.is_some()
            && let Some(busy) = self.host.workers().begin()
        {
            let of_host = if self.options.total.is_some() { permit.take() } else { None };
            let attempt =
                SideAttempt { claimed, overdue: aside.overdue.clone(), permits: [place.take(), of_host], _busy: busy };
            // The receiver lives as long as the loops.
            let _ = aside.keyed.send(attempt);
            return None;
        }
        Some(claimed)
    }

    async fn run_beside_loops(&self, SideAttempt { claimed, overdue, permits, _busy }: SideAttempt<'_>) {
        let mut finished = self.deliver(claimed, &overdue).await;
        drop(permits);
        while finished.is_some() {
            self.try_step(&mut finished, false).await;
        }
    }

    /// Keeps the reason of an attempt for `raftctl jobs`, or forgets an earlier one.
    fn record_outcome(&self, running: &Running, reason: Option<&str>) {
        let attempt = running.delivery.attempt;
        if let Some(reason) = reason {
            crate::log::debug!(id = %running.name, attempt, reason, "an attempt has failed");
        }
        // The message of an entity's own outbox has no id that an operator could name.
        if self.host.owner().is_none() && (reason.is_some() || attempt > 1) {
            let id = running.name.split(' ').next().unwrap_or_default();
            self.host.workers().failures.record(id, attempt, reason);
        }
    }

    fn is_responsible(&self) -> bool {
        self.host.until_responsible().now_or_never().is_some()
    }

    fn is_open(&self) -> bool {
        self.host.workers().is_open() && !self.host.was_removed()
    }

    fn may_claim(&self) -> bool {
        let is_paused = self.options.pause.is_on();
        !is_paused && self.is_open() && self.outbox.has_worker_stopped() != Some(true) && self.is_responsible()
    }

    async fn worker_stops(&self) {
        loop {
            match self.outbox.has_worker_stopped() {
                Some(true) => return,
                Some(false) => self.outbox.sleep(WORKER_CHECK_INTERVAL).await,
                None => pending().await,
            }
        }
    }

    /// Waits until a message is ready, or this host has ceased to be responsible. Fails only if the client is of no further use.
    async fn message_is_ready(&self) -> Result<(), Failed> {
        let is_done = |status: &OutboxStatus| (status.ready > 0 && self.is_open()) || !self.is_responsible();
        for failures in 1_u64.. {
            self.host.until_responsible().await;
            let waited = async {
                self.pause_ends().await?;
                self.outbox.wait(None, &is_done).await
            };
            let Err(failed) = waited.await else { break };
            if !failed.is_temporary {
                return Err(failed);
            }
            if failures.is_power_of_two() {
                crate::log::warn!(
                    outbox = self.name,
                    error = %failed.error,
                    failures,
                    "cannot wait for messages of the outbox; trying again"
                );
            }
            self.outbox.sleep(PAUSE_AFTER_ERROR).await;
        }
        if self.is_worker_silent.load(Ordering::Relaxed) {
            self.outbox.sleep(YIELD_TO_OTHERS.min(self.options.wait_max())).await;
        }
        Ok(())
    }

    /// Reports the `finished` attempt, and may claim a message. After an error it pauses, and leaves the report in place if another try
    /// may succeed.
    async fn try_step(&self, finished: &mut Option<FinishedAttempt>, claims: bool) -> Option<Claimed> {
        let report = finished.take();
        let step = OutboxStep::new(report, claims.then(|| millis(self.options.claim_for)));
        let failed = match self.outbox.step(step.with_delays(self.options.retry_delays)).await {
            Ok(claimed) => return claimed,
            Err(failed) => failed,
        };
        crate::log::warn!(
            outbox = self.name,
            error = %failed.error,
            "cannot claim or finish a message of the outbox; trying again"
        );
        // The end of a halt may need the restart for which this host stops.
        let delays_stop = failed.is_halt() && !self.host.workers().is_open();
        // Without the report, the message is delivered again. After a final error, the next wait tells why.
        *finished = if failed.is_temporary && !delays_stop { report } else { None };
        self.outbox.sleep(PAUSE_AFTER_ERROR).await;
        None
    }

    /// Returns `None` if the message has just succeeded.
    fn begin(&self, Claimed { delivery, job, attempt }: Claimed) -> Option<Running> {
        // Counting here includes the attempts whose process has died.
        let mut attempts = self.lock_attempts();
        let failures = delivery.attempt.saturating_sub(1);
        // Without an origin, the id may stand for another message after a recovery.
        if failures > 0 && delivery.origin != 0 && attempts.successes.contains(&(delivery.id, delivery.origin)) {
            return None;
        }
        let (name, remedy) = match (&job, self.host.owner()) {
            (Some(job), _) => (job.name(), "raftctl jobs drop"),
            (None, Some(owner)) => (format!("{} ({} of {owner})", delivery.id, self.name), "OutboxStep::drop_message"),
            (None, None) => (format!("{}-{}", self.name, delivery.id), "raftctl jobs drop or OutboxStep::drop_message"),
        };
        let (answer, cancel) = abortable(attempt);
        attempts.claimed.push(((delivery.id, delivery.attempt), cancel));
        if delivery.origin == 0 && !std::mem::replace(&mut attempts.has_warned_of_short_id, true) {
            crate::log::warn!(id = %name,
                "another cluster may have a job with this id. New ids are unique once all members have run without an old build or a \
                 limit on the version of commands");
        }
        if failures > 1 && failures.is_power_of_two() {
            crate::log::warn!(id = %name, failures,
                "a job keeps failing. Repair its receiver, let the worker give up on it, or remove it with {remedy}");
        }
        Some(Running { delivery, name, job, answer })
    }

    /// Gives a message to the worker, and waits for its answer for as long as the claim lasts. Returns what to report.
    async fn deliver(&self, claimed: Claimed, overdue: &mpsc::Sender<Running>) -> Option<FinishedAttempt> {
        let Delivery { id, attempt, .. } = claimed.delivery;
        // The first report of that success may be lost.
        let Some(mut running) = self.begin(claimed) else {
            return Some(FinishedAttempt { id, attempt, retry_ms: None });
        };
        // An attempt with renewals can lose its claim without being overdue. A first attempt has no twin before that, so it costs no read.
        let claim = self.options.wait_max();
        let watch_after =
            if attempt > 1 { Some(WATCH_AFTER) } else { (self.options.renews_up_to > claim).then_some(claim) };
        tokio::select! {
            biased;
            finished = self.wait_for_answer(&mut running, watch_after) => {
                self.is_worker_silent.store(false, Ordering::Relaxed);
                return finished;
            }
            () = self.hold_claim((id, attempt)) => self.is_worker_silent.store(true, Ordering::Relaxed),
            () = self.host.workers().until_grace_is_over() => {
                crate::log::warn!(
                    id = %running.name,
                    attempt,
                    "this node stops before a job has ended, so another worker repeats it"
                );
                return Some(FinishedAttempt { id, attempt, retry_ms: Some(0) });
            }
        }
        crate::log::warn!(id = %running.name, attempt, limit = ?self.options.renews_up_to.max(claim),
            "the worker has not answered within its time limit, so this attempt counts as failed. If the work needs more time, \
             raise DeliveryOptions::renew_up_to. If it waits for a limit of its own, use host_concurrency instead");
        self.record_outcome(&running, Some("the worker has not answered within its time limit"));
        self.mark_overdue((id, attempt));
        let report = running.delivery.report(Err(Retry), self.options.retry_delays);
        // The receiver lives as long as the loops.
        let _ = overdue.send(running).await;
        Some(report)
    }

    /// Renews a claim as long as the options allow, and returns when it is over.
    async fn hold_claim(&self, (id, attempt): AttemptId) {
        let claim = self.options.wait_max();
        let longest = self.options.renews_up_to;
        if longest <= claim {
            return self.outbox.sleep(claim).await;
        }
        let renew = async {
            loop {
                self.outbox.sleep(claim / 3).await;
                while self.outbox.step(OutboxStep::renewal(id, attempt, millis(claim))).await.is_err() {
                    self.outbox.sleep(PAUSE_AFTER_ERROR).await;
                }
            }
        };
        let _: Either<_, ((), _)> = select(self.outbox.sleep(longest), pin!(renew)).await;
    }

    /// Returns the report of an attempt, or `None` if it was cancelled. `watch_after`: from when on the attempt may have a twin.
    async fn wait_for_answer(&self, running: &mut Running, watch_after: Option<Duration>) -> Option<FinishedAttempt> {
        let Delivery { id, attempt, origin, .. } = running.delivery;
        let answer = tokio::select! {
            biased;
            answer = contain_panic_in_future(&mut running.answer) => match answer {
                Ok(answer) => answer.ok().map(|answer| answer.unwrap_or_else(|| {
                    crate::log::error!(
                        id = %running.name,
                        attempt,
                        "the worker has panicked or stopped; this attempt has failed"
                    );
                    Err(running.delivery.retry.because("the worker has panicked or stopped"))
                })),
                Err(panic) => {
                    let panic = panic_message(&*panic);
                    crate::log::error!(
                        id = %running.name,
                        attempt,
                        panic,
                        "the worker has panicked; this attempt has failed"
                    );
                    Some(Err(running.delivery.retry.because(format_args!("the worker has panicked: {panic}"))))
                }
            },
            () = self.message_ends(id, watch_after) => {
                if let Some(job) = &running.job {
                    job.forget_result();
                }
                None
            }
        };
        self.begin_pause(running);
        if let Some(answer) = answer {
            let reason = if answer.is_err() { running.delivery.retry.take_reason() } else { None };
            self.record_outcome(running, reason.as_deref());
        }
        let Attempts { claimed, overdue, successes, .. } = &mut *self.lock_attempts();
        let has_succeeded = answer == Some(Ok(()));
        for list in [claimed, overdue] {
            let over = list.extract_if(.., |(other, _)| other.0 == id && (has_succeeded || other.1 == attempt));
            over.for_each(|(_, cancel)| cancel.abort());
        }
        if has_succeeded {
            successes.truncate(SUCCESSES_MAX - 1);
            successes.push_front((id, origin));
        }
        Some(running.delivery.report(answer?, self.options.retry_delays))
    }

    /// Waits until a message has left the outbox. It begins to look after `watch_after`, or never.
    async fn message_ends(&self, id: u64, watch_after: Option<Duration>) {
        let Some(watch_after) = watch_after else { return pending().await };
        self.outbox.sleep(watch_after).await;
        while self.outbox.wait(Some(id), &|status| status.has_ended).await.is_err() {
            self.outbox.sleep(5 * PAUSE_AFTER_ERROR).await;
        }
    }

    /// Beyond the limit, the attempt in the middle is cancelled. A worker that takes its messages in turn is working on the
    /// oldest ones. If those hang for good, the newest ones still get their time.
    fn mark_overdue(&self, attempt: AttemptId) {
        let Attempts { claimed, overdue, .. } = &mut *self.lock_attempts();
        overdue.extend(claimed.extract_if(.., |(other, _)| *other == attempt));
        if overdue.len() > OVERDUE_MAX * self.options.concurrency {
            let middle = overdue.len() / 2;
            overdue.remove(middle).1.abort();
        }
    }

    async fn report_late_answer(&self, mut running: Running) {
        let mut finished = self.wait_for_answer(&mut running, Some(WATCH_AFTER)).await;
        drop(running);
        while finished.is_some() {
            self.try_step(&mut finished, false).await;
        }
    }

    fn lock_attempts(&self) -> MutexGuard<'_, Attempts> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
