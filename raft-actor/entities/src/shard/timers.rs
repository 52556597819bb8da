//! Fires the timers of entities.
//!
//! The leader writes their commands into the log, as it does for a plain actor. So only the log and the state decide what fires.
//! The entities that are due share an entry, and one that has further timers then goes to the end of the line. A timer that has met a
//! full queue waits in the lane of that queue, and costs nothing until there is room.

use std::time::Duration;

use bytes::Bytes;
use raft_actor::QueryContext;
use raft_actor::internal::{contain_panic, with_date};

use super::any_table::{AnyEntity, EntityTimes, Place, place_of, table_number};
use super::member::ShardCore;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::schedule::{Schedule, Slot};
use super::turn::{Messages, Turn};
use crate::protocol::batch::{BYTES_MAX, join, split};
use crate::protocol::{EntityId, Key, Refusal, Upkeep};

/// How often an alarm may leave itself due before it is slowed down, and its delay from then on. A node does the same for a plain actor.
const REPEATS_MAX: u32 = 100;
const REPEAT_DELAY: Duration = Duration::from_millis(100);
/// Maximum number of entities whose repetitions are counted.
const REPEATING_MAX: usize = 65_536;
/// The number up to which an entity counts its due timers.
pub(super) const COUNTED_MAX: usize = 1_024;
/// Maximum size of the command of an alarm, and how long an alarm waits that cannot be written.
const ALARM_BYTES_MAX: usize = 6 << 20;
const UNWRITABLE_DELAY: Duration = Duration::from_secs(10);

impl ShardCore {
    /// Asks an entity about its alarm. A panic cannot have changed the entity, and counts as no alarm.
    fn ask<R>(&self, place: Place, question: impl FnOnce(&dyn AnyEntity) -> Option<R>) -> Option<R> {
        let table = &self.state.contents.tables[place.table];
        contain_panic(|| question(table.get(place.position))).unwrap_or_else(|_| {
            crate::log::error!(entity_type = table.name(), "an entity panicked in alarm; no alarm is set");
            None
        })
    }

    pub(super) fn alarm_message(&self, place: Place, ctx: &QueryContext, time: Duration) -> Option<(Duration, Bytes)> {
        let key = self.state.contents.tables[place.table].keys().at(place.position);
        self.ask(place, |entity| entity.alarm_message(key, ctx, time))
    }

    /// Gives the schedule the deadline that an entity has now, and notes its oldest outbox message.
    pub(super) fn follow_alarm(&mut self, place: Place, ctx: &QueryContext) {
        let planned = self.schedule.get(place).filter(|slot| slot.waits_for().is_none()).map(Slot::deadline);
        let keeps_turn = |deadline: Duration| {
            planned.is_some_and(|planned| {
                planned == deadline || (planned.max(deadline) <= ctx.time() && !self.state.follows(OldRule::NoUpkeep))
            })
        };
        let EntityTimes { deadline, oldest_push: pushed_at, first_date } =
            self.ask(place, |entity| Some(entity.times(ctx))).unwrap_or_default();
        match pushed_at {
            _ if pushed_at == self.oldest_messages.get(place).map(Slot::deadline) => {}
            Some(pushed_at) => self.oldest_messages.set(place, pushed_at, None),
            None => _ = self.oldest_messages.cancel(place),
        }
        let table = &self.state.contents.tables[place.table];
        let is_due = deadline.is_some_and(|at| at <= ctx.time());
        let keeps_turn = deadline.is_some_and(keeps_turn);
        let waits_for_retry =
            self.failing.follow_timer(|| EntityId::of(table.name(), table.keys().at(place.position)), is_due);
        match deadline {
            Some(_) if keeps_turn || (waits_for_retry && planned.is_some()) => {}
            Some(deadline) => self.schedule.set(place, deadline, None),
            None => _ = self.schedule.cancel(place),
        }
        self.follow_date(place, first_date, ctx);
    }

    /// Asks all entities, because they were loaded, or because a new version may list further timers.
    pub(super) fn rebuild_schedule(&mut self) {
        let ctx = self.state.query_context();
        self.schedule = Schedule::default();
        self.oldest_messages = Schedule::default();
        self.awaited_dates = Schedule::default();
        for table in 0..self.state.contents.tables.len() {
            for position in 0..self.state.contents.tables[table].keys().count() {
                self.follow_alarm(Place { table, position }, &ctx);
            }
        }
    }

    fn open_lanes(&self) -> impl Iterator<Item = Slot> {
        let has_room = |to| !self.state.is_full(to, Cause::Timer);
        self.schedule.heads().filter(move |head| head.waits_for().is_none_or(has_room))
    }

    /// Returns the log time of the next timer that can fire.
    pub(super) fn next_timer(&self) -> Option<Duration> {
        Some(self.state.contents.timeline.log_time(self.open_lanes().map(Slot::deadline).min()?))
    }

    /// Adds up to `room` timers that are due at this log time to the leader's next entry. Returns the log time that the entry needs.
    pub(super) fn choose_timers(&self, log_time: Duration, room: usize, entry: &mut Upkeep) -> Duration {
        let timeline = &self.state.contents.timeline;
        let ctx = self.state.query_context();
        let time = timeline.time(log_time);
        let mut due: Vec<Slot> =
            self.open_lanes().flat_map(|head| self.schedule.due_from(head, time).take(room)).collect();
        due.sort_by_key(|slot| slot.deadline());
        due.truncate(room);
        let mut messages = Vec::new();
        let mut bytes = 0;
        let mut latest = Duration::ZERO;
        for place in due.iter().map(|slot| slot.place()) {
            match self.alarm_message(place, &ctx, time) {
                Some((deadline, message)) if deadline <= time && message.len() <= ALARM_BYTES_MAX => {
                    let count = |entity: &dyn AnyEntity| {
                        Some(entity.count_due(time).saturating_add(entity.count_due_dates(&ctx)))
                    };
                    let wanted = self.ask(place, count).unwrap_or(1);
                    let copies = wanted.min(room.min(BYTES_MAX / message.len()) / due.len()).max(1);
                    bytes += copies * message.len();
                    latest = latest.max(deadline);
                    entry.dropped_timers.extend(self.failing.dropped_timer(&message));
                    messages.extend(std::iter::repeat_n(message, copies));
                }
                Some(_) | None => {
                    entry.unwritable.push((self.state.contents.tables[place.table].name().into(), place.position))
                }
            }
            if bytes >= BYTES_MAX {
                break;
            }
        }
        entry.timers = join(messages.iter());
        timeline.log_time(latest)
    }

    /// Takes an alarm out of the way that the leader could not write.
    pub(super) fn postpone(&mut self, name: &str, position: u32) {
        let place = table_number(&self.state.contents.tables, name).map(|table| Place { table, position });
        let Some(slot) = place.and_then(|place| self.schedule.get(place)) else { return };
        let ctx = self.state.query_context();
        self.follow_alarm(slot.place(), &ctx);
        if self.schedule.get(slot.place()).is_some_and(|slot| slot.deadline() <= ctx.time()) {
            crate::log::error!(
                entity_type = name,
                "the command of an alarm is too large or cannot be encoded; it is not written"
            );
            self.schedule.set(slot.place(), ctx.time() + UNWRITABLE_DELAY, None);
        }
    }

    /// Returns the place and the deadline of an entity whose alarm is due, and how often it is.
    fn due_alarm(&self, name: &str, key: &str, ctx: &QueryContext) -> Option<(Place, Duration, usize)> {
        let place = place_of(&self.state.contents.tables, name, key)?;
        self.ask(place, |entity| {
            let deadline = entity.deadline(ctx).filter(|at| *at <= ctx.time())?;
            Some((place, deadline, entity.count_due(ctx.time()).saturating_add(entity.count_due_dates(ctx))))
        })
    }

    /// Encodes the deadline of an entity's next timer, and how many timers still have it.
    fn identify_timer(&self, name: &str, key: &str, ctx: &QueryContext) -> Option<Bytes> {
        let place = place_of(&self.state.contents.tables, name, key)?;
        let identify = |entity: &dyn AnyEntity| {
            // The log time at which a date has come differs between two runs, so the date itself counts.
            let next = entity.deadline(&with_date(*ctx, None)).map(|at| (at, entity.count_due(at)));
            if entity.count_due_dates(ctx) == 0 {
                return Some(format!("{:?}", next?));
            }
            let date = entity.times(ctx).first_date;
            Some(format!("{next:?} {date:?} {}", entity.count_due_dates(&with_date(*ctx, date))))
        };
        raft_actor::internal::remote::encode_request(self.ask(place, identify)?).ok()
    }
}

impl Turn<'_, '_> {
    /// Applies the timers that the leader has chosen. Those of one entity follow each other.
    pub(super) fn fire_timers(&mut self, timers: &mut dyn Messages, batch: &[u8], dropped: &[EntityId]) {
        let ctx = self.shard.state.query_context();
        let encoded: Vec<&[u8]> = split(batch).collect();
        let mut first = 0;
        while first < timers.count() {
            let (name, key) = timers.receiver(first);
            let end = (first..timers.count()).find(|at| timers.receiver(*at) != (name, key)).unwrap_or(timers.count());
            let id = EntityId::of(name, key);
            let before = self.shard.due_alarm(name, key, &ctx);
            let key = Key::from(key);
            let start = std::mem::replace(&mut first, end);
            self.drops_timer = dropped.contains(&id);
            let outcome = (start..end).try_for_each(|at| {
                self.entry.nesting.identify_next_handler(&|| self.shard.identify_timer(name, &key, &ctx));
                timers.handle(at, encoded[at], self)
            });
            let outcome = self.name_if_failed(outcome, || encoded[start]);
            self.shard.failing.forget_timer(id);
            let repeats = self.shard.repeats.remove(&id).unwrap_or(0);
            let Some((place, deadline, count)) = self.shard.due_alarm(name, &key, &ctx) else { continue };
            if let Err(Refusal::Full(to)) = outcome {
                self.shard.schedule.set(place, ctx.time(), Some(to));
                continue;
            } else if outcome == Err(Refusal::Panicked) {
                let delay = self.shard.failing.add_timer(id, encoded[start]);
                self.shard.schedule.set(place, ctx.time() + delay, None);
                continue;
            }
            let is_repeated = before.is_some_and(|(_, earlier, earlier_count)| {
                (earlier_count..COUNTED_MAX).contains(&count) && (deadline <= earlier || deadline == ctx.time())
            });
            if is_repeated {
                if self.shard.repeats.len() >= REPEATING_MAX {
                    self.shard.repeats.pop_first();
                }
                self.shard.repeats.insert(id, repeats.saturating_add(1));
            }
            if is_repeated && repeats == REPEATS_MAX {
                crate::log::warn!(entity_type = name, key = ?format!("{key:.200}"),
                    "the alarm of an entity is due again after each of its commands, and now fires only ten times a second. Give a timer \
                     that sets itself a delay");
            }
            let delay = if is_repeated && repeats >= REPEATS_MAX { REPEAT_DELAY } else { Duration::ZERO };
            self.shard.schedule.set(place, ctx.time() + delay, None);
        }
    }
}
