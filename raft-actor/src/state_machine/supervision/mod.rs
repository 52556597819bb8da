//! Lets a handler's panic fail its own call, and nothing else.
//!
//! **The rule: whether a handler has failed is in the log, in the entry of its command.** A member that caught the panic and went on
//! would differ from a corrected build, which replays the same command with success.
//!
//! 1. Before the leader appends commands, it [rehearses](rehearsal) them on a *fork*, which is a copy of its state and its sessions.
//! 2. If a handler panics there, the leader [marks](mark) it in the entry, and continues with a new fork. For a
//!    while, a state machine with several handlers then undoes further panics on the fork itself.
//! 3. No member ever runs a marked handler, whatever its build or its options.
//!
//! **Safety.** The state stays a function of the committed log. A command and its mark are committed or lost together, so a failover, an
//! absent member and a later build need no further rule. Only a fork is ever half changed. A wrong rehearsal either fails a good call on
//! all members alike, or lets a panic through. The members that meet such a panic halt, and keep their votes.
//!
//! **Progress.** By log matching (§5.3), an entry is applied after exactly the entries after which it was rehearsed. So a deterministic
//! handler of the leader's build cannot panic there.

use std::any::Any;

use bytes::Bytes;
use raft_actor_core::LogIndex;

use super::Nesting;

pub(crate) mod mark;
mod rehearsal;
mod silence;
mod watch;

pub(super) use rehearsal::{Fork, Rehearser};
pub(crate) use rehearsal::{HandlerPanic, Purpose, Rehearse, Rehearsed};
pub(crate) use silence::is_rehearsing;

/// An entry, and the number of a handler within it.
type HandlerId = (LogIndex, u16);
/// An entry, the field of its timer, and the type of that timer's message.
type FiredTimer = (LogIndex, &'static str, &'static str);

/// What a state machine and its runner tell each other about the handlers within commands.
#[derive(Debug, Default)]
pub(super) struct Handlers {
    /// The handlers that are marked in the entry that is being applied.
    pub(super) marked: Vec<u16>,
    /// The handler that has begun last.
    last: Option<HandlerId>,
    /// The names of the marked handlers that were skipped.
    names: Vec<(HandlerId, String)>,
    /// Whether the state machine should undo a handler that panics. That costs a copy for each handler, but saves a fork.
    undoes_panics: bool,
    undone: Vec<(HandlerId, silence::CaughtPanic)>,
    /// The last timer of a plain actor that has fired.
    timer: Option<FiredTimer>,
    /// Set while new commands are rehearsed, if their handlers need names.
    watch: Option<watch::HandlerWatch>,
    /// The type of the state machine, while there is a watch.
    actor: &'static str,
    /// The first entry that the watch has kept from running, and `timer` at that moment.
    refused: Option<(LogIndex, Option<FiredTimer>, silence::CaughtPanic)>,
}

impl Handlers {
    /// Returns whether to apply the command of this entry.
    pub(super) fn begin_command(&mut self, index: LogIndex, framed: &[u8], actor: &'static str) -> bool {
        self.actor = actor;
        self.watch.iter_mut().for_each(|watch| watch.next_work = None);
        let has_handler = || super::command::parse_past_key(framed).is_some_and(|parsed| parsed.command.is_some());
        self.watch.is_none() || !has_handler() || self.begin_whole(index, &name_of_command(framed, actor))
    }

    fn begin_whole(&mut self, index: LogIndex, name: &str) -> bool {
        let Some(panic) = self.watch.as_mut().and_then(|watch| watch.begin(name)) else { return true };
        self.refused.get_or_insert((index, self.timer, panic));
        false
    }
}

/// Names a command by its variant. Its values may be secret, so they stay out of the program's output.
fn name_of_command(framed: &[u8], actor: &str) -> String {
    let variant =
        super::command::parse_past_key(framed).and_then(|parsed| crate::encoding::variant_of(parsed.command?));
    variant.map_or_else(|| format!("a command of {actor}"), |variant| format!("the command {variant:.100} of {actor}"))
}

fn name_of_timer((field, message): (&str, &str), actor: &str) -> String {
    format!("the timer {message} in the field {field} of {actor}")
}

/// For a state machine whose commands run several handlers, each of which may fail alone.
impl Nesting<'_> {
    /// Returns whether to run the handler with this number, which must be below 65 535, the same on all members, and unique within this command.
    /// `false` means that it has panicked in the [rehearsal](crate::HostBuilder::supervised). `name` must be the same for each attempt of
    /// this work, because the operator can [let it fail](crate::HostBuilder::fail_handler).
    pub fn begin_handler(&mut self, number: u16, name: &dyn Fn() -> String) -> bool {
        let id = (self.index, number);
        let Some(handlers) = self.handlers.as_deref_mut() else { return true };
        handlers.last = Some(id);
        if handlers.marked.contains(&number) {
            return false;
        }
        let Some(panic) = handlers.watch.as_mut().and_then(|watch| watch.begin(&name())) else { return true };
        handlers.undone.push((id, panic));
        false
    }

    /// Tells the next handler's work from other work with its name, so that the operator can let it fail alone. `work` returns an encoded
    /// value that is the same for each attempt.
    pub fn identify_next_handler(&mut self, work: &dyn Fn() -> Option<Bytes>) {
        if let Some(watch) = self.handlers.as_deref_mut().and_then(|handlers| handlers.watch.as_mut()) {
            watch.next_work = work().map(|encoded| crate::encoding::skipped::hash_of_scalars(&encoded));
        }
    }

    /// Returns whether this is a rehearsal in which to keep a copy of what the next handler may change. If the handler panics, put that
    /// back, [report](Self::report_undone_panic) the panic, and continue as if [`begin_handler`](Self::begin_handler) had refused it.
    pub fn undoes_panics(&self) -> bool {
        self.handlers.as_deref().is_some_and(|handlers| handlers.undoes_panics)
    }

    /// See [`undoes_panics`](Self::undoes_panics).
    pub fn report_undone_panic(&mut self, panic: &(dyn Any + Send)) {
        self.handlers
            .iter_mut()
            .for_each(|handlers| handlers.undone.extend(handlers.last.map(|id| (id, silence::describe(panic)))));
    }

    /// Says for the log which handler [`begin_handler`](Self::begin_handler) has just refused.
    pub fn name_failed_handler(&mut self, name: String) {
        self.handlers.iter_mut().for_each(|handlers| handlers.names.extend(handlers.last.map(|id| (id, name.clone()))));
    }

    /// Lets the alarm of a [`replicated_actor!`](crate::replicated_actor) remove its next due timer without running the handler.
    pub fn drop_next_timer(&mut self) {
        self.drops_timer = true;
    }

    /// Returns whether to run the handler of a timer that was just removed. In an alarm, a mark of handler 0 drops the timer.
    pub(crate) fn begin_timer(&mut self, field: &'static str, message: &'static str) -> bool {
        let index = self.index;
        let Some(handlers) = self.handlers.as_deref_mut() else { return !self.drops_timer };
        handlers.timer = Some((index, field, message));
        !handlers.marked.contains(&0)
            && !self.drops_timer
            && (handlers.watch.is_none()
                || handlers.begin_whole(index, &name_of_timer((field, message), handlers.actor)))
    }
}
