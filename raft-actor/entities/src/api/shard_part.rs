//! Reaches the jobs or the changes of one shard as if they were a replicated actor, and runs work beside the leaders of shards.

use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::{BoxFuture, select};
use futures_util::stream::FuturesUnordered;
use raft_actor::extension::DeliveryHost;
use raft_actor::internal::{HostedJob, Workers};
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::{RaftClient, StateMachine};

use super::job_results::{ClaimedJob, Results};
use crate::protocol::{EntityError, Part, ShardCommand, ShardQuery, ShardResponse, UNEXPECTED, decode, encode};
use crate::routing::Router;
use crate::routing::reader::{Pending, ShardReader};
use crate::shard::jobs::DueJob;

/// Runs a future for each shard, until one fails or this host stops.
pub(crate) fn for_each_shard(
    reader: ShardReader,
    run: impl Fn(Arc<Router>, u32) -> Pending<()> + Send + 'static,
) -> Pending<()> {
    Box::pin(async move {
        let router = Arc::clone(reader.router()?);
        let runs = async {
            let shards = router.directory.wait_for(|directory| directory.shard_count() > 0).await.shard_count();
            let run = run;
            FuturesUnordered::from_iter((0..shards).map(|shard| run(Arc::clone(&router), shard))).try_collect().await
        };
        let stops = async {
            router.stopped().await;
            Err(EntityError::HostStopped { maybe_applied: false })
        };
        select(pin!(runs), pin!(stops)).await.factor_first().0
    })
}

/// The client of one [`Part`] of a shard, which is the state machine `S`.
pub(crate) struct ShardPart<S> {
    reader: ShardReader,
    shard: u32,
    part: Part,
    name: &'static str,
    /// The results that wait, if the part has jobs.
    pub(crate) results: Arc<Results>,
    machine: PhantomData<fn() -> S>,
}

impl<S> ShardPart<S> {
    pub(crate) fn new(reader: ShardReader, shard: u32, part: Part, name: &'static str) -> Self {
        Self { reader, shard, part, name, results: Arc::default(), machine: PhantomData }
    }
}

impl<S> Clone for ShardPart<S> {
    fn clone(&self) -> Self {
        Self { reader: self.reader.clone(), results: Arc::clone(&self.results), ..*self }
    }
}

impl<S: StateMachine> RaftClient<S> for ShardPart<S> {
    type WriteError = EntityError;
    type ReadError = EntityError;

    /// Only workers write. A step that is doubled or left out only delays a job until its claim ends.
    fn apply_once(&self, command: S::Command) -> Pending<S::Response> {
        let Self { reader, shard, name, .. } = self.clone();
        Box::pin(async move {
            let router = reader.router()?;
            let step = encode(command);
            let response = router.write(shard, ShardCommand::StepJobs(name.into(), step), reader.timeout).await??;
            if let ShardResponse::Stepped(response) = response { decode(&response) } else { Err(UNEXPECTED) }
        })
    }

    fn read(&self, query: S::Query) -> Pending<S::Answer> {
        let observed = self.observe(encode(query), None);
        Box::pin(async { decode(observed.await?.answer()) })
    }

    fn observe(&self, query: Bytes, seen: Option<LastSeenAnswer>) -> Pending<ObservedAnswer> {
        let Self { reader, shard, part, name, .. } = self.clone();
        Box::pin(async move {
            loop {
                match (
                    part,
                    reader.observe_within(shard, ShardQuery::Part(part, name.into(), query.clone()), seen).await,
                ) {
                    // A host without jobs has just taken over.
                    (Part::Jobs, Err(EntityError::BadRequest {} | EntityError::UnknownToLeader {})) => {
                        reader.router()?.leading.wait_until(shard, true).await;
                        reader.clone().into_sleep(reader.router()?.election_timeout()).await
                    }
                    (_, outcome) => return outcome,
                }
            }
        })
    }

    fn delivery_host(&self) -> Arc<dyn DeliveryHost> {
        let router = Arc::clone(self.reader.router().expect("only hosts run jobs"));
        Arc::new(JobHost { router, shard: self.shard, name: self.name, results: Arc::clone(&self.results) })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.reader.clone().into_sleep(duration)
    }
}

/// A host claims the jobs of a shard only while it leads that.
struct JobHost {
    router: Arc<Router>,
    shard: u32,
    name: &'static str,
    results: Arc<Results>,
}

impl DeliveryHost for JobHost {
    fn workers(&self) -> &Workers {
        self.router.host.workers()
    }

    fn until_responsible(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.router.leading.wait_until(self.shard, true))
    }

    fn job_name(&self) -> Option<&str> {
        Some(self.name)
    }

    fn job_of(&self, message: &dyn std::any::Any) -> Option<Arc<dyn HostedJob>> {
        let job: &DueJob = message.downcast_ref()?;
        let id = job.id(self.shard);
        let name = format!("{id} ({} of {} {:?})", self.name, job.entity_type, format!("{:.200}", job.key));
        Some(Arc::new(ClaimedJob { id, name, results: Arc::clone(&self.results) }))
    }
}
