//! What the expansion of [`replicated_actor!`](crate::replicated_actor) uses.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

pub use actix::Message;
pub use serde;

pub use crate::state_machine::handler_times::HandlerSite;
pub use crate::state_machine::old_rules::unnamed_fields;
use crate::state_machine::query_context::with_date;
use crate::state_machine::supervision::is_rehearsing;
use crate::state_machine::{ApplyContext, QueryContext, old_rules};

#[derive(Message)]
#[rtype(result = "()")]
pub enum NoMessage {}

/// `next`: the deadline of the next timer, and how many timers still have it.
pub fn identify_timer(ctx: &mut ApplyContext<'_>, next: &dyn Fn() -> Option<(Duration, usize)>) {
    ctx.nesting.identify_next_handler(&|| crate::encoding::encode_to_bytes(&format!("{:?}", next()?)).ok());
}

/// Returns the log time and the date of a command, by which the timers of all fields get their order.
pub fn present_of(ctx: &ApplyContext<'_>) -> QueryContext {
    with_date(QueryContext::new(ctx.index(), ctx.time(), ctx.version()), ctx.now_if_given())
}

/// Returns a context in which everything with `#[since]` has begun.
pub fn in_last_version() -> QueryContext {
    QueryContext::default().with_version(u32::MAX)
}

/// What a handler has returned. Behind a reference, a call finds [`IsResult`] first, if it is a `Result`.
pub struct Returned<R>(pub R);

pub trait IsResult {
    fn is_error(&self) -> bool;
}

impl<T, E> IsResult for Returned<Result<T, E>> {
    fn is_error(&self) -> bool {
        self.0.is_err()
    }
}

pub trait IsNoResult {
    fn is_error(&self) -> bool {
        false
    }
}

impl<R> IsNoResult for &Returned<R> {}

/// A call uses only one of these traits. An import of all items gives no warning about the other.
pub mod kinds_of_results {
    pub use super::{IsNoResult as _, IsResult as _};
}

/// Warns once for each field, because an error may be the usual result. The error's value may be secret, so it stays out of the log.
pub fn log_error_of_timer(message: &str, has_warned: &AtomicBool) {
    // A rehearsal logs nothing, so it must not use up the warning.
    if is_rehearsing() || has_warned.swap(true, Ordering::Relaxed) {
        crate::log::debug!("the handler of the timer {message} has returned an error");
    } else {
        crate::log::warn!(
            "the handler of the timer {message} has returned an error. No caller gets it, and the timer does not fire again. If the \
             work must be repeated, let the handler set the timer again. Further such errors are logged at the level debug"
        );
    }
}

/// Returns whether to run the handler of this timer, which the operator may have dropped.
pub fn begin_timer<M>(ctx: &mut ApplyContext<'_>, field: &'static str, _: &M) -> bool {
    ctx.nesting.begin_timer(field, std::any::type_name::<M>())
}

/// `since` has the number of a field's `#[since]`, or nothing.
#[inline]
pub fn has_begun(version: u32, since: &[u32]) -> bool {
    since.iter().all(|since| version >= *since)
}

pub fn record_worker_step(ctx: &mut ApplyContext<'_>) {
    ctx.nesting.has_stepped_outbox = true;
}

pub fn pass_on<Outbox>(pending: u64, outbox: &mut Outbox, heir: &mut Outbox) -> bool {
    (pending > 0).then(|| std::mem::swap(outbox, heir)).is_some()
}

pub fn earliest<const N: usize>(deadlines: [Option<Duration>; N]) -> Option<Duration> {
    deadlines.into_iter().flatten().min()
}

pub fn earliest_date<const N: usize>(dates: [Option<SystemTime>; N]) -> Option<SystemTime> {
    dates.into_iter().flatten().min()
}

/// Returns the field with the earliest deadline. All dates before the beginning of log time have the same deadline, so the date decides
/// next. Among equals, it is the first in the list.
pub fn earliest_field<F: Copy>(
    fields: &[F],
    deadline: impl Fn(F) -> Option<Duration>,
    date: impl Fn(F) -> Option<SystemTime>,
) -> Option<F> {
    let deadlines = fields.iter().filter_map(|field| Some((deadline(*field)?, *field)));
    deadlines.min_by_key(|(deadline, field)| (*deadline, date(*field))).map(|(_, field)| field)
}

/// Returns the fields that the entry of an alarm names, or `None` if the group's revision has no such entries. Fields
/// without timers are left out, so that a build which does not list them yet can apply the entry.
pub fn fields_to_name<F: Copy>(
    listed: impl Iterator<Item = (&'static str, F)>,
    has_timers: impl Fn(F) -> bool,
    ctx: &QueryContext,
) -> Option<Vec<F>> {
    let mut fields: Vec<_> = listed.filter(|(_, field)| has_timers(*field)).collect();
    fields.sort_unstable_by_key(|(name, _)| *name);
    old_rules::alarms_name_fields(ctx).then(|| fields.into_iter().map(|(_, field)| field).collect())
}
