//! Tests of subscriptions.

use std::sync::{Arc, Mutex};

use actix::prelude::*;
use raft_actor_core::Term;

use crate::handle::{BecameCandidate, BecameFollower, BecameLeader, NodeStopped, StopReason, Subscriptions};

type ReceivedEvent = Arc<Mutex<Vec<String>>>;

/// Records the events that it receives.
struct EventRecorder(ReceivedEvent);

impl Actor for EventRecorder {
    type Context = Context<Self>;
}

impl<M: Message<Result = ()> + std::fmt::Debug> Handler<M> for EventRecorder {
    type Result = ();
    fn handle(&mut self, event: M, _: &mut Self::Context) {
        self.0.lock().expect("no panic").push(format!("{event:?}"));
    }
}

/// Asks the listener for the number of events that it has received. It answers after it has handled all earlier
/// messages.
#[derive(Message)]
#[rtype(result = "usize")]
struct GetEventCount;

impl Handler<GetEventCount> for EventRecorder {
    type Result = usize;
    fn handle(&mut self, _: GetEventCount, _: &mut Self::Context) -> usize {
        self.0.lock().expect("no panic").len()
    }
}

fn leader(term: u64) -> BecameLeader {
    BecameLeader { term: Term::new(term) }
}

fn candidate(term: u64) -> BecameCandidate {
    BecameCandidate { term: Term::new(term) }
}

fn follower(term: u64) -> BecameFollower {
    BecameFollower { term: Term::new(term), leader: None }
}

#[actix_rt::test]
async fn subscriber_gets_only_its_events_in_order() {
    let subscriptions = Subscriptions::default();
    let heard = ReceivedEvent::default();
    let listener = EventRecorder(heard.clone()).start();
    subscriptions.subscribe::<BecameLeader>(listener.clone().into());
    subscriptions.subscribe::<NodeStopped>(listener.clone().into());
    subscriptions.publish(&follower(1));
    subscriptions.publish(&candidate(1));
    subscriptions.publish(&leader(2));
    subscriptions.publish(&follower(3));
    subscriptions.publish(&leader(4));
    subscriptions.publish(&NodeStopped { reason: StopReason::ShutDown });
    assert_eq!(listener.send(GetEventCount).await.expect("it listens"), 3);
    let heard = heard.lock().expect("no panic");
    assert_eq!(heard[..2], ["BecameLeader { term: Term(2) }", "BecameLeader { term: Term(4) }"]);
    assert!(heard[2].starts_with("NodeStopped"));
}

#[actix_rt::test]
async fn late_subscriber_gets_current_state_at_once() {
    let subscriptions = Subscriptions::default();
    let listener = EventRecorder(ReceivedEvent::default()).start();
    subscriptions.subscribe::<BecameLeader>(listener.clone().into());
    assert_eq!(listener.send(GetEventCount).await.expect("it listens"), 0, "nothing is known yet");
    subscriptions.publish(&leader(2));
    let late = EventRecorder(ReceivedEvent::default()).start();
    subscriptions.subscribe::<BecameFollower>(late.clone().into());
    assert_eq!(late.send(GetEventCount).await.expect("it listens"), 0, "it is not a follower");
    subscriptions.subscribe::<BecameLeader>(late.clone().into());
    assert_eq!(late.send(GetEventCount).await.expect("it listens"), 1);
}

/// A subscription does not keep its actor alive.
#[actix_rt::test]
async fn subscription_ends_with_its_actor() {
    let subscriptions = Subscriptions::default();
    let heard = ReceivedEvent::default();
    let listener = EventRecorder(heard.clone()).start();
    let weak = listener.downgrade();
    subscriptions.subscribe::<BecameLeader>(listener.clone().into());
    assert_eq!(listener.send(GetEventCount).await.expect("it listens"), 0);
    drop(listener);
    while weak.upgrade().is_some() || Arc::strong_count(&heard) > 1 {
        tokio::task::yield_now().await;
    }
    subscriptions.publish(&leader(2));
    assert_eq!(subscriptions.count::<BecameLeader>(), 0, "forgotten");
    assert!(heard.lock().expect("no panic").is_empty());
}
