//! Tells the followers of a feed that their entity was deleted.
//!
//! **A position belongs to one life.** A deleted entity with a feed stays for a while, for the followers whose positions lie before its
//! end. They get its last events, and then an error. When it is forgotten, its end remains as a number: with its key while that is in
//! use, and otherwise with a *bucket* of keys. A position before that number is refused.
//!
//! Only queries depend on all this, so members may differ in it, for example because only one build has a feed.

use std::time::Duration;

use imbl::{OrdMap, Vector};
use raft_actor::LogIndex;
use raft_actor::state_machine::ChangedTopics;
use serde::{Deserialize, Serialize};

use super::any_table::{SharedEntity, Tables, place_of, table_number};
use crate::protocol::{EntityId, Key, Life};

/// For how long deleted entities stay, and how many at most.
const KEPT_FOR: Duration = Duration::from_secs(60);
const KEPT_MAX: usize = 16_384;
/// How much later they may be forgotten, so that one entry serves many.
const SLACK: Duration = Duration::from_secs(1);
/// Number of buckets for each type.
const BUCKETS: u64 = 1_024;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Deletion {
    pub(super) name: Key,
    pub(super) key: Key,
    /// The first index that does not belong to the entity's life.
    pub(super) end: LogIndex,
    /// In log time.
    pub(super) at: Duration,
}

impl Deletion {
    pub(super) fn id(&self) -> (EntityId, LogIndex) {
        (EntityId::of(&self.name, &self.key), self.end)
    }
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Bucket {
    /// The latest end of any life, and of a forgotten one.
    latest: LogIndex,
    forgotten: LogIndex,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Lives {
    /// Oldest first.
    pub(super) deletions: Vector<Deletion>,
    /// A snapshot has these among its entities.
    #[serde(skip)]
    pub(super) deleted: OrdMap<(EntityId, LogIndex), SharedEntity>,
    /// For keys in use: no forgotten life has ended later than this.
    forgotten: OrdMap<EntityId, LogIndex>,
    buckets: OrdMap<(Key, u64), Bucket>,
}

fn bucket_of(name: &str, id: EntityId) -> (Key, u64) {
    (name.into(), id.0 % BUCKETS)
}

/// Returns the topic of the followers that wait for an entity of this bucket to begin.
pub(super) fn bucket_topic(name: &str, id: EntityId) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), id.0 % BUCKETS)
}

impl Lives {
    fn ended_after(
        &self,
        id: EntityId,
        position: LogIndex,
    ) -> impl DoubleEndedIterator<Item = (LogIndex, &SharedEntity)> {
        let later = self.deleted.range((id, position)..=(id, LogIndex::new(u64::MAX)));
        later.map(|((_, end), entity)| (*end, entity)).filter(move |(end, _)| *end > position)
    }

    fn has_deleted(&self, id: EntityId) -> bool {
        self.ended_after(id, LogIndex::ZERO).next().is_some()
    }

    /// The key has entered its table.
    pub(super) fn on_added(&mut self, name: &str, key: &str) {
        if self.buckets.is_empty() {
            return;
        }
        let id = EntityId::of(name, key);
        let bucket = self.buckets.get(&bucket_of(name, id)).copied().unwrap_or_default();
        if bucket.forgotten > LogIndex::ZERO && !self.has_deleted(id) {
            self.forgotten.insert(id, bucket.forgotten);
        }
    }

    /// The key is not in its table.
    pub(super) fn on_removed(&mut self, name: &str, id: EntityId) {
        if !self.has_deleted(id)
            && let Some(end) = self.forgotten.remove(&id)
        {
            let bucket = self.buckets.entry(bucket_of(name, id)).or_default();
            bucket.forgotten = bucket.forgotten.max(end);
        }
    }

    pub(super) fn keep(&mut self, deletion: Deletion, entity: SharedEntity) {
        self.buckets.entry(bucket_of(&deletion.name, deletion.id().0)).or_default().latest = deletion.end;
        self.deleted.insert(deletion.id(), entity);
        self.deletions.push_back(deletion);
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        Some(self.deletions.front()?.at + KEPT_FOR + SLACK)
    }

    pub(super) fn forget_due(&mut self, time: Duration, tables: &Tables, changed: &mut ChangedTopics) {
        self.forget_while(|first| first.at + KEPT_FOR <= time, tables, changed);
    }

    /// Forgets the entities that were deleted through this index. Later ones only lose their events up to there. `scratch`
    /// are empty tables, because only a table can change a shared entity.
    pub(super) fn erase_history(
        &mut self,
        ctx: &raft_actor::QueryContext,
        through: LogIndex,
        tables: &Tables,
        mut scratch: Tables,
        changed: &mut ChangedTopics,
    ) {
        self.forget_while(|first| first.end <= through.next(), tables, changed);
        for deletion in &self.deletions {
            let (Some(number), Some(entity)) =
                (table_number(&scratch, &deletion.name), self.deleted.get_mut(&deletion.id()))
            else {
                continue;
            };
            let table = &mut scratch[number];
            let position = table.push(deletion.key.clone(), SharedEntity::clone(entity));
            table.get_mut(position).erase_through(ctx, through);
            *entity = table.share(position);
            table.swap_remove(position);
        }
    }

    fn forget_while(&mut self, is_due: impl Fn(&Deletion) -> bool, tables: &Tables, changed: &mut ChangedTopics) {
        while self.deletions.front().is_some_and(|first| is_due(first) || self.deletions.len() > KEPT_MAX)
            && let Some(deletion) = self.deletions.pop_front()
        {
            let (id, end) = deletion.id();
            self.deleted.remove(&(id, end));
            changed.add(id.0);
            changed.add(bucket_topic(&deletion.name, id));
            self.forgotten.insert(id, end);
            if place_of(tables, &deletion.name, &deletion.key).is_none() {
                self.on_removed(&deletion.name, id);
            }
        }
    }

    /// Returns the life to which a position belongs, with its entity if that is deleted. Position 0 belongs to the latest life.
    /// `is_alive` is `None` if the key is not in its table.
    pub(super) fn life_at(
        &self,
        name: &str,
        id: EntityId,
        position: LogIndex,
        is_alive: Option<bool>,
    ) -> (Life, Option<&SharedEntity>) {
        let mut later = self.ended_after(id, position);
        let ended = if position > LogIndex::ZERO {
            later.next()
        } else if is_alive == Some(true) {
            None
        } else {
            later.next_back()
        };
        let bucket = self.buckets.get(&bucket_of(name, id)).copied().unwrap_or_default();
        let is_in_use = is_alive.is_some() || self.has_deleted(id);
        let forgotten = if is_in_use { self.forgotten.get(&id).copied().unwrap_or_default() } else { bucket.forgotten };
        match ended {
            _ if LogIndex::ZERO < position && position < forgotten => (Life::Forgotten, None),
            Some((end, entity)) => (Life::Ended(end), Some(entity)),
            None if is_alive == Some(true) => (Life::Present, None),
            None => (Life::Future(bucket.latest), None),
        }
    }
}
