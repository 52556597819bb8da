//! Calls the [orders](super::orders) with idempotency keys, runs their jobs, scans them, and copies their changes.
//!
//! The events of a shard are its whole history. The checks compare that with what callers, workers and a consumer have seen.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::TryStreamExt;
use futures_util::future::{join3, join4, ready, select};
use raft_actor_entities::prelude::*;
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller};
use raft_actor_entities::{Job, JobId, JobMessage, MirrorPosition, ShardRef};
use raft_simulator::{RareSituationCounts, Violation};
use tokio::sync::Notify;

use super::clients::PATIENCE;
use super::history::require;
use super::orders::{Act, Build, DoNothing, Event, JobName, LastCall, ShardIndex, Written};

/// The last two orders are never deleted.
const ORDERS: [&str; 6] = ["o1", "o2", "o3", "o4", "lasting1", "lasting2"];
/// The number of writes beside an idle follower.
const OTHER_WRITES: u32 = 12;
const CLAIM: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);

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

impl ShardCopy {
    fn add(&mut self, order: String, event: &Event) {
        match *event {
            Event::Acted { deletes: true, .. } => _ = self.last_calls.remove(&order),
            Event::Acted { id, .. } => _ = self.last_calls.insert(order.clone(), id),
            Event::Finished(..) => {}
        }
        self.events.push((order, event.clone()));
    }
}

/// All that is outside of the cluster. It stays when the cluster is restored.
#[derive(Default)]
pub(super) struct World {
    calls: Vec<Call>,
    /// The name of each job that has run, and its place in the order of first attempts.
    jobs: BTreeMap<JobId, (JobName, usize)>,
    /// The jobs of another cluster with the same provider.
    foreign_jobs: BTreeSet<JobId>,
    copies: BTreeMap<u32, ShardCopy>,
    mirrors: BTreeMap<u32, ShardCopy>,
    /// What the mirror of the new build has stored.
    late_mirrors: BTreeMap<u32, (MirrorPosition, BTreeMap<String, usize>)>,
    /// Whether the cluster has only planned stops and moves.
    is_planned: bool,
    violation: Option<Violation>,
    pub(super) seen_rarely: RareSituationCounts,
}

#[derive(Clone, Default)]
pub(super) struct Customers(Arc<Mutex<World>>);

fn random_order<B: Build>(caller: &SimCaller<B>) -> &'static str {
    ORDERS[caller.between(0..=ORDERS.len() as u64 - 1) as usize]
}

fn is_lasting(order: &str) -> bool {
    order.starts_with("lasting")
}

/// Leaves out the orders without a call, which earlier revisions keep.
async fn last_calls<B: Build>(shard: &ShardRef<B>) -> Result<BTreeMap<String, usize>, EntityError> {
    let orders: Vec<_> = shard.scan::<B::Order>().page_size(1).ask(LastCall).try_collect().await?;
    Ok(orders.into_iter().filter_map(|(order, last)| Some((order, last?))).collect())
}

/// Checks that writes do not run the query of another entity's follower. A renewal or a new leader does, now and then.
async fn check_idle_follower<B: Build>(caller: &SimCaller<B>) -> CheckResult {
    let entities = caller.with_timeout(PATIENCE);
    let answers = AtomicU32::new(0);
    let follows = entities
        .entity::<B::Order>("idle")
        .ask_until(ShardIndex, |_| answers.fetch_add(1, Ordering::Relaxed) > OTHER_WRITES);
    let writes = async {
        for _ in 0..OTHER_WRITES {
            caller.sleep(2 * PAUSE).await;
            drop(entities.entity::<B::Order>("lasting1").call(DoNothing).await);
        }
    };
    select(pin!(follows), pin!(writes)).await;
    let answers = answers.load(Ordering::Relaxed);
    Ok(require(answers < OTHER_WRITES, "a_call_wakes_no_other_follower", format_args!("it gets {answers} answers"))?)
}

impl Customers {
    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the customers of a cluster without failures, whose provider has already got the jobs of this one.
    pub(super) fn of_planned_successor(&self) -> Self {
        let foreign_jobs = self.world().jobs.keys().copied().collect();
        Self(Arc::new(Mutex::new(World { is_planned: true, foreign_jobs, ..World::default() })))
    }

    fn new_call<B: Build>(&self, caller: &SimCaller<B>, has_key: bool) -> usize {
        let calls = &mut self.world().calls;
        let order = random_order(caller);
        let deletes = !is_lasting(order) && caller.between(0..=2) == 0;
        let act = Act { id: calls.len(), jobs: caller.between(0..=2) as usize, deletes };
        calls.push(Call { order: order.to_owned(), act, has_key, result: None, may_be_applied: false });
        act.id
    }

    async fn send<B: Build>(&self, caller: &SimCaller<B>, id: usize, timeout: Duration) -> CheckResult {
        let (order, act, key) = {
            let call = &mut self.world().calls[id];
            call.may_be_applied = true;
            (
                caller.with_timeout(timeout).entity::<B::Order>(&call.order),
                call.act,
                call.has_key.then(|| id.to_string()),
            )
        };
        let result = match order.clone().once(key.clone()).call(Written::<B, _>::new(act)).await {
            Ok(result) => result,
            Err(error) => {
                self.world().calls[id].may_be_applied = key.is_some() || error.maybe_applied();
                self.world().seen_rarely.entity_key_refused +=
                    u64::from(matches!(error, EntityError::TooManyKeys { .. }));
                self.world().seen_rarely.entity_job_refused +=
                    u64::from(matches!(error, EntityError::TooManyJobs { .. }));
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
            let other = order.once(key).call(Written::<B, _>::new(Act { jobs: 9, ..act })).await;
            require(
                other.is_err(),
                "key_belongs_to_one_message",
                format_args!("the key of call {id} takes another message"),
            )?;
        }
        Ok(())
    }

    /// Scans slowly, so that deletions move the orders meanwhile.
    async fn scan<B: Build>(&self, caller: &SimCaller<B>) -> CheckResult {
        let exists = |call: &&Call| is_lasting(&call.order) && call.result.is_some();
        let mut missed = BTreeSet::from_iter(self.world().calls.iter().filter(exists).map(|call| call.order.clone()));
        let mut orders = caller.scan::<B::Order>().page_size(1).keys();
        while let Ok(next) = orders.try_next().await {
            let Some(order) = next else {
                return Ok(require(missed.is_empty(), "scan_misses_no_entity", format_args!("it lacks {missed:?}"))?);
            };
            missed.remove(&order);
            caller.sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Runs the jobs of a kind. Some attempts fail, and some never end. In a planned cluster, each succeeds after some `ticks`.
    fn work<B: Build, M: JobMessage<Types = B, Result = JobName>>(
        &self,
        caller: &SimCaller<B>,
        name_of: fn(&M) -> JobName,
        ticks: Arc<Notify>,
    ) -> impl Future {
        let customers = self.clone();
        let options = DeliveryOptions::default()
            .concurrency(2)
            .claim_for(CLAIM)
            .renew_up_to(Duration::ZERO)
            .retry_delays(PAUSE, CLAIM);
        let is_planned = self.world().is_planned;
        let options =
            if is_planned { options.claim_for(6 * CLAIM).renew_up_to(PATIENCE).host_concurrency(3) } else { options };
        caller.work(options, move |job: Job<M>| {
            let name = name_of(&job.message);
            let mut world = customers.world();
            let place = world.jobs.len();
            let (first, first_place) = *world.jobs.entry(job.id).or_insert((name, place));
            let unique = require(
                first == name,
                "job_ids_never_repeat",
                format_args!("{first:?} and {name:?} are both {}", job.id),
            );
            let own = require(
                !world.foreign_jobs.contains(&job.id),
                "job_ids_never_repeat",
                format_args!("two clusters have {}", job.id),
            );
            let once = require(
                !is_planned || first_place == place,
                "planned_stop_repeats_no_job",
                format_args!("{} runs again", job.id),
            );
            world.violation = world.violation.take().or(unique.and(own).and(once).err());
            let ticks = Arc::clone(&ticks);
            world.seen_rarely.entity_job_repeated += u64::from(job.attempt > 1);
            async move {
                if is_planned {
                    // The long jobs outlast a claim, but not the grace period.
                    for _ in 0..if place % 32 == 9 { 35 } else { place % 4 } {
                        ticks.notified().await;
                    }
                    return Ok(name);
                }
                match (name.0 + name.1 + 3 * job.attempt as usize) % 11 {
                    0 | 1 => Err(Retry),
                    2 => std::future::pending().await,
                    _ => Ok(name),
                }
            }
        })
    }

    /// Keeps the copy of a shard. A write counts only if the stored position is still the one that it builds on.
    async fn consume<B: Build>(self, shard: ShardRef<B>) -> Result<(), Box<dyn Error + Send + Sync>> {
        let mut position = self.world().copies.entry(shard.number()).or_default().position;
        let mut changes = shard.changes::<B::Event>(position);
        loop {
            let (next, events, scanned) = match changes.try_next().await {
                Ok(batch) => batch.map(|batch| (batch.position, batch.events, None)).ok_or("the stream has ended")?,
                Err(FollowError::Read(error)) => return Err(error.into()),
                Err(FollowError::Compacted(_)) => {
                    let next = shard.position().await?;
                    changes = shard.changes(next);
                    (next, Vec::new(), Some(last_calls(&shard).await?))
                }
            };
            let world = &mut *self.world();
            let copy = world
                .copies
                .get_mut(&shard.number())
                .filter(|copy| copy.position == position)
                .ok_or("another task is further")?;
            copy.position = next;
            position = next;
            if let Some(scanned) = scanned {
                copy.last_calls = scanned;
                world.seen_rarely.entity_consumer_rebuilt += 1;
            }
            events.into_iter().for_each(|(order, event)| copy.add(order, &event));
        }
    }

    /// Lets the library keep a second copy.
    fn mirror<B: Build>(&self, caller: &SimCaller<B>) -> impl Future {
        let reader = self.clone();
        let writer = self.clone();
        let position = move |shard| ready(Ok(reader.world().mirrors.entry(shard).or_default().position.get()));
        caller.mirror(B::to_event, position, move |update| {
            let mut world = writer.world();
            let copy = world.mirrors.entry(update.shard).or_default();
            if copy.position.get() != update.old_position {
                return ready(Err("another task is further".into()));
            }
            copy.position = LogIndex::new(update.new_position);
            copy.last_calls.retain(|_, _| !update.replaces_all);
            update.events.into_iter().for_each(|(order, event)| copy.add(order, &event));
            ready(Ok(()))
        })
    }

    /// Keeps a third copy in parts, from the events that only the new build publishes.
    async fn late_mirror<B: Build>(&self, caller: &SimCaller<B>) {
        if B::VERSION == 0 {
            return;
        }
        let reader = self.clone();
        let writer = self.clone();
        let position = move |shard| ready(Ok(reader.world().late_mirrors.entry(shard).or_default().0));
        let mirror = caller.mirror_in_parts(2, B::to_latest, position, move |update| {
            let mut world = writer.world();
            let (position, rows) = world.late_mirrors.entry(update.shard).or_default();
            if *position != MirrorPosition::new(update.old_history, update.old_position) {
                return ready(Err("another task is further".into()));
            }
            *position = MirrorPosition::new(update.new_history, update.new_position);
            rows.retain(|_, _| !update.replaces_all);
            for (order, latest) in update.events {
                rows.remove(&order);
                rows.extend(latest.0.map(|call| (order, call)));
            }
            ready(Ok(()))
        });
        drop(mirror.await);
    }

    /// Checks the events of all shards against the calls and the jobs.
    fn audit(&self, events: &[(String, Event)], backup: Option<Duration>) -> Result<(), Violation> {
        let mut world = self.world();
        let mut applied = BTreeSet::new();
        world.violation.take().map_or(Ok(()), Err)?;
        let mut awaited = BTreeMap::<_, VecDeque<_>>::new();
        let mut last_run = BTreeMap::new();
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

impl<B: Build> EntityWorkload<B> for Customers {
    async fn request(&self, caller: &SimCaller<B>) -> CheckResult {
        match caller.between(0..=11) {
            0 => return self.scan(caller).await,
            1 => drop(caller.entity::<B::Order>(random_order(caller)).call(DoNothing).await),
            _ => {}
        }
        let earlier = caller.between(0..=2 * self.world().calls.len() as u64) as usize;
        let is_repeat = self.world().calls.get(earlier).is_some_and(|call| call.has_key);
        let id = if is_repeat { earlier } else { self.new_call(caller, caller.between(0..=1) == 0) };
        self.send(caller, id, Duration::from_millis(caller.between(50..=2_500))).await
    }

    async fn background(&self, caller: &SimCaller<B>) -> CheckResult {
        let ticks = Arc::new(Notify::new());
        let clock = async {
            while self.world().is_planned {
                caller.sleep(PAUSE).await;
                ticks.notify_waiters();
            }
        };
        let even = self.work(caller, |work: &B::Even| work.0, Arc::clone(&ticks));
        let workers = join3(clock, even, self.work(caller, |work: &B::Odd| work.0, Arc::clone(&ticks)));
        let customers = self.clone();
        drop(
            join4(
                workers,
                self.mirror(caller),
                self.late_mirror(caller),
                caller.at_leaders(move |shard| customers.clone().consume(shard)),
            )
            .await,
        );
        Ok(())
    }

    /// A restored cluster has to know the keys of its backup, and to give new ids.
    async fn settle(&self, caller: &SimCaller<B>) -> CheckResult {
        let Some(began) = caller.restored_from() else { return Ok(()) };
        let is_known = |call: &Call| call.has_key && call.result.is_some_and(|(_, at)| at < began);
        let known = self.world().calls.iter().rposition(is_known);
        for id in known.into_iter().chain([(); 3].map(|()| self.new_call(caller, true))) {
            self.send(caller, id, PATIENCE).await?;
        }
        Ok(())
    }

    async fn check(&self, caller: &SimCaller<B>) -> CheckResult {
        let entities = caller.with_timeout(PATIENCE);
        let deadline = caller.now() + PATIENCE;
        let mut events = Vec::new();
        // After a restore, the mirrors wait until their operator has deleted their positions.
        if caller.restored_from().is_some() {
            let mut world = self.world();
            world.mirrors.values_mut().for_each(|mirror| mirror.position = LogIndex::ZERO);
            world.late_mirrors.values_mut().for_each(|(position, _)| *position = MirrorPosition::default());
        }
        for shard in entities.shards().await? {
            while caller.admin().with_timeout(PATIENCE).activity(shard.number()).await?.jobs > 0 {
                require(caller.now() < deadline, "job_runs", format_args!("shard {} keeps a job", shard.number()))?;
                caller.sleep(PAUSE).await;
            }
            let end = shard.position().await?;
            let mut position = LogIndex::ZERO;
            let mut own = Vec::new();
            // A new stream answers at once, also without events.
            while position < end {
                let batch = shard.changes::<B::Event>(position).try_next().await?.ok_or("the stream has ended")?;
                position = batch.position;
                own.extend(batch.events.into_iter().map(|(order, event)| (order, event.clone())));
            }
            let orders = last_calls(&shard).await?;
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
            // An idle mirror has to notice that its database was emptied.
            if shard.number() == 1 && caller.restored_from().is_some() {
                self.world().mirrors.remove(&1);
            }
            while self.world().mirrors.get(&shard.number()).is_none_or(|mirror| mirror.last_calls != orders)
                || self.world().late_mirrors.get(&shard.number()).is_none_or(|(_, rows)| *rows != orders)
            {
                require(
                    caller.now() < deadline,
                    "mirror_misses_nothing",
                    format_args!("that of shard {} differs", shard.number()),
                )?;
                caller.sleep(PAUSE).await;
            }
            events.extend(own);
        }
        self.audit(&events, caller.restored_from())?;
        check_idle_follower(caller).await
    }
}
