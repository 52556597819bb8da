//! Follows a feed, page by page.
//!
//! Each query names the index up to which the consumer has all events, and each page says how far it goes. So no event is
//! missed or repeated, whichever state answers: one that lags only has an empty page.

use actix::Message;
use futures_core::stream::BoxStream;
use futures_util::TryStreamExt;
use futures_util::stream::{iter, try_unfold};
use raft_actor_core::LogIndex;

use super::RaftClient;
use super::waiting_read::{decode_answer, encode_query, next_answer};
use crate::callers::observation::LastSeenAnswer;
use crate::collections::{Compacted, FeedEvent, FeedPage};
use crate::messages::HandlesQuery;

/// Why the events of a feed have ended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum FollowError<E> {
    /// The feed has forgotten the next events.
    #[error(transparent)]
    Compacted(Compacted),
    /// The read has failed. Follow again from the last index.
    #[error(transparent)]
    Read(E),
}

pub(super) fn events<S, C, Q, E>(
    client: C,
    after: LogIndex,
    mut query: impl FnMut(LogIndex) -> Q + Send + 'static,
) -> BoxStream<'static, Result<FeedEvent<E>, FollowError<C::ReadError>>>
where
    S: HandlesQuery<Q>,
    C: RaftClient<S>,
    Q: Message<Result = FeedPage<E>> + 'static,
    E: Send + 'static,
{
    let pages = try_unfold((after, None), move |(after, mut seen): (LogIndex, Option<LastSeenAnswer>)| {
        let (client, query) = (client.clone(), encode_query::<S, C::ReadError>(S::wrap_query(query(after))));
        async move {
            let query = query.map_err(FollowError::Read)?;
            loop {
                let observed = next_answer(&client, &query, seen).await.map_err(FollowError::Read)?;
                let page =
                    decode_answer::<S, FeedPage<E>, _>(&observed, S::unwrap_answer).map_err(FollowError::Read)?;
                let through = page.through();
                let events = page.into_events().map_err(FollowError::Compacted)?;
                if through > after {
                    let next = (through, Some(observed.seen().without_answer()));
                    return Ok::<_, FollowError<C::ReadError>>(Some((iter(events.into_iter().map(Ok)), next)));
                }
                seen = Some(observed.seen());
            }
        }
    });
    Box::pin(pages.try_flatten())
}
