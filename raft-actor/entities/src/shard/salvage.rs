//! Makes copies of shards fit together that were not made as one [cut](super::cut). These are pure functions.
//!
//! For each pair of shards, the sender's copy has a queue of the messages `first..end`, and the receiver's copy has `received` messages.
//! In a cut, `first <= received <= end`. Otherwise one of the copies is older than the other:
//!
//! | | the messages in between | without a correction |
//! |---|---|---|
//! | `received < first` | are *lost*: the sender has forgotten them, and the receiver's copy lacks their effects | the receiver would stop |
//! | `end < received` | are *unsent*: they have had their effects, but the sender's copy lacks the changes that sent them | the sender would stop |
//!
//! The correction moves `received` to the nearer end of the queue. So no waiting message is applied twice, and no new one is skipped.
//!
//! Equal numbers do not always mean equal messages. A replica that was cut off may end with entries that a later leader has overwritten, and
//! both have then sent messages with the same numbers. Only committed messages leave a shard, so a receipt in the replica's log rules that out.
//! The messages from `first` to `received` have none, and are *unconfirmed* unless the replica knows that its whole log is committed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use raft_actor::LogPosition;
use raft_actor::internal::remote;
use serde::{Deserialize, Serialize};

use super::cut::{Exporter, Page};
use super::member::ShardCore;
use super::queues::Cause;
use super::state::ShardState;
use crate::protocol::{ExportedPiece, MessageFilter, Order, PageStart, Refusal, ShardCommand, encode};

/// The number of the cut that ends a salvaged log. It is above all others.
const LAST_CUT: u64 = u64::MAX;

/// Returns the command that lets a salvaged shard make its copy.
pub(crate) fn last_cut() -> Bytes {
    remote::frame(None, &encode(ShardCommand::Cut(LAST_CUT))).expect("only a session can be malformed")
}

/// A shard that was rebuilt from one replica, with its copy for [`LAST_CUT`].
pub(crate) struct SalvagedShard {
    state: ShardState,
    exporter: Exporter,
    /// The last entry that was applied.
    pub(crate) end: LogPosition,
    /// Which entries were left out, and why.
    pub(crate) remark: Option<String>,
}

impl SalvagedShard {
    /// A message whose handler has panicked is still in its sender's queue, and would stop the restored shard, too. So the copy sets the
    /// messages to that entity aside.
    pub(super) fn new(
        shard: ShardCore,
        end: LogPosition,
        left_out: Option<String>,
        has_failed: bool,
        may_start_threads: bool,
    ) -> Self {
        let mut state = shard.state;
        let panicked = shard.signals.panicked().take();
        let mut sets_aside = |name: &str, key: &str| {
            let hold = MessageFilter::default().entity_type(name).key(key);
            state
                .copy
                .as_mut()
                .is_some_and(|copy| Arc::make_mut(&mut copy.contents).set_aside.obey(Order::Hold, hold).is_ok())
        };
        let sequel = match &panicked {
            None if has_failed => {
                ". If that entry is a message or a timer, it will fail again, so restore with a corrected build"
            }
            None | Some((_, _, Cause::Call)) => "",
            Some((name, key, Cause::Message | Cause::Cycle(_))) if sets_aside(name, key.as_str()) => {
                ". The restored cluster sets the messages to that entity aside; raftctl messages shows how to deliver them"
            }
            Some(_) => ". That handler will run again, so restore with a corrected build",
        };
        let remark = left_out.map(|reason| format!("{reason:.600}{sequel}"));
        Self { state, exporter: Exporter::new(may_start_threads), end, remark }
    }

    pub(crate) fn export(&self, page: PageStart, offset: usize) -> Result<ExportedPiece, Refusal> {
        self.exporter.export(&self.state, LAST_CUT, page, offset)
    }
}

/// The messages from one shard to another about which the two disagree in a salvaged backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MessagesInDoubt {
    /// The sending shard.
    pub from: u32,
    /// The receiving shard.
    pub to: u32,
    /// The number of messages that were sent, and whose effects the backup lacks. They will never arrive.
    pub lost: u64,
    /// The number of messages whose effects the backup has, although it lacks the changes that sent them.
    pub unsent: u64,
    /// The number of further messages that have probably arrived. If the sender's replica was cut off from its shard's last leader, each
    /// may be lost instead, with an unsent one in its place.
    #[serde(default)]
    pub unconfirmed: u64,
}

impl MessagesInDoubt {
    pub(crate) fn count(&self) -> u64 {
        self.lost.saturating_add(self.unsent).saturating_add(self.unconfirmed)
    }
}

/// The numbers of the messages from one shard to another.
#[derive(Default)]
struct PairNumbers {
    waiting: Range<u64>,
    received: u64,
    /// Whether the sender's copy may contain entries that were never committed.
    is_unconfirmed: bool,
}

impl PairNumbers {
    fn corrected(&self) -> u64 {
        self.received.clamp(self.waiting.start, self.waiting.end)
    }
}

/// The numbers in the copies of all shards, by receiver and sender.
#[derive(Default)]
pub(crate) struct MessageNumbers(BTreeMap<(u32, u32), PairNumbers>);

fn decode(page: &[u8]) -> Result<Page, Refusal> {
    remote::decode_answer(page).map_err(|_| Refusal::OtherBuild)
}

impl MessageNumbers {
    pub(crate) fn add_page(&mut self, shard: u32, page: &[u8], is_committed: bool) -> Result<(), Refusal> {
        match decode(page)? {
            Page::Head { received, .. } => {
                received.into_iter().for_each(|(from, count)| self.0.entry((shard, from)).or_default().received = count)
            }
            Page::Queues(queues) => {
                for (to, queue) in queues {
                    let pair = self.0.entry((to, shard)).or_default();
                    pair.waiting = queue.numbers();
                    pair.is_unconfirmed = !is_committed && to != shard;
                }
            }
            Page::Unfinished { .. }
            | Page::Outside(_)
            | Page::JobMessages(_)
            | Page::KeyedCalls(_)
            | Page::Keys(_)
            | Page::Entities { .. } => {}
        }
        Ok(())
    }

    pub(crate) fn doubts(&self) -> impl Iterator<Item = MessagesInDoubt> {
        let pairs = self.0.iter().map(|(&(to, from), pair)| MessagesInDoubt {
            from,
            to,
            lost: pair.corrected().saturating_sub(pair.received),
            unsent: pair.received.saturating_sub(pair.corrected()),
            unconfirmed: if pair.is_unconfirmed { pair.corrected() - pair.waiting.start } else { 0 },
        });
        pairs.filter(|doubt| doubt.count() > 0)
    }

    /// Returns the first page of a shard with corrected numbers. Without a page, it is that of an empty shard.
    pub(crate) fn correct_head(&self, shard: u32, head: Option<&[u8]>) -> Result<Bytes, Refusal> {
        let (timeline, received, commands, lives) = Default::default();
        let mut page = head.map_or(
            Ok(Page::Head { version: 0, timeline, received, commands, lives, last_job: 0, date: None }),
            decode,
        )?;
        if let Page::Head { received, .. } = &mut page {
            let pairs = self.0.range((shard, 0)..=(shard, u32::MAX));
            *received = pairs.map(|(&(_, from), pair)| (from, pair.corrected())).collect();
        }
        Ok(encode(page))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn received_count_moves_to_the_nearer_end_of_the_queue() {
        let pairs = [(3, 0), (5, 1), (6, 2), (8, 3), (12, 4)];
        let numbers = MessageNumbers(
            pairs
                .map(|(received, from)| ((7, from), PairNumbers { waiting: 5..8, received, is_unconfirmed: from != 3 }))
                .into(),
        );
        let doubts: Vec<_> =
            numbers.doubts().map(|doubt| (doubt.from, doubt.to, doubt.lost, doubt.unsent, doubt.unconfirmed)).collect();
        assert_eq!(doubts, [(0, 7, 2, 0, 0), (2, 7, 0, 0, 1), (4, 7, 0, 4, 3)]);
        let Ok(Page::Head { received, .. }) = decode(&numbers.correct_head(7, None).unwrap()) else {
            panic!("no head")
        };
        assert_eq!(received, [(0, 5), (1, 5), (2, 6), (3, 8), (4, 8)]);
    }
}
