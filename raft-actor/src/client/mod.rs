//! [`RaftClient`]: what a node's handle and a remote client have in common.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use bytes::Bytes;
use futures_core::future::BoxFuture;
use futures_core::stream::BoxStream;
use futures_util::TryStreamExt;
use futures_util::stream::iter;
use raft_actor_core::LogIndex;

use crate::callers::observation::{LastSeenAnswer, ObservedAnswer};
use crate::callers::{ReadError, WriteError};
use crate::collections::{AskOutbox, Delivery, FeedEvent, FeedPage, HistoryId, OutboxStep, Retry};
use crate::messages::{HandlesCommand, HandlesQuery};
use crate::state_machine::{Stamped, StateMachine};

mod call_log;
pub(crate) mod delivery;
pub(crate) mod engine;
mod follow;
mod waiting_read;

pub(crate) use call_log::result_of_command;
use call_log::{LoggedCall, result_of_query};
pub use delivery::DeliveryOptions;
use delivery::Worker;
pub(crate) use delivery::{DeliveryHost, FinishCalls, Workers};
pub use follow::{FeedBatch, FollowError};

/// Uses a replicated state machine: through a [`RaftHandle`](crate::RaftHandle) of any member, or through the
/// `RemoteClient` of the crate `raft-transport`.
///
/// Code that takes an `impl RaftClient<S>` works with both, and in the simulator. The table
/// [Which call to use](crate#which-call-to-use) compares the methods.
///
/// [ACTORS](crate::manual::guide::actors) shows how the parts work together.
pub trait RaftClient<S: StateMachine>: Clone + Send + Sync + 'static {
    /// Why a command has no response.
    type WriteError: RequestError;
    /// Why a query has no answer.
    type ReadError: RequestError;

    /// Replicates a command and applies it **once**: until the timeout, it is repeated in a session as often as
    /// necessary. The command is sent even if the future is never polled, but a handle repeats it only while you await it.
    ///
    /// # Errors
    /// The outcome can still be unknown, for example after the timeout. Each call is a new command, so check
    /// [`maybe_applied`](RequestError::maybe_applied) before you call again.
    ///
    /// ```
    /// use raft_actor::prelude::*;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// assert_eq!(cluster.node(1).apply_once(5).await?, 5); // added once, even if the leader dies meanwhile
    /// # Ok(())
    /// # }
    /// ```
    fn apply_once(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, Self::WriteError>>;

    /// Answers a query linearizably.
    fn read(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, Self::ReadError>>;

    /// Answers a query with the [leader's lease](crate::RaftHandle::read_lease), which saves a round trip. Without a lease, this is
    /// an ordinary [`read`](Self::read).
    fn read_lease(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, Self::ReadError>> {
        self.read(query)
    }

    /// Answers a query from the state of one node, which [may be stale](crate::RaftHandle::read_local). A client that has no such
    /// node makes an ordinary [`read`](Self::read).
    fn read_local(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, Self::ReadError>> {
        self.read(query)
    }

    /// The step from which all waiting reads are made; applications use [`wait_for`](Self::wait_for). Without `seen`, it
    /// answers an encoded query linearizably. With `seen`, it waits until the answer is another one, and never gives
    /// that of an older state. It may also return the same answer again, for example after a failover.
    fn observe(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, Self::ReadError>>;

    /// Like [`observe`](Self::observe), for the consumer of a feed that has all events through `position`. An entity may answer
    /// from a life that has [ended](ObservedAnswer::into_last).
    fn observe_feed(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
        position: LogIndex,
    ) -> BoxFuture<'static, Result<ObservedAnswer, Self::ReadError>> {
        let _ = position;
        self.observe(query, seen)
    }

    /// Waits on this client's clock, which is virtual in a simulation. Otherwise it needs a tokio runtime with timers.
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()>;

    /// Returns the host whose stop waits for this client's [deliveries](Self::deliver_to). A client that wraps another one passes it on.
    fn delivery_host(&self) -> Arc<dyn DeliveryHost> {
        Arc::new(Workers::default())
    }

    /// Applies a [typed message](crate::messages) once, as [`apply_once`](Self::apply_once) does, and returns its result.
    fn call<M: Message>(&self, message: M) -> BoxFuture<'static, Result<M::Result, Self::WriteError>>
    where
        S: HandlesCommand<M>,
    {
        result_of_command::<S, M, _>(|| self.apply_once(S::wrap_command(message)))
    }

    /// Like [`call`](Self::call), and also returns the index and the log time of the command. A state machine that is
    /// written by hand [stamps](crate::ApplyContext::stamp) its responses for that.
    fn call_stamped<M: Message, R>(
        &self,
        message: M,
    ) -> BoxFuture<'static, Result<Stamped<M::Result>, Self::WriteError>>
    where
        S: HandlesCommand<M, Response = Stamped<R>>,
        R: 'static,
    {
        let call = LoggedCall::begin();
        let response = self.apply_once(S::wrap_command(message));
        Box::pin(async {
            let response = call.end_command::<S, M, _>(response.await)?;
            let index = response.index;
            let time = response.time;
            let value = S::unwrap_response(response).ok_or_else(|| Self::WriteError::malformed(true))?;
            Ok(Stamped::new(value, index, time))
        })
    }

    /// Answers a [typed query](crate::messages) linearizably.
    fn ask<Q: Message>(&self, query: Q) -> BoxFuture<'static, Result<Q::Result, Self::ReadError>>
    where
        S: HandlesQuery<Q>,
    {
        result_of_query::<S, Q, _>(|| self.read(S::wrap_query(query)))
    }

    /// Like [`read_lease`](Self::read_lease), for a typed query.
    fn ask_lease<Q: Message>(&self, query: Q) -> BoxFuture<'static, Result<Q::Result, Self::ReadError>>
    where
        S: HandlesQuery<Q>,
    {
        result_of_query::<S, Q, _>(|| self.read_lease(S::wrap_query(query)))
    }

    /// Like [`read_local`](Self::read_local), for a typed query.
    fn ask_local<Q: Message>(&self, query: Q) -> BoxFuture<'static, Result<Q::Result, Self::ReadError>>
    where
        S: HandlesQuery<Q>,
    {
        result_of_query::<S, Q, _>(|| self.read_local(S::wrap_query(query)))
    }

    /// Like [`read`](Self::read), and also returns the index and the log time of the state. A consumer that
    /// [follows](Self::follow) a feed from that index misses no later change.
    fn read_stamped(&self, query: S::Query) -> BoxFuture<'static, Result<Stamped<S::Answer>, Self::ReadError>> {
        Box::pin(waiting_read::read_stamped(self.clone(), query, Some))
    }

    /// Like [`read_stamped`](Self::read_stamped), for a typed query.
    fn ask_stamped<Q: Message>(&self, query: Q) -> BoxFuture<'static, Result<Stamped<Q::Result>, Self::ReadError>>
    where
        S: HandlesQuery<Q>,
    {
        let call = LoggedCall::begin();
        let answer = waiting_read::read_stamped(self.clone(), S::wrap_query(query), S::unwrap_answer);
        Box::pin(async { call.end_query::<S, Q, _, _>(answer.await) })
    }

    /// Waits until the answer to a query satisfies `is_done`, and returns that answer.
    ///
    /// The first answer is linearizable. The node then runs the query again after each batch of commands, and wakes the
    /// caller only if the answer has changed. Answers never go back, also not across a failover. They may skip states, so
    /// wait for something that stays true, or follow a [`Feed`](crate::collections::Feed).
    ///
    /// The wait has no time limit, and dropping the future ends it. It fails like a read: if the node stops, or within
    /// the timeout finds no leader or does not apply the committed entries. Then wait at another node. It also fails if the
    /// node has [too many waiters](crate::HostBuilder::waiters_max).
    ///
    /// ```
    /// use raft_actor::RaftClient;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let waiter = actix_rt::spawn(cluster.node(2).wait_for((), |sum| *sum >= 10));
    /// cluster.node(1).apply_once(5).await?;
    /// cluster.node(3).apply_once(7).await?;
    /// assert_eq!(waiter.await??, 12);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Costs
    /// - Keep the query cheap. The caller is woken whenever the bytes of the encoded answer change, so do not put a `HashMap`, a
    ///   log index or a timestamp into the answer.
    /// - The metric `raft_waiters` shows how many reads are waiting. Beyond the limit, a new one fails with `TooManyWaiters`.
    /// - A caller that is slow or has disappeared cannot fill the node's memory. The node stores only the query, and does not queue
    ///   the answers that the caller has missed.
    /// - With many waiting reads, callers may learn of a change later. Their queries run on the same thread that applies the
    ///   writes. To leave time for the writes, the node pauses between the queries. Those whose answers stay the same get up to 2.5
    ///   % of the thread's time, and the others up to 25 %. The consumers of feeds that have just got events have such shares of
    ///   their own. No pause is longer than one second, even after a query during which the process was frozen.
    /// - Waiting reads never block a write or the shutdown of the node.
    /// - A `RemoteClient` sends its waiting read to the leader, which holds it for up to ten seconds. The client then sends it
    ///   again automatically.
    ///
    /// # How soon a waiter on a follower wakes
    /// A follower sees a change only after it has learned that the change is committed. The leader normally tells it at once, in a
    /// *commit notice*, but sends fewer of these under load:
    ///
    /// - If a later entry is already in the leader's log, the `AppendEntries` with that entry carries the news. If that message has
    ///   already left, the follower learns of both commits together.
    /// - After 16 commits in a row that are less than 2 ms apart, the leader holds each notice back for 2 ms, because the next
    ///   `AppendEntries` will probably replace it. New waiters restart this count, so a read that waits for only a few commits is
    ///   not delayed.
    /// - A leader whose thread is overloaded with many groups omits the notices in groups where no follower has a waiter. Those
    ///   followers may learn of a commit only with the next heartbeat.
    ///
    /// # When a node ends a wait
    /// On a node that has stopped applying the log, for example in a network partition, a waiter could hang for ever. When the node
    /// suspects this, it *ends the wait*: the query runs once as a linearizable read. If that read times out, the caller gets an
    /// error. Otherwise the caller gets the answer if it meets the condition, or keeps waiting.
    ///
    /// | the node | ends the wait |
    /// |---|---|
    /// | has lost its leader | after an election timeout |
    /// | knows of further entries, but applies none. Its disk is full or hangs, its state machine hangs, or it waits for a snapshot | after two election timeouts, but at least one second. The node also logs a warning. A follower may need another second to learn of the entries |
    /// | holds entries that its leader does not commit | after two election timeouts, but at least one second. The linearizable read then succeeds, unless the leader has committed nothing in its term |
    /// | shuts down, or stops at a command that it does not know | at once |
    ///
    /// A wait continues on a node that is only slow or idle, and in a quiescent group.
    ///
    /// A `RemoteClient` that gets no reply, because the state machine's thread hangs, ends the wait by itself after 20 s. With
    /// `Placement::apply_inline`, a state machine that hangs blocks its node too, so the node cannot end its waits.
    fn wait_for<'a>(
        &self,
        query: S::Query,
        is_done: impl FnMut(&S::Answer) -> bool + Send + 'a,
    ) -> BoxFuture<'a, Result<S::Answer, Self::ReadError>> {
        Box::pin(waiting_read::wait_for(self.clone(), query, Some, is_done))
    }

    /// Like [`wait_for`](Self::wait_for), for a typed query.
    fn ask_until<'a, Q: Message>(
        &self,
        query: Q,
        is_done: impl FnMut(&Q::Result) -> bool + Send + 'a,
    ) -> BoxFuture<'a, Result<Q::Result, Self::ReadError>>
    where
        S: HandlesQuery<Q>,
    {
        let call = LoggedCall::begin();
        let answer = waiting_read::wait_for(self.clone(), S::wrap_query(query), S::unwrap_answer, is_done);
        Box::pin(async { call.end_query::<S, Q, _, _>(answer.await) })
    }

    /// Returns the events of a [`Feed`](crate::collections::Feed) after the command at index `after`, each once and in
    /// order, and then waits for more. `query` makes the query that the state machine answers with
    /// [`Feed::after`](crate::collections::Feed::after).
    ///
    /// The stream asks for a page of events when the consumer has taken the one before. It ends after an error: one of
    /// [`wait_for`](Self::wait_for), or [`Compacted`](crate::collections::Compacted). After the first kind, follow again
    /// from the last index, at any node. A consumer that filters should use [`follow_batches`](Self::follow_batches) for
    /// that, because its last event may be old.
    ///
    /// An index that the cluster never had, or that a restore or a recovery has cut off, is refused as compacted.
    fn follow<Q, E>(
        &self,
        after: LogIndex,
        query: impl FnMut(LogIndex) -> Q + Send + 'static,
    ) -> BoxStream<'static, Result<FeedEvent<E>, FollowError<Self::ReadError>>>
    where
        S: HandlesQuery<Q>,
        Q: Message<Result = FeedPage<E>> + 'static,
        E: Send + 'static,
    {
        let batches = self.follow_batches(after, query);
        Box::pin(batches.map_ok(|batch| iter(batch.events.into_iter().map(Ok))).try_flatten())
    }

    /// Like [`follow`](Self::follow), and always tells the consumer its position: the first batch comes at once, also
    /// without events, and further empty ones come while unwanted events pass. After a read error, follow again from the
    /// last [`position`](FeedBatch::position).
    fn follow_batches<Q, E>(
        &self,
        after: LogIndex,
        query: impl FnMut(LogIndex) -> Q + Send + 'static,
    ) -> BoxStream<'static, Result<FeedBatch<E>, FollowError<Self::ReadError>>>
    where
        S: HandlesQuery<Q>,
        Q: Message<Result = FeedPage<E>> + 'static,
        E: Send + 'static,
    {
        follow::batches(self.clone(), None, after, query)
    }

    /// Like [`follow_batches`](Self::follow_batches), from a stored [history](FeedBatch::history) and position. Any other history refuses
    /// that position as compacted, also that of another cluster. With the history 0, the stream keeps to the first one that it meets.
    fn follow_from<Q, E>(
        &self,
        history: HistoryId,
        after: LogIndex,
        query: impl FnMut(LogIndex) -> Q + Send + 'static,
    ) -> BoxStream<'static, Result<FeedBatch<E>, FollowError<Self::ReadError>>>
    where
        S: HandlesQuery<Q>,
        Q: Message<Result = FeedPage<E>> + 'static,
        E: Send + 'static,
    {
        follow::batches(self.clone(), Some(history), after, query)
    }

    /// Passes the messages of an [`Outbox`](crate::collections::Outbox) to an async function, while the future runs. Spawn
    /// it on every node, or in any number of remote clients: each message is claimed through the log, so one worker has
    /// it at a time, unless that takes longer than its [time limit](DeliveryOptions::renew_up_to).
    ///
    /// An attempt fails if `work` returns [`Retry`], panics, or outlasts that limit. The message is then delivered again
    /// after a delay, and the other messages go on. A success still counts after the claim has ended, and cancels the other
    /// attempts. The node's shutdown [waits for running attempts](crate::HostBuilder::stop_grace), so keep this future until then.
    ///
    /// The futures of `work` run within this one, so they must not block the thread. It needs a tokio runtime with timers.
    /// It continues through elections and outages, and waits while its node [cannot apply the log](crate::Status::cannot_apply). It only
    /// ends with an error when this client is of no further use, for example because its node was shut down.
    ///
    /// Before a node that cannot apply the log waits, its workers finish their running attempts.
    ///
    /// A node that was removed from its group claims no more messages. A worker in a remote client has no planned stop, so its jobs
    /// run again when their claims end.
    ///
    /// ```
    /// use raft_actor::prelude::*;
    ///
    /// #[replicated]
    /// struct Shop {
    ///     mail: Outbox<String>,
    /// }
    /// # #[handlers]
    /// # impl Shop {}
    ///
    /// fn send_mail(raft: &RaftHandle<Shop>) {
    ///     tokio::spawn(raft.deliver_to(DeliveryOptions::default(), |mail: Delivery<String>| async move {
    ///         println!("mail {}: {}", mail.id, mail.message);
    ///         Ok(())
    ///     }));
    /// }
    /// # fn main() {}
    /// ```
    fn deliver_to<M, F>(
        &self,
        options: DeliveryOptions,
        work: impl Fn(Delivery<M>) -> F + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<(), Self::ReadError>>
    where
        S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
        M: Send + 'static,
        F: Future<Output = Result<(), Retry>> + Send + 'static,
    {
        Box::pin(delivery::run(self.clone(), Worker::function(work), options))
    }

    /// Like [`deliver_to`](Self::deliver_to) with the default options, for a worker that is an actor.
    ///
    /// It returns `Ok` when the actor has stopped. **actix stops an actor whose handler panics**, so one message can stop
    /// the actors on all nodes in turn. Start a new actor and deliver again, or use `deliver_to`:
    /// `while raft.deliver(Mailer.start().recipient()).await.is_ok() {}`.
    ///
    /// An actix actor needs an actix `System`, so starting the actor panics under `#[tokio::main]`. Use `deliver_to` in such a
    /// program.
    fn deliver<M>(&self, worker: Recipient<Delivery<M>>) -> BoxFuture<'static, Result<(), Self::ReadError>>
    where
        S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
        M: Send + 'static,
    {
        self.deliver_with(worker, DeliveryOptions::default())
    }

    /// Like [`deliver`](Self::deliver), with other options than the default ones.
    fn deliver_with<M>(
        &self,
        worker: Recipient<Delivery<M>>,
        options: DeliveryOptions,
    ) -> BoxFuture<'static, Result<(), Self::ReadError>>
    where
        S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
        M: Send + 'static,
    {
        Box::pin(delivery::run(self.clone(), Worker::Actor(worker), options))
    }
}

/// What the errors of all clients have in common.
pub trait RequestError: Error + Send + Sync + 'static {
    /// Returns whether the command may have been applied, or may still be. Always `false` for reads.
    fn maybe_applied(&self) -> bool;

    /// Returns whether the same request may succeed through the same client later, for example after an election.
    fn is_temporary(&self) -> bool;

    /// Returns the error for a request that cannot be encoded, or for a result that is not of its type.
    fn malformed(maybe_applied: bool) -> Self;

    /// Returns the error for the answer to a query, if that cannot be decoded. `reason` is the error of the decoder.
    fn unreadable_answer(reason: &str) -> Self
    where
        Self: Sized,
    {
        let _ = reason;
        Self::malformed(false)
    }
}

impl RequestError for WriteError {
    fn maybe_applied(&self) -> bool {
        Self::maybe_applied(self)
    }

    fn is_temporary(&self) -> bool {
        match self {
            Self::NoLeader { .. }
            | Self::Overloaded {}
            | Self::DiskFull { .. }
            | Self::TimedOut { .. }
            | Self::UnknownToLeader {}
            | Self::SessionExpired {}
            | Self::TooManyKeys {}
            | Self::KeysNeedUpgrade {}
            | Self::Unknown {} => true,
            Self::ShuttingDown {}
            | Self::NodeStopped { .. }
            | Self::BadRequest { .. }
            | Self::TooLarge { .. }
            | Self::CannotApply { .. }
            | Self::NotLeading { .. }
            | Self::UnsafeRetry {}
            | Self::KeyReused {}
            | Self::BadKey {}
            | Self::ResultErased {}
            | Self::Panicked {}
            | Self::UnreadableResponse { .. }
            | Self::BadResponse {} => false,
        }
    }

    fn malformed(maybe_applied: bool) -> Self {
        if maybe_applied { Self::BadResponse {} } else { Self::BadRequest { reason: None } }
    }
}

impl RequestError for ReadError {
    fn maybe_applied(&self) -> bool {
        false
    }

    fn is_temporary(&self) -> bool {
        match self {
            // A node that is no member may wait to be added.
            Self::NoLeader { .. }
            | Self::Overloaded {}
            | Self::TimedOut {}
            | Self::TooManyWaiters { .. }
            | Self::Standby {}
            | Self::UnknownToLeader {} => true,
            Self::ShuttingDown {}
            | Self::NodeStopped { .. }
            | Self::BadRequest {}
            | Self::CannotApply { .. }
            | Self::UnreadableAnswer { .. }
            | Self::QueryPanicked {} => false,
        }
    }

    fn malformed(_: bool) -> Self {
        Self::BadRequest {}
    }

    fn unreadable_answer(reason: &str) -> Self {
        let reason = crate::callers::advise_on_decoder_error(reason);
        crate::log::warn!("this node cannot read an answer: {reason}");
        Self::UnreadableAnswer { reason: reason.into() }
    }
}
