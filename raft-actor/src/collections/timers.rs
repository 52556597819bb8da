//! Deadlines in log time, by key.

use std::borrow::Borrow;
use std::fmt;
use std::time::Duration;

use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::convert::ConvertItems;
use super::small::{SmallMap, SmallSet};
use crate::clock::{deadline_millis, millis};
use crate::state_machine::{ApplyContext, old_rules};

/// The number of due timers up to which [`Timers::count_due`] counts.
const COUNTED_MAX: usize = 1024;
/// A timer that is overdue by this much log time suggests that no alarm serves it.
const OVERDUE: Duration = Duration::from_secs(5);

/// Timers in [log time](ApplyContext::time), at most one for each key. [`DateTimers`](crate::date_and_random::DateTimers) fire at a date.
///
/// In a [replicated actor](crate::attributes), the key is the message that the state gets when the timer is due.
/// Another state machine returns [`next_deadline`](Self::next_deadline) from its [alarm](crate::StateMachine::alarm),
/// and calls [`pop_due`](Self::pop_due) for the alarm's command.
///
/// ```
/// use std::time::Duration;
/// use raft_actor::prelude::*;
///
/// let at = |seconds| ApplyContext::for_test(1, Duration::from_secs(seconds));
/// let mut timers = Timers::default();
/// timers.set("tea", Duration::from_secs(180), &at(10));
/// assert_eq!(timers.pop_due(&at(189)), None);
/// assert_eq!(timers.pop_due(&at(190)), Some("tea"));
/// ```
///
/// # When a timer fires
/// The following also holds for the [alarm](crate::StateMachine::alarm) of any state machine. A timer never fires before
/// `ctx.time()` has reached its deadline. By a client's clock, it may still be up to 11 ms early, because commands within 10 ms
/// share one timestamp, which is rounded.
///
/// The leader writes the command that fires a timer, the *alarm*, at most 20 ms after the deadline, even in a quiescent group.
/// These are the exceptions:
///
/// - It writes the next alarm only after it has applied the previous one, so a slow disk or state machine delays alarms.
/// - No alarm fires without a leader, during a leadership transfer, or before a new leader has applied the first entry of its term.
/// - No alarm fires while the leader has no disk space, or runs a release of this library without alarms.
/// - If a timer sets itself again with no delay 100 times in a row, the leader logs a warning, and fires it only ten times a
///   second. Other timers stay punctual. To split long work into steps, use a delay of 1 ms.
///
/// # The order of timers
/// Timers fire in the order of their deadlines. Timers with equal deadlines fire in the order of their fields' names, and within
/// one field in the order in which they were set. A group has another order before
/// [revision 1](crate::revision::TIMERS_AND_OUTBOXES).
///
/// Timers of different fields can fire out of order in one case. While the command that gives an empty field a timer is still being
/// committed, the leader does not see that timer. So it may first write the alarm for a later deadline in another field.
#[derive(Clone)]
pub struct Timers<K> {
    deadlines: SmallMap<K, Due>,
    /// The same timers, in the order in which they become due.
    queue: SmallSet<(Due, K)>,
    /// The highest [`Due::turn`] so far.
    last_turn: u64,
    /// Whether this process has reported an overdue timer. It is no part of the state.
    has_warned: bool,
}

/// When a timer fires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Due {
    deadline_ms: u64,
    /// Orders timers with equal deadlines, because a new build may order their keys in another way. Only this order is
    /// part of the state, and not the numbers. Revision 0 gives every timer turn 0, so that their keys decide.
    turn: u64,
}

impl<K: Ord + Clone> Timers<K> {
    /// Sets the timer of a key to `delay` after the time of this command. An earlier timer of the key is replaced.
    pub fn set(&mut self, key: K, delay: Duration, ctx: &ApplyContext<'_>) {
        let is_overdue = |deadline| ctx.time().saturating_sub(deadline) > OVERDUE;
        if !self.has_warned && self.next_deadline().is_some_and(is_overdue) {
            self.has_warned = true;
            crate::log::warn!(
                key = std::any::type_name::<K>(),
                "a timer is long overdue. Unless the leader was overloaded or short of space, nothing delivers these timers: \
                 list their field under `timers` in replicated_actor!, with #[since(VERSION)] and a new version of commands, \
                 or return their next_deadline from the alarm"
            );
        }
        self.insert(key, deadline_millis(ctx.time().saturating_add(delay)), old_rules::timers_take_turns(ctx));
    }

    pub(super) fn insert(&mut self, key: K, deadline_ms: u64, takes_turn: bool) {
        self.cancel(&key);
        self.last_turn += u64::from(takes_turn);
        let due = Due { deadline_ms, turn: if takes_turn { self.last_turn } else { 0 } };
        self.deadlines.insert(key.clone(), due);
        self.queue.insert((due, key));
    }

    /// Removes the timer of a key. Returns whether there was one.
    pub fn cancel<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.deadlines.remove(key).and_then(|(key, due)| self.queue.remove(&(due, key))).is_some()
    }

    /// Returns the deadline of a key in log time, if it has a timer.
    pub fn deadline<Q: Ord + ?Sized>(&self, key: &Q) -> Option<Duration>
    where
        K: Borrow<Q>,
    {
        self.deadlines.get(key).map(|due| Duration::from_millis(due.deadline_ms))
    }

    /// Returns the earliest deadline.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.queue.first().map(|(due, _)| Duration::from_millis(due.deadline_ms))
    }

    /// Removes the timer with the earliest deadline and returns its key, if it is due at the time of this command. Among
    /// equal deadlines, the timer that was set first comes first. For timers that were set while a member ran version
    /// 0.1.1 of this library, the lowest key does.
    pub fn pop_due(&mut self, ctx: &ApplyContext<'_>) -> Option<K> {
        self.pop_due_at(ctx.time())
    }

    pub(super) fn pop_due_at(&mut self, time: Duration) -> Option<K> {
        self.next_deadline().filter(|deadline| *deadline <= time)?;
        let (_, key) = self.queue.pop_first()?;
        self.deadlines.remove(&key);
        Some(key)
    }

    /// Returns how many timers are due at this log time, up to 1 024; see [`alarms_due`](crate::StateMachine::alarms_due).
    pub fn count_due(&self, time: Duration) -> usize {
        self.queue.iter().take(COUNTED_MAX).take_while(|(due, _)| due.deadline_ms <= millis(time)).count()
    }

    /// Returns the keys with their deadlines, in the order in which they fire.
    pub fn iter(&self) -> impl Iterator<Item = (&K, Duration)> {
        self.in_order().map(|(key, deadline_ms)| (key, Duration::from_millis(deadline_ms)))
    }

    /// Returns the number of timers.
    pub fn len(&self) -> usize {
        self.deadlines.len()
    }

    /// Returns whether there is no timer.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<Old: Ord + Clone, New: Ord + Clone> ConvertItems<Old, New> for Timers<Old> {
    type Converted = Timers<New>;

    fn convert_items(self, mut convert: impl FnMut(Old) -> New) -> Timers<New> {
        let mut timers = Timers::default();
        // Each takes a turn, because the new keys may have another order.
        for (key, deadline_ms) in self.in_order() {
            timers.insert(convert(key.clone()), deadline_ms, true);
        }
        assert!(timers.len() == self.len(), "two timers have got the same key, so one of them would be lost");
        timers
    }
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Self { deadlines: SmallMap::default(), queue: SmallSet::default(), last_turn: 0, has_warned: false }
    }
}

impl<K: Ord> Timers<K> {
    /// Returns the keys with their deadlines, in the order of the keys.
    fn by_key(&self) -> impl Iterator<Item = (&K, u64)> {
        self.deadlines.iter().map(|(key, due)| (key, due.deadline_ms))
    }

    /// Returns the keys with their deadlines, in the order in which they fire.
    fn in_order(&self) -> impl Iterator<Item = (&K, u64)> {
        self.queue.iter().map(|(due, key)| (key, due.deadline_ms))
    }

    /// Returns the timers that wait for their turn behind one with the same deadline, in the order in which they fire.
    fn waiting_for_turn(&self) -> impl Iterator<Item = (&K, u64)> {
        let mut before = None;
        let waits =
            move |(due, _): &&(Due, K)| before.replace(due.deadline_ms) == Some(due.deadline_ms) && due.turn > 0;
        self.queue.iter().filter(waits).map(|(due, key)| (key, due.deadline_ms))
    }
}

impl<K: Ord> PartialEq for Timers<K> {
    fn eq(&self, other: &Self) -> bool {
        self.in_order().eq(other.in_order())
    }
}

impl<K: Ord> Eq for Timers<K> {}

impl<K: Ord + fmt::Debug> fmt::Debug for Timers<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.by_key()).finish()
    }
}

/// Written as a list of pairs, because not every format has maps with any type of key. Timers that wait for their
/// turn follow a second time, in their order. So the list has the same type as in version 0.1.1.
impl<K: Ord + Serialize> Serialize for Timers<K> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.deadlines.len() + self.waiting_for_turn().count()))?;
        self.by_key().chain(self.waiting_for_turn()).try_for_each(|pair| list.serialize_element(&pair))?;
        list.end()
    }
}

impl<'de, K: Ord + Clone + Deserialize<'de>> Deserialize<'de> for Timers<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut timers = Self::default();
        for (key, deadline_ms) in Vec::<(K, u64)>::deserialize(deserializer)? {
            let is_repeated = timers.deadlines.get(&key).is_some();
            timers.insert(key, deadline_ms, is_repeated);
        }
        Ok(timers)
    }
}
