//! Computes the date of a command from the last [date entry](DateEntry) and the log time.
//!
//! **The date never goes back by itself.** Between two entries it grows with the log time, which never falls. Each entry raises a *floor*
//! to the date that was reached before it, and no date is below the floor. So after a leader whose clock was ahead, the date stands still
//! until the next leader's clock has caught up. Only an entry that an operator has asked for removes the floor.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::Sessions;
use crate::clock::DATE_MS_MAX;
use crate::state_machine::api::date_and_random::DateAndSeed;
use crate::state_machine::api::random::Seed;
use crate::state_machine::formats::entry::DateEntry;

/// What a group keeps of its date entries. Dates are in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Calendar {
    /// The leader's clock has shown `unix_ms` at this log time.
    time_ms: u64,
    unix_ms: u64,
    floor_ms: u64,
    seed: Seed,
}

impl Calendar {
    /// Returns the calendar after an entry that is applied at the log time `reached_ms`.
    pub(crate) fn after(before: Option<&Self>, entry: &DateEntry, reached_ms: u64) -> Self {
        let DateEntry { time_ms, unix_ms, sets_back, seed } = *entry;
        let floor_ms = match before {
            Some(before) if !sets_back => before.date_ms(reached_ms),
            _ => 0,
        };
        Self { time_ms, unix_ms, floor_ms, seed }
    }

    pub(crate) fn raise_floor(&mut self, date_ms: u64) {
        self.floor_ms = self.floor_ms.max(date_ms);
    }

    /// Returns the date at this log time, which may be a little before that of the entry.
    pub(crate) fn date_ms(&self, time_ms: u64) -> u64 {
        self.unix_ms.saturating_add(time_ms).saturating_sub(self.time_ms).max(self.floor_ms).min(DATE_MS_MAX)
    }

    pub(crate) fn date_and_seed(&self, time_ms: u64) -> DateAndSeed {
        DateAndSeed { now: SystemTime::UNIX_EPOCH + Duration::from_millis(self.date_ms(time_ms)), seed: self.seed }
    }
}

impl Sessions {
    /// Returns the clock in the last date entry, if there was one.
    pub(crate) fn last_clock_ms(&self) -> Option<u64> {
        self.calendar.as_ref().map(|calendar| calendar.unix_ms)
    }

    /// Returns by how much the date of the last entry is ahead of a clock that shows `unix_ms`.
    pub(crate) fn date_ahead_ms(&self, unix_ms: u64) -> u64 {
        self.calendar.as_ref().map_or(0, |calendar| calendar.date_ms(self.time_ms).saturating_sub(unix_ms))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn entry(time_ms: u64, unix_ms: u64) -> DateEntry {
        DateEntry { time_ms, unix_ms, sets_back: false, seed: Seed([7; 32]) }
    }

    #[test]
    fn date_stands_still_until_a_slower_clock_has_caught_up() {
        let ahead = Calendar::after(None, &entry(100, 9_000), 0);
        assert_eq!([95, 100, 300].map(|time| ahead.date_ms(time)), [8_995, 9_000, 9_200]);
        let right = Calendar::after(Some(&ahead), &entry(400, 5_000), 300);
        assert_eq!([400, 4_600, 4_700].map(|time| right.date_ms(time)), [9_200, 9_200, 9_300]);
        let set_back = Calendar::after(Some(&right), &DateEntry { sets_back: true, ..entry(500, 5_100) }, 400);
        assert_eq!(set_back.date_ms(500), 5_100);
    }

    /// A leader relies on this while no majority agrees with its clock, also beside members of earlier releases.
    #[test]
    fn entry_with_the_clock_zero_stops_the_date() {
        let running = Calendar::after(None, &entry(100, 1_800_000_000_000), 0);
        let stopped = Calendar::after(Some(&running), &entry(400, 0), 300);
        assert_eq!([400, 86_400_000].map(|time| stopped.date_ms(time)), [1_800_000_000_200; 2]);
    }

    proptest! {
        #[test]
        fn no_clock_lets_the_date_go_back(steps in prop::collection::vec((0..50_u64, any::<u64>(), 0..64_u32), 1..20)) {
            let mut calendar = None;
            let mut time_ms = 0;
            let mut dates = Vec::new();
            for (passed_ms, clock, shift) in steps {
                let next = Calendar::after(calendar.as_ref(), &entry(time_ms + 10, clock >> shift), time_ms);
                dates.push(next.date_and_seed(time_ms).now);
                time_ms += passed_ms;
                dates.push(next.date_and_seed(time_ms).now);
                calendar = Some(next);
            }
            prop_assert!(dates.is_sorted());
        }
    }

    /// Snapshots and backups have these bytes, so each later build has to read them.
    #[test]
    fn snapshot_has_its_documented_bytes() {
        let calendar = Calendar { time_ms: 1, unix_ms: 2, floor_ms: 3, seed: Seed([7; 32]) };
        let fields = b"\x83\xa7time_ms\x00\xa7clients\x80\xa8calendar\x84\xa7time_ms\x01\xa7unix_ms\x02\xa8floor_ms\x03\xa4seed\xdc\x00\x20";
        let stored = [&(fields.len() as u64 + 32).to_le_bytes()[..], fields, &[7; 32]].concat();
        let loaded = Sessions::load(&mut &stored[..]).unwrap();
        assert_eq!(loaded.calendar.as_deref(), Some(&calendar));
        let mut saved = Vec::new();
        loaded.frozen().save(&mut saved).unwrap();
        assert_eq!(saved, stored);
    }
}
