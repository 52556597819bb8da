//! Connects a state machine to its [guard](crate::state_machine::guard).

use std::io::{self, Read};

use raft_actor_core::{Entries, GroupId, LogIndex, NodeId, SnapshotMeta};
use tracing::span::EnteredSpan;

use super::{HaltReason, MachineRunner};
use crate::callers::Failure;
use crate::encoding::skipped::{note_lost_fields, take_skipped};
use crate::state_machine::actor::TypeErasedMachine;
use crate::state_machine::digest::catch_panic;
use crate::state_machine::guard::{GuardNotice, Guarded, StateGuard, Verdict, WriteState};
use crate::state_machine::replies::BatchReplies;
use crate::state_machine::snapshots::{SnapshotError, SnapshotStore};
use crate::state_machine::{Digest, InitialState, MachineError, Sessions, StateMachine, command, load};

/// A copy of what the guard wants to know of ordinary writes, so that they do not read its memory.
pub(super) struct Watch {
    node: Option<NodeId>,
    replays_through: LogIndex,
    /// The end of the entries that another build may have applied.
    inherited_through: LogIndex,
    next_mark: Option<LogIndex>,
    pub(super) traces_commands: bool,
}

impl Watch {
    pub(super) fn of(guard: &StateGuard) -> Self {
        let next_mark = guard.next_mark();
        let traces_commands = guard.traces_commands();
        let replays_through = guard.replays_through();
        let inherited_through = if guard.follows_other_build() { replays_through } else { LogIndex::ZERO };
        Self { node: guard.node(), replays_through, inherited_through, next_mark, traces_commands }
    }

    /// The span has the highest level, so that no filter by level shows a line of `apply` without it.
    pub(super) fn enter_span(&self, group: GroupId, index: LogIndex) -> EnteredSpan {
        let node = self.node.map(NodeId::get);
        let replay = index <= self.replays_through;
        tracing::error_span!(target: "raft_actor::apply", "apply", node, group = group.get(), index = index.get(), replay).entered()
    }

    fn enter_span_of_guard(&self, group: GroupId) -> EnteredSpan {
        tracing::error_span!("state", node = self.node.map(NodeId::get), group = group.get()).entered()
    }
}

impl<S: StateMachine> MachineRunner<S> {
    pub(super) fn with_guard<R>(&mut self, work: impl FnOnce(&mut StateGuard, &mut dyn Guarded) -> R) -> R {
        let _span = self.watch.enter_span_of_guard(self.owner.group);
        let mut guard = self.guard.take().expect("the guard catches the panics of the user's code");
        let result = work(&mut guard, self);
        self.watch = Watch::of(&guard);
        self.ends_replay = self.ends_replay | guard.take_ends_replay();
        self.guard = Some(guard);
        result
    }

    /// See [`StateGuard::is_unproven`].
    pub(in crate::state_machine) fn is_unproven(&self) -> bool {
        self.watch.next_mark.is_some() && self.guard.as_ref().is_some_and(|guard| guard.is_unproven(self.applied()))
    }

    /// Like [`apply`](Self::apply), but lets the guard compare the state at each of its marks.
    pub(super) fn apply_past_marks(
        &mut self,
        entries: &Entries,
        replies: &mut BatchReplies<S>,
    ) -> Result<(), HaltReason> {
        let before = self.applied();
        take_skipped();
        while let Some(mark) =
            self.watch.next_mark.filter(|mark| entries.last_position().is_some_and(|last| *mark <= last.index))
        {
            self.replay(&entries.range(self.applied().next(), mark), replies)?;
            self.warn_of_skipped(before);
            let is_unchecked = self.is_unchecked;
            let reached = self.with_guard(|guard, machine| guard.reach_mark(machine, is_unchecked));
            self.is_unchecked &= !reached.map_err(|entry| HaltReason::Poison(Box::new(entry)))?;
            self.waiters.state_replaced();
        }
        if self.watch.next_mark.is_some() { self.replay(entries, replies) } else { self.apply(entries, replies) }?;
        self.warn_of_skipped(before);
        Ok(())
    }

    /// Applies entries before a mark. If a changed build fails at one of them, the rest is skipped, and the guard loads a later state.
    fn replay(&mut self, entries: &Entries, replies: &mut BatchReplies<S>) -> Result<(), HaltReason> {
        let Some(guard) = self.guard.as_ref().filter(|guard| guard.guards_against_failure()) else {
            return self.apply(entries, replies);
        };
        if !guard.has_replay_failed() {
            let before = self.covered.position;
            let (index, what) = match catch_panic(|| self.apply(entries, replies)) {
                Err(panic) => (self.applied(), format!("apply has panicked: {panic}")),
                Ok(Err(HaltReason::Failed(MachineError::Apply { index, source }))) => (index, source.to_string()),
                Ok(outcome) => return outcome,
            };
            self.covered.position = before;
            self.with_guard(|guard, machine| guard.on_replay_failure(machine, index, &what))
                .map_err(|entry| HaltReason::Poison(Box::new(entry)))?;
        }
        self.covered.position =
            entries.last_position().filter(|last| last.index > self.applied()).unwrap_or(self.covered.position);
        Ok(())
    }

    /// Decodes the command of the entry at `index`.
    pub(super) fn decode(&self, index: LogIndex, stored: &[u8]) -> Result<S::Command, String> {
        let command = (const { S::HOOKS.command_decoder })(&self.machine)(stored)?;
        if index <= self.watch.inherited_through {
            note_lost_fields(stored, &command);
        }
        Ok(command)
    }

    /// Warns of the fields that this thread has skipped since the batch after this entry began.
    pub(super) fn warn_of_skipped(&mut self, before: LogIndex) {
        let names = take_skipped();
        let through = self.applied();
        if !names.is_empty() {
            self.with_guard(|guard, _| guard.warn_of_skipped(names, before.next(), through));
        }
    }

    /// Continues from the initial state, if this entry has it.
    pub(super) fn adopt_initial_state(&mut self, entry: &[u8]) -> Result<(), String> {
        if let Some(first) = command::first_state_in_entry(entry) {
            return self.with_guard(|guard, machine| guard.adopt_first_state(machine, first));
        }
        let adopted =
            command::initial_state_in_entry(entry).map_or(Ok(()), |saved| self.machine.adopt_initial_state(saved));
        adopted.map_err(|error| {
            format!("the group's initial state cannot be loaded ({error}); new fields need #[serde(default)]")
        })
    }

    pub(super) fn begin_check(&mut self) -> Result<(), HaltReason> {
        self.is_unchecked &=
            !self.with_guard(|guard, machine| guard.begin_check(machine)).map_err(HaltReason::Failed)?;
        Ok(())
    }

    pub(super) fn trace_command(&mut self, entry: &[u8]) -> Result<(), HaltReason> {
        let Some(command) = command::parse_past_key(entry).and_then(|framed| framed.command) else { return Ok(()) };
        self.with_guard(|guard, machine| guard.trace_command(machine, command)).map_err(HaltReason::Failed)
    }

    pub(super) fn apply_repair(&mut self, index: LogIndex, source: NodeId) -> Result<(), HaltReason> {
        self.with_guard(|guard, _| guard.apply_repair(index, source))
            .map_err(|entry| HaltReason::Poison(Box::new(entry)))?;
        self.is_unchecked = true;
        self.follow_divergence();
        Ok(())
    }

    pub(super) fn pass_repair(&mut self, index: LogIndex) {
        let position = self.covered.position;
        if self.halted.take_if(|halt| matches!(halt, Failure::CannotApply { index: at, .. } if *at == index)).is_none()
        {
            self.with_guard(|guard, _| guard.on_state_chosen(position.index));
            return self.follow_divergence();
        }
        self.with_guard(|guard, _| {
            guard.pass_repair(index);
            guard.notify(GuardNotice::Resumed(position));
        });
    }

    pub(super) fn follow_verdict(&mut self, index: LogIndex, verdict: Verdict) {
        if self.halted.is_none() {
            self.with_guard(|guard, machine| guard.on_verdict(machine, index, verdict));
            self.follow_divergence();
        }
    }

    /// The machine has loaded the snapshot of another member.
    pub(super) fn on_state_replaced(&mut self) {
        let index = self.applied();
        self.with_guard(|guard, _| guard.on_state_replaced(index));
        self.diverged = None;
        self.is_unchecked = false;
    }

    /// Stops or resumes serving, as the guard has decided.
    fn follow_divergence(&mut self) {
        let Some(guard) = &self.guard else { return };
        match (guard.divergence(), self.diverged.is_some()) {
            (Some(entry), false) => {
                self.diverged = Some(entry.failure(true));
                self.publisher.withdraw();
                guard.notify(GuardNotice::Diverged(entry));
                self.waiters().interrupt();
            }
            (None, true) => {
                self.diverged = None;
                guard.notify(GuardNotice::Agrees);
            }
            (Some(_), true) | (None, false) => {}
        }
    }
}

impl<S: StateMachine> Guarded for MachineRunner<S> {
    fn covered(&self) -> &SnapshotMeta {
        &self.covered
    }

    fn snapshots(&self) -> &SnapshotStore {
        &self.snapshots
    }

    fn digest(&self) -> (Digest, Box<dyn Send>) {
        (Digest::of_machine(&self.machine), Box::new(self.existence_guard()))
    }

    fn commit(&mut self) -> Result<(), MachineError> {
        Self::commit(self)
    }

    fn freeze(&self) -> Result<(u32, WriteState), SnapshotError> {
        let frozen = self.freeze_unless_halted()?;
        let sessions = self.sessions.frozen();
        Ok((sessions.snapshot_format(), Box::new(move |out| sessions.save(out).and_then(|()| S::save(frozen, out)))))
    }

    fn check_of_saved(&self) -> fn(&mut dyn Read) -> Result<(), SnapshotError> {
        crate::state_machine::saving::check::<S>
    }

    fn digest_of_saved(&self, body: &mut dyn Read) -> Option<io::Result<Digest>> {
        let load = S::loader_of_new_state()?;
        Some(catch_panic(|| Sessions::load(body).and_then(|_| Ok(Digest::of_machine(&load(body)?)))).flatten())
    }

    fn load(&mut self, body: &mut dyn Read) -> Result<Sessions, SnapshotError> {
        let known = self.machine.version();
        load(&mut self.machine, known, body)
    }

    fn continue_from(&mut self, covered: SnapshotMeta, sessions: Sessions) {
        self.covered = covered;
        self.sessions.replace(sessions);
        self.follow_loaded_sessions();
    }

    fn describe_initial_state(&self) -> InitialState {
        InitialState::of(&self.machine)
    }

    fn adopt_initial_state(&mut self, saved: &[u8]) -> io::Result<()> {
        catch_panic(|| self.machine.adopt_initial_state(saved))?
    }
}
