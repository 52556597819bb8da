//! Lets the state machine's actor answer the callers that wait for it.

use std::sync::Arc;

use bytes::Bytes;

use super::Failure;
use super::barrier::ReadBarrier;
use super::lent_capacity::SharedQueuePermit;
use super::observation::{self, ObservedReads};
use super::request::RequestKind;
use super::slot_range::{CallersOfSlots, SlotRange, SlotRanges, TypeErasedSlotPage};
use super::slots::{PagesWithReturnedQueries, SlotPage};
use crate::encoding::{decode, encode_for_caller};
use crate::envelope::ForwardError;

/// Maximum number of answers for callers at another node that are sent in one message.
const REMOTE_ANSWERS_MAX: usize = 256;
/// Size of collected answers in bytes at which they are sent. If a message were too large for the transport, none of
/// its callers would get an answer.
const REMOTE_ANSWERS_BYTES_MAX: usize = 1 << 20;

/// A handle that answers each caller of a [`WaitingCallers`](super::WaitingCallers) once, one after another.
///
/// It may be used on another thread than the node's. Meanwhile the node can still fail the callers when their deadline
/// passes; the first outcome counts. If this is dropped too early, it fails the callers that are left. So no caller
/// keeps waiting when the state machine's actor ends.
pub(crate) struct AnswerSink {
    /// The callers that have not been answered. The ranges are in reverse order, so that the next one is last.
    segments: SlotRanges,
    /// Outcomes for callers at another node, collected to be sent in one message. Their callers come directly before
    /// those in `segments`.
    remote: Vec<Result<Bytes, ForwardError>>,
    /// The total size in bytes of the collected outcomes for callers at another node.
    remote_bytes: usize,
    shared: Arc<SharedQueuePermit>,
}

impl AnswerSink {
    pub(crate) fn new(segments: &[SlotRange], shared: Arc<SharedQueuePermit>) -> Self {
        let segments = segments.iter().rev().filter(|segment| segment.len() > 0).cloned().collect();
        let answers = Self { segments, remote: Vec::new(), remote_bytes: 0, shared };
        if answers.is_empty() {
            answers.shared.finish();
        }
        answers
    }

    /// Returns the number of callers that have not been answered.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.segments.iter().map(SlotRange::len).sum()
    }

    /// Returns whether all callers have been answered.
    pub(crate) fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// Returns the input of the next caller. `None` means that there is nothing to apply: the caller no longer waits,
    /// its query could not be decoded and has failed, or it has no input. Continue with [`skip`](AnswerSink::skip).
    pub(crate) fn input<R: RequestKind>(&mut self) -> Option<R::Input> {
        let segment = self.segments.last()?;
        match &segment.callers {
            CallersOfSlots::Local(page) => try_downcast_page::<R>(page)?.take_input(segment.start),
            CallersOfSlots::Remote(page) => match decode(&page.request(segment.start)?) {
                Ok(input) => Some(input),
                Err(error) => {
                    crate::log::debug!(%error, "a forwarded query cannot be decoded");
                    page.fail(segment.start, segment.start + 1, ForwardError::BadRequest);
                    None
                }
            },
            CallersOfSlots::Gone => None,
        }
    }

    /// Returns the encoded query of the next caller, if that asks for an [`ObservedAnswer`](observation::ObservedAnswer) answer.
    pub(crate) fn next_observed_query(&mut self) -> Option<Bytes> {
        let segment = self.segments.last()?;
        match &segment.callers {
            CallersOfSlots::Local(page) => try_downcast_page::<ObservedReads>(page)?.take_input(segment.start),
            CallersOfSlots::Remote(page) => observation::decode_read(&page.request(segment.start)?),
            CallersOfSlots::Gone => None,
        }
    }

    /// Gives the next caller its query back, so that it runs the query on its own thread. That works only for a task of
    /// this process that is waiting right now. Returns whether the query was given back.
    pub(crate) fn return_query<R: RequestKind>(&mut self, returned: &mut PagesWithReturnedQueries) -> bool {
        let Some(SlotRange { callers: CallersOfSlots::Local(page), start, .. }) = self.segments.last() else {
            return false;
        };
        let is_given = try_downcast_page::<R>(page).is_some_and(|page| page.return_query(*start));
        if is_given {
            returned.add_page(page);
            self.advance();
        }
        is_given
    }

    /// Returns whether the next caller waits at another node, so that its answer must be encoded.
    pub(crate) fn is_next_remote(&self) -> bool {
        self.segments.last().is_some_and(SlotRange::is_remote)
    }

    /// Answers the next caller.
    pub(crate) fn answer<R: RequestKind>(&mut self, mut output: R::Output) {
        let Some(segment) = self.segments.last() else {
            return;
        };
        match &segment.callers {
            CallersOfSlots::Local(page) => match downcast::<R>(page) {
                Some(page) => page.settle(segment.start, || Ok(output)),
                None => segment.fail_one(segment.start, &Failure::Unknown),
            },
            CallersOfSlots::Remote(_) => return self.answer_encoded(encode_for_caller(&mut output)),
            CallersOfSlots::Gone => {}
        }
        self.advance();
    }

    /// Answers the caller of [`next_observed_query`](Self::next_observed_query).
    pub(crate) fn answer_observed(&mut self, observed: observation::ObservedAnswer) {
        self.answer::<ObservedReads>(observed);
    }

    /// Answers the next caller with an answer that is already encoded, such as a read index. Only other nodes send such
    /// requests.
    pub(crate) fn answer_encoded(&mut self, answer: Result<Bytes, rmp_serde::encode::Error>) {
        let Some(segment) = self.segments.last() else {
            return;
        };
        match &segment.callers {
            CallersOfSlots::Local(_) => segment.fail_one(segment.start, &Failure::Unknown),
            CallersOfSlots::Remote(_) => {
                let answer = answer.unwrap_or_else(|error| {
                    crate::log::warn!(%error, "an answer cannot be encoded");
                    super::UNSENDABLE_ANSWER
                });
                self.remote_bytes += answer.len();
                self.remote.push(Ok(answer));
            }
            CallersOfSlots::Gone => {}
        }
        self.advance();
    }

    /// Fails the next caller.
    pub(crate) fn fail_next(&mut self, failure: &Failure) {
        let Some(segment) = self.segments.last() else {
            return;
        };
        match &segment.callers {
            CallersOfSlots::Local(_) => segment.fail_one(segment.start, failure),
            CallersOfSlots::Remote(_) => self.remote.push(failure.to_remote_outcome()),
            CallersOfSlots::Gone => {}
        }
        self.advance();
    }

    /// Skips the next caller, which needs no answer from the state machine. If it waits at a [`ReadBarrier`], this answers
    /// it.
    pub(crate) fn skip(&mut self) {
        if let Some(SlotRange { callers: CallersOfSlots::Local(page), .. }) = self.segments.last()
            && try_downcast_page::<ReadBarrier>(page).is_some()
        {
            return self.answer::<ReadBarrier>(());
        }
        // The caller should have its answer already. If it still waits after all, it gets an error, so that it does not
        // wait for ever.
        self.fail_next(&Failure::Unknown);
    }

    /// Takes the callers out, so that they can be answered in any order. They keep their capacity until the last one is.
    pub(crate) fn take_each(&mut self) -> Vec<SingleCaller> {
        self.send_remote_outcomes();
        let all = Arc::new(FinishWhenDropped(std::mem::take(&mut self.shared)));
        let ranges = self.segments.drain(..).rev();
        let slots = ranges.flat_map(|mut range| (0..range.len()).map(move |_| range.split_to(1)));
        slots.map(|slot| SingleCaller { sink: Self::new(&[slot], Arc::default()), _all: Arc::clone(&all) }).collect()
    }

    /// Leaves these readers to the node, because this member has no state for them. A barrier needs none, so it is answered.
    pub(crate) fn give_back(mut self) {
        if self.segments.last().is_some_and(SlotRange::is_barrier) {
            return self.skip();
        }
        self.segments.clear();
        self.shared.mark_returned();
    }

    /// Fails all callers that are left.
    pub(crate) fn fail(mut self, failure: &Failure) {
        self.fail_rest(failure);
    }

    fn fail_rest(&mut self, failure: &Failure) {
        self.send_remote_outcomes();
        for segment in self.segments.drain(..).rev() {
            segment.fail(failure);
        }
        self.shared.finish();
    }

    /// Removes the first caller, which has been answered.
    fn advance(&mut self) {
        let Some(segment) = self.segments.last_mut() else {
            return;
        };
        segment.start += 1;
        let is_full = self.remote.len() >= REMOTE_ANSWERS_MAX || self.remote_bytes >= REMOTE_ANSWERS_BYTES_MAX;
        if segment.len() > 0 && !is_full {
            return;
        }
        self.send_remote_outcomes();
        if self.segments.last().is_some_and(|segment| segment.len() == 0) {
            self.segments.pop();
        }
        if self.segments.is_empty() {
            self.shared.finish();
        }
    }

    /// Sends the outcomes that were collected for callers at another node. All of these callers belong to the next
    /// segment.
    fn send_remote_outcomes(&mut self) {
        let outcomes = std::mem::take(&mut self.remote);
        self.remote_bytes = 0;
        if let Some(segment) = self.segments.last()
            && let CallersOfSlots::Remote(page) = &segment.callers
            && !outcomes.is_empty()
        {
            page.settle(segment.start - outcomes.len(), outcomes);
        }
    }
}

impl Drop for AnswerSink {
    fn drop(&mut self) {
        if !self.segments.is_empty() {
            self.fail_rest(&Failure::lost("state machine", true));
        }
    }
}

/// One caller that was [taken](AnswerSink::take_each) out of a batch.
pub(crate) struct SingleCaller {
    pub(crate) sink: AnswerSink,
    _all: Arc<FinishWhenDropped>,
}

impl SingleCaller {
    /// Returns a function that tells whether the caller still waits for an outcome.
    pub(crate) fn watch(&self) -> Arc<dyn Fn() -> bool + Send + Sync> {
        let slot = self.sink.segments.last().cloned();
        Arc::new(move || {
            slot.as_ref().is_some_and(|slot| match &slot.callers {
                CallersOfSlots::Local(page) => page.is_waiting(slot.start),
                CallersOfSlots::Remote(page) => page.request(slot.start).is_some(),
                CallersOfSlots::Gone => false,
            })
        })
    }
}

struct FinishWhenDropped(Arc<SharedQueuePermit>);

impl Drop for FinishWhenDropped {
    fn drop(&mut self) {
        self.0.finish();
    }
}

/// Downcasts a page of callers' slots to the type of its requests. The type always fits, because the queue and the
/// state machine's actor are created together.
fn downcast<R: RequestKind>(page: &Arc<dyn TypeErasedSlotPage>) -> Option<&SlotPage<R>> {
    let page = try_downcast_page(page);
    debug_assert!(page.is_some(), "answers of one state machine's actor belong to its own queue");
    page
}

/// Returns the page of slots if its requests are of type `R`.
fn try_downcast_page<R: RequestKind>(page: &Arc<dyn TypeErasedSlotPage>) -> Option<&SlotPage<R>> {
    let page: &dyn std::any::Any = &**page;
    page.downcast_ref()
}
