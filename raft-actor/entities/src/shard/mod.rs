//! The state machine of a shard: its entities, their timers, and the messages from and to other shards.
//!
//! [`typed`] and [`table`] are the shell that is compiled for each application. All rules are in plain code.
//!
//! A shard applies its log by the *old rules* of version 0.1.2 until its group uses [`raft_actor::revision::STABLE_SIZES`].
//! Those decide by the bytes that the running build encodes. They stay, so that such logs replay as their callers saw them,
//! and so that a rolling upgrade works.

pub(crate) mod batch;
mod blank;
pub(crate) mod changes;
pub(crate) mod cut;
mod failing;
mod inbox;
pub(crate) mod job_report;
pub(crate) mod jobs;
pub(crate) mod json;
pub(crate) mod keyed_calls;
pub(crate) mod keys;
mod lives;
pub(crate) mod mirrors;
pub(crate) mod protocol;
mod purge;
pub(crate) mod queries;
pub(crate) mod queues;
mod released_keys;
pub(crate) mod report;
pub(crate) mod restore;
pub(crate) mod salvage;
mod schedule;
mod senders;
pub(crate) mod set_aside;
mod snapshot;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod timeline;
mod timers;
pub(crate) mod turn;
pub(crate) mod typed;
mod upkeep;

use std::any::TypeId;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use imbl::OrdSet;
use raft_actor::state_machine::{Backlog, ChangedTopics, KeyLimits};
use raft_actor::{ApplyContext, QueryContext, revision};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::routing::encode;
use crate::types::{EntityId, Key};
use batch::{Assembly, nth_message, take_message};
use changes::ChangeFeed;
use cut::{CutCopy, Exporter};
use failing::FailingWork;
use inbox::Inbox;
use jobs::{FIRST_KIND, Jobs};
use keyed_calls::KeyedCalls;
use lives::Lives;
use mirrors::MirrorMarks;
use protocol::{Layout, Part, Refusal, ShardCommand, ShardResponse, Stage, is_default};
use queues::{Cause, Limit, Queues};
use schedule::{Schedule, Slot};
use senders::Senders;
use set_aside::SetAside;
use table::Tables;
use timeline::{Progress, Timeline};
use turn::{Messages, Turn};
use upkeep::InitialEntities;

/// Under the old rules, each outbox counted its ids for itself, and may be ahead of the index. The shard's count begins this far ahead.
const OLD_JOBS_AHEAD_MAX: u64 = 1 << 28;

/// What a member tells the tasks beside it.
#[derive(Default)]
pub(crate) struct Signals {
    /// There are new messages.
    pub(crate) has_sent: Notify,
    /// The shard [waits for a decision](Stage::is_undecided) of a restore.
    pub(crate) is_undecided: AtomicBool,
    panicked: Mutex<Option<PanickedHandler>>,
}

/// The type and the key of an entity, and what had started its handler.
type PanickedHandler = (&'static str, Key, Cause);

impl Signals {
    fn panicked(&self) -> MutexGuard<'_, Option<PanickedHandler>> {
        self.panicked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What plain code needs of the entity types.
#[derive(Clone, Copy)]
struct Types {
    id: TypeId,
    empty_tables: fn() -> Tables,
    /// Returns why this build cannot decode a message.
    check_message: fn(&[u8]) -> Result<(), String>,
    /// Returns the hash of a message as this build decodes it.
    hash_message: fn(&[u8]) -> Option<u64>,
}

/// One member of a shard, with any entity types.
struct ShardCore {
    state: ShardState,
    types: Types,
    schedule: Schedule,
    /// For each entity with messages in its outboxes, when the oldest one was pushed. Only reports depend on it.
    oldest_messages: Schedule,
    /// How often in a row the alarm of an entity has left itself due.
    repeats: BTreeMap<EntityId, u32>,
    exporter: Exporter,
    failing: FailingWork,
    signals: Arc<Signals>,
    /// The number of calls that this member has applied since its start.
    calls: u64,
    /// See [`ShardCore::topic`].
    changed: ChangedTopics,
    /// The limits that this member writes into the log while it leads.
    own_key_limits: KeyLimits,
    /// The size by which it measures the jobs of a kind while it leads.
    job_bytes_max: u64,
}

/// What a snapshot holds of a shard.
#[derive(Clone, Default, Serialize, Deserialize)]
struct ShardState {
    layout: Layout,
    stage: Stage,
    /// The last command, or the one that is being applied.
    progress: Progress,
    contents: Contents,
    initial: Option<InitialEntities>,
    senders: Senders,
    /// The number of the latest cut, and the copy for it while its backup runs.
    cut: u64,
    copy: Option<CutCopy>,
    /// The beginning of the next page of a restore, and all of it until it is imported.
    page: Assembly,
    whole_page: Option<Bytes>,
    /// The restores up to this number are called off.
    called_off: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    key_limits: KeyLimits,
    #[serde(default, skip_serializing_if = "is_default")]
    mirrors: MirrorMarks,
}

/// What a backup holds of a shard.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Contents {
    #[serde(skip)]
    tables: Tables,
    queues: Queues,
    inboxes: BTreeMap<u32, Inbox>,
    timeline: Timeline,
    set_aside: SetAside,
    lives: Lives,
    /// The deleted entities that are in their tables only for their outboxes.
    draining: OrdSet<EntityId>,
    /// The last id that any outbox has given.
    last_job: u64,
    #[serde(default, skip_serializing_if = "Outside::is_unused")]
    outside: Outside,
}

/// What a shard keeps for the world outside. Earlier builds do not know it, so it is stored only once it is used.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Outside {
    jobs: Jobs,
    changes: BTreeMap<Key, ChangeFeed>,
    keyed_calls: KeyedCalls,
}

impl Outside {
    /// Returns what a backup has before the messages of the jobs and the keys.
    fn head(&self) -> Self {
        Self { jobs: self.jobs.without_messages(), changes: self.changes.clone(), keyed_calls: KeyedCalls::default() }
    }

    fn is_unused(&self) -> bool {
        self.jobs.is_unused() && self.changes.is_empty() && self.keyed_calls.count() == 0 && !self.keyed_calls.is_full
    }
}

impl ShardState {
    /// Returns whether the queue to a shard is full, or a kind of jobs.
    fn is_full(&self, to: u32, cause: Cause) -> bool {
        if to < FIRST_KIND {
            self.contents.queues.is_full(to, self.limit(cause))
        } else {
            self.contents.outside.jobs.is_full(to, cause)
        }
    }

    fn has_full(&self, cause: Cause) -> bool {
        self.contents.queues.has_full(self.limit(cause)) || self.contents.outside.jobs.has_full(cause)
    }

    fn limit(&self, cause: Cause) -> Limit {
        Limit { bytes: self.layout.queue_bytes_max, cause, has_old_rules: self.progress.has_old_rules() }
    }

    fn query_context(&self) -> QueryContext {
        self.contents.timeline.query_context(self.progress)
    }

    /// Returns what members compare besides their entities. It contains no bytes that a member has encoded.
    fn numbers_to_compare(&self) -> Bytes {
        let Contents { queues, inboxes, timeline, set_aside, draining, last_job, outside, .. } = &self.contents;
        let received: Vec<_> = inboxes.iter().map(|(from, inbox)| (*from, inbox.received)).collect();
        let counts = (set_aside.bytes, set_aside.changes, draining.len(), *last_job);
        let numbers = encode((queues.without_bytes(), received, timeline.clone(), self.senders.clone(), counts));
        // The number of keys is left out, because members may differ in which ones they still store after their ends.
        encode((numbers, outside.jobs.counts(), outside.keyed_calls.is_full))
    }
}

impl ShardCore {
    fn new(types: Types, signals: Arc<Signals>, may_start_threads: bool) -> Self {
        let contents = Contents { tables: (types.empty_tables)(), ..Contents::default() };
        let (state, exporter) = (ShardState { contents, ..ShardState::default() }, Exporter::new(may_start_threads));
        Self {
            state,
            types,
            schedule: Schedule::default(),
            oldest_messages: Schedule::default(),
            repeats: BTreeMap::new(),
            exporter,
            failing: FailingWork::default(),
            signals,
            calls: 0,
            own_key_limits: KeyLimits::default(),
            job_bytes_max: jobs::BYTES_MAX,
            changed: ChangedTopics::default(),
        }
    }

    /// Returns a copy for rehearsals. It tells no task anything, and needs no schedule, because it chooses no timers.
    fn fork(&self) -> Self {
        Self { state: self.state.clone(), ..Self::new(self.types, Arc::default(), false) }
    }

    fn report_backlog(&self, ctx: &QueryContext, backlog: &mut Backlog) {
        let Contents { outside, timeline, .. } = &self.state.contents;
        backlog.add_keys(&outside.keyed_calls.table, self.state.key_limits);
        let oldest = [outside.jobs.oldest_due_at(), self.oldest_messages.all().next().map(Slot::deadline)];
        for due_at in oldest.into_iter().flatten().filter(|_| !self.state.stage.is_restoring()) {
            backlog.add_job(timeline.time(ctx.time()).saturating_sub(due_at));
        }
    }

    fn check_serving(&self) -> Result<(), Refusal> {
        match self.state.stage {
            _ if self.state.layout.shards == 0 => Err(Refusal::Malformed),
            Stage::Restoring { .. } => Err(Refusal::Restoring),
            Stage::Reserved { .. } | Stage::Loaded { .. } => Err(Refusal::NotYet),
            Stage::Unused | Stage::Used | Stage::Restored { .. } => Ok(()),
        }
    }

    fn mark_used(&mut self) -> Result<(), Refusal> {
        self.check_serving()?;
        if self.state.stage == Stage::Unused {
            self.state.stage = Stage::Used;
            self.changed.add_all();
        }
        Ok(())
    }

    fn signal_stage(&self) {
        self.signals.is_undecided.store(self.state.stage.is_undecided(), Ordering::Relaxed);
        self.signals.has_sent.notify_one();
    }

    /// Applies a command. `messages` are those within it, and keep the results of calls.
    fn apply(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        command: ShardCommand,
        messages: &mut dyn Messages,
    ) -> ShardResponse {
        let now = Progress::of_entry(ctx);
        let before = std::mem::replace(&mut self.state.progress, now);
        if !now.has_old_rules() && (before.version, before.revision) != (now.version, now.revision) {
            if before.has_old_rules() && self.state.stage != Stage::Unused {
                self.state.contents.last_job =
                    self.state.query_context().index().get().saturating_add(OLD_JOBS_AHEAD_MAX);
            }
            self.rebuild_schedule();
        }
        if before.revision < raft_actor::revision::GUARDED_ENTITIES
            && (before.version, before.revision) != (now.version, now.revision)
        {
            self.state.mirrors.scanned_early.extend(self.state.contents.outside.changes.keys().cloned());
        }
        if before.version != now.version && self.state.stage != Stage::Unused {
            self.state.mirrors.on_new_version(self.state.contents.timeline.index_after(now.index.prev()));
            self.changed.add_all();
        }
        let response = self.try_apply(ctx, command, messages).unwrap_or_else(ShardResponse::Refused);
        let state = &mut self.state;
        state.contents.lives.forget_due(now.time, &state.contents.tables, &mut self.changed);
        if !state.has_full(Cause::Timer) {
            state.senders = Senders::default();
        }
        if now.revision >= revision::KEY_SETTINGS && !state.contents.outside.keyed_calls.names.is_empty() {
            state.contents.outside.keyed_calls.names.clear();
        }
        if state.copy.is_none() {
            self.exporter.clear();
        }
        response
    }

    fn apply_calls(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        mut batch: &[u8],
        keys: &[Option<Key>],
        guarded: &[usize],
        messages: &mut dyn Messages,
    ) -> Result<(), Refusal> {
        self.mark_used()?;
        self.calls += messages.count() as u64;
        let mut turn = Turn::new(self, ctx, Cause::Call);
        for (at, message) in std::iter::from_fn(|| take_message(&mut batch)).enumerate() {
            turn.needs_entity = guarded.contains(&at);
            if let Some(Some(key)) = keys.get(at) {
                turn.handle_once(messages, at, key, message);
            } else {
                let outcome = messages.handle(at, &mut turn);
                _ = turn.name_if_failed(outcome, || message);
            }
        }
        Ok(())
    }

    fn try_apply(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        command: ShardCommand,
        messages: &mut dyn Messages,
    ) -> Result<ShardResponse, Refusal> {
        match command {
            ShardCommand::Calls(batch) => self.apply_calls(ctx, &batch, &[], &[], messages)?,
            ShardCommand::KeyedCalls(batch, keys) => self.apply_calls(ctx, &batch, &keys, &[], messages)?,
            ShardCommand::GuardedCalls(batch, keys, guarded) => {
                self.apply_calls(ctx, &batch, &keys, &guarded, messages)?
            }
            ShardCommand::PauseJobs(name, is_paused) => {
                self.state.contents.outside.jobs.set_paused(&name, is_paused, ctx);
                self.changed.add(Part::Jobs.topic(&name));
            }
            ShardCommand::Scanned(name, early_at) => {
                self.changed.add(Part::Changes.topic(&name));
                self.state.mirrors.on_scan(name, early_at, ctx.version());
            }
            ShardCommand::StepJobs(name, command) => {
                self.check_serving()?;
                return self.step_jobs(ctx, &name, &command).map(ShardResponse::Stepped);
            }
            ShardCommand::FinishJob(entity, number, batch) => {
                self.check_serving()?;
                self.finish_job(ctx, (entity, number), (messages, nth_message(&batch, 0)))?;
            }
            ShardCommand::Deliver(delivery) => {
                return self.receive(ctx, delivery, messages).map(ShardResponse::Receipt);
            }
            ShardCommand::Found(layout) if self.state.layout.shards == 0 => {
                self.state.layout = layout;
                self.state.mirrors.scanned = (ctx.revision() >= revision::GUARDED_ENTITIES).then(Default::default);
                self.changed.add_all();
            }
            ShardCommand::Found(_) => {}
            ShardCommand::Acknowledge { cut, received, were_sent } => {
                self.state.make_cut(cut, ctx);
                // Under the old rules, even a safe change of a message can undo a call that was answered.
                self.acknowledge(ctx, &received, were_sent && !self.state.progress.has_old_rules())?;
            }
            ShardCommand::Alarm | ShardCommand::Upkeep(_) => {
                self.check_serving()?;
                self.state.copy.take_if(|copy| copy.expires <= ctx.time());
                let (of_jobs, outside) = (self.context_of_jobs(ctx), &mut self.state.contents.outside);
                outside.jobs.release_due(&of_jobs, &mut self.changed);
                outside.keyed_calls.forget_due(of_jobs.time());
                if self.state.progress.has_old_rules() {
                    self.fire_by_old_rules(ctx, messages);
                } else if let ShardCommand::Upkeep(entry) = command {
                    self.keep_up(ctx, *entry, messages);
                }
            }
            ShardCommand::Order(order, filter) => {
                self.check_serving()?;
                let timers = self.obey_for_timers(order, &filter);
                let contents = &mut self.state.contents;
                contents.inboxes.values_mut().for_each(|inbox| (inbox.blocked_by, inbox.needs_shelf) = (None, None));
                return contents.set_aside.obey(order, filter).map(|messages| ShardResponse::Count(messages + timers));
            }
            ShardCommand::Cut(cut) => {
                self.check_serving()?;
                self.state.keep_copy(cut, ctx)?;
            }
            ShardCommand::EndCut(cut) => drop(self.state.copy.take_if(|_| cut == self.state.cut)),
            ShardCommand::Restore(restore, step) => {
                self.changed.add_all();
                self.restore(ctx, restore, step)?;
                self.signal_stage();
            }
        }
        Ok(ShardResponse::Done)
    }
}
