//! Typed slots in which callers wait. One allocation holds many of them.
//!
//! A oneshot channel would need an allocation for each request. Instead, a [`SlotPage`] holds a few dozen slots. The future
//! of a caller consists of a page and an index. The node and the state machine's actor refer to the same slots by
//! ranges. Each slot is settled exactly once, by the first of these: the state machine's answer, the deadline, or the
//! end of the node. Later ones find the slot settled and do nothing.

use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker, ready};

use actix::dev::OneshotSender;
use raft_actor_core::Time;
use tokio::task::coop::poll_proceed;

use super::request::RequestKind;
use super::slot_range::TypeErasedSlotPage;
use crate::busy_poll::gathering::GatheredNodes;
use crate::busy_poll::{self, WakerInbox};

/// Maximum number of slots in a page. It is large enough that the allocation of the page costs little for each request,
/// and small enough that a caller that never polls its future does not keep much memory in use.
pub(crate) const PAGE_SLOTS_MAX: usize = 64;

/// Minimum number of slots in a page. If only a few callers come at a time, small pages are freed soon. Their memory is
/// then still in the processor's caches when the next page is allocated.
pub(crate) const PAGE_SLOTS_MIN: usize = 8;

/// The result that a caller gets.
pub(crate) type Outcome<R> = Result<<R as RequestKind>::Output, <R as RequestKind>::Error>;

/// A function that runs a query on its caller's thread, after [`SlotPage::return_query`]. Its argument takes the query out of
/// the slot, and must be called once. Until then the slot is locked, so [`SlotPage::run_returned_queries`] waits.
pub(crate) type ReturnedQueryRunner<R> =
    Arc<dyn Fn(&mut dyn FnMut() -> <R as RequestKind>::Input) -> Outcome<R> + Send + Sync>;

/// A fixed number of slots, in each of which one caller waits for its outcome. The client queue fills them in order,
/// under its mutex.
pub(crate) struct SlotPage<R: RequestKind> {
    slots: Box<[Mutex<Slot<R>>]>,
    /// For each slot, the total size in bytes of the requests in that slot and all earlier ones.
    bytes_through: Box<[AtomicU64]>,
    /// Set if the thread that used the first slot is busy-polling. Other threads leave the wakers of that thread's
    /// tasks here, and the thread wakes its tasks itself.
    post: Option<Arc<WakerInbox>>,
    /// The function with which callers run their own queries, if they can. It catches panics of the user's code.
    resume: AssertUnwindSafe<Option<ReturnedQueryRunner<R>>>,
}

struct Slot<R: RequestKind> {
    deadline: Time,
    state: SlotState<R>,
}

enum SlotState<R: RequestKind> {
    /// The slot has not been given to a caller yet.
    Vacant,
    /// The caller of the slot waits for an outcome.
    Open { input: Option<R::Input>, waiter: WakeUp<R> },
    /// The outcome is here, and the caller has yet to take it.
    Settled(Outcome<R>),
    /// The node has confirmed the read and given the query back. The caller runs it itself.
    Returned(R::Input),
    /// The caller has taken the outcome, or there is no caller any more.
    Over,
}

/// The way in which the caller of a slot waits for the outcome.
pub(crate) enum WakeUp<R: RequestKind> {
    /// The caller has a future, but has not polled it yet.
    Future,
    /// A task that has polled the future. This waker wakes it.
    Task(Waker),
    /// A task of a busy-polling thread. Its waker is left in the page's `post`, and the thread wakes the task itself.
    Posted(Waker),
    /// An actor or task that sent its request as a message to the `Gateway` actor. This is actix's own reply channel.
    Sender(OneshotSender<Outcome<R>>),
    /// No caller: the future was dropped.
    Nobody,
}

/// The work that remains after a slot has been settled. It runs code from outside of this crate (wakers and
/// destructors), so it must be done without holding a lock.
#[must_use]
struct PendingWakeups<R: RequestKind> {
    what: Wakeup<R>,
    /// The input of the request. Only kept so that it is dropped after the lock has been released.
    _input: Option<R::Input>,
}

enum Wakeup<R: RequestKind> {
    Nothing,
    Wake(Waker),
    Post(Waker),
    Send(OneshotSender<Outcome<R>>, Outcome<R>),
    Discard { _outcome: Outcome<R> },
}

impl<R: RequestKind> SlotPage<R> {
    /// Returns a page with this number of slots. Called on the thread that uses the first slot, because the page
    /// remembers where to leave wakers for that thread.
    pub(crate) fn new(slots: usize, resume: Option<ReturnedQueryRunner<R>>) -> Arc<Self> {
        let vacant = || Mutex::new(Slot { deadline: Time::NEVER, state: SlotState::Vacant });
        Arc::new(Self {
            slots: (0..slots).map(|_| vacant()).collect(),
            bytes_through: (0..slots).map(|_| AtomicU64::new(0)).collect(),
            post: busy_poll::waker_inbox(),
            resume: AssertUnwindSafe(resume),
        })
    }

    /// Returns a new page with this number of slots, for the same kind of request.
    pub(crate) fn next(&self, slots: usize) -> Arc<Self> {
        Self::new(slots, self.resume.clone())
    }

    /// Returns the number of slots.
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Gives the slot to a caller. The queue calls this once for each index, in order and under its mutex. The mutex
    /// also makes the byte count visible to the thread that takes over the slots.
    pub(crate) fn fill(&self, index: usize, deadline: Time, input: R::Input, waiter: WakeUp<R>, bytes: u64) {
        let before = self.bytes_before(index);
        self.bytes_through[index].store(before + bytes, Ordering::Relaxed);
        *self.slot(index) = Slot { deadline, state: SlotState::Open { input: Some(input), waiter } };
    }

    /// Returns the size in bytes of the requests in the slots `start..end`.
    pub(crate) fn bytes(&self, start: usize, end: usize) -> u64 {
        self.bytes_before(end) - self.bytes_before(start)
    }

    fn bytes_before(&self, index: usize) -> u64 {
        index.checked_sub(1).map_or(0, |before| self.bytes_through[before].load(Ordering::Relaxed))
    }

    /// Settles the slot and notifies the caller, unless the slot was settled before. Must not be called under a lock.
    pub(crate) fn settle(&self, index: usize, outcome: impl FnOnce() -> Outcome<R>) {
        let notice = settle(&mut self.slot(index), outcome);
        notice.into_iter().for_each(|notice| self.deliver(notice));
    }

    /// Like `settle`, gives the caller an outcome, but only if its deadline has passed. Otherwise returns the deadline
    /// as the error, or [`Time::NEVER`] if the slot already had an outcome.
    pub(crate) fn expire(&self, index: usize, now: Time, outcome: impl FnOnce() -> Outcome<R>) -> Result<(), Time> {
        let mut slot = self.slot(index);
        if slot.deadline > now {
            return Err(if matches!(slot.state, SlotState::Open { .. }) { slot.deadline } else { Time::NEVER });
        }
        let notice = settle(&mut slot, outcome).ok_or(Time::NEVER)?;
        drop(slot);
        self.deliver(notice);
        Ok(())
    }

    fn deliver(&self, PendingWakeups { what, _input }: PendingWakeups<R>) {
        match what {
            Wakeup::Nothing | Wakeup::Discard { .. } => {}
            Wakeup::Wake(waker) => waker.wake(),
            Wakeup::Post(waker) => match &self.post {
                Some(post) => busy_poll::wake_through_inbox(post, waker),
                None => waker.wake(),
            },
            // The receiver may have been dropped; ignore the error.
            Wakeup::Send(sender, outcome) => drop(sender.send(outcome)),
        }
    }

    /// Takes the input out of the slot, if its caller still waits for an answer.
    pub(crate) fn take_input(&self, index: usize) -> Option<R::Input> {
        match &mut self.slot(index).state {
            SlotState::Open { waiter: WakeUp::Nobody, .. }
            | SlotState::Vacant
            | SlotState::Settled(_)
            | SlotState::Returned(_)
            | SlotState::Over => None,
            SlotState::Open {
                input,
                waiter: WakeUp::Future | WakeUp::Task(_) | WakeUp::Posted(_) | WakeUp::Sender(_),
            } => input.take(),
        }
    }

    /// Encodes the input of a caller that still waits, and leaves it in the slot.
    pub(crate) fn encode_input(&self, index: usize) -> Option<bytes::Bytes> {
        // The encoder runs the user's code, which must not happen under the lock.
        let mut taken = self.take_input(index)?;
        let encoded = R::encode_input(&mut taken);
        if let SlotState::Open { input, .. } = &mut self.slot(index).state {
            *input = Some(taken);
        }
        encoded
    }

    /// Returns whether the caller has no outcome yet, and has not given up.
    pub(crate) fn is_waiting(&self, index: usize) -> bool {
        matches!(&self.slot(index).state, SlotState::Open { waiter, .. } if !matches!(waiter, WakeUp::Nobody))
    }

    /// Gives a query back to its caller to run, if the caller is a task that is waiting right now. Returns whether it
    /// has done so.
    pub(crate) fn return_query(&self, index: usize) -> bool {
        let mut slot = self.slot(index);
        let (input, what) = match std::mem::replace(&mut slot.state, SlotState::Over) {
            SlotState::Open { input: Some(input), waiter: WakeUp::Task(waker) } => (input, Wakeup::Wake(waker)),
            SlotState::Open { input: Some(input), waiter: WakeUp::Posted(waker) } => (input, Wakeup::Post(waker)),
            state => {
                slot.state = state;
                return false;
            }
        };
        slot.state = SlotState::Returned(input);
        drop(slot);
        self.deliver(PendingWakeups { what, _input: None });
        true
    }

    /// Runs the queries that were given back and that their callers have not taken yet.
    fn run_returned_queries(&self, answer: &dyn Fn(R::Input) -> Outcome<R>) {
        for index in 0..self.len() {
            let mut slot = self.slot(index);
            if matches!(slot.state, SlotState::Returned(_)) {
                // The caller has been woken. If it polls before the answer is there, it leaves its waker again.
                let input = slot.take_returned_query(SlotState::Open { input: None, waiter: WakeUp::Future });
                drop(slot);
                let outcome = answer(input);
                self.settle(index, || outcome);
            }
        }
    }

    /// Returns the outcome if the caller has one. Otherwise, remembers to wake the caller's task. Must not be called
    /// again after it has returned the outcome.
    fn poll(&self, index: usize, cx: &mut Context<'_>) -> Poll<Outcome<R>> {
        let is_posted = self.post.as_ref().is_some_and(|post| busy_poll::can_wake_through_inbox(post, cx.waker()));
        if !is_posted {
            // The caller may block this thread until it has its answer. If this thread has postponed waking any nodes,
            // wake them now.
            busy_poll::wake_nodes();
        }
        let mut slot = self.slot(index);
        match &mut slot.state {
            SlotState::Open { waiter, .. } => {
                match waiter {
                    WakeUp::Task(waker) if !is_posted => waker.clone_from(cx.waker()),
                    WakeUp::Posted(waker) if is_posted => waker.clone_from(cx.waker()),
                    WakeUp::Future | WakeUp::Task(_) | WakeUp::Posted(_) | WakeUp::Sender(_) | WakeUp::Nobody => {
                        let waker = cx.waker().clone();
                        *waiter = if is_posted { WakeUp::Posted(waker) } else { WakeUp::Task(waker) };
                    }
                }
                Poll::Pending
            }
            SlotState::Settled(_) => match std::mem::replace(&mut slot.state, SlotState::Over) {
                SlotState::Settled(outcome) => Poll::Ready(outcome),
                SlotState::Vacant | SlotState::Open { .. } | SlotState::Returned(_) | SlotState::Over => {
                    unreachable!("it was settled a line above")
                }
            },
            SlotState::Returned(_) => {
                let resume = self.resume.as_ref().expect("only queries are given back");
                let mut slot = Some(slot);
                Poll::Ready(resume(&mut || {
                    slot.take().expect("it is called once").take_returned_query(SlotState::Over)
                }))
            }
            SlotState::Vacant | SlotState::Over => unreachable!("a future lets go of its slot when it is ready"),
        }
    }

    /// The caller's future was dropped. The request continues, but its outcome is discarded.
    fn abandon(&self, index: usize) {
        let mut slot = self.slot(index);
        let dropped = match &mut slot.state {
            SlotState::Open { waiter, .. } => Err(std::mem::replace(waiter, WakeUp::Nobody)),
            SlotState::Vacant | SlotState::Settled(_) | SlotState::Returned(_) | SlotState::Over => {
                Ok(std::mem::replace(&mut slot.state, SlotState::Over))
            }
        };
        drop(slot);
        drop(dropped);
    }

    fn slot(&self, index: usize) -> MutexGuard<'_, Slot<R>> {
        // No user code runs while a slot is locked, so the slot is consistent even if its lock is poisoned.
        self.slots[index].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<R: RequestKind> Slot<R> {
    fn take_returned_query(&mut self, next: SlotState<R>) -> R::Input {
        let SlotState::Returned(input) = std::mem::replace(&mut self.state, next) else {
            unreachable!("only a query that was given back is taken")
        };
        input
    }
}

fn settle<R: RequestKind>(slot: &mut Slot<R>, outcome: impl FnOnce() -> Outcome<R>) -> Option<PendingWakeups<R>> {
    match &slot.state {
        SlotState::Open { .. } => Some(settle_open(slot, outcome())),
        SlotState::Vacant | SlotState::Settled(_) | SlotState::Returned(_) | SlotState::Over => None,
    }
}

fn settle_open<R: RequestKind>(slot: &mut Slot<R>, outcome: Outcome<R>) -> PendingWakeups<R> {
    let SlotState::Open { input, waiter } = std::mem::replace(&mut slot.state, SlotState::Over) else {
        unreachable!("only an open slot is settled")
    };
    let what = match waiter {
        WakeUp::Future => {
            slot.state = SlotState::Settled(outcome);
            Wakeup::Nothing
        }
        WakeUp::Task(waker) => {
            slot.state = SlotState::Settled(outcome);
            Wakeup::Wake(waker)
        }
        WakeUp::Posted(waker) => {
            slot.state = SlotState::Settled(outcome);
            Wakeup::Post(waker)
        }
        WakeUp::Sender(sender) => Wakeup::Send(sender, outcome),
        WakeUp::Nobody => Wakeup::Discard { _outcome: outcome },
    };
    PendingWakeups { what, _input: input }
}

/// The pages that may hold queries which were given back to their callers.
#[derive(Default)]
pub(crate) struct PagesWithReturnedQueries(Vec<Weak<dyn TypeErasedSlotPage>>);

impl PagesWithReturnedQueries {
    pub(super) fn add_page(&mut self, page: &Arc<dyn TypeErasedSlotPage>) {
        if self.0.last().is_some_and(|last| std::ptr::addr_eq(last.as_ptr(), Arc::as_ptr(page))) {
            return;
        }
        if self.0.len() == self.0.capacity() {
            // A page is freed when its callers are done. Leave as much room as is used, so that this happens rarely.
            self.0.retain(|page| page.strong_count() > 0);
            self.0.reserve(self.0.len());
        }
        self.0.push(Arc::downgrade(page));
    }

    /// Runs the queries that their callers have not taken yet.
    pub(crate) fn answer<R: RequestKind>(&mut self, answer: &dyn Fn(R::Input) -> Outcome<R>) {
        for page in self.0.drain(..).filter_map(|page| page.upgrade()) {
            let page: &dyn std::any::Any = &*page;
            page.downcast_ref::<SlotPage<R>>().into_iter().for_each(|page| page.run_returned_queries(answer));
        }
    }
}

/// The future of a caller: its slot in a page, or an outcome that was known at once.
pub(crate) struct CallerFuture<R: RequestKind> {
    place: Option<(Arc<SlotPage<R>>, usize)>,
    /// Until the first poll: the nodes that the caller's thread has yet to wake, if it gathers requests.
    gathered: Option<Arc<GatheredNodes>>,
    /// The mutex is never locked. It only makes this type `Sync` whatever the type of the answer is.
    ready: Mutex<Option<Outcome<R>>>,
}

impl<R: RequestKind> CallerFuture<R> {
    /// Returns a future for a slot that was filled with [`WakeUp::Future`].
    pub(crate) fn waiting(page: Arc<SlotPage<R>>, index: usize) -> Self {
        Self { place: Some((page, index)), gathered: GatheredNodes::of_this_thread(), ready: Mutex::new(None) }
    }

    /// Returns a future with this outcome, for a caller that needs no slot.
    pub(crate) fn ready(outcome: Outcome<R>) -> Self {
        Self { place: None, gathered: None, ready: Mutex::new(Some(outcome)) }
    }

    fn take_ready(&mut self) -> Outcome<R> {
        let ready = self.ready.get_mut().unwrap_or_else(PoisonError::into_inner);
        ready.take().expect("a future is not polled again after it was ready")
    }
}

/// This type never pins its fields, so it is `Unpin` whatever the type of the answer is.
impl<R: RequestKind> Unpin for CallerFuture<R> {}

impl<R: RequestKind> Future for CallerFuture<R> {
    type Output = Outcome<R>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Outcome<R>> {
        let this = self.get_mut();
        if let Some((page, index)) = &this.place {
            if let Some(nodes) = this.gathered.take() {
                nodes.wake_unless_task(cx.waker());
            }
            let outcome = ready!(page.poll(*index, cx));
            this.place = None;
            return Poll::Ready(outcome);
        }
        // A caller whose outcome was known at once never waits. Without tokio's cooperative budget, a task that only
        // makes such requests would never let other tasks on its thread run.
        let progress = ready!(poll_proceed(cx));
        progress.made_progress();
        Poll::Ready(this.take_ready())
    }
}

impl<R: RequestKind> Drop for CallerFuture<R> {
    fn drop(&mut self) {
        if let Some((page, index)) = self.place.take() {
            page.abandon(index);
        }
    }
}
