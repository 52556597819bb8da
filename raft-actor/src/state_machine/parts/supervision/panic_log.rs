//! Logs the panics of a supervised state machine, and keeps them from the program's panic hook, which might end the process.
//!
//! Only the hook of a process sees the place and the stack of a panic. So the library installs one, which passes all other panics to
//! the hook that was there before.
//!
//! The hook only walks the stack. To print a backtrace, the process has to read its symbols, which can take seconds. The caller would
//! time out meanwhile, or the leader would count as slow and hand over. So another thread does that.

use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::panic::PanicHookInfo;
use std::sync::{Arc, Once};

use tokio::sync::watch;

use super::silence::{is_rehearsing, note_place};
use crate::contained_panics::filter_hook;
use crate::state_machine::api::panics::{catch_panic, panic_message};
use crate::state_machine::parts::background::HostBudget;
use crate::tasks::spawn_detached;

thread_local! {
    /// Is set while a supervised state machine works on this thread.
    static RECORDING: RefCell<Option<Recording>> = const { RefCell::new(None) };
}

static INSTALL_HOOK: Once = Once::new();

/// Where the panics of a state machine go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PanicOutput {
    /// The program is not supervised, so its hook gets all panics.
    Hook,
    Log,
    /// The program's hook also gets the first panic at each place.
    LogAndHook,
}

/// Logs the panics of one member.
#[derive(Clone)]
pub(crate) struct PanicLog {
    pub(crate) output: PanicOutput,
    /// Knows the places that have had their backtrace.
    pub(crate) budget: Arc<HostBudget>,
    pub(crate) may_start_threads: bool,
    /// A group that stops waits for each clone, so its process does not end before the backtrace is written.
    pub(crate) exists: watch::Sender<()>,
}

struct Recording {
    output: PanicOutput,
    budget: Arc<HostBudget>,
    panics: Vec<RecordedPanic>,
}

struct RecordedPanic {
    text: String,
    place: String,
    is_in_rehearsal: bool,
    backtrace: Option<Backtrace>,
}

/// Logs the recorded panics when it is dropped, so that a panic which nothing catches is logged too.
struct LogAtEnd<'a>(&'a PanicLog);

impl Drop for LogAtEnd<'_> {
    fn drop(&mut self) {
        for panic in RECORDING.take().into_iter().flat_map(|recording| recording.panics) {
            self.0.log(panic);
        }
    }
}

impl PanicLog {
    /// Runs work of the state machine, and then logs its panics.
    pub(crate) fn record<T>(&self, work: impl FnOnce() -> T) -> T {
        let _log_at_end = (self.output != PanicOutput::Hook).then(|| self.begin_recording());
        work()
    }

    fn begin_recording(&self) -> LogAtEnd<'_> {
        INSTALL_HOOK.call_once(install_hook);
        RECORDING.set(Some(Recording { output: self.output, budget: Arc::clone(&self.budget), panics: Vec::new() }));
        LogAtEnd(self)
    }

    fn log(&self, RecordedPanic { text, place, is_in_rehearsal, backtrace }: RecordedPanic) {
        let line = format!("the state machine panicked at {place}: {text:?}");
        // The leader logs a panic of a rehearsal together with the name of its handler.
        if !is_in_rehearsal {
            crate::log::error!("{line}");
        }
        print_without_subscriber(&line);
        let Some(backtrace) = backtrace else { return };
        let exists = self.exists.clone();
        let log_backtrace = move || {
            let lines = format!("the first panic at {place}, {text:?}, has this backtrace:\n{backtrace}");
            tracing::error!(target: crate::log::BACKTRACE_TARGET, "{lines}");
            print_without_subscriber(&lines);
            drop(exists);
        };
        if !self.may_start_threads {
            log_backtrace();
        } else if let Err(error) = spawn_detached("raft-backtrace", Box::new(log_backtrace)) {
            crate::log::warn!(%error, "the backtrace of a panic is missing, because no thread could be started for it");
        }
    }
}

/// Runs work whose panics prove nothing, so that neither the log nor the program's hook gets them.
pub(super) fn without_recording<T>(work: impl FnOnce() -> T) -> T {
    let recording = RECORDING.take();
    let result = work();
    RECORDING.set(recording);
    result
}

impl Recording {
    /// Returns whether the program's hook gets this panic too.
    fn add(&mut self, info: &PanicHookInfo<'_>, place: String) -> bool {
        let is_first = self.budget.is_first_panic_at(&place);
        let wants_backtrace = is_first && std::env::var_os("RUST_BACKTRACE").is_none_or(|value| value != "0");
        self.panics.push(RecordedPanic {
            text: format!("{:.1000}", panic_message(info.payload())),
            place,
            is_in_rehearsal: is_rehearsing(),
            backtrace: wants_backtrace.then(Backtrace::force_capture),
        });
        is_first && self.output == PanicOutput::LogAndHook
    }
}

fn install_hook() {
    // A panic that cannot unwind ends the process, so nothing could log it later.
    filter_hook(|info| cfg!(panic = "abort") || belongs_to_program(info));
}

/// Records a panic of a supervised state machine. Returns whether the program's hook gets the panic.
fn belongs_to_program(info: &PanicHookInfo<'_>) -> bool {
    let place = info.location().map(ToString::to_string).unwrap_or_default();
    note_place(&place);
    // The variable is gone while its thread ends.
    let verdict = RECORDING.try_with(|recording| Some(recording.borrow_mut().as_mut()?.add(info, place)));
    verdict.ok().flatten().unwrap_or_else(|| !is_rehearsing())
}

/// Without a subscriber, a panic still belongs on standard error. A test captures `eprintln!`, which panics if the reader has exited.
fn print_without_subscriber(line: &str) {
    if !tracing::enabled!(tracing::Level::ERROR) {
        _ = catch_panic(|| eprintln!("{line}"));
    }
}

/// Warns if a panic ends this process, because the library then contains no panic.
pub(crate) fn warn_if_panics_abort(panics_abort: bool) {
    if panics_abort {
        crate::log::warn!(
            "this program was built with panic = \"abort\", so every panic ends its process, and supervision cannot catch one. A call \
             that panics is retried at the next leader, and can end a majority of the nodes. Remove that setting from the profile"
        );
    }
}
