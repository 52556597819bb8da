//! The latest events of a state machine, by the index of their commands.

use std::ops::ControlFlow;
use std::time::Duration;

use raft_actor_core::LogIndex;
use serde::{Deserialize, Serialize};

use super::small::SmallQueue;
use crate::clock::millis;
use crate::encoding::{SizeInBuild, content_size, encoded_size};
use crate::state_machine::dropped_feeds;
use crate::state_machine::supervision::is_rehearsing;
use crate::state_machine::{ApplyContext, Needs, old_rules};

mod convert;
mod reserve;
mod stored;

use reserve::Reserve;

const DEFAULT_EVENTS_MAX: u64 = 32_768;
const DEFAULT_BYTES_MAX: u64 = 32 << 20;
/// A page ends after the command with which it has this many events, or this many bytes of them, or has looked at this
/// many events.
const PAGE_EVENTS_MAX: usize = 1024;
const PAGE_BYTES_MAX: u64 = 1 << 20;
const PAGE_SEARCH_MAX: u64 = 8192;
/// Number of unwanted events after which a page moves its consumer past them.
const SKIPPED_MAX: u64 = 256;
/// Maximum size of the events that a clone copies.
const UNSHARED_BYTES_MAX: u64 = 4 << 10;

/// The latest events that commands have pushed. [`RaftClient::follow`](crate::RaftClient::follow) gives a consumer each of
/// them **once and in order**, from any index on and at any node.
///
/// A slow consumer delays nothing. The feed forgets its oldest events when it is full, and a consumer that still needs
/// them gets [`Compacted`]. A burst of events that a connected consumer does not want does not cause that.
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
///
/// # Costs
/// The events are part of the state, so every snapshot contains them.
///
/// A consumer fetches a feed's events in pages of about 1 024 events or 1 MiB. The events of one command are always in the same
/// page.
///
/// Each consumer costs CPU time, because the node runs its *filter*, the function that you pass to `Feed::after`, on every event.
/// The node serves the consumers that have got an event within the last ten seconds first, so idle ones do not delay them. But beside
/// thousands of other idle consumers, the first event after a silence can be late. If many tasks of a process need the same events, let
/// one consumer pass them on.
///
/// # Bursts of events
/// A full feed drops its oldest events, so a burst could remove events before a consumer has fetched them. To prevent that, a
/// member keeps dropped events in an extra buffer for the consumers that have fetched within the last five seconds. The buffer
/// holds up to 262 144 events or 96 MiB, and is not replicated. Only `RaftClient::follow` reads from this buffer. If you send the
/// feed's query yourself, you get the error `Compacted` for dropped events.
///
/// The buffer helps only a consumer that wants a part of a burst. If the events that match its filter, and that it has not fetched
/// yet, exceed the feed's own limits, it gets `Compacted` even though the buffer is not full.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "stored::Feed<E>")]
pub struct Feed<E: Clone> {
    events_max: u64,
    bytes_max: u64,
    /// The events, oldest first.
    events: SmallQueue<KeptEvent<E>>,
    bytes: SizeInBuild,
    /// Events up to this index may be missing.
    compacted: LogIndex,
    /// `None` if events stay at any age.
    #[serde(skip_serializing_if = "Option::is_none")]
    aging: Option<Box<Aging>>,
    #[serde(skip_serializing)]
    reserve: Reserve<E>,
}

/// An event with the index of its command and its size.
type KeptEvent<E> = (LogIndex, SizeInBuild, E);

/// Events age in two generations, so that they need no times of their own. After each half of the maximum age, the old
/// generation is forgotten, and the young one becomes the old one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Aging {
    age_max_ms: u64,
    /// The events through this index are the old generation.
    old_through: LogIndex,
    /// The log time at which the young generation began.
    young_since_ms: u64,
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

/// The error for a consumer that needs events which the feed has forgotten, or whose index belongs to another history,
/// such as the one before a restore. It has to read the state, and then follow the feed from the index of that answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error(
    "the events before index {oldest} are compacted or deleted, or the cluster never had the given index; read the \
     present state, and follow the feed from its index"
)]
#[non_exhaustive]
pub struct Compacted {
    /// The lowest index from which on the feed has all events. For a consumer from another history, the next index.
    pub oldest: LogIndex,
}

/// The result of a query for the events after an index; see [`Feed::after`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FeedPage<E> {
    events: Result<Vec<FeedEvent<E>>, Compacted>,
    through: LogIndex,
    /// The page that this member's [`Reserve`] has, if the events are compacted. Only `follow` uses it, so that all that an
    /// application sees depends on the state alone. The simulator knows this field by its name.
    #[serde(default = "Option::default", skip_serializing_if = "Option::is_none")]
    from_feed_reserve: Option<Box<Self>>,
}

impl<E: PartialEq> PartialEq for FeedPage<E> {
    fn eq(&self, other: &Self) -> bool {
        (&self.events, self.through) == (&other.events, other.through)
    }
}

impl<E: Eq> Eq for FeedPage<E> {}

impl<E> FeedPage<E> {
    /// Returns the page from the reserve, if there is one.
    pub(crate) fn or_from_reserve(mut self) -> Self {
        self.from_feed_reserve.take().map_or(self, |page| *page)
    }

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

impl<E: Clone> Feed<E> {
    /// Returns the index of the last event that the feed has ever had.
    fn last_index(&self) -> LogIndex {
        self.events.back().map_or(self.compacted, |(index, ..)| *index)
    }
}

impl<E: Clone + Serialize> Feed<E> {
    /// Creates a feed that keeps this many events, with at most this many [bytes](Self::push) in total. The defaults are 32 768
    /// events and 32 MiB. The limits are part of the state. The events of the latest command are kept in any case.
    ///
    /// Create a field that you add to an existing state with `Feed::default()`. If a [migration](crate::migrations) drops a stored
    /// feed, each feed that it creates counts the dropped events as [`Compacted`].
    pub fn with_limits(events_max: u64, bytes_max: u64) -> Self {
        let events = SmallQueue::new();
        let reserve = Reserve::new();
        let compacted = dropped_feeds::missing_through();
        Self { events_max, bytes_max, events, bytes: SizeInBuild(0), compacted, aging: None, reserve }
    }

    /// Returns the events that the feed still has, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &E> {
        self.events.iter_after(|_| false).map(|(.., event)| event)
    }

    /// Returns the maximum number of events, and of their bytes.
    pub fn limits(&self) -> (u64, u64) {
        (self.events_max, self.bytes_max)
    }

    /// Changes the limits, and forgets the events beyond them. A new build cannot do that with
    /// [`with_limits`](Self::with_limits), because snapshots contain the old ones.
    pub fn set_limits(&mut self, events_max: u64, bytes_max: u64, ctx: &ApplyContext<'_>) {
        self.events_max = events_max;
        self.bytes_max = bytes_max;
        self.push_out_oldest(ctx);
    }

    /// Returns the [maximum age](Self::set_age_max) of events.
    pub fn age_max(&self) -> Option<Duration> {
        self.aging.as_ref().map(|aging| Duration::from_millis(aging.age_max_ms))
    }

    /// Lets each event stay for at least half of this log time, and at most for all of it, so that deleted data leaves
    /// the feed. Events that exist count as new. By default, and with `None`, events stay at any age.
    ///
    /// A [replicated actor](crate::attributes) needs nothing more. Another state machine lets its
    /// [alarm](crate::StateMachine::alarm) call [`forget_due`](Self::forget_due) at [`next_deadline`](Self::next_deadline).
    ///
    /// With a maximum of one hour, an event stays for 30 to 60 minutes, and is then in no later snapshot or backup. A full feed may
    /// drop an event earlier. With [`replicated_actor!`](crate::replicated_actor), list the field under `feeds`.
    pub fn set_age_max(&mut self, age_max: Option<Duration>, ctx: &ApplyContext<'_>) {
        if age_max != self.age_max() {
            let old_through = self.compacted;
            let young_since_ms = millis(ctx.time());
            self.aging = age_max.map(|age| Box::new(Aging { age_max_ms: millis(age), old_through, young_since_ms }));
        }
    }

    /// Returns the log time at which events become older, if there are any and they have a maximum age.
    pub fn next_deadline(&self) -> Option<Duration> {
        let aging = self.aging.as_ref()?;
        if self.events.is_empty() {
            return None;
        }
        Some(Duration::from_millis(aging.young_since_ms.saturating_add(aging.age_max_ms.div_ceil(2))))
    }

    /// Forgets the events that are too old at the time of this command.
    pub fn forget_due(&mut self, ctx: &ApplyContext<'_>) {
        let is_due = self.next_deadline().is_some_and(|deadline| deadline <= ctx.time());
        if !is_due {
            return;
        }
        let last = self.last_index();
        let Some(aging) = self.aging.as_mut() else { return };
        let old_through = std::mem::replace(&mut aging.old_through, last);
        aging.young_since_ms = millis(ctx.time());
        while self.pop_oldest_if(|index| index <= old_through).is_some() {}
        self.reserve.forget_through(old_through);
    }

    /// Forgets the events of the commands through this index; see [`StateMachine::erase_history`](crate::StateMachine::erase_history).
    /// Connected consumers then move past the remaining events that they do not want, so that they can outlast the next call.
    pub fn forget_through(&mut self, through: LogIndex) {
        while self.pop_oldest_if(|index| index <= through).is_some() {}
        self.reserve.forget_through(through);
        self.reserve.moves_on_through = self.events.back().map_or(LogIndex::ZERO, |(index, ..)| *index);
    }

    /// Adds an event of this command.
    ///
    /// Its size must be the same in every build, so it is not quite the encoded one. A struct counts as 32 bytes, plus the items of its
    /// lists and maps, and its texts of more than 32 bytes. So a new field with an ordinary default changes nothing.
    ///
    /// A release that adds or removes such lists, maps or texts changes what `apply` does, unless you pass sizes of your own to
    /// [`push_sized`](Self::push_sized). Use that method also for a large map with `#[serde(flatten)]`, whose entries count like
    /// fields.
    pub fn push(&mut self, event: E, ctx: &ApplyContext<'_>) {
        let bytes = match content_size(&event) {
            Some(of_struct) if old_rules::has_stable_sizes(ctx) => of_struct,
            _ => encoded_size(&event),
        };
        self.push_sized(event, bytes, ctx);
    }

    /// Like [`push`](Self::push), with a size that you compute. Like all that `apply` does, it must be the same in every build.
    pub fn push_sized(&mut self, event: E, bytes: u64, ctx: &ApplyContext<'_>) {
        // Positions need a history, so the group should rise to that revision.
        ctx.meets(Needs::HISTORY);
        self.forget_due(ctx);
        if let Some(aging) = &mut self.aging
            && self.events.is_empty()
        {
            aging.young_since_ms = millis(ctx.time());
        }
        let bytes = bytes.min(u32::MAX.into());
        self.bytes.0 += bytes;
        if self.bytes.0 > UNSHARED_BYTES_MAX {
            self.events.share();
        }
        self.events.push_back((ctx.index(), SizeInBuild(bytes), event));
        self.push_out_oldest(ctx);
    }

    /// Removes the oldest events until the feed is within its limits. The events of the latest command stay.
    fn push_out_oldest(&mut self, ctx: &ApplyContext<'_>) {
        let latest = self.events.back().map_or(LogIndex::ZERO, |(index, ..)| *index);
        while self.events.len() as u64 > self.events_max || self.bytes.0 > self.bytes_max {
            let compacted = self.compacted;
            let Some(event) = self.pop_oldest_if(|index| index < latest) else { return };
            // A fork shares with its state what the consumers have asked for, and would use that up.
            if !is_rehearsing() {
                self.reserve.take(event, compacted, ctx.time());
            }
        }
    }

    fn pop_oldest_if(&mut self, is_removed: impl Fn(LogIndex) -> bool) -> Option<KeptEvent<E>> {
        self.events.front().filter(|(index, ..)| is_removed(*index))?;
        let event = self.events.pop_front()?;
        self.bytes.0 -= event.1.0;
        self.compacted = event.0;
        Some(event)
    }

    /// Forgets all events, so that consumers from before this command get [`Compacted`]. Call it when a feed begins to
    /// record a state that has changed before.
    pub fn clear(&mut self, ctx: &ApplyContext<'_>) {
        let has_own_events = self.events.back().is_some_and(|(index, ..)| *index == ctx.index());
        let compacted = if has_own_events { ctx.index() } else { ctx.index().prev() };
        *self = Self { compacted, aging: self.aging.take(), ..Self::with_limits(self.events_max, self.bytes_max) };
    }

    /// Returns the next events after the command at `after` for which `is_wanted` holds. Answer the query of a consumer
    /// with this. The consumer should use [`follow`](crate::RaftClient::follow), which also refuses an index of another
    /// history.
    ///
    /// An empty page stays the same while a few unwanted events arrive, so its consumer is not woken for each. It moves
    /// the consumer on long before the feed would forget them.
    pub fn after(&self, after: LogIndex, mut is_wanted: impl FnMut(&E) -> bool) -> FeedPage<E> {
        if after < self.compacted {
            let events = Err(Compacted { oldest: self.compacted.next() });
            let from_feed_reserve = self.page_from_reserve(after, is_wanted).map(Box::new);
            return FeedPage { events, through: after, from_feed_reserve };
        }
        self.reserve.hold_after(after);
        let mut page = PageBuilder::after(after);
        let _ = visit_after(&self.events, after, |event| page.add(event, &mut is_wanted, PAGE_SEARCH_MAX));
        let moves_on = !page.events.is_empty()
            || page.searched >= SKIPPED_MAX.min(self.events_max / 4)
            || page.searched_bytes >= self.bytes_max / 4
            || after < self.reserve.moves_on_through
            || self.aging.as_ref().is_some_and(|aging| after < aging.old_through);
        FeedPage {
            through: if moves_on { page.through } else { after },
            events: Ok(page.events),
            from_feed_reserve: None,
        }
    }

    fn page_from_reserve(&self, after: LogIndex, mut is_wanted: impl FnMut(&E) -> bool) -> Option<FeedPage<E>> {
        let all = [self.reserve.covering(after)?, &self.events];
        self.could_hold(all, after, &mut is_wanted).then(|| self.reserve.hold_after(after))?;
        let mut page = PageBuilder::after(after);
        let mut add = |event: &KeptEvent<E>| page.add(event, &mut is_wanted, u64::MAX);
        let _ = all.into_iter().try_for_each(|events| visit_after(events, after, &mut add));
        Some(FeedPage { through: page.through, events: Ok(page.events), from_feed_reserve: None })
    }

    /// Returns whether the wanted events after this index fit into the feed's limits. If not, the consumer has fallen
    /// behind its own events.
    fn could_hold(
        &self,
        all: [&SmallQueue<KeptEvent<E>>; 2],
        after: LogIndex,
        mut is_wanted: impl FnMut(&E) -> bool,
    ) -> bool {
        let mut count = 0;
        let mut bytes = 0;
        let mut add = |(_, SizeInBuild(size), event): &KeptEvent<E>| {
            if is_wanted(event) {
                count += 1;
                bytes += size;
            }
            if count > self.events_max || bytes > self.bytes_max {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        all.into_iter().try_for_each(|events| visit_after(events, after, &mut add)).is_continue()
    }
}

/// Shows the events whose commands are later than `after`, oldest first.
fn visit_after<E: Clone>(
    events: &SmallQueue<KeptEvent<E>>,
    after: LogIndex,
    visit: impl FnMut(&KeptEvent<E>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    events.iter_after(|(index, ..)| *index <= after).try_for_each(visit)
}

/// A page while its events are searched.
struct PageBuilder<E> {
    events: Vec<FeedEvent<E>>,
    through: LogIndex,
    bytes: u64,
    searched: u64,
    searched_bytes: u64,
}

impl<E: Clone> PageBuilder<E> {
    fn after(after: LogIndex) -> Self {
        Self { events: Vec::new(), through: after, bytes: 0, searched: 0, searched_bytes: 0 }
    }

    /// Looks at the next event, unless the page is full and this event begins a command.
    fn add(
        &mut self,
        (index, SizeInBuild(size), event): &KeptEvent<E>,
        mut is_wanted: impl FnMut(&E) -> bool,
        searched_max: u64,
    ) -> ControlFlow<()> {
        let is_full =
            self.events.len() >= PAGE_EVENTS_MAX || self.bytes >= PAGE_BYTES_MAX || self.searched >= searched_max;
        if is_full && *index > self.through {
            return ControlFlow::Break(());
        }
        if is_wanted(event) {
            if let Some(last) = self.events.last_mut() {
                last.ends_command = last.index < *index;
            }
            self.events.push(FeedEvent { index: *index, ends_command: true, event: event.clone() });
            self.bytes += size;
        }
        self.through = *index;
        self.searched += 1;
        self.searched_bytes += size;
        ControlFlow::Continue(())
    }
}

impl<E: Clone + Serialize> Default for Feed<E> {
    fn default() -> Self {
        Self::with_limits(DEFAULT_EVENTS_MAX, DEFAULT_BYTES_MAX)
    }
}
