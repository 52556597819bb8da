//! The sending side of the events: a channel that exists only while there are listeners.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor_core::{GroupId, NodeId, Term, Time};
use tokio::sync::broadcast;

use super::{Event, EventKind, Events};

/// Maximum number of events that a listener may be behind. The channel requires a power of two.
const BEHIND_MAX: usize = 4096;

/// Sends the events of a node. The node and its handles share it.
#[derive(Clone)]
pub(crate) struct EventPublisher {
    pub(crate) shared: Arc<FeedState>,
}

pub(crate) struct FeedState {
    pub(super) node: NodeId,
    pub(super) group: GroupId,
    /// Whether the channel is open. Every step of the core checks this, so it is an atomic outside the mutex.
    pub(crate) is_heard: AtomicBool,
    channel: Mutex<ChannelState>,
}

/// The state of the channel for events. Its buffer exists only while there are listeners.
enum ChannelState {
    Idle,
    Open(broadcast::Sender<Arc<Event>>),
    /// The node stopped.
    Closed,
}

impl EventPublisher {
    pub(crate) fn new(node: NodeId, group: GroupId) -> Self {
        let channel = Mutex::new(ChannelState::Idle);
        Self { shared: Arc::new(FeedState { node, group, is_heard: AtomicBool::new(false), channel }) }
    }

    /// Returns whether there are listeners.
    pub(crate) fn has_listeners(&self) -> bool {
        self.shared.is_heard.load(Ordering::Relaxed)
    }

    /// Starts to listen. The listener receives all later events.
    pub(crate) fn listen(&self) -> Events {
        Events::new(Arc::clone(&self.shared), self.shared.open())
    }

    /// Sends events in the given order.
    pub(crate) fn publish(&self, term: Term, at: Time, kinds: Vec<EventKind>) {
        let FeedState { node, group, .. } = *self.shared;
        if let ChannelState::Open(sender) = &*self.shared.channel() {
            for kind in kinds {
                // An error means that the last listener has gone, so the event is not needed.
                let _ = sender.send(Arc::new(Event { node, group, term, at, kind }));
            }
        }
    }

    /// Sends the last event: the node has stopped. Later listeners receive nothing.
    pub(crate) fn close(&self, term: Term, at: Time, reason: String) {
        self.publish(term, at, vec![EventKind::Stopped { reason }]);
        self.shared.is_heard.store(false, Ordering::Relaxed);
        *self.shared.channel() = ChannelState::Closed;
    }
}

impl FeedState {
    /// Subscribes to the channel, and opens it if needed. Returns `None` if the node has stopped.
    fn open(&self) -> Option<broadcast::Receiver<Arc<Event>>> {
        let mut channel = self.channel();
        let receiver = match &*channel {
            ChannelState::Closed => return None,
            ChannelState::Open(sender) => sender.subscribe(),
            ChannelState::Idle => {
                let (sender, receiver) = broadcast::channel(BEHIND_MAX);
                *channel = ChannelState::Open(sender);
                receiver
            }
        };
        self.is_heard.store(true, Ordering::Relaxed);
        Some(receiver)
    }

    /// Closes the channel if the last listener has gone.
    pub(super) fn close_if_unused(&self) {
        let mut channel = self.channel();
        if matches!(&*channel, ChannelState::Open(sender) if sender.receiver_count() == 0) {
            self.is_heard.store(false, Ordering::Relaxed);
            *channel = ChannelState::Idle;
        }
    }

    fn channel(&self) -> MutexGuard<'_, ChannelState> {
        self.channel.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
