//! Uses the public items that 5cf14c36 added to `raft_actor`.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::{Debug, Display};
use std::io;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use actix_web::ResponseError;
use actix_web::web::ServiceConfig;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use raft_actor::backup::{BackupInfo, NewCluster};
use raft_actor::client::{DeliveryOptions, FeedBatch, FollowError};
use raft_actor::clock::Clock;
use raft_actor::collections::{
    AskOutbox, Delivery, Feed, FeedEvent, FeedPage, Outbox, OutboxStatus, OutboxStep, Retry,
};
use raft_actor::consensus::{LocalChange, Raft};
use raft_actor::envelope::{Envelope, Forward, ForwardReply};
use raft_actor::group::{GroupId, LogIndex, NodeId, Settings};
use raft_actor::handle::{
    Metrics, NotCompared, QueueLimits, SlowPart, Slowness, StateCheck, StateCheckError, Status, StatusReport,
};
use raft_actor::host::{ExtensionListener, GroupError, GroupOptions, HostExtension, StartError};
use raft_actor::log_storage::disk::DiskFile;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::observer::Observer;
use raft_actor::remote::{ClientNotice, ObservedAnswer};
use raft_actor::state_machine::{BlockingRuntime, Digest};
use raft_actor::transport::{DirectoryId, MetricSource, Outbound, Transport};
use raft_actor::web::PageOptions;
use raft_actor::{
    ApplyContext, HostBuilder, LocalClusterBuilder, OnDisk, RaftAdmin, RaftClient, RaftHandle, RaftHost, ReadError,
    StateMachine,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, future, iterator};

fn apply_context_api() {
    let _: Option<io::Error> = ApplyContext::<'_>::take_failure(any::<&mut ApplyContext<'_>>());
    let _: Option<&(dyn Any + Send + Sync)> = ApplyContext::<'_>::extension(any::<&ApplyContext<'_>>());
    let _: &mut Option<Box<dyn Any + Send + Sync>> = ApplyContext::<'_>::extension_mut(any::<&mut ApplyContext<'_>>());
}

fn host_builder_api() {
    let _: HostBuilder = HostBuilder::program_name(any::<HostBuilder>(), any::<&str>());
    let _: HostBuilder = HostBuilder::check_state_every(any::<HostBuilder>(), any::<Duration>());
}

fn host_builder_start_host_with_api<S: StateMachine>() {
    future::<Result<(RaftHost, RaftHandle<S>), StartError>>(HostBuilder::start_host_with::<S>(
        any::<HostBuilder>(),
        any::<S>(),
    ));
}

fn local_cluster_builder_api() {
    let _: LocalClusterBuilder =
        LocalClusterBuilder::check_state_every(any::<LocalClusterBuilder>(), any::<Duration>());
}

fn on_disk_api<This: OnDisk>() {
    let _: bool = This::commits_each_command(any::<&This>());
}

fn raft_admin_api() {
    let _: GroupId = RaftAdmin::group(any::<&RaftAdmin>());
    future::<Result<Duration, ReadError>>(RaftAdmin::log_time(any::<&RaftAdmin>()));
    let _: u64 = RaftAdmin::waiters(any::<&RaftAdmin>());
    future::<Result<StateCheck, StateCheckError>>(RaftAdmin::check_state(any::<&RaftAdmin>()));
    let _: StatusReport = RaftAdmin::status_report(any::<&RaftAdmin>());
}

fn raft_client_api<S: StateMachine, This: RaftClient<S>>() {
    let _: BoxFuture<'static, Result<S::Response, This::WriteError>> =
        This::apply_once(any::<&This>(), any::<S::Command>());
    let _: BoxFuture<'static, Result<S::Answer, This::ReadError>> = This::read_lease(any::<&This>(), any::<S::Query>());
    let _: BoxFuture<'static, Result<S::Answer, This::ReadError>> = This::read_local(any::<&This>(), any::<S::Query>());
}

fn raft_client_ask_lease_api<S: StateMachine, This: RaftClient<S>, Q: Message>()
where
    S: HandlesQuery<Q>,
{
    let _: BoxFuture<'static, Result<Q::Result, This::ReadError>> = This::ask_lease::<Q>(any::<&This>(), any::<Q>());
    let _: BoxFuture<'static, Result<Q::Result, This::ReadError>> = This::ask_local::<Q>(any::<&This>(), any::<Q>());
}

fn raft_client_follow_batches_api<
    S: StateMachine,
    This: RaftClient<S>,
    Q,
    E,
    A1: FnMut(LogIndex) -> Q + Send + 'static,
>()
where
    S: HandlesQuery<Q>,
    Q: Message<Result = FeedPage<E>> + 'static,
    E: Send + 'static,
{
    let _: BoxStream<'static, Result<FeedBatch<E>, FollowError<This::ReadError>>> =
        This::follow_batches::<Q, E>(any::<&This>(), any::<LogIndex>(), any::<A1>());
}

fn raft_client_deliver_to_api<
    S: StateMachine,
    This: RaftClient<S>,
    M,
    F,
    A1: Fn(Delivery<M>) -> F + Send + Sync + 'static,
>()
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    M: Send + 'static,
    F: Future<Output = Result<(), Retry>> + Send + 'static,
{
    let _: BoxFuture<'static, Result<(), This::ReadError>> =
        This::deliver_to::<M, F>(any::<&This>(), any::<DeliveryOptions>(), any::<A1>());
}

fn raft_host_api() {
    future::<Result<Arc<HostExtension>, GroupError>>(RaftHost::extend(
        any::<&RaftHost>(),
        any::<Arc<dyn ExtensionListener>>(),
    ));
    let _: Vec<RaftAdmin> = RaftHost::admins(any::<&RaftHost>());
}

fn state_machine_api<This: StateMachine>() {
    let _: Option<Digest> = This::digest(any::<&This>());
}

fn backup_info_api() {
    let _: Option<String> = any::<BackupInfo>().program;
}

fn new_cluster_api() {
    let _: NewCluster = NewCluster::keep_indexes(any::<NewCluster>());
}

fn feed_batch_api<E>() {
    let _: Vec<FeedEvent<E>> = any::<FeedBatch<E>>().events;
    let _: LogIndex = any::<FeedBatch<E>>().position;
}

fn feed_batch_traits_api() {
    implements!(FeedBatch<u64>: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn feed_api<E: Clone + Serialize>() {
    let _: (u64, u64) = Feed::<E>::limits(any::<&Feed<E>>());
    let _: () = Feed::<E>::set_limits(any::<&mut Feed<E>>(), any::<u64>(), any::<u64>(), any::<&ApplyContext<'_>>());
    let _: Option<Duration> = Feed::<E>::age_max(any::<&Feed<E>>());
    let _: () = Feed::<E>::set_age_max(any::<&mut Feed<E>>(), any::<Option<Duration>>(), any::<&ApplyContext<'_>>());
    let _: Option<Duration> = Feed::<E>::next_deadline(any::<&Feed<E>>());
    let _: () = Feed::<E>::forget_due(any::<&mut Feed<E>>(), any::<&ApplyContext<'_>>());
}

fn outbox_api<M: Clone>() {
    let _: u64 = Outbox::<M>::capacity(any::<&Outbox<M>>());
    let _: () = Outbox::<M>::set_capacity(any::<&mut Outbox<M>>(), any::<u64>());
    iterator::<Delivery<&M>>(Outbox::<M>::failing(any::<&Outbox<M>>()));
}

fn outbox_status_api() {
    let _: u64 = any::<OutboxStatus>().failing;
    let _: Option<u64> = any::<OutboxStatus>().oldest_failing;
    let _: u64 = any::<OutboxStatus>().dropped;
}

fn outbox_step_api<M>() {
    let _: OutboxStep<M> = OutboxStep::<M>::drop_message(any::<u64>());
}

fn metrics_api() {
    let _: Metrics = Metrics::of_groups(any::<&[RaftAdmin]>());
}

fn not_compared_api() {
    let _: NotCompared = NotCompared::NoAnswer;
    let _: NotCompared = NotCompared::NoDigest;
    let _: NotCompared = NotCompared::OtherBuild;
    implements!(NotCompared: Clone + Copy + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn queue_limits_api() {
    implements!(QueueLimits: DeserializeOwned + Serialize);
}

fn slow_part_api() {
    let _: SlowPart = SlowPart::Disk;
    let _: SlowPart = SlowPart::StateMachine;
    let _: SlowPart = SlowPart::Link;
    implements!(SlowPart: Clone + Copy + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn slowness_api() {
    let _: NodeId = any::<Slowness>().node_id;
    let _: SlowPart = any::<Slowness>().part;
    let _: Duration = any::<Slowness>().delay;
    implements!(Slowness: Clone + Copy + Debug + Display + Eq + PartialEq + Send + Serialize + Sync);
}

fn state_check_api() {
    let _: LogIndex = any::<StateCheck>().index;
    let _: BTreeMap<NodeId, String> = any::<StateCheck>().digests;
    let _: bool = any::<StateCheck>().agree;
    let _: BTreeSet<NodeId> = any::<StateCheck>().diverged;
    let _: BTreeMap<NodeId, NotCompared> = any::<StateCheck>().not_compared;
    implements!(StateCheck: Clone + Debug + Default + Eq + PartialEq + Send + Serialize + Sync);
}

fn state_check_error_api() {
    let _ = matches!(any::<StateCheckError>(), StateCheckError::NoDigest { .. });
    let _ = matches!(any::<StateCheckError>(), StateCheckError::TimedOut { .. });
    let _: StateCheckError = StateCheckError::Unavailable(any::<ReadError>());
    implements!(StateCheckError: Clone + Debug + Display + Error + From<ReadError> + ResponseError + Send + Sync);
}

fn status_api() {
    let _: Vec<Slowness> = any::<Status>().slow;
    let _: Vec<NodeId> = any::<Status>().diverged;
    let _: (&[NodeId], &[NodeId]) = Status::members_after_change(any::<&Status>());
}

fn status_report_api() {
    implements!(StatusReport: Clone + Debug + Send + Serialize + Sync);
}

fn extension_listener_api<This: ExtensionListener>() {
    let _: () = This::on_reply(any::<&This>(), any::<NodeId>(), any::<ForwardReply>());
    let _: () = This::on_loss(any::<&This>(), any::<NodeId>());
}

fn group_error_api() {
    let _: GroupError = GroupError::CannotRejoin { group: any::<GroupId>() };
}

fn group_options_api() {
    let _: GroupOptions = GroupOptions::rejoin(any::<GroupOptions>());
    let _: GroupOptions = GroupOptions::check_state_every(any::<GroupOptions>(), any::<Duration>());
}

fn host_extension_api() {
    let _: () = HostExtension::send(any::<&HostExtension>(), any::<NodeId>(), any::<GroupId>(), any::<Forward>());
    let _: &Clock = HostExtension::clock(any::<&HostExtension>());
    let _: &Settings = HostExtension::settings(any::<&HostExtension>());
    let _: u64 = HostExtension::seed(any::<&HostExtension>());
    let _: DirectoryId = HostExtension::directory(any::<&HostExtension>());
    implements!(HostExtension: Send + Sync);
}

fn host_extension_spawn_api<F: Future<Output = ()> + 'static, A1: FnOnce() -> F + Send + 'static>() {
    let _: () = HostExtension::spawn::<F>(any::<&HostExtension>(), any::<A1>());
}

fn disk_file_api<This: DiskFile>() {
    let _: Option<bool> = This::is_named(any::<&This>(), any::<&Path>());
}

fn observer_api<This: Observer>() {
    let _: () = This::before_local(any::<&This>(), any::<GroupId>(), any::<&Raft>(), any::<&LocalChange>());
}

fn client_notice_api() {
    let _: ClientNotice = ClientNotice::Members(any::<BTreeMap<NodeId, String>>());
    let _: ClientNotice = ClientNotice::DiskFull(any::<u64>());
    let _: ClientNotice = ClientNotice::GroupDestroyed(any::<u64>());
    let _: ClientNotice = ClientNotice::GroupUnknown(any::<u64>());
    let _: ClientNotice = ClientNotice::Postponed(any::<u64>());
    let _: ForwardReply = ClientNotice::to_reply(any::<&ClientNotice>());
    let _: Option<ClientNotice> = ClientNotice::from_reply(any::<&ForwardReply>());
    implements!(ClientNotice: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn observed_answer_api() {
    let _: ObservedAnswer = ObservedAnswer::renumbered(
        any::<ObservedAnswer>(),
        any::<LogIndex>(),
        any::<Duration>(),
        any::<&[(LogIndex, LogIndex)]>(),
    );
}

fn blocking_runtime_api() {
    let _: io::Result<BlockingRuntime> = BlockingRuntime::new();
    implements!(BlockingRuntime: Clone + Debug + Send + Sync);
}

fn blocking_runtime_block_on_api<T: Send, A1: Future<Output = T> + Send>() {
    let _: T = BlockingRuntime::block_on::<T>(any::<&BlockingRuntime>(), any::<A1>());
}

fn digest_api<A1: Serialize + Send + 'static>() {
    let _: Digest = Digest::of(any::<A1>());
}

fn digest_of_bytes_api<A1: FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static>() {
    let _: Digest = Digest::of_bytes(any::<A1>());
}

fn digest_traits_api() {
    implements!(Digest: Debug + Send);
}

fn check_on_disk_api<
    S: StateMachine,
    A1: Fn(&Path) -> io::Result<S>,
    A2: IntoIterator<Item = S::Command>,
    A3: IntoIterator<Item = S::Query>,
>() {
    let _: () = raft_actor::state_machine::check_on_disk::<S>(any::<A1>(), any::<A2>(), any::<A3>());
}

fn metric_source_api() {
    let _: Arc<dyn Fn(&mut Metrics) + Send + Sync> = any::<MetricSource>();
}

fn outbound_api<This: Outbound>() {
    let _: bool = This::send_urgent(any::<&This>(), any::<Envelope>());
}

fn transport_api<This: Transport>() {
    let _: Option<MetricSource> = This::metrics(any::<&This>());
}

fn page_options_api<A1: Fn() -> BTreeMap<NodeId, String> + Send + Sync + 'static>() {
    let _: PageOptions = PageOptions::discover_removed_nodes(any::<PageOptions>(), any::<A1>());
}

fn host_routes_api() {
    let _: () = raft_actor::web::host_routes(any::<&mut ServiceConfig>());
}

impl ExtensionListener for super::super::Machine {
    fn on_reply(&self, _: NodeId, _: ForwardReply) {}

    fn on_loss(&self, _: NodeId) {}
}
