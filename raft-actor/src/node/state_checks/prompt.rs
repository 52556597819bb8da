//! Checks the state soon after it has changed, because a replay after a crash is compared only up to the last check.
//!
//! The leader asks for the check. A follower waits longer, so it asks only if the leader has no reason to, as after the follower's
//! own replay. A member that has diverged keeps asking, ever more rarely, because only a check lets it serve again.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::Time;

use super::{DEFAULT_INTERVAL, PAUSE_FACTOR};
use crate::node::MemberSetup;
use crate::node::context::PartContext;
use crate::state_machine::HostBudget;
use crate::state_machine::guard::RecentDigests;

/// Minimum time between a change and its check.
const DELAY_MIN: Duration = Duration::from_secs(1);
/// Up to [`DEFAULT_INTERVAL`], the delay is this many times as long as a digest takes.
const DELAY_FACTOR: u32 = 500;
/// A follower waits this many times as long as the leader.
const FOLLOWER_FACTOR: u32 = 2;
/// Maximum number of checks in a row that are repeated for a missing digest, because some members never give one.
const REPEATS_MAX: u8 = 3;

#[derive(Default)]
pub(super) struct PromptChecks {
    /// `None` if the operator has chosen an interval, or if there is no digest or no log to replay.
    digests: Option<Arc<RecentDigests>>,
    is_unchecked: bool,
    /// Whether the last check has to be repeated, and how many were repeated since the last one with a result.
    must_repeat: bool,
    repeats: u8,
    /// When the wait for the next check began.
    since: Time,
    /// The time that the host has given this group for its check.
    reserved: Option<Time>,
    /// Number of checks that this member has asked for without a change of the state.
    idle_checks: u32,
}

impl PromptChecks {
    pub(super) fn new(setup: &MemberSetup) -> Self {
        let checks_promptly = setup.check_state_every.is_none() && setup.data_dir.is_some();
        let digests = if checks_promptly { setup.digests.clone() } else { None };
        Self {
            digests,
            is_unchecked: setup.start.state.is_unchecked(),
            since: setup.links.streams.clock.now(),
            ..Self::default()
        }
    }

    pub(super) fn set_unchecked(&mut self, is_unchecked: bool, now: Time) {
        self.is_unchecked = is_unchecked;
        self.idle_checks = if is_unchecked { 0 } else { self.idle_checks };
        self.on_check(now);
    }

    /// A member that catches up meets old checks, whose digests the others have forgotten.
    pub(super) fn on_check_ended(&mut self, has_result: bool, misses_digest: bool) {
        self.repeats = if has_result { 0 } else { self.repeats };
        self.must_repeat = !has_result && misses_digest && self.repeats < REPEATS_MAX;
    }

    pub(super) fn on_check(&mut self, now: Time) {
        self.since = now;
        self.reserved = None;
    }

    pub(super) fn next_deadline(&self, cx: &PartContext<'_>) -> Time {
        let is_wanted =
            (self.is_unchecked || self.must_repeat || cx.service().has_diverged()) && cx.raft.leader().is_some();
        if !is_wanted || !cx.condition.may_ask_for_check() {
            return Time::NEVER;
        }
        let Some(digests) = &self.digests else { return Time::NEVER };
        let delay = digests.steady_cost().map_or(DEFAULT_INTERVAL, |cost| {
            (cost * DELAY_FACTOR)
                .max(DELAY_MIN * (1 << self.idle_checks))
                .min(DEFAULT_INTERVAL)
                .max(cost * PAUSE_FACTOR)
        });
        self.reserved.unwrap_or(self.since.after(if cx.is_leader() { delay } else { delay * FOLLOWER_FACTOR }))
    }

    /// Returns whether to write the entry of a check now. `is_busy`: whether an earlier check keeps this member from that.
    pub(super) fn is_due(&mut self, cx: &PartContext<'_>, budget: &HostBudget, is_busy: bool) -> bool {
        if self.next_deadline(cx) > cx.now {
            return false;
        }
        if !is_busy && *self.reserved.get_or_insert_with(|| budget.reserve_check(cx.now)) > cx.now {
            return false;
        }
        self.on_check(cx.now);
        self.idle_checks = (self.idle_checks + u32::from(!self.is_unchecked)).min(16);
        self.repeats += u8::from(self.must_repeat && !is_busy);
        self.must_repeat &= self.repeats < REPEATS_MAX;
        !is_busy
    }
}
