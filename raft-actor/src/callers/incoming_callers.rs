//! The callers of one kind of request in the client queue.

use std::sync::Arc;

use raft_actor_core::Time;

use super::permits::{AdmissionControl, RequestCountAndBytes};
use super::request::RequestKind;
use super::slot_range::{CallersOfSlots, SlotRange, SlotRanges};
use super::slots::{PAGE_SLOTS_MAX, PAGE_SLOTS_MIN, ReturnedQueryRunner, SlotPage, WakeUp};
use super::waiting::WaitingCallers;

/// The queued callers of one kind of request, in the order in which they came, and the page of slots in which the next
/// caller will wait.
pub(crate) struct IncomingCallers<R: RequestKind> {
    page: Arc<SlotPage<R>>,
    /// The index of the next free slot of `page`.
    next: usize,
    /// The callers that the node has not yet taken out of the queue. While `open` is true, the last segment grows with
    /// every new caller.
    segments: SlotRanges,
    open: bool,
    amount: RequestCountAndBytes,
    /// The number of callers that arrived between the last two calls of `take`. The next page of slots is made for
    /// about as many callers.
    came_lately: usize,
}

impl<R: RequestKind> IncomingCallers<R> {
    pub(crate) fn new(resume: Option<ReturnedQueryRunner<R>>) -> Self {
        // Allocate nothing until there is a request of this kind.
        let page = SlotPage::new(0, resume);
        let segments = SlotRanges::new();
        Self { page, next: 0, segments, open: false, amount: RequestCountAndBytes::default(), came_lately: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// Returns the earliest deadline of these callers.
    pub(crate) fn earliest_deadline(&self) -> Time {
        self.segments.iter().map(|segment| segment.earliest).min().unwrap_or(Time::NEVER)
    }

    /// Adds a caller, and returns its slot.
    pub(crate) fn push(
        &mut self,
        deadline: Time,
        input: R::Input,
        waiter: WakeUp<R>,
        bytes: u64,
    ) -> (&Arc<SlotPage<R>>, usize) {
        if self.next == self.page.len() {
            let so_far = usize::try_from(self.amount.requests).unwrap_or(PAGE_SLOTS_MAX);
            self.page = self.page.next(self.came_lately.max(so_far).clamp(PAGE_SLOTS_MIN, PAGE_SLOTS_MAX));
            self.next = 0;
            self.open = false;
        }
        let index = self.next;
        self.page.fill(index, deadline, input, waiter, bytes);
        self.next += 1;
        self.amount.requests += 1;
        self.amount.bytes += bytes;
        match self.segments.last_mut() {
            Some(last) if self.open => {
                last.end = self.next;
                last.earliest = last.earliest.min(deadline);
                last.latest = last.latest.max(deadline);
            }
            Some(_) | None => {
                let callers = CallersOfSlots::Local(Arc::clone(&self.page) as _);
                let start = index;
                let end = self.next;
                self.segments.push(SlotRange { callers, start, end, earliest: deadline, latest: deadline });
                self.open = true;
            }
        }
        (&self.page, index)
    }

    /// Takes out all callers, with the capacity that they hold.
    pub(crate) fn take(&mut self, admission: &AdmissionControl) -> Option<WaitingCallers> {
        if self.is_empty() {
            return None;
        }
        self.open = false;
        let amount = std::mem::take(&mut self.amount);
        self.came_lately = usize::try_from(amount.requests).unwrap_or(PAGE_SLOTS_MAX);
        let permit = admission.permit(amount);
        Some(WaitingCallers::new(std::mem::take(&mut self.segments), permit))
    }
}
