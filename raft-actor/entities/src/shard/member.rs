//! One member of a shard: the replicated state, and what the member keeps beside it.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use raft_actor::QueryContext;
use raft_actor::extension::Backlog;
use raft_actor::internal::{HostBuild, KeyLimits};
use raft_actor::state_machine::ChangedTopics;
use tokio::sync::Notify;

use super::any_table::{Place, Tables};
use super::cut::Exporter;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::schedule::{Schedule, Slot};
use super::state::{Contents, ShardState};
use super::undo::PanicUndo;
use crate::protocol::{EntityId, JOB_BYTES_MAX, Key, Refusal, Stage};

/// What a member tells the tasks beside it.
#[derive(Default)]
pub(crate) struct Signals {
    /// There are new messages, or [`is_watched`](Self::is_watched) is set.
    pub(crate) has_sent: Notify,
    /// A caller has asked how many messages wait, so the courier should not collect receipts.
    pub(crate) is_watched: AtomicBool,
    /// The shard [waits for a decision](Stage::is_undecided) of a restore.
    pub(crate) is_undecided: AtomicBool,
    /// What the host tells the member: its build, unless it allows mixed builds. Only answers depend on it.
    build: Option<HostBuild>,
    panicked: Mutex<Option<PanickedHandler>>,
}

/// The type and the key of an entity, and what had started its handler.
type PanickedHandler = (&'static str, Key, Cause);

impl Signals {
    pub(crate) fn on_host_with(build: Option<HostBuild>) -> Self {
        Self { build, ..Self::default() }
    }

    pub(super) fn panicked(&self) -> MutexGuard<'_, Option<PanickedHandler>> {
        self.panicked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What plain code needs of the entity types.
#[derive(Clone, Copy)]
pub(super) struct Types {
    pub(super) id: TypeId,
    pub(super) empty_tables: fn() -> Tables,
    /// Returns why this build cannot decode a message.
    pub(super) check_message: fn(&[u8]) -> Result<(), String>,
    /// Returns the hash of a message as this build decodes it.
    pub(super) hash_message: fn(&[u8]) -> Option<u64>,
}

/// One member of a shard, with any entity types.
pub(super) struct ShardCore {
    pub(super) state: ShardState,
    pub(super) types: Types,
    pub(super) schedule: Schedule,
    /// For each entity with messages in its outboxes, when the oldest one was pushed. Only reports depend on it.
    pub(super) oldest_messages: Schedule,
    /// See [`date_timers`](super::date_timers).
    pub(super) awaited_dates: Schedule,
    /// How often in a row the alarm of an entity has left itself due.
    pub(super) repeats: BTreeMap<EntityId, u32>,
    pub(super) exporter: Exporter,
    pub(super) failing: FailingWork,
    pub(super) undo: PanicUndo,
    pub(super) signals: Arc<Signals>,
    /// The number of calls that this member has applied since its start.
    pub(super) calls: u64,
    /// See [`ShardCore::topic`].
    pub(super) changed: ChangedTopics,
    /// The limits that this member writes into the log while it leads.
    pub(super) own_key_limits: KeyLimits,
    /// The size by which it measures the jobs of a kind while it leads.
    pub(super) job_bytes_max: u64,
}

impl ShardCore {
    pub(super) fn new(types: Types, signals: Arc<Signals>, may_start_threads: bool) -> Self {
        let contents = Contents { tables: (types.empty_tables)(), ..Contents::default() };
        let state = ShardState { contents, ..ShardState::default() };
        let exporter = Exporter::new(may_start_threads);
        Self {
            state,
            types,
            schedule: Schedule::default(),
            oldest_messages: Schedule::default(),
            awaited_dates: Schedule::default(),
            repeats: BTreeMap::new(),
            exporter,
            failing: FailingWork::default(),
            undo: PanicUndo::default(),
            signals,
            calls: 0,
            own_key_limits: KeyLimits::default(),
            job_bytes_max: JOB_BYTES_MAX,
            changed: ChangedTopics::default(),
        }
    }

    /// Returns a copy for rehearsals. It tells no task anything, and needs no schedule, because it chooses no timers.
    pub(super) fn fork(&self) -> Self {
        Self { state: self.state.clone(), undo: self.undo.fork(), ..Self::new(self.types, Arc::default(), false) }
    }

    pub(super) fn report_backlog(&self, ctx: &QueryContext, backlog: &mut Backlog) {
        let Contents { outside, timeline, .. } = &self.state.contents;
        backlog.add_keys(&outside.keyed_calls.table, self.state.key_limits);
        if self.state.stage.is_restoring() {
            return;
        }
        if backlog.wants_attempts_of_entities() {
            self.report_attempts(ctx, backlog);
        }
        let oldest = [outside.jobs.oldest_due_at(), self.oldest_messages.all().next().map(Slot::deadline)];
        for due_at in oldest.into_iter().flatten() {
            backlog.add_job(timeline.time(ctx.time()).saturating_sub(due_at));
        }
    }

    /// Lets a trial find the outboxes whose attempted jobs this build would repeat under other keys.
    fn report_attempts(&self, ctx: &QueryContext, backlog: &mut Backlog) {
        for Place { table, position } in self.oldest_messages.all().map(Slot::place) {
            let table = &self.state.contents.tables[table];
            let mut reported = Backlog::default();
            table.get(position).report_backlog(ctx, &mut reported);
            backlog.add_attempts_of_entity(table.name(), &reported);
        }
    }

    /// Returns the build of this member, unless the shard mixes builds. A standby answers no query, so that build is in charge.
    pub(super) fn sole_build(&self, revision: u32) -> Option<&HostBuild> {
        if OldRule::NoBuildInCharge.holds_at(revision) { None } else { self.signals.build.as_ref() }
    }

    pub(super) fn check_serving(&self) -> Result<(), Refusal> {
        match self.state.stage {
            _ if self.state.layout.shards == 0 => Err(Refusal::Malformed),
            Stage::Restoring { .. } => Err(Refusal::Restoring),
            Stage::Reserved { .. } | Stage::Loaded { .. } => Err(Refusal::NotYet),
            Stage::Unused | Stage::Used | Stage::Restored { .. } => Ok(()),
        }
    }

    pub(super) fn mark_used(&mut self) -> Result<(), Refusal> {
        self.check_serving()?;
        if self.state.stage == Stage::Unused {
            self.state.stage = Stage::Used;
            self.changed.add_all();
        }
        Ok(())
    }

    pub(super) fn signal_stage(&self) {
        self.signals.is_undecided.store(self.state.stage.is_undecided(), Ordering::Relaxed);
        self.signals.has_sent.notify_one();
    }
}

/// What a member remembers of the work whose handlers have [panicked](super::failing).
#[derive(Default)]
pub(super) struct FailingWork {
    /// The alarm of each entity whose timer has panicked, and whether the operator has dropped that timer.
    pub(super) timers: BTreeMap<EntityId, (Bytes, bool)>,
    /// The log time of the first message that has panicked, or of the last step of a retry.
    pub(super) tried_at: Duration,
}
