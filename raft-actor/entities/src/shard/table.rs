//! The entities of one type in one shard.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::extension::{Backlog, Declaration};
use raft_actor::internal::{CollectionsWithin, InnerDigest, check_written, is_encoded_size_at_most, remote};
use raft_actor::state_machine::decode_command;
use raft_actor::{LogIndex, QueryContext, Snapshot};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::any_table::{AnyEntity, AnyTable, EntityTimes, SharedEntity, answer};
use super::keys::{Chunks, Keys};
use super::turn::Turn;
use super::types::{Entity, encode_message};
use crate::protocol::{Key, Refusal};

impl<E: Entity> AnyEntity for E {
    fn answer(&self, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal> {
        answer(self, query, ctx)
    }

    fn deadline(&self, ctx: &QueryContext) -> Option<Duration> {
        Some(self.alarm(ctx)?.0)
    }

    fn times(&self, ctx: &QueryContext) -> EntityTimes {
        EntityTimes {
            deadline: self.deadline(ctx),
            oldest_push: Backlog::oldest_job_of(self, ctx).map(|age| ctx.time().saturating_sub(age)),
            first_date: (const { E::HOOKS.first_date })(self, ctx),
        }
    }

    fn report_backlog(&self, ctx: &QueryContext, backlog: &mut Backlog) {
        (const { E::HOOKS.report_backlog })(self, ctx, backlog);
    }

    fn alarm_message(&self, key: &str, ctx: &QueryContext, time: Duration) -> Option<(Duration, Bytes)> {
        let (deadline, command) = (const { E::HOOKS.alarm_at })(self, ctx, time)?;
        Some((deadline, encode_message::<E>(key, command).ok()?))
    }

    fn count_due(&self, time: Duration) -> usize {
        self.alarms_due(time)
    }

    fn count_due_dates(&self, ctx: &QueryContext) -> usize {
        (const { E::HOOKS.dates_due })(self, ctx)
    }

    fn leave_outboxes_to(&mut self, heir: &mut dyn Any) -> bool {
        (const { E::HOOKS.pass_on_outboxes })(self, heir.downcast_mut().expect(SAME_TYPE))
    }

    fn erase_through(&mut self, ctx: &QueryContext, through: LogIndex) {
        (const { E::HOOKS.erase_history })(self, ctx, through);
    }

    fn state_hash(&self) -> Option<u64> {
        remote::fingerprint_in_order(self).ok()
    }

    fn has_digest(&self) -> bool {
        self.digest().is_some()
    }

    fn unshared_clone(&self) -> SharedEntity {
        Arc::new(self.clone())
    }

    fn collections(&self) -> CollectionsWithin {
        CollectionsWithin::of(self)
    }

    fn check_written(&self) -> Result<(), String> {
        check_written(self)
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
    /// See [`AnyTable::use_digests`].
    uses_digests: bool,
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

impl<E: Entity> AnyTable for Table<E> {
    fn name(&self) -> &'static str {
        E::NAME
    }

    fn version(&self) -> u32 {
        E::default().version()
    }

    fn declaration(&self) -> Declaration {
        let mut declared = (const { E::HOOKS.declaration })();
        if const { E::HOOKS.needed_version.is_some() } {
            declared.mistake = Some(format!(
                "the entity type `{}` has a field with #[actor], or a handler with #[since]. List each actor as an entity type of its own, \
                 and let callers wait for the version",
                E::NAME
            ));
        }
        if const { E::HOOKS.schema.number() > 0 } {
            declared.mistake = Some(format!(
                "the entity type `{}` has a schema, which only a single group can have. Remove it, and migrate each entity with a \
                 command; see docs/guide/COMPATIBILITY.md#changing-an-entity",
                E::NAME
            ));
        }
        declared
    }

    fn named_queries(&self) -> raft_actor::internal::NamedQueries {
        raft_actor::internal::NamedQueries::of::<E>()
    }

    fn use_digests(&mut self) {
        self.uses_digests = true;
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

impl<E: Entity> Serialize for Table<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.keys.count() as usize))?;
        for position in 0..self.keys.count() {
            let key = self.keys.at(position);
            let entity = self.at(position);
            let digest = if self.uses_digests { entity.digest() } else { None };
            match digest {
                Some(digest) => list.serialize_element(&(key, InnerDigest::from(digest)))?,
                None => list.serialize_element(&(key, entity))?,
            }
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

impl Turn<'_, '_> {
    /// Applies a command to an entity, which is created if needed. After a refusal, no entity has changed.
    pub fn handle<E: Entity>(&mut self, key: &str, command: E::Command) -> Result<E::Response, Refusal> {
        let mut command = Some(command);
        let mut response = None;
        let tries_response = self.is_rehearsed_call();
        self.run(E::NAME, key, &mut |entity, ctx| {
            response = command.take().map(|command| entity.downcast_mut::<E>().expect(SAME_TYPE).apply(ctx, command));
            ctx.nesting.refuse_told_messages();
            // The responses of an entry are encoded together, where a panic in one `Serialize` would fail all their calls.
            if tries_response && let Some(response) = &response {
                is_encoded_size_at_most(response, usize::MAX);
            }
        })?;
        Ok(response.expect("the handler has run"))
    }
}
