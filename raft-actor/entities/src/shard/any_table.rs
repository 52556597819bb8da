//! The door between the types of entities and the rest of the shard, which is compiled once.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use raft_actor::extension::{Backlog, Declaration};
use raft_actor::internal::{CollectionsWithin, NamedQueries, remote};
use raft_actor::{LogIndex, QueryContext, StateMachine};

use super::keys::Keys;
use crate::protocol::{Key, Refusal};

/// An entity that later commands do not change.
pub(crate) type SharedEntity = Arc<dyn AnyEntity>;

/// What the schedules of a shard have to know of an entity.
#[derive(Default)]
pub struct EntityTimes {
    /// The deadline of the alarm.
    pub(super) deadline: Option<Duration>,
    /// When the oldest outbox message was pushed.
    pub(super) oldest_push: Option<Duration>,
    /// The earliest date of a timer.
    pub(super) first_date: Option<SystemTime>,
}

/// An entity of any type.
pub trait AnyEntity: Any + Send + Sync {
    /// Answers an encoded query.
    fn answer(&self, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal>;
    /// Returns the deadline of the alarm.
    fn deadline(&self, ctx: &QueryContext) -> Option<Duration>;
    /// Each handler needs all these times, so they share one dynamic call.
    fn times(&self, ctx: &QueryContext) -> EntityTimes;
    /// Reports its outboxes.
    fn report_backlog(&self, ctx: &QueryContext, backlog: &mut Backlog);
    /// Returns the deadline of the alarm at this time, and its command as a message to this key.
    fn alarm_message(&self, key: &str, ctx: &QueryContext, time: Duration) -> Option<(Duration, Bytes)>;
    /// Returns how often that command is due.
    fn count_due(&self, time: Duration) -> usize;
    /// Returns how often it is due in addition, for timers at dates.
    fn count_due_dates(&self, ctx: &QueryContext) -> usize;
    /// Moves the outboxes with pending messages to another entity of this type, and returns whether there was one.
    fn leave_outboxes_to(&mut self, heir: &mut dyn Any) -> bool;
    /// Erases the history through this index.
    fn erase_through(&mut self, ctx: &QueryContext, through: LogIndex);
    /// Returns a hash that changes with the state.
    fn state_hash(&self) -> Option<u64>;
    /// Returns whether a check compares only a digest of it.
    fn has_digest(&self) -> bool;
    /// Returns a clone, which is not shared yet.
    fn unshared_clone(&self) -> SharedEntity;
    /// Returns what others may still read.
    fn collections(&self) -> CollectionsWithin;
    /// Fails if [`encode`](Self::encode) would leave out a field that is read but never written.
    fn check_written(&self) -> Result<(), String>;
    /// Encodes the entity with its key, for a snapshot or a backup.
    fn encode(self: Arc<Self>, key: Key) -> Result<Bytes, remote::Malformed>;
}

/// Answers an encoded query.
pub(super) fn answer<S: StateMachine>(state: &S, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal> {
    let query = remote::decode_answer(query).map_err(|_| Refusal::Malformed)?;
    remote::encode_answer(&mut state.query_at(ctx, query)).map_err(|_| Refusal::QueryFailed)
}

/// The entities of any one type.
pub trait AnyTable: Any + Send + Sync {
    /// Returns the name of the type.
    fn name(&self) -> &'static str;
    /// Returns the latest version of commands that the type knows.
    fn version(&self) -> u32;
    /// Returns what the attributes of the type say.
    fn declaration(&self) -> Declaration;
    /// Returns the queries of the type, for an operator.
    fn named_queries(&self) -> NamedQueries;
    /// Lets serde write the digest of each entity that has one, in place of the entity. That is for a clone which is only hashed.
    fn use_digests(&mut self);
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
