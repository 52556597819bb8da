//! The latest events of a state machine, by the index of their commands.

use imbl::Vector;
use raft_actor_core::LogIndex;
use serde::{Deserialize, Serialize};

use crate::encoding::encoded_size;
use crate::state_machine::ApplyContext;

const DEFAULT_EVENTS_MAX: u64 = 32_768;
const DEFAULT_BYTES_MAX: u64 = 32 << 20;
/// A page ends after the command with which it has this many events, or this many bytes of them, or has looked at this
/// many events.
const PAGE_EVENTS_MAX: usize = 1024;
const PAGE_BYTES_MAX: u64 = 1 << 20;
const PAGE_SEARCH_MAX: u64 = 8192;
/// Number of unwanted events after which a page moves its consumer past them.
const SKIPPED_MAX: u64 = 256;

/// The latest events that commands have pushed. [`RaftClient::follow`](crate::RaftClient::follow) gives a consumer each of
/// them **once and in order**, from any index on and at any node.
///
/// The feed knows no consumers, so a slow one delays nothing. It forgets its oldest events when it is full, and a consumer
/// that still needs them gets [`Compacted`].
///
/// ```
/// use std::time::Duration;
/// use raft_actor::prelude::*;
///
/// let mut feed = Feed::default();
/// feed.push("opened".to_owned(), &ApplyContext::for_test(4, Duration::ZERO));
/// feed.push("closed".to_owned(), &ApplyContext::for_test(7, Duration::ZERO));
/// let events = feed.after(LogIndex::new(4), |_| true).into_events()?;
/// assert_eq!((events.len(), events[0].index.get(), &*events[0].event), (1, 7, "closed"));
/// # Ok::<(), Compacted>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feed<E: Clone> {
    events_max: u64,
    bytes_max: u64,
    /// The events with the indexes of their commands and their encoded sizes, oldest first.
    events: Vector<(LogIndex, u64, E)>,
    bytes: u64,
    /// Events up to this index may be missing.
    compacted: LogIndex,
}

/// An event of a [`Feed`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FeedEvent<E> {
    /// The index of the command that has pushed the event.
    pub index: LogIndex,
    /// Whether the consumer gets no further event of this command. A consumer that stores its position does so only
    /// then. The last event before an error always ends its command.
    pub ends_command: bool,
    /// The event itself.
    pub event: E,
}

/// The error for a consumer that needs events which the feed has forgotten. It has to read the state, and then follow the
/// feed from the index of that answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("the events before index {oldest} are compacted; read the present state, and follow the feed from its index")]
#[non_exhaustive]
pub struct Compacted {
    /// The lowest index from which on the feed has all events.
    pub oldest: LogIndex,
}

/// The result of a query for the events after an index; see [`Feed::after`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage<E> {
    events: Result<Vec<FeedEvent<E>>, Compacted>,
    through: LogIndex,
}

impl<E> FeedPage<E> {
    /// Returns the index after which the next page begins. If it is that of this page's query, there is no next page yet.
    pub fn through(&self) -> LogIndex {
        self.through
    }

    /// Returns the events. A page has either all wanted events of a command, or none.
    ///
    /// # Errors
    /// If the feed has forgotten events that the page would have to contain.
    pub fn into_events(self) -> Result<Vec<FeedEvent<E>>, Compacted> {
        self.events
    }
}

impl<E: Clone + Serialize> Feed<E> {
    /// Creates a feed that keeps this many events, with at most this many encoded bytes in total. The defaults are 32 768
    /// events and 32 MiB. The limits are part of the state. The events of the latest command are kept in any case.
    pub fn with_limits(events_max: u64, bytes_max: u64) -> Self {
        Self { events_max, bytes_max, events: Vector::new(), bytes: 0, compacted: LogIndex::ZERO }
    }

    /// Adds an event of this command.
    pub fn push(&mut self, event: E, ctx: &ApplyContext<'_>) {
        let bytes = encoded_size(&event);
        self.bytes += bytes;
        self.events.push_back((ctx.index(), bytes, event));
        while let Some(&(index, bytes, _)) = self.events.front()
            && index < ctx.index()
            && (self.events.len() as u64 > self.events_max || self.bytes > self.bytes_max)
        {
            self.events.pop_front();
            self.bytes -= bytes;
            self.compacted = index;
        }
    }

    /// Forgets all events, so that consumers from before this command get [`Compacted`]. Call it when a feed begins to
    /// record a state that has changed before.
    pub fn clear(&mut self, ctx: &ApplyContext<'_>) {
        let has_own_events = self.events.back().is_some_and(|(index, ..)| *index == ctx.index());
        let compacted = if has_own_events { ctx.index() } else { ctx.index().prev() };
        *self = Self { compacted, ..Self::with_limits(self.events_max, self.bytes_max) };
    }

    /// Returns the next events after the command at `after` for which `is_wanted` holds. Answer the query of a consumer
    /// with this.
    ///
    /// An empty page stays the same while a few unwanted events arrive, so its consumer is not woken for each. It moves
    /// the consumer on long before the feed would forget them.
    pub fn after(&self, after: LogIndex, mut is_wanted: impl FnMut(&E) -> bool) -> FeedPage<E> {
        if after < self.compacted {
            return FeedPage { events: Err(Compacted { oldest: self.compacted.next() }), through: after };
        }
        let mut events: Vec<FeedEvent<E>> = Vec::new();
        let (mut through, mut bytes, mut searched, mut searched_bytes) = (after, 0, 0, 0);
        let mut kept = self.events.focus();
        let mut position = self.first_after(after);
        while let Some((index, size, event)) = kept.get(position) {
            let is_full = events.len() >= PAGE_EVENTS_MAX || bytes >= PAGE_BYTES_MAX || searched >= PAGE_SEARCH_MAX;
            if is_full && *index > through {
                break;
            }
            if is_wanted(event) {
                if let Some(last) = events.last_mut() {
                    last.ends_command = last.index < *index;
                }
                events.push(FeedEvent { index: *index, ends_command: true, event: event.clone() });
                bytes += size;
            }
            (through, position, searched, searched_bytes) = (*index, position + 1, searched + 1, searched_bytes + size);
        }
        let has_skipped_much = searched >= SKIPPED_MAX.min(self.events_max / 4) || searched_bytes >= self.bytes_max / 4;
        FeedPage { through: if events.is_empty() && !has_skipped_much { after } else { through }, events: Ok(events) }
    }

    /// Returns the position of the first event whose command is later than `after`.
    fn first_after(&self, after: LogIndex) -> usize {
        // No two values compare as equal, so the search ends at the boundary.
        let compare = |(index, ..): &(LogIndex, u64, E)| index.cmp(&after).then(std::cmp::Ordering::Less);
        self.events.binary_search_by(compare).unwrap_or_else(|position| position)
    }
}

impl<E: Clone + Serialize> Default for Feed<E> {
    fn default() -> Self {
        Self::with_limits(DEFAULT_EVENTS_MAX, DEFAULT_BYTES_MAX)
    }
}
