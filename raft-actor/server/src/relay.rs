//! An address that outlives the restarts of its node.

use std::any::Any;
use std::cell::RefCell;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix::dev::{MessageResponse, OneshotSender, channel};
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, Recipient, ResponseFuture, System};
use futures_util::{FutureExt, TryFutureExt};
use raft_actor::handle::Gateway;
use raft_actor::{RaftHandle, StateMachine};

use crate::node_slot::NodeSlot;

/// Messages that find a full mailbox can overtake each other, so it has room for any burst. The relay empties it without waiting.
const MAILBOX_CAPACITY: usize = 1 << 20;
/// Maximum number of messages that wait for the end of a restart.
const WAITING_MAX: usize = 1 << 16;

/// The address of a [`Relay`], without the type of its state machine.
pub(crate) struct RelayAddress {
    typed: Box<dyn Any + Send + Sync>,
    flush: Recipient<Flush>,
}

impl RelayAddress {
    /// Starts a relay. It has its own thread, because the application may have no actix `System`.
    pub(crate) fn start<S: StateMachine>(slot: Arc<NodeSlot>) -> Self {
        let (sender, receiver) = channel::channel(MAILBOX_CAPACITY);
        let address = Addr::new(sender);
        std::thread::spawn(move || {
            let queue = Rc::new(RestartQueue { slot, waiting: RefCell::default() });
            System::new()
                .block_on(Context::with_receiver(receiver).into_future(Relay::<S> { queue, state: PhantomData }));
        });
        Self { flush: address.clone().recipient(), typed: Box::new(address) }
    }

    pub(crate) fn typed<S: StateMachine>(&self) -> Addr<Relay<S>> {
        self.typed.downcast_ref().cloned().expect("a node has one state machine")
    }

    /// Waits until the node has all messages that were sent before.
    pub(crate) async fn flush(&self) {
        // A relay that has ended holds no messages either.
        let _ = self.flush.send(Flush).await;
    }
}

/// Passes messages of all types to the gateway of the running node, in the order of its one mailbox.
pub(crate) struct Relay<S> {
    queue: Rc<RestartQueue>,
    state: PhantomData<fn() -> S>,
}

impl<S: StateMachine> Actor for Relay<S> {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Flush;

impl<S: StateMachine> Handler<Flush> for Relay<S> {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Flush, _: &mut Context<Self>) -> Self::Result {
        Box::pin(Rc::clone(&self.queue).drain())
    }
}

/// A message on its way. Only a `MessageResponse` learns whether the sender waits for an answer.
pub(crate) struct Relayed<M>(M, Rc<RestartQueue>);

impl<S: StateMachine, M: Message<Result: Send> + Send + 'static> Handler<M> for Relay<S>
where
    Gateway<S>: Handler<M> + Actor<Context = Context<Gateway<S>>>,
{
    type Result = Relayed<M>;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Relayed<M> {
        Relayed(message, Rc::clone(&self.queue))
    }
}

impl<S: StateMachine, M: Message<Result: Send> + Send + 'static> MessageResponse<Relay<S>, M> for Relayed<M>
where
    Gateway<S>: Handler<M> + Actor<Context = Context<Gateway<S>>>,
{
    fn handle(self, ctx: &mut Context<Relay<S>>, reply: Option<OneshotSender<M::Result>>) {
        let Self(message, queue) = self;
        queue.push(Box::new(move |handle| {
            let gateway = handle.downcast_ref::<RaftHandle<S>>().expect("a node has one state machine").addr();
            match reply {
                Some(reply) => drop(actix::spawn(gateway.send(message).map_ok(|answer| drop(reply.send(answer))))),
                None => gateway.do_send(message),
            }
        }));
        // A mailbox that is never empty would keep the thread, and the queue would miss the end of the restart.
        if queue.waiting.borrow().len().max(1).is_multiple_of(256) {
            ctx.wait(actix::fut::wrap_future(tokio::task::yield_now()));
        }
    }
}

/// Sends a message to the gateway of this handle.
type Delivery = Box<dyn FnOnce(&dyn Any)>;

/// The messages that wait for a restart. The mailbox cannot hold them, because `do_send` ignores its capacity.
struct RestartQueue {
    slot: Arc<NodeSlot>,
    waiting: RefCell<Vec<Delivery>>,
}

impl RestartQueue {
    fn push(self: &Rc<Self>, delivery: Delivery) {
        let mut waiting = self.waiting.borrow_mut();
        if waiting.is_empty() {
            // In a long burst, tokio would otherwise refuse a free lock to let other tasks run.
            if let Some(_turn) = tokio::task::unconstrained(self.slot.between_restarts()).now_or_never() {
                return self.deliver(delivery);
            }
            actix::spawn(Rc::clone(self).drain());
        }
        if waiting.len() < WAITING_MAX {
            waiting.push(delivery)
        } else {
            self.count_drop("too many wait for a restart")
        }
    }

    async fn drain(self: Rc<Self>) {
        let _turn = self.slot.between_restarts().await;
        self.waiting.take().into_iter().for_each(|delivery| self.deliver(delivery));
    }

    /// A node that was stopped on its page loses messages, as a killed process does.
    fn deliver(&self, delivery: Delivery) {
        self.slot.started().map_or_else(|| self.count_drop("the node is stopped"), |node| delivery(&*node.handle));
    }

    fn count_drop(&self, reason: &str) {
        let total = self.slot.dropped_messages.fetch_add(1, Ordering::Relaxed) + 1;
        if total.is_power_of_two() {
            crate::log::warn!(
                total,
                "a message to node.recipient() was dropped, because {reason}. Only send reports that"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_actor::Write;
    use raft_actor::internal::test_counter::Counter;

    use super::*;
    use crate::service::NodePlace;

    #[actix_web::test]
    async fn restart_holds_a_bounded_number_and_all_drops_count() {
        let application = crate::Server::new("counter", |_| Ok(Counter::default())).into_application(());
        let (data_dir, access, port, replace_after, founding) = Default::default();
        let place = NodePlace { id: 1, data_dir, access, port, replace_after, founding };
        let slot = Arc::new(NodeSlot::new(Arc::new(application), place, true, || unreachable!(), || unreachable!()));
        let relay = RelayAddress::start::<Counter>(Arc::clone(&slot));
        let address = relay.typed::<Counter>();
        let dropped = || slot.dropped_messages.load(Ordering::Relaxed);

        let restart = slot.between_restarts().await;
        (0..WAITING_MAX + 2).for_each(|_| address.do_send(Write::<Counter>(1)));
        assert!(address.send(Write::<Counter>(1)).await.is_err());
        assert_eq!(dropped(), 3);
        drop(restart);
        relay.flush().await;
        assert_eq!(dropped(), WAITING_MAX as u64 + 3, "the node has not started");
    }
}
