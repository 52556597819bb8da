//! The user's state machine, with all else that a snapshot of it covers.

use std::io::{self, Read};
use std::sync::Arc;

use raft_actor_core::{LogIndex, LogPosition, SnapshotMeta};
use tokio::sync::watch;

use super::entry_error::EntryError;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::initial_state::InitialState;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::needs::Needs;
use crate::state_machine::api::nesting::HandlerSupervisor;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::api::panics::catch_panic;
use crate::state_machine::api::query_context::QueryContext;
use crate::state_machine::api::rollback::Rollback;
use crate::state_machine::api::schema::OwnSchema;
use crate::state_machine::api::variants::VariantRecorder;
use crate::state_machine::formats::snapshots::{SnapshotError, SnapshotStore};
use crate::state_machine::parts::disk_commits::DiskCommits;
use crate::state_machine::parts::guard::{AnyState, Guarded, WriteState};
use crate::state_machine::parts::saving;
use crate::state_machine::parts::sessions::{CachedSessions, Sessions};
use crate::state_machine::parts::slow_clones::SlowClones;

/// The replicated state of one member. The guard sees only this part of the runner.
pub(super) struct MachineState<S: StateMachine> {
    pub(super) machine: S,
    /// What a snapshot taken now would cover. Its position is that of the last entry applied or currently being applied.
    pub(super) covered: SnapshotMeta,
    pub(super) sessions: CachedSessions,
    pub(super) variants: VariantRecorder,
    pub(super) commits: DiskCommits,
    pub(super) snapshots: SnapshotStore,
    /// A group that stops waits until this and all its clones are dropped.
    pub(super) exists: Arc<watch::Sender<()>>,
    pub(super) rollbacks: Rollbacks,
    pub(super) slow_clones: Box<SlowClones>,
}

/// What a database has reported of the commands that it has rolled back.
#[derive(Default)]
pub(super) struct Rollbacks {
    /// The report for the last command.
    pub(super) last: Option<Rollback>,
    /// Whether a command has asked for a snapshot since the last report to the node.
    pub(super) ends_replay: bool,
    /// The last entry at which all members have [halted](crate::internal::Nesting::halt_until_snapshot), so that each build decides it.
    pub(super) halted_all_at: LogIndex,
    /// Whether the guard has found this state wrong. Such a member does not halt, because the others would then take its snapshots.
    pub(super) has_diverged: bool,
}

impl Rollbacks {
    /// While a build is in charge, no other one applies the command, so no member could give such a snapshot.
    fn may_await_snapshot_at(&self, index: LogIndex, sessions: &CachedSessions) -> bool {
        index != self.halted_all_at && !self.has_diverged && !sessions.has_build_in_charge()
    }
}

impl<S: StateMachine> MachineState<S> {
    /// Returns whether the library copies this state with `Clone`, because it has no handwritten `Snapshot`.
    pub(super) fn is_cloned() -> bool {
        S::loader_of_new_state().is_some()
    }

    /// Copies the state with this function, and warns of a slow clone.
    pub(super) fn copy_with<T>(&self, copy: fn(&S) -> T) -> T {
        if Self::is_cloned() {
            self.slow_clones.time(std::any::type_name::<S>(), || copy(&self.machine))
        } else {
            copy(&self.machine)
        }
    }

    pub(super) fn applied(&self) -> LogIndex {
        self.covered.position.index
    }

    pub(super) fn query_context(&self) -> QueryContext {
        self.sessions.query_context(self.applied())
    }

    /// Calls the user's `apply`, whose panic propagates. Adds the revisions that the command has asked for to `needs`.
    pub(super) fn apply(
        &mut self,
        position: LogPosition,
        command: S::Command,
        supervisor: Option<&mut (dyn HandlerSupervisor + 'static)>,
        needs: &mut Needs,
    ) -> Result<S::Response, EntryError> {
        self.variants.record(&command);
        self.commits.begin_command(position.index);
        let mut ctx = self.sessions.apply_context(position);
        ctx.nesting.variants = Some(&mut self.variants);
        ctx.nesting.handlers = supervisor;
        ctx.nesting.may_await_snapshot = self.rollbacks.may_await_snapshot_at(position.index, &self.sessions);
        if S::needs_date_and_random() {
            ctx.nesting.set_date_and_seed(self.sessions.date_and_seed());
        }
        let response = self.machine.apply(&mut ctx, command);
        ctx.nesting.refuse_told_messages();
        if S::needs_date_and_random()
            && let Some(seen) = ctx.nesting.raised_date()
        {
            self.sessions.raise_date_to(seen);
            self.commits.rewrite_records();
        }
        needs.add(ctx.unmet_needs());
        self.rollbacks.last = ctx.nesting.rollback;
        self.rollbacks.ends_replay |= ctx.nesting.ends_replay;
        match ctx.nesting.failed {
            None => Ok(response),
            Some(source) => Err(EntryError::of_apply(position.index, source)),
        }
    }

    /// Lets a state machine on disk commit the applied entries.
    pub(super) fn commit(&mut self) -> Result<(), MachineError> {
        let Some(disk) = self.machine.on_disk() else { return Ok(()) };
        self.commits.commit(disk, &self.covered, self.sessions.shared())
    }

    /// Commits if the present entry must not share a commit with later ones.
    pub(super) fn commit_if_alone(&mut self) -> Result<(), MachineError> {
        if self.commits.commits_alone(self.applied()) { self.commit() } else { Ok(()) }
    }

    /// Offers a commit to a machine that wants one after each command.
    pub(super) fn offer_commit(&mut self) -> Result<(), MachineError> {
        if self.commits.commits_each_command()
            && let Some(disk) = self.machine.on_disk()
        {
            return self.commits.commit_or_defer(disk, &self.covered, self.sessions.shared());
        }
        Ok(())
    }

    /// Commits after a command, unless that can wait for the end of the batch.
    pub(super) fn commit_after_command(&mut self) -> Result<(), MachineError> {
        if self.commits.commits_alone(self.applied()) { self.commit() } else { self.offer_commit() }
    }
}

impl<S: StateMachine> Guarded for MachineState<S> {
    fn covered(&self) -> &SnapshotMeta {
        &self.covered
    }

    fn snapshots(&self) -> &SnapshotStore {
        &self.snapshots
    }

    fn state(&self) -> &dyn AnyState {
        &self.machine
    }

    fn digest(&self) -> (Digest, Box<dyn Send>) {
        (self.copy_with(Digest::of_machine), Box::new(Arc::clone(&self.exists)))
    }

    fn commit(&mut self) -> Result<(), MachineError> {
        Self::commit(self)
    }

    fn freeze(&self) -> Result<(u32, WriteState), SnapshotError> {
        let frozen = saving::freeze(&self.machine)?;
        let sessions = self.sessions.shared().frozen();
        Ok((sessions.snapshot_format(), Box::new(move |out| saving::write_body::<S>(&sessions, frozen, out))))
    }

    fn check_of_saved(&self) -> fn(&mut dyn Read) -> Result<(), SnapshotError> {
        saving::check::<S>
    }

    fn digest_of_saved(&self, body: &mut dyn Read) -> Option<io::Result<Digest>> {
        let load = S::loader_of_new_state()?;
        let digest = || {
            Sessions::skip(body)?;
            Ok(Digest::of_machine(&load(&mut OwnSchema::of::<S>().open(body)?)?))
        };
        Some(catch_panic(digest).flatten())
    }

    fn load(&mut self, body: &mut dyn Read) -> Result<Sessions, SnapshotError> {
        let known = self.machine.version();
        saving::load(&mut self.machine, known, body)
    }

    fn continue_from(&mut self, covered: SnapshotMeta, sessions: Sessions) {
        self.covered = covered;
        self.sessions.replace(sessions);
        self.variants.reset();
    }

    fn describe_initial_state(&self) -> InitialState {
        InitialState::of(&self.machine)
    }

    fn adopt_initial_state(&mut self, saved: &[u8]) -> io::Result<()> {
        catch_panic(|| self.machine.adopt_initial_state(saved))?
    }
}
