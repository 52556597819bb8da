//! What a host and its deliveries know of each other, so that a planned stop abandons no attempt.
//!
//! A delivery counts as *busy* from before its claim until after its report. It cannot become busy once the stop has begun. So when none is
//! busy, this host has no claim.

use std::any::Any;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::{Message, Recipient};
use futures_core::future::BoxFuture;
use futures_util::future::{join, select};
use tokio::sync::{Notify, oneshot};

use super::failures::RecentFailures;
use crate::clock::Clock;
use crate::envelope::JobFailure;

/// How long a stop waits for the reports of the attempts that it has cancelled.
const RELEASE_TIME_MAX: Duration = Duration::from_secs(1);

/// Connects the deliveries of a client to its host. Applications do not need it.
pub trait DeliveryHost: Send + Sync {
    /// Returns the workers for which the host's stop waits.
    fn workers(&self) -> &Workers;

    /// Waits until this host should claim messages. It reports its attempts in any case.
    fn until_responsible(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns whether this host was removed from its cluster, which soon takes none of its reports.
    fn was_removed(&self) -> bool {
        false
    }

    /// Returns the name of the jobs, if the outbox holds jobs of entities.
    fn job_name(&self) -> Option<&str> {
        None
    }

    /// Returns how the log names the entity whose state has the outbox, if there is one. `raftctl jobs` does not reach such an outbox.
    fn owner(&self) -> Option<&str> {
        None
    }

    /// Returns the root's field whose actor has the outbox, if that actor is [nested](crate::nested).
    fn actor_field(&self) -> Option<&str> {
        None
    }

    /// Returns the job of an entity that a message stands for.
    fn job_of(&self, message: &dyn Any) -> Option<Arc<dyn HostedJob>> {
        let _ = message;
        None
    }
}

/// A message whose attempts first work, and then store a result. Applications do not need it.
pub trait HostedJob: Send + Sync {
    /// Returns how the log names the job.
    fn name(&self) -> String;

    /// Waits until the work is done. Storing its result does not count for the limit of the host.
    fn until_result(&self) -> BoxFuture<'_, ()>;

    /// Forgets the result, because the job has ended while an attempt was running.
    fn forget_result(&self);
}

/// The workers of one group on its host, or those of the host's [extension](crate::internal::HostExtension::workers).
#[derive(Debug, Default)]
pub struct Workers {
    grace: Duration,
    state: Mutex<State>,
    has_changed: Notify,
    pub(super) failures: RecentFailures,
}

#[derive(Debug, Default)]
struct State {
    busy: usize,
    is_closed: bool,
    /// Whether a stop has had to wait for any workers of the host.
    is_stopping: bool,
    is_grace_over: bool,
    gateway: Option<Recipient<FinishCalls>>,
}

/// Tells a gateway to drop this sender when the calls before this message have ended.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct FinishCalls(pub(crate) oneshot::Sender<()>);

/// Counts a delivery as busy until it is dropped.
pub(super) struct Busy<'a>(&'a Workers);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.lock().busy -= 1;
        if !self.0.is_open() {
            self.0.has_changed.notify_waiters();
        }
    }
}

impl DeliveryHost for Workers {
    fn workers(&self) -> &Workers {
        self
    }
}

impl Workers {
    pub(crate) fn new(grace: Duration, is_paused: bool) -> Self {
        Self { grace, state: Mutex::new(State { is_closed: is_paused, ..State::default() }), ..Self::default() }
    }

    /// Returns the host's [`stop_grace`](crate::HostBuilder::stop_grace).
    pub fn grace(&self) -> Duration {
        self.grace
    }

    /// Returns why the jobs with these ids have last failed here, as far as that is known.
    pub fn failures_of(&self, ids: &[String]) -> Vec<JobFailure> {
        self.failures.of(ids)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_open(&self) -> bool {
        !self.lock().is_closed
    }

    pub(super) fn begin(&self) -> Option<Busy<'_>> {
        Some(self.lock()).filter(|state| !state.is_closed)?.busy += 1;
        Some(Busy(self))
    }

    /// Lets a stop also wait for the calls that were sent to this gateway before it.
    pub(crate) fn add_gateway(&self, gateway: Recipient<FinishCalls>) {
        self.lock().gateway = Some(gateway);
    }

    pub(crate) fn mark_stopping(&self) {
        self.lock().is_stopping = true;
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.lock().is_stopping
    }

    /// Ends all claiming. Returns whether a delivery is still busy, or a gateway may be.
    pub(crate) fn close(&self) -> bool {
        let mut state = self.lock();
        state.is_closed = true;
        state.busy > 0 || state.gateway.is_some()
    }

    /// Waits for the attempts of closed workers, and cancels those that take too long.
    pub(crate) async fn finish(&self, clock: &Clock) {
        let give_up = async {
            clock.sleep(self.grace).await;
            self.lock().is_grace_over = true;
            self.has_changed.notify_waiters();
            clock.sleep(RELEASE_TIME_MAX).await;
            crate::log::warn!(
                "no leader has taken the reports of this node's workers, so their jobs run again when their claims end"
            );
        };
        let (signal, calls_ended) = oneshot::channel();
        self.lock().gateway.iter().zip([signal]).for_each(|(gateway, signal)| gateway.do_send(FinishCalls(signal)));
        join(
            select(pin!(self.until(|state| state.busy == 0)), pin!(give_up)),
            select(calls_ended, pin!(clock.sleep(self.grace))),
        )
        .await;
    }

    pub(super) async fn until_grace_is_over(&self) {
        self.until(|state| state.is_grace_over).await;
    }

    async fn until(&self, holds: fn(&State) -> bool) {
        loop {
            let changed = self.has_changed.notified();
            if holds(&self.lock()) {
                return;
            }
            changed.await;
        }
    }
}
