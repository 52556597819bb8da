//! The node as an actor, for applications that consist of actors.

use std::any::type_name;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{self, Poll};
use std::time::Duration;

use actix::dev::{MessageResponse, OneshotSender, channel};
use actix::prelude::{Actor, ActorFuture, Addr, AsyncContext, Context, Handler, Message, ResponseFuture};
use tokio::sync::oneshot;

use super::admin::HostShutdownHandle;
use super::queue::RequestQueue;
use super::session::SessionState;
use super::{ReadError, WriteError};
use crate::callers::DEFAULT_TIMEOUT;
use crate::callers::RequestKind;
use crate::callers::slots::{CallerFuture, WakeUp};
use crate::client::FinishCalls;
use crate::contained_panics::contain_panic;
use crate::messages::{HandlesCommand, HandlesQuery};
use crate::state_machine::StateMachine;
use crate::state_machine::views::Consistency;

mod calls;
mod failed;

use calls::{Calls, RevisionSource};
pub(super) use failed::FailedMessages;

/// At a full mailbox, `send` keeps its message until the future is polled, so that later messages overtake it. The gateway empties its
/// mailbox at once, and has limits of its own.
const MAILBOX_CAPACITY: usize = 1 << 20;

/// The node as an actor: `raft.addr().send(Write(command)).await`.
///
/// It is for programs that consist of actors. [`RaftHandle`](super::RaftHandle) does the same with one message less,
/// but without an order.
///
/// - [`Call`]s are applied in the order of sending, each at most once, also if the leader changes.
/// - A call that fails does not stop later ones, and is never applied after one of them.
/// - An [`Ask`] sees the calls before it. It may also see later ones.
/// - [`Write`] and [`Read`] have no place in that order.
/// - Each `Call` that fails, and each `Write` that fails after `do_send`, is logged and counted in `raft_failed_messages_total`.
///
/// All clones of a handle have the same address. Each node has its own, and gets a new one when it restarts.
///
/// The compiler rejects a command of another state machine:
///
/// ```compile_fail,E0308
/// use raft_actor::{Gateway, Write};
/// # use raft_actor::internal::test_counter::Counter;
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
/// # use raft_actor::internal::test_counter::Counter;
/// async fn add(counter: actix::Addr<Gateway<Counter>>) -> Result<u64, WriteError> {
///     counter.send(Write(5)).await.expect("the gateway runs as long as the node")
/// }
/// # fn main() {}
/// ```
///
/// # Timeouts and limits
/// - A call waits for its turn as long as earlier calls are answered, and otherwise for five seconds. It then has five seconds for
///   its attempts. Its error may wait for other attempts in flight, so expect the error up to about 15 seconds after an outage has
///   begun.
/// - An address holds as much as the node's queue, by default 65 536 messages or 64 MiB. Further messages fail with `Overloaded`.
/// - Up to 1 024 calls are in flight. After a pause, a panic or a large response, the address keeps fewer in flight.
/// - Failed calls are logged at most once in ten seconds. But actix discards a message without a trace if you drop the future of
///   `send` before the address has taken it, or if the node has stopped.
/// - A shutdown gives the waiting calls the time of [`stop_grace`](crate::HostBuilder::stop_grace). A crash loses them, because
///   they are only in memory.
///
/// The address has a session of its own, which it opens again after an expiry or an eviction. Only calls with an unknown outcome
/// then get `SessionExpired`. If one of them was the first call of its session, and the cluster has evicted that session, all calls
/// get that error for up to half of a session's lifetime.
///
/// # Groups with older members
/// The order needs [revision 5](crate::revision::ORDERED_CALLS) of the library's rules, with which a new group begins. If one of
/// the founders starts late, the first leader raises the revision at the first call, and a later leader waits for that founder. In
/// an existing group, the first call raises the revision once all members run and understand it. That never happens with
/// [`commands_version_max`](crate::HostBuilder::commands_version_max), or for a state machine that has `durable_through` without
/// `OnDisk`.
///
/// Below revision 5, the address keeps the order by sending one call at a time. But it gives up the order if, after an answer, more
/// than eight calls are waiting, or one call has waited for 20 ms. It then sends many calls at once until none is left, and warns
/// once in the log. A retried or failed call can then be applied after later ones. Each call is still applied at most once, and an
/// `Ask` still sees the calls before it.
pub struct Gateway<S: StateMachine> {
    queue: Arc<RequestQueue<S>>,
    timeout: Duration,
    /// The mutex is never locked. It keeps the gateway `Sync`, and the box keeps it `Unpin`, whatever type the responses have.
    calls: Mutex<Box<Calls<S>>>,
    failed: Arc<FailedMessages>,
}

/// Message to a [`Gateway`]: apply this [typed message](crate::messages) once, as
/// [`RaftClient::call`](crate::RaftClient::call) does, and after the calls before it. A `Recipient<Call<M>>` does not name the state machine.
#[derive(Debug)]
pub struct Call<M>(pub M);

/// Message to a [`Gateway`]: answer this [typed query](crate::messages) linearizably, as
/// [`RaftClient::ask`](crate::RaftClient::ask) does, once the calls before it have ended.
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

    fn handle(&mut self, Call(message): Call<M>, ctx: &mut Self::Context) -> Self::Result {
        let command = contain_panic(|| S::wrap_command(message)).ok();
        let calls = self.calls();
        let (reply, outcome) = oneshot::channel();
        calls.push(type_name::<M>(), command, reply);
        if !std::mem::replace(&mut calls.is_driven, true) {
            ctx.spawn(DriveCalls);
        }
        let failed = Arc::clone(&self.failed);
        let queue = Arc::clone(&self.queue);
        Box::pin(async move {
            S::unwrap_response(outcome.await.unwrap_or(Err(WriteError::Unknown {}))?)
                .ok_or(WriteError::BadResponse {})
                .inspect_err(|error| failed.record(type_name::<M>(), error, queue.now()))
        })
    }
}

/// Runs until no call is left, and keeps the gateway alive that long. The context polls it whenever it has handled messages.
struct DriveCalls;

impl<S: StateMachine> ActorFuture<Gateway<S>> for DriveCalls {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        gateway: &mut Gateway<S>,
        _: &mut Context<Gateway<S>>,
        cx: &mut task::Context<'_>,
    ) -> Poll<()> {
        let calls = gateway.calls();
        calls.poll(cx).map(|()| calls.is_driven = false)
    }
}

impl<S: HandlesQuery<Q>, Q: Message> Handler<Ask<Q>> for Gateway<S> {
    type Result = ResponseFuture<Result<Q::Result, ReadError>>;

    fn handle(&mut self, Ask(query): Ask<Q>, _: &mut Self::Context) -> Self::Result {
        let read = self.read_after_calls(S::wrap_query(query));
        Box::pin(async { S::unwrap_answer(read.await?).ok_or(ReadError::BadRequest {}) })
    }
}

impl<S: StateMachine> Handler<FinishCalls> for Gateway<S> {
    type Result = ();

    fn handle(&mut self, FinishCalls(signal): FinishCalls, _: &mut Self::Context) {
        self.calls().drop_after_calls(signal);
    }
}

/// Message to a [`Gateway`]: replicate and apply this command. The answer is that of
/// [`RaftHandle::write`](super::RaftHandle::write).
///
/// Unlike [`Call`], it uses no session, so it is not retried if the leader fails.
///
/// ```
/// use raft_actor::Write;
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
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
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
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
    pub(super) fn new(
        queue: Arc<RequestQueue<S>>,
        session: &SessionState,
        revision: RevisionSource,
        failed: Arc<FailedMessages>,
    ) -> Self {
        let calls = Calls::new(Arc::clone(&queue), session.call_order(DEFAULT_TIMEOUT), revision, Arc::clone(&failed));
        Self { queue, timeout: DEFAULT_TIMEOUT, calls: Mutex::new(Box::new(calls)), failed }
    }

    fn calls(&mut self) -> &mut Calls<S> {
        self.calls.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Later calls do not wait for the answer. All actors of a program share the address, so each query would stall all their calls.
    fn read_after_calls(&mut self, query: S::Query) -> ResponseFuture<Result<S::Answer, ReadError>> {
        let calls = self.calls();
        let (signal, ended) = oneshot::channel();
        let capacity = calls.admit(0).inspect(|_| calls.drop_after_calls(signal));
        let queue = Arc::clone(&self.queue);
        let timeout = self.timeout;
        Box::pin(async move {
            let _capacity = capacity?;
            _ = ended.await;
            queue.read(query, Consistency::Linearizable, timeout).await
        })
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
    failed: Arc<FailedMessages>,
}

impl<S: StateMachine> QueuedWrite<S> {
    fn write_without_caller(self) {
        let Self { queue, timeout, command, failed } = self;
        let write = contain_panic(|| queue.write(command, timeout)).unwrap_or_else(|_| {
            CallerFuture::ready(Err(WriteError::BadRequest { reason: Some("it panicked".into()) }))
        });
        actix_rt::spawn(async move {
            if let Err(error) = write.await {
                failed.record(type_name::<S::Command>(), &error, queue.now());
            }
        });
    }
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
        QueuedWrite { queue: Arc::clone(&self.queue), timeout: self.timeout, command, failed: Arc::clone(&self.failed) }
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
        let Some(reply) = reply else { return self.write_without_caller() };
        // The user's code encodes the command. If it panics, the gateway must keep running for all other senders. Only
        // this sender is affected: its reply channel is closed.
        let push = || self.queue.push_write(self.command, self.timeout, WakeUp::Sender(reply));
        match contain_panic(push) {
            Ok(Ok(_)) => {}
            Ok(Err(refused)) => refuse(refused.waiter, refused.error),
            Err(_) => crate::log::error!("a command panicked while it was encoded"),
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

fn refuse<R: RequestKind>(waiter: WakeUp<R>, error: R::Error) {
    match waiter {
        // The sender may have stopped waiting; ignore the error.
        WakeUp::Sender(reply) => drop(reply.send(Err(error))),
        WakeUp::Future | WakeUp::Task(_) | WakeUp::Posted(_) | WakeUp::Nobody => {}
    }
}
