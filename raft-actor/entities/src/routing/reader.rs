//! Reads shards, on a host or from a remote client. Queries and answers of entities are encoded here, so this is compiled once.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::envelope::ForwardKind;
use raft_actor::internal::remote;
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::{GroupId, LogIndex, RaftClient};
use raft_transport::RemoteClient;

use super::{NOT_YET_PAUSE, Router};
use crate::directory::{Directory, DirectoryMachine};
use crate::protocol::{
    EntityError, Key, KeyHash, Life, Refusal, ShardAnswer, ShardQuery, ShardSummary, UNEXPECTED, check_size, decode,
    decode_reply, encode,
};

const VERSION_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) type Pending<V> = BoxFuture<'static, Result<V, EntityError>>;

pub(crate) enum Access {
    Host(Arc<Router>),
    /// A client for each shard. It only passes on bytes, so the type of its state machine does not matter.
    Remote(Vec<RemoteClient<DirectoryMachine>>),
}

/// Returns the group of each shard.
pub(crate) fn find_groups(
    of_directory: RemoteClient<DirectoryMachine>,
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

#[derive(Clone)]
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
        position: Option<LogIndex>,
    ) -> Pending<ObservedAnswer> {
        Box::pin(async move {
            check_size(key.len() + query.len())?;
            let shard = KeyHash::of(&key).shard(self.shard_count().await?);
            let query = ShardQuery::Entity { name: name.into(), key, query, position };
            self.observe_within(shard, query, seen).await
        })
    }

    /// Observes an entity or a part of a shard, in the indexes of its entities.
    pub(crate) async fn observe_within(
        &self,
        shard: u32,
        query: ShardQuery,
        seen: Option<LastSeenAnswer>,
    ) -> Result<ObservedAnswer, EntityError> {
        let (observed, timeline, life) = match self.observe_when_serving(shard, query, seen).await? {
            (observed, ShardAnswer::Entity(answer, timeline)) => {
                (observed.with_answer(answer), timeline, Life::Present)
            }
            (observed, ShardAnswer::Feed(answer, timeline, life)) => (observed.with_answer(answer), timeline, life),
            _ => return Err(UNEXPECTED),
        };
        let timeline = timeline.unwrap_or_default();
        let index = timeline.index_after(observed.index());
        let time = timeline.time(observed.time());
        Ok(match life {
            Life::Present | Life::Future(_) => observed.renumbered(index, time, &timeline.lost),
            Life::Unused => observed.renumbered(LogIndex::ZERO, time, &[]),
            Life::Ended(end) => observed.renumbered(end, time, &timeline.lost).into_last(),
            Life::Forgotten => observed.renumbered(index, time, &[(LogIndex::ZERO, index)]),
        })
    }

    pub(crate) fn wait_for_version(self, version: u32) -> Pending<()> {
        Box::pin(async move {
            let mut shard = 0;
            loop {
                match async { Ok::<_, EntityError>((self.shard_count().await?, self.summary(shard).await?)) }.await {
                    Ok((shards, summary)) if summary.version >= version => {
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

    pub(crate) fn router(&self) -> Result<&Arc<Router>, EntityError> {
        if let Access::Host(router) = self.access() { Ok(router) } else { Err(EntityError::NotAHost {}) }
    }

    /// Returns the revision of a key's shard, which all hosts know.
    pub(crate) async fn revision(&self, key: KeyHash) -> Result<u32, EntityError> {
        Ok(self.summary(key.shard(self.shard_count().await?)).await?.revision)
    }

    fn access(&self) -> &Access {
        (*self.entities).as_ref()
    }

    pub(crate) async fn shard_count(&self) -> Result<u32, EntityError> {
        match self.access() {
            Access::Host(router) => router.shard_count(self.timeout).await,
            Access::Remote(shards) => Ok(shards.len() as u32),
        }
    }

    /// Waits while a restore is undecided. Any other refusal is an error.
    pub(crate) async fn observe_when_serving(
        &self,
        shard: u32,
        query: ShardQuery,
        seen: Option<LastSeenAnswer>,
    ) -> Result<(ObservedAnswer, ShardAnswer), EntityError> {
        let query = encode(query);
        let mut left = self.timeout;
        loop {
            let observed = self.observe(shard, query.clone(), seen).await?;
            match decode_reply(observed.answer())? {
                Ok(answer) => return Ok((observed, answer)),
                Err(refusal) => self.pause_after(refusal, &mut left).await?,
            }
        }
    }

    /// Waits before a refused request is sent again, and lowers the time that is `left`. Fails if it must not be sent again.
    pub(crate) async fn pause_after(&self, refusal: Refusal, left: &mut Duration) -> Result<(), Refusal> {
        if refusal != Refusal::NotYet || *left <= NOT_YET_PAUSE {
            return Err(refusal);
        }
        *left = left.saturating_sub(2 * NOT_YET_PAUSE);
        self.sleep(NOT_YET_PAUSE).await;
        Ok(())
    }

    async fn summary(&self, shard: u32) -> Result<ShardSummary, EntityError> {
        let answer = decode(self.observe(shard, encode(ShardQuery::Summary), None).await?.answer())?;
        if let ShardAnswer::Summary(summary) = answer { Ok(summary) } else { Err(UNEXPECTED) }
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
        let answer = router.request(shard, ForwardKind::Read, remote::encode_observation(&query, None), self.timeout);
        decode(&answer.await.inspect_err(|_| router.count_failed_calls(1))?.1)
    }

    async fn sleep(&self, duration: Duration) {
        match self.access() {
            Access::Host(router) => router.sleep(duration).await,
            Access::Remote(shards) => shards[0].sleep(duration).await,
        }
    }
}

impl AsRef<Access> for Access {
    fn as_ref(&self) -> &Self {
        self
    }
}
