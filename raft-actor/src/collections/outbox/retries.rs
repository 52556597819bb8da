//! The failed attempts of an outbox, and whose turn it is: that of a first attempt, or of a repetition.
//!
//! **Nothing starves.** Repetitions wait in the order in which their delays have ended. While both kinds wait, a first
//! attempt follows each repetition. A repetition may take its whole claim and a good message only a moment, so first
//! attempts also get as much time as the repetition took. That time is limited, and only the end of a repetition grants
//! it. So the next repetition gets its turn, however many new messages arrive.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::collections::small::{SmallMap, SmallSet};

/// Maximum time for which first attempts come first after a repetition, in milliseconds.
const PRECEDENCE_MS_MAX: u64 = 10_000;

/// The delay after the first failed attempt, and the limit up to which it doubles with each further one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RetryDelays {
    pub(crate) first_ms: u64,
    pub(crate) max_ms: u64,
}

/// Steps without delays get these, so they decide the state and must never change.
impl Default for RetryDelays {
    fn default() -> Self {
        Self { first_ms: 100, max_ms: 60_000 }
    }
}

impl RetryDelays {
    /// Returns the delay after this attempt has failed, in milliseconds.
    pub(crate) fn after(self, attempt: u32) -> u64 {
        self.first_ms.saturating_mul(2_u64.saturating_pow(attempt.saturating_sub(1))).min(self.max_ms)
    }
}

/// Returns a number up to `max` that differs between messages and attempts. It decides the state, so it must never change.
pub(super) fn jitter(message: u64, attempt: u32, max: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(&message.to_le_bytes(), attempt.into()) % max.saturating_add(1)
}

/// What an outbox knows of its attempts from revision 1 on. All times are log times in milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Retries {
    /// For each claimed message: when the claim began, and the delay if it ends without a report.
    claims: SmallMap<u64, (u64, u64)>,
    /// The messages of which an attempt has failed, each with its latest place in the queue, or 0.
    failing: SmallMap<u64, u64>,
    /// The place and the id of each failing message whose delay has ended.
    queue: SmallSet<(u64, u64)>,
    last_place: u64,
    first_attempts_until_ms: u64,
    was_last_a_repetition: bool,
    /// Number of messages that were ever dropped.
    pub(super) dropped: u64,
}

impl Retries {
    pub(super) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the ids of the failing messages, in ascending order.
    pub(super) fn failing(&self) -> impl Iterator<Item = u64> {
        self.failing.iter().map(|(id, _)| *id)
    }

    pub(super) fn is_claimed(&self, id: u64) -> bool {
        self.claims.get(&id).is_some()
    }

    pub(super) fn failing_count(&self) -> usize {
        self.failing.len()
    }

    pub(super) fn ready_count(&self) -> usize {
        self.queue.len()
    }

    /// Removes the next repetition from the queue and returns it, unless it is the turn of a first attempt.
    pub(super) fn take_turn(&mut self, has_first_attempts: bool, now_ms: u64) -> Option<u64> {
        let has_to_wait = has_first_attempts && (self.was_last_a_repetition || now_ms < self.first_attempts_until_ms);
        let next = if has_to_wait { None } else { self.queue.pop_first() };
        self.was_last_a_repetition = next.is_some();
        next.map(|(_, id)| id)
    }

    pub(super) fn begin_attempt(&mut self, id: u64, delay_ms: u64, now_ms: u64) {
        self.claims.insert(id, (now_ms, delay_ms));
    }

    /// Counts the attempt as failed if the message is claimed, and returns the delay that follows.
    pub(super) fn end_claim(&mut self, id: u64, now_ms: u64) -> Option<Duration> {
        let &(_, delay_ms) = self.claims.get(&id)?;
        self.fail_attempt(id, now_ms);
        Some(Duration::from_millis(delay_ms))
    }

    /// The message begins to wait for its delay.
    pub(super) fn fail_attempt(&mut self, id: u64, now_ms: u64) {
        self.forget(id, now_ms);
        self.failing.insert(id, 0);
    }

    /// Puts a message at the end of the queue, if it is failing. Returns whether it is.
    pub(super) fn enqueue(&mut self, id: u64) -> bool {
        let Some(place) = self.failing.get_mut(&id) else { return false };
        self.last_place += 1;
        *place = self.last_place;
        self.queue.insert((self.last_place, id));
        true
    }

    /// Removes all that is known of a message. If that ends a repetition, first attempts get the time that it took.
    pub(super) fn forget(&mut self, id: u64, now_ms: u64) {
        let claim = self.claims.remove(&id);
        let Some((_, place)) = self.failing.remove(&id) else { return };
        self.queue.remove(&(place, id));
        if let Some((_, (began_ms, _))) = claim {
            let took_ms = now_ms.saturating_sub(began_ms).min(PRECEDENCE_MS_MAX);
            self.first_attempts_until_ms = self.first_attempts_until_ms.max(now_ms.saturating_add(took_ms));
        }
    }
}
