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
//!
//! **Idle consumers of a feed do not delay busy ones.** A filter has no topic, so each consumer is checked after each entry. Those that
//! have just got events take their turns first, in a queue with pauses of its own.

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
/// How long a busy waiter stays in its queue while its answer does not change.
const BUSY_FOR: Duration = Duration::from_secs(10);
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
    ///
    /// Callers with the same answer as `last_answer` share its bytes, so that one large event is not in memory once for each consumer.
    fn check(self, applied: LogIndex, observe: &ObserveFn<'_>, last_answer: &mut Bytes) -> Option<Self> {
        if self.has_left() {
            return None;
        }
        // The caller may come from a node that is further. An answer from this state would lead it backwards.
        if applied < self.seen.index || (applied == self.seen.index && self.seen.has_answer()) {
            return Some(self);
        }
        let Some(observed) = observe(&self.query, self.seen.fingerprint).ok()? else { return Some(self) };
        if observed.answer() != last_answer {
            last_answer.clone_from(observed.answer());
        }
        match self.caller {
            WaiterReply::Local(caller) => drop(caller.send(observed.with_answer(last_answer.clone()))),
            WaiterReply::Remote(mut remote) => remote.set_answer(Some(&observed)),
        }
        None
    }
}

/// Runs an encoded query. Returns `None` if the answer has the given fingerprint.
type ObserveFn<'a> = dyn Fn(&[u8], u64) -> Result<Option<ObservedAnswer>, Failure> + 'a;

struct HeldWaiter {
    waiter: Waiter,
    /// When it was first checked. `None` if it is new.
    since: Option<Time>,
}

/// Waiters that take turns, and share their pauses.
struct WaiterQueue {
    /// The waiters that have not been checked against the present state, in the order of their turns.
    unchecked: VecDeque<HeldWaiter>,
    checked: VecDeque<HeldWaiter>,
    /// The end of the pauses that checks have earned.
    paused_until: Time,
}

impl WaiterQueue {
    fn new() -> Self {
        Self { unchecked: VecDeque::new(), checked: VecDeque::new(), paused_until: Time::ZERO }
    }

    fn len(&self) -> usize {
        self.unchecked.len() + self.checked.len()
    }

    fn state_changed(&mut self) {
        if !self.checked.is_empty() {
            self.unchecked.append(&mut self.checked);
        }
    }

    fn clear(&mut self) {
        self.unchecked = VecDeque::new();
        self.checked = VecDeque::new();
    }

    /// Returns when the next waiter may be checked.
    fn next_turn(&self, now: Time) -> Time {
        if self.unchecked.is_empty() {
            Time::NEVER
        } else {
            now.after(self.paused_until.since(now).saturating_sub(BURST))
        }
    }

    /// Returns the next waiter, unless the queue pauses.
    fn take_turn(&mut self, now: Time) -> Option<HeldWaiter> {
        if self.next_turn(now) <= now { self.unchecked.pop_front() } else { None }
    }

    /// Adds the pause for a check that has run from `began` until `now`.
    fn earn_pause(&mut self, began: Time, now: Time, share: u32) {
        let earned = self.paused_until.max(began).after(now.since(began) * share);
        self.paused_until = earned.min(now.after(BURST + PAUSE_MAX));
    }
}

/// The waiting reads of one state machine.
pub(crate) struct Waiters {
    /// The consumers of feeds that have just got events.
    busy: WaiterQueue,
    others: WaiterQueue,
    /// The checked waiters that have a topic, by that and by a number of their own.
    by_topic: BTreeMap<(u64, u64), HeldWaiter>,
    last_number: u64,
    /// The answer that a caller has got last. It is empty while no waiter is due.
    last_answer: Bytes,
    /// Waiters that have left are searched at this time, or when there are this many waiters.
    purge_at: (Time, usize),
    /// When the actor's task will call [`check`](Self::check) next.
    task_wakes_at: Time,
    wake_task: Arc<Notify>,
}

impl Waiters {
    pub(crate) fn new() -> Self {
        Self {
            busy: WaiterQueue::new(),
            others: WaiterQueue::new(),
            by_topic: BTreeMap::new(),
            last_number: 0,
            last_answer: Bytes::new(),
            purge_at: (Time::NEVER, 64),
            task_wakes_at: Time::NEVER,
            wake_task: Arc::default(),
        }
    }

    fn len(&self) -> usize {
        self.busy.len() + self.others.len() + self.by_topic.len()
    }

    pub(crate) fn add(&mut self, waiter: Waiter) {
        self.purge_at.0 = self.purge_at.0.min(waiter.until());
        let queue = if waiter.seen.is_busy { &mut self.busy } else { &mut self.others };
        queue.unchecked.push_back(HeldWaiter { waiter, since: None });
    }

    /// The state has changed. Returns whether there are waiters to check.
    pub(crate) fn state_changed(&mut self) -> bool {
        self.busy.state_changed();
        self.others.state_changed();
        self.has_unchecked()
    }

    fn has_unchecked(&self) -> bool {
        !self.busy.unchecked.is_empty() || !self.others.unchecked.is_empty()
    }

    /// Lets the waiters of these topics be checked again, or of all.
    pub(crate) fn wake_topics(&mut self, topics: Option<&[u64]>) {
        let Some(topics) = topics else {
            return self.others.unchecked.extend(std::mem::take(&mut self.by_topic).into_values());
        };
        for topic in topics.iter().take(if self.by_topic.is_empty() { 0 } else { usize::MAX }) {
            while let Some((&key, _)) = self.by_topic.range((*topic, 0)..=(*topic, u64::MAX)).next() {
                self.others.unchecked.extend(self.by_topic.remove(&key));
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
        self.busy.clear();
        self.others.clear();
        self.by_topic.clear();
        self.last_answer = Bytes::new();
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
            && let Some(HeldWaiter { waiter, since }) = self.busy.take_turn(now).or_else(|| self.others.take_turn(now))
        {
            let was_busy = waiter.seen.is_busy;
            let waits_on = waiter.check(applied, observe, &mut self.last_answer);
            let mut share = if waits_on.is_some() { UNCHANGED_SHARE } else { CHANGED_SHARE };
            if let Some(waiter) = waits_on {
                // A waiter that is ahead of this member waits for any entry.
                let topic = (waiter.seen.index <= applied).then(|| topic_of(&waiter.query)).flatten();
                if topic.is_some() && since.is_none() {
                    share = 0;
                }
                self.keep_checked(waiter, topic, since.unwrap_or(now), now);
            }
            let began = std::mem::replace(&mut now, clock.now());
            let queue = if was_busy { &mut self.busy } else { &mut self.others };
            queue.earn_pause(began, now, share);
        }
        if !self.has_unchecked() {
            self.last_answer = Bytes::new();
        }
        self.busy.next_turn(now).min(self.others.next_turn(now)).min(self.purge_at.0)
    }

    /// Keeps a waiter whose answer has not changed since its first check.
    fn keep_checked(&mut self, mut waiter: Waiter, topic: Option<u64>, since: Time, now: Time) {
        waiter.seen.is_busy &= topic.is_none() && now.since(since) < BUSY_FOR;
        let held = HeldWaiter { waiter, since: Some(since) };
        match topic {
            Some(topic) => {
                self.last_number += 1;
                self.by_topic.insert((topic, self.last_number), held);
            }
            None if held.waiter.seen.is_busy => self.busy.checked.push_back(held),
            None => self.others.checked.push_back(held),
        }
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
        for queue in [&mut self.busy, &mut self.others] {
            queue.unchecked.retain_mut(&mut stays);
            queue.checked.retain_mut(&mut stays);
        }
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
