//! What a rehearsal needs of a state machine, and of its copy.

use std::ops::{Deref, DerefMut};

use raft_actor_core::{Entries, LogIndex, LogPosition};

use super::disposal::dispose;
use super::handlers::{FailedWork, Handlers};
use super::panic_log::PanicLog;
use super::silence::{catching_up, silently};
use super::watch::HandlerWatch;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::parts::apply_note::HandlerNotes;
use crate::state_machine::parts::slow_clones::SlowClones;

/// The state machine whose state the callers see.
pub(crate) trait Original {
    /// Returns a copy, unless the state cannot be copied or applies no more entries.
    fn fork(&self) -> Option<Box<dyn Fork>>;
    fn digest(&self) -> Digest;
    /// Returns whether the log time has yet to begin, as before the group's first command.
    fn is_initial(&self) -> bool;
    /// Also returns the name of the state's type.
    fn slow_clones(&self) -> (&SlowClones, &'static str);
    /// Returns the notes for a rehearsal, if it gets any.
    fn note_rehearsal(&mut self) -> Option<HandlerNotes>;
}

/// A copy of a state machine with its sessions, which no caller sees.
pub(crate) trait Fork {
    /// Applies those entries that it lacks. Returns `false` if it cannot go on. A panic propagates.
    fn apply(&mut self, entries: &Entries) -> bool;
    /// Returns the last entry that it has applied, or begun to apply.
    fn position(&self) -> LogPosition;
    /// Lets the fork continue after this index, whatever it has applied. Its state then belongs to no log.
    fn move_to(&mut self, index: LogIndex);
    fn handlers(&mut self) -> &mut Handlers;
    fn type_name(&self) -> &'static str;
    /// Returns the state if it is a plain clone. Drops one that a handwritten `Snapshot::fork` has made, which may rely on its thread.
    fn into_clone(self: Box<Self>) -> Option<Box<dyn Send>>;
}

/// How one attempt to apply commands to a fork has ended.
pub(super) enum Attempt {
    /// The fork has applied all commands, and can serve the next rehearsal.
    Applied,
    /// The fork has met an entry that it cannot apply. The state machine will halt there too.
    Stuck,
    /// The fork may be half changed, so no verdict may come from it again.
    Panicked(FailedWork),
    /// The state machine has [asked for a new fork](crate::internal::Nesting::restart_rehearsal).
    Restart,
}

/// A fork whose `Drop` cannot end the thread, although it runs the user's code on a state that may be half changed.
pub(super) struct OwnedFork {
    fork: Option<Box<dyn Fork>>,
    panic_log: PanicLog,
}

impl OwnedFork {
    pub(super) fn new(fork: Box<dyn Fork>, panic_log: PanicLog) -> Self {
        Self { fork: Some(fork), panic_log }
    }

    /// Applies those entries of the log that the fork lacks. Returns whether its state is still exact.
    pub(super) fn catch_up(&mut self, entries: &Entries) -> bool {
        if entries.last_position().is_none_or(|last| last.index <= self.position().index) {
            return true;
        }
        let is_applied = matches!(catching_up(|| self.attempt(entries, &mut None, false)), Attempt::Applied);
        let has_panicked = !self.handlers().take_undone().is_empty();
        self.handlers().clear_reports();
        is_applied && !has_panicked
    }

    /// Applies the entries once, and lends the fork the watch meanwhile.
    pub(super) fn attempt(
        &mut self,
        entries: &Entries,
        watch: &mut Option<HandlerWatch>,
        undoes_panics: bool,
    ) -> Attempt {
        self.handlers().undoes_panics = undoes_panics;
        self.handlers().watch = watch.take();
        let outcome = silently(|| self.apply(entries));
        let index = self.position().index;
        let handlers = self.handlers();
        *watch = handlers.watch.take();
        handlers.undoes_panics = false;
        let refused = handlers.take_refused();
        if std::mem::take(&mut handlers.needs_restart) {
            return Attempt::Restart;
        }
        if let Some(refused) = refused {
            return Attempt::Panicked(refused);
        }
        match outcome {
            Ok(true) => Attempt::Applied,
            Ok(false) => Attempt::Stuck,
            Err(panic) => Attempt::Panicked(handlers.blame(index, panic)),
        }
    }
}

impl Deref for OwnedFork {
    type Target = dyn Fork;

    fn deref(&self) -> &Self::Target {
        self.fork.as_deref().expect("only the drop takes it")
    }
}

impl DerefMut for OwnedFork {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.fork.as_deref_mut().expect("only the drop takes it")
    }
}

impl Drop for OwnedFork {
    fn drop(&mut self) {
        _ = silently(|| {
            if let Some(state) = self.fork.take().and_then(Fork::into_clone) {
                dispose(state, self.panic_log.clone());
            }
        });
    }
}
