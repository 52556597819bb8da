//! What a handler can do because its actor is an entity.

use std::any::{TypeId, type_name};
use std::sync::PoisonError;

use actix::Message;
use bytes::Bytes;
use raft_actor::internal::{encode_in_handler, remote};
use raft_actor::messages::HandlesCommand;
use raft_actor::{ApplyContext, QueryContext, StateMachine};

use super::changes::ChangeEvent;
use super::jobs::JobMessage;
use crate::protocol::{JobId, Key, KeyHash, check_size};
use crate::shard::scope::{ANSWERING, HandlerScope};
use crate::shard::types::Entity;

/// A message that the state machine `S` handles as a command.
pub trait CommandOf<S: StateMachine> {
    #[doc(hidden)]
    fn into_command(self) -> S::Command;
}

impl<M: Message, S: HandlesCommand<M>> CommandOf<S> for M {
    fn into_command(self) -> S::Command {
        S::wrap_command(self)
    }
}

mod sealed {
    pub trait Sealed {}
    impl Sealed for raft_actor::ApplyContext<'_> {}
    impl Sealed for raft_actor::QueryContext {}
}

/// The methods that an [`ApplyContext`] has in the handlers of an entity. They panic in any other state machine.
///
/// `ctx.index()` and `ctx.time()` are the log index and the log time of this entity's shard, so do not compare them between entities.
/// With `#[replicated(date_and_random)]`, handlers also have `ctx.now()` and `ctx.random()`. Another shard may have a slightly earlier
/// date.
pub trait EntityContext: sealed::Sealed {
    /// Returns the key of this entity.
    fn key(&self) -> &str;

    /// Sends a message to the entity of type `E` with this key. It is applied exactly once, after all earlier messages from this
    /// entity to that one. Its result is dropped, so the receiver answers with a message of its own.
    ///
    /// # Full queues
    /// This call cannot fail. If [too many messages wait](crate::EntityOptions::queue_bytes_max) for the receiver's shard, the result
    /// depends on what started the handler:
    ///
    /// - **A client's call** fails with [`QueueFull`](crate::EntityError::QueueFull). The library undoes all that the handler has done,
    ///   so the client can safely repeat the call.
    /// - **A timer** is undone too, and fires again when the queue has room. The deadlines of an entity keep their order, so its later
    ///   timers and the retries of its jobs wait too.
    /// - **A message from another entity** is still applied, so that work that has already begun can finish. Its handler may fill the
    ///   queue to twice the limit. Beyond that, the incoming message waits in its sender's shard.
    ///
    /// So a shard that is down can block messages between two healthy shards. Suppose that carts send to products, and products send
    /// to a warehouse whose shard is down. Once the products' queue has reached twice its limit, a cart's message has to wait. So do
    /// all later messages from that cart's shard to that product's shard.
    ///
    /// If entities answer each other with ever more messages, their queues stop growing at a
    /// [ceiling](raft_actor::manual::internals::sharding#full-queues). An operator can then
    /// [set those messages aside](crate::EntityAdmin::set_aside).
    ///
    /// # Panics
    /// If serde cannot write the message and read it back, or if `E` belongs to another list of entity types. In a supervised
    /// program, also if it has a field that is [never written](StateMachine#fields-that-are-never-written).
    fn send<E: Entity>(&self, key: impl AsRef<str>, message: impl CommandOf<E>);

    /// Starts a job, which a [worker](crate::Entities::work) runs at least once, after all earlier jobs of this entity. If the entity handles
    /// [`Done<M>`](crate::Done), it gets the result exactly once, unless it is deleted before.
    ///
    /// If the shard has 65 536 jobs of this type, or 256 MiB of them, the handler is undone as for a full queue, and its caller gets
    /// [`TooManyJobs`](crate::EntityError::TooManyJobs).
    ///
    /// The handler of a job's result may still start jobs, so that accepted work can finish:
    ///
    /// - It may always start one job, because that only replaces the job that has ended.
    /// - It may start several while their types are below four times the limit. Otherwise the result waits until other jobs end, or
    ///   you drop them.
    /// - While any type is at four times the limit, no other handler in that shard can start a job of any type.
    ///
    /// Keep a job, its result and the events of a handler below 8 MB each. A larger result counts as a failed attempt.
    ///
    /// To add or remove the handler of a job's result in a running cluster, begin a new type of job, because a worker sends the
    /// result before all hosts know that handler.
    ///
    /// # Panics
    /// If serde cannot write the message and read it back, or if `M` belongs to another list of entity types. In a supervised
    /// program, also if it has a field that is [never written](StateMachine#fields-that-are-never-written).
    fn start<M: JobMessage>(&mut self, message: M) -> JobId;

    /// Adds an event to the [changes](crate::ShardRef::changes) of this entity's shard. It stays there when the entity is deleted.
    ///
    /// # Panics
    /// If serde cannot write the event and read it back, or if `C` belongs to another list of entity types. In a supervised
    /// program, also if it has a field that is [never written](StateMachine#fields-that-are-never-written).
    fn publish<C: ChangeEvent>(&mut self, event: C);

    /// Deletes this entity with its timers when the handler returns. What it has sent still arrives, and workers still get the messages
    /// of its outboxes. Followers get its last events, and then `Compacted`. The next message to its key begins a new entity.
    ///
    /// Until then, queries see the default value. No job of the new entity has the id of one of the deleted entity's jobs.
    ///
    /// # Feeds of a deleted entity
    /// A *life* of an entity lasts from the command that creates it until its deletion. A stream of `follow` gets the remaining events of
    /// the life to which its index belongs, and then the error `Compacted`. So the stream never continues with the next entity of that
    /// key. `LogIndex::ZERO` belongs to the latest life.
    ///
    /// For those streams, a shard keeps a deleted entity that has a feed for one minute. It keeps up to 16 384 such entities, and backups
    /// leave them out. A stream that comes later gets `Compacted` at once.
    ///
    /// After that minute, the shard remembers only the index of the latest deletion in each of 1 024 buckets of keys. So a stream that
    /// begins at an index from before its entity was created can get `Compacted` because another key of its bucket was deleted. For the
    /// same reason, creating or deleting an entity can wake a few reads that wait for other entities that do not exist.
    fn delete(&mut self);

    /// Returns the context for a unit test of an entity with this key. It [shows](crate::HandlerEffects) what handlers have done.
    #[must_use]
    fn for_entity(self, key: &str) -> Self;
}

fn stored(encoded: Result<Bytes, remote::BadCommand>, name: &str) -> Bytes {
    let encoded = encoded.unwrap_or_else(|error| panic!("{name} cannot be stored: {error}"));
    // Members may encode it in other sizes, so none can refuse it.
    if let Err(error) = check_size(encoded.len()) {
        crate::log::error!(name, %error, "a job or an event is too large, and may never reach its worker or its consumer");
    }
    encoded
}

impl EntityContext for ApplyContext<'_> {
    fn key(&self) -> &str {
        &HandlerScope::borrowed_from(self).key
    }

    fn send<E: Entity>(&self, key: impl AsRef<str>, message: impl CommandOf<E>) {
        let scope = HandlerScope::borrowed_from(self);
        let key = key.as_ref();
        let receiver = type_name::<E>();
        scope.check_types(TypeId::of::<E::Types>(), receiver);
        match encode_in_handler((Key::from(key), E::wrap(message.into_command()))) {
            Ok(encoded) => scope.sent.lock().unwrap_or_else(PoisonError::into_inner).push((KeyHash::of(key), encoded)),
            Err(error) => panic!("a message to {receiver} cannot be sent: {error}"),
        }
    }

    fn start<M: JobMessage>(&mut self, message: M) -> JobId {
        let index = self.index().get();
        let origin = self.origin();
        let scope = HandlerScope::of(self);
        scope.check_types(TypeId::of::<M::Types>(), M::NAME);
        // A restore forgets numbers, but continues above the indexes that were used.
        scope.last_job = index.max(scope.last_job + 1);
        scope.started.push((M::NAME, scope.last_job, stored(encode_in_handler(message), M::NAME)));
        JobId(KeyHash::of(&scope.key).shard(scope.shards.max(1)), scope.last_job, origin)
    }

    fn publish<C: ChangeEvent>(&mut self, event: C) {
        let scope = HandlerScope::of(self);
        scope.check_types(TypeId::of::<C::Types>(), C::NAME);
        scope.published.push((C::NAME, stored(encode_in_handler(event), C::NAME)));
    }

    fn delete(&mut self) {
        HandlerScope::of(self).deletes = true;
    }

    fn for_entity(mut self, key: &str) -> Self {
        self.nesting.extension = Some(Box::new(HandlerScope { key: key.into(), ..HandlerScope::default() }));
        self
    }
}

/// The methods that a [`QueryContext`] has while an entity answers a query.
pub trait EntityQueryContext: sealed::Sealed {
    /// Returns the key of this entity.
    ///
    /// # Panics
    /// Unless an entity is answering a query on this thread.
    fn key(&self) -> String;

    /// Runs a query as the entity with this key, as in the unit test `ctx.in_entity("ada", |ctx| cart.answer(Contents, ctx))`.
    fn in_entity<R>(&self, key: &str, query: impl FnOnce(&Self) -> R) -> R;
}

impl EntityQueryContext for QueryContext {
    fn key(&self) -> String {
        ANSWERING
            .try_with(Key::to_string)
            .expect("only a query of an entity has a key. Elsewhere, use ctx.in_entity(key, ..)")
    }

    fn in_entity<R>(&self, key: &str, query: impl FnOnce(&Self) -> R) -> R {
        ANSWERING.sync_scope(key.into(), || query(self))
    }
}
