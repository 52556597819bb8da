//! Events for the application's actors: changes of leadership, and the end of the node.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError};

use actix::WeakRecipient;
use actix::prelude::{Message, Recipient};
use raft_actor_core::{NodeId, Term};

use super::StopReason;

/// This node has become the leader, and has applied everything that earlier leaders committed.
///
/// Use the term as a fencing token. A former leader that is cut off from the others may not know yet that there is a
/// new one, but its term is lower.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct BecameLeader {
    /// The term in which this node leads.
    pub term: Term,
}

/// This node has become a follower.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct BecameFollower {
    /// The node's current term.
    pub term: Term,
    /// The leader of that term, if known.
    pub leader: Option<NodeId>,
}

/// This node has started an election.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct BecameCandidate {
    /// The node's current term. While the node asks for pre-votes, the election is for the next term.
    pub term: Term,
}

/// This node has stopped.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub struct NodeStopped {
    /// The reason why it stopped.
    pub reason: StopReason,
}

/// An event to which an actor can [`subscribe`](super::RaftHandle::subscribe): [`BecameLeader`], [`BecameFollower`],
/// [`BecameCandidate`] or [`NodeStopped`]. It cannot be implemented outside of this crate.
pub trait RaftEvent: Message<Result = ()> + Clone + Send + sealed::Event {}

impl RaftEvent for BecameLeader {}
impl RaftEvent for BecameFollower {}
impl RaftEvent for BecameCandidate {}
impl RaftEvent for NodeStopped {}

/// The subscribers of each event. The handles add subscribers, and the node publishes events.
#[derive(Clone, Default)]
pub(crate) struct Subscriptions {
    shared: Arc<Mutex<Subscribers>>,
}

#[derive(Default)]
struct Subscribers {
    /// The latest event. A late subscriber to events of its type gets it at once.
    latest: Option<Box<dyn Any + Send>>,
    /// A [`WeakRecipient`] for each subscription, so that it does not keep an actor alive.
    recipients: Vec<Box<dyn Any + Send>>,
}

impl Subscriptions {
    /// Sends every `E` to `subscriber` from now on. If the latest event is an `E`, sends that one at once.
    pub(crate) fn subscribe<E: RaftEvent>(&self, subscriber: Recipient<E>) {
        let mut subscribers = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(event) = subscribers.latest.as_ref().and_then(|latest| latest.downcast_ref::<E>()) {
            subscriber.do_send(event.clone());
        }
        subscribers.recipients.push(Box::new(subscriber.downgrade()));
    }

    /// Returns the number of subscribers of `E`.
    #[cfg(test)]
    pub(crate) fn count<E: RaftEvent>(&self) -> usize {
        let subscribers = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        subscribers.recipients.iter().filter(|any| any.is::<WeakRecipient<E>>()).count()
    }

    /// Sends the event to all its subscribers, in the order of the calls, and removes subscribers that have stopped.
    pub(crate) fn publish<E: RaftEvent>(&self, event: &E) {
        let mut subscribers = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        subscribers.latest = Some(Box::new(event.clone()));
        subscribers.recipients.retain(|any| {
            let Some(subscriber) = any.downcast_ref::<WeakRecipient<E>>() else { return true };
            let Some(subscriber) = subscriber.upgrade().filter(Recipient::connected) else { return false };
            // Send under the lock, so that no subscriber gets two events in the wrong order. `do_send` only puts the
            // event into a queue.
            subscriber.do_send(event.clone());
            true
        });
    }
}

mod sealed {
    pub trait Event: 'static {}

    impl Event for super::BecameLeader {}
    impl Event for super::BecameFollower {}
    impl Event for super::BecameCandidate {}
    impl Event for super::NodeStopped {}
}
