//! The options of a delivery.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::pause::Pause;
use crate::clock::{deadline_millis, millis};
use crate::collections::RetryDelays;

/// Minimum and maximum time to wait for a worker, whatever the claim is. Without a minimum, a claim of zero would let the
/// loops take all messages at once.
pub(super) const WAIT_LIMITS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(365 * 86_400));

/// How [`deliver_to`](crate::RaftClient::deliver_to) and [`deliver_with`](crate::RaftClient::deliver_with) pass messages to a worker.
///
/// Clones share the pause of [`RetryTime::all_after`](crate::collections::RetryTime::all_after), so create the options anew for each provider.
///
/// # Slow workers
/// - A worker's time limit for each message is `renew_up_to`, or the duration of the claim if that is longer, and at least 100 ms.
/// - An attempt that exceeds the time limit is *overdue*: it counts as failed, and the message is retried. The overdue attempt
///   keeps running, so the same message may be processed twice at the same time. It does not count for the concurrency, and a
///   planned stop does not wait for it.
/// - An overdue attempt that succeeds still removes the message from the outbox. Any success cancels the other attempts for that
///   message, also at other workers. That cannot take back a request that is already on its way to a provider.
/// - A worker can have 32 overdue attempts running for each message that it may handle at the same time.
///   - When a 33rd attempt becomes overdue, the library cancels the 17th oldest. It keeps the oldest attempts, because they are
///     first in the mailbox of a slow worker. It keeps the newest attempts, because they may still succeed if the oldest hang for
///     ever.
///   - Cancelling an attempt drops its future, which stops a worker that is an async function. A worker that is an actor is not
///     interrupted: it skips the message only if the message is still in its mailbox.
/// - A worker that did not finish its last message in time may be unhealthy. When it is idle, it waits 500 ms before it takes a new
///   message, so that healthy workers can take the message first.
#[derive(Debug, Clone)]
#[must_use]
pub struct DeliveryOptions {
    pub(super) concurrency: usize,
    pub(super) keyed_concurrency: usize,
    pub(super) total: Option<Arc<AssertUnwindSafe<Semaphore>>>,
    pub(super) pause: Arc<Pause>,
    pub(super) claim_for: Duration,
    pub(super) renews_up_to: Duration,
    pub(super) retry_delays: RetryDelays,
}

impl Default for DeliveryOptions {
    fn default() -> Self {
        Self {
            concurrency: 1,
            keyed_concurrency: 64,
            total: None,
            pause: Arc::default(),
            renews_up_to: Duration::from_secs(600),
            claim_for: Duration::from_secs(10),
            retry_delays: RetryDelays::default(),
        }
    }
}

impl DeliveryOptions {
    /// Sets how many messages the worker may have at a time, from 1 to 1 024. Attempts that have outlasted their
    /// [time limit](Self::renew_up_to) do not count. Default: 1.
    pub fn concurrency(self, messages: usize) -> Self {
        Self { concurrency: messages.clamp(1, 1024), ..self }
    }

    /// Sets how many messages with [ordering keys](crate::collections::Outbox::push_keyed) the worker may have in addition to its
    /// [`concurrency`](Self::concurrency), up to 65 536. So this many keys can hang before another one waits. Default: 64.
    ///
    /// A message without a key holds a place of the `concurrency`. While all of those are held, the worker takes no message at all.
    pub fn keyed_concurrency(self, messages: usize) -> Self {
        Self { keyed_concurrency: messages.min(65_536), ..self }
    }

    /// Sets how many attempts run at a time in all shards of this host together, and in all other deliveries with clones of these options.
    /// A message is claimed only when it may begin, so waiting uses up no claim. The limits of each delivery hold too, and overdue
    /// attempts do not count. Neither does a job whose result waits for its shard. Default: no limit.
    ///
    /// Use this limit instead of a semaphore in your worker, in which a message would wait while its claim runs out.
    pub fn host_concurrency(self, attempts: usize) -> Self {
        let total = Semaphore::new(attempts.clamp(1, Semaphore::MAX_PERMITS));
        Self { total: Some(Arc::new(AssertUnwindSafe(total))), ..self }
    }

    /// Renews the [claim](Self::claim_for) of a running attempt three times within its duration, until the attempt has taken this long. So
    /// a long job runs once, and that of a dead worker still runs again soon. Default: 10 minutes.
    ///
    /// After that, the attempt counts as failed, the worker gets the next message, and any worker gets this one after its delay. A later
    /// success still finishes the message. Choose more than the slowest attempt takes. An attempt that hangs keeps its place in the
    /// [concurrency](Self::concurrency) for this long, so give your requests timeouts.
    ///
    /// Each renewal writes a log entry. With `Duration::ZERO` there are none, and the claim is the time limit.
    pub fn renew_up_to(self, longest: Duration) -> Self {
        Self { renews_up_to: longest.min(WAIT_LIMITS.1), ..self }
    }

    /// Sets for how much log time a message belongs to one worker without a [renewal](Self::renew_up_to). If the worker has died or is
    /// cut off, the attempt then counts as failed, and any worker gets the message after its delay. Default: 10 s.
    pub fn claim_for(self, claim_for: Duration) -> Self {
        Self { claim_for, ..self }
    }

    /// Sets the delay after the first attempt has failed, and the limit up to which it doubles with each further one.
    /// Each delay is longer by up to a half, at random (jitter). Default: 100 ms and 60 s.
    pub fn retry_delays(self, first: Duration, max: Duration) -> Self {
        Self { retry_delays: RetryDelays { first_ms: deadline_millis(first), max_ms: millis(max) }, ..self }
    }

    pub(super) fn wait_max(&self) -> Duration {
        self.claim_for.clamp(WAIT_LIMITS.0, WAIT_LIMITS.1)
    }
}
