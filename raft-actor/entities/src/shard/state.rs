//! The replicated state of a shard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use imbl::OrdSet;
use raft_actor::QueryContext;
use raft_actor::internal::KeyLimits;
use serde::{Deserialize, Serialize};

use super::any_table::Tables;
use super::changes::ChangeFeed;
use super::jobs::Jobs;
use super::keyed_calls::KeyedCalls;
use super::lives::Lives;
use super::mirrors::MirrorMarks;
use super::old_rules::OldRule;
use super::queues::{Cause, Limit, Queues};
use super::senders::Senders;
use super::set_aside::SetAside;
use crate::protocol::batch::Assembly;
use crate::protocol::{
    EntityId, InitialEntities, Key, Layout, Obstacle, Progress, Stage, Timeline, encode, is_default,
};

/// What a snapshot holds of a shard.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct ShardState {
    pub(super) layout: Layout,
    pub(super) stage: Stage,
    /// The last command, or the one that is being applied.
    pub(super) progress: Progress,
    pub(super) contents: Contents,
    pub(super) initial: Option<InitialEntities>,
    pub(super) senders: Senders,
    /// The number of the latest cut, and the copy for it while its backup runs.
    pub(super) cut: u64,
    pub(super) copy: Option<CutCopy>,
    /// The beginning of the next page of a restore, and all of it until it is imported.
    pub(super) page: Assembly,
    pub(super) whole_page: Option<Bytes>,
    /// The restores up to this number are called off.
    pub(super) called_off: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) key_limits: KeyLimits,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) mirrors: MirrorMarks,
}

/// What a backup holds of a shard.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Contents {
    #[serde(skip)]
    pub(super) tables: Tables,
    pub(super) queues: Queues,
    pub(super) inboxes: BTreeMap<u32, Inbox>,
    pub(super) timeline: Timeline,
    pub(super) set_aside: SetAside,
    pub(super) lives: Lives,
    /// The deleted entities that are in their tables only for their outboxes.
    pub(super) draining: OrdSet<EntityId>,
    /// The last id that any outbox has given.
    pub(super) last_job: u64,
    #[serde(default, skip_serializing_if = "Outside::is_unused")]
    pub(super) outside: Outside,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct CutCopy {
    pub(super) contents: Arc<Contents>,
    pub(super) version: u32,
    /// The kinds of commands that were applied.
    pub(super) commands: Bytes,
    pub(super) expires: Duration,
    /// The date of the cut, if entities need dates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) date: Option<SystemTime>,
}

/// What a shard has got from another one.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Inbox {
    /// The number of messages that were applied or set aside.
    pub(super) received: u64,
    /// The beginning of the next message, and the hash of that encoding.
    pub(super) pieces: Assembly,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) hash: Option<u64>,
    /// The next message, once all its pieces have arrived.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) assembled: Option<Bytes>,
    /// The full queue or kind of jobs that has undone the handler of the next message.
    pub(super) blocked_by: Option<Obstacle>,
    /// If the next message could not be set aside because too many were: their size then.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) needs_shelf: Option<u64>,
}

/// What a shard keeps for the world outside. Earlier builds do not know it, so it is stored only once it is used.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Outside {
    pub(super) jobs: Jobs,
    pub(super) changes: BTreeMap<Key, ChangeFeed>,
    pub(super) keyed_calls: KeyedCalls,
}

impl Outside {
    /// Returns what a backup has before the messages of the jobs and the keys.
    pub(super) fn head(&self) -> Self {
        Self { jobs: self.jobs.without_messages(), changes: self.changes.clone(), keyed_calls: KeyedCalls::default() }
    }

    pub(super) fn is_unused(&self) -> bool {
        self.jobs.is_unused() && self.changes.is_empty() && self.keyed_calls.count() == 0 && !self.keyed_calls.is_full
    }
}

impl ShardState {
    pub(super) fn follows(&self, rule: OldRule) -> bool {
        rule.holds_at(self.progress.revision)
    }

    pub(super) fn is_full(&self, obstacle: Obstacle, cause: Cause) -> bool {
        match obstacle {
            Obstacle::Queue(to) => self.contents.queues.is_full(to, self.limit(cause)),
            Obstacle::Jobs(kind) => self.contents.outside.jobs.is_full(kind, cause),
        }
    }

    pub(super) fn has_full(&self, cause: Cause) -> bool {
        self.contents.queues.has_full(self.limit(cause)) || self.contents.outside.jobs.has_full(cause)
    }

    pub(super) fn limit(&self, cause: Cause) -> Limit {
        Limit { bytes: self.layout.queue_bytes_max, cause, counts_own_bytes: self.follows(OldRule::OwnSizes) }
    }

    pub(super) fn query_context(&self) -> QueryContext {
        self.contents.timeline.query_context(self.progress)
    }

    /// Returns what members compare besides their entities. It contains no bytes that a member has encoded.
    pub(super) fn numbers_to_compare(&self) -> Bytes {
        let Contents { queues, inboxes, timeline, set_aside, draining, last_job, outside, .. } = &self.contents;
        let received: Vec<_> = inboxes.iter().map(|(from, inbox)| (*from, inbox.received)).collect();
        let counts = (set_aside.bytes, set_aside.changes, draining.len(), *last_job);
        let numbers = encode((queues.without_bytes(), received, timeline.clone(), self.senders.clone(), counts));
        // The number of keys is left out, because members may differ in which ones they still store after their ends.
        encode((numbers, outside.jobs.counts(), outside.keyed_calls.is_full))
    }
}
