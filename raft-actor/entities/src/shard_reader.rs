//! Reads shards, on a host or from a remote client. Queries and answers of entities are encoded here, so this is compiled once.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::client::RequestError;
use raft_actor::envelope::ForwardKind;
use raft_actor::remote::{self, LastSeenAnswer, ObservedAnswer};
use raft_actor::{GroupId, RaftClient};
use raft_transport::RemoteClient;

use crate::EntityError;
use crate::directory::Directory;
use crate::routing::{Router, UNEXPECTED, decode, encode};
use crate::shard::protocol::{ShardAnswer, ShardQuery};
use crate::types::{Key, KeyHash};

/// Maximum size of a call or a query. With its headers, it stays below the 8 MiB of a command.
const REQUEST_BYTES_MAX: usize = 8_000_000;
const VERSION_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) type Pending<V> = BoxFuture<'static, Result<V, EntityError>>;

pub(crate) fn check_size(bytes: usize) -> Result<(), EntityError> {
    if bytes > REQUEST_BYTES_MAX { Err(EntityError::TooLarge { bytes, bytes_max: REQUEST_BYTES_MAX }) } else { Ok(()) }
}

pub(crate) enum Access {
    Host(Arc<Router>),
    /// A client for each shard. It only passes on bytes, so the type of its state machine does not matter.
    Remote(Vec<RemoteClient<Directory>>),
}

/// Returns the group of each shard.
pub(crate) fn find_groups(
    of_directory: RemoteClient<Directory>,
) -> Pin<Box<dyn Future<Output = Result<Vec<GroupId>, EntityError>> + Send + Sync>> {
    Box::pin(async move {
        // The groups of founded shards never change, so an old directory will do.
        let directory = match of_directory.read_local(()).await? {
            known if known.is_founded() => known,
            _ => Some(of_directory.read(()).await?).filter(Directory::is_founded).ok_or(EntityError::NoShards {})?,
        };
        Ok(directory.shards.iter().map(|placement| placement.group).collect())
    })
}

pub(crate) struct ShardReader {
    /// The shared part of an [`Entities`](crate::Entities), which keeps the host running.
    pub(crate) entities: Arc<dyn AsRef<Access> + Send + Sync>,
    pub(crate) timeout: Duration,
}

impl ShardReader {
    pub(crate) fn observe_entity(
        self,
        name: &'static str,
        key: Key,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> Pending<ObservedAnswer> {
        Box::pin(async move {
            check_size(key.len() + query.len())?;
            let shard = KeyHash::of(&key).shard(self.shard_count().await?);
            let observed =
                self.observe(shard, encode(ShardQuery::Entity { name: name.into(), key, query }), seen).await?;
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

    pub(crate) fn wait_for_version(self, version: u32) -> Pending<()> {
        Box::pin(async move {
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
        })
    }

    pub(crate) fn into_sleep(self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.sleep(duration).await })
    }

    fn access(&self) -> &Access {
        (*self.entities).as_ref()
    }

    async fn shard_count(&self) -> Result<u32, EntityError> {
        match self.access() {
            Access::Host(router) => router.shard_count(self.timeout).await,
            Access::Remote(shards) => Ok(shards.len() as u32),
        }
    }

    async fn read(&self, shard: u32, query: ShardQuery) -> Result<ShardAnswer, EntityError> {
        decode(self.observe(shard, encode(query), None).await?.answer())
    }

    async fn observe(
        &self,
        shard: u32,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> Result<ObservedAnswer, EntityError> {
        let router = match self.access() {
            Access::Host(router) => router,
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
        match self.access() {
            Access::Host(router) => router.sleep(duration).await,
            Access::Remote(shards) => shards[0].sleep(duration).await,
        }
    }
}
