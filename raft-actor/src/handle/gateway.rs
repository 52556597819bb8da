//! The node as an actor, for applications that consist of actors.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use actix::dev::{MessageResponse, OneshotSender, channel};
use actix::prelude::{Actor, Addr, Context, Handler, Message, ResponseFuture};

use super::admin::HostShutdownHandle;
use super::queue::RequestQueue;
use super::session::SessionState;
use super::{ReadError, WriteError};
use crate::callers::DEFAULT_TIMEOUT;
use crate::callers::RequestKind;
use crate::callers::slots::{Outcome, WakeUp};
use crate::messages::{HandlesCommand, HandlesQuery};
use crate::state_machine::StateMachine;
use crate::state_machine::views::Consistency;

/// The number of messages that an actor's mailbox holds unless the actor says otherwise.
const MAILBOX_CAPACITY: usize = 16;

/// The node as an actor: `raft.addr().send(Write(command)).await`.
///
/// It is for programs that consist of actors. [`RaftHandle`](super::RaftHandle) does the same with one message less.
/// The compiler rejects a command of another state machine:
///
/// ```compile_fail,E0308
/// use raft_actor::{Gateway, Write};
/// # use raft_actor::test_counter::Counter;
/// async fn add(counter: actix::Addr<Gateway<Counter>>) {
///     let _ = counter.send(Write("not a number")).await;
/// }
/// # fn main() {}
/// ```
///
/// A correct command needs no type annotation:
///
/// ```
/// use raft_actor::{Gateway, Write, WriteError};
/// # use raft_actor::test_counter::Counter;
/// async fn add(counter: actix::Addr<Gateway<Counter>>) -> Result<u64, WriteError> {
///     counter.send(Write(5)).await.expect("the gateway runs as long as the node")
/// }
/// # fn main() {}
/// ```
pub struct Gateway<S: StateMachine> {
    queue: Arc<RequestQueue<S>>,
    session: Arc<SessionState>,
    timeout: Duration,
}

/// Message to a [`Gateway`]: apply this [typed message](crate::messages) once, as
/// [`RaftClient::call`](crate::RaftClient::call) does. A `Recipient<Call<M>>` does not name the state machine.
#[derive(Debug)]
pub struct Call<M>(pub M);

/// Message to a [`Gateway`]: answer this [typed query](crate::messages) linearizably, as
/// [`RaftClient::ask`](crate::RaftClient::ask) does.
#[derive(Debug)]
pub struct Ask<Q>(pub Q);

impl<M: Message> Message for Call<M> {
    type Result = Result<M::Result, WriteError>;
}

impl<Q: Message> Message for Ask<Q> {
    type Result = Result<Q::Result, ReadError>;
}

impl<S: HandlesCommand<M>, M: Message> Handler<Call<M>> for Gateway<S> {
    type Result = ResponseFuture<Result<M::Result, WriteError>>;

    fn handle(&mut self, Call(message): Call<M>, _: &mut Self::Context) -> Self::Result {
        // The user's code encodes the command. If it panics, the gateway must keep running for all other senders.
        let write =
            catch_unwind(AssertUnwindSafe(|| self.session.write(&self.queue, self.timeout, S::wrap_command(message))));
        Box::pin(async {
            let write = write.map_err(|_| WriteError::BadRequest { reason: Some("it panicked".into()) })?;
            S::unwrap_response(write.await?).ok_or(WriteError::BadResponse {})
        })
    }
}

impl<S: HandlesQuery<Q>, Q: Message> Handler<Ask<Q>> for Gateway<S> {
    type Result = ResponseFuture<Result<Q::Result, ReadError>>;

    fn handle(&mut self, Ask(query): Ask<Q>, _: &mut Self::Context) -> Self::Result {
        let read = self.queue.read(S::wrap_query(query), Consistency::Linearizable, self.timeout);
        Box::pin(async { S::unwrap_answer(read.await?).ok_or(ReadError::BadRequest {}) })
    }
}

/// Message to a [`Gateway`]: replicate and apply this command. The answer is that of
/// [`RaftHandle::write`](super::RaftHandle::write).
///
/// Unlike [`Call`], it uses no session, so it is not retried if the leader fails.
///
/// ```
/// use raft_actor::Write;
/// # use raft_actor::{LocalCluster, test_counter::Counter};
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// let counter = cluster.node(1).addr();
/// assert_eq!(counter.send(Write(5)).await??, 5);
/// # Ok(())
/// # }
/// ```
pub struct Write<S: StateMachine>(pub S::Command);

/// Message to a [`Gateway`]: answer this query linearizably. The answer is that of
/// [`RaftHandle::read`](super::RaftHandle::read).
///
/// ```
/// use raft_actor::Read;
/// # use raft_actor::{LocalCluster, test_counter::Counter};
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// let counter = cluster.node(1).addr();
/// assert_eq!(counter.send(Read(())).await??, 0);
/// # Ok(())
/// # }
/// ```
pub struct Read<S: StateMachine>(pub S::Query);

impl<S: StateMachine> Message for Write<S> {
    type Result = Result<S::Response, WriteError>;
}

impl<S: StateMachine> Message for Read<S> {
    type Result = Result<S::Answer, ReadError>;
}

impl<S: StateMachine> Gateway<S> {
    /// Returns a gateway to this queue.
    pub(super) fn new(queue: Arc<RequestQueue<S>>, session: Arc<SessionState>) -> Self {
        Self { queue, session, timeout: DEFAULT_TIMEOUT }
    }

    /// Starts the gateway on the thread of the node. Only [`RaftHandle::addr`](super::RaftHandle::addr)
    /// does that: the compiler generates the actor again for each type of state machine, and most programs never ask
    /// for it.
    pub(super) fn start_on_node_thread(self, host: &dyn HostShutdownHandle) -> Addr<Self> {
        let (sender, receiver) = channel::channel(MAILBOX_CAPACITY);
        host.run(Box::new(move || {
            actix_rt::spawn(Context::with_receiver(receiver).into_future(self));
        }));
        Addr::new(sender)
    }
}

impl<S: StateMachine> Actor for Gateway<S> {
    type Context = Context<Self>;
}

/// A write whose answer goes directly into actix's reply channel. The waiting slot holds that channel, so no future is
/// needed for the response.
pub struct QueuedWrite<S: StateMachine> {
    queue: Arc<RequestQueue<S>>,
    timeout: Duration,
    command: S::Command,
}

/// Like [`QueuedWrite`], for a query.
pub struct QueuedRead<S: StateMachine> {
    queue: Arc<RequestQueue<S>>,
    timeout: Duration,
    query: S::Query,
}

impl<S: StateMachine> Handler<Write<S>> for Gateway<S> {
    type Result = QueuedWrite<S>;

    fn handle(&mut self, Write(command): Write<S>, _: &mut Self::Context) -> Self::Result {
        QueuedWrite { queue: Arc::clone(&self.queue), timeout: self.timeout, command }
    }
}

impl<S: StateMachine> Handler<Read<S>> for Gateway<S> {
    type Result = QueuedRead<S>;

    fn handle(&mut self, Read(query): Read<S>, _: &mut Self::Context) -> Self::Result {
        QueuedRead { queue: Arc::clone(&self.queue), timeout: self.timeout, query }
    }
}

impl<S: StateMachine> MessageResponse<Gateway<S>, Write<S>> for QueuedWrite<S> {
    fn handle(self, _: &mut Context<Gateway<S>>, reply: Option<OneshotSender<<Write<S> as Message>::Result>>) {
        // The user's code encodes the command. If it panics, the gateway must keep running for all other senders. Only
        // this sender is affected: its reply channel is closed.
        let push = || self.queue.push_write(self.command, self.timeout, waiter_for_reply(reply));
        match catch_unwind(AssertUnwindSafe(push)) {
            Ok(Ok(_)) => {}
            Ok(Err(refused)) => refuse(refused.waiter, refused.error),
            Err(_) => tracing::error!("a command panicked while it was encoded"),
        }
    }
}

impl<S: StateMachine> MessageResponse<Gateway<S>, Read<S>> for QueuedRead<S> {
    fn handle(self, _: &mut Context<Gateway<S>>, reply: Option<OneshotSender<<Read<S> as Message>::Result>>) {
        let Some(reply) = reply else {
            return; // sent with `do_send`, so nothing waits for the answer
        };
        let waiter = WakeUp::Sender(reply);
        if let Err(refused) = self.queue.push_read(self.query, Consistency::Linearizable, self.timeout, waiter) {
            refuse(refused.waiter, refused.error);
        }
    }
}

fn waiter_for_reply<R: RequestKind>(reply: Option<OneshotSender<Outcome<R>>>) -> WakeUp<R> {
    reply.map_or(WakeUp::Nobody, WakeUp::Sender)
}

fn refuse<R: RequestKind>(waiter: WakeUp<R>, error: R::Error) {
    match waiter {
        // The sender may have stopped waiting; ignore the error.
        WakeUp::Sender(reply) => drop(reply.send(Err(error))),
        WakeUp::Future | WakeUp::Task(_) | WakeUp::Posted(_) | WakeUp::Nobody => {}
    }
}
