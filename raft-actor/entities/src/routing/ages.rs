//! Finds out for how long the messages of a shard have waited. The queues store no times, so each member notes when it first sees a number.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::Time;

/// Maximum number of notes for one queue. Beyond it, every other one is dropped, so a long queue may look younger than it is.
const NOTES_MAX: usize = 64;

/// For each receiving shard, oldest first: the waiting messages below this number were there at this time.
#[derive(Default)]
pub(crate) struct MessageAges(BTreeMap<u32, Vec<(u64, Time)>>);

impl MessageAges {
    /// Takes the receiver, the first number and the end of each queue that is not empty.
    pub(crate) fn update(&mut self, queues: &[(u32, u64, u64)], now: Time) {
        let mut before = std::mem::take(&mut self.0);
        for &(to, first, end) in queues {
            let mut notes = before.remove(&to).unwrap_or_default();
            notes.retain(|(below, _)| *below > first);
            if notes.len() >= NOTES_MAX {
                notes = notes.into_iter().step_by(2).collect();
            }
            notes.extend(notes.last().is_none_or(|(below, _)| *below < end).then_some((end, now)));
            self.0.insert(to, notes);
        }
    }

    /// Returns the age and the receiver of the oldest message.
    pub(crate) fn oldest(&self, now: Time) -> Option<(Duration, u32)> {
        self.0.iter().filter_map(|(to, notes)| Some((now.since(notes.first()?.1), *to))).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::from_millis(1_000 * seconds)
    }

    #[test]
    fn age_is_that_of_the_first_waiting_message() {
        let mut ages = MessageAges::default();
        for second in 0..1_000 {
            // The queue for shard 1 is always ten seconds behind, and that for shard 2 is stuck.
            ages.update(&[(1, second.max(10) - 10, second + 1), (2, 0, second + 1)], at(second));
        }
        assert_eq!(ages.oldest(at(999)), Some((Duration::from_secs(999), 2)));
        assert!(ages.0[&2].len() <= NOTES_MAX);
        ages.update(&[(1, 990, 1_001)], at(1_000));
        assert_eq!(ages.oldest(at(1_000)), Some((Duration::from_secs(10), 1)));
        ages.update(&[], at(1_001));
        assert_eq!(ages.oldest(at(1_001)), None);
    }
}
