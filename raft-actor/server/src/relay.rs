//! An address that outlives the restarts of its node.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;

use actix::dev::{MessageResponse, OneshotSender, channel};
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, Recipient, System, fut};
use futures_util::TryFutureExt;
use raft_actor::handle::Gateway;
use raft_actor::{RaftHandle, StateMachine};

use crate::node_slot::NodeSlot;

/// Messages that find a full mailbox can overtake each other, so it has room for all that arrive during a restart.
const MAILBOX_CAPACITY: usize = 1 << 20;

/// The address of a [`Relay`], without the type of its state machine.
pub(crate) struct RelayAddress {
    typed: Box<dyn Any + Send + Sync>,
    flush: Recipient<Flush>,
}

impl RelayAddress {
    /// Starts a relay. It has its own thread, because the application may have no actix `System`.
    pub(crate) fn start<S: StateMachine>(slot: Arc<NodeSlot>) -> Self {
        let (sender, receiver) = channel::channel(MAILBOX_CAPACITY);
        let (relay, address) = (Relay::<S> { slot, state: PhantomData }, Addr::new(sender));
        std::thread::spawn(move || System::new().block_on(Context::with_receiver(receiver).into_future(relay)));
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
    slot: Arc<NodeSlot>,
    state: PhantomData<fn() -> S>,
}

impl<S: StateMachine> Actor for Relay<S> {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Flush;

impl<S: StateMachine> Handler<Flush> for Relay<S> {
    type Result = ();

    fn handle(&mut self, _: Flush, _: &mut Context<Self>) {}
}

/// A message on its way. Only a `MessageResponse` learns whether the sender waits for an answer.
pub(crate) struct Relayed<M>(M, Arc<NodeSlot>);

impl<S: StateMachine, M: Message<Result: Send> + Send + 'static> Handler<M> for Relay<S>
where
    Gateway<S>: Handler<M> + Actor<Context = Context<Gateway<S>>>,
{
    type Result = Relayed<M>;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Relayed<M> {
        Relayed(message, Arc::clone(&self.slot))
    }
}

impl<S: StateMachine, M: Message<Result: Send> + Send + 'static> MessageResponse<Relay<S>, M> for Relayed<M>
where
    Gateway<S>: Handler<M> + Actor<Context = Context<Gateway<S>>>,
{
    fn handle(self, ctx: &mut Context<Relay<S>>, reply: Option<OneshotSender<M::Result>>) {
        let Self(message, slot) = self;
        ctx.wait(fut::wrap_future(async move {
            let _turn = slot.between_restarts().await;
            // A node that was stopped on its page loses messages, as a killed process does.
            let Some(node) = slot.started() else { return };
            let gateway = node.handle.downcast_ref::<RaftHandle<S>>().expect("a node has one state machine").addr();
            match reply {
                Some(reply) => drop(actix::spawn(gateway.send(message).map_ok(|answer| drop(reply.send(answer))))),
                None => gateway.do_send(message),
            }
        }));
    }
}
