//! Goes through all entities of a type, shard by shard, in pages.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use actix::Message;
use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::stream::{self, BoxStream};
use raft_actor::messages::HandlesQuery;
use raft_actor::remote;

use crate::routing::{UNEXPECTED, decode};
use crate::shard::protocol::{Scanned, ShardAnswer, ShardQuery};
use crate::shard_reader::{Access, ShardReader, check_size};
use crate::types::{Entity, Key};
use crate::{AdminError, EntityAdmin, EntityError};

const PAGE_SIZE: u32 = 512;

/// All entities of the type `E`; see [`Entities::scan`](crate::Entities::scan).
///
/// Writes go on during a scan. An entity that exists throughout appears at least once, also across failovers and moves. It can appear
/// again if another one is deleted meanwhile. Each answer is linearizable, but they are of different moments, and have no order.
///
/// A stream reads a page when you have taken the one before. The timeout holds for each page, and the stream ends after an error.
pub struct Scan<E> {
    reader: ShardReader,
    only_shard: Option<u32>,
    page_size: u32,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Scan<E> {
    pub(crate) fn new(reader: ShardReader, only_shard: Option<u32>) -> Self {
        Self { reader, only_shard, page_size: PAGE_SIZE, entity: PhantomData }
    }

    /// Sets how many entities a shard asks at once, from 1 to 4 096. The default is 512. The shard applies nothing meanwhile, so lower
    /// it for a slow query. A page also ends when it has 256 KiB.
    #[must_use]
    pub fn page_size(self, page_size: u32) -> Self {
        Self { page_size, ..self }
    }

    /// Returns the key of each entity, with its answer to the query.
    pub fn ask<Q: Message>(self, query: Q) -> BoxStream<'static, Result<(String, Q::Result), EntityError>>
    where
        E: HandlesQuery<Q>,
    {
        let query = remote::encode_request(E::wrap_query(query)).map_err(|_| EntityError::BadRequest {});
        let entries =
            entries(self.reader, self.only_shard, E::NAME, query.map(Some).map(Scanned::Answer), self.page_size);
        Box::pin(stream::try_unfold(entries, |mut entries| async {
            let Some((key, answer)) = entries.try_next().await? else { return Ok(None) };
            Ok(Some(((key.into(), E::unwrap_answer(decode(&answer)?).ok_or(UNEXPECTED)?), entries)))
        }))
    }

    /// Returns the key of each entity, with a copy of its state. For large entities, [`ask`](Self::ask) for the part that you need.
    pub fn states(self) -> BoxStream<'static, Result<(String, E), EntityError>> {
        let entries = entries(self.reader, self.only_shard, E::NAME, Ok(Scanned::State), self.page_size);
        Box::pin(stream::try_unfold(entries, |mut entries| async {
            let Some((key, state)) = entries.try_next().await? else { return Ok(None) };
            Ok(Some(((key.into(), Arc::unwrap_or_clone(decode::<(Key, Arc<E>)>(&state)?.1)), entries)))
        }))
    }

    /// Returns the key of each entity.
    pub fn keys(self) -> BoxStream<'static, Result<String, EntityError>> {
        Box::pin(
            entries(self.reader, self.only_shard, E::NAME, Ok(Scanned::Answer(None)), self.page_size)
                .map_ok(|(key, _)| key.into()),
        )
    }
}

impl<E: Entity> fmt::Debug for Scan<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Scan").field(&E::NAME).finish()
    }
}

/// Returns the keys with their encoded answers.
fn entries(
    reader: ShardReader,
    only_shard: Option<u32>,
    name: &'static str,
    query: Result<Scanned, EntityError>,
    page_size: u32,
) -> BoxStream<'static, Result<(Key, Bytes), EntityError>> {
    let first = only_shard.map_or(0, |shard| u64::from(shard) << 32);
    let pages = stream::try_unfold((reader, query, Some(first)), move |(reader, query, cursor)| async move {
        let Some(cursor) = cursor.filter(|cursor| only_shard.is_none() || cursor >> 32 == first >> 32) else {
            return Ok::<_, EntityError>(None);
        };
        let (page, next) = read_page(&reader, name, query.clone()?, cursor, page_size).await?;
        Ok(Some((stream::iter(page.into_iter().map(Ok)), (reader, query, next))))
    });
    Box::pin(pages.try_flatten())
}

/// Returns a page, and the cursor of the next one. A cursor has the shard in its upper half, and the inverted position in the lower one.
async fn read_page(
    reader: &ShardReader,
    name: &str,
    wanted: Scanned,
    cursor: u64,
    entities_max: u32,
) -> Result<(Vec<(Key, Bytes)>, Option<u64>), EntityError> {
    let (shards, shard, below) = (reader.shard_count().await?, (cursor >> 32) as u32, !(cursor as u32));
    if shard >= shards {
        return Err(EntityError::BadRequest {});
    }
    let query = match wanted {
        Scanned::Answer(query) => {
            check_size(query.as_ref().map_or(0, Bytes::len))?;
            ShardQuery::Scan { name: name.into(), query, below, entities_max }
        }
        Scanned::State => ShardQuery::ScanStates { name: name.into(), below, entities_max },
    };
    let (_, ShardAnswer::Scanned(page, rest)) = reader.observe_when_serving(shard, query, None).await? else {
        return Err(UNEXPECTED);
    };
    let (shard, below) = if rest == 0 { (shard + 1, u32::MAX) } else { (shard, rest) };
    Ok((page, (shard < shards).then_some(u64::from(shard) << 32 | u64::from(!below))))
}

impl AsRef<Access> for Access {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl EntityAdmin {
    /// Returns the names of the entity types of this build.
    pub fn entity_types(&self) -> &[&'static str] {
        &self.types.types
    }

    /// Returns a page of a [scan](Scan) of the keys of this type, which may be empty, and the cursor of the next page. The first cursor
    /// is 0. Any host of the cluster takes any cursor.
    ///
    /// # Errors
    /// If the type or the cursor is unknown, or a shard has no leader within the timeout.
    pub async fn entity_keys(&self, entity_type: &str, cursor: u64) -> Result<(Vec<String>, Option<u64>), AdminError> {
        if !self.entity_types().contains(&entity_type) {
            let what = format!("there is no such entity type; the types are {}", self.entity_types().join(", "));
            return Err(AdminError::UnknownName { what });
        }
        let entities = Arc::new(Access::Host(Arc::clone(&self.router)));
        let reader = ShardReader { entities, timeout: self.timeout };
        let (page, next) = read_page(&reader, entity_type, Scanned::Answer(None), cursor, u32::MAX).await?;
        Ok((page.into_iter().map(|(key, _)| key.into()).collect(), next))
    }
}
