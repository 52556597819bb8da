//! Events for the application's actors: changes of leadership, and the end of the node.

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

/// The lists of subscribers. They hold weak references, so that a subscription does not keep an actor alive.
#[derive(Default)]
pub struct Subscribers {
    now: LatestEvent,
    leader: Vec<WeakRecipient<BecameLeader>>,
    follower: Vec<WeakRecipient<BecameFollower>>,
    candidate: Vec<WeakRecipient<BecameCandidate>>,
    stopped: Vec<WeakRecipient<NodeStopped>>,
}

/// The latest event. A late subscriber to events of its type gets it at once.
#[derive(Debug, Clone, Default)]
enum LatestEvent {
    #[default]
    Starting,
    Leader(BecameLeader),
    Follower(BecameFollower),
    Candidate(BecameCandidate),
    Stopped(NodeStopped),
}

impl Subscriptions {
    /// Sends every `E` to `subscriber` from now on. If the latest event is an `E`, sends that one at once.
    pub(crate) fn subscribe<E: RaftEvent>(&self, subscriber: Recipient<E>) {
        let mut subscribers = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(event) = E::current(&subscribers) {
            subscriber.do_send(event);
        }
        E::list(&mut subscribers).push(subscriber.downgrade());
    }

    /// Returns the number of subscribers of `E`.
    #[cfg(test)]
    pub(crate) fn count<E: RaftEvent>(&self) -> usize {
        E::list(&mut self.shared.lock().unwrap_or_else(PoisonError::into_inner)).len()
    }

    /// Sends the event to all its subscribers, in the order of the calls, and removes subscribers that have stopped.
    pub(crate) fn publish<E: RaftEvent>(&self, event: &E) {
        let mut subscribers = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        event.note(&mut subscribers);
        E::list(&mut subscribers).retain(|subscriber| match subscriber.upgrade() {
            // Send under the lock, so that no subscriber gets two events in the wrong order. `do_send` only puts the
            // event into a queue.
            Some(subscriber) if subscriber.connected() => {
                subscriber.do_send(event.clone());
                true
            }
            Some(_) | None => false,
        });
    }
}

mod sealed {
    use super::{
        BecameCandidate, BecameFollower, BecameLeader, LatestEvent, NodeStopped, RaftEvent, Subscribers, WeakRecipient,
    };

    pub trait Event: Sized {
        fn list(subscribers: &mut Subscribers) -> &mut Vec<WeakRecipient<Self>>
        where
            Self: RaftEvent;
        fn current(subscribers: &Subscribers) -> Option<Self>;
        fn note(&self, subscribers: &mut Subscribers);
    }

    macro_rules! event {
        ($event:ident, $list:ident, $now:ident) => {
            impl Event for $event {
                fn list(subscribers: &mut Subscribers) -> &mut Vec<WeakRecipient<Self>> {
                    &mut subscribers.$list
                }

                fn current(subscribers: &Subscribers) -> Option<Self> {
                    if let LatestEvent::$now(event) = &subscribers.now { Some(event.clone()) } else { None }
                }

                fn note(&self, subscribers: &mut Subscribers) {
                    subscribers.now = LatestEvent::$now(self.clone());
                }
            }
        };
    }

    event!(BecameLeader, leader, Leader);
    event!(BecameFollower, follower, Follower);
    event!(BecameCandidate, candidate, Candidate);
    event!(NodeStopped, stopped, Stopped);
}
