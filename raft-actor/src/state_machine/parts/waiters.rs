//! Waiting reads: queries that are run again after entries were applied, until their answers change.
//!
//! **No wake-up is lost.** A waiter names the answer that it has seen. It is checked against the present state when it
//! arrives, and again after every later entry. It may skip states, but it always gets to see the last one. A waiter with a
//! [topic](crate::StateMachine::topic) skips the entries that leave its topic alone.
//!
//! **A waiter that is dropped is not lost either.** Its caller then reads linearizably, and gets either the reason as an
//! error or a fresh answer from which it waits again. So there is one way to end waiters, whatever has happened.
//!
//! **Writers come first.** Checks run in short slices, and each one earns a pause in proportion to its time. While there
//! are more waiters than fit into that share of the thread, they take turns, and wake later. No pause is longer than
//! [`PAUSE_MAX`]. The first check of a waiter with a topic earns no pause. It costs what any read does, and no write has caused it.
//! Otherwise the idle waiters would delay all others whenever they are renewed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::prelude::Message;
use bytes::Bytes;
use raft_actor_core::{LogIndex, Time};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

use crate::callers::observation::{LastSeenAnswer, ObservedAnswer};
use crate::callers::{Failure, ReadError, ReplySink};
use crate::clock::Clock;
use crate::encoding::encode_to_bytes;
use crate::envelope::{ForwardError, ForwardReply};

#[cfg(test)]
mod tests;

/// Maximum number of waiting reads at a member, unless the builder sets another one.
pub(crate) const DEFAULT_WAITERS_MAX: u32 = 65_536;
/// Maximum time for which a node holds the waiting read of a remote client. The client then sends it again, if its caller
/// still waits.
pub const HOLD_MAX: Duration = Duration::from_secs(10);

/// Checks that find the same answer get one part in so many of the thread's time.
const UNCHANGED_SHARE: u32 = 40;
/// Checks that find another answer get one part in so many of the thread's time.
const CHANGED_SHARE: u32 = 4;
/// The pauses that checks may have earned before one is taken. So a group that was idle checks thousands of waiters at once.
const BURST: Duration = Duration::from_millis(200);
/// Maximum pause between two checks. A check may only seem slow, because the process was paused during it.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Maximum time for checks before other work gets the thread.
const SLICE: Duration = Duration::from_micros(200);
/// Minimum time between two searches for remote waiters whose time is over.
const PURGE_INTERVAL: Duration = Duration::from_millis(500);

/// Limits and counts a member's waiting reads. The node and its handles have clones, which share everything.
#[derive(Debug, Clone)]
pub(crate) struct WaiterLimit {
    permits: Arc<Semaphore>,
    max: u32,
    count: Arc<AtomicU64>,
    /// Ends the waits of local callers without the state machine's thread, which may hang.
    pub(crate) interruption: Arc<Notify>,
}

/// The place of one waiter within the [`WaiterLimit`].
#[derive(Debug)]
pub(crate) struct WaiterPermit {
    _permits: OwnedSemaphorePermit,
    count: Arc<AtomicU64>,
}

impl WaiterLimit {
    pub(crate) fn new(max: u32) -> Self {
        let max = max.min(u32::try_from(Semaphore::MAX_PERMITS).unwrap_or(u32::MAX));
        let permits = Arc::new(Semaphore::new(max as usize));
        Self { permits, max, count: Arc::default(), interruption: Arc::default() }
    }

    /// Admits a waiter until the permit is dropped. It counts towards the limit once for each KiB of its query.
    pub(crate) fn admit(&self, query: &[u8]) -> Result<WaiterPermit, ReadError> {
        let kib = u32::try_from(query.len().div_ceil(1024).max(1)).unwrap_or(u32::MAX);
        let permits = (kib <= self.max).then(|| Arc::clone(&self.permits).try_acquire_many_owned(kib).ok());
        let permits = permits.flatten().ok_or(ReadError::TooManyWaiters { max: self.max })?;
        self.count.fetch_add(1, Ordering::Relaxed);
        Ok(WaiterPermit { _permits: permits, count: Arc::clone(&self.count) })
    }

    /// Returns the number of waiters.
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
}

impl Drop for WaiterPermit {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A caller that waits for another answer to its query.
pub(crate) struct Waiter {
    pub(crate) query: Bytes,
    pub(crate) seen: LastSeenAnswer,
    pub(crate) caller: WaiterReply,
}

pub(crate) enum WaiterReply {
    Local(oneshot::Sender<ObservedAnswer>),
    Remote(RemoteWaiter),
}

/// The request of a remote client. Dropping it sends the outcome, so each request gets exactly one.
pub(crate) struct RemoteWaiter {
    pub(crate) replies: ReplySink,
    /// The id of the client's message, and the position of the request in it.
    pub(crate) request: (u64, u32),
    pub(crate) until: Time,
    pub(crate) outcome: Result<Bytes, ForwardError>,
    pub(crate) _permit: Option<WaiterPermit>,
}

impl RemoteWaiter {
    /// `None` tells the client that nothing has changed while the node held the request.
    fn set_answer(&mut self, observed: Option<&ObservedAnswer>) {
        self.outcome = encode_to_bytes(&observed).map_err(|_| ForwardError::Unknown);
    }
}

impl Drop for RemoteWaiter {
    fn drop(&mut self) {
        let (id, first) = self.request;
        (self.replies)(ForwardReply { id, first, outcomes: vec![self.outcome.clone()] });
    }
}

impl Waiter {
    fn has_left(&self) -> bool {
        matches!(&self.caller, WaiterReply::Local(caller) if caller.is_closed())
    }

    fn until(&self) -> Time {
        match &self.caller {
            WaiterReply::Local(_) => Time::NEVER,
            WaiterReply::Remote(remote) => remote.until,
        }
    }

    /// Checks the waiter against the state at `applied`. Returns it if it has to wait on.
    fn check(self, applied: LogIndex, observe: &ObserveFn<'_>) -> Option<Self> {
        if self.has_left() {
            return None;
        }
        // The caller may come from a node that is further. An answer from this state would lead it backwards.
        if applied < self.seen.index || (applied == self.seen.index && self.seen.has_answer()) {
            return Some(self);
        }
        let Some(observed) = observe(&self.query, self.seen.fingerprint).ok()? else { return Some(self) };
        match self.caller {
            WaiterReply::Local(caller) => drop(caller.send(observed)),
            WaiterReply::Remote(mut remote) => remote.set_answer(Some(&observed)),
        }
        None
    }
}

/// Runs an encoded query. Returns `None` if the answer has the given fingerprint.
type ObserveFn<'a> = dyn Fn(&[u8], u64) -> Result<Option<ObservedAnswer>, Failure> + 'a;

struct HeldWaiter {
    waiter: Waiter,
    /// Whether it has never been checked.
    is_new: bool,
}

/// The waiting reads of one state machine.
pub(crate) struct Waiters {
    /// The waiters that have not been checked against the present state, in the order of their turns.
    unchecked: VecDeque<HeldWaiter>,
    checked: VecDeque<HeldWaiter>,
    /// The checked waiters that have a topic, by that and by a number of their own.
    by_topic: BTreeMap<(u64, u64), HeldWaiter>,
    last_number: u64,
    /// The end of the pauses that checks have earned.
    paused_until: Time,
    /// Waiters that have left are searched at this time, or when there are this many waiters.
    purge_at: (Time, usize),
    /// When the actor's task will call [`check`](Self::check) next.
    task_wakes_at: Time,
    wake_task: Arc<Notify>,
}

impl Waiters {
    pub(crate) fn new() -> Self {
        Self {
            unchecked: VecDeque::new(),
            checked: VecDeque::new(),
            by_topic: BTreeMap::new(),
            last_number: 0,
            paused_until: Time::ZERO,
            purge_at: (Time::NEVER, 64),
            task_wakes_at: Time::NEVER,
            wake_task: Arc::default(),
        }
    }

    fn len(&self) -> usize {
        self.unchecked.len() + self.checked.len() + self.by_topic.len()
    }

    pub(crate) fn add(&mut self, waiter: Waiter) {
        self.purge_at.0 = self.purge_at.0.min(waiter.until());
        self.unchecked.push_back(HeldWaiter { waiter, is_new: true });
    }

    /// The state has changed. Returns whether there are waiters to check.
    pub(crate) fn state_changed(&mut self) -> bool {
        if !self.checked.is_empty() {
            self.unchecked.append(&mut self.checked);
        }
        !self.unchecked.is_empty()
    }

    /// Lets the waiters of these topics be checked again, or of all.
    pub(crate) fn wake_topics(&mut self, topics: Option<&[u64]>) {
        let Some(topics) = topics else {
            return self.unchecked.extend(std::mem::take(&mut self.by_topic).into_values());
        };
        for topic in topics.iter().take(if self.by_topic.is_empty() { 0 } else { usize::MAX }) {
            while let Some((&key, _)) = self.by_topic.range((*topic, 0)..=(*topic, u64::MAX)).next() {
                self.unchecked.extend(self.by_topic.remove(&key));
            }
        }
    }

    /// The state machine is back from loading a snapshot. Meanwhile the task could not reach the waiters.
    pub(crate) fn state_replaced(&mut self) {
        self.wake_topics(None);
        self.state_changed();
        self.wake_task.notify_one();
    }

    /// Drops all waiters, so that their callers read linearizably.
    pub(crate) fn interrupt(&mut self) {
        self.unchecked = VecDeque::new();
        self.checked = VecDeque::new();
        self.by_topic.clear();
    }

    /// Checks waiters against the state at `applied`, for one slice of time. Returns when to continue.
    pub(crate) fn check(
        &mut self,
        applied: LogIndex,
        clock: &Clock,
        observe: &ObserveFn<'_>,
        topic_of: &dyn Fn(&[u8]) -> Option<u64>,
    ) -> Time {
        let mut now = clock.now();
        if now >= self.purge_at.0 || self.len() >= self.purge_at.1 {
            self.purge(now);
        }
        let slice_ends = now.after(SLICE);
        while now < slice_ends
            && self.paused_until <= now.after(BURST)
            && let Some(HeldWaiter { waiter, is_new }) = self.unchecked.pop_front()
        {
            let waits_on = waiter.check(applied, observe);
            let mut share = if waits_on.is_some() { UNCHANGED_SHARE } else { CHANGED_SHARE };
            if let Some(waiter) = waits_on {
                // A waiter that is ahead of this member waits for any entry.
                match (waiter.seen.index <= applied).then(|| topic_of(&waiter.query)).flatten() {
                    Some(topic) => {
                        self.last_number += 1;
                        self.by_topic.insert((topic, self.last_number), HeldWaiter { waiter, is_new: false });
                        if is_new {
                            share = 0;
                        }
                    }
                    None => self.checked.push_back(HeldWaiter { waiter, is_new: false }),
                }
            }
            let began = std::mem::replace(&mut now, clock.now());
            let earned = self.paused_until.max(began).after(now.since(began) * share);
            self.paused_until = earned.min(now.after(BURST + PAUSE_MAX));
        }
        let pause = self.paused_until.since(now).saturating_sub(BURST);
        if self.unchecked.is_empty() { self.purge_at.0 } else { now.after(pause).min(self.purge_at.0) }
    }

    /// Returns the signal for which the task waits.
    pub(crate) fn task_waker(&self) -> Arc<Notify> {
        Arc::clone(&self.wake_task)
    }

    /// Notes when the task checks again by itself.
    pub(crate) fn note_task_wakes_at(&mut self, next: Time) {
        self.task_wakes_at = next;
    }

    /// Makes sure that the task checks again by this time.
    pub(crate) fn schedule_check(&mut self, next: Time) {
        if next < self.task_wakes_at {
            self.task_wakes_at = next;
            self.wake_task.notify_one();
        }
    }

    /// Removes the waiters whose callers have left, and those of remote clients whose time is over.
    fn purge(&mut self, now: Time) {
        let mut earliest = Time::NEVER;
        let mut stays = |HeldWaiter { waiter, .. }: &mut HeldWaiter| {
            if let WaiterReply::Remote(remote) = &mut waiter.caller
                && remote.until <= now
            {
                remote.set_answer(None);
                return false;
            }
            earliest = earliest.min(waiter.until());
            !waiter.has_left()
        };
        self.unchecked.retain_mut(&mut stays);
        self.checked.retain_mut(&mut stays);
        self.by_topic.retain(|_, waiter| stays(waiter));
        self.purge_at = (earliest.max(now.after(PURGE_INTERVAL)), 2 * self.len() + 64);
    }
}

impl Drop for Waiters {
    /// Lets the task find out that the state machine is gone.
    fn drop(&mut self) {
        self.wake_task.notify_one();
    }
}

/// What the node tells the state machine's actor about waiting reads.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum WaitingReadsNotice {
    Add(Vec<Waiter>),
    /// The node has lost its leader, applies nothing or shuts down, so its state may not change any more.
    Interrupt,
}
