//! Orders that start jobs, publish all that happens to them, and get calls with idempotency keys.
//!
//! The events of a shard are its whole history. The checks compare that with what callers, workers and a consumer have seen.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::Message;
use futures_util::TryStreamExt;
use futures_util::future::join;
use raft_actor_entities::prelude::*;
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller};
use raft_actor_entities::{Done, Job, JobId, JobMessage, ShardRef};
use raft_simulator::{RareSituationCounts, Violation};
use serde::{Deserialize, Serialize};

use super::clients::PATIENCE;
use super::history::require;

const ORDERS: u64 = 5;
const CLAIM: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Order {
    /// The id of the last call.
    last: usize,
}

/// Starts jobs, and may delete the order. Returns its index.
#[derive(Debug, Clone, Copy, Message, Serialize, Deserialize)]
#[rtype(result = "LogIndex")]
struct Act {
    id: usize,
    jobs: usize,
    deletes: bool,
}

/// The id of a call, and the number of one of its jobs.
type JobName = (usize, usize);

/// The jobs of an order are of two kinds in turn. Each returns its name.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "JobName")]
struct Work<const KIND: usize>(JobName);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Event {
    Acted { id: usize, jobs: Vec<JobId>, deletes: bool },
    Finished(JobId, JobName),
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct LastCall;

impl Update<Act> for Order {
    fn update(&mut self, Act { id, jobs, deletes }: Act, ctx: &mut ApplyContext<'_>) -> LogIndex {
        let start =
            |at| if (id + at) % 2 == 0 { ctx.start(Work::<0>((id, at))) } else { ctx.start(Work::<1>((id, at))) };
        let jobs = (0..jobs).map(start).collect();
        ctx.publish(Event::Acted { id, jobs, deletes });
        self.last = id;
        if deletes {
            ctx.delete();
        }
        ctx.index()
    }
}

impl<const KIND: usize> Update<Done<Work<KIND>>> for Order {
    fn update(&mut self, done: Done<Work<KIND>>, ctx: &mut ApplyContext<'_>) {
        ctx.publish(Event::Finished(done.id, done.result));
    }
}

impl Answer<LastCall> for Order {
    fn answer(&self, _: LastCall, _: &QueryContext) -> usize {
        self.last
    }
}

replicated_actor!(Order {
    commands { act: Act, even: Done<Work<0>>, odd: Done<Work<1>> }
    queries { last: LastCall }
    methods { fn version(&self) -> u32 { 1 } }
});
entities!(pub(super) Orders { order: Order } jobs { even: Work<0>, odd: Work<1> } changes { event: Event });

struct Call {
    order: String,
    act: Act,
    has_key: bool,
    /// The first result, and when it came.
    result: Option<(LogIndex, Duration)>,
    may_be_applied: bool,
}

/// What a consumer has stored of a shard.
#[derive(Default)]
struct ShardCopy {
    position: LogIndex,
    last_calls: BTreeMap<String, usize>,
    events: Vec<(String, Event)>,
}

/// All that is outside of the cluster. It stays when the cluster is restored.
#[derive(Default)]
pub(super) struct World {
    calls: Vec<Call>,
    /// The name of each job that has run, and its place in the order of first attempts.
    jobs: BTreeMap<JobId, (JobName, usize)>,
    copies: BTreeMap<u32, ShardCopy>,
    violation: Option<Violation>,
    pub(super) seen_rarely: RareSituationCounts,
}

#[derive(Clone, Default)]
pub(super) struct Customers(Arc<Mutex<World>>);

impl Customers {
    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn new_call(&self, caller: &SimCaller<Orders>, has_key: bool) -> usize {
        let calls = &mut self.world().calls;
        let act = Act { id: calls.len(), jobs: caller.between(0..=2) as usize, deletes: caller.between(0..=3) == 0 };
        calls.push(Call {
            order: format!("o{}", caller.between(1..=ORDERS)),
            act,
            has_key,
            result: None,
            may_be_applied: false,
        });
        act.id
    }

    async fn send(&self, caller: &SimCaller<Orders>, id: usize, timeout: Duration) -> CheckResult {
        let (order, act, key) = {
            let call = &mut self.world().calls[id];
            call.may_be_applied = true;
            (caller.with_timeout(timeout).entity::<Order>(&call.order), call.act, call.has_key.then(|| id.to_string()))
        };
        let result = match order.clone().once(key.clone()).call(act).await {
            Ok(result) => result,
            Err(error) => {
                self.world().calls[id].may_be_applied = key.is_some() || error.maybe_applied();
                let is_explained = error.is_temporary() || matches!(error, EntityError::HostStopped { .. });
                return Ok(require(is_explained, "a_fault_explains_each_error", format_args!("{error}"))?);
            }
        };
        let earlier = self.world().calls[id].result;
        self.world().calls[id].result.get_or_insert((result, caller.now()));
        self.world().seen_rarely.entity_key_repeated += u64::from(earlier.is_some());
        let is_first = earlier.is_none_or(|(first, _)| first == result);
        require(
            is_first,
            "repeat_gets_the_first_result",
            format_args!("call {id} gets {earlier:?}, and then {result}"),
        )?;
        if key.is_some() && caller.between(0..=3) == 0 {
            let other = order.once(key).call(Act { jobs: 9, ..act }).await;
            require(
                other.is_err(),
                "key_belongs_to_one_message",
                format_args!("the key of call {id} takes another message"),
            )?;
        }
        Ok(())
    }

    /// Runs the jobs of a kind. Some attempts fail, and some never end.
    fn work<M: JobMessage<Types = Orders, Result = JobName>>(
        &self,
        caller: &SimCaller<Orders>,
        name_of: fn(&M) -> JobName,
    ) -> impl Future {
        let (customers, options) =
            (self.clone(), DeliveryOptions::default().concurrency(2).claim_for(CLAIM).retry_delays(PAUSE, CLAIM));
        caller.work(options, move |job: Job<M>| {
            let (name, mut world) = (name_of(&job.message), customers.world());
            let place = world.jobs.len();
            let (first, _) = *world.jobs.entry(job.id).or_insert((name, place));
            let unique = require(
                first == name,
                "job_ids_never_repeat",
                format_args!("{first:?} and {name:?} are both {}", job.id),
            );
            world.violation = world.violation.take().or(unique.err());
            world.seen_rarely.entity_job_repeated += u64::from(job.attempt > 1);
            async move {
                match (name.0 + name.1 + 3 * job.attempt as usize) % 11 {
                    0 | 1 => Err(Retry),
                    2 => std::future::pending().await,
                    _ => Ok(name),
                }
            }
        })
    }

    /// Keeps the copy of a shard. A write counts only if the stored position is still the one that it builds on.
    async fn consume(self, shard: ShardRef<Orders>) -> Result<(), Box<dyn Error + Send + Sync>> {
        let mut position = self.world().copies.entry(shard.number()).or_default().position;
        let mut changes = shard.changes::<Event>(position);
        loop {
            let (next, events, scanned) = match changes.try_next().await {
                Ok(batch) => batch.map(|batch| (batch.position, batch.events, None)).ok_or("the stream has ended")?,
                Err(FollowError::Read(error)) => return Err(error.into()),
                Err(FollowError::Compacted(_)) => {
                    let next = shard.position().await?;
                    changes = shard.changes(next);
                    (next, Vec::new(), Some(shard.scan::<Order>().page_size(1).ask(LastCall).try_collect().await?))
                }
            };
            let world = &mut *self.world();
            let copy = world
                .copies
                .get_mut(&shard.number())
                .filter(|copy| copy.position == position)
                .ok_or("another task is further")?;
            (copy.position, position) = (next, next);
            if let Some(scanned) = scanned {
                copy.last_calls = scanned;
                world.seen_rarely.entity_consumer_rebuilt += 1;
            }
            for (order, event) in events {
                match event {
                    Event::Acted { deletes: true, .. } => _ = copy.last_calls.remove(&order),
                    Event::Acted { id, .. } => _ = copy.last_calls.insert(order.clone(), id),
                    Event::Finished(..) => {}
                }
                copy.events.push((order, event));
            }
        }
    }

    /// Checks the events of all shards against the calls and the jobs.
    fn audit(&self, events: &[(String, Event)], backup: Option<Duration>) -> Result<(), Violation> {
        let (mut world, mut applied) = (self.world(), BTreeSet::new());
        world.violation.take().map_or(Ok(()), Err)?;
        let (mut awaited, mut last_run) = (BTreeMap::<_, VecDeque<_>>::new(), BTreeMap::new());
        for (order, event) in events {
            match event {
                Event::Acted { id, jobs, deletes } => {
                    require(applied.insert(*id), "applied_once", format_args!("call {id} is applied twice"))?;
                    for (at, job) in jobs.iter().enumerate() {
                        let run = world.jobs.get(job).filter(|(name, _)| *name == (*id, at)).map(|(_, place)| *place);
                        require(run.is_some(), "job_runs", format_args!("job {at} of call {id} has not run as {job}"))?;
                        require(
                            last_run.insert(order, run).flatten() < run,
                            "jobs_run_in_order",
                            format_args!("job {job} has overtaken another"),
                        )?;
                        awaited.entry(order).or_default().push_back((*job, (*id, at)));
                    }
                    awaited.retain(|other, _| !deletes || *other != order);
                }
                Event::Finished(job, name) => {
                    let next = awaited.entry(order).or_default().pop_front();
                    require(
                        next == Some((*job, *name)),
                        "result_arrives_once",
                        format_args!("{order} awaits {next:?}, and gets {event:?}"),
                    )?;
                }
            }
        }
        require(
            awaited.values().all(VecDeque::is_empty),
            "result_arrives_once",
            format_args!("results are missing: {awaited:?}"),
        )?;
        for call in &world.calls {
            let is_due = call.result.is_some_and(|(_, at)| backup.is_none_or(|began| at < began));
            require(
                !is_due || applied.contains(&call.act.id),
                "changes_miss_nothing",
                format_args!("{:?} has no event", call.act),
            )?;
            require(
                call.may_be_applied || !applied.contains(&call.act.id),
                "failed_is_not_applied",
                format_args!("{:?}", call.act),
            )?;
        }
        let stray = world.jobs.values().find(|((id, _), _)| backup.is_none() && !applied.contains(id));
        require(stray.is_none(), "job_needs_its_change", format_args!("{stray:?} has run without its call"))
    }
}

impl EntityWorkload<Orders> for Customers {
    async fn request(&self, caller: &SimCaller<Orders>) -> CheckResult {
        let earlier = caller.between(0..=2 * self.world().calls.len() as u64) as usize;
        let is_repeat = self.world().calls.get(earlier).is_some_and(|call| call.has_key);
        let id = if is_repeat { earlier } else { self.new_call(caller, caller.between(0..=1) == 0) };
        self.send(caller, id, Duration::from_millis(caller.between(50..=2_500))).await
    }

    async fn background(&self, caller: &SimCaller<Orders>) -> CheckResult {
        let workers = join(self.work(caller, |work: &Work<0>| work.0), self.work(caller, |work: &Work<1>| work.0));
        let customers = self.clone();
        drop(join(workers, caller.at_leaders(move |shard| customers.clone().consume(shard))).await);
        Ok(())
    }

    /// A restored cluster has to know the keys of its backup, and to give new ids.
    async fn settle(&self, caller: &SimCaller<Orders>) -> CheckResult {
        let Some(began) = caller.restored_from() else { return Ok(()) };
        let is_known = |call: &Call| call.has_key && call.result.is_some_and(|(_, at)| at < began);
        let known = self.world().calls.iter().rposition(is_known);
        for id in known.into_iter().chain([(); 3].map(|()| self.new_call(caller, true))) {
            self.send(caller, id, PATIENCE).await?;
        }
        Ok(())
    }

    async fn check(&self, caller: &SimCaller<Orders>) -> CheckResult {
        let (entities, deadline, mut events) = (caller.with_timeout(PATIENCE), caller.now() + PATIENCE, Vec::new());
        for shard in entities.shards().await? {
            while caller.admin().with_timeout(PATIENCE).activity(shard.number()).await?.jobs > 0 {
                require(caller.now() < deadline, "job_runs", format_args!("shard {} keeps a job", shard.number()))?;
                caller.sleep(PAUSE).await;
            }
            let (end, mut position, mut own) = (shard.position().await?, LogIndex::ZERO, Vec::new());
            // A new stream answers at once, also without events.
            while position < end {
                let batch = shard.changes::<Event>(position).try_next().await?.ok_or("the stream has ended")?;
                position = batch.position;
                own.extend(batch.events);
            }
            let orders: BTreeMap<_, _> = shard.scan::<Order>().ask(LastCall).try_collect().await?;
            let is_copied = |copy: &ShardCopy| {
                copy.last_calls == orders && (caller.restored_from().is_some() || copy.events == own)
            };
            while !self.world().copies.get(&shard.number()).is_some_and(is_copied) {
                require(
                    caller.now() < deadline,
                    "consumer_gets_each_event_once",
                    format_args!("the copy of shard {} differs", shard.number()),
                )?;
                caller.sleep(PAUSE).await;
            }
            events.extend(own);
        }
        Ok(self.audit(&events, caller.restored_from())?)
    }
}
