//! The next deadline of each entity that has one.
//!
//! Only the leader uses it, to choose the timers for the next entry. So it is not saved, and members may differ in it. Under the old
//! rules, each member chose the timer itself: the earliest one, and among equal ones that which was set first.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::time::Duration;

use super::any_table::Place;
use crate::protocol::Obstacle;

/// The order of the fields is that of the schedule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    /// 0, or 1 more than the number of the obstacle for which the timer waits. That keeps a slot at 24 bytes.
    lane: u16,
    deadline_ms: u64,
    turn: NonZeroU64,
    table: u16,
    position: u32,
}

impl Slot {
    pub(super) fn deadline(self) -> Duration {
        Duration::from_millis(self.deadline_ms)
    }

    pub(super) fn place(self) -> Place {
        Place { table: self.table.into(), position: self.position }
    }

    pub(super) fn waits_for(self) -> Option<Obstacle> {
        u32::from(self.lane).checked_sub(1).map(Obstacle::from)
    }
}

#[derive(Default)]
pub(super) struct Schedule {
    in_order: BTreeSet<Slot>,
    /// By table and position.
    by_place: Vec<Vec<Option<Slot>>>,
    turns: u64,
}

impl Schedule {
    pub(super) fn get(&self, place: Place) -> Option<Slot> {
        *self.by_place.get(place.table)?.get(place.position as usize)?
    }

    pub(super) fn set(&mut self, place: Place, deadline: Duration, waits_for: Option<Obstacle>) {
        self.cancel(place);
        self.turns += 1;
        self.insert(Slot {
            lane: waits_for.map_or(0, |full| u32::from(full) as u16 + 1),
            deadline_ms: u64::try_from(deadline.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX),
            turn: NonZeroU64::MIN.saturating_add(self.turns),
            table: place.table as u16,
            position: place.position,
        });
    }

    fn insert(&mut self, slot: Slot) {
        let table = usize::from(slot.table);
        let position = slot.position as usize;
        self.by_place.resize_with(self.by_place.len().max(table + 1), Vec::new);
        let slots = &mut self.by_place[table];
        if position >= slots.len() {
            slots.reserve_exact(position + position / 8 + 1 - slots.len());
            slots.resize(slots.capacity(), None);
        }
        slots[position] = Some(slot);
        self.in_order.insert(slot);
    }

    pub(super) fn cancel(&mut self, place: Place) -> Option<Slot> {
        self.in_order.take(&self.by_place.get_mut(place.table)?.get_mut(place.position as usize)?.take()?)
    }

    /// An entity was removed, and the one at `last` has taken its position.
    pub(super) fn swap_remove(&mut self, place: Place, last: u32) {
        self.cancel(place);
        if let Some(moved) = self.cancel(Place { position: last, ..place }) {
            self.insert(Slot { position: place.position, ..moved });
        }
    }

    /// Returns the first slot of each lane.
    pub(super) fn heads(&self) -> impl Iterator<Item = Slot> {
        std::iter::successors(self.in_order.first().copied(), |head| {
            let start = Slot { lane: head.lane + 1, deadline_ms: 0, turn: NonZeroU64::MIN, ..*head };
            self.in_order.range(start..).next().copied()
        })
    }

    /// Returns the slots of a lane that are due at this time.
    pub(super) fn due_from(&self, head: Slot, time: Duration) -> impl Iterator<Item = Slot> {
        self.in_order.range(head..).copied().take_while(move |slot| slot.lane == head.lane && slot.deadline() <= time)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Slot> {
        self.in_order.iter().copied()
    }
}
