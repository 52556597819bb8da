//! Keeps a copy of entities in another system: it begins with a scan, follows the changes, and scans again if it has missed some.
//!
//! **The copy misses nothing.** The position is taken before the scan, so each change that the scan has not seen follows as an event.
//!
//! **Two tasks of a shard do no harm.** Each update names the position that it builds on, and the store refuses it if that has moved.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use futures_util::TryStreamExt;
use futures_util::future::{BoxFuture, Either, select};
use raft_actor::LogIndex;
use raft_actor::client::FollowError;

use crate::{ChangeEvent, Entities, Entity, EntityError, EntityTypes, ShardRef};

/// After this many election timeouts without an event, a mirror looks whether its store was emptied or set back.
const CHECK_AFTER: u32 = 10;

type Outcome<V = ()> = Result<V, Box<dyn Error + Send + Sync>>;

/// What a [mirror](Entities::mirror) has to store, in one transaction.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct MirrorUpdate<C> {
    /// The number of the shard. Store it with each row.
    pub shard: u32,
    /// The transaction must fail unless this is the stored position of the shard.
    pub old_position: u64,
    /// The position to store.
    pub new_position: u64,
    /// Whether all rows of the shard must be deleted first. The events then stand for all its entities.
    pub replaces_all: bool,
    /// The events in their order, each with the key of its entity.
    pub events: Vec<(String, C)>,
}

impl<T: EntityTypes> Entities<T> {
    /// Keeps a copy of the entities `E` in a database or an index, from the events `C` that they publish. Run it on every host. It works
    /// [at the leaders](Self::at_leaders), and tries again after an error.
    ///
    /// `position` returns the stored position of a shard, or 0. `store` gets each update. At the position 0, and whenever events were missed,
    /// the update has all entities of the shard, which `to_event` converts. Events that they already reflect may follow, so an event should
    /// have new values and no differences.
    ///
    /// # Errors
    /// When this host has stopped, and at once in a remote client.
    pub fn mirror<E, C, P, S>(
        &self,
        to_event: fn(E) -> C,
        position: impl Fn(u32) -> P + Send + Sync + 'static,
        store: impl Fn(MirrorUpdate<C>) -> S + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<(), EntityError>>
    where
        E: Entity<Types = T>,
        C: ChangeEvent<Types = T>,
        P: Future<Output = Outcome<u64>> + Send + 'static,
        S: Future<Output = Outcome> + Send + 'static,
    {
        let (position, store) = (Arc::new(position), Arc::new(store));
        self.at_leaders(move |shard| {
            let (position, store) = (Arc::clone(&position), Arc::clone(&store));
            async move { mirror_shard(shard, to_event, &*position, &*store).await }
        })
    }
}

async fn mirror_shard<
    E: Entity,
    C: ChangeEvent<Types = E::Types>,
    P: Future<Output = Outcome<u64>>,
    S: Future<Output = Outcome>,
>(
    shard: ShardRef<E::Types>,
    to_event: fn(E) -> C,
    stored_position: &(dyn Fn(u32) -> P + Sync),
    store: &(dyn Fn(MirrorUpdate<C>) -> S + Sync),
) -> Outcome {
    let mut stored = stored_position(shard.number()).await?;
    let (mut changes, mut replaces_all) = (shard.changes(LogIndex::new(stored)), stored == 0);
    loop {
        let (position, events) = if replaces_all {
            let (position, mut all) = (shard.position().await?, BTreeMap::new());
            let mut entities = shard.scan::<E>().states();
            while let Some((key, entity)) = entities.try_next().await? {
                all.insert(key, to_event(entity));
            }
            changes = shard.changes(position);
            (position, Vec::from_iter(all))
        } else {
            let Either::Left((next, _)) = select(changes.try_next(), shard.pause(CHECK_AFTER)?).await else {
                if stored_position(shard.number()).await? != stored {
                    return Err("the stored position of a mirror has changed".into());
                }
                continue;
            };
            match next {
                // A shard has the position 0 until its first call or its restore, which may bring entities without events.
                Ok(Some(batch)) if stored == 0 => {
                    replaces_all = batch.position > LogIndex::ZERO;
                    continue;
                }
                Ok(Some(batch)) if batch.events.is_empty() => continue,
                Ok(Some(batch)) => (batch.position, batch.events),
                Ok(None) => return Ok(()),
                Err(FollowError::Read(error)) => return Err(error.into()),
                Err(FollowError::Compacted(_)) => {
                    tracing::info!(
                        shard = shard.number(),
                        event = C::NAME,
                        "a mirror has missed events, and is rebuilt from a scan"
                    );
                    replaces_all = true;
                    continue;
                }
            }
        };
        let new_position = position.get();
        store(MirrorUpdate { shard: shard.number(), old_position: stored, new_position, replaces_all, events }).await?;
        (stored, replaces_all) = (new_position, false);
    }
}
