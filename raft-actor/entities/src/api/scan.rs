//! Goes through all entities of a type, shard by shard, in pages.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;
use std::sync::Arc;

use actix::Message;
use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use raft_actor::collections::HistoryId;
use raft_actor::internal::remote;
use raft_actor::messages::HandlesQuery;
use serde::{Deserialize, Serialize};

use super::admin::EntityAdmin;
use crate::protocol::{AdminError, EntityError, Key, Scanned, ShardAnswer, ShardQuery, UNEXPECTED, check_size, decode};
use crate::routing::reader::{Access, Pending, ShardReader};
use crate::shard::queries::{SCANNED_BYTES_MAX, SCANNED_MAX};
use crate::shard::types::Entity;

pub(crate) const PAGE_SIZE: u32 = 512;

/// Where a [scan](Scan) goes on. As a text, it can travel to an HTTP client and back, and any host takes it. The default, which is the empty
/// text, stands for the beginning.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct ScanCursor {
    /// The shard is in the upper half, and the inverted position in the lower one.
    place: u64,
    /// The history of that shard, if the position is within it.
    history: HistoryId,
}

impl ScanCursor {
    pub(crate) fn of_shard(shard: u32) -> Self {
        Self { place: u64::from(shard) << 32, ..Self::default() }
    }

    pub(crate) fn shard(self) -> u32 {
        (self.place >> 32) as u32
    }
}

impl fmt::Display for ScanCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::default() { Ok(()) } else { write!(f, "{:x}-{:x}", self.place, self.history.get()) }
    }
}

impl FromStr for ScanCursor {
    type Err = EntityError;

    fn from_str(text: &str) -> Result<Self, EntityError> {
        let (place, history) = if text.is_empty() { ("0", "0") } else { text.split_once('-').unwrap_or_default() };
        let [place, history] =
            [place, history].map(|hex| u64::from_str_radix(hex, 16).map_err(|_| EntityError::BadCursor {}));
        Ok(Self { place: place?, history: HistoryId::new(history?) })
    }
}

impl From<ScanCursor> for String {
    fn from(cursor: ScanCursor) -> Self {
        cursor.to_string()
    }
}

impl TryFrom<String> for ScanCursor {
    type Error = EntityError;

    fn try_from(text: String) -> Result<Self, EntityError> {
        text.parse()
    }
}

/// One [page](Scan::page) of a scan.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScanPage<V> {
    /// The key of each entity, with its answer.
    pub items: Vec<(String, V)>,
    /// Where the next page begins, which may be empty. `None` after the last one.
    pub next: Option<ScanCursor>,
}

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

    /// Like [`ask`](Self::ask), but returns only the page at a cursor, with at most [`page_size`](Self::page_size) entities. All pages together
    /// have the guarantees of a scan, however long their client pauses.
    ///
    /// Begin with `ScanCursor::default()`. After a restore, an earlier cursor is refused, with the HTTP status 400. The example `orders`
    /// answers `GET /orders?limit=100&cursor=C` in this way, with `{"orders":[..],"next":..}`.
    ///
    /// # Errors
    /// Those of a query, and [`BadCursor`](EntityError::BadCursor).
    pub fn page<Q: Message>(
        self,
        cursor: ScanCursor,
        query: Q,
    ) -> BoxFuture<'static, Result<ScanPage<Q::Result>, EntityError>>
    where
        E: HandlesQuery<Q>,
    {
        let query = remote::encode_request(E::wrap_query(query)).map_err(|_| EntityError::BadRequest {});
        let page = query.map(|query| fill_page(self.reader, self.only_shard, E::NAME, query, cursor, self.page_size));
        Box::pin(async {
            let (answers, next) = page?.await?;
            let mut items = Vec::new();
            for (key, answer) in answers {
                items.push((key.into(), E::unwrap_answer(decode(&answer)?).ok_or(UNEXPECTED)?));
            }
            Ok(ScanPage { items, next })
        })
    }

    /// Returns the key of each entity, with a copy of its state. For large entities, [`ask`](Self::ask) for the part that you need.
    pub fn states(self) -> BoxStream<'static, Result<(String, E), EntityError>> {
        let entries = entries(self.reader, self.only_shard, E::NAME, Ok(Scanned::State), self.page_size);
        Box::pin(stream::try_unfold(entries, |mut entries| async {
            let Some((key, state)) = entries.try_next().await? else { return Ok(None) };
            Ok(Some(((key.into(), decode_state(&state)?), entries)))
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

pub(crate) fn decode_state<E: Entity>(encoded: &[u8]) -> Result<E, EntityError> {
    Ok(Arc::unwrap_or_clone(decode::<(Key, Arc<E>)>(encoded)?.1))
}

/// Keys with their encoded answers, and the cursor after them.
type EncodedPage = (Vec<(Key, Bytes)>, Option<ScanCursor>);

/// Reads from as many shards as fill a page.
fn fill_page(
    reader: ShardReader,
    only_shard: Option<u32>,
    name: &'static str,
    query: Bytes,
    cursor: ScanCursor,
    size: u32,
) -> Pending<EncodedPage> {
    let is_wanted = move |cursor: &ScanCursor| only_shard.is_none_or(|shard| shard == cursor.shard());
    let first = match only_shard {
        Some(shard) if cursor == ScanCursor::default() => ScanCursor::of_shard(shard),
        _ => cursor,
    };
    Box::pin(async move {
        let mut next = Some(Some(first).filter(is_wanted).ok_or(EntityError::BadCursor {})?);
        let mut all = Vec::new();
        let mut left = size.clamp(1, SCANNED_MAX);
        let mut bytes = 0;
        while let Some(cursor) = next
            && left > 0
            && bytes < SCANNED_BYTES_MAX
        {
            let (page, after) = read_page(&reader, name, Scanned::Answer(Some(query.clone())), cursor, left).await?;
            bytes += page.iter().map(|(key, answer)| key.len() + answer.len()).sum::<usize>();
            left = left.saturating_sub(page.len() as u32);
            next = after.filter(is_wanted);
            all.extend(page);
        }
        Ok((all, next))
    })
}

/// Returns the keys with their encoded answers.
fn entries(
    reader: ShardReader,
    only_shard: Option<u32>,
    name: &'static str,
    query: Result<Scanned, EntityError>,
    page_size: u32,
) -> BoxStream<'static, Result<(Key, Bytes), EntityError>> {
    let first = ScanCursor::of_shard(only_shard.unwrap_or(0));
    let pages = stream::try_unfold((reader, query, Some(first)), move |(reader, query, cursor)| async move {
        let Some(cursor) = cursor.filter(|cursor| only_shard.is_none() || cursor.shard() == first.shard()) else {
            return Ok::<_, EntityError>(None);
        };
        let (page, next) = read_page(&reader, name, query.clone()?, cursor, page_size).await?;
        Ok(Some((stream::iter(page.into_iter().map(Ok)), (reader, query, next))))
    });
    Box::pin(pages.try_flatten())
}

/// Returns a page of one shard.
pub(crate) async fn read_page(
    reader: &ShardReader,
    name: &str,
    wanted: Scanned,
    cursor: ScanCursor,
    entities_max: u32,
) -> Result<EncodedPage, EntityError> {
    let shards = reader.shard_count().await?;
    let shard = cursor.shard();
    let below = !(cursor.place as u32);
    if shard >= shards {
        return Err(EntityError::BadCursor {});
    }
    let query = match wanted {
        Scanned::Answer(query) => {
            check_size(query.as_ref().map_or(0, Bytes::len))?;
            ShardQuery::Scan { name: name.into(), query, below, entities_max }
        }
        Scanned::State => ShardQuery::ScanStates { name: name.into(), below, entities_max },
    };
    let (observed, ShardAnswer::Scanned(page, rest)) = reader.observe_when_serving(shard, query, None).await? else {
        return Err(UNEXPECTED);
    };
    let history = observed.history();
    if cursor.history != HistoryId::default() && cursor.history != history {
        return Err(EntityError::BadCursor {});
    }
    let next = if rest == 0 {
        ScanCursor::of_shard(shard + 1)
    } else {
        ScanCursor { place: u64::from(shard) << 32 | u64::from(!rest), history }
    };
    Ok((page, (next.shard() < shards).then_some(next)))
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
        let cursor = ScanCursor { place: cursor, ..ScanCursor::default() };
        if cursor.shard() >= reader.shard_count().await? {
            return Err(EntityError::BadRequest {}.into());
        }
        let (page, next) = read_page(&reader, entity_type, Scanned::Answer(None), cursor, u32::MAX).await?;
        Ok((page.into_iter().map(|(key, _)| key.into()).collect(), next.map(|next| next.place)))
    }
}
