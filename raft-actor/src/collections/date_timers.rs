//! Deadlines at dates, by key.
//!
//! **Never early.** Only [`DateTimers::pop_due`] lets a timer fire, and it compares the timer's date with that of the command. So no clock
//! and no leader can make a handler see an earlier date. A leader only decides when to write that command.
//!
//! **Once.** The timer is removed when it fires, and its date is stored as it is. So setting the date back moves none, and repeats none.

use std::borrow::Borrow;
use std::fmt;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::Timers;
use super::convert::ConvertItems;
use crate::clock::{DATE_MS_MAX, deadline_millis};
use crate::state_machine::{ApplyContext, QueryContext};

/// Timers that fire at a date, at most one for each key. [`Timers`] fire after a delay instead.
///
/// ```
/// use std::time::{Duration, SystemTime};
///
/// use raft_actor::prelude::*;
///
/// #[replicated(date_timers)]
/// #[derive(Default)]
/// struct Reports {
///     count: u64,
///     nights: DateTimers<reports::Report>,
/// }
///
/// #[handlers]
/// impl Reports {
///     /// Runs at each midnight in UTC, after a first call.
///     fn report(&mut self, ctx: &mut ApplyContext<'_>) {
///         const DAY: u64 = 86_400;
///         let today = ctx.now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs() / DAY;
///         self.nights.set(reports::Report, SystemTime::UNIX_EPOCH + Duration::from_secs((today + 1) * DAY));
///         self.count += 1;
///     }
/// }
/// # fn main() {}
/// ```
///
/// The option `date_timers` includes [`date_and_random`](crate::date_and_random). Nested actors and entities can have such fields too.
///
/// # When a timer fires
/// - It fires once, and its handler never gets a [`ctx.now()`](crate::date_and_random::DateAndRandom::now) before its date.
/// - It fires when the leader's clock reaches the date, also in an idle group. If the clock is set, the leader notices that within a second.
///   After an outage, the first leader fires all that has become due, for each actor in the order of the dates. The exceptions of [`Timers`] apply too.
/// - A client's command can come before a timer that is overdue. To refuse it after a deadline, compare `ctx.now()` with [`date`](Self::date).
/// - A date in the past fires at once. If a timer's handler sets that timer's date again, or an earlier one, it counts as the present, so that
///   other timers get their turn.
/// - A date after the year 9999 never fires.
/// - It waits while no majority of the voters has a clock within 5 s of the leader's. If the clocks of a majority are ahead, it fires early by
///   the true calendar. [RECOVERY](crate::manual::operate::recovery#a-wrong-date) says how to mend that.
///
/// # Without the attributes
/// [`replicated_actor!`](crate::replicated_actor) has the section `date_timers`. Another state machine calls the last four methods: in its
/// [alarm](crate::StateMachine::alarm), in the alarm's command, and in the [hooks](crate::extension::Hooks) `first_date` and `dates_due`.
/// Both kinds implement [`needs_date_and_random`](crate::StateMachine::needs_date_and_random).
#[derive(Clone, Serialize, Deserialize)]
#[serde(bound(serialize = "K: Ord + Clone + Serialize", deserialize = "K: Ord + Clone + Deserialize<'de>"))]
pub struct DateTimers<K> {
    /// Its deadlines count from 1970. The name keeps a build from taking the log times of [`Timers`] for dates.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    dates: Timers<K>,
    #[serde(skip)]
    firing: Option<Firing>,
}

/// The timer whose handler runs. If it set its own date again, it would always be the first, and no other timer would fire.
#[derive(Clone, Copy)]
pub(crate) struct Firing {
    pub(crate) date: SystemTime,
    pub(crate) present: SystemTime,
}

fn since_1970(date: SystemTime) -> Duration {
    date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Stored bytes may have any number, and a `SystemTime` may not.
fn to_date(since_1970: Duration) -> SystemTime {
    SystemTime::UNIX_EPOCH + since_1970.min(Duration::from_millis(DATE_MS_MAX + 1))
}

impl<K: Ord + Clone> DateTimers<K> {
    /// Sets the timer of a key to this date, rounded up to a millisecond. An earlier timer of the key is replaced.
    pub fn set(&mut self, key: K, date: SystemTime) {
        let date = self.firing.filter(|firing| date <= firing.date).map_or(date, |firing| firing.present);
        self.dates.insert(key, deadline_millis(since_1970(date)).min(DATE_MS_MAX + 1), true);
    }

    /// Removes the timer of a key. Returns whether there was one.
    pub fn cancel<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.dates.cancel(key)
    }

    /// Returns the date of a key, if it has a timer.
    pub fn date<Q: Ord + ?Sized>(&self, key: &Q) -> Option<SystemTime>
    where
        K: Borrow<Q>,
    {
        self.dates.deadline(key).map(to_date)
    }

    /// Returns the keys with their dates, in the order in which they fire. Among equal dates, that is the order in which they were set.
    pub fn iter(&self) -> impl Iterator<Item = (&K, SystemTime)> {
        self.dates.iter().map(|(key, date)| (key, to_date(date)))
    }

    /// Returns the number of timers.
    pub fn len(&self) -> usize {
        self.dates.len()
    }

    /// Returns whether there is no timer.
    pub fn is_empty(&self) -> bool {
        self.dates.is_empty()
    }

    /// Returns the earliest date.
    pub fn first_date(&self) -> Option<SystemTime> {
        self.dates.next_deadline().map(to_date)
    }

    /// Returns the log time since which a timer is due, or `None` if none is due at the date of this state.
    pub fn due_since(&self, ctx: &QueryContext) -> Option<Duration> {
        let late_by = ctx.date_since_1970()?.checked_sub(self.dates.next_deadline()?)?;
        Some(ctx.time().saturating_sub(late_by))
    }

    /// Returns how many timers are due at the date of this state, up to 1 024.
    pub fn count_due(&self, ctx: &QueryContext) -> usize {
        ctx.date_since_1970().map_or(0, |date| self.dates.count_due(date))
    }

    /// Removes the timer with the earliest date and returns its key, if the date of this command has reached it.
    pub fn pop_due(&mut self, ctx: &ApplyContext<'_>) -> Option<K> {
        self.dates.pop_due_at(since_1970(ctx.now_if_given()?))
    }

    pub(crate) fn set_firing(&mut self, firing: Option<Firing>) {
        self.firing = firing;
    }

    /// Returns the earliest date, and how many timers have it.
    pub(crate) fn identify_first(&self) -> Option<(Duration, usize)> {
        self.dates.next_deadline().map(|date| (date, self.dates.count_due(date)))
    }
}

impl<Old: Ord + Clone, New: Ord + Clone> ConvertItems<Old, New> for DateTimers<Old> {
    type Converted = DateTimers<New>;

    fn convert_items(self, convert: impl FnMut(Old) -> New) -> DateTimers<New> {
        DateTimers { dates: self.dates.convert_items(convert), firing: None }
    }
}

impl<K> Default for DateTimers<K> {
    fn default() -> Self {
        Self { dates: Timers::default(), firing: None }
    }
}

impl<K: Ord> PartialEq for DateTimers<K> {
    fn eq(&self, other: &Self) -> bool {
        self.dates == other.dates
    }
}

impl<K: Ord> Eq for DateTimers<K> {}

impl<K: Ord + Clone + fmt::Debug> fmt::Debug for DateTimers<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::date_and_random::DateAndRandom;
    use crate::encoding::{decode, encode_to_vec};

    fn date(micros: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(micros)
    }

    #[test]
    fn timer_fires_once_and_not_before_its_date() {
        let at = |micros| ApplyContext::for_test(1, Duration::from_secs(100)).with_now(date(micros));
        let mut timers = DateTimers::default();
        timers.set("tea", date(7_001));
        timers.set("coffee", date(7_001));
        timers.set("past", SystemTime::UNIX_EPOCH - Duration::from_secs(1));
        timers.set("never", date(u64::MAX));
        assert_eq!([0, 7_000].map(|micros| timers.pop_due(&at(micros))), [Some("past"), None]);
        assert_eq!([8_000; 3].map(|micros| timers.pop_due(&at(micros))), [Some("tea"), Some("coffee"), None]);
        assert_eq!(timers.pop_due(&at(DATE_MS_MAX * 1_000)), None);
    }

    /// Snapshots have these bytes, so each later build has to read them.
    #[test]
    fn timers_have_their_documented_bytes_and_are_no_timers_of_log_time() {
        let mut timers = DateTimers::default();
        assert_eq!(encode_to_vec(&timers).unwrap(), b"\x80");
        timers.set(1_u8, date(7_000));
        let stored = b"\x81\xa5dates\x91\x92\x01\x07";
        assert_eq!(encode_to_vec(&timers).unwrap(), stored);
        assert_eq!(decode::<DateTimers<u8>>(stored).unwrap(), timers);
        assert!(decode::<Timers<u8>>(stored).is_err());
        assert!(decode::<DateTimers<u8>>(&encode_to_vec(&timers.dates).unwrap()).is_err());
    }
}
