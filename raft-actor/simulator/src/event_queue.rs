//! The queue of future events, in the order of their time.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::rngs::ChaCha8Rng;

/// A queue of events. Events at the same microsecond come out in random order.
#[derive(Debug)]
pub(super) struct EventQueue<E> {
    /// The events by their time, a random number that breaks ties, and a serial number that makes each key unique.
    events: BTreeMap<(u64, u32, u64), E>,
    count: u64,
}

impl<E> EventQueue<E> {
    pub(super) fn new() -> Self {
        Self { events: BTreeMap::new(), count: 0 }
    }

    pub(super) fn add(&mut self, at_us: u64, event: E, chance: &mut ChaCha8Rng) {
        self.count += 1;
        self.events.insert((at_us, chance.random(), self.count), event);
    }

    /// Returns the time of the next event.
    pub(super) fn next_event_time(&self) -> Option<u64> {
        self.events.first_key_value().map(|((at_us, ..), _)| *at_us)
    }

    /// Removes and returns the next event.
    pub(super) fn take(&mut self) -> Option<(u64, E)> {
        self.events.pop_first().map(|((at_us, ..), event)| (at_us, event))
    }

    pub(super) fn events(&self) -> impl Iterator<Item = &E> {
        self.events.values()
    }

    /// Removes the events that are not `wanted`.
    pub(super) fn retain(&mut self, wanted: impl Fn(&E) -> bool) {
        self.events.retain(|_, event| wanted(event));
    }
}
