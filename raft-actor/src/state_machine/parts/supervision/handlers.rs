//! Decides which handlers of an entry run, and collects what happens to them in a rehearsal.

use std::any::Any;
use std::collections::BTreeMap;

use bytes::Bytes;
use raft_actor_core::LogIndex;

use super::silence::{self, CaughtPanic};
use super::watch::HandlerWatch;
use crate::state_machine::api::nesting::{BegunMessage, FiredTimer, HandlerSupervisor};

/// An entry, and the number of a handler within it.
pub(super) type HandlerId = (LogIndex, u16);

/// The supervision of one state machine, or of one fork.
pub(crate) struct Supervision {
    /// Whether a panic only halts the state machine, and does not stop the group.
    halts_at_panic: bool,
    is_fork: bool,
    /// Only a fork and an entry with a mark create these, so an ordinary write pays nothing.
    handlers: Option<Box<Handlers>>,
}

impl Supervision {
    pub(crate) fn new(halts_at_panic: bool) -> Self {
        Self { halts_at_panic, is_fork: false, handlers: None }
    }

    pub(crate) fn of_fork() -> Self {
        Self { halts_at_panic: false, is_fork: true, handlers: Some(Box::default()) }
    }

    pub(crate) fn halts_at_panic(&self) -> bool {
        self.halts_at_panic
    }

    pub(crate) fn handlers(&mut self) -> &mut Handlers {
        self.handlers.get_or_insert_default()
    }

    /// Returns what the state machine has to ask before each handler, if any handler may be skipped.
    #[inline]
    pub(crate) fn supervisor(&mut self) -> Option<&mut (dyn HandlerSupervisor + 'static)> {
        self.handlers.as_deref_mut().map(|handlers| handlers as _)
    }

    /// Returns whether to apply this command of a state machine with the type `actor`.
    #[inline]
    pub(crate) fn begin_command(&mut self, index: LogIndex, command: &[u8], actor: &'static str) -> bool {
        self.handlers.as_mut().is_none_or(|handlers| handlers.begin_command(index, command, actor))
    }

    /// Keeps these handlers of this entry from running.
    pub(crate) fn begin_marked_entry(&mut self, index: LogIndex, numbers: Vec<u16>) {
        self.handlers().marked = numbers.into_iter().map(|number| (index, number)).collect();
    }

    pub(crate) fn end_marked_entry(&mut self) {
        if !self.is_fork {
            self.handlers = None;
        }
    }
}

/// A panic in a rehearsal, with the work that has caused it.
#[derive(Debug)]
pub(super) struct FailedWork {
    pub(super) index: LogIndex,
    /// The handler of that entry that has begun last. `None` if the entry has no separate handlers.
    pub(super) handler: Option<u16>,
    /// The last timer of that entry that has fired.
    pub(super) timer: Option<FiredTimer>,
    /// The last told message of that entry whose handler has begun.
    pub(super) told: Option<BegunMessage>,
    pub(super) panic: CaughtPanic,
}

/// What a state machine and its runner tell each other about the handlers within commands.
#[derive(Debug, Default)]
pub(crate) struct Handlers {
    /// The handlers in the last mark. Each names its entry, so a mark that a panic has left behind skips nothing in later entries.
    marked: Vec<HandlerId>,
    /// The handler that has begun last.
    last: Option<HandlerId>,
    /// The names of the marked handlers that were skipped.
    names: Vec<(HandlerId, String)>,
    /// Whether the state machine should undo a handler that panics. That costs a copy for each handler, but saves a fork.
    pub(super) undoes_panics: bool,
    undone: Vec<(HandlerId, CaughtPanic)>,
    /// Whether the state machine has found its fork unfit. No further handler runs then.
    pub(super) needs_restart: bool,
    /// The last timer of a plain actor that has fired.
    timer: Option<FiredTimer>,
    told: Option<BegunMessage>,
    /// Set while new commands are rehearsed, if their handlers need names.
    pub(super) watch: Option<HandlerWatch>,
    /// The type of the state machine, while there is a watch.
    actor: &'static str,
    /// The first entry that the watch has kept from running.
    refused: Option<FailedWork>,
}

impl Handlers {
    fn begin_command(&mut self, index: LogIndex, command: &[u8], actor: &'static str) -> bool {
        self.actor = actor;
        self.told = None;
        let Some(watch) = &mut self.watch else { return true };
        watch.next_work = None;
        self.begin_whole(index, &name_of_command(Some(command), actor))
    }

    /// Returns whether to run work that can only fail together with its whole entry.
    fn begin_whole(&mut self, index: LogIndex, name: &str) -> bool {
        let Some(panic) = self.watch.as_mut().and_then(|watch| watch.begin(name)) else { return true };
        if self.refused.is_none() {
            self.refused = Some(self.failed_work(index, None, panic));
        }
        false
    }

    fn failed_work(&self, index: LogIndex, handler: Option<u16>, panic: CaughtPanic) -> FailedWork {
        let told = self.told.filter(|told| told.index == index);
        FailedWork { index, handler, timer: self.timer.filter(|timer| timer.index == index), told, panic }
    }

    /// Returns the work that was running when the fork panicked at this entry.
    pub(super) fn blame(&self, index: LogIndex, panic: CaughtPanic) -> FailedWork {
        let handler = self.last.filter(|(its, _)| *its == index).map(|(_, number)| number);
        self.failed_work(index, handler, panic)
    }

    /// Returns the handlers whose panics the state machine has undone, or which the watch has kept from running.
    pub(super) fn take_undone(&mut self) -> Vec<FailedWork> {
        let undone = std::mem::take(&mut self.undone).into_iter();
        undone.map(|((index, number), panic)| self.failed_work(index, Some(number), panic)).collect()
    }

    pub(super) fn take_refused(&mut self) -> Option<FailedWork> {
        self.refused.take()
    }

    /// Returns the names of the marked handlers that were skipped since the last call.
    pub(super) fn take_names(&mut self) -> BTreeMap<HandlerId, String> {
        self.names.drain(..).collect()
    }

    /// Forgets the names and the undone panics.
    pub(super) fn clear_reports(&mut self) {
        self.names.clear();
        self.undone.clear();
    }
}

impl HandlerSupervisor for Handlers {
    fn begin_handler(&mut self, index: LogIndex, number: u16, name: &dyn Fn() -> String) -> bool {
        let id = (index, number);
        self.last = Some(id);
        if self.needs_restart || self.marked.contains(&id) {
            return false;
        }
        let Some(panic) = self.watch.as_mut().and_then(|watch| watch.begin(&name())) else { return true };
        self.undone.push((id, panic));
        false
    }

    fn identify_next_handler(&mut self, work: &dyn Fn() -> Option<Bytes>) {
        if let Some(watch) = &mut self.watch {
            watch.next_work = work().map(|encoded| crate::encoding::skipped::hash_of_scalars(&encoded));
        }
    }

    fn undoes_panics(&self) -> bool {
        self.undoes_panics
    }

    fn report_undone_panic(&mut self, panic: &(dyn Any + Send)) {
        if let Some(id) = self.last {
            self.undone.push((id, silence::describe(panic)));
        }
    }

    fn restart_rehearsal(&mut self) {
        self.needs_restart = true;
    }

    fn name_failed_handler(&mut self, name: String) {
        if let Some(id) = self.last {
            self.names.push((id, name));
        }
    }

    fn begin_told_message(&mut self, message: BegunMessage) {
        self.told = Some(message);
    }

    fn begin_timer(&mut self, timer: FiredTimer, is_dropped: bool) -> bool {
        self.timer = Some(timer);
        if is_dropped || self.marked.contains(&(timer.index, 0)) {
            return false;
        }
        self.watch.is_none() || self.begin_whole(timer.index, &name_of_timer(timer, self.actor))
    }
}

/// Names a command by its variant. Its values may be secret, so they stay out of the program's output.
pub(super) fn name_of_command(command: Option<&[u8]>, actor: &str) -> String {
    match command.and_then(crate::encoding::path_of_variant) {
        Some(variant) => format!("the command {variant:.100} of {actor}"),
        None => format!("a command of {actor}"),
    }
}

pub(super) fn name_of_timer(FiredTimer { actor_field, field, message, .. }: FiredTimer, actor: &str) -> String {
    let within = actor_field.map(|outer| format!("{outer}.")).unwrap_or_default();
    format!("the timer {message} in the field {within}{field} of {actor}")
}
