//! Keeps the entities whose timers wait for a date.
//!
//! Their schedule counts from 1970. The node writes the shard's alarm when the leader's clock reaches its first date. That entry moves the
//! entities whose date has come into the schedule of [timers](super::timers), and the next one fires them like any other. Each entity
//! compares the date again, so neither schedule can make a timer fire early.

use std::time::{Duration, SystemTime};

use raft_actor::QueryContext;
use raft_actor::internal::date_of;

use super::any_table::Place;
use super::member::ShardCore;
use super::schedule::Slot;

/// Maximum number of entities that one entry moves.
const MOVED_MAX: usize = 4_096;

fn since_1970(date: SystemTime) -> Duration {
    date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

impl ShardCore {
    /// Notes the earliest date of an entity's timers. An entity whose date has come has a deadline instead.
    pub(super) fn follow_date(&mut self, place: Place, first_date: Option<SystemTime>, ctx: &QueryContext) {
        match first_date {
            Some(date) if date_of(ctx) < Some(date) => {
                if self.awaited_dates.get(place).map(Slot::deadline) != Some(since_1970(date)) {
                    self.awaited_dates.set(place, since_1970(date), None);
                }
            }
            Some(_) | None => _ = self.awaited_dates.cancel(place),
        }
    }

    pub(super) fn first_date(&self) -> Option<SystemTime> {
        self.check_serving().ok()?;
        SystemTime::UNIX_EPOCH.checked_add(self.awaited_dates.all().next()?.deadline())
    }

    /// `ctx`: that of the shard, which has the leader's date when its clock has reached the first one.
    pub(super) fn has_date_come(&self, ctx: &QueryContext) -> bool {
        self.first_date().is_some_and(|first| Some(first) <= date_of(ctx))
    }

    pub(super) fn schedule_dates_that_have_come(&mut self) {
        let ctx = self.state.query_context();
        let Some(present) = date_of(&ctx).map(since_1970) else { return };
        let due = self.awaited_dates.all().take(MOVED_MAX).take_while(|slot| slot.deadline() <= present);
        for place in Vec::from_iter(due.map(Slot::place)) {
            self.follow_alarm(place, &ctx);
        }
    }
}
