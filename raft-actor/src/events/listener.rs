//! The receiving side of the events.

use std::fmt;
use std::sync::Arc;

use futures_core::stream::BoxStream;
use futures_util::stream::unfold;
use raft_actor_core::{Term, Time};
use tokio::sync::broadcast::{self, error::RecvError, error::TryRecvError};

use super::publisher::FeedState;
use super::{Event, EventKind};

/// The events of a node since [`RaftAdmin::events`](crate::RaftAdmin::events) was called. Does not keep the node
/// running.
///
/// ```
/// use raft_actor::events::EventKind;
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// let node = cluster.leader().await;
/// let mut events = node.events();
/// node.write(5).await?;
/// while let Some(event) = events.next().await {
///     if let EventKind::Committed { index, .. } = event.kind {
///         println!("node {} has committed everything through {index}", event.node);
///         break;
///     }
/// }
/// # Ok(())
/// # }
/// ```
pub struct Events {
    feed: Arc<FeedState>,
    /// The channel from which events are received. `None` once the node has stopped and all events were received.
    receiver: Option<broadcast::Receiver<Arc<Event>>>,
    /// Term and time of the last event.
    heard_last: (Term, Time),
}

impl Events {
    pub(super) fn new(feed: Arc<FeedState>, receiver: Option<broadcast::Receiver<Arc<Event>>>) -> Self {
        Self { feed, receiver, heard_last: (Term::ZERO, Time::ZERO) }
    }

    /// Waits for the next event. Returns `None` once the node has stopped. Dropping the future loses no event.
    pub async fn next(&mut self) -> Option<Arc<Event>> {
        let next = match self.receiver.as_mut()?.recv().await {
            Ok(event) => event,
            Err(RecvError::Lagged(count)) => self.lost_events_notice(count),
            Err(RecvError::Closed) => return self.end(),
        };
        Some(self.receive(next))
    }

    /// Returns the same events as a stream.
    pub fn into_stream(self) -> BoxStream<'static, Arc<Event>> {
        Box::pin(unfold(self, |mut events| async move { Some((events.next().await?, events)) }))
    }

    /// Returns the next event if one is buffered.
    pub fn try_next(&mut self) -> Option<Arc<Event>> {
        let next = match self.receiver.as_mut()?.try_recv() {
            Ok(event) => event,
            Err(TryRecvError::Lagged(count)) => self.lost_events_notice(count),
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Closed) => return self.end(),
        };
        Some(self.receive(next))
    }

    fn receive(&mut self, event: Arc<Event>) -> Arc<Event> {
        self.heard_last = (event.term, event.at);
        event
    }

    fn lost_events_notice(&self, count: u64) -> Arc<Event> {
        let (term, at) = self.heard_last;
        let FeedState { node, group, .. } = *self.feed;
        Arc::new(Event { node, group, term, at, kind: EventKind::Lost { count } })
    }

    fn end(&mut self) -> Option<Arc<Event>> {
        self.receiver = None;
        None
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        self.receiver = None;
        self.feed.close_if_unused();
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("node", &self.feed.node).field("ended", &self.receiver.is_none()).finish()
    }
}
