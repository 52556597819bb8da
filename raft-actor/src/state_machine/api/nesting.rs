//! What a state machine needs to give others within itself the same guarantees, as a shard does for its entities.

use std::any::Any;
use std::fmt::Debug;
use std::io;
use std::panic::Location;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use raft_actor_core::LogIndex;
use serde::Serialize;

use super::date_and_random::GivenDate;
use super::rollback::Rollback;
use super::told::{Told, ToldMark, ToldMessage};
use super::variants::VariantRecorder;

/// The part of an [`ApplyContext`](crate::ApplyContext) for a state machine that contains others.
#[derive(Debug)]
pub struct Nesting<'a> {
    /// A value that the enclosing state machine attaches, as a shard does for its entities. The framework leaves it empty.
    pub extension: Option<Box<dyn Requests>>,
    pub(crate) index: LogIndex,
    pub(crate) date: Option<Box<GivenDate>>,
    /// Whether a fixed date and seed stand in for missing ones.
    pub(crate) is_for_test: bool,
    pub(crate) failed: Option<io::Error>,
    /// Only the framework's own contexts have it.
    pub(crate) variants: Option<&'a mut VariantRecorder>,
    /// `None` unless the entry has a mark, or is rehearsed.
    pub(crate) handlers: Option<&'a mut (dyn HandlerSupervisor + 'static)>,
    pub(crate) drops_timer: bool,
    /// The last id that any outbox has given. It stays 0 if each outbox counts for itself.
    last_outbox_id: AtomicU64,
    pub(crate) has_stepped_outbox: bool,
    pub(crate) rollback: Option<Rollback>,
    pub(crate) ends_replay: bool,
    pub(crate) may_await_snapshot: bool,
    /// The field with `#[actor]` whose command is being applied.
    pub(crate) actor_field: Option<&'static str>,
    pub(crate) told: Option<Box<Told>>,
}

/// What a handler has asked of the state machine that encloses it. An atomic handler takes that back if it fails.
pub trait Requests: Any + Debug + Send + Sync {
    /// Returns numbers that say how far the requests have come.
    fn mark(&mut self) -> RequestsMark;
    /// Drops all that was asked since that mark.
    fn rewind(&mut self, mark: RequestsMark);
}

/// See [`Requests::mark`].
pub type RequestsMark = [u64; 5];

/// What a context has collected before an atomic handler. It leaves out the random numbers, a failed disk, and the need for a revision.
#[derive(Debug, Clone, Copy)]
pub struct Mark {
    told: ToldMark,
    last_outbox_id: u64,
    requests: RequestsMark,
}

/// Decides which handlers of a command run, and learns of those that panic. The methods of [`Nesting`] with the same names explain these.
pub(crate) trait HandlerSupervisor: Debug + Send + Sync {
    fn begin_handler(&mut self, index: LogIndex, number: u16, name: &dyn Fn() -> String) -> bool;
    fn identify_next_handler(&mut self, work: &dyn Fn() -> Option<Bytes>);
    fn undoes_panics(&self) -> bool;
    fn report_undone_panic(&mut self, panic: &(dyn Any + Send));
    fn restart_rehearsal(&mut self);
    fn name_failed_handler(&mut self, name: String);
    fn begin_timer(&mut self, timer: FiredTimer, is_dropped: bool) -> bool;
    fn begin_told_message(&mut self, message: BegunMessage);
}

/// A told message whose handler runs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BegunMessage {
    pub(crate) index: LogIndex,
    /// The type of the receiver.
    pub(crate) actor: &'static str,
    /// The user's call of `tell`.
    pub(crate) place: &'static Location<'static>,
}

/// A timer of a plain actor whose deadline has come.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FiredTimer {
    /// The entry of the alarm.
    pub(crate) index: LogIndex,
    /// The root's field that holds the actor, if that is nested.
    pub(crate) actor_field: Option<&'static str>,
    /// The actor's field that holds the timer.
    pub(crate) field: &'static str,
    /// The type of the timer's message.
    pub(crate) message: &'static str,
}

/// The error of [`Nesting::halt_at_unknown_command`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct UnknownInnerCommand(String);

impl Nesting<'_> {
    pub(crate) const fn new(index: LogIndex) -> Self {
        Self {
            extension: None,
            index,
            date: None,
            is_for_test: false,
            failed: None,
            variants: None,
            handlers: None,
            drops_timer: false,
            last_outbox_id: AtomicU64::new(0),
            has_stepped_outbox: false,
            rollback: None,
            ends_replay: false,
            may_await_snapshot: true,
            actor_field: None,
            told: None,
        }
    }

    /// Returns the id for a new message, which is at least `lowest`.
    pub(crate) fn next_outbox_id(&self, lowest: u64) -> u64 {
        let last @ 1.. = self.last_outbox_id.load(Ordering::Relaxed) else { return lowest };
        let id = lowest.max(last.saturating_add(1));
        self.last_outbox_id.store(id, Ordering::Relaxed);
        id
    }

    /// Returns the point to which [`rewind`](Self::rewind) goes back.
    pub fn mark(&mut self) -> Mark {
        Mark {
            told: self.told.as_deref().map(Told::mark).unwrap_or_default(),
            last_outbox_id: *self.last_outbox_id.get_mut(),
            requests: self.extension.as_deref_mut().map(Requests::mark).unwrap_or_default(),
        }
    }

    /// Undoes what a handler has asked of this context since the mark.
    #[cold]
    pub fn rewind(&mut self, mark: Mark) {
        self.told.iter_mut().for_each(|told| told.rewind(mark.told));
        *self.last_outbox_id.get_mut() = mark.last_outbox_id;
        self.extension.iter_mut().for_each(|requests| requests.rewind(mark.requests));
    }

    /// Takes the error of [`fail`](crate::ApplyContext::fail), for a state machine that has passed this context to one within itself.
    pub fn take_failure(&mut self) -> Option<io::Error> {
        self.failed.take()
    }

    /// Reports that this build cannot decode a command within this one. The member then applies nothing more, but still votes and
    /// stores the log. A state on disk must be unchanged, because this command is applied again at the next start.
    pub fn halt_at_unknown_command(&mut self, error: String) {
        self.failed.get_or_insert_with(|| io::Error::other(UnknownInnerCommand(error)));
    }

    /// Adds the variants of a command within this one to the list with which snapshots keep older builds out. The
    /// [decoder](crate::extension::Hooks::command_decoder) has to report serde's error for the beginning of such a command.
    pub fn list_command(&mut self, command: &impl Serialize) {
        self.variants.iter_mut().for_each(|variants| variants.record(command));
    }

    /// Returns that list, for a copy of the state that is no snapshot. It may differ between members.
    pub fn listed_commands(&self) -> Bytes {
        self.variants.as_ref().map(|variants| variants.export()).unwrap_or_default()
    }

    /// Adds the [list](Self::listed_commands) of a copy to this group's.
    ///
    /// # Errors
    /// If this build is too old for one of the commands.
    pub fn adopt_listed_commands(&mut self, listed: &[u8]) -> io::Result<()> {
        match &mut self.variants {
            Some(variants) if !listed.is_empty() => variants.import(listed),
            _ => Ok(()),
        }
    }

    /// Returns the place of the last id that an outbox has given. If you set it above 0, all outboxes continue from there.
    pub fn last_outbox_id_mut(&mut self) -> &mut u64 {
        self.last_outbox_id.get_mut()
    }

    /// Returns whether the command was the [step](crate::collections::Outbox::step) of a worker, for a field under `outboxes`.
    pub fn has_stepped_outbox(&self) -> bool {
        self.has_stepped_outbox
    }
}

/// For a state machine whose commands run several handlers, each of which may fail alone.
impl Nesting<'_> {
    /// Returns whether to run the handler with this number, which must be below 65 535, the same on all members, and unique within this command.
    /// `false` means that it has panicked in the [rehearsal](crate::HostBuilder::supervised). `name` must be the same for each attempt of
    /// this work, because the operator can [let it fail](crate::HostBuilder::fail_handler).
    pub fn begin_handler(&mut self, number: u16, name: &dyn Fn() -> String) -> bool {
        self.handlers.as_deref_mut().is_none_or(|handlers| handlers.begin_handler(self.index, number, name))
    }

    /// Tells the next handler's work from other work with its name, so that the operator can let it fail alone. `work` returns an encoded
    /// value that is the same for each attempt.
    pub fn identify_next_handler(&mut self, work: &dyn Fn() -> Option<Bytes>) {
        if let Some(handlers) = &mut self.handlers {
            handlers.identify_next_handler(work);
        }
    }

    /// Returns whether this is a rehearsal in which to keep a copy of what the next handler may change. If the handler panics, put that
    /// back, [report](Self::report_undone_panic) the panic, and continue as if [`begin_handler`](Self::begin_handler) had refused it.
    pub fn undoes_panics(&self) -> bool {
        self.handlers.as_deref().is_some_and(|handlers| handlers.undoes_panics())
    }

    /// Reports that the last handler has panicked on a [fork](crate::Snapshot::fork), and that no later handler will see its changes. See
    /// [`undoes_panics`](Self::undoes_panics).
    pub fn report_undone_panic(&mut self, panic: &(dyn Any + Send)) {
        if let Some(handlers) = &mut self.handlers {
            handlers.report_undone_panic(panic);
        }
    }

    /// Lets the rehearsal begin again on a new fork, because this handler needs a part of the state that a
    /// [reported](Self::report_undone_panic) panic has left half changed. Do not run the handler.
    pub fn restart_rehearsal(&mut self) {
        if let Some(handlers) = &mut self.handlers {
            handlers.restart_rehearsal();
        }
    }

    /// Says for the log which handler [`begin_handler`](Self::begin_handler) has just refused.
    pub fn name_failed_handler(&mut self, name: String) {
        if let Some(handlers) = &mut self.handlers {
            handlers.name_failed_handler(name);
        }
    }

    /// Lets the alarm of a [`replicated_actor!`](crate::replicated_actor) remove its next due timer without running the handler.
    pub fn drop_next_timer(&mut self) {
        self.drops_timer = true;
    }

    /// Ends a command. It panics if the handler has told a message that no root has passed on.
    #[inline]
    pub fn refuse_told_messages(&self) {
        if let Some(told) = &self.told {
            told.refuse_leftover();
        }
    }

    /// Lets the log name this message if its handler panics.
    pub(crate) fn begin_told_message(&mut self, told: &ToldMessage) {
        if let Some(handlers) = &mut self.handlers {
            handlers.begin_told_message(BegunMessage { index: self.index, actor: told.actor_name, place: told.place });
        }
    }

    /// Returns whether to run the handler of a timer that was just removed. In an alarm, a mark of handler 0 drops the timer.
    pub(crate) fn begin_timer(&mut self, field: &'static str, message: &'static str) -> bool {
        let timer = FiredTimer { index: self.index, actor_field: self.actor_field, field, message };
        match &mut self.handlers {
            Some(handlers) => handlers.begin_timer(timer, self.drops_timer),
            None => !self.drops_timer,
        }
    }
}
