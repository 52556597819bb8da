//! The runner's access to the guard.

use raft_actor_core::{GroupId, LogIndex, LogPosition, NodeId, Term};
use tracing::span::EnteredSpan;

use super::machine::Guarded;
use super::state_guard::StateGuard;
use crate::callers::Fault;
use crate::encoding::skipped::take_skipped;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::apply_span::{ApplySpan, EnteredApplySpan};

/// The guard, with a copy of all that an ordinary write needs of it. So such a write does not read the guard's memory.
pub(crate) struct GuardLink {
    guard: Box<StateGuard>,
    group: GroupId,
    node: Option<NodeId>,
    replays_through: LogIndex,
    /// The end of the entries that another build may have applied.
    inherited_through: LogIndex,
    compares_commands: bool,
    /// The term whose commands the guard need not hear of again until it next works, which it does at each check.
    admitted_term: Option<Term>,
    /// Whether the guard knows of an answer since it last worked.
    knows_of_answer: bool,
    /// See [`StateGuard::next_comparison`].
    next_comparison: Option<LogIndex>,
    /// Whether the state has changed since the last check.
    is_unchecked: bool,
    /// Whether the member has started after another build, and has met no check since.
    awaits_first_check: bool,
    /// Whether the guard has asked for a snapshot since the last report.
    ends_replay: bool,
}

impl GuardLink {
    pub(crate) fn new(mut guard: Box<StateGuard>, group: GroupId) -> Self {
        Self {
            group,
            node: guard.setup().node,
            replays_through: guard.setup().rules.replays_through.index,
            inherited_through: guard.inherited_log_end(),
            compares_commands: guard.setup().compared_commands().is_some(),
            admitted_term: None,
            knows_of_answer: false,
            next_comparison: guard.next_comparison(),
            is_unchecked: guard.at_start().is_from_database,
            awaits_first_check: guard.at_start().follows_mixed_build,
            ends_replay: guard.take_wish_for_snapshot(),
            guard,
        }
    }

    pub(crate) fn get(&self) -> &StateGuard {
        &self.guard
    }

    /// Lets the guard work, and renews the copy.
    pub(crate) fn with<R>(&mut self, work: impl FnOnce(&mut StateGuard) -> R) -> R {
        let _span = self.enter_guard_span();
        let result = work(&mut self.guard);
        self.admitted_term = None;
        self.knows_of_answer = false;
        self.next_comparison = self.guard.next_comparison();
        self.ends_replay |= self.guard.take_wish_for_snapshot();
        result
    }

    fn enter_guard_span(&self) -> EnteredSpan {
        tracing::error_span!("state", node = self.node.map(NodeId::get), group = self.group.get()).entered()
    }

    /// Fails if this member must not apply the command at this position.
    #[inline]
    pub(crate) fn admit_command(&mut self, position: LogPosition) -> Result<(), Box<Fault>> {
        if self.admitted_term == Some(position.term) { Ok(()) } else { self.admit_first_command(position) }
    }

    #[cold]
    fn admit_first_command(&mut self, position: LogPosition) -> Result<(), Box<Fault>> {
        self.with(|guard| guard.admit_command(position))?;
        self.admitted_term = Some(position.term);
        Ok(())
    }

    /// Call this before a caller gets the result of the command at this index.
    #[inline]
    pub(crate) fn before_answer(&mut self, index: LogIndex) {
        if !std::mem::replace(&mut self.knows_of_answer, true) {
            self.guard.on_answer(index);
        }
    }

    /// Notes that a command is about to change the state, and returns the span of the lines that it logs.
    pub(crate) fn begin_command(&mut self, index: LogIndex) -> EnteredApplySpan {
        self.is_unchecked = true;
        ApplySpan::enter(self.node, self.group, index, self.is_replayed(index))
    }

    /// Returns whether the log had this entry before the start.
    #[inline]
    pub(crate) fn is_replayed(&self, index: LogIndex) -> bool {
        index <= self.replays_through
    }

    /// Notes that the state has changed without a command.
    pub(crate) fn note_change(&mut self) {
        self.is_unchecked = true;
    }

    #[inline]
    pub(crate) fn is_unchecked(&self) -> bool {
        self.is_unchecked || self.awaits_first_check
    }

    #[inline]
    pub(crate) fn take_ends_replay(&mut self) -> bool {
        std::mem::take(&mut self.ends_replay)
    }

    /// Returns whether another build may have applied this entry.
    #[inline]
    pub(crate) fn is_inherited(&self, index: LogIndex) -> bool {
        index <= self.inherited_through
    }

    /// Returns whether the guard takes a digest after each command.
    #[inline]
    pub(crate) fn compares_commands(&self) -> bool {
        self.compares_commands
    }

    /// Returns the next entry after which [`compare_replay`](Self::compare_replay) has to be called.
    #[inline]
    pub(crate) fn next_comparison(&self) -> Option<LogIndex> {
        self.next_comparison
    }

    /// See [`StateGuard::is_unproven`].
    #[inline]
    pub(crate) fn is_unproven(&self, applied: LogIndex) -> bool {
        self.next_comparison.is_some() && self.guard.is_unproven(applied)
    }

    /// Compares the replayed state with the recorded one. Fails if the member must halt.
    pub(crate) fn compare_replay(&mut self, machine: &mut dyn Guarded) -> Result<(), Fault> {
        let has_unchecked = self.is_unchecked;
        let is_confirmed = self.with(|guard| guard.compare_replay(machine, has_unchecked))?;
        if is_confirmed {
            self.is_unchecked = false;
        }
        Ok(())
    }

    /// Applies the entry of a check.
    pub(crate) fn begin_check(&mut self, machine: &mut dyn Guarded) -> Result<(), MachineError> {
        let is_new = self.with(|guard| guard.begin_check(machine))?;
        if is_new {
            self.is_unchecked = false;
            self.awaits_first_check = false;
        }
        Ok(())
    }

    /// The machine has loaded the snapshot of another member, or has taken charge of its state, which ends at this entry.
    pub(crate) fn on_state_replaced(&mut self, index: LogIndex) {
        self.with(|guard| guard.on_state_replaced(index));
        self.is_unchecked = false;
    }

    /// Warns of the fields that this thread has skipped while it applied the entries after `before` and through `applied`.
    pub(crate) fn warn_of_skipped(&mut self, before: LogIndex, applied: LogIndex) {
        let names = take_skipped();
        if !names.is_empty() {
            self.with(|guard| guard.warn_of_skipped(names, before.next(), applied));
        }
    }
}
