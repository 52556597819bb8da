//! Deadlines in log time, by key.

use std::borrow::Borrow;
use std::fmt;
use std::time::Duration;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::clock::{deadline_millis, millis};
use crate::state_machine::ApplyContext;

/// The number of due timers up to which [`Timers::count_due`] counts.
const COUNTED_MAX: usize = 1024;
/// A timer that is overdue by this much log time suggests that no alarm serves it.
const OVERDUE: Duration = Duration::from_secs(5);

/// Timers in [log time](ApplyContext::time), at most one for each key.
///
/// In a [`replicated_actor!`](crate::replicated_actor), the key is the message that the state gets when the timer is due.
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
#[derive(Clone)]
pub struct Timers<K> {
    /// The deadline of each key, in milliseconds.
    deadlines: OrdMap<K, u64>,
    /// The same timers, in the order in which they become due. Snapshots leave it out.
    queue: OrdSet<(u64, K)>,
    /// Whether this process has reported an overdue timer. It is no part of the state.
    has_warned: bool,
}

impl<K: Ord + Clone> Timers<K> {
    /// Sets the timer of a key to `delay` after the time of this command. An earlier timer of the key is replaced.
    pub fn set(&mut self, key: K, delay: Duration, ctx: &ApplyContext<'_>) {
        let is_overdue = |deadline| ctx.time().saturating_sub(deadline) > OVERDUE;
        if !self.has_warned && self.next_deadline().is_some_and(is_overdue) {
            self.has_warned = true;
            tracing::warn!(
                key = std::any::type_name::<K>(),
                "a timer is long overdue. Unless the leader was overloaded or short of space, nothing delivers these timers: \
                 list their field under `timers` in replicated_actor!, or return their next_deadline from the alarm"
            );
        }
        self.insert(key, deadline_millis(ctx.time().saturating_add(delay)));
    }

    fn insert(&mut self, key: K, deadline_ms: u64) {
        self.cancel(&key);
        self.deadlines.insert(key.clone(), deadline_ms);
        self.queue.insert((deadline_ms, key));
    }

    /// Removes the timer of a key. Returns whether there was one.
    pub fn cancel<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        // Look first, because even a removal that finds nothing copies the part of the map that a clone shares.
        let removed = self.deadlines.contains_key(key).then(|| self.deadlines.remove_with_key(key)).flatten();
        removed.and_then(|(key, deadline_ms)| self.queue.remove(&(deadline_ms, key))).is_some()
    }

    /// Returns the deadline of a key in log time, if it has a timer.
    pub fn deadline<Q: Ord + ?Sized>(&self, key: &Q) -> Option<Duration>
    where
        K: Borrow<Q>,
    {
        self.deadlines.get(key).copied().map(Duration::from_millis)
    }

    /// Returns the earliest deadline.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.queue.get_min().map(|(deadline_ms, _)| Duration::from_millis(*deadline_ms))
    }

    /// Removes the timer with the earliest deadline and returns its key, if it is due at the time of this command. Among
    /// equal deadlines, the lowest key comes first.
    pub fn pop_due(&mut self, ctx: &ApplyContext<'_>) -> Option<K> {
        self.next_deadline().filter(|deadline| *deadline <= ctx.time())?;
        let (_, key) = self.queue.remove_min()?;
        self.deadlines.remove(&key);
        Some(key)
    }

    /// Returns how many timers are due at this log time, up to 1 024; see [`alarms_due`](crate::StateMachine::alarms_due).
    pub fn count_due(&self, time: Duration) -> usize {
        self.queue.iter().take(COUNTED_MAX).take_while(|(deadline_ms, _)| *deadline_ms <= millis(time)).count()
    }

    /// Returns the number of timers.
    pub fn len(&self) -> usize {
        self.deadlines.len()
    }

    /// Returns whether there is no timer.
    pub fn is_empty(&self) -> bool {
        self.deadlines.is_empty()
    }
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Self { deadlines: OrdMap::new(), queue: OrdSet::new(), has_warned: false }
    }
}

impl<K: Ord> PartialEq for Timers<K> {
    fn eq(&self, other: &Self) -> bool {
        self.deadlines == other.deadlines
    }
}

impl<K: Ord> Eq for Timers<K> {}

impl<K: Ord + fmt::Debug> fmt::Debug for Timers<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.deadlines.fmt(f)
    }
}

/// Written as a list of pairs, because not every format has maps with any type of key.
impl<K: Ord + Serialize> Serialize for Timers<K> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.deadlines)
    }
}

impl<'de, K: Ord + Clone + Deserialize<'de>> Deserialize<'de> for Timers<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut timers = Self::default();
        Vec::<(K, u64)>::deserialize(deserializer)?
            .into_iter()
            .for_each(|(key, deadline_ms)| timers.insert(key, deadline_ms));
        Ok(timers)
    }
}
