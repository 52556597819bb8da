//! The events that entities have published. Only queries depend on them, so members may differ in how many they keep.

use actix::Message;
use bytes::Bytes;
use raft_actor::collections::{Feed, FeedPage};
use raft_actor::messages::Answer;
use raft_actor::{ApplyContext, LogIndex, QueryContext, replicated_actor};
use serde::{Deserialize, Serialize};

use crate::protocol::Key;

/// The size of the events of one kind that a shard keeps, and what each counts beyond its key and its bytes.
const KEPT_BYTES_MAX: u64 = 32 << 20;
const EVENT_OVERHEAD_BYTES: u64 = 128;

/// The encoded events of one kind, with the keys of their entities. To its consumers it is a replicated actor with a feed.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ChangeFeed(Feed<(Key, Bytes)>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "FeedPage<(Key, Bytes)>")]
pub(crate) struct ChangesAfter(pub(crate) LogIndex);

impl Default for ChangeFeed {
    fn default() -> Self {
        Self(Feed::with_limits(u64::MAX, KEPT_BYTES_MAX))
    }
}

impl ChangeFeed {
    pub(super) fn forget_through(&mut self, through: LogIndex) {
        self.0.forget_through(through);
    }

    pub(super) fn push(&mut self, key: &str, event: Bytes, ctx: &ApplyContext<'_>) {
        let bytes = (key.len() + event.len()) as u64 + EVENT_OVERHEAD_BYTES;
        self.0.push_sized((key.into(), event), bytes, ctx);
    }
}

impl Answer<ChangesAfter> for ChangeFeed {
    fn answer(&self, ChangesAfter(after): ChangesAfter, _: &QueryContext) -> FeedPage<(Key, Bytes)> {
        self.0.after(after, |_| true)
    }
}

replicated_actor!(ChangeFeed { queries { after: ChangesAfter } });
