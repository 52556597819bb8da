//! Callers that wait for an answer, as the node holds them.

use std::ops::Range;
use std::sync::Arc;

use actix::dev::OneshotSender;
use bytes::Bytes;
use raft_actor_core::Time;

use super::Failure;
use super::answers::AnswerSink;
use super::lent_capacity::SharedQueuePermit;
use super::permits::{Permit, RequestCountAndBytes};
use super::request::RequestKind;
use super::slot_range::{CallersOfSlots, RemoteCallers, ReplySink, SlotRange, SlotRanges};
use super::slots::{Outcome, SlotPage, WakeUp};
use crate::envelope::ForwardError;

/// Consecutive callers that wait for an answer. The node holds this value as long as it is responsible for them.
///
/// It does not know the types of their requests. The callers wait in this process, or at the node that forwarded their
/// requests. When it is dropped, all callers without an answer get `NodeStopped`, so that none can be forgotten, and
/// their queue capacity is released.
pub(crate) struct WaitingCallers {
    segments: SlotRanges,
    permit: HeldQueueCapacity,
}

/// The queue capacity that these callers hold. If the state machine's actor may also answer them, whichever finishes
/// first releases it.
enum HeldQueueCapacity {
    None,
    Own(Permit),
    Shared(Arc<SharedQueuePermit>),
}

impl WaitingCallers {
    pub(crate) fn new(segments: SlotRanges, permit: Permit) -> Self {
        Self { segments, permit: HeldQueueCapacity::Own(permit) }
    }

    /// Returns a single caller whose request does not go through the client queue. `bytes`: the size in its `permit`.
    pub(crate) fn single<R: RequestKind>(
        input: R::Input,
        answer: OneshotSender<Outcome<R>>,
        deadline: Time,
        (permit, bytes): (Permit, u64),
    ) -> Self {
        let page = SlotPage::<R>::new(1, None);
        page.fill(0, deadline, input, WakeUp::Sender(answer), bytes);
        let segment =
            SlotRange { callers: CallersOfSlots::Local(page), start: 0, end: 1, earliest: deadline, latest: deadline };
        Self::new(SlotRanges::from_buf([segment]), permit)
    }

    /// Returns callers at another node, for the node that serves a Forward. `requests` contains the queries of reads.
    /// For writes, it contains an empty value for each command, because the commands are handled separately. The
    /// outcomes go to `outlet`.
    pub(crate) fn remote(forward_id: u64, deadline: Time, requests: Vec<Bytes>, outlet: ReplySink) -> Self {
        let sizes = requests.iter().map(|request| request.len() as u64).collect();
        Self::remote_with_sizes(forward_id, deadline, requests, sizes, outlet)
    }

    /// Like [`remote`](WaitingCallers::remote), for requests that are stored elsewhere. `sizes`: the size of each request in
    /// bytes.
    pub(crate) fn remote_with_sizes(
        forward_id: u64,
        deadline: Time,
        requests: Vec<Bytes>,
        sizes: Vec<u64>,
        outlet: ReplySink,
    ) -> Self {
        let end = requests.len();
        let page = Arc::new(RemoteCallers::new(forward_id, requests, sizes.into_iter(), outlet));
        let callers = CallersOfSlots::Remote(page);
        let segment = SlotRange { callers, start: 0, end, earliest: deadline, latest: deadline };
        Self { segments: SlotRanges::from_buf([segment]), permit: HeldQueueCapacity::None }
    }

    /// Lets these callers hold this queue capacity until they are answered.
    pub(crate) fn with_capacity_held(mut self, permit: Permit) -> Self {
        self.permit = HeldQueueCapacity::Own(permit);
        self
    }

    /// Returns the number of callers, including those that were removed or answered, because they keep their positions.
    pub(crate) fn len(&self) -> usize {
        self.segments.iter().map(SlotRange::len).sum()
    }

    /// Returns whether there are no callers left: no positions, or only callers that were taken out.
    pub(crate) fn is_empty(&self) -> bool {
        self.segments.iter().all(|segment| segment.is_gone() || segment.len() == 0)
    }

    /// Returns whether these callers wait at another node. Their requests came in a Forward and are never forwarded
    /// again.
    pub(crate) fn is_remote(&self) -> bool {
        self.segments.iter().any(SlotRange::is_remote)
    }

    /// Splits off the first `n` callers.
    ///
    /// # Panics
    /// If there are fewer than `n` callers.
    pub(crate) fn split_to(&mut self, n: usize) -> Self {
        let mut whole = 0;
        let mut missing = n;
        while let Some(segment) = self.segments.get(whole).filter(|segment| missing > 0 && segment.len() <= missing) {
            missing -= segment.len();
            whole += 1;
        }
        if whole == self.segments.len() && missing == 0 && matches!(self.permit, HeldQueueCapacity::Own(_)) {
            return std::mem::replace(self, Self { segments: SlotRanges::new(), permit: HeldQueueCapacity::None });
        }
        let mut first: SlotRanges = self.segments.drain(..whole).collect();
        if missing > 0 {
            let segment = self.segments.first_mut().expect("no more callers are split off than there are");
            first.push(segment.split_to(missing));
        }
        let permit = self.permit.split(&first);
        Self { segments: first, permit }
    }

    /// Removes the callers at these positions, and leaves the positions empty. So the positions of the other callers do
    /// not change.
    pub(crate) fn remove_at(&mut self, range: Range<usize>) -> Self {
        let before = self.split_to(range.start);
        let taken = self.split_to(range.len());
        let gap = SlotRange {
            callers: CallersOfSlots::Gone,
            start: 0,
            end: range.len(),
            earliest: Time::NEVER,
            latest: Time::ZERO,
        };
        let after = std::mem::replace(self, before);
        self.segments.push(gap);
        self.append(after);
        taken
    }

    /// Fails all callers that have no answer yet.
    pub(crate) fn fail(mut self, failure: Failure) {
        self.fail_all(&failure);
    }

    /// Fails the callers at these positions of a new Forward. They keep their positions.
    pub(crate) fn fail_each(&self, positions: &[usize], failure: &Failure) {
        if let Some(segment) = self.segments.first() {
            positions.iter().for_each(|at| segment.fail_one(*at, failure));
        }
    }

    fn fail_all(&mut self, failure: &Failure) {
        // Each write leaves several empty remainders behind.
        if !self.segments.is_empty() {
            self.segments.drain(..).for_each(|segment| segment.fail(failure));
        }
    }

    /// Fails the callers whose deadline has passed. All callers keep their positions.
    pub(crate) fn expire(&mut self, now: Time, failure: Failure) {
        self.expire_slots(now, &failure);
    }

    /// Like [`expire`](WaitingCallers::expire), but removes the expired callers. Returns each run of consecutive remaining
    /// callers, with the position of its first caller.
    pub(crate) fn remove_expired(mut self, now: Time, failure: &Failure) -> Vec<(usize, Self)> {
        let len = self.len();
        let mut kept = Vec::new();
        let mut from = 0;
        for place in self.expire_slots(now, failure) {
            kept.push(from..place);
            from = place + 1;
        }
        kept.push(from..len);
        kept.retain(|run| !run.is_empty());
        self.keep_positions(kept).collect()
    }

    /// Fails the callers whose deadline has passed, and returns their positions in ascending order.
    fn expire_slots(&mut self, now: Time, failure: &Failure) -> Vec<usize> {
        let mut places = Vec::new();
        let mut first = 0;
        for segment in &mut self.segments {
            places.extend(segment.expire(now, failure).into_iter().map(|place| first + place));
            first += segment.len();
        }
        places
    }

    /// Returns when to call [`expire`](WaitingCallers::expire). It is never too late, but it may be too early, so that no
    /// caller has expired.
    pub(crate) fn earliest_deadline(&self) -> Time {
        self.segments.iter().map(|segment| segment.earliest).min().unwrap_or(Time::NEVER)
    }

    /// Returns the time after which none of these callers waits any more.
    pub(crate) fn latest_deadline(&self) -> Time {
        self.segments.iter().map(|segment| segment.latest).max().unwrap_or(Time::ZERO)
    }

    /// Returns the handle through which the state machine's actor answers these callers. After this call, the callers
    /// must not be split.
    pub(crate) fn answers(&mut self) -> AnswerSink {
        let shared = match std::mem::replace(&mut self.permit, HeldQueueCapacity::None) {
            HeldQueueCapacity::None => Arc::new(SharedQueuePermit::default()),
            HeldQueueCapacity::Own(permit) => Arc::new(SharedQueuePermit::with_permit(permit)),
            HeldQueueCapacity::Shared(shared) => shared,
        };
        self.permit = HeldQueueCapacity::Shared(Arc::clone(&shared));
        AnswerSink::new(&self.segments, shared)
    }

    /// Returns whether all callers were answered through their [`answers`](WaitingCallers::answers). Then only
    /// [`complete`](WaitingCallers::complete) is left to do.
    pub(crate) fn is_answered(&self) -> bool {
        match &self.permit {
            HeldQueueCapacity::None | HeldQueueCapacity::Own(_) => false,
            HeldQueueCapacity::Shared(shared) => shared.is_finished(),
        }
    }

    /// Returns whether the state machine has [given these callers back](AnswerSink::give_back). They can then be split again.
    pub(crate) fn take_returned(&mut self) -> bool {
        let HeldQueueCapacity::Shared(shared) = &self.permit else { return false };
        if !shared.take_returned() {
            return false;
        }
        self.permit = shared.take_permit().map_or(HeldQueueCapacity::None, HeldQueueCapacity::Own);
        true
    }

    /// Returns `false` if these readers only wait at a barrier.
    pub(crate) fn has_queries(&self) -> bool {
        !self.segments.iter().any(SlotRange::is_barrier)
    }

    /// Returns the encoded query of each of these readers, or `None` if they wait at a barrier. One that no longer waits has no bytes.
    pub(crate) fn encode_queries(&self) -> Option<Vec<Bytes>> {
        self.has_queries().then(|| self.segments.iter().flat_map(SlotRange::encode_queries).collect())
    }

    /// Releases the capacity of callers that have all been answered, without looking at each of them.
    pub(crate) fn complete(mut self) {
        self.segments.clear();
    }

    /// Answers callers whose requests this node forwarded, beginning at position `first`. Callers with a final answer
    /// are taken out; see [`is_empty`](WaitingCallers::is_empty). Outcomes that are repeated, late or impossible find no
    /// caller and do nothing.
    ///
    /// Returns the callers whose requests the other node certainly did not append. Consecutive callers are kept together,
    /// with the position of the first one. Send these requests again.
    pub(crate) fn answer_encoded(
        &mut self,
        first: usize,
        outcomes: Vec<Result<Bytes, ForwardError>>,
    ) -> Vec<(usize, Self)> {
        let end = first.saturating_add(outcomes.len()).min(self.len());
        if first >= end {
            return Vec::new();
        }
        let part = self.remove_at(first..end);
        let mut again: Vec<Range<usize>> = Vec::new();
        let places = part.segments.iter().flat_map(|segment| (segment.start..segment.end).map(move |at| (segment, at)));
        for (place, ((segment, at), outcome)) in places.zip(outcomes).enumerate() {
            match outcome {
                Ok(answer) => segment.settle_encoded(at, answer),
                Err(error) => match Failure::from_wire(error) {
                    Some(failure) => segment.fail_one(at, &failure),
                    None => match again.last_mut() {
                        Some(run) if run.end == place => run.end += 1,
                        Some(_) | None => again.push(place..place + 1),
                    },
                },
            }
        }
        part.keep_positions(again).map(|(place, waiting)| (first + place, waiting)).collect()
    }

    /// Returns the callers at these positions, with consecutive ones together in one `WaitingCallers`. All others have been
    /// answered.
    fn keep_positions(mut self, places: Vec<Range<usize>>) -> impl Iterator<Item = (usize, Self)> {
        let mut at = 0;
        let mut kept = Vec::with_capacity(places.len());
        for run in places {
            self.split_to(run.start - at).complete();
            at = run.end;
            kept.push((run.start, self.split_to(run.len())));
        }
        self.complete();
        kept.into_iter().filter(|(_, waiting)| !waiting.is_empty())
    }

    /// Adds the callers of `more` after these.
    pub(crate) fn append(&mut self, mut more: Self) {
        self.segments.append(&mut more.segments);
        self.permit.merge(std::mem::replace(&mut more.permit, HeldQueueCapacity::None));
    }
}

impl Drop for WaitingCallers {
    fn drop(&mut self) {
        self.fail_all(&Failure::lost("node", true));
        if let HeldQueueCapacity::Shared(shared) = &self.permit {
            shared.release();
        }
    }
}

impl HeldQueueCapacity {
    /// Splits off the capacity of the callers in `segments`.
    fn split(&mut self, segments: &SlotRanges) -> Self {
        match self {
            Self::None => Self::None,
            Self::Own(permit) => {
                let taken = segments.iter().filter(|segment| !segment.is_gone());
                let amount = taken.fold(RequestCountAndBytes::default(), |sum, segment| RequestCountAndBytes {
                    requests: sum.requests + segment.len() as u64,
                    bytes: sum.bytes + segment.bytes(),
                });
                Self::Own(permit.split(amount))
            }
            // Capacity that is shared with the state machine's actor is not split. It is released as a whole, for some
            // callers a little early.
            Self::Shared(shared) => Self::Shared(Arc::clone(shared)),
        }
    }

    fn merge(&mut self, other: Self) {
        match (&mut *self, other) {
            (_, Self::None) | (Self::Shared(_), Self::Shared(_)) => {}
            (Self::Own(permit), Self::Own(more)) => permit.merge(more),
            (Self::None, other) => *self = other,
            (Self::Own(_) | Self::Shared(_), Self::Own(_) | Self::Shared(_)) => {
                unreachable!("the parts of one Waiting hold their room in the same way")
            }
        }
    }
}
