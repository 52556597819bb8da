//! The queue of future events, in the order of their time.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use rand::RngExt;
use rand::rngs::ChaCha8Rng;

/// A queue of events. Events at the same microsecond come out in random order.
#[derive(Debug)]
pub(super) struct EventQueue<E> {
    heap: BinaryHeap<ScheduledEvent<E>>,
    count: u64,
}

#[derive(Debug)]
struct ScheduledEvent<E> {
    at_us: u64,
    tie: u32,
    number: u64,
    event: E,
}

impl<E> ScheduledEvent<E> {
    fn key(&self) -> (u64, u32, u64) {
        (self.at_us, self.tie, self.number)
    }
}

/// The earliest event is the greatest, because a heap returns its greatest element first.
impl<E> Ord for ScheduledEvent<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        other.key().cmp(&self.key())
    }
}

impl<E> PartialOrd for ScheduledEvent<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for ScheduledEvent<E> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl<E> Eq for ScheduledEvent<E> {}

impl<E> EventQueue<E> {
    pub(super) fn new() -> Self {
        Self { heap: BinaryHeap::new(), count: 0 }
    }

    pub(super) fn add(&mut self, at_us: u64, event: E, chance: &mut ChaCha8Rng) {
        self.count += 1;
        self.heap.push(ScheduledEvent { at_us, tie: chance.random(), number: self.count, event });
    }

    /// Returns the time of the next event.
    pub(super) fn next_event_time(&self) -> Option<u64> {
        self.heap.peek().map(|planned| planned.at_us)
    }

    /// Removes and returns the next event.
    pub(super) fn take(&mut self) -> Option<(u64, E)> {
        self.heap.pop().map(|planned| (planned.at_us, planned.event))
    }

    /// Removes the events that are not `wanted`.
    pub(super) fn retain(&mut self, wanted: impl Fn(&E) -> bool) {
        self.heap.retain(|planned| wanted(&planned.event));
    }
}
