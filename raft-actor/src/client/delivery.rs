//! Passes the messages of an outbox to a worker.
//!
//! Nothing here has to survive: a claim that is not reported ends at its deadline, and the message is ready again. A
//! message is only claimed when the worker can begin with it, so a slow worker leaves the backlog in the outbox.

use std::time::Duration;

use actix::Recipient;
use futures_util::future::try_join_all;
use tokio::sync::Mutex;

use super::{RaftClient, RequestError};
use crate::clock::millis;
use crate::collections::{AskOutbox, Delivery, FinishedAttempt, OutboxStep, Retry};
use crate::messages::{HandlesCommand, HandlesQuery};
use crate::state_machine::StateMachine;

/// How long to wait after a request has failed.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(200);

/// How [`RaftClient::deliver_with`] passes messages to a worker.
#[derive(Debug, Clone)]
#[must_use]
pub struct DeliveryOptions {
    concurrency: usize,
    claim_for: Duration,
    retry_delays: (Duration, Duration),
}

impl Default for DeliveryOptions {
    fn default() -> Self {
        Self {
            concurrency: 1,
            claim_for: Duration::from_secs(10),
            retry_delays: (Duration::from_millis(100), Duration::from_secs(60)),
        }
    }
}

impl DeliveryOptions {
    /// Sets how many messages the worker may have at a time, from 1 to 1 024. Default: 1.
    pub fn concurrency(self, messages: usize) -> Self {
        Self { concurrency: messages.clamp(1, 1024), ..self }
    }

    /// Sets for how much log time a message belongs to one worker. After that, the worker counts as crashed, and another
    /// one may get the message. Default: 10 s.
    pub fn claim_for(self, claim_for: Duration) -> Self {
        Self { claim_for, ..self }
    }

    /// Sets the delay after the first attempt has failed, and the limit up to which it doubles with each further one.
    /// Default: 100 ms and 60 s.
    pub fn retry_delays(self, first: Duration, max: Duration) -> Self {
        Self { retry_delays: (first, max), ..self }
    }

    fn delay_after(&self, attempt: u32) -> Duration {
        let (first, max) = self.retry_delays;
        first.saturating_mul(2_u32.saturating_pow(attempt.saturating_sub(1))).min(max)
    }
}

pub(super) async fn run<S, C, M>(
    client: C,
    worker: Recipient<Delivery<M>>,
    options: DeliveryOptions,
) -> Result<(), C::ReadError>
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    C: RaftClient<S>,
    M: Send + 'static,
{
    let (idle_turn, mut loops) = (Mutex::new(()), Vec::new());
    for _ in 0..options.concurrency {
        loops.push(run_delivery_loop(&client, worker.clone(), &options, &idle_turn));
    }
    try_join_all(loops).await?;
    tracing::warn!(outbox = std::any::type_name::<M>(), "the worker has stopped, so this delivery ends");
    Ok(())
}

/// Of the loops without a message, only the one with the `idle_turn` waits and claims. Otherwise each would write a
/// command for every new message.
async fn run_delivery_loop<S, C, M>(
    client: &C,
    worker: Recipient<Delivery<M>>,
    options: &DeliveryOptions,
    idle_turn: &Mutex<()>,
) -> Result<(), C::ReadError>
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    C: RaftClient<S>,
    M: Send + 'static,
{
    let mut finished = None;
    while finished.is_some() || worker.connected() {
        let mut turn = None;
        if finished.is_none() {
            turn = Some(idle_turn.lock().await);
            if let Err(error) = client.ask_until(AskOutbox::<M>::default(), |status| status.ready > 0).await {
                pause_unless_final(client, error).await?;
                continue;
            }
        }
        let claim_ms = worker.connected().then(|| millis(options.claim_for));
        let claimed = match client.call(OutboxStep::<M>::new(finished, claim_ms)).await {
            Ok(claimed) => claimed,
            Err(error) => {
                tracing::warn!(%error, "cannot claim or finish a message of the outbox; trying again");
                // Without the report, the message is delivered again. After a final error, the next wait tells why.
                finished = finished.filter(|_| error.is_temporary());
                client.sleep(PAUSE_AFTER_ERROR).await;
                continue;
            }
        };
        drop(turn);
        finished = None;
        if let Some(delivery) = claimed {
            let (id, attempt) = (delivery.id, delivery.attempt);
            let retry_ms = match worker.send(delivery).await {
                Ok(Ok(())) => None,
                Ok(Err(Retry)) | Err(_) => Some(millis(options.delay_after(attempt))),
            };
            finished = Some(FinishedAttempt { id, attempt, retry_ms });
        }
    }
    Ok(())
}

async fn pause_unless_final<S: StateMachine, C: RaftClient<S>>(
    client: &C,
    error: C::ReadError,
) -> Result<(), C::ReadError> {
    if !error.is_temporary() {
        return Err(error);
    }
    tracing::debug!(%error, "cannot wait for messages of the outbox; trying again");
    client.sleep(PAUSE_AFTER_ERROR).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_doubles_up_to_its_limit() {
        let delays = [1, 2, 3, 11, u32::MAX].map(|attempt| millis(DeliveryOptions::default().delay_after(attempt)));
        assert_eq!(delays, [100, 200, 400, 60_000, 60_000]);
    }
}
