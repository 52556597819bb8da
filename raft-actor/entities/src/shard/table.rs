//! The entities of one type in one shard, and the door between their types and the rest of the shard, which is compiled once.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::collections::CollectionsWithin;
use raft_actor::state_machine::{Backlog, Declaration, decode_command};
use raft_actor::{LogIndex, QueryContext, Snapshot, StateMachine, remote};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::batch::encode_message;
use super::keys::{Chunks, Keys};
use super::protocol::Refusal;
use crate::types::{Entity, Key};

/// An entity that later commands do not change.
pub(super) type SharedEntity = Arc<dyn AnyEntity>;

/// An entity of any type.
pub trait AnyEntity: Any + Send + Sync {
    /// Answers an encoded query.
    fn answer(&self, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal>;
    /// Returns the deadline of the alarm.
    fn deadline(&self, ctx: &QueryContext) -> Option<Duration>;
    /// Also returns when the oldest outbox message was pushed. Each handler needs both, so they share one dynamic call.
    fn deadline_and_oldest_push(&self, ctx: &QueryContext) -> (Option<Duration>, Option<Duration>);
    /// Returns the deadline of the alarm at this time, and its command as a message to this key.
    fn alarm_message(&self, key: &str, ctx: &QueryContext, time: Duration) -> Option<(Duration, Bytes)>;
    /// Returns how often that command is due.
    fn count_due(&self, time: Duration) -> usize;
    /// Moves the outboxes with pending messages to another entity of this type, and returns whether there was one.
    fn leave_outboxes_to(&mut self, heir: &mut dyn Any) -> bool;
    /// Erases the history through this index.
    fn erase_through(&mut self, ctx: &QueryContext, through: LogIndex);
    /// Returns a hash that changes with the state.
    fn state_hash(&self) -> Option<u64>;
    /// Returns what others may still read.
    fn collections(&self) -> CollectionsWithin;
    /// Encodes the entity with its key, for a snapshot or a backup.
    fn encode(self: Arc<Self>, key: Key) -> Result<Bytes, remote::Malformed>;
}

/// Answers an encoded query.
pub(super) fn answer<S: StateMachine>(state: &S, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal> {
    let query = remote::decode_answer(query).map_err(|_| Refusal::Malformed)?;
    remote::encode_answer(&mut state.query_at(ctx, query)).map_err(|_| Refusal::QueryFailed)
}

impl<E: Entity> AnyEntity for E {
    fn answer(&self, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal> {
        answer(self, query, ctx)
    }

    fn deadline(&self, ctx: &QueryContext) -> Option<Duration> {
        Some(self.alarm(ctx)?.0)
    }

    fn deadline_and_oldest_push(&self, ctx: &QueryContext) -> (Option<Duration>, Option<Duration>) {
        (self.deadline(ctx), Backlog::oldest_job_of(self, ctx).map(|age| ctx.time().saturating_sub(age)))
    }

    fn alarm_message(&self, key: &str, ctx: &QueryContext, time: Duration) -> Option<(Duration, Bytes)> {
        let (deadline, command) = self.alarm_at(ctx, time)?;
        Some((deadline, encode_message::<E>(key, command).ok()?))
    }

    fn count_due(&self, time: Duration) -> usize {
        self.alarms_due(time)
    }

    fn leave_outboxes_to(&mut self, heir: &mut dyn Any) -> bool {
        self.pass_on_outboxes(heir.downcast_mut().expect(SAME_TYPE))
    }

    fn erase_through(&mut self, ctx: &QueryContext, through: LogIndex) {
        self.erase_history_at(ctx, through);
    }

    fn state_hash(&self) -> Option<u64> {
        remote::fingerprint_in_order(self).ok()
    }

    fn collections(&self) -> CollectionsWithin {
        CollectionsWithin::of(self)
    }

    fn encode(self: Arc<Self>, key: Key) -> Result<Bytes, remote::Malformed> {
        remote::encode_answer(&mut (key, self))
    }
}

pub(super) const SAME_TYPE: &str = "a table has entities of one type";

/// Entities by their keys. A clone shares them, and a change then copies only a bounded number of bytes beyond the changed entity.
#[derive(Clone, Default)]
pub struct Table<E> {
    keys: Arc<Keys>,
    /// The entities are in one of these lists, as [`IS_INLINE`](Self::IS_INLINE) says.
    inline: Chunks<E>,
    boxed: Chunks<Arc<E>>,
    /// The state of a new entity, if that is not this build's default.
    initial: Option<Arc<E>>,
}

impl<E: Entity> Table<E> {
    /// Whether the entities are small, and own no further memory.
    const IS_INLINE: bool = !std::mem::needs_drop::<E>() && size_of::<E>() <= 512;

    /// Returns whether there is no entity.
    pub fn is_empty(&self) -> bool {
        self.keys.count() == 0
    }

    fn at(&self, position: u32) -> &E {
        if Self::IS_INLINE { self.inline.at(position) } else { self.boxed.at(position) }
    }

    fn typed(entity: SharedEntity) -> Arc<E> {
        Arc::downcast(entity).expect(SAME_TYPE)
    }
}

/// The entities of any one type.
pub trait AnyTable: Any + Send + Sync {
    /// Returns the name of the type.
    fn name(&self) -> &'static str;
    /// Returns the latest version of commands that the type knows.
    fn version(&self) -> u32;
    /// Returns what the attributes of the type say.
    fn declaration(&self) -> Declaration;
    /// Returns whether the type has a digest of all its fields, which makes the program strict. A shard always compares all fields.
    fn has_digest(&self) -> bool;
    /// Returns the keys with their positions.
    fn keys(&self) -> &Keys;
    /// Returns a clone.
    fn boxed_clone(&self) -> Box<dyn AnyTable>;
    /// Becomes a clone of a table of the same type.
    fn copy_from(&mut self, other: &dyn Any);
    /// Returns the entity at a position.
    fn get(&self, position: u32) -> &dyn AnyEntity;
    /// Returns the entity at a position. If it is shared, it is cloned first.
    fn get_mut(&mut self, position: u32) -> &mut dyn AnyEntity;
    /// Returns the present state of an entity.
    fn share(&self, position: u32) -> SharedEntity;
    /// Replaces an entity.
    fn put(&mut self, position: u32, entity: SharedEntity);
    /// Adds an entity whose key is new, and returns its position.
    fn push(&mut self, key: Key, entity: SharedEntity) -> u32;
    /// Removes an entity. The last one takes its position.
    fn swap_remove(&mut self, position: u32);
    /// Returns a new entity, which is not shared yet.
    fn new_entity(&self) -> SharedEntity;
    /// Returns this build's default entity, if it has limits that the log has to preserve.
    fn encode_default(&self) -> Option<Bytes>;
    /// Sets the state of new entities, or returns to this build's default.
    fn set_initial(&mut self, entity: Option<SharedEntity>);
    /// Reverses [`AnyEntity::encode`].
    fn decode(&self, encoded: &[u8]) -> Result<(Key, SharedEntity), String>;
    /// Returns the function that compares an encoded entity with its decoded copy, unless the type has turned that off.
    fn checker(&self) -> Option<fn(&mut dyn io::Read) -> io::Result<()>>;
}

impl<E: Entity> AnyTable for Table<E> {
    fn name(&self) -> &'static str {
        E::NAME
    }

    fn version(&self) -> u32 {
        E::default().version()
    }

    fn declaration(&self) -> Declaration {
        E::declaration()
    }

    fn has_digest(&self) -> bool {
        E::default().digest().is_some_and(|own| own.equals(raft_actor::Digest::of(E::default())))
    }

    fn keys(&self) -> &Keys {
        &self.keys
    }

    fn boxed_clone(&self) -> Box<dyn AnyTable> {
        Box::new(self.clone())
    }

    fn copy_from(&mut self, other: &dyn Any) {
        self.clone_from(other.downcast_ref().expect(SAME_TYPE));
    }

    fn get(&self, position: u32) -> &dyn AnyEntity {
        self.at(position)
    }

    fn get_mut(&mut self, position: u32) -> &mut dyn AnyEntity {
        if Self::IS_INLINE { self.inline.at_mut(position) } else { Arc::<E>::make_mut(self.boxed.at_mut(position)) }
    }

    fn share(&self, position: u32) -> SharedEntity {
        if Self::IS_INLINE { Arc::new(self.at(position).clone()) } else { Arc::<E>::clone(self.boxed.at(position)) }
    }

    fn put(&mut self, position: u32, entity: SharedEntity) {
        if Self::IS_INLINE {
            *self.inline.at_mut(position) = Arc::unwrap_or_clone(Self::typed(entity));
        } else {
            *self.boxed.at_mut(position) = Self::typed(entity);
        }
    }

    fn push(&mut self, key: Key, entity: SharedEntity) -> u32 {
        let entity = Self::typed(entity);
        if Self::IS_INLINE {
            self.inline.push(Arc::unwrap_or_clone(entity))
        } else {
            self.boxed.push(entity)
        }
        self.keys.push(key)
    }

    fn swap_remove(&mut self, position: u32) {
        self.keys.swap_remove(position);
        let last = self.keys.count();
        if Self::IS_INLINE { self.inline.swap_remove(position, last) } else { self.boxed.swap_remove(position, last) }
    }

    fn new_entity(&self) -> SharedEntity {
        Arc::new(self.initial.as_deref().cloned().unwrap_or_default())
    }

    fn encode_default(&self) -> Option<Bytes> {
        (Key::default(), Arc::<E>::default()).describe_initial_state().into_saved().map(Bytes::from)
    }

    fn set_initial(&mut self, entity: Option<SharedEntity>) {
        self.initial = entity.map(Self::typed);
    }

    fn decode(&self, encoded: &[u8]) -> Result<(Key, SharedEntity), String> {
        let (key, entity): (Key, Arc<E>) = decode_command(encoded)?;
        Ok((key, entity))
    }

    fn checker(&self) -> Option<fn(&mut dyn io::Read) -> io::Result<()>> {
        E::checks_snapshots().then_some(<(Key, Arc<E>)>::check_saved)
    }
}

impl Clone for Box<dyn AnyTable> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

/// The tables of all types.
pub(super) type Tables = Vec<Box<dyn AnyTable>>;

/// Where an entity is. It changes when another one is removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) table: usize,
    pub(super) position: u32,
}

pub(super) fn table_number(tables: &Tables, name: &str) -> Option<usize> {
    tables.iter().position(|table| table.name() == name)
}

pub(super) fn place_of(tables: &Tables, name: &str, key: &str) -> Option<Place> {
    let table = table_number(tables, name)?;
    Some(Place { table, position: tables[table].keys().position(key)? })
}

impl<E: Entity> Serialize for Table<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.keys.count() as usize))?;
        for position in 0..self.keys.count() {
            list.serialize_element(&(self.keys.at(position), self.at(position)))?;
        }
        list.end()
    }
}

impl<'de, E: Entity> Deserialize<'de> for Table<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut table = Self::default();
        for (key, entity) in Vec::<(Key, Arc<E>)>::deserialize(deserializer)? {
            table.push(key, entity);
        }
        Ok(table)
    }
}
