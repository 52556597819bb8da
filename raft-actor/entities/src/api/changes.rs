//! The events that entities publish, and the tasks that consume them shard by shard.

use std::error::Error;
use std::fmt;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, TryFutureExt, TryStreamExt};
use raft_actor::client::{FeedBatch, FollowError};
use raft_actor::collections::HistoryId;
use raft_actor::internal::contain_panic_in_future;
use raft_actor::messages::HandlesQuery;
use raft_actor::{LogIndex, RaftClient};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::client::Entities;
use super::scan::Scan;
use super::shard_part::{ShardPart, for_each_shard};
use crate::protocol::{EntityError, Key, Part, decode, encode};
use crate::routing::Router;
use crate::routing::reader::{Pending, ShardReader};
use crate::shard::changes::{ChangeFeed, ChangesAfter};
use crate::shard::types::{Entity, EntityTypes};

/// How long a task of a shard waits for its next start.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// An event that handlers can [publish](crate::EntityContext::publish). Only [`#[sharded]`](crate::sharded) and
/// [`entities!`](crate::entities) implement this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a change",
    note = "list it with `#[change]` in your `#[sharded]` struct"
)]
pub trait ChangeEvent: Serialize + DeserializeOwned + Send + 'static {
    /// All entity types of the application.
    type Types: EntityTypes;
    /// The name under which such events are stored.
    const NAME: &'static str;
}

/// The next events of a shard.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Changes<C> {
    /// The key of each event's entity, and the event. There may be none.
    pub events: Vec<(String, C)>,
    /// The position from which to resume, once these events are handled. Store it together with their effects.
    pub position: LogIndex,
    /// The history to which the position belongs. Store it too, for [`changes_from`](ShardRef::changes_from).
    pub history: HistoryId,
}

/// One shard of the entities `T`; see [`Entities::at_leaders`].
pub struct ShardRef<T> {
    reader: ShardReader,
    number: u32,
    types: PhantomData<fn() -> T>,
}

/// Returns the task of a shard for one leadership.
type NewTask = dyn Fn(&Arc<Router>, u32) -> Box<ShardTask> + Send + Sync;
/// Begins a task, or begins it again.
type ShardTask = dyn Fn() -> BoxFuture<'static, Result<(), Box<dyn Error + Send + Sync>>> + Send + Sync;

impl<T: EntityTypes> Entities<T> {
    /// Returns all shards, in the order of their numbers.
    ///
    /// # Errors
    /// If the shards are not founded within the timeout.
    pub async fn shards(&self) -> Result<Vec<ShardRef<T>>, EntityError> {
        Ok((0..self.reader().shard_count().await?).map(|number| ShardRef::new(self.reader(), number)).collect())
    }

    /// Runs a task for each shard that this host leads, while the future runs. Run it on every host, so that each shard has one task.
    ///
    /// A task is dropped when its host has lost the leadership. A host notices that up to two election timeouts late, or later if it was
    /// paused, so two tasks of a shard can overlap. A task that ends, fails or panics begins again after a second, and its error is logged.
    ///
    /// # Errors
    /// When this host has stopped, and at once in a remote client.
    pub fn at_leaders<F>(
        &self,
        task: impl Fn(ShardRef<T>) -> F + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<(), EntityError>>
    where
        F: Future<Output = Result<(), Box<dyn Error + Send + Sync>>> + Send + 'static,
    {
        let reader = self.reader();
        let task = Arc::new(task);
        run_at_leaders(
            self.reader(),
            Arc::new(move |_, number| {
                let reader = reader.clone();
                let task = Arc::clone(&task);
                Box::new(move || task(ShardRef::new(reader.clone(), number)).boxed())
            }),
        )
    }
}

pub(crate) fn run_at_leaders(reader: ShardReader, new_task: Arc<NewTask>) -> Pending<()> {
    for_each_shard(reader, move |router, shard| {
        let new_task = Arc::clone(&new_task);
        Box::pin(async move {
            let mut failures = 0_u64;
            loop {
                router.leading.wait_until(shard, true).await;
                let task = new_task(&router, shard);
                let runs = async {
                    loop {
                        let ended = contain_panic_in_future(async { task().await }).await;
                        if let Err(error) = ended.unwrap_or_else(|_| Err("it has panicked".into())) {
                            failures += 1;
                            router.failed_tasks.fetch_add(1, Ordering::Relaxed);
                            if failures.is_power_of_two() || failures.is_multiple_of(64) {
                                crate::log::warn!(
                                    shard,
                                    %error,
                                    failures,
                                    "the task of a shard has failed, and begins again"
                                );
                            }
                        }
                        router.sleep(RESTART_PAUSE).await;
                    }
                };
                let _: Either<_, ((), _)> = select(pin!(router.leading.wait_until(shard, false)), pin!(runs)).await;
            }
        })
    })
}

impl<T: EntityTypes> ShardRef<T> {
    fn new(reader: ShardReader, number: u32) -> Self {
        Self { reader, number, types: PhantomData }
    }

    /// Returns the number of this shard, from 0. [`shard_of`](crate::shard_of) says which keys it has.
    pub fn number(&self) -> u32 {
        self.number
    }

    /// Returns the events `C` after a position, each once and in the order of their handlers, and then waits for more. Before the first
    /// event, the position is `LogIndex::ZERO`. A position is valid at any host, but only for this shard.
    ///
    /// The stream ends after an error. A shard keeps 32 MiB of such events. If it has forgotten the next one, or a restore has cut off
    /// the position, the error is `Compacted`. Then take the present [`position`](Self::position), [`scan`](Self::scan) this shard, and
    /// follow from that position. So you miss nothing, but may get events that the scan has already seen.
    pub fn changes<C: ChangeEvent<Types = T>>(
        &self,
        after: LogIndex,
    ) -> BoxStream<'static, Result<Changes<C>, FollowError<EntityError>>> {
        self.decoded_changes(None, after)
    }

    /// Like [`changes`](Self::changes), from a stored [history](Changes::history) and position. That of another cluster or of another
    /// history is `Compacted`. With the history 0, the stream keeps to the first one that it meets.
    pub fn changes_from<C: ChangeEvent<Types = T>>(
        &self,
        history: HistoryId,
        after: LogIndex,
    ) -> BoxStream<'static, Result<Changes<C>, FollowError<EntityError>>> {
        self.decoded_changes(Some(history), after)
    }

    fn decoded_changes<C: ChangeEvent<Types = T>>(
        &self,
        history: Option<HistoryId>,
        after: LogIndex,
    ) -> BoxStream<'static, Result<Changes<C>, FollowError<EntityError>>> {
        let batches =
            encoded_changes(ShardPart::new(self.reader.clone(), self.number, Part::Changes, C::NAME), history, after);
        Box::pin(stream::try_unfold(batches, |mut batches| async {
            let Some(batch) = batches.try_next().await? else { return Ok(None) };
            let events = batch.events.into_iter().map(|event| Ok((event.event.0.into(), decode(&event.event.1)?)));
            let events = events.collect::<Result<_, _>>().map_err(FollowError::Read)?;
            Ok(Some((Changes { events, position: batch.position, history: batch.history }, batches)))
        }))
    }

    /// Returns the position after all events that this shard has now.
    pub fn position(&self) -> BoxFuture<'static, Result<LogIndex, EntityError>> {
        Box::pin(present_position(self.reader.clone(), self.number).map_ok(|(_, position)| position))
    }

    /// Begins to go through the entities of type `E` in this shard.
    pub fn scan<E: Entity<Types = T>>(&self) -> Scan<E> {
        Scan::new(self.reader.clone(), Some(self.number))
    }
}

pub(crate) fn present_position(reader: ShardReader, shard: u32) -> Pending<(HistoryId, LogIndex)> {
    let query = encode(ChangeFeed::wrap_query(ChangesAfter(LogIndex::ZERO)));
    let observed = ShardPart::<ChangeFeed>::new(reader, shard, Part::Changes, "").observe(query, None);
    Box::pin(observed.map_ok(|observed| (observed.history(), observed.index())))
}

pub(crate) type EncodedChanges = FeedBatch<(Key, Bytes)>;

pub(crate) fn encoded_changes(
    feed: ShardPart<ChangeFeed>,
    history: Option<HistoryId>,
    after: LogIndex,
) -> BoxStream<'static, Result<EncodedChanges, FollowError<EntityError>>> {
    match history {
        Some(history) => feed.follow_from(history, after, ChangesAfter),
        None => feed.follow_batches(after, ChangesAfter),
    }
}

impl<T> fmt::Debug for ShardRef<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ShardRef").field(&self.number).finish()
    }
}
