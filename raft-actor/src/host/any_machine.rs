//! The door between a user's state machine and the host. Behind it, the code that starts a group is compiled once.

use std::any::{Any, TypeId};
use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use raft_actor_core::{Entries, LogIndex, SnapshotMeta};

use super::StartError;
use crate::clock::Clock;
use crate::encoding::skipped::Unread;
use crate::executable::Build;
use crate::handle::{ClientQueue, HandleParts, NodeChannels, QueueLimits, RaftHandle, RequestQueue, SessionState};
use crate::log_storage::machine_space::MachineSpace;
use crate::revision;
use crate::state_machine::guard::{AnyState, LossRules, OwnActors};
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::{
    Backlog, Declaration, Digest, ForeignLoad, InitialState, LoadedMachineProgress, MachineActorSetup, Needs, OnDisk,
    QueryContext, Replay, Sessions, SnapshotError, StateMachine, StateMachineActor, check_stored, freeze,
    load_any_schema, load_foreign, load_past, load_sessions, save,
};

/// A state machine of any type, whose group does not run yet.
pub(super) type AnyMachine = Box<dyn UnstartedMachine>;

/// Returns the next entries of a log, or `None` at its end.
type NextEntries<'a> = dyn FnMut() -> Result<Option<Entries>, StartError> + 'a;

/// What the start of a group needs of a [`StateMachine`].
pub(super) trait UnstartedMachine: Send {
    fn on_disk(&mut self) -> Option<&mut dyn OnDisk>;
    fn durable_through(&self) -> Option<LogIndex>;
    /// Call this before a state is loaded, because the machine's answer may be a copy of it.
    fn describe(&mut self) -> MachineTraits;
    fn state(&self) -> &dyn AnyState;
    /// Returns where the code is that applies the commands.
    fn code_address(&self) -> usize;
    /// See [`check_stored`].
    fn check_stored(&self, sessions: &mut Sessions) -> io::Result<()>;
    fn loads(&mut self) -> &mut Loads;

    /// See [`load_past`].
    fn load(&mut self, body: &mut dyn io::Read) -> Result<Sessions, SnapshotError>;
    /// See [`load_any_schema`].
    fn load_any_schema(&mut self, saved: &mut dyn io::Read) -> Result<(), String>;
    /// Returns what the last load has left unread, if there was one.
    fn unread(&self) -> Option<&Unread>;
    /// See [`save`].
    fn save(
        &self,
        snapshots: &SnapshotStore,
        meta: SnapshotMeta,
        sessions: &Sessions,
    ) -> Result<SnapshotMeta, SnapshotError>;
    /// Lets a machine on disk undo panics during a [`replay`](Self::replay), as it did when it first applied the entries.
    fn supervise_replay(&mut self);
    /// Applies entries without a node.
    fn replay(
        self: Box<Self>,
        setup: MachineActorSetup,
        next: &mut NextEntries<'_>,
    ) -> Result<(AnyMachine, LoadedMachineProgress), StartError>;
    fn into_any(self: Box<Self>) -> Box<dyn Any>;
    /// Creates the client queue, and also returns its callers' side. `is_new`: whether nothing has been applied.
    fn prepare(
        self: Box<Self>,
        limits: QueueLimits,
        clock: Clock,
        is_new: bool,
        is_supervised: bool,
    ) -> (MachineToStart, AnyQueue);
}

/// What the guard of a state has to know of its machine.
pub(super) struct MachineTraits {
    pub(super) type_name: &'static str,
    pub(super) version: u32,
    pub(super) schema: u32,
    pub(super) has_digest: bool,
    pub(super) is_in_memory: bool,
    pub(super) can_fork: bool,
    pub(super) needs_dates: bool,
    pub(super) queries_read_time: bool,
    /// Whether the state is durable without the records of the framework.
    pub(super) forgets_records: bool,
    pub(super) is_saved_by_serde: bool,
    /// See [`OnDisk::type_without_user_code`].
    pub(super) runs_only_library: bool,
    pub(super) declaration: Declaration,
    pub(super) actors: Option<OwnActors>,
}

impl MachineTraits {
    /// Returns the rules for stored values that this build would lose.
    pub(super) fn loss_rules(&self, executable: Option<u64>, accepts_replay_of: Option<Arc<str>>) -> LossRules {
        let build = match executable {
            Some(executable) => Build::new(executable, self.type_name, self.version),
            None => Build::default(),
        };
        LossRules { is_in_memory: self.is_in_memory, build, accepts_replay_of, is_for_development: false }
    }
}

/// The [`RequestQueue`] of any state machine.
pub(super) type AnyQueue = Arc<dyn Any + Send + Sync>;

/// A state machine that is about to become an actor.
pub(super) struct MachineToStart {
    /// The version of commands that the state machine understands.
    pub(super) version: u32,
    /// The newest revision that the state machine can use.
    pub(super) revision: u32,
    /// What a state machine that has applied nothing contains.
    pub(super) initial: InitialState,
    /// The machine's own digest of that.
    pub(super) initial_digest: Option<Digest>,
    pub(super) preamble_note: Option<Bytes>,
    pub(super) migration_hooks: crate::state_machine::MigrationHooks,
    pub(super) undoes_panics: bool,
    pub(super) space: Option<MachineSpace>,
    pub(super) queue: ClientQueue,
    pub(super) into_actor: Box<dyn FnOnce(MachineActorSetup) -> StateMachineActor + Send>,
}

/// The handle of a group, without the type of its state machine.
pub(super) struct StartedGroup {
    pub(super) queue: AnyQueue,
    pub(super) node: Arc<NodeChannels>,
    pub(super) session: Arc<SessionState>,
}

impl StartedGroup {
    pub(super) fn into_handle<S: StateMachine>(self) -> RaftHandle<S> {
        let queue = self.queue.downcast().expect("the caller has passed a state machine of this type");
        RaftHandle::new(HandleParts { gateway: Mutex::default(), queue, node: self.node, session: self.session })
    }
}

pub(super) fn erase<S: StateMachine>(machine: S) -> AnyMachine {
    Box::new(Typed(machine, Loads::default()))
}

struct Typed<S>(S, Loads);

/// What a machine needs for a load, and what the last one has left.
#[derive(Default)]
pub(super) struct Loads {
    /// Lets a load take the state of another build than this one as a trial.
    pub(super) executable: Option<u64>,
    unread: Option<Unread>,
    /// What the last load has made of the state, if another build is in charge of that.
    pub(super) foreign: Option<ForeignLoad>,
}

/// A wrapper may pass the question on, but the answer then names another type than its own.
fn runs_only_library(disk: Option<&mut dyn OnDisk>, machine: TypeId) -> bool {
    disk.is_some_and(|disk| disk.type_without_user_code() == Some(machine))
}

fn describe_missing_digest(state: &str) -> String {
    format!(
        "the state {state} has no digest, so nothing would notice if its members differ. It needs one, because it is on disk or has a \
         handwritten Snapshot. Implement StateMachine::digest, or pass on that of the state that it wraps. If the state cannot be \
         compared, declare that in its StateMachine: fn is_comparable() -> bool {{ false }}"
    )
}

impl<S: StateMachine> UnstartedMachine for Typed<S> {
    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        self.0.on_disk()
    }

    fn durable_through(&self) -> Option<LogIndex> {
        self.0.durable_through()
    }

    fn describe(&mut self) -> MachineTraits {
        let own = self.0.digest();
        let is_in_memory = self.0.on_disk().is_none() && self.0.durable_through().is_none();
        let has_digest = own.is_some() || (is_in_memory && S::loader_of_new_state().is_some());
        let mut declaration = (const { S::HOOKS.declaration })();
        declaration.is_supervised |= self.0.on_disk().is_some_and(|disk| disk.asks_for_supervision());
        if !has_digest && S::is_comparable() {
            declaration.mistake.get_or_insert(describe_missing_digest(std::any::type_name::<S>()));
        }
        MachineTraits {
            type_name: std::any::type_name::<S>(),
            version: self.0.version(),
            schema: self.0.schema().number,
            has_digest,
            is_in_memory,
            declaration,
            actors: (const { S::HOOKS.nested_actors }).map(|outline| OwnActors {
                root_name: std::any::type_name::<S>(),
                root_version: self.0.version(),
                schema: self.0.schema().number,
                nested: outline(&self.0),
            }),
            needs_dates: S::needs_date_and_random(),
            queries_read_time: S::queries_read_time(),
            forgets_records: !is_in_memory && self.0.on_disk().is_none(),
            is_saved_by_serde: S::loader_of_new_state().is_some(),
            runs_only_library: runs_only_library(self.0.on_disk(), TypeId::of::<S>()),
            can_fork: is_in_memory && self.0.fork().is_some(),
        }
    }

    fn state(&self) -> &dyn AnyState {
        &self.0
    }

    fn code_address(&self) -> usize {
        (S::apply as *const ()).addr()
    }

    fn check_stored(&self, sessions: &mut Sessions) -> io::Result<()> {
        check_stored(&self.0, sessions)
    }

    fn load(&mut self, body: &mut dyn io::Read) -> Result<Sessions, SnapshotError> {
        let known = self.0.version();
        let mut sessions = load_sessions(body)?;
        if sessions.begin_trial(self.1.executable) {
            self.1.foreign = Some(load_foreign(&mut self.0, (&mut sessions, body), None));
            return Ok(sessions);
        }
        let (sessions, unread) = load_past(&mut self.0, known, (sessions, body), None, None)?;
        self.1.unread = Some(unread);
        Ok(sessions)
    }

    fn load_any_schema(&mut self, saved: &mut dyn io::Read) -> Result<(), String> {
        (self.0, _) = load_any_schema(saved)?;
        Ok(())
    }

    fn loads(&mut self) -> &mut Loads {
        &mut self.1
    }

    fn unread(&self) -> Option<&Unread> {
        self.1.unread.as_ref()
    }

    fn save(
        &self,
        snapshots: &SnapshotStore,
        meta: SnapshotMeta,
        sessions: &Sessions,
    ) -> Result<SnapshotMeta, SnapshotError> {
        save::<S>(snapshots, meta, sessions, freeze(&self.0)?)
    }

    fn supervise_replay(&mut self) {
        crate::state_machine::MachineStart::run_in_program(&mut self.0, true);
    }

    fn replay(
        self: Box<Self>,
        setup: MachineActorSetup,
        next: &mut NextEntries<'_>,
    ) -> Result<(AnyMachine, LoadedMachineProgress), StartError> {
        let mut replay = Replay::new(self.0, setup);
        while let Some(entries) = next()? {
            replay.apply(entries)?;
        }
        let (machine, loaded) = replay.finish();
        Ok((erase(machine), loaded))
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        Box::new(self.0)
    }

    fn prepare(
        self: Box<Self>,
        limits: QueueLimits,
        clock: Clock,
        is_new: bool,
        is_supervised: bool,
    ) -> (MachineToStart, AnyQueue) {
        let mut machine = self.0;
        let (queue, node_queue) = RequestQueue::<S>::new(limits, clock);
        let version = machine.version();
        let views = Arc::clone(queue.views());
        let mut initial = if is_new { InitialState::of(&machine) } else { InitialState::default() };
        initial.name_schema(&(const { S::HOOKS.schema }).prefix());
        initial.needs.add(Needs::rules_of((const { S::HOOKS.needs_revision })().into()));
        if let Some(revision) = S::first_revision() {
            initial.needs = Needs::rules_of(revision);
        } else {
            let mut backlog = Backlog::default();
            (const { S::HOOKS.report_backlog })(&machine, &QueryContext::default(), &mut backlog);
            if !backlog.outboxes.is_empty() {
                initial.needs.add(Needs::HISTORY);
            }
        }
        if initial.saved.is_some() {
            initial.needs.add(Needs::FIRST_HISTORY);
        }
        if machine.on_disk().is_some() || machine.durable_through().is_some() {
            initial.plain = None;
        }
        let initial_digest = if initial.plain.is_some() { machine.digest() } else { None };
        let preamble_note = match machine.on_disk() {
            Some(disk) => disk.preamble_note().map(Bytes::from),
            None => None,
        };
        if preamble_note.is_some() {
            initial = InitialState { needs: Needs::rules_of(revision::PREAMBLES), ..InitialState::default() };
        }
        let start = crate::state_machine::MachineStart::run_in_program(&mut machine, is_supervised);
        initial.needs.add(Needs::rules_of(start.revision));
        if let Some(check) = start.command_check {
            queue.command_check.get_or_init(|| check);
        }
        // A machine that is durable without the framework's records would forget the revision at its next start.
        let revision =
            if machine.on_disk().is_none() && machine.durable_through().is_some() { 0 } else { revision::NEWEST };
        let into_actor = Box::new(|parts| StateMachineActor::new(machine, views, parts));
        (
            MachineToStart {
                version,
                revision,
                initial,
                initial_digest,
                preamble_note,
                migration_hooks: start.migration_hooks,
                undoes_panics: start.undoes_panics,
                space: start.space,
                queue: node_queue,
                into_actor,
            },
            queue,
        )
    }
}
