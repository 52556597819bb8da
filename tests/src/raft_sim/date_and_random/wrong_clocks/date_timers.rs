//! Checks the timers at dates: amid wrong calendars, in an idle group, and after a stop of all servers.

use std::time::{Duration, SystemTime};

use raft_actor::RaftClient;
use raft_simulator::Violation;

use super::super::lottery::{AllReminders, Remind, Reminders};
use super::{DRIFT_MAX, Script};

/// Maximum number of questions after which a reminder has fired, once a group serves and all calendars have passed its date.
const QUESTIONS_MAX: u32 = 40;

/// Returns whether a timer has the `wanted` date, which it rounds up to a millisecond.
fn is_at(date: SystemTime, wanted: SystemTime) -> bool {
    date.duration_since(wanted).is_ok_and(|late| late < Duration::from_millis(1))
}

impl Script<'_> {
    /// Checks that each reminder has fired once and not early, or still waits for its date.
    pub(super) fn check_reminders(&mut self) -> Result<Reminders, Violation> {
        let node = *self.chance.pick(&self.nodes);
        let all = self.ask(node, |raft| Box::pin(async move { raft.ask(AllReminders).await.ok() }))?;
        let Reminders { promised, fired, waiting } = &all;
        self.require("date_timer_is_never_early", fired.iter().all(|(number, at)| *at >= promised[*number]), &all)?;
        let is_unmoved = waiting.iter().all(|(number, date)| is_at(*date, promised[*number]));
        self.require("date_timer_never_moves", is_unmoved, &all)?;
        let mut numbers = Vec::from_iter(fired.iter().chain(waiting).map(|(number, _)| *number));
        numbers.sort_unstable();
        self.require("date_timer_fires_once", numbers.into_iter().eq(0..promised.len()), &all)?;
        Ok(all)
    }

    /// Sets two reminders, and lets all calendars pass only the first. No client writes meanwhile, and in most runs all servers are down.
    pub(super) fn await_reminder_in_idle_group(&mut self) -> Result<(), Violation> {
        self.sells = false;
        let present = self.world.calendar(self.nodes[0]);
        let mut remind = |after: Duration| {
            self.ask(self.nodes[0], |raft| Box::pin(async move { raft.call(Remind(present + after)).await.ok() }))
        };
        let first = remind(DRIFT_MAX * 2)?;
        let second = remind(DRIFT_MAX * 6)?;
        (0..self.chance.between(0..=100)).try_for_each(|_| self.pause())?;
        let has_outage = self.chance.happens(700_000);
        if has_outage {
            self.shared.borrow_mut().handles.clear();
            self.nodes.iter().for_each(|node| self.world.switch_off(*node));
            self.world.run_for(Duration::from_secs(5))?;
        }
        for node in &self.nodes {
            let skew_s = self.chance.between(0..=3);
            self.world.set_calendar_error(*node, (DRIFT_MAX.as_secs() * 4 + skew_s).cast_signed());
            if has_outage {
                self.world.switch_on(*node);
            }
        }
        let waits = |all: &Reminders, wanted| all.waiting.iter().any(|(number, _)| *number == wanted);
        let mut all = self.check_reminders()?;
        for _ in 0..QUESTIONS_MAX {
            if waits(&all, first) {
                all = self.check_reminders()?;
            }
        }
        self.sells = true;
        self.require("date_timer_fires_in_an_idle_group", !waits(&all, first), &all)?;
        self.require("date_timer_is_never_early", waits(&all, second), &all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timer_that_is_early_or_a_millisecond_late_has_moved() {
        let at = |micros| SystemTime::UNIX_EPOCH + Duration::from_micros(micros);
        assert!(is_at(at(6_000), at(5_001)));
        assert!(!is_at(at(5_000), at(5_001)));
        assert!(!is_at(at(6_000), at(5_000)));
    }
}
