//! Calls entities, on a host or from a remote client.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::envelope::ForwardKind;
use raft_actor::remote::{self, LastSeenAnswer, ObservedAnswer};
use raft_actor::{RaftClient, StateMachine};
use raft_transport::RemoteClient;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use crate::EntityError;
use crate::directory::Directory;
use crate::routing::calls::{Call, TIMEOUT_MAX};
use crate::routing::{Router, UNEXPECTED, decode, encode};
use crate::shard::Shard;
use crate::shard::batch::{Batch, encode_message};
use crate::shard::protocol::{ShardAnswer, ShardCommand, ShardQuery, ShardResponse};
use crate::types::{Entity, EntityTypes, Key, KeyHash};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a call or a query. With its headers, it stays below the 8 MiB of a command.
const REQUEST_BYTES_MAX: usize = 8_000_000;
const VERSION_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// All entities of a cluster. Any host takes any request, and passes it to the leader of the entity's shard.
///
/// Clones are cheap, and keep the host running. Queries need a tokio runtime with timers.
#[derive(Clone)]
pub struct Entities<T: EntityTypes> {
    access: Arc<Access<T>>,
    timeout: Duration,
}

enum Access<T: EntityTypes> {
    Host(Arc<Router>, mpsc::Sender<Call<T::Response>>),
    /// A client for each shard. They share their connections.
    Remote(Vec<RemoteClient<Shard<T>>>),
}

impl<T: EntityTypes> Entities<T> {
    pub(crate) fn on_host(router: Arc<Router>, calls: mpsc::Sender<Call<T::Response>>) -> Self {
        Self { access: Arc::new(Access::Host(router, calls)), timeout: DEFAULT_TIMEOUT }
    }

    /// Returns the entities for a program that is no host. Connect the client as usual, with any of your entity types:
    /// `Entities::through(&RemoteClient::<Account>::connect("bank", addresses).await?).await?`. It follows the shards when they move.
    ///
    /// # Errors
    /// If the cluster does not answer, or its shards are not founded yet.
    pub async fn through<E: Entity<Types = T>>(client: &RemoteClient<E>) -> Result<Self, EntityError> {
        let of_directory = client.group::<Directory>(remote::GROUP);
        // The groups of founded shards never change, so an old directory will do.
        let directory = match of_directory.read_local(()).await? {
            known if known.is_founded() => known,
            _ => Some(of_directory.read(()).await?).filter(Directory::is_founded).ok_or(EntityError::NoShards {})?,
        };
        let shards = directory.shards.iter().map(|placement| client.group(placement.group)).collect();
        Ok(Self { access: Arc::new(Access::Remote(shards)), timeout: DEFAULT_TIMEOUT })
    }

    /// Returns the address of the entity of type `E` with this key. That sends nothing, and creates no entity.
    pub fn entity<E: Entity<Types = T>>(&self, key: impl AsRef<str>) -> EntityRef<E> {
        EntityRef { entities: self.clone(), key: key.as_ref().into() }
    }

    /// Returns the same entities with another timeout for each request. The default is five seconds, and the maximum ten minutes.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { access: Arc::clone(&self.access), timeout: timeout.min(TIMEOUT_MAX) }
    }

    /// Waits until all shards use this [version of commands](StateMachine::version), which they do once all hosts are upgraded.
    ///
    /// # Errors
    /// If this host or client has stopped.
    pub async fn wait_for_version(&self, version: u32) -> Result<(), EntityError> {
        use raft_actor::client::RequestError;
        let mut shard = 0;
        loop {
            match async {
                Ok::<_, EntityError>((self.shard_count().await?, self.read(shard, ShardQuery::Summary).await?))
            }
            .await
            {
                Ok((shards, ShardAnswer::Summary(summary))) if summary.version >= version => {
                    shard += 1;
                    if shard == shards {
                        return Ok(());
                    }
                }
                Err(error) if !error.is_temporary() => return Err(error),
                Ok(_) | Err(_) => self.sleep(VERSION_POLL_INTERVAL).await,
            }
        }
    }

    async fn shard_count(&self) -> Result<u32, EntityError> {
        match &*self.access {
            Access::Host(router, _) => router.shard_count(self.timeout).await,
            Access::Remote(shards) => Ok(shards.len() as u32),
        }
    }

    async fn read(&self, shard: u32, query: ShardQuery) -> Result<ShardAnswer, EntityError> {
        match &*self.access {
            Access::Host(router, _) => router.read(shard, query, self.timeout).await,
            Access::Remote(shards) => Ok(shards[shard as usize].with_timeout(self.timeout).read(query).await?),
        }
    }

    async fn observe(
        &self,
        shard: u32,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> Result<ObservedAnswer, EntityError> {
        let router = match &*self.access {
            Access::Host(router, _) => router,
            Access::Remote(shards) => {
                return Ok(shards[shard as usize].with_timeout(self.timeout).observe(query, seen).await?);
            }
        };
        if seen.is_some()
            && let Some(changed) = router.wait_for_change(shard, remote::encode_observation(&query, seen)).await?
        {
            return Ok(changed);
        }
        decode(
            &router.request(shard, ForwardKind::Read, remote::encode_observation(&query, None), self.timeout).await?.1,
        )
    }

    async fn sleep(&self, duration: Duration) {
        match &*self.access {
            Access::Host(router, _) => router.sleep(duration).await,
            Access::Remote(shards) => shards[0].sleep(duration).await,
        }
    }
}

impl<T: EntityTypes> fmt::Debug for Entities<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entities").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// The address of one entity. It is a [`RaftClient`], so it has `call`, `ask`, `ask_until` and `follow`, as the handle of a
/// replicated actor does.
///
/// Calls that are in progress at the same time may be applied in any order.
#[derive(Clone)]
pub struct EntityRef<E: Entity> {
    entities: Entities<E::Types>,
    key: Key,
}

type Pending<V> = BoxFuture<'static, Result<V, EntityError>>;

fn check_size(bytes: usize) -> Result<(), EntityError> {
    if bytes > REQUEST_BYTES_MAX { Err(EntityError::TooLarge { bytes, bytes_max: REQUEST_BYTES_MAX }) } else { Ok(()) }
}

impl<E: Entity> EntityRef<E> {
    /// Returns the key of the entity.
    pub fn key(&self) -> &str {
        &self.key
    }

    fn submit(&self, command: E::Command) -> Result<Pending<E::Response>, EntityError> {
        const MISFIT: EntityError = EntityError::BadResponse { maybe_applied: true };
        let (key, timeout) = (KeyHash::of(&self.key), self.entities.timeout);
        let message = encode_message::<E>(&self.key, command).map_err(|_| EntityError::BadRequest {})?;
        check_size(message.len())?;
        Ok(match &*self.entities.access {
            Access::Host(router, calls) => {
                let (caller, result) = oneshot::channel();
                let call = Call { key, message, deadline: router.now().after(timeout), caller: Some(caller) };
                calls.try_send(call).map_err(|refused| match refused {
                    TrySendError::Full(_) => EntityError::Overloaded {},
                    TrySendError::Closed(_) => EntityError::HostStopped { maybe_applied: false },
                })?;
                Box::pin(async {
                    E::unwrap(result.await.unwrap_or(Err(EntityError::HostStopped { maybe_applied: true }))?)
                        .ok_or(MISFIT)
                })
            }
            Access::Remote(shards) => {
                let client = shards[key.shard(shards.len() as u32) as usize].with_timeout(timeout);
                let response = client.write(ShardCommand::Calls(Batch::of([&message].into_iter())));
                Box::pin(async {
                    let ShardResponse::Calls(mut results) = response.await? else { return Err(MISFIT) };
                    E::unwrap(results.pop().ok_or(MISFIT)??).ok_or(MISFIT)
                })
            }
        })
    }
}

impl<E: Entity> RaftClient<E> for EntityRef<E> {
    type WriteError = EntityError;
    type ReadError = EntityError;

    fn write(&self, command: E::Command) -> Pending<E::Response> {
        self.submit(command).unwrap_or_else(|error| Box::pin(async { Err(error) }))
    }

    fn read(&self, query: <E as StateMachine>::Query) -> Pending<E::Answer> {
        let observed = remote::encode_request(query).map(|query| self.observe(query, None));
        Box::pin(async { decode(observed.map_err(|_| EntityError::BadRequest {})?.await?.answer()) })
    }

    fn observe(&self, query: Bytes, seen: Option<LastSeenAnswer>) -> Pending<ObservedAnswer> {
        let Self { entities, key } = self.clone();
        Box::pin(async move {
            check_size(key.len() + query.len())?;
            let shard = KeyHash::of(&key).shard(entities.shard_count().await?);
            let observed =
                entities.observe(shard, encode(ShardQuery::Entity { name: E::NAME.into(), key, query }), seen).await?;
            let (answer, timeline) = match decode(observed.answer())? {
                ShardAnswer::Entity(answer, timeline) => (answer, timeline.unwrap_or_default()),
                ShardAnswer::Refused(refusal) => return Err(refusal.into()),
                ShardAnswer::Summary(_)
                | ShardAnswer::Pending { .. }
                | ShardAnswer::BlockedBy(_)
                | ShardAnswer::Export(_) => return Err(UNEXPECTED),
            };
            let (index, time) = (timeline.index_after(observed.index()), timeline.time(observed.time()));
            Ok(observed.with_answer(answer).renumbered(index, time, &timeline.lost))
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let entities = self.entities.clone();
        Box::pin(async move { entities.sleep(duration).await })
    }
}

impl<E: Entity> fmt::Debug for EntityRef<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple(E::NAME).field(&self.key).finish()
    }
}
