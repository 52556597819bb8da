//! How collections behave in earlier [revisions](revision). Members of two releases apply the same log, so none of this
//! may change. A function that takes an [`ApplyContext`] also [asks for](ApplyContext::meets) the later rule.

use raft_actor_core::LogIndex;

use super::apply_context::ApplyContext;
use super::needs::Needs;
use super::query_context::QueryContext;
use crate::history::first_index_of;
use crate::revision;

/// Before, timers with equal deadlines fire in the order of their keys.
pub(crate) fn timers_take_turns(ctx: &ApplyContext<'_>) -> bool {
    ctx.meets(Needs::rules_of(revision::TIMERS_AND_OUTBOXES))
}

pub(crate) fn alarms_name_fields(ctx: &QueryContext) -> bool {
    ctx.revision() >= revision::TIMERS_AND_OUTBOXES
}

/// Returns the fields of an alarm that names none. In revision 0, these are the listed ones. Later, such an entry can
/// only have crossed the start of the revision, and the leader writes another one for its timers.
pub fn unnamed_fields<F>(listed: impl Iterator<Item = (&'static str, F)>, ctx: &ApplyContext<'_>) -> Vec<F> {
    let mut fields: Vec<F> = listed.map(|(_, field)| field).collect();
    if !fields.is_empty() && timers_take_turns(ctx) {
        fields.clear();
    }
    fields
}

/// Before, a message is ready as soon as its claim ends, and the lowest id is claimed first. `Retries` stays empty and is not stored.
pub(crate) fn has_retries(ctx: &ApplyContext<'_>) -> bool {
    ctx.meets(Needs::rules_of(revision::TIMERS_AND_OUTBOXES))
}

/// Before, an outbox ignores pauses and the origin of a message to drop, and a renewed claim is a failed attempt.
pub(crate) fn has_job_control(ctx: &ApplyContext<'_>) -> bool {
    ctx.meets(Needs::rules_of(revision::JOB_CONTROL))
}

/// Before, an outbox refuses a message with an ordering key.
pub(crate) fn has_ordering_keys(ctx: &ApplyContext<'_>) -> bool {
    ctx.meets(Needs::rules_of(revision::ORDERING_KEYS))
}

pub(crate) fn lowest_message_id(ctx: &ApplyContext<'_>) -> LogIndex {
    if has_retries(ctx) { ctx.index().max(first_index_of(ctx.term())) } else { ctx.index() }
}

pub(crate) fn origin_of_message(ctx: &ApplyContext<'_>) -> u64 {
    if ctx.meets(Needs::HISTORY) { ctx.origin() } else { 0 }
}

/// Before, a feed counts the encoded size of each event.
pub(crate) fn has_stable_sizes(ctx: &ApplyContext<'_>) -> bool {
    ctx.meets(Needs::rules_of(revision::STABLE_SIZES))
}
