//! Keeps the work without a caller whose handler has panicked in the leader's rehearsal.
//!
//! A message or the result of a job is [set aside](super::set_aside), and later ones to the same entity wait behind it. A timer stays in
//! its entity, whose later timers wait. Calls go on. The leader tries all that again every few seconds, so a corrected build needs no
//! further step. Only the log decides what runs, so members may differ in what they remember here.

use std::time::Duration;

use bytes::Bytes;

use super::any_table::place_of;
use super::member::{FailingWork, ShardCore};
use super::set_aside::Shelf;
use super::turn::{Messages, Turn};
use crate::protocol::batch::Address;
use crate::protocol::{EntityId, MessageFilter, Order, Refusal};

/// The time between two attempts, and how much longer it is for each timer or message that waits.
const RETRY_AFTER: Duration = Duration::from_secs(5);
const RETRY_AFTER_EACH: Duration = Duration::from_millis(2);
/// The kind of the alarm of a `replicated_actor!`. No other alarm can drop its timer.
const TIMERS: &str = "$timers";

fn delay(waiting: u64) -> Duration {
    RETRY_AFTER + RETRY_AFTER_EACH * u32::try_from(waiting).unwrap_or(u32::MAX)
}

impl FailingWork {
    pub(super) fn timers(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.timers.values().map(|(alarm, _)| alarm)
    }

    /// Returns how long the timer has to wait.
    pub(super) fn add_timer(&mut self, entity: EntityId, alarm: &[u8]) -> Duration {
        self.timers.insert(entity, (Bytes::copy_from_slice(alarm), false));
        delay(self.timers.len() as u64)
    }

    pub(super) fn forget_timer(&mut self, entity: EntityId) {
        self.timers.remove(&entity);
    }

    /// A handler of this entity has run, and may have cancelled the timer. Returns whether one still waits for its next attempt.
    pub(super) fn follow_timer(&mut self, entity: impl FnOnce() -> EntityId, is_due: bool) -> bool {
        let Some(entity) = (!self.timers.is_empty()).then(entity) else { return false };
        if !is_due {
            self.forget_timer(entity);
        }
        self.timers.contains_key(&entity)
    }

    /// Returns the receiver of this alarm, if the operator has dropped its timer.
    pub(super) fn dropped_timer(&self, alarm: &[u8]) -> Option<EntityId> {
        let Address { entity_type, key, .. } = (!self.timers.is_empty()).then(|| Address::of(alarm))?;
        Some(EntityId::of(entity_type, key)).filter(|id| self.timers.get(id).is_some_and(|(_, is_dropped)| *is_dropped))
    }
}

impl ShardCore {
    /// Returns the log time at which to try the messages again that have panicked.
    pub(super) fn next_retry(&self) -> Option<Duration> {
        let set_aside = &self.state.contents.set_aside;
        (set_aside.has_stalled() && set_aside.released.is_empty())
            .then(|| self.failing.tried_at + delay(set_aside.count()))
    }

    /// The first released message has panicked again.
    pub(super) fn stall_released(&mut self, log_time: Duration) {
        self.failing.tried_at = log_time;
        self.state.contents.set_aside.pop_released(Some(Shelf::Panicked));
    }

    /// Lets the chosen timers fire at once, and drops them if they fail again and that is the order. Returns their number.
    pub(super) fn obey_for_timers(&mut self, order: Order, filter: &MessageFilter) -> u64 {
        let now = self.state.query_context().time();
        let mut count = 0;
        for (alarm, is_dropped) in self.failing.timers.values_mut().filter(|(alarm, _)| filter.matches(alarm)) {
            let Address { entity_type, key, kind } = Address::of(alarm);
            let Some(place) = place_of(&self.state.contents.tables, entity_type, key) else { continue };
            match order {
                Order::Drop if kind == TIMERS => *is_dropped = true,
                Order::Release => {}
                Order::Drop | Order::Hold => continue,
            }
            self.schedule.set(place, now, None);
            count += 1;
        }
        count
    }
}

impl Turn<'_, '_> {
    /// Names the handler of this message for the leader's log, if it has panicked.
    pub(super) fn name_if_failed<'m>(
        &mut self,
        outcome: Result<(), Refusal>,
        message: impl FnOnce() -> &'m [u8],
    ) -> Result<(), Refusal> {
        if outcome == Err(Refusal::Panicked) {
            let Address { entity_type, key, kind } = Address::of(message());
            let what = if kind == TIMERS { "a timer".to_owned() } else { format!("the message {kind:.100}") };
            self.entry
                .nesting
                .name_failed_handler(format!("{what} of the entity {entity_type} {:?}", format!("{key:.200}")));
        }
        outcome
    }

    /// Runs the handler of a message from an entity, or sets the message aside.
    pub(super) fn deliver(
        &mut self,
        message: &[u8],
        handle: impl FnOnce(&mut Self) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let shelf = self.shard.state.contents.set_aside.shelf_for(message);
        self.entry.nesting.identify_next_handler(&|| Some(Bytes::copy_from_slice(message)));
        self.handle_or_keep(message, shelf, handle).map(drop)
    }

    /// Runs the handler of a job's result, or sets the result aside. Either way, the job is not repeated.
    pub(super) fn handle_result(
        &mut self,
        receiver: EntityId,
        result: &mut dyn Messages,
        encoded: &[u8],
    ) -> Result<(), Refusal> {
        let shelf = self.shard.state.contents.set_aside.shelf_for_result(receiver);
        if self.handle_or_keep(encoded, shelf, |turn| result.handle(0, encoded, turn))? {
            self.shard.state.contents.set_aside.note_result(receiver);
        }
        Ok(())
    }

    /// Returns whether the message is set aside.
    fn handle_or_keep(
        &mut self,
        message: &[u8],
        shelf: Option<Shelf>,
        handle: impl FnOnce(&mut Self) -> Result<(), Refusal>,
    ) -> Result<bool, Refusal> {
        let shelf = match shelf {
            Some(shelf) => shelf,
            None => match handle(self) {
                failed @ Err(Refusal::Panicked) => {
                    _ = self.name_if_failed(failed, || message);
                    if !self.shard.state.contents.set_aside.has_stalled() {
                        self.shard.failing.tried_at = self.entry.time();
                    }
                    Shelf::Panicked
                }
                outcome => return outcome.map(|()| false),
            },
        };
        let state = &mut self.shard.state;
        state.contents.set_aside.add(shelf, message, state.layout).map(|()| true)
    }
}
