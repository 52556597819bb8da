//! Decides when a leader writes the [entry](DateEntry) that gives commands their date and random numbers.
//!
//! **Each command has the entry of its own leader before it**, from revision 6 on, unless that leader has halted. So a restored or recovered
//! cluster draws from no old seed. The leader writes the entry before its first commands, and [renews](DateReading) it as a preamble.
//! It also writes one directly after each version, because commands that are being rehearsed may come after that version without being
//! prepared again.
//!
//! **An entry with the clock [`STOPPED_MS`] stops the date**, because no date is below the one that was reached before the entry. A leader
//! writes that while [no majority agrees](crate::clock_rule) with its clock.

use raft_actor_core::{Commands, Time};

use super::preambles::DateReading;
use crate::clock::{Clock, millis, unix_millis};
use crate::clock_rule::{LeadersDate, OwnClock};
use crate::node::MemberSetup;
use crate::node::context::PartContext;
use crate::node::time::log_time::LogTime;
use crate::remedy::Remedy;
use crate::revision;
use crate::state_machine::entry::{self, DateEntry};
use crate::state_machine::random::Seed;
use crate::state_machine::{SharedSessions, Versions};

/// How far the group's date may be ahead of the leader's clock without a warning, in milliseconds.
const AHEAD_MS_MAX: u64 = 5_000;
/// For how long an operator's order to set the date back counts, in milliseconds.
const ORDER_LIFETIME_MS: u64 = 24 * 3_600_000;
/// The clock in an entry that stops the date.
const STOPPED_MS: u64 = 0;

/// The date entries of a group whose state machine needs them.
pub(super) struct Dates {
    clock: Clock,
    sessions: SharedSessions,
    /// Makes the seeds of a simulation differ between its runs, starts and groups, where the clock alone would not.
    salt: [u64; 2],
    /// The date at which an operator has ordered to set the date back, in milliseconds since 1970.
    ordered_at_ms: Option<u64>,
    applied_revision: u32,
    /// The last revision that this member has appended in its present term.
    appended_revision: u32,
    /// The reading in the entry before the last commands of this leader. It is `None` if that may not be the log's last one.
    last: Option<DateReading>,
}

impl Dates {
    /// Returns `None` if the state machine needs no dates.
    pub(super) fn new(setup: &MemberSetup) -> Option<Self> {
        setup.dates.are_written.then(|| Self {
            clock: setup.links.streams.clock.clone(),
            sessions: setup.sessions.clone(),
            salt: [setup.run, setup.links.streams.group.get()],
            ordered_at_ms: setup.dates.set_back_at.map(unix_millis),
            applied_revision: setup.sessions.time_and_version().1.revision,
            appended_revision: 0,
            last: None,
        })
    }

    fn is_understood(&self) -> bool {
        self.applied_revision.max(self.appended_revision) >= revision::DATE_AND_RANDOM
    }

    /// Returns the entry that must precede the next commands, if they need one.
    pub(super) fn before_commands(
        &mut self,
        cx: &PartContext<'_>,
        log_time: &LogTime,
        commands: &Commands,
    ) -> Option<Vec<u8>> {
        let unix_ms = match self.leaders_date(cx) {
            LeadersDate::Runs(unix_ms) => unix_ms,
            LeadersDate::StandsStill { .. } => STOPPED_MS,
        };
        let present = reading(unix_ms, log_time.time_ms(cx.now), cx.now);
        if !self.is_understood() || self.last.is_some_and(|last| last.is_valid_at(present)) {
            return None;
        }
        // Checks and keep-alives read no date. Another build may pass them after a crash, but could not pass this entry.
        if !commands.is_empty() && commands.iter().all(entry::is_neutral) {
            return None;
        }
        let entry = self.write(cx, log_time)?;
        self.last = Some(reading(entry.unix_ms, entry.time_ms, cx.now));
        Some(entry.encode())
    }

    /// Returns the entry that has to follow the entry of these versions, if they allow one.
    pub(super) fn after_version(
        &mut self,
        cx: &PartContext<'_>,
        log_time: &LogTime,
        versions: Versions,
    ) -> Option<Vec<u8>> {
        (versions.revision >= revision::DATE_AND_RANDOM).then(|| self.without_commands(cx, log_time))?
    }

    /// Returns an entry that precedes no commands.
    pub(super) fn without_commands(&mut self, cx: &PartContext<'_>, log_time: &LogTime) -> Option<Vec<u8>> {
        self.forget_last();
        Some(self.write(cx, log_time)?.encode())
    }

    /// Returns whether this member has applied a date entry.
    pub(super) fn has_date(&self) -> bool {
        self.sessions.lock().last_clock_ms().is_some()
    }

    fn leaders_date(&self, cx: &PartContext<'_>) -> LeadersDate {
        cx.condition.clock_agreement().date(OwnClock::from(&self.clock))
    }

    /// Returns whether the leader has to stop the date at once. The log time would otherwise raise it in an idle group.
    pub(super) fn must_stop(&self, cx: &PartContext<'_>) -> bool {
        cx.condition.clock_agreement().is_disputed()
            && self.sessions.lock().last_clock_ms().is_some_and(|unix_ms| unix_ms != STOPPED_MS)
    }

    /// Returns whether the leader has to set the date back at once. An idle group would otherwise miss the operator's order.
    pub(super) fn must_set_back(&self, cx: &PartContext<'_>) -> bool {
        let LeadersDate::Runs(unix_ms) = self.leaders_date(cx) else { return false };
        self.may_set_back(unix_ms) && self.sessions.lock().date_ahead_ms(unix_ms) > AHEAD_MS_MAX
    }

    /// The order names its own date. So a forgotten option ends by itself, and a clock that is far behind cannot use it.
    fn may_set_back(&self, unix_ms: u64) -> bool {
        self.ordered_at_ms.and_then(|at| unix_ms.checked_sub(at)).is_some_and(|age| age < ORDER_LIFETIME_MS)
    }

    /// Returns `None` if this leader applies nothing, and so knows no log time.
    fn write(&self, cx: &PartContext<'_>, log_time: &LogTime) -> Option<DateEntry> {
        if !cx.service().applies_entries() {
            return None;
        }
        // A test may skip time between the two readings. A later date with an earlier log time would count that twice.
        let date = self.leaders_date(cx);
        let time_ms = millis(log_time.leader_time(cx.now)?);
        let (unix_ms, sets_back) = match date {
            LeadersDate::Runs(unix_ms) => (unix_ms, self.sets_back_to(cx, unix_ms)),
            LeadersDate::StandsStill { first_ms } if !self.has_date() => (first_ms, false),
            LeadersDate::StandsStill { .. } => (STOPPED_MS, false),
        };
        let mut seed = self.clock.seed();
        seed.iter_mut()
            .zip(self.salt.iter().flat_map(|salt| salt.to_le_bytes()))
            .for_each(|(byte, salt)| *byte ^= salt);
        Some(DateEntry { time_ms, unix_ms, sets_back, seed: Seed(seed) })
    }

    /// Returns whether the date goes back to this clock. Warns if the date is ahead of it.
    fn sets_back_to(&self, cx: &PartContext<'_>, unix_ms: u64) -> bool {
        let ahead_ms = self.sessions.lock().date_ahead_ms(unix_ms);
        let sets_back = ahead_ms > AHEAD_MS_MAX && self.may_set_back(unix_ms);
        let seconds = ahead_ms / 1000;
        if sets_back {
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "this leader sets the date of the handlers back by {seconds} s, as it was told to");
        } else if ahead_ms > AHEAD_MS_MAX {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), remedy = Remedy::SetDateBack.logged(),
                "the date of the handlers is {seconds} s ahead of this leader's clock, and stands still until that has caught up. Correct \
                 the clocks of all nodes. If this one is right and you cannot wait, restart the nodes one at a time with the option \
                 set_date_back; see docs/operate/RECOVERY.md#a-wrong-date");
        }
        sets_back
    }

    /// Makes the next commands get an entry, because the last one may not have been appended.
    pub(super) fn forget_last(&mut self) {
        self.last = None;
    }

    pub(super) fn on_version_appended(&mut self, versions: Versions) {
        self.appended_revision = versions.revision;
    }

    pub(super) fn on_applied(&mut self, in_use: Versions) {
        self.applied_revision = in_use.revision;
    }

    pub(super) fn on_role_change(&mut self) {
        self.appended_revision = 0;
        self.forget_last();
    }
}

/// A date that is stopped does not depend on the log time, so its entry needs no renewal when that passes.
fn reading(unix_ms: u64, time_ms: u64, at: Time) -> DateReading {
    DateReading::new(unix_ms, if unix_ms == STOPPED_MS { 0 } else { time_ms }, at)
}
