//! One interface for callers that wait at this node and callers that wait at another node.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use raft_actor_core::Time;
use smallvec::SmallVec;

use super::Failure;
use super::refusal::Refusal;
use super::request::RequestKind;
use super::slots::SlotPage;
use crate::encoding::decode_for_caller;
use crate::envelope::{ForwardError, ForwardReply};

/// A page of slots in which callers wait, as the node uses it. The node does not know the type of the requests.
pub(crate) trait TypeErasedSlotPage: Any + Send + Sync {
    /// Fails the callers that wait in the slots `start..end`.
    fn fail(&self, start: usize, end: usize, failure: &Failure);
    /// Fails the callers in the slots `start..end` whose deadline has passed, and adds the indexes of their slots to
    /// `expired`. Returns the earliest deadline of the other callers.
    fn expire(&self, start: usize, end: usize, now: Time, failure: &Failure, expired: &mut Vec<usize>) -> Time;
    /// Returns the size in bytes of the requests in `start..end`.
    fn bytes(&self, start: usize, end: usize) -> u64;
    /// Settles the slot of one caller with an encoded answer from another node.
    fn settle_encoded(&self, index: usize, answer: &[u8]);
    /// Returns whether a caller waits in this slot.
    fn is_waiting(&self, index: usize) -> bool;

    /// See [`SlotPage::encode_input`].
    fn encode_input(&self, index: usize) -> Option<Bytes>;
}

impl<R: RequestKind> TypeErasedSlotPage for SlotPage<R> {
    fn fail(&self, start: usize, end: usize, failure: &Failure) {
        for index in start..end {
            self.settle(index, || Err(failure.clone().into()));
        }
    }

    fn expire(&self, start: usize, end: usize, now: Time, failure: &Failure, expired: &mut Vec<usize>) -> Time {
        let mut earliest = Time::NEVER;
        for index in start..end {
            match SlotPage::expire(self, index, now, || Err(failure.clone().into())) {
                Ok(()) => expired.push(index),
                Err(deadline) => earliest = earliest.min(deadline),
            }
        }
        earliest
    }

    fn bytes(&self, start: usize, end: usize) -> u64 {
        SlotPage::bytes(self, start, end)
    }

    fn settle_encoded(&self, index: usize, answer: &[u8]) {
        let outcome = match Refusal::check(answer).map(decode_for_caller::<R::Output>) {
            Ok(Ok(output)) => Ok(output),
            Ok(Err(error)) => Err(super::unreadable::failure_of(answer, &error).into()),
            Err(refusal) => Err(Failure::Refused(refusal).into()),
        };
        self.settle(index, || outcome);
    }

    fn is_waiting(&self, index: usize) -> bool {
        SlotPage::is_waiting(self, index)
    }

    fn encode_input(&self, index: usize) -> Option<Bytes> {
        SlotPage::encode_input(self, index)
    }
}

/// Sends answers to callers at another node. Must not block.
pub(crate) type ReplySink = Arc<dyn Fn(ForwardReply) + Send + Sync>;

/// The callers of one [`Forward`](crate::envelope::Forward), at the node that serves it. Like a local caller in a page
/// of slots, each of them gets exactly one outcome: the first.
pub(crate) struct RemoteCallers {
    forward_id: u64,
    bytes_through: Vec<u64>,
    /// The encoded request of each caller. It is empty for writes. `None` means that the caller has its outcome.
    open: Mutex<Vec<Option<Bytes>>>,
    outlet: ReplySink,
}

impl RemoteCallers {
    pub(crate) fn new(
        forward_id: u64,
        requests: Vec<Bytes>,
        bytes_each: impl Iterator<Item = u64>,
        outlet: ReplySink,
    ) -> Self {
        let bytes_through = bytes_each
            .scan(0, |sum, bytes| {
                *sum += bytes;
                Some(*sum)
            })
            .collect();
        Self { forward_id, bytes_through, open: Mutex::new(requests.into_iter().map(Some).collect()), outlet }
    }

    pub(crate) fn bytes(&self, start: usize, end: usize) -> u64 {
        let before = |index: usize| index.checked_sub(1).map_or(0, |before| self.bytes_through[before]);
        before(end) - before(start)
    }

    /// Returns the encoded request, if its caller has no outcome yet.
    pub(crate) fn request(&self, index: usize) -> Option<Bytes> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)[index].clone()
    }

    /// Fails the callers in `start..end` that have no outcome yet.
    pub(crate) fn fail(&self, start: usize, end: usize, error: ForwardError) {
        self.settle(start, (start..end).map(|_| Err(error)).collect());
    }

    /// Gives these outcomes to the callers from `start` on, except those that already have one. Sends one message for
    /// each run of consecutive callers.
    pub(crate) fn settle(&self, start: usize, outcomes: Vec<Result<Bytes, ForwardError>>) {
        let mut replies = Vec::with_capacity(1);
        {
            let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
            let mut run: Option<ForwardReply> = None;
            for (index, outcome) in (start..).zip(outcomes) {
                if open[index].take().is_none() {
                    replies.extend(run.take());
                    continue;
                }
                run.get_or_insert_with(|| ForwardReply {
                    id: self.forward_id,
                    first: u32::try_from(index).unwrap_or(u32::MAX),
                    outcomes: Vec::new(),
                })
                .outcomes
                .push(outcome);
            }
            replies.extend(run);
        }
        for reply in replies {
            (self.outlet)(reply);
        }
    }
}

/// The callers to which a range of slots belongs.
#[derive(Clone)]
pub(crate) enum CallersOfSlots {
    Local(Arc<dyn TypeErasedSlotPage>),
    Remote(Arc<RemoteCallers>),
    /// These callers were removed by [`WaitingCallers::remove_at`](super::waiting::WaitingCallers::remove_at). The gap remains, so that
    /// the positions of the other callers do not change.
    Gone,
}

/// Ranges of callers, in their order. There is usually one, which needs no allocation.
pub(crate) type SlotRanges = SmallVec<[SlotRange; 1]>;

/// A range of consecutive callers that wait in the same page of slots.
#[derive(Clone)]
pub(crate) struct SlotRange {
    pub(crate) callers: CallersOfSlots,
    pub(crate) start: usize,
    pub(crate) end: usize,
    /// A lower bound for the deadlines of these callers. It need not be exact, because the caller with the earliest
    /// deadline may already have its outcome.
    pub(crate) earliest: Time,
    /// An upper bound for the deadlines of these callers.
    pub(crate) latest: Time,
}

impl SlotRange {
    pub(crate) fn len(&self) -> usize {
        self.end - self.start
    }

    pub(crate) fn bytes(&self) -> u64 {
        match &self.callers {
            CallersOfSlots::Local(page) => page.bytes(self.start, self.end),
            CallersOfSlots::Remote(page) => page.bytes(self.start, self.end),
            CallersOfSlots::Gone => 0,
        }
    }

    pub(crate) fn is_gone(&self) -> bool {
        match self.callers {
            CallersOfSlots::Gone => true,
            CallersOfSlots::Local(_) | CallersOfSlots::Remote(_) => false,
        }
    }

    pub(crate) fn is_remote(&self) -> bool {
        match self.callers {
            CallersOfSlots::Remote(_) => true,
            CallersOfSlots::Local(_) | CallersOfSlots::Gone => false,
        }
    }

    pub(crate) fn is_barrier(&self) -> bool {
        let is_of_barriers = |page: &dyn Any| page.is::<SlotPage<super::barrier::ReadBarrier>>();
        matches!(&self.callers, CallersOfSlots::Local(page) if is_of_barriers(&**page))
    }

    /// See [`WaitingCallers::encode_queries`](super::WaitingCallers::encode_queries).
    pub(crate) fn encode_queries(&self) -> impl Iterator<Item = Bytes> {
        (self.start..self.end).map(|index| match &self.callers {
            CallersOfSlots::Local(page) => page.encode_input(index).unwrap_or_default(),
            CallersOfSlots::Remote(_) | CallersOfSlots::Gone => Bytes::new(),
        })
    }

    pub(crate) fn fail(&self, failure: &Failure) {
        match &self.callers {
            CallersOfSlots::Local(page) => page.fail(self.start, self.end, failure),
            CallersOfSlots::Remote(page) => page.fail(self.start, self.end, failure.to_wire()),
            CallersOfSlots::Gone => {}
        }
    }

    /// Fails one caller.
    pub(crate) fn fail_one(&self, index: usize, failure: &Failure) {
        match &self.callers {
            CallersOfSlots::Local(page) => page.fail(index, index + 1, failure),
            CallersOfSlots::Remote(page) => page.fail(index, index + 1, failure.to_wire()),
            CallersOfSlots::Gone => {}
        }
    }

    /// Fails the callers whose deadline has passed, and returns their positions within the segment.
    pub(crate) fn expire(&mut self, now: Time, failure: &Failure) -> Vec<usize> {
        let mut expired = Vec::new();
        if self.earliest > now {
            return expired;
        }
        self.earliest = match &self.callers {
            CallersOfSlots::Local(page) => page.expire(self.start, self.end, now, failure, &mut expired),
            // All callers of a Forward have the same deadline.
            CallersOfSlots::Remote(page) => {
                page.fail(self.start, self.end, failure.to_wire());
                expired.extend(self.start..self.end);
                Time::NEVER
            }
            CallersOfSlots::Gone => Time::NEVER,
        };
        expired.iter_mut().for_each(|index| *index -= self.start);
        expired
    }

    /// Settles one caller with an encoded answer from another node.
    pub(crate) fn settle_encoded(&self, index: usize, answer: Bytes) {
        match &self.callers {
            CallersOfSlots::Local(page) => page.settle_encoded(index, &answer),
            CallersOfSlots::Remote(page) => page.settle(index, vec![Ok(answer)]),
            CallersOfSlots::Gone => {}
        }
    }

    /// Splits off the first `n` slots.
    pub(crate) fn split_to(&mut self, n: usize) -> Self {
        let first = Self { end: self.start + n, ..self.clone() };
        self.start += n;
        first
    }
}
