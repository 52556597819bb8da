//! The messages that a shard has sent, and how many it has received.
//!
//! **Exactly once, in order.** The messages from one shard to another are numbered without gaps. A message enters its queue in the same
//! log entry as the change of its sender, and leaves only after the receiving shard has committed it. That shard counts the messages in
//! the same entry as their effects, and applies only the next number. So a delivery may be lost, repeated or late, and any number of
//! hosts may deliver at once. The receiver needs one number for each shard, however many entities there are.
//!
//! **No member decides by its own bytes.** Each member encodes the messages itself, and two builds may need other sizes. So a queue
//! counts its messages, and the leader writes their average size into the log whenever that matters: a [`Gauge`]. Only the leader's
//! bytes ever leave the shard.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::protocol::batch::{BYTES_MAX, MESSAGES_MAX, batch_length};
use crate::protocol::{Gauge, MESSAGE_OVERHEAD_BYTES, PendingMessages, is_default};

/// The handlers of delivered messages may fill a queue to this many times its limit. So the work that was accepted goes on, while
/// new calls are refused.
const DELIVERY_ALLOWANCE: u64 = 2;
/// The same, while full queues wait for each other. A storm stops there.
const CYCLE_ALLOWANCE: u64 = 4;
/// How much more all queues of a shard may hold together of messages that are no storm, such as the replies to a large broadcast.
const PASSING_BYTES_MAX: u64 = 256 << 20;
/// How much of that is open to handlers that send several messages. A wide storm gets this far, and must still fit where it is set aside.
const FORKING_BYTES_MAX: u64 = 32 << 20;
/// A *fork* is a handler that sends several messages. More forks than this since a call or a timer count as a storm.
const FORKS_MAX: u8 = 3;
/// The leader corrects a gauge that is wrong by this part of the limit.
const GAUGE_STEPS: u64 = 8;

/// What has started a handler.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Call,
    Timer,
    Message,
    /// A message from one of several full queues that wait for each other. If its queue is the longest, this is the receiver of the
    /// next one, and the handler may go [beyond the allowance](Queues::obstacle).
    Cycle(Option<u32>),
    /// The result of a job.
    Result,
}

impl Cause {
    /// A result that was set aside is tried again as a message, so both have one name.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Call => "a call",
            Self::Timer => "a timer",
            Self::Message | Self::Cycle(_) | Self::Result => "a message",
        }
    }

    /// Returns how many times its limit the handler may fill a queue to.
    pub(super) fn allowance(self) -> u64 {
        match self {
            Self::Call | Self::Timer => 1,
            Self::Message => DELIVERY_ALLOWANCE,
            Self::Cycle(_) | Self::Result => CYCLE_ALLOWANCE,
        }
    }
}

/// Says when a queue is full for a handler.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) bytes: u64,
    pub(super) cause: Cause,
    /// See [`OwnSizes`](super::old_rules::OldRule::OwnSizes).
    pub(super) counts_own_bytes: bool,
}

impl Limit {
    /// A caller would see a wrong guess as an error. Timers and messages only wait until the leader has corrected it.
    fn is_reached(self, size: Size) -> bool {
        let counted = match self.cause {
            Cause::Cycle(_) if self.counts_own_bytes => return false,
            Cause::Call => size.known,
            Cause::Timer | Cause::Message | Cause::Cycle(_) | Cause::Result => size.expected,
        };
        (if self.counts_own_bytes { size.own } else { counted }) >= self.bytes.saturating_mul(self.cause.allowance())
    }
}

/// The bytes in a queue.
#[derive(Clone, Copy, Default)]
pub(super) struct Size {
    /// As this member has encoded them.
    own: u64,
    /// By the gauge. Later messages count as empty.
    known: u64,
    /// By the gauge. Later messages count like the earlier ones.
    pub(super) expected: u64,
}

/// The messages that wait for one shard.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Queue {
    /// The number of the first message. All before it have arrived.
    first: u64,
    /// Each message has the version of commands that its sender used.
    messages: VecDeque<(u32, Bytes)>,
    bytes: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    gauge: Gauge,
    /// The number of forks that have led to each of the last messages. For all before them, it is 0.
    #[serde(default, skip_serializing_if = "is_default")]
    forks: VecDeque<u8>,
}

impl Queue {
    /// Returns the numbers of the waiting messages.
    pub(super) fn numbers(&self) -> std::ops::Range<u64> {
        self.first..self.end()
    }

    fn end(&self) -> u64 {
        self.first + self.messages.len() as u64
    }

    /// Returns the forks of these messages, or nothing if all are 0.
    fn forks_of(&self, start: usize, length: usize) -> Bytes {
        let unlisted = self.messages.len().saturating_sub(self.forks.len());
        let end = if start + length > unlisted { start + length } else { start };
        (start..end).map(|at| at.checked_sub(unlisted).map_or(0, |at| self.forks[at])).collect()
    }

    fn size(&self) -> Size {
        let count = self.messages.len() as u64;
        let content = self.gauge.average.saturating_sub(MESSAGE_OVERHEAD_BYTES);
        let with = |gauged: u64| gauged.saturating_mul(content).saturating_add(count * MESSAGE_OVERHEAD_BYTES);
        Size {
            own: self.bytes,
            known: with(self.gauge.end.saturating_sub(self.first).min(count)),
            expected: with(count),
        }
    }

    /// Returns the right gauge, if the present one is too wrong.
    fn better_gauge(&self, limit: u64) -> Option<Gauge> {
        let Size { own, known, expected } = self.size();
        let is_wrong =
            own.abs_diff(known).max(own.abs_diff(expected)) > limit / GAUGE_STEPS || (own >= limit) != (known >= limit);
        let right = Gauge { end: self.end(), average: own.div_ceil(self.messages.len().max(1) as u64) };
        (is_wrong && right != self.gauge).then_some(right)
    }
}

/// The queues of a shard, by the shard that they wait for.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Queues {
    by_receiver: BTreeMap<u32, Queue>,
    /// The maximum of each number in the [`Size`] of the queues.
    longest_bytes: u64,
    #[serde(skip)]
    longest_known: u64,
    #[serde(skip)]
    longest_expected: u64,
}

impl Queues {
    pub(crate) fn push(&mut self, to: u32, version: u32, forks: u8, message: Bytes) {
        let queue = self.by_receiver.entry(to).or_default();
        queue.bytes += message.len() as u64 + MESSAGE_OVERHEAD_BYTES;
        queue.messages.push_back((version, message));
        if forks > 0 || !queue.forks.is_empty() {
            queue.forks.push_back(forks);
        }
        let size = queue.size();
        self.note_size(size);
    }

    fn note_size(&mut self, size: Size) {
        self.longest_bytes = self.longest_bytes.max(size.own);
        self.longest_known = self.longest_known.max(size.known);
        self.longest_expected = self.longest_expected.max(size.expected);
    }

    pub(super) fn find_longest(&mut self) {
        let all = std::mem::take(self).by_receiver;
        all.values().for_each(|queue| self.note_size(queue.size()));
        self.by_receiver = all;
    }

    /// Forgets the messages that have arrived. `received` has their number for each shard.
    pub(crate) fn acknowledge(&mut self, received: &[(u32, u64)]) {
        for (to, received) in received.iter().filter(|(_, received)| *received > 0) {
            let queue = self.by_receiver.entry(*to).or_default();
            while queue.first < *received
                && let Some((_, message)) = queue.messages.pop_front()
            {
                queue.first += 1;
                queue.bytes = queue.bytes.saturating_sub(message.len() as u64 + MESSAGE_OVERHEAD_BYTES);
            }
            queue.first = queue.first.max(*received);
            queue.messages.shrink_to(4 * queue.messages.len());
            while queue.forks.len() > queue.messages.len() || queue.forks.front() == Some(&0) {
                queue.forks.pop_front();
            }
            queue.forks.shrink_to(4 * queue.forks.len());
        }
        self.find_longest();
    }

    /// Returns how many messages were ever sent to a shard.
    pub(super) fn sent_to(&self, to: u32) -> u64 {
        self.by_receiver.get(&to).map_or(0, Queue::end)
    }

    pub(super) fn size(&self, to: u32) -> Size {
        self.by_receiver.get(&to).map(Queue::size).unwrap_or_default()
    }

    pub(super) fn is_full(&self, to: u32, limit: Limit) -> bool {
        limit.is_reached(self.size(to))
    }

    pub(super) fn has_full(&self, limit: Limit) -> bool {
        limit.is_reached(Size { own: self.longest_bytes, known: self.longest_known, expected: self.longest_expected })
    }

    /// Returns a full queue that keeps a handler from sending one message to each of these shards.
    ///
    /// The longest queue of a cycle goes on with work that seems finite, and with handlers that add no message to the cycle.
    pub(super) fn obstacle(&self, receivers: impl Iterator<Item = u32>, forks: u8, limit: Limit) -> Option<u32> {
        let mut full = receivers.filter(|to| self.is_full(*to, limit));
        let first = full.next()?;
        let excess = |queue: &Queue| queue.size().expected.saturating_sub(limit.bytes.saturating_mul(CYCLE_ALLOWANCE));
        let Cause::Cycle(Some(next)) = limit.cause else { return Some(first) };
        let excess = self.by_receiver.values().map(excess).fold(0, u64::saturating_add);
        if excess >= PASSING_BYTES_MAX {
            Some(first)
        } else if forks <= FORKS_MAX && excess < FORKING_BYTES_MAX {
            None
        } else if first == next {
            full.next()
        } else {
            Some(first)
        }
    }

    /// Returns the gauges that this member would correct as the leader.
    pub(super) fn better_gauges(&self, limit: u64) -> impl Iterator<Item = (u32, Gauge)> {
        let may_matter = self.longest_bytes.max(self.longest_expected) > limit / GAUGE_STEPS;
        let queues = self.by_receiver.iter().take_while(move |_| may_matter);
        queues.filter_map(move |(to, queue)| Some((*to, queue.better_gauge(limit)?)))
    }

    pub(super) fn set_gauges(&mut self, gauges: &[(u32, Gauge)]) {
        for (to, gauge) in gauges {
            self.by_receiver.entry(*to).and_modify(|queue| queue.gauge = *gauge);
        }
        self.find_longest();
    }

    /// Returns the numbers and the gauges, which are the same on every member.
    pub(super) fn without_bytes(&self) -> Vec<(u32, u64, u64, Gauge)> {
        self.by_receiver.iter().map(|(to, queue)| (*to, queue.first, queue.end(), queue.gauge)).collect()
    }

    /// Returns the waiting messages for each shard.
    pub(super) fn all(&self) -> impl Iterator<Item = (u32, &VecDeque<(u32, Bytes)>)> {
        self.by_receiver.iter().map(|(to, queue)| (*to, &queue.messages))
    }

    pub(crate) fn longest_bytes(&self) -> u64 {
        self.longest_bytes
    }

    pub(crate) fn sent_count(&self) -> u64 {
        self.by_receiver.values().map(|queue| queue.first).sum::<u64>() + self.message_count()
    }

    pub(crate) fn message_count(&self) -> u64 {
        self.by_receiver.values().map(|queue| queue.messages.len() as u64).sum()
    }

    /// Returns a batch for each shard that has messages beyond those in `skipped`, which has a number for each shard.
    pub(crate) fn pending(&self, skipped: &[u64], only_full: bool) -> Vec<PendingMessages> {
        let next = |(&to, queue): (&u32, &Queue)| {
            let first = queue.first.max(skipped.get(to as usize).copied().unwrap_or(0));
            let start = usize::try_from(first - queue.first).ok()?;
            let version = queue.messages.get(start)?.0;
            let rest = queue.messages.range(start..);
            if only_full && rest.len() < MESSAGES_MAX && queue.bytes < BYTES_MAX as u64 {
                return None;
            }
            let alike = rest.take_while(|(of, _)| *of == version).map(|(_, message)| message);
            let length = batch_length(alike.clone().map(Bytes::len));
            let messages = alike.take(length).cloned().collect();
            let forks = queue.forks_of(start, length);
            Some(PendingMessages { to, first, version, messages, forks })
        };
        self.by_receiver.iter().filter_map(next).collect()
    }

    /// Returns the queues from this shard on, as many as fill a page of a backup.
    pub(crate) fn page_from(&self, to: u32) -> Vec<(u32, Queue)> {
        let rest = self.by_receiver.range(to..);
        let length = batch_length(rest.clone().map(|(_, queue)| queue.bytes as usize));
        rest.take(length).map(|(to, queue)| (*to, queue.clone())).collect()
    }

    pub(crate) fn import(&mut self, page: Vec<(u32, Queue)>) {
        self.by_receiver.extend(page);
        self.find_longest();
    }
}
