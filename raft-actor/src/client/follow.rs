//! Follows a feed, page by page.
//!
//! Each query names the index up to which the consumer has all events, and each page says how far it goes. So no event is
//! missed or repeated, whichever state answers: one that lags only has an empty page.
//!
//! That only holds within one history. So the consumer's position is checked against the first answer, which is
//! linearizable, and again whenever an answer comes from another history; see [`IndexGaps`].

use actix::Message;
use futures_core::stream::BoxStream;
use futures_util::stream::try_unfold;
use raft_actor_core::LogIndex;

use super::RaftClient;
use super::waiting_read::{decode_answer, encode_query};
use crate::callers::observation::{LastSeenAnswer, ObservedAnswer};
use crate::collections::{Compacted, FeedEvent, FeedPage};
use crate::history::{HistoryId, IndexGaps};
use crate::messages::HandlesQuery;

/// Why the events of a feed have ended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum FollowError<E> {
    /// The feed has forgotten the next events, the index belongs to another history, or the entity was deleted.
    #[error(transparent)]
    Compacted(Compacted),
    /// The read has failed. Follow again from the last index.
    #[error(transparent)]
    Read(E),
}

/// The next events of a feed, and the position of the consumer after them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FeedBatch<E> {
    /// The events, with all wanted ones of each of their commands. There are none if only the position has moved.
    pub events: Vec<FeedEvent<E>>,
    /// The index from which to follow again, once these events are handled.
    pub position: LogIndex,
    /// The history to which the position belongs. Store both for [`follow_from`](RaftClient::follow_from).
    pub history: HistoryId,
    /// The size of the answer that has brought this batch, in bytes. It is an estimate of the batch's memory.
    pub encoded_bytes: usize,
}

/// What a stream knows of its consumer.
struct Cursor {
    /// The history that the consumer has named, or was last told. `None` if it stores only positions.
    history: Option<HistoryId>,
    /// The index that the next query names.
    after: LogIndex,
    /// The index through which the consumer has all events. It is later than `after` if an empty page has reached the
    /// end of the feed.
    position: LogIndex,
    /// The last answer, and the gaps of its history.
    seen: Option<(LastSeenAnswer, IndexGaps)>,
    /// Whether the consumer has all events of a state that has ended.
    has_ended: bool,
}

impl Cursor {
    /// Moves past a page. Returns `None` if the consumer has nothing to learn from it.
    fn advance<E>(&mut self, observed: ObservedAnswer, page: FeedPage<E>) -> Result<Option<FeedBatch<E>>, Compacted> {
        let is_other_history = self.seen.as_ref().is_none_or(|(_, gaps)| *gaps != observed.gaps);
        let is_lost = self.position > observed.index() || (is_other_history && observed.gaps.contains(self.position));
        let history = observed.history();
        let has_position = self.position > LogIndex::ZERO;
        let is_foreign = has_position && self.history.is_some_and(|own| !own.is_unnamed() && own != history);
        // A state at the index 0 has applied nothing, so it cannot judge a position.
        if (is_lost || is_foreign) && observed.index() > LogIndex::ZERO {
            return Err(Compacted { oldest: observed.index().next() });
        }
        let through = page.through();
        let is_at_end = page.through() <= self.after;
        let events = page.into_events()?;
        let position = self.position.max(if is_at_end { observed.index() } else { through });
        let is_news = self.seen.is_none() || position > self.position || !events.is_empty();
        let mut seen = if is_at_end { observed.seen() } else { observed.seen().without_answer() };
        // The events of the first page may be old. A page that only skips unwanted events shows that the consumer is idle.
        seen.is_busy =
            self.seen.as_ref().is_some_and(|(before, _)| !events.is_empty() || (is_at_end && before.is_busy));
        let encoded_bytes = observed.answer().len();
        let has_ended = observed.is_last && position >= observed.index();
        // A consumer that saved this position would resume without learning of the end.
        let is_news = is_news && !(has_ended && events.is_empty());
        // Any history has the position 0. One that is unused has not checked another position.
        let is_checked = !has_position || observed.index() > LogIndex::ZERO;
        let history = if is_checked { history } else { self.history.unwrap_or_default() };
        *self = Self {
            history: self.history.and(Some(history)),
            has_ended,
            after: self.after.max(through),
            position,
            seen: Some((seen, observed.gaps)),
        };
        Ok(is_news.then_some(FeedBatch { events, position, history, encoded_bytes }))
    }
}

pub(super) fn batches<S, C, Q, E>(
    client: C,
    history: Option<HistoryId>,
    after: LogIndex,
    query: impl FnMut(LogIndex) -> Q + Send + 'static,
) -> BoxStream<'static, Result<FeedBatch<E>, FollowError<C::ReadError>>>
where
    S: HandlesQuery<Q>,
    C: RaftClient<S>,
    Q: Message<Result = FeedPage<E>> + 'static,
    E: Send + 'static,
{
    let cursor = Cursor { history, after, position: after, seen: None, has_ended: false };
    Box::pin(try_unfold((client, query, cursor), |(client, mut query, mut cursor)| async move {
        loop {
            if cursor.has_ended {
                return Err(FollowError::Compacted(Compacted { oldest: cursor.position.next() }));
            }
            let asked =
                encode_query::<S, C::ReadError>(S::wrap_query(query(cursor.after))).map_err(FollowError::Read)?;
            let seen = cursor.seen.as_ref().map(|(seen, _)| *seen);
            let observed = client.observe_feed(asked, seen, cursor.position).await.map_err(FollowError::Read)?;
            let page = decode_answer::<S, FeedPage<E>, _>(&observed, S::unwrap_answer).map_err(FollowError::Read)?;
            if let Some(batch) = cursor.advance(observed, page.or_from_reserve()).map_err(FollowError::Compacted)? {
                return Ok(Some((batch, (client, query, cursor))));
            }
        }
    }))
}
