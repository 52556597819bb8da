//! Events that a feed has pushed out, but that a connected consumer has not looked at yet.
//!
//! A burst of commands can pass a whole feed between two queries of a consumer, although the consumer keeps up and wants
//! none of these events. So the member at which it asks holds them a little longer.
//!
//! The reserve is no part of the state: it is not saved, and members have different ones. That is safe, because only
//! the stream of a consumer sees it, and there it turns the answer "compacted" into the events that the log really had.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_actor_core::LogIndex;

use super::KeptEvent;
use crate::clock::millis;
use crate::collections::small::SmallQueue;

/// Maximum number and size of the events in a reserve.
const EVENTS_MAX: usize = 1 << 18;
const BYTES_MAX: u64 = 96 << 20;
/// For how much log time a query holds events, at least.
const PERIOD: Duration = Duration::from_secs(5);
/// The same if no consumer has asked since. A member that catches up applies much log time before it runs a query.
const SILENT_PERIOD: Duration = Duration::from_secs(60);
/// Stands for a period in which no consumer has asked.
const NOT_ASKED: u64 = u64::MAX;

#[derive(Debug, Clone)]
pub(super) struct Reserve<E: Clone> {
    /// All events that the feed has pushed out after `compacted`, oldest first.
    events: SmallQueue<KeptEvent<E>>,
    bytes: u64,
    compacted: LogIndex,
    /// The lowest index after which a consumer has asked in this period. Views of the state share it.
    asked: Arc<AtomicU64>,
    /// The same for the period before.
    asked_before: u64,
    period_began_ms: u64,
    /// A purge is about to erase the events through this index, so even an empty page moves its consumer past them.
    pub(super) moves_on_through: LogIndex,
}

impl<E: Clone> Reserve<E> {
    pub(super) fn new() -> Self {
        let asked = Arc::new(AtomicU64::new(NOT_ASKED));
        let events = SmallQueue::new();
        let compacted = LogIndex::ZERO;
        Self {
            events,
            bytes: 0,
            compacted,
            asked,
            asked_before: NOT_ASKED,
            period_began_ms: 0,
            moves_on_through: LogIndex::ZERO,
        }
    }

    /// Returns an empty reserve with the same [identity](Self::identity).
    pub(super) fn for_converted_events<New: Clone>(self) -> Reserve<New> {
        Reserve { asked: self.asked, ..Reserve::new() }
    }

    /// Returns a pointer that lives as long as this reserve or a clone of it.
    pub(super) fn identity(&self) -> Weak<AtomicU64> {
        Arc::downgrade(&self.asked)
    }

    /// Records that a consumer needs the events after this index.
    pub(super) fn hold_after(&self, after: LogIndex) {
        self.asked.fetch_min(after.get(), Ordering::Relaxed);
    }

    /// Returns its events, if they include all that the feed has pushed out after this index.
    pub(super) fn covering(&self, after: LogIndex) -> Option<&SmallQueue<KeptEvent<E>>> {
        (!self.events.is_empty() && self.compacted <= after).then_some(&self.events)
    }

    /// Takes an event that the feed pushes out at this log time. `compacted`: the index of the one before.
    pub(super) fn take(&mut self, event: KeptEvent<E>, compacted: LogIndex, time: Duration) {
        let asked = self.asked.load(Ordering::Relaxed);
        let needed_after = LogIndex::new(asked.min(self.asked_before));
        if time.saturating_sub(Duration::from_millis(self.period_began_ms))
            >= if asked == NOT_ASKED { SILENT_PERIOD } else { PERIOD }
        {
            self.asked_before = self.asked.swap(NOT_ASKED, Ordering::Relaxed);
            self.period_began_ms = millis(time);
        }
        if self.events.is_empty() {
            if event.0 <= needed_after {
                return;
            }
            self.compacted = compacted;
        }
        self.bytes += event.1.0;
        self.events.share();
        self.events.push_back(event);
        self.forget_through(needed_after);
    }

    /// Forgets the events through this index, and the oldest ones beyond the limits.
    pub(super) fn forget_through(&mut self, through: LogIndex) {
        while let Some(&(index, bytes, _)) = self.events.front()
            && (index <= through || self.events.len() > EVENTS_MAX || self.bytes > BYTES_MAX)
        {
            self.events.pop_front();
            self.bytes -= bytes.0;
            self.compacted = index;
        }
    }
}

/// States that differ only in their reserves are equal.
impl<E: Clone> PartialEq for Reserve<E> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<E: Clone> Eq for Reserve<E> {}
