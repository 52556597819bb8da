//! Messages that have arrived, and wait for the operator (dead letters).
//!
//! They count as received, so their queues go on. Their bytes come from this shard's log, so all members have the same ones. When the
//! operator releases them, later messages to the same entities are put behind them. So the messages that one hold has taken keep their order.
//!
//! Messages whose handlers have [panicked](super::failing) wait here too.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::protocol::batch::Address;
use crate::protocol::{EntityId, Layout, MESSAGE_OVERHEAD_BYTES, MessageFilter, Obstacle, Order, Refusal, is_default};

/// A shard sets aside this many bytes, or as many as this number of full queues have, if that is more.
const BYTES_MAX: u64 = 64 << 20;
const QUEUES_MAX: u64 = 16;
const HOLDS_MAX: usize = 256;

/// Why a message is set aside.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Shelf {
    Held,
    Unreadable,
    Released,
    Panicked,
    /// An earlier message to the same entity has panicked.
    Behind,
}

/// A message with the number of its arrival.
type Kept = (Shelf, Bytes, u64);

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct SetAside {
    /// Arriving messages that match one of these are held.
    pub(super) holds: Vec<MessageFilter>,
    pub(super) waiting: VecDeque<Kept>,
    pub(super) released: VecDeque<Kept>,
    /// The number of released messages for each entity that has any.
    backlogs: BTreeMap<EntityId, u64>,
    /// Rises whenever the beginning of `released` may have changed.
    pub(super) changes: u64,
    /// The full queue or kind of jobs that has undone the handler of the first released message.
    pub(super) blocked_by: Option<Obstacle>,
    pub(super) bytes: u64,
    arrivals: u64,
    /// The receivers of the waiting messages that have panicked.
    #[serde(default, skip_serializing_if = "is_default")]
    stalled: BTreeSet<EntityId>,
    /// The receivers whose released messages have waited because of a panic.
    #[serde(default, skip_serializing_if = "is_default")]
    retried: BTreeSet<EntityId>,
    /// The results of jobs among the messages, by their receivers and arrivals. `true` if the receiver was deleted since.
    #[serde(default, skip_serializing_if = "is_default")]
    results: BTreeMap<(EntityId, u64), bool>,
}

fn receiver(message: &[u8]) -> EntityId {
    let Address { entity_type, key, .. } = Address::of(message);
    EntityId::of(entity_type, key)
}

fn size(message: &[u8]) -> u64 {
    message.len() as u64 + MESSAGE_OVERHEAD_BYTES
}

/// Removes the chosen messages from a list, and returns them for another shelf.
fn take(list: &mut VecDeque<Kept>, to: Shelf, is_chosen: impl Fn(&Kept) -> bool) -> VecDeque<Kept> {
    let (mut chosen, rest): (VecDeque<_>, _) = std::mem::take(list).into_iter().partition(is_chosen);
    chosen.iter_mut().for_each(|(shelf, ..)| *shelf = to);
    *list = rest;
    chosen
}

impl SetAside {
    pub(super) fn count(&self) -> u64 {
        (self.waiting.len() + self.released.len()) as u64
    }

    /// Messages behind released ones have room of their own, because those may wait for the queues that bring them.
    fn is_full(&self, shelf: Shelf, layout: Layout) -> bool {
        self.bytes / if shelf == Shelf::Released { 2 } else { 1 }
            >= layout.queue_bytes_max.saturating_mul(QUEUES_MAX).max(BYTES_MAX)
    }

    pub(super) fn shelf_for(&self, message: &[u8]) -> Option<Shelf> {
        if self.holds.iter().any(|hold| hold.matches(message)) {
            return Some(Shelf::Held);
        }
        (!self.released.is_empty() || self.has_stalled()).then(|| self.shelf_in_order(receiver(message)))?
    }

    /// Returns where a message to this entity has to wait for earlier ones.
    fn shelf_in_order(&self, receiver: EntityId) -> Option<Shelf> {
        if self.stalled.contains(&receiver) {
            Some(Shelf::Behind)
        } else {
            self.backlogs.contains_key(&receiver).then_some(Shelf::Released)
        }
    }

    /// Returns where the result of a job has to wait for an earlier result, or for a message that has panicked.
    pub(super) fn shelf_for_result(&self, receiver: EntityId) -> Option<Shelf> {
        self.shelf_in_order(receiver).filter(|shelf| *shelf == Shelf::Behind || self.retried.contains(&receiver))
    }

    /// The message that was added last is the result of a job.
    pub(super) fn note_result(&mut self, receiver: EntityId) {
        self.results.insert((receiver, self.arrivals), false);
    }

    /// The entity was deleted, so its results must not reach a later life.
    pub(super) fn orphan_results(&mut self, receiver: EntityId) {
        self.results.range_mut((receiver, 0)..=(receiver, u64::MAX)).for_each(|(_, is_orphan)| *is_orphan = true);
    }

    pub(super) fn has_stalled(&self) -> bool {
        !self.stalled.is_empty()
    }

    /// Tries the messages again that have panicked, and those behind them.
    pub(super) fn release_stalled(&mut self) {
        self.stalled.clear();
        self.release_unstalled();
    }

    fn release_unstalled(&mut self) {
        let is_chosen = |(shelf, message, _): &Kept| {
            matches!(shelf, Shelf::Panicked | Shelf::Behind) && !self.stalled.contains(&receiver(message))
        };
        let chosen = take(&mut self.waiting, Shelf::Released, is_chosen);
        self.retried.extend(chosen.iter().map(|(_, message, _)| receiver(message)));
        self.release(chosen);
    }

    /// Removes the first released message if its handler must not run now. Returns whether it has.
    pub(super) fn skip_released(&mut self) -> bool {
        let Some((_, message, arrival)) = self.released.front() else { return false };
        let receiver = receiver(message);
        let is_orphan = self.results.get(&(receiver, *arrival)) == Some(&true);
        let is_behind = self.stalled.contains(&receiver);
        if is_orphan || is_behind {
            self.pop_released((!is_orphan).then_some(Shelf::Behind));
        }
        is_orphan || is_behind
    }

    pub(super) fn add(&mut self, shelf: Shelf, message: &[u8], layout: Layout) -> Result<(), Refusal> {
        if self.is_full(shelf, layout) {
            return Err(Refusal::NotYet);
        }
        self.bytes += size(message);
        self.arrivals += 1;
        self.push((shelf, Bytes::copy_from_slice(message), self.arrivals));
        Ok(())
    }

    fn push(&mut self, (shelf, message, arrival): Kept) {
        if shelf == Shelf::Released {
            *self.backlogs.entry(receiver(&message)).or_default() += 1;
            self.released.push_back((shelf, message, arrival));
        } else {
            self.stalled.extend((shelf == Shelf::Panicked).then(|| receiver(&message)));
            self.waiting.push_back((shelf, message, arrival));
        }
    }

    /// Carries out an order, and returns the number of messages that it has moved or dropped.
    pub(super) fn obey(&mut self, order: Order, filter: MessageFilter) -> Result<u64, Refusal> {
        // A message behind one that has panicked follows that one, and is not dropped with it.
        let is_chosen = |(shelf, message, _): &Kept| *shelf != Shelf::Behind && filter.matches(message);
        let count = match order {
            Order::Hold => {
                self.holds.retain(|other| *other != filter);
                if self.holds.len() >= HOLDS_MAX {
                    return Err(Refusal::TooManyHolds);
                }
                let earlier = take(&mut self.released, Shelf::Held, is_chosen);
                earlier.iter().for_each(|(_, message, _)| self.note_removal(message));
                let count = earlier.len();
                self.waiting.extend(earlier);
                self.holds.push(filter);
                count
            }
            Order::Release => {
                self.holds.retain(|hold| !filter.covers(hold.parts()));
                let chosen = take(&mut self.waiting, Shelf::Released, is_chosen);
                self.release(chosen)
            }
            // What is released counts as delivered.
            Order::Drop => {
                let dropped = take(&mut self.waiting, Shelf::Held, is_chosen);
                self.bytes -= dropped.iter().map(|(_, message, _)| size(message)).sum::<u64>();
                dropped
                    .iter()
                    .for_each(|(_, message, arrival)| _ = self.results.remove(&(receiver(message), *arrival)));
                dropped.len()
            }
        };
        if self.has_stalled() {
            let panicked = self.waiting.iter().filter(|(shelf, ..)| *shelf == Shelf::Panicked);
            self.stalled = panicked.map(|(_, message, _)| receiver(message)).collect();
            self.release_unstalled();
        }
        self.blocked_by = None;
        Ok(count as u64)
    }

    /// Tries the unreadable messages again, because all hosts have a new build.
    pub(super) fn release_unreadable(&mut self) {
        let is_chosen = |(shelf, message, _): &Kept| {
            *shelf == Shelf::Unreadable && !self.holds.iter().any(|hold| hold.matches(message))
        };
        let chosen = take(&mut self.waiting, Shelf::Released, is_chosen);
        self.release(chosen);
    }

    /// Puts messages among the released ones, in the order of their arrival. Returns their number.
    fn release(&mut self, chosen: VecDeque<Kept>) -> usize {
        let count @ 1.. = chosen.len() else { return 0 };
        chosen.into_iter().for_each(|message| self.push(message));
        self.released.make_contiguous().sort_by_key(|(.., arrival)| *arrival);
        self.changes += 1;
        self.blocked_by = None;
        count
    }

    /// Removes the first released message, because it was applied, or has to wait on another shelf.
    pub(super) fn pop_released(&mut self, to: Option<Shelf>) {
        let Some((_, message, arrival)) = self.released.pop_front() else { return };
        self.note_removal(&message);
        if let Some(shelf) = to {
            return self.push((shelf, message, arrival));
        }
        self.bytes -= size(&message);
        self.results.remove(&(receiver(&message), arrival));
    }

    /// A message has left `released`.
    fn note_removal(&mut self, message: &[u8]) {
        self.changes += 1;
        self.blocked_by = None;
        if let Some(backlog @ 2..) = self.backlogs.remove(&receiver(message)) {
            self.backlogs.insert(receiver(message), backlog - 1);
        } else if !self.retried.is_empty() {
            self.retried.remove(&receiver(message));
        }
        self.released.shrink_to(self.released.len().next_power_of_two() * 2);
    }
}
