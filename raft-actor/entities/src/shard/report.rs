//! Tells the operator which messages wait in a shard.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;

use super::queues::Cause;
use super::set_aside::Shelf;
use super::state::ShardState;
use crate::protocol::batch::Address;
use crate::protocol::{MESSAGE_OVERHEAD_BYTES, MessageGroup, MessageReport, MessageState};

/// Of more messages than this, a shard reads only a sample, because its calls wait meanwhile.
const READ_MAX: u64 = 100_000;
const GROUPS_MAX: usize = 64;
const KEYS_MAX: usize = 3;

impl ShardState {
    pub(super) fn report<'a>(&'a self, failing_timers: impl ExactSizeIterator<Item = &'a Bytes>) -> MessageReport {
        let queues = &self.contents.queues;
        let set_aside = &self.contents.set_aside;
        let queued = queues.all().flat_map(|(to, messages)| {
            let state = if queues.is_full(to, self.limit(Cause::Call)) {
                MessageState::QueueFull
            } else {
                MessageState::Queued
            };
            messages.iter().map(move |(_, message)| (state, Some(to), message))
        });
        let shelved = set_aside.waiting.iter().chain(&set_aside.released).map(|(shelf, message, _)| match shelf {
            Shelf::Held => (MessageState::SetAside, None, message),
            Shelf::Unreadable => (MessageState::Unreadable, None, message),
            Shelf::Released => (MessageState::Released, None, message),
            Shelf::Panicked => (MessageState::Panicked, None, message),
            Shelf::Behind => (MessageState::BehindPanicked, None, message),
        });
        let shelved_count = set_aside.count() + failing_timers.len() as u64;
        let shelved = shelved.chain(failing_timers.map(|message| (MessageState::TimerPanicked, None, message)));
        // An odd step is less likely to meet only one of the kinds that take turns.
        let steps = [queues.message_count(), shelved_count].map(|count| count.div_ceil(READ_MAX) | 1);
        let mut found = BTreeMap::<_, (u64, BTreeMap<&str, u64>)>::new();
        for (state, to, message) in queued.step_by(steps[0] as usize).chain(shelved.step_by(steps[1] as usize)) {
            let Address { key, entity_type, kind } = Address::of(message);
            let step = steps[usize::from(to.is_none())];
            let (bytes, keys) = found.entry((state, to, entity_type, kind)).or_default();
            *bytes += step * (message.len() as u64 + MESSAGE_OVERHEAD_BYTES);
            *keys.entry(key).or_default() += step;
        }
        let mut found = Vec::from_iter(found);
        let short = |text: &str| format!("{text:.200}");
        found.sort_by_key(|((_, to, ..), (bytes, _))| (to.is_some(), Reverse(*bytes)));
        let groups = found.into_iter().take(GROUPS_MAX).map(|((state, to_shard, entity_type, kind), (bytes, keys))| {
            let count = keys.values().sum();
            let mut keys = Vec::from_iter(keys);
            keys.sort_by_key(|(_, count)| Reverse(*count));
            let keys = keys.into_iter().take(KEYS_MAX).map(|(key, count)| (short(key), count)).collect();
            MessageGroup { state, to_shard, entity_type: short(entity_type), kind: short(kind), count, bytes, keys }
        });
        MessageReport { groups: groups.collect(), is_estimated: steps != [1, 1], holds: set_aside.holds.clone() }
    }
}
