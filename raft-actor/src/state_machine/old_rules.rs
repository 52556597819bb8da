//! How collections and sessions behave in earlier [revisions](revision). Members of two releases apply the same log, so none of this
//! may change. A function that takes an [`ApplyContext`] also [asks for](ApplyContext::meets) the later rule.

use std::sync::Arc;

use raft_actor_core::LogIndex;

use super::command::keyed::{KeyHash, KeyedCommand};
use super::sessions::{BYTES_MAX, SessionKey, record_changed_key, size};
use super::{ApplyContext, KeyLimits, Needs, QueryContext, Sessions};
use crate::clock::millis;
use crate::encoding::accounted_answer_size;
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
    listed.map(|(_, field)| field).filter(|_| !timers_take_turns(ctx)).collect()
}

/// Before, a message is ready as soon as its claim ends, and the lowest id is claimed first. `Retries` stays empty and is not stored.
pub(crate) fn has_retries(ctx: &ApplyContext<'_>) -> bool {
    ctx.meets(Needs::rules_of(revision::TIMERS_AND_OUTBOXES))
}

/// Before, an outbox ignores pauses and the origin of a message to drop, and a renewed claim is a failed attempt.
pub(crate) fn has_job_control(ctx: &ApplyContext<'_>) -> bool {
    ctx.meets(Needs::rules_of(revision::JOB_CONTROL))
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

/// Before, a call to an address is applied even if its predecessor is missing.
pub(super) fn keeps_order_of_calls(revision: u32) -> bool {
    revision >= revision::ORDERED_CALLS
}

/// A session no longer gets shorter, because a delayed copy of the first command may arrive within the lifetime that was granted to it.
pub(super) fn end_of_session(revision: u32, granted_ms: u64, new_ms: u64) -> u64 {
    if revision >= revision::KEY_SETTINGS { new_ms.max(granted_ms) } else { new_ms }
}

pub(super) fn unquoted_key(revision: u32, keyed: &KeyedCommand<'_>) -> Option<KeyHash> {
    keyed.unquoted.filter(|_| revision >= revision::KEY_SETTINGS)
}

pub(super) fn key_lifetime_ms(revision: u32, keyed: &KeyedCommand<'_>) -> u64 {
    if revision >= revision::KEY_SETTINGS { keyed.lifetime_ms.into() } else { millis(KeyLimits::default().lifetime) }
}

impl Sessions {
    /// Keeps the limits after this answer was added. Earlier revisions evict clients by the bytes of the answers.
    pub(super) fn fit_answers(&mut self, client: &str, sequence: u64) {
        if self.revision >= revision::STABLE_SIZES {
            return self.fit_without_deciding_by_bytes(client, sequence);
        }
        while self.bytes > BYTES_MAX && self.clients.len() > 1 {
            self.evict_longest_idle();
        }
        if self.bytes > BYTES_MAX {
            self.empty_oldest_answers();
        }
    }

    /// Returns the revision that the group should use before the sizes of answers begin to matter.
    pub(crate) fn wanted_revision(&self) -> u32 {
        if self.bytes > BYTES_MAX / 2 { revision::STABLE_SIZES } else { 0 }
    }

    /// Empties each answer of the only client whose later answers alone exceed [`BYTES_MAX`].
    ///
    /// Earlier builds keep these answers, and must still apply the same commands as this one:
    /// - The sequence numbers stay, and `forgotten` does not rise. Otherwise this build would refuse a delayed command
    ///   with a lower number that the others apply.
    /// - Answers are removed from the lowest number upwards. So while an emptied answer exists, its later ones do, and
    ///   all builds are above the limit. Without one, all count the same bytes. So they evict the same clients.
    fn empty_oldest_answers(&mut self) {
        let Some((name, client)) = self.clients.iter_mut().next() else { return };
        let mut later_bytes = 0;
        for (sequence, answer) in Arc::make_mut(client).answers.iter_mut().rev() {
            if later_bytes <= BYTES_MAX {
                later_bytes += size(answer);
            } else if !answer.is_empty() {
                self.bytes -= accounted_answer_size(&std::mem::take(answer));
                record_changed_key(&mut self.changed, || SessionKey::Answer(name.clone(), *sequence));
            }
        }
    }
}
