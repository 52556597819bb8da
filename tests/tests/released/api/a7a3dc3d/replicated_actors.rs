//! Uses the public items that a7a3dc3d added to `raft_actor` for replicated actors.

use std::borrow::Borrow;
use std::error::Error;
use std::fmt::Debug;
use std::time::Duration;

use actix::{Message, Recipient};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use raft_actor::client::{DeliveryOptions, FollowError, RequestError};
use raft_actor::collections::{
    AskOutbox, Compacted, Delivery, Feed, FeedEvent, FeedPage, Outbox, OutboxFull, OutboxStatus, OutboxStep, Retry,
    Timers,
};
use raft_actor::consensus::LogIndex;
use raft_actor::messages::{Answer, HandlesCommand, HandlesQuery, Update};
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::{ApplyContext, QueryContext, RaftClient, Stamped, replicated_actor};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Machine, any};

fn raft_client_api<T: RaftClient<Machine>, A: FnMut(&u64) -> bool + Send>() {
    let _: BoxFuture<'static, Result<u64, T::WriteError>> = T::write(any::<&T>(), any::<u64>());
    let _: BoxFuture<'static, Result<u64, T::ReadError>> = T::read(any::<&T>(), any::<()>());
    let _: BoxFuture<'static, Result<ObservedAnswer, T::ReadError>> =
        T::observe(any::<&T>(), any::<Bytes>(), any::<Option<LastSeenAnswer>>());
    let _: BoxFuture<'static, ()> = T::sleep(any::<&T>(), any::<Duration>());
    let _: BoxFuture<'static, Result<Stamped<u64>, T::ReadError>> = T::read_stamped(any::<&T>(), any::<()>());
    let _: BoxFuture<'_, Result<u64, T::ReadError>> = T::wait_for(any::<&T>(), any::<()>(), any::<A>());
}

fn raft_client_call_api<T: RaftClient<Machine>, M: Message>()
where
    Machine: HandlesCommand<M>,
{
    let _: BoxFuture<'static, Result<M::Result, T::WriteError>> = T::call::<M>(any::<&T>(), any::<M>());
}

fn raft_client_call_stamped_api<T: RaftClient<Machine>, M: Message, R>()
where
    Machine: HandlesCommand<M, Response = Stamped<R>>,
    R: 'static,
{
    let _: BoxFuture<'static, Result<Stamped<M::Result>, T::WriteError>> =
        T::call_stamped::<M, R>(any::<&T>(), any::<M>());
}

fn raft_client_ask_api<T: RaftClient<Machine>, Q: Message>()
where
    Machine: HandlesQuery<Q>,
{
    let _: BoxFuture<'static, Result<Q::Result, T::ReadError>> = T::ask::<Q>(any::<&T>(), any::<Q>());
}

fn raft_client_ask_stamped_api<T: RaftClient<Machine>, Q: Message>()
where
    Machine: HandlesQuery<Q>,
{
    let _: BoxFuture<'static, Result<Stamped<Q::Result>, T::ReadError>> = T::ask_stamped::<Q>(any::<&T>(), any::<Q>());
}

fn raft_client_ask_until_api<T: RaftClient<Machine>, Q: Message, D: FnMut(&Q::Result) -> bool + Send>()
where
    Machine: HandlesQuery<Q>,
{
    let _: BoxFuture<'_, Result<Q::Result, T::ReadError>> = T::ask_until::<Q>(any::<&T>(), any::<Q>(), any::<D>());
}

fn raft_client_follow_api<T: RaftClient<Machine>, Q, E, D: FnMut(LogIndex) -> Q + Send + 'static>()
where
    Machine: HandlesQuery<Q>,
    Q: Message<Result = FeedPage<E>> + 'static,
    E: Send + 'static,
{
    let _: BoxStream<'static, Result<FeedEvent<E>, FollowError<T::ReadError>>> =
        T::follow::<Q, E>(any::<&T>(), any::<LogIndex>(), any::<D>());
}

fn raft_client_deliver_api<T: RaftClient<Machine>, M>()
where
    Machine: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    M: Send + 'static,
{
    let _: BoxFuture<'static, Result<(), T::ReadError>> = T::deliver::<M>(any::<&T>(), any::<Recipient<Delivery<M>>>());
}

fn raft_client_deliver_with_api<T: RaftClient<Machine>, M>()
where
    Machine: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    M: Send + 'static,
{
    let _: BoxFuture<'static, Result<(), T::ReadError>> =
        T::deliver_with::<M>(any::<&T>(), any::<Recipient<Delivery<M>>>(), any::<DeliveryOptions>());
}

fn delivery_options_api() {
    let _: DeliveryOptions = DeliveryOptions::concurrency(any::<DeliveryOptions>(), any::<usize>());
    let _: DeliveryOptions = DeliveryOptions::claim_for(any::<DeliveryOptions>(), any::<Duration>());
    let _: DeliveryOptions =
        DeliveryOptions::retry_delays(any::<DeliveryOptions>(), any::<Duration>(), any::<Duration>());
    implements!(DeliveryOptions: Clone + Debug + Default + Send + Sync);
}

fn follow_error_api() {
    let (FollowError::Compacted { .. } | FollowError::Read { .. }) = any::<FollowError<u64>>();
    let _ = FollowError::<u64>::Compacted(any::<Compacted>());
    let _ = FollowError::<u64>::Read(any::<u64>());
    implements!(FollowError<Own>: Clone + Error + Send + Sync);
}

fn request_error_api<T: RequestError>() {
    let _: bool = T::maybe_applied(any::<&T>());
    let _: bool = T::is_temporary(any::<&T>());
    let _: T = T::malformed(any::<bool>());
}

fn ask_outbox_api() {
    implements!(AskOutbox<u64>: Clone + Debug + Default + DeserializeOwned + Eq + Message + Send + Serialize + Sync);
}

fn compacted_api() {
    let _: LogIndex = any::<Compacted>().oldest;
    implements!(Compacted: Copy + DeserializeOwned + Eq + Error + Send + Serialize + Sync);
}

fn delivery_api() {
    let _: u64 = any::<Delivery<u64>>().id;
    let _: u32 = any::<Delivery<u64>>().attempt;
    let _: u64 = any::<Delivery<u64>>().message;
    implements!(Delivery<u64>: Clone + Debug + DeserializeOwned + Eq + Message + Send + Serialize + Sync);
}

fn feed_api<A: FnMut(&u64) -> bool>() {
    let _: Feed<u64> = Feed::<u64>::with_limits(any::<u64>(), any::<u64>());
    Feed::<u64>::push(any::<&mut Feed<u64>>(), any::<u64>(), any::<&ApplyContext<'_>>());
    Feed::<u64>::clear(any::<&mut Feed<u64>>(), any::<&ApplyContext<'_>>());
    let _: FeedPage<u64> = Feed::<u64>::after(any::<&Feed<u64>>(), any::<LogIndex>(), any::<A>());
    implements!(Feed<u64>: Clone + Debug + Default + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn feed_event_api() {
    let _: LogIndex = any::<FeedEvent<u64>>().index;
    let _: bool = any::<FeedEvent<u64>>().ends_command;
    let _: u64 = any::<FeedEvent<u64>>().event;
    implements!(FeedEvent<u64>: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn feed_page_api() {
    let _: LogIndex = FeedPage::<u64>::through(any::<&FeedPage<u64>>());
    let _: Result<Vec<FeedEvent<u64>>, Compacted> = FeedPage::<u64>::into_events(any::<FeedPage<u64>>());
    implements!(FeedPage<u64>: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn outbox_api() {
    let _: Outbox<u64> = Outbox::<u64>::with_capacity(any::<u64>());
    let _: Result<u64, OutboxFull> =
        Outbox::<u64>::push(any::<&mut Outbox<u64>>(), any::<u64>(), any::<&ApplyContext<'_>>());
    let _: OutboxStatus = Outbox::<u64>::status(any::<&Outbox<u64>>());
    let _: Option<Delivery<u64>> =
        Outbox::<u64>::step(any::<&mut Outbox<u64>>(), any::<OutboxStep<u64>>(), any::<&ApplyContext<'_>>());
    let _: Option<Duration> = Outbox::<u64>::next_deadline(any::<&Outbox<u64>>());
    Outbox::<u64>::release_due(any::<&mut Outbox<u64>>(), any::<&ApplyContext<'_>>());
    implements!(Outbox<u64>: Clone + Debug + Default + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn outbox_full_api() {
    let _: u64 = any::<OutboxFull>().capacity;
    implements!(OutboxFull: Copy + DeserializeOwned + Eq + Error + Send + Serialize + Sync);
}

fn outbox_status_api() {
    let _: u64 = any::<OutboxStatus>().pushed;
    let _: u64 = any::<OutboxStatus>().pending;
    let _: u64 = any::<OutboxStatus>().ready;
    implements!(OutboxStatus: Copy + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn outbox_step_api() {
    implements!(OutboxStep<u64>: Clone + Debug + DeserializeOwned + Eq + Message + Send + Serialize + Sync);
}

fn retry_api() {
    let _ = Retry;
    implements!(Retry: Copy + Debug + Eq + Send + Sync);
}

fn timers_api() {
    Timers::<u64>::set(any::<&mut Timers<u64>>(), any::<u64>(), any::<Duration>(), any::<&ApplyContext<'_>>());
    let _: Option<Duration> = Timers::<u64>::next_deadline(any::<&Timers<u64>>());
    let _: Option<u64> = Timers::<u64>::pop_due(any::<&mut Timers<u64>>(), any::<&ApplyContext<'_>>());
    let _: usize = Timers::<u64>::count_due(any::<&Timers<u64>>(), any::<Duration>());
    let _: usize = Timers::<u64>::len(any::<&Timers<u64>>());
    let _: bool = Timers::<u64>::is_empty(any::<&Timers<u64>>());
    implements!(Timers<u64>: Clone + Debug + Default + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn timers_cancel_api<Q: Ord + ?Sized>()
where
    u64: Borrow<Q>,
{
    let _: bool = Timers::<u64>::cancel::<Q>(any::<&mut Timers<u64>>(), any::<&Q>());
}

fn timers_deadline_api<Q: Ord + ?Sized>()
where
    u64: Borrow<Q>,
{
    let _: Option<Duration> = Timers::<u64>::deadline::<Q>(any::<&Timers<u64>>(), any::<&Q>());
}

/// Implements the new traits with only their required items.
#[derive(Debug, Clone, Serialize, Deserialize, Message, thiserror::Error)]
#[rtype(result = "u64")]
#[error("own")]
struct Own;

impl RequestError for Own {
    fn maybe_applied(&self) -> bool {
        any()
    }

    fn is_temporary(&self) -> bool {
        any()
    }

    fn malformed(_: bool) -> Self {
        any()
    }
}

impl RaftClient<Machine> for Own {
    type WriteError = Own;
    type ReadError = Own;

    fn write(&self, _: u64) -> BoxFuture<'static, Result<u64, Own>> {
        any()
    }

    fn read(&self, (): ()) -> BoxFuture<'static, Result<u64, Own>> {
        any()
    }

    fn observe(&self, _: Bytes, _: Option<LastSeenAnswer>) -> BoxFuture<'static, Result<ObservedAnswer, Own>> {
        any()
    }

    fn sleep(&self, _: Duration) -> BoxFuture<'static, ()> {
        any()
    }
}

impl HandlesCommand<Own> for Machine {
    fn wrap_command(_: Own) -> u64 {
        any()
    }

    fn unwrap_response(_: u64) -> Option<u64> {
        any()
    }
}

impl HandlesQuery<Own> for Machine {
    fn wrap_query(_: Own) {}

    fn unwrap_answer(_: u64) -> Option<u64> {
        any()
    }
}

/// A state for every section of the macro. The key of its timers has no more traits than a7a3dc3d asked for.
#[derive(Clone, Serialize, Deserialize)]
struct Actor {
    plain: Timers<Tick>,
    typed: Timers<Tick>,
    mail: Outbox<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Message)]
#[rtype(result = "()")]
struct Tick;

replicated_actor!(Actor {
    commands { own: Own, }
    queries { own: Own, }
    timers { plain, typed: Tick, }
    outboxes { mail: String, }
    methods { fn version(&self) -> u32 { 1 } }
});
replicated_actor!(Tick {});

impl Update<Own> for Actor {
    fn update(&mut self, _: Own, _: &mut ApplyContext<'_>) -> u64 {
        any()
    }
}

impl Update<Tick> for Actor {
    fn update(&mut self, _: Tick, _: &mut ApplyContext<'_>) {}
}

impl Answer<Own> for Actor {
    fn answer(&self, _: Own, _: &QueryContext) -> u64 {
        any()
    }
}

fn replicated_actor_api<C: RaftClient<Actor>>(client: C) {
    let _: BoxFuture<'static, Result<Stamped<u64>, C::WriteError>> = client.call_stamped(Own);
    let _: BoxFuture<'static, Result<u64, C::ReadError>> = client.ask(Own);
    let _: BoxFuture<'static, Result<(), C::ReadError>> = client.deliver::<String>(any());
}
