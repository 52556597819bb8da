//! The messages that a shard has sent, and how many it has received.
//!
//! **Exactly once, in order.** The messages from one shard to another are numbered without gaps. A message enters its queue in the same
//! log entry as the change of its sender, and leaves only after the receiving shard has committed it. That shard counts the messages in
//! the same entry as their effects, and applies only the next number. So a delivery may be lost, repeated or late, and any number of
//! hosts may deliver at once. The receiver needs one number for each shard, however many entities there are.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::batch::{Assembly, BYTES_MAX, MESSAGES_MAX, batch_length};

/// Approximate memory that a waiting message needs beyond its bytes.
const MESSAGE_OVERHEAD_BYTES: u64 = 64;

/// The messages that wait for one shard.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Queue {
    /// The number of the first message. All before it have arrived.
    first: u64,
    /// Each message has the version of commands that its sender used.
    messages: VecDeque<(u32, Bytes)>,
    bytes: u64,
}

/// The queues of a shard, by the shard that they wait for.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Queues {
    by_receiver: BTreeMap<u32, Queue>,
    /// The size of the longest queue.
    longest_bytes: u64,
}

/// The next messages for one shard.
#[derive(Serialize, Deserialize)]
pub(crate) struct PendingMessages {
    pub(crate) to: u32,
    pub(crate) first: u64,
    pub(crate) version: u32,
    pub(crate) messages: Vec<Bytes>,
}

impl Queues {
    pub(crate) fn push(&mut self, to: u32, version: u32, message: Bytes) {
        let queue = self.by_receiver.entry(to).or_default();
        queue.bytes += message.len() as u64 + MESSAGE_OVERHEAD_BYTES;
        queue.messages.push_back((version, message));
        self.longest_bytes = self.longest_bytes.max(queue.bytes);
    }

    /// Forgets the messages that have arrived. `received` has their number for each shard.
    pub(crate) fn acknowledge(&mut self, received: &[(u32, u64)]) {
        for (to, received) in received {
            let Some(queue) = self.by_receiver.get_mut(to) else { continue };
            while queue.first < *received
                && let Some((_, message)) = queue.messages.pop_front()
            {
                queue.first += 1;
                queue.bytes = queue.bytes.saturating_sub(message.len() as u64 + MESSAGE_OVERHEAD_BYTES);
            }
            queue.messages.shrink_to(4 * queue.messages.len());
        }
        self.longest_bytes = self.by_receiver.values().map(|queue| queue.bytes).max().unwrap_or(0);
    }

    pub(crate) fn bytes_for(&self, to: u32) -> u64 {
        self.by_receiver.get(&to).map_or(0, |queue| queue.bytes)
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
            let (version, rest) = (queue.messages.get(start)?.0, queue.messages.range(start..));
            if only_full && rest.len() < MESSAGES_MAX && queue.bytes < BYTES_MAX as u64 {
                return None;
            }
            let alike = rest.take_while(|(of, _)| *of == version).map(|(_, message)| message);
            let length = batch_length(alike.clone().map(Bytes::len));
            Some(PendingMessages { to, first, version, messages: alike.take(length).cloned().collect() })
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
        self.acknowledge(&[]);
    }
}

/// What a shard has got from another one.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Inbox {
    /// The number of messages that were applied.
    pub(crate) received: u64,
    /// The beginning of the next message, if that is large.
    pub(crate) pieces: Assembly,
    /// The shard whose full queue has kept the handler of the next message from sending.
    pub(crate) blocked_by: Option<u32>,
}
