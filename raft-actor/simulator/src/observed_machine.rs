//! Wraps the user's state machine to report each command that it applies, on which member, with its response.

use std::any::Any;
use std::fmt;
use std::hash::Hasher;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::consensus::{LogIndex, LogPosition};
use raft_actor::extension::Hooks;
use raft_actor::internal::disk::Disk;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::state_machine::{InitialState, decode_command};
use raft_actor::{ApplyContext, OnDisk, QueryContext, Snapshot, StateMachine, View};
use serde::{Deserialize, Serialize};

use super::builds::CommandDecoder;
use super::invariant_checks::{ClusterChecks, GroupMemberKey};
use super::stable_hash::HashWriter;

/// A command for the user's state machine, with the number of its request.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct CommandWithRequestId<C> {
    /// [`UNREQUESTED`] for a command of an alarm or an application.
    request: u64,
    command: C,
    /// The deadline of the alarm that has written the command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    deadline: Option<Duration>,
}

/// The number of a command that no simulated client has sent.
pub(super) const UNREQUESTED: u64 = 0;

impl<C> CommandWithRequestId<C> {
    pub(super) fn new(request: u64, command: C) -> Self {
        Self { request, command, deadline: None }
    }
}

/// A query for the user's state machine.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum ObservedQuery<Q> {
    /// The answer names its state.
    Read(Q),
    /// The answer names only the version of commands, because it would otherwise change with every command.
    Waiting(Q),
}

/// A response or answer, with the index of the state that it comes from.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct IndexedValue<R> {
    pub(super) index: LogIndex,
    pub(super) value: R,
    /// The index, the log time and the version that a query was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    context: Option<(LogIndex, Duration, u32)>,
}

impl<R> IndexedValue<R> {
    pub(super) fn erased(self) -> IndexedValue<Box<dyn Any>>
    where
        R: Any,
    {
        IndexedValue { index: self.index, value: Box::new(self.value), context: self.context }
    }

    pub(super) fn context(&self) -> QueryContext {
        let (index, time, version) = self.context.unwrap_or_default();
        QueryContext::for_test(index.get(), time).with_version(version)
    }

    /// Answers a query from the state whose last command is at `index`.
    fn answer<Q>(index: LogIndex, ctx: &QueryContext, query: ObservedQuery<Q>, answer: impl FnOnce(Q) -> R) -> Self {
        match query {
            ObservedQuery::Read(query) => {
                Self { index, value: answer(query), context: Some((ctx.index(), ctx.time(), ctx.version())) }
            }
            ObservedQuery::Waiting(query) => {
                let context = Some((LogIndex::ZERO, Duration::ZERO, ctx.version()));
                Self { index: LogIndex::ZERO, value: answer(query), context }
            }
        }
    }
}

/// How state machines are created.
pub(super) enum MachineFactory<S> {
    InMemory(fn() -> S),
    /// Opens the state that is on the server's disk.
    OnDisk(fn(Arc<dyn Disk>) -> S),
}

impl<S> Clone for MachineFactory<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for MachineFactory<S> {}

impl<S> fmt::Debug for MachineFactory<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::InMemory(_) => "InMemory",
            Self::OnDisk(_) => "OnDisk",
        })
    }
}

impl<S> MachineFactory<S> {
    pub(super) fn open(self, disk: &Arc<dyn Disk>) -> S {
        match self {
            Self::InMemory(make) => make(),
            Self::OnDisk(open) => open(Arc::clone(disk)),
        }
    }

    /// Creates a state machine that has applied nothing.
    pub(super) fn create_empty(self) -> S {
        self.open(&SimDisk::new(0).process())
    }
}

/// Number of entries between two comparisons of the whole state.
const COMPARE_EVERY: u64 = 256;

/// A wrapper around the user's state machine that reports each applied command to the checks.
pub(super) struct ObservedMachine<S: StateMachine> {
    machine: S,
    /// How the server's build decodes commands, if a script has installed one.
    decoder: Option<CommandDecoder<S::Command>>,
    whose: GroupMemberKey,
    applied: LogIndex,
    checks: ClusterChecks,
    /// Whether equal states have equal snapshots.
    saves_alike: bool,
    /// The version of commands that the server's build understands, if the script has chosen one.
    version: Option<u32>,
    /// Whether clients may read from the views of its state that the state machine publishes, if it publishes any.
    has_views: bool,
}

impl<S: StateMachine> ObservedMachine<S> {
    /// Wraps a state machine. `run` is how often the server was started. Reads use published views of the state after
    /// every other start, so that both ways of reading are tested, also side by side in one cluster.
    pub(super) fn new(machine: S, whose: GroupMemberKey, run: u64, checks: ClusterChecks, saves_alike: bool) -> Self {
        let has_views = (whose.1.get() + run).is_multiple_of(2);
        let held = machine.durable_through();
        if let Some(held) = held {
            checks.on_durable_state_opened(whose, held);
        }
        let applied = held.unwrap_or(LogIndex::ZERO);
        Self { machine, whose, applied, checks, saves_alike, has_views, version: None, decoder: None }
    }

    /// Sets the version of commands that the server's build understands.
    pub(super) fn with_version(self, version: Option<u32>) -> Self {
        Self { version, ..self }
    }

    pub(super) fn with_decoder(self, decoder: Option<CommandDecoder<S::Command>>) -> Self {
        Self { decoder, ..self }
    }

    /// Reports a hash of the state to the checks, which compare it with the hashes of other members after the same
    /// entry.
    fn report_state_hash(&self) {
        if !self.saves_alike {
            return;
        }
        match state_hash(&self.machine) {
            Ok(state) => self.checks.compare_state_hash(self.whose, self.applied, state),
            Err(error) => self.checks.on_save_error(self.whose.1, &error),
        }
    }
}

/// Returns a hash of the state. Equal states have equal hashes.
pub(super) fn state_hash<S: Snapshot>(machine: &S) -> io::Result<u64> {
    let mut hasher = HashWriter::default();
    S::save(machine.freeze(), &mut hasher)?;
    Ok(hasher.0.finish())
}

impl<S: StateMachine> StateMachine for ObservedMachine<S> {
    type Command = CommandWithRequestId<S::Command>;
    type Response = IndexedValue<S::Response>;
    type Query = ObservedQuery<S::Query>;
    type Answer = IndexedValue<S::Answer>;

    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.alarm_at = |this, ctx, time| {
            let (deadline, command) = (S::HOOKS.alarm_at)(&this.machine, ctx, time)?;
            Some((deadline, CommandWithRequestId { request: UNREQUESTED, command, deadline: Some(deadline) }))
        };
        hooks.is_taken_on_low_disk = |tagged| (S::HOOKS.is_taken_on_low_disk)(&tagged.command);
        hooks.needs_revision = S::HOOKS.needs_revision;
        if S::HOOKS.needed_version.is_some() {
            hooks.needed_version = Some(|tagged| S::HOOKS.needed_version.map_or(0, |needed| needed(&tagged.command)));
        }
        hooks.repair_response = |response, bytes_max| (S::HOOKS.repair_response)(&mut response.value, bytes_max);
        hooks.command_decoder = |this| this.decoder.unwrap_or(decode_command);
        hooks.erase_history = |this, ctx, through| (S::HOOKS.erase_history)(&mut this.machine, ctx, through);
        hooks.first_date = |this, ctx| (S::HOOKS.first_date)(&this.machine, ctx);
        hooks.dates_due = |this, ctx| (S::HOOKS.dates_due)(&this.machine, ctx);
        hooks.report_backlog = |this, ctx, backlog| (S::HOOKS.report_backlog)(&this.machine, ctx, backlog);
        hooks
    };

    fn apply(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        CommandWithRequestId { request, command, deadline }: Self::Command,
    ) -> Self::Response {
        let position = LogPosition::new(ctx.term(), ctx.index());
        let request = match request {
            UNREQUESTED => self.checks.on_internal_command(
                self.whose,
                position,
                &command,
                deadline.map(|deadline| (deadline, ctx.time())),
            ),
            request => request,
        };
        if let Some(given) = ctx.nesting.date_and_seed() {
            self.checks.on_date(self.whose, ctx.index(), given);
        }
        let value = self.machine.apply(ctx, command);
        let after = std::mem::replace(&mut self.applied, ctx.index());
        self.checks.on_apply(self.whose, after, (position, ctx.time(), ctx.version()), request, &value);
        self.checks.on_revision(self.whose, ctx.index(), (ctx.revision(), ctx.history()));
        if self.checks.compares_every_state(self.whose.0) || self.applied.get().is_multiple_of(COMPARE_EVERY) {
            self.report_state_hash();
        }
        let answer = IndexedValue { index: ctx.index(), value, context: None };
        self.checks.on_answer(self.whose.0, ctx.index(), &answer);
        answer
    }

    fn query(&self, query: Self::Query) -> Self::Answer {
        self.query_at(&QueryContext::default(), query)
    }

    fn query_at(&self, ctx: &QueryContext, query: Self::Query) -> Self::Answer {
        if matches!(query, ObservedQuery::Waiting(_)) {
            self.checks.on_waiting_query(self.whose);
        }
        IndexedValue::answer(self.applied, ctx, query, |query| self.machine.query_at(ctx, query))
    }

    fn topic(&self, query: &Self::Query) -> Option<u64> {
        if let ObservedQuery::Waiting(query) = query { self.machine.topic(query) } else { None }
    }

    fn changed_topics(&mut self) -> Option<&mut raft_actor::state_machine::ChangedTopics> {
        self.machine.changed_topics()
    }

    fn alarm(&self, ctx: &QueryContext) -> Option<(Duration, Self::Command)> {
        let (deadline, command) = self.machine.alarm(ctx)?;
        Some((deadline, CommandWithRequestId { request: UNREQUESTED, command, deadline: Some(deadline) }))
    }

    fn alarms_due(&self, time: Duration) -> usize {
        self.machine.alarms_due(time)
    }

    fn frees_space(tagged: &Self::Command) -> bool {
        S::frees_space(&tagged.command)
    }

    fn queries_read_time() -> bool {
        S::queries_read_time()
    }

    fn needs_date_and_random() -> bool {
        S::needs_date_and_random()
    }

    fn first_revision() -> Option<u32> {
        S::first_revision()
    }

    fn version(&self) -> u32 {
        self.version.unwrap_or_else(|| self.machine.version())
    }

    fn view(&self) -> Option<View<Self>> {
        let index = self.applied;
        let view = self.machine.view()?;
        if !self.has_views {
            return None;
        }
        Some(View::with_context(move |ctx, query| {
            IndexedValue::answer(index, ctx, query, |query| view.query_at(ctx, query))
        }))
    }

    fn digest(&self) -> Option<raft_actor::Digest> {
        self.machine.digest()
    }

    /// This wrapper hides the digest of serde. The simulator compares such states itself.
    fn is_comparable() -> bool {
        S::is_comparable() && S::loader_of_new_state().is_none()
    }

    fn durable_through(&self) -> Option<LogIndex> {
        self.machine.durable_through()
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        self.machine.on_disk()
    }
}

impl<S: StateMachine> Snapshot for ObservedMachine<S> {
    type Frozen = (LogIndex, S::Frozen);

    fn freeze(&self) -> Self::Frozen {
        (self.applied, self.machine.freeze())
    }

    fn save((applied, frozen): Self::Frozen, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&applied.get().to_le_bytes())?;
        S::save(frozen, out)
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let mut applied = [0; 8];
        input.read_exact(&mut applied)?;
        self.machine.load(input)?;
        self.applied = LogIndex::new(u64::from_le_bytes(applied));
        self.checks.on_snapshot_loaded(self.whose, self.applied);
        self.report_state_hash();
        Ok(())
    }

    fn check_saved(saved: &mut dyn Read) -> io::Result<()> {
        saved.read_exact(&mut [0; 8])?;
        S::check_saved(saved)
    }

    fn describe_initial_state(&self) -> InitialState {
        self.machine.describe_initial_state()
    }

    fn adopt_initial_state(&mut self, saved: &[u8]) -> io::Result<()> {
        self.machine.adopt_initial_state(saved)
    }
}
