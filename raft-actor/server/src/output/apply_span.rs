//! Keeps the library's span `apply` at almost no cost.
//!
//! There is one such span for each command, and most commands log nothing. `tracing_subscriber` would take locks and format
//! the fields of each. This span begins and ends on one thread, so its values stay in a slot of that thread until a line needs
//! them. `Span::current` does not return it, so no program can move it to another thread.

use std::cell::RefCell;
use std::fmt::{self, Debug};

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Metadata, Subscriber};
use tracing_core::span::Current;

use super::log_crate;

const TARGET: &str = "raft_actor::apply";
/// Maximum number of these spans on one thread. Further ones are stored like any other span.
const SLOTS: usize = 4;

thread_local! {
    static SPANS: RefCell<[Slot; SLOTS]> = RefCell::default();
}

#[derive(Default)]
struct Slot {
    name: &'static str,
    /// Keeps its capacity for the next span.
    fields: Vec<(&'static str, Value)>,
    /// Number of clones of the span. Without any, the slot is free.
    handles: u32,
    /// How often the span has been entered and not left.
    entered: u32,
}

enum Value {
    Number(u64),
    Flag(bool),
    /// Any other type, which has to be formatted at once.
    Text(String),
}

impl Visit for Slot {
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.fields.push((field.name(), Value::Number(value)));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.fields.push((field.name(), Value::Flag(value)));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.fields.push((field.name(), Value::Text(format!("{value:?}"))));
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{{", self.name)?;
        for (at, (name, value)) in self.fields.iter().enumerate() {
            let value: &dyn fmt::Display = match value {
                Value::Number(number) => number,
                Value::Flag(flag) => flag,
                Value::Text(text) => text,
            };
            write!(f, "{}{name}={value}", if at == 0 { "" } else { " " })?;
        }
        f.write_str("}")
    }
}

/// Returns `None` while the thread ends, or if the `Debug` of a field logs.
fn with_slots<T>(work: impl FnOnce(&mut [Slot; SLOTS]) -> T) -> Option<T> {
    SPANS.try_with(|slots| Some(work(&mut *slots.try_borrow_mut().ok()?))).ok()?
}

/// Returns the spans that this thread is in, as in `apply{node=1 index=7}:`.
pub(super) fn entered() -> String {
    let describe = |slot: &Slot| format!("{slot}:");
    with_slots(|slots| slots.iter().filter(|slot| slot.entered > 0).map(describe).collect()).unwrap_or_default()
}

/// The slots have the highest ids, which the registry would reach only with billions of open spans.
fn slot_of(id: &Id) -> Option<usize> {
    usize::try_from(u64::MAX - id.into_u64()).ok().filter(|at| *at < SLOTS)
}

/// Returns whether the span has a slot, and changes that.
fn update(id: &Id, change: impl FnOnce(&mut Slot)) -> bool {
    slot_of(id).inspect(|at| _ = with_slots(|slots| change(&mut slots[*at]))).is_some()
}

fn open(span: &Attributes<'_>) -> Option<Id> {
    with_slots(|slots| {
        let (at, slot) = (0..).zip(slots).find(|(_, slot)| slot.handles == 0)?;
        slot.name = span.metadata().name();
        slot.handles = 1;
        slot.entered = 0;
        slot.fields.clear();
        span.record(slot);
        Some(Id::from_u64(u64::MAX - at))
    })?
}

fn is_apply(callsite: &Metadata<'_>) -> bool {
    callsite.is_span() && callsite.target() == TARGET
}

/// The span belongs to the program's lines, whatever the filter says about the library. Records of `log` have passed the filter.
fn skips_filter(callsite: &Metadata<'_>) -> bool {
    is_apply(callsite) || callsite.target() == log_crate::TARGET
}

/// A subscriber that keeps the span `apply` by itself, and passes all else on. A layer cannot hide a span from the registry.
pub(super) struct WithApplySpans<S>(pub(super) S);

impl<S: Subscriber> Subscriber for WithApplySpans<S> {
    fn on_register_dispatch(&self, dispatch: &Dispatch) {
        self.0.on_register_dispatch(dispatch);
    }

    fn register_callsite(&self, callsite: &'static Metadata<'static>) -> Interest {
        if skips_filter(callsite) { Interest::always() } else { self.0.register_callsite(callsite) }
    }

    fn enabled(&self, callsite: &Metadata<'_>) -> bool {
        skips_filter(callsite) || self.0.enabled(callsite)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        self.0.max_level_hint()
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        is_apply(span.metadata()).then(|| open(span)).flatten().unwrap_or_else(|| self.0.new_span(span))
    }

    fn record(&self, id: &Id, values: &Record<'_>) {
        let replace = |slot: &mut Slot| {
            let mut new = Slot::default();
            values.record(&mut new);
            slot.fields.retain(|(name, _)| new.fields.iter().all(|(replaced, _)| replaced != name));
            slot.fields.append(&mut new.fields);
        };
        if !update(id, replace) {
            self.0.record(id, values);
        }
    }

    fn record_follows_from(&self, id: &Id, follows: &Id) {
        if slot_of(id).or(slot_of(follows)).is_none() {
            self.0.record_follows_from(id, follows);
        }
    }

    fn event_enabled(&self, event: &Event<'_>) -> bool {
        self.0.event_enabled(event)
    }

    fn event(&self, event: &Event<'_>) {
        self.0.event(event);
    }

    fn enter(&self, id: &Id) {
        if !update(id, |slot| slot.entered += 1) {
            self.0.enter(id);
        }
    }

    fn exit(&self, id: &Id) {
        if !update(id, |slot| slot.entered = slot.entered.saturating_sub(1)) {
            self.0.exit(id);
        }
    }

    fn clone_span(&self, id: &Id) -> Id {
        if update(id, |slot| slot.handles += 1) { id.clone() } else { self.0.clone_span(id) }
    }

    fn try_close(&self, id: Id) -> bool {
        let mut is_closed = false;
        let release = |slot: &mut Slot| {
            slot.handles = slot.handles.saturating_sub(1);
            is_closed = slot.handles == 0;
        };
        if update(&id, release) { is_closed } else { self.0.try_close(id) }
    }

    fn current_span(&self) -> Current {
        self.0.current_span()
    }
}
