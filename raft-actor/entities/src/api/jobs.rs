//! The types of jobs, and their workers.

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either, select};
use raft_actor::RaftClient;
use raft_actor::client::DeliveryOptions;
use raft_actor::collections::{Delivery, Retry, RetryTime};
use raft_actor::internal::remote;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::client::Entities;
use super::job_results::lock;
use super::shard_part::{ShardPart, for_each_shard};
use crate::protocol::batch::join;
use crate::protocol::{EntityError, EntityId, JobId, Part, Refusal, ShardCommand, check_size};
use crate::routing::Router;
use crate::routing::reader::ShardReader;
use crate::shard::jobs::{DueJob, JobOutbox};
use crate::shard::types::EntityTypes;

/// How long a result waits for its next attempt to reach the entity, and to how many times as long that grows.
const RESULT_PAUSE: Duration = Duration::from_millis(200);
const RESULT_PAUSES_MAX: u32 = 8;

/// A message that handlers can [start](crate::EntityContext::start) as a job. Its `Result` is what the worker returns. Only
/// [`#[sharded]`](crate::sharded) and [`entities!`](crate::entities) implement this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a job",
    note = "list it with `#[job]` in your `#[sharded]` struct"
)]
pub trait JobMessage:
    Message<Result: Serialize + DeserializeOwned + Send> + Serialize + DeserializeOwned + Send + 'static
{
    /// All entity types of the application.
    type Types: EntityTypes;
    /// The name under which such jobs are stored.
    const NAME: &'static str;

    /// Returns `None` if the entity takes no results of such jobs.
    #[doc(hidden)]
    fn encode_result(entity_type: &str, key: &str, done: Done<Self>) -> Option<Result<Bytes, Refusal>>;
}

/// A job on its way to a [worker](Entities::work).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Job<M> {
    /// It is the same in every attempt.
    pub id: JobId,
    /// The number of this attempt, from 1.
    pub attempt: u32,
    /// The key of the entity that has started the job.
    pub key: String,
    /// What its handler has passed to `start`.
    pub message: M,
    /// Says why this attempt fails, as in `Err(job.retry.because(error))`, and names the delay before the next one. With [`all_after`](RetryTime::all_after), the
    /// worker's other jobs on this host wait too.
    pub retry: RetryTime,
}

/// The command with which an entity gets the result of its job `M`.
#[derive(Serialize, Deserialize)]
#[serde(bound(serialize = "M::Result: Serialize", deserialize = "M::Result: DeserializeOwned"))]
#[non_exhaustive]
pub struct Done<M: Message> {
    /// What `start` has returned.
    pub id: JobId,
    /// What the worker has returned.
    pub result: M::Result,
}

impl<M: Message> Done<M> {
    /// Returns the command, for a unit test of its handler.
    pub fn new(id: JobId, result: M::Result) -> Self {
        Self { id, result }
    }
}

impl<M: Message> Message for Done<M> {
    type Result = ();
}

impl<M: Message<Result: fmt::Debug>> fmt::Debug for Done<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Done").field("id", &self.id).field("result", &self.result).finish()
    }
}

/// Runs an attempt. Resolves to the message with its result, if the entity takes one.
type Worker = dyn Fn(JobId, u32, RetryTime, DueJob) -> BoxFuture<'static, Result<Option<Result<Bytes, Refusal>>, Retry>>
    + Send
    + Sync;

impl<T: EntityTypes> Entities<T> {
    /// Runs the jobs `M` of the shards that this host leads, while the future runs. Run it on every host, for example as a task of its `Server`.
    ///
    /// An attempt fails if `work` returns [`Retry`], panics, or outlasts its [time limit](DeliveryOptions::renew_up_to), and the job then runs again after a delay. To give up,
    /// return a result that says so. By default, each shard runs one such job at a time, and
    /// [`host_concurrency`](DeliveryOptions::host_concurrency) limits all together.
    ///
    /// Before you give up because of [`Job::attempt`], ask your provider about the job's id, because a crash can lose the result of an
    /// attempt that has succeeded. A result cancels all other attempts of its job. A planned stop, a leadership transfer or the move of a
    /// shard lets running attempts finish. The jobs of a deleted entity still run, and their results are dropped.
    ///
    /// # Errors
    /// When this host has stopped, and at once in a remote client.
    pub fn work<M, F>(
        &self,
        options: DeliveryOptions,
        work: impl Fn(Job<M>) -> F + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<(), EntityError>>
    where
        M: JobMessage<Types = T>,
        F: Future<Output = Result<M::Result, Retry>> + Send + 'static,
    {
        let worker: Arc<Worker> = Arc::new(move |id, attempt, retry, DueJob { entity_type, key, message, .. }| {
            let message = remote::decode_answer(&message).map_err(|_| report_unreadable(M::NAME, id));
            let running = message.map(|message| work(Job { id, attempt, key: key.to_string(), message, retry }));
            Box::pin(async move { Ok(M::encode_result(&entity_type, &key, Done::new(id, running?.await?))) })
        });
        run_workers(self.reader(), M::NAME, options, worker)
    }
}

fn report_unreadable(job: &str, id: JobId) -> Retry {
    crate::log::error!(
        job,
        %id,
        "this build cannot decode a job, which stays until one can; new fields need #[serde(default)]"
    );
    Retry
}

fn run_workers(
    reader: ShardReader,
    name: &'static str,
    options: DeliveryOptions,
    worker: Arc<Worker>,
) -> BoxFuture<'static, Result<(), EntityError>> {
    for_each_shard(reader.clone(), move |router, shard| {
        let outbox = ShardPart::<JobOutbox>::new(reader.clone(), shard, Part::Jobs, name);
        let worker = Arc::clone(&worker);
        let timeout = reader.timeout;
        let options = options.clone();
        let results = Arc::clone(&outbox.results);
        async move {
            router.leading.wait_until(shard, true).await;
            outbox
                .deliver_to(options, move |Delivery::<DueJob> { attempt, message: job, retry, .. }| {
                    let router = Arc::clone(&router);
                    let id = job.id(shard);
                    let entity = EntityId::of(&job.entity_type, &job.key);
                    let results = Arc::clone(&results);
                    let known = lock(&results).batches.get(&id).cloned();
                    // A switch may have come between the claim and its answer, and the job may then be one of the next build.
                    let known = known.ok_or_else(|| match router.leading.is_standby(shard) {
                        true => Box::pin(std::future::ready(Err(Retry))),
                        false => worker(id, attempt, retry, job),
                    });
                    async move {
                        let retry = |error| report_unstored(name, id, &error);
                        let batch = match known {
                            Ok(batch) => batch,
                            Err(running) => match select(pin!(results.wait_for(id)), running).await {
                                Either::Left((batch, _)) => batch,
                                Either::Right((result, _)) => {
                                    let batch = batch_of(result?).map_err(retry)?;
                                    let batch = lock(&results).keep(id, batch);
                                    results.has_new.notify_waiters();
                                    batch
                                }
                            },
                        };
                        let outcome = write_result(&router, (id, entity), batch, timeout).await;
                        lock(&results).forget(id);
                        outcome.map_err(retry)
                    }
                })
                .await
        }
        .boxed()
    })
}

/// Returns a batch with the message for the job's entity, if that takes one.
fn batch_of(result: Option<Result<Bytes, Refusal>>) -> Result<Bytes, EntityError> {
    let batch = join(result.transpose()?.iter());
    check_size(batch.len())?;
    Ok(batch)
}

fn report_unstored(job: &str, id: JobId, error: &EntityError) -> Retry {
    crate::log::error!(job, %id, %error, "the result of a job cannot be stored, so the job will run again");
    Retry
}

/// Ends a job. This outlasts failovers and full queues, so that the job need not run again.
async fn write_result(
    router: &Router,
    (id @ JobId(shard, number, _), entity): (JobId, EntityId),
    batch: Bytes,
    timeout: Duration,
) -> Result<(), EntityError> {
    let mut failures = 0_u32;
    loop {
        let error = match router.write(shard, ShardCommand::FinishJob(entity, number, batch.clone()), timeout).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(refusal)) => refusal.into(),
            Err(error) => error,
        };
        // The next build cannot read this result, so one of its workers has to run the job.
        if !error.is_temporary() || matches!(error, EntityError::UnknownToLeader {}) {
            return Err(error);
        }
        failures = failures.saturating_add(1);
        if failures >= RESULT_PAUSES_MAX && failures.is_power_of_two() {
            crate::log::warn!(%id, %error, failures, "the result of a job waits for its shard");
        }
        router.sleep(RESULT_PAUSE * failures.min(RESULT_PAUSES_MAX)).await;
    }
}

/// Finds out whether an entity type takes the results of a job. A method without a reference comes first, if its bound holds.
#[doc(hidden)]
pub mod result_probe {
    use std::marker::PhantomData;

    use raft_actor::messages::{HandlesCommand, Update};

    use super::{Bytes, Done, JobMessage, Refusal};
    use crate::shard::types::{Entity, encode_message};

    #[derive(Debug)]
    pub struct Probe<E, M>(pub PhantomData<(E, M)>);

    #[derive(Debug)]
    pub struct Ignores;

    pub trait WithHandler<E, M> {
        fn receiver(&self) -> Probe<E, M> {
            Probe(PhantomData)
        }
    }

    pub trait WithoutHandler {
        fn receiver(&self) -> Ignores {
            Ignores
        }
    }

    impl<E: Update<Done<M>>, M: JobMessage> WithHandler<E, M> for Probe<E, M> {}
    impl<E, M> WithoutHandler for &Probe<E, M> {}

    impl<E: Entity, M: JobMessage> Probe<E, M> {
        /// A handler that is not listed under `commands` fails to compile here.
        pub fn encode(self, key: &str, done: Done<M>) -> Option<Result<Bytes, Refusal>>
        where
            E: HandlesCommand<Done<M>>,
        {
            Some(encode_message::<E>(key, E::wrap_command(done)).map_err(|error| {
                crate::log::error!(job = M::NAME, %error, "the result of a job cannot be encoded");
                Refusal::Malformed
            }))
        }
    }

    impl Ignores {
        pub fn encode<M: JobMessage>(self, _: &str, _: Done<M>) -> Option<Result<Bytes, Refusal>> {
            None
        }
    }
}
