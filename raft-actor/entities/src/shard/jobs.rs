//! The jobs that entities have started, until their results are applied.
//!
//! **A job exists if and only if its handler's change does.** The handler only collects its jobs, like its messages.
//!
//! **The jobs of an entity run in order.** Only its oldest job is in an outbox, where workers can claim it.
//!
//! **A result is applied once.** One entry runs its handler and removes the job, so a second result finds no job. A deletion marks the
//! entity's jobs, whose results are then dropped. So none reaches a later life of that key.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use imbl::OrdMap;
use raft_actor::collections::{AskOutbox, Delivery, Outbox, OutboxStatus, OutboxStep};
use raft_actor::internal::remote;
use raft_actor::messages::{Answer, Update};
use raft_actor::state_machine::ChangedTopics;
use raft_actor::{ApplyContext, QueryContext, StateMachine, replicated_actor};
use serde::{Deserialize, Serialize};

use super::old_rules::OldRule;
use super::queues::Cause;
use crate::protocol::batch::fill_page;
use crate::protocol::{EntityId, FailingJob, JobId, JobReport, Key, Obstacle, Part, Refusal, encode, is_default};

/// Number of jobs of one kind from which a shard refuses calls that start another. It is the capacity of an outbox.
const JOBS_MAX: u64 = 65_536;
/// Maximum number of failing jobs of one kind in a report.
const REPORTED_MAX: usize = 10;

/// A job that a worker can claim.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct DueJob {
    pub(crate) entity_type: Key,
    pub(crate) key: Key,
    pub(crate) number: u64,
    /// It is empty until the job is claimed.
    pub(crate) message: Bytes,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) origin: u64,
}

impl DueJob {
    pub(crate) fn id(&self, shard: u32) -> JobId {
        JobId(shard, self.number, self.origin)
    }
}

/// The due jobs of one kind. To its workers it is a replicated actor, so they claim and repeat as those of any outbox do.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct JobOutbox {
    due: Outbox<DueJob>,
    /// The message of each job of this kind, due or not, by its number. They are apart, so that a backup can have them in pages.
    messages: OrdMap<u64, Bytes>,
}

impl Update<OutboxStep<DueJob>> for JobOutbox {
    fn update(&mut self, step: OutboxStep<DueJob>, ctx: &mut ApplyContext<'_>) -> Option<Delivery<DueJob>> {
        let mut claimed = self.due.step(step, ctx)?;
        claimed.message.message = self.messages.get(&claimed.message.number)?.clone();
        Some(claimed)
    }
}

impl Answer<AskOutbox<DueJob>> for JobOutbox {
    fn answer(&self, query: AskOutbox<DueJob>, _: &QueryContext) -> OutboxStatus {
        self.due.answer(query)
    }
}

replicated_actor!(JobOutbox { commands { step: OutboxStep<DueJob> } queries { status: AskOutbox<DueJob> } });

#[derive(Clone, Serialize, Deserialize)]
struct Kind {
    name: Key,
    outbox: JobOutbox,
    /// The size of the messages, as this member has encoded them.
    #[serde(skip)]
    bytes: u64,
    /// How many times they have reached their limit in bytes, as the leader has written into the log.
    #[serde(default, skip_serializing_if = "is_default")]
    fill: u64,
}

#[derive(Clone, Serialize, Deserialize)]
enum JobState {
    Waiting(DueJob),
    /// With its id in the outbox.
    Due(u64),
}

#[derive(Clone, Serialize, Deserialize)]
struct PendingJob {
    kind: usize,
    state: JobState,
    /// Whether the entity that has started it was deleted.
    is_orphan: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    origin: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Jobs {
    /// In the order of their first use.
    kinds: Vec<Kind>,
    /// By entity and number.
    pending: OrdMap<(EntityId, u64), PendingJob>,
    pub(super) last_number: u64,
}

fn jobs_of(entity: EntityId) -> RangeInclusive<(EntityId, u64)> {
    (entity, 0)..=(entity, u64::MAX)
}

impl Kind {
    /// Messages and results may start more, so that the work goes on that was accepted.
    fn is_full(&self, cause: Cause) -> bool {
        self.outbox.messages.len() as u64 >= JOBS_MAX * cause.allowance() || self.fill >= cause.allowance()
    }
}

impl Jobs {
    pub(super) fn is_unused(&self) -> bool {
        self.kinds.is_empty()
    }

    pub(super) fn has_full(&self, cause: Cause) -> bool {
        self.kinds.iter().any(|kind| kind.is_full(cause))
    }

    pub(super) fn is_full(&self, kind: u32, cause: Cause) -> bool {
        self.kinds.get(kind as usize).is_some_and(|kind| kind.is_full(cause))
    }

    /// Returns a full kind among these. A result that only replaces its own job always passes, because nothing else could make room.
    /// Such results can fill another kind without end. So while any kind is at its ceiling, only results start jobs.
    pub(super) fn obstacle<'a>(
        &self,
        mut started: impl ExactSizeIterator<Item = &'a str>,
        cause: Cause,
        revision: u32,
    ) -> Option<Obstacle> {
        if cause == Cause::Result && started.len() == 1 {
            return None;
        }
        let has_ceiling = !OldRule::UnmeasuredJobs.holds_at(revision) && cause != Cause::Result;
        let stops_all = |kind: &Kind| has_ceiling && kind.is_full(Cause::Result);
        let full = started.find_map(|name| {
            self.kinds.iter().position(|kind| (kind.name == name && kind.is_full(cause)) || stops_all(kind))
        });
        Some(Obstacle::Jobs(full? as u32))
    }

    pub(super) fn outbox(&self, name: &str) -> Option<&JobOutbox> {
        Some(&self.kinds.iter().find(|kind| kind.name == name)?.outbox)
    }

    fn find_or_add(&mut self, name: &str) -> usize {
        self.kinds.iter().position(|kind| kind.name == name).unwrap_or_else(|| {
            let outbox = JobOutbox { due: Outbox::with_capacity(u64::MAX), messages: OrdMap::new() };
            self.kinds.push(Kind { name: name.into(), outbox, bytes: 0, fill: 0 });
            self.kinds.len() - 1
        })
    }

    pub(super) fn set_paused(&mut self, name: &str, is_paused: bool, ctx: &ApplyContext<'_>) {
        let kind = self.find_or_add(name);
        self.kinds[kind].outbox.due.step(OutboxStep::set_paused(is_paused), ctx);
    }

    /// Keeps the pauses of the jobs that a restore has replaced.
    pub(super) fn keep_pauses(&mut self, before: &Self, ctx: &ApplyContext<'_>) {
        for kind in before.kinds.iter().filter(|kind| kind.outbox.due.status().is_paused) {
            self.set_paused(&kind.name, true, ctx);
        }
    }

    /// Returns whether a build before [`raft_actor::revision::JOB_CONTROL`] would misread these jobs.
    pub(super) fn has_origins_or_pauses(&self) -> bool {
        self.pending.values().any(|job| job.origin != 0)
            || self.kinds.iter().any(|kind| {
                kind.outbox.due.status().is_paused || kind.outbox.due.oldest().is_some_and(|(_, at)| !at.is_zero())
            })
    }

    /// Returns since when a job has been due, in the time of the entities.
    pub(super) fn oldest_due_at(&self) -> Option<Duration> {
        self.kinds.iter().filter_map(|kind| Some(kind.outbox.due.oldest()?.1)).min()
    }

    pub(super) fn start(&mut self, name: &str, mut job: DueJob, ctx: &ApplyContext<'_>, changed: &mut ChangedTopics) {
        let kind = self.find_or_add(name);
        let entity = EntityId::of(&job.entity_type, &job.key);
        self.kinds[kind].bytes += job.message.len() as u64;
        self.kinds[kind].outbox.messages.insert(job.number, std::mem::take(&mut job.message));
        self.last_number = job.number;
        self.pending.insert(
            (entity, job.number),
            PendingJob { kind, origin: job.origin, state: JobState::Waiting(job), is_orphan: false },
        );
        self.release_oldest(entity, ctx, changed);
    }

    fn release_oldest(&mut self, entity: EntityId, ctx: &ApplyContext<'_>, changed: &mut ChangedTopics) {
        if let Some((&id, oldest @ PendingJob { state: JobState::Waiting(job), .. })) =
            self.pending.range(jobs_of(entity)).next()
        {
            let kind = &mut self.kinds[oldest.kind];
            let state =
                JobState::Due(kind.outbox.due.push(job.clone(), ctx).expect("the outbox has no limit of its own"));
            changed.add(Part::Jobs.topic(&kind.name));
            self.pending.insert(id, PendingJob { state, ..*oldest });
        }
    }

    /// Applies the encoded command of a worker to an outbox, and returns the encoded response.
    pub(super) fn step(&mut self, name: &str, command: &[u8], ctx: &mut ApplyContext<'_>) -> Result<Bytes, Refusal> {
        let command = remote::decode_answer(command).map_err(|_| Refusal::Malformed)?;
        let kind = self.kinds.iter_mut().find(|kind| kind.name == name).ok_or(Refusal::Malformed)?;
        Ok(encode(kind.outbox.apply(ctx, command)))
    }

    /// Returns whether a job is due, and its entity was not deleted.
    pub(super) fn takes_result(&self, id: (EntityId, u64)) -> bool {
        matches!(self.pending.get(&id), Some(PendingJob { state: JobState::Due(_), is_orphan: false, .. }))
    }

    /// Ends a job if it is due.
    pub(super) fn finish(&mut self, id: (EntityId, u64), ctx: &ApplyContext<'_>, changed: &mut ChangedTopics) {
        let Some(&PendingJob { kind, state: JobState::Due(in_outbox), .. }) = self.pending.get(&id) else { return };
        let kind = &mut self.kinds[kind];
        kind.bytes -= kind.outbox.messages.remove(&id.1).map_or(0, |message| message.len() as u64);
        kind.outbox.due.step(OutboxStep::drop_message(in_outbox), ctx);
        changed.add(Part::Jobs.topic(&kind.name));
        self.pending.remove(&id);
        self.release_oldest(id.0, ctx, changed);
    }

    pub(super) fn orphan(&mut self, entity: EntityId) {
        let alive = self.pending.range(jobs_of(entity)).rev().take_while(|(_, job)| !job.is_orphan);
        for id in Vec::from_iter(alive.map(|(id, _)| *id)) {
            self.pending[&id].is_orphan = true;
        }
    }

    /// Returns when the next claim or delay ends, in the time of the entities.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.kinds.iter().filter_map(|kind| kind.outbox.due.next_deadline()).min()
    }

    pub(super) fn release_due(&mut self, ctx: &ApplyContext<'_>, changed: &mut ChangedTopics) {
        for kind in
            self.kinds.iter_mut().filter(|kind| kind.outbox.due.next_deadline().is_some_and(|at| at <= ctx.time()))
        {
            kind.outbox.due.release_due(ctx);
            changed.add(Part::Jobs.topic(&kind.name));
        }
    }

    pub(super) fn without_messages(&self) -> Self {
        let mut head = self.clone();
        head.kinds.iter_mut().for_each(|kind| (kind.outbox.messages, kind.bytes, kind.fill) = Default::default());
        head
    }

    /// Returns the messages from this kind and number on, as many as fill a page of a backup.
    pub(super) fn page_from(&self, (first_kind, first): (usize, u64)) -> Vec<(usize, u64, Bytes)> {
        let rest = self.kinds.iter().enumerate().skip(first_kind).flat_map(|(at, kind)| {
            let messages = kind.outbox.messages.range(if at == first_kind { first } else { 0 }..);
            messages.map(move |(number, message)| (at, *number, message.clone()))
        });
        fill_page(rest, |(.., message)| message.len() + 16)
    }

    pub(super) fn import(&mut self, page: Vec<(usize, u64, Bytes)>) -> Result<(), Refusal> {
        for (kind, number, message) in page {
            let kind = self.kinds.get_mut(kind).ok_or(Refusal::Malformed)?;
            kind.bytes += message.len() as u64;
            kind.outbox.messages.insert(number, message);
        }
        Ok(())
    }

    /// Counts the bytes, which no snapshot has.
    pub(super) fn measure(&mut self) {
        for kind in &mut self.kinds {
            kind.bytes = kind.outbox.messages.values().map(|message| message.len() as u64).sum();
        }
    }

    /// Returns the fills that this member would correct as the leader.
    pub(super) fn better_fills(&self, revision: u32, bytes_max: u64) -> impl Iterator<Item = (usize, u64)> {
        let fills = self.kinds.iter().map(move |kind| kind.bytes / bytes_max).enumerate();
        fills.filter(move |(at, fill)| !OldRule::UnmeasuredJobs.holds_at(revision) && self.kinds[*at].fill != *fill)
    }

    pub(super) fn set_fills(&mut self, fills: &[(usize, u64)]) {
        for &(at, fill) in fills {
            self.kinds.get_mut(at).into_iter().for_each(|kind| kind.fill = fill);
        }
    }

    pub(super) fn owner_of_due(&self, number: u64, origin: Option<u64>) -> Option<EntityId> {
        let ((entity, _), job) = self.pending.iter().find(|((_, other), _)| *other == number)?;
        (matches!(job.state, JobState::Due(_)) && origin.is_none_or(|origin| origin == job.origin)).then_some(*entity)
    }

    pub(super) fn report(&self, shard: u32, time: Duration) -> Vec<JobReport> {
        let describe = |Delivery::<&DueJob> { attempt, message: job, .. }| FailingJob {
            reason: None,
            id: job.id(shard).to_string(),
            entity_type: job.entity_type.to_string(),
            key: format!("{:.200}", job.key),
            attempts: attempt,
        };
        let oldest = |outbox: &JobOutbox| {
            outbox.due.oldest().map(|(job, _)| job.id(shard)).or_else(|| {
                let (number, _) = outbox.messages.get_min()?;
                Some(JobId(shard, *number, self.pending.iter().find(|((_, other), _)| other == number)?.1.origin))
            })
        };
        let reports = self.kinds.iter().map(|Kind { name, outbox, bytes, .. }| JobReport {
            job: name.to_string(),
            count: outbox.messages.len() as u64,
            bytes: *bytes,
            oldest: oldest(outbox).map(|id| id.to_string()).unwrap_or_default(),
            age_seconds: outbox.due.oldest().map_or(0, |(_, due_at)| time.saturating_sub(due_at).as_secs()),
            is_paused: outbox.due.status().is_paused,
            ready: outbox.due.status().ready,
            failing: outbox.due.status().failing,
            oldest_failing: outbox.due.failing().take(REPORTED_MAX).map(describe).collect(),
        });
        reports.filter(|report| report.count > 0 || report.is_paused).collect()
    }

    /// Returns the number of all jobs, and of those of which an attempt has failed.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.pending.len() as u64, self.kinds.iter().map(|kind| kind.outbox.due.status().failing).sum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{JOB_BYTES_MAX, Upkeep, decode};

    #[test]
    fn released_entry_with_a_fill_holds_across_a_snapshot() {
        let entry = b"\x87\xa5after\x01\xa7initial\xc0\xa6gauges\x90\xa6timers\xc4\x00\xaaunwritable\x90\xaaredelivery\xc0\xa9job_fills\x91\x92\x00\x01";
        let mut jobs = Jobs::default();
        let ctx = ApplyContext::for_test(1, Duration::ZERO);
        let job = DueJob { entity_type: "a".into(), key: "b".into(), number: 1, message: "text".into(), origin: 0 };
        jobs.start("mail", job, &ctx, &mut ChangedTopics::default());
        jobs.set_fills(&decode::<Upkeep>(entry).expect("it is released").job_fills);
        let saved = encode(jobs);
        assert!(saved.windows(6).any(|field| field == b"\xa4fill\x01"));
        let mut loaded: Jobs = decode(&saved).expect("it was written");
        loaded.measure();
        assert!(loaded.has_full(Cause::Call) && !loaded.has_full(Cause::Message));
        assert_eq!((loaded.kinds[0].bytes, loaded.better_fills(4, JOB_BYTES_MAX).collect()), (4, vec![(0, 0)]));
    }
}
