//! Keeps a rehearsal out of the program's output, and learns the place of its panic.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt::{Debug, Write};
use std::panic::{self, AssertUnwindSafe};
use std::sync::LazyLock;

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, NoSubscriber};
use tracing::{Dispatch, Event, Metadata, Subscriber, dispatcher};

use crate::state_machine::api::panics::panic_message;
use crate::state_machine::parts::apply_span::ApplySpan;

thread_local! {
    static IS_REHEARSING: Cell<bool> = const { Cell::new(false) };
    static IS_CATCHING_UP: Cell<bool> = const { Cell::new(false) };
    static PLACE: RefCell<Option<String>> = const { RefCell::new(None) };
}

static SILENCE: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoOutput));

pub(crate) fn is_rehearsing() -> bool {
    IS_REHEARSING.get()
}

/// Returns whether a fork applies entries that are not in the log yet, so that a panic can still refuse them.
pub(crate) fn is_rehearsing_new_entries() -> bool {
    is_rehearsing() && !IS_CATCHING_UP.get()
}

/// Runs work that gives a fork entries of the log. It must not panic.
pub(super) fn catching_up<T>(work: impl FnOnce() -> T) -> T {
    IS_CATCHING_UP.set(true);
    let outcome = work();
    IS_CATCHING_UP.set(false);
    outcome
}

/// The text of a panic, and its place unless the program has replaced the hook.
pub(super) type CaughtPanic = (String, Option<String>);

/// Runs work on a fork, without its lines for the log, and catches its panic.
pub(super) fn silently<T>(work: impl FnOnce() -> T) -> Result<T, CaughtPanic> {
    // Once any thread has set a subscriber, tracing no longer falls back to the crate `log`, in the whole process.
    let has_subscriber = !dispatcher::get_default(Dispatch::is::<NoSubscriber>);
    let _silenced = has_subscriber.then(|| dispatcher::set_default(&SILENCE));
    IS_REHEARSING.set(true);
    let outcome = panic::catch_unwind(AssertUnwindSafe(work));
    IS_REHEARSING.set(false);
    outcome.map_err(|panic| describe(&*panic)).inspect(|_| PLACE.set(None))
}

/// The panic hook calls this for each panic.
pub(super) fn note_place(place: &str) {
    if is_rehearsing() {
        PLACE.set(Some(place.to_owned()));
    }
}

/// Describes the last panic of this thread.
pub(super) fn describe(panic: &(dyn Any + Send)) -> CaughtPanic {
    (panic_message(panic).to_owned(), PLACE.take())
}

/// Formats the lines that another subscriber wants, because their arguments can panic too, and discards them.
struct NoOutput;

impl Subscriber for NoOutput {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::never()
    }

    fn enabled(&self, line: &Metadata<'_>) -> bool {
        line.target() != ApplySpan::TARGET
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::OFF)
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        span.record(&mut Self);
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, values: &Record<'_>) {
        values.record(&mut Self);
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut Self);
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

impl Visit for NoOutput {
    fn record_debug(&mut self, _: &Field, value: &dyn Debug) {
        _ = write!(String::new(), "{value:?}");
    }
}
