//! Uses the public items that 0a4a1d99 added to `raft_actor`.

use std::any::Any;
use std::fmt::Debug;
use std::hash::Hash;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use raft_actor::attributes::Reply;
use raft_actor::client::engine::{ClientSession, KEYED_TIMEOUT_MAX, UPGRADE_DELAYS_MS};
use raft_actor::client::{DeliveryOptions, FeedBatch, FollowError};
use raft_actor::collections::{
    AskOutbox, Delivery, Feed, FeedPage, HistoryId, Outbox, OutboxStatus, OutboxStep, Retry, RetryTime, Timers,
};
use raft_actor::extension::{Backlog, DeliveryHost, Hooks, Nesting, Remedy, Workers};
use raft_actor::handle::{DropTimerError, OutboxError, RepairError, RepairOptions, Repaired};
use raft_actor::host::{GroupOptions, HostExtension, StartError};
use raft_actor::log_storage::disk::{Disk, DiskFile};
use raft_actor::log_storage::{LogError, LogStorage};
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::remote::{ClientNotice, ObservedAnswer, frame_keyed, response_of, to_json};
use raft_actor::revision::{
    ENTITY_KEYS, GUARDED_ENTITIES, HISTORIES, IDEMPOTENCY_KEYS, JOB_CONTROL, JOB_SIZES, KEY_SETTINGS, NEWEST,
    NO_BLANK_ENTITIES, ORDERED_CALLS, PREAMBLES, PURGES, REPAIRS, SQL_FUNCTIONS, STABLE_SIZES, SUPERVISION,
    TIMERS_AND_OUTBOXES,
};
use raft_actor::state_machine::{
    Digest, KeyLimits, MachineStart, OutboxReport, Preamble, QueryContext, Records, SpaceNeeds,
};
use raft_actor::transport::Refusal;
use raft_actor::{
    ApplyContext, Bytes, HostBuilder, LocalCluster, LocalClusterBuilder, OnDisk, RaftAdmin, RaftClient, ReadError,
    Snapshot, StateMachine, WriteError,
};
use raft_actor_core::{LogIndex, NodeId, Time};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, future, iterator, take};

fn apply_context_api() {
    let _: Nesting<'_> = any::<ApplyContext<'_>>().nesting;
    let _: HistoryId = ApplyContext::<'_>::history(any::<&ApplyContext<'_>>());
    let _: ApplyContext<'_> = ApplyContext::<'_>::with_history(any::<ApplyContext<'_>>(), any::<HistoryId>());
    let _: u64 = ApplyContext::<'_>::origin(any::<&ApplyContext<'_>>());
}

fn host_builder_api() {
    let _: HostBuilder = HostBuilder::executable(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::strict(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::supervised(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::accept_replay(any::<HostBuilder>(), any::<&str>());
    let _: HostBuilder = HostBuilder::fail_handler(any::<HostBuilder>(), any::<&str>());
    let _: HostBuilder = HostBuilder::compare_each_command(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::key_lifetime(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::key_bytes_max(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::stop_grace(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::pause_jobs(any::<HostBuilder>());
}

fn local_cluster_api<S: StateMachine>() {
    future::<()>(LocalCluster::<S>::assert_same_state(any::<&LocalCluster<S>>()));
}

fn local_cluster_builder_api() {
    let _: LocalClusterBuilder = LocalClusterBuilder::strict(any::<LocalClusterBuilder>());
    let _: LocalClusterBuilder = LocalClusterBuilder::supervised(any::<LocalClusterBuilder>());
    let _: LocalClusterBuilder = LocalClusterBuilder::accept_replay(any::<LocalClusterBuilder>(), any::<&str>());
    let _: LocalClusterBuilder = LocalClusterBuilder::fail_handler(any::<LocalClusterBuilder>(), any::<&str>());
    let _: LocalClusterBuilder =
        LocalClusterBuilder::compare_each_command(any::<LocalClusterBuilder>(), any::<Duration>());
    let _: LocalClusterBuilder = LocalClusterBuilder::key_lifetime(any::<LocalClusterBuilder>(), any::<Duration>());
    let _: LocalClusterBuilder = LocalClusterBuilder::key_bytes_max(any::<LocalClusterBuilder>(), any::<u64>());
    let _: LocalClusterBuilder = LocalClusterBuilder::stop_grace(any::<LocalClusterBuilder>(), any::<Duration>());
    let _: LocalClusterBuilder = LocalClusterBuilder::pause_jobs(any::<LocalClusterBuilder>());
}

fn on_disk_api<This: OnDisk>() {
    <This as OnDisk>::on_start(any::<&mut This>(), any::<&mut MachineStart>());
    let _: Option<&str> = <This as OnDisk>::refused_migration(any::<&This>());
}

fn raft_admin_api() {
    future::<Result<String, DropTimerError>>(RaftAdmin::drop_failing_timer(any::<&RaftAdmin>()));
    let _: bool = RaftAdmin::is_stopping(any::<&RaftAdmin>());
    let _: Duration = RaftAdmin::oldest_job_age(any::<&RaftAdmin>());
    future::<Result<Vec<OutboxReport>, ReadError>>(RaftAdmin::outboxes(any::<&RaftAdmin>()));
    future::<Result<(), OutboxError>>(RaftAdmin::set_outbox_paused(any::<&RaftAdmin>(), any::<&str>(), any::<bool>()));
    future::<Result<(), OutboxError>>(RaftAdmin::drop_outbox_message(
        any::<&RaftAdmin>(),
        any::<&str>(),
        any::<u64>(),
        any::<Option<u64>>(),
    ));
}

fn raft_admin_repair_api<N: Into<NodeId>>() {
    future::<Result<Repaired, RepairError>>(RaftAdmin::repair::<N>(
        any::<&RaftAdmin>(),
        any::<N>(),
        any::<RepairOptions>(),
    ));
}

fn raft_client_api<S: StateMachine, This: RaftClient<S>>() {
    let _: Arc<dyn DeliveryHost> = <This as RaftClient<S>>::delivery_host(any::<&This>());
}

fn raft_client_follow_from_api<S: StateMachine, Q, E, This: RaftClient<S>, A1: FnMut(LogIndex) -> Q + Send + 'static>()
where
    S: HandlesQuery<Q>,
    Q: Message<Result = FeedPage<E>> + 'static,
    E: Send + 'static,
{
    let _: BoxStream<'static, Result<FeedBatch<E>, FollowError<This::ReadError>>> =
        <This as RaftClient<S>>::follow_from::<Q, E>(
            any::<&This>(),
            any::<HistoryId>(),
            any::<LogIndex>(),
            any::<A1>(),
        );
}

fn read_error_api() {
    if let ReadError::CannotApply { reason, .. } = any::<ReadError>() {
        take::<Arc<str>>(reason)
    }
    implements!(OutboxError: From<ReadError>);
}

fn snapshot_api<This: Snapshot>() {
    let _: Option<This> = <This as Snapshot>::fork(any::<&This>());
}

fn state_machine_api<This: StateMachine>() {
    let _: Hooks<This> = <This as StateMachine>::HOOKS;
}

fn write_error_api() {
    if let WriteError::CannotApply { reason, .. } = any::<WriteError>() {
        take::<Arc<str>>(reason)
    }
    if let WriteError::CannotApply { maybe_applied, .. } = any::<WriteError>() {
        take::<bool>(maybe_applied)
    }
    let _ = matches!(any::<WriteError>(), WriteError::Panicked { .. });
    implements!(OutboxError: From<WriteError>);
}

fn reply_api<T, E>() {
    let _: Reply<T, E> = any::<BoxFuture<'static, Result<T, E>>>();
}

fn delivery_options_api() {
    let _: DeliveryOptions = DeliveryOptions::host_concurrency(any::<DeliveryOptions>(), any::<usize>());
    let _: DeliveryOptions = DeliveryOptions::renew_up_to(any::<DeliveryOptions>(), any::<Duration>());
}

fn feed_batch_api<E>() {
    let _: HistoryId = any::<FeedBatch<E>>().history;
}

fn client_session_api() {
    let _: Option<Bytes> = ClientSession::frame(
        any::<&mut ClientSession>(),
        any::<u64>(),
        any::<Option<Time>>(),
        any::<Time>(),
        any::<&[u8]>(),
    );
    ClientSession::fit_lifetime_to(any::<&mut ClientSession>(), any::<Duration>());
}

fn constants_api() {
    let _: Duration = KEYED_TIMEOUT_MAX;
    let _: &[u64] = UPGRADE_DELAYS_MS;
    let _: u32 = ENTITY_KEYS;
    let _: u32 = GUARDED_ENTITIES;
    let _: u32 = HISTORIES;
    let _: u32 = IDEMPOTENCY_KEYS;
    let _: u32 = JOB_CONTROL;
    let _: u32 = JOB_SIZES;
    let _: u32 = KEY_SETTINGS;
    let _: u32 = NEWEST;
    let _: u32 = NO_BLANK_ENTITIES;
    let _: u32 = ORDERED_CALLS;
    let _: u32 = PREAMBLES;
    let _: u32 = PURGES;
    let _: u32 = REPAIRS;
    let _: u32 = SQL_FUNCTIONS;
    let _: u32 = STABLE_SIZES;
    let _: u32 = SUPERVISION;
    let _: u32 = TIMERS_AND_OUTBOXES;
}

fn delivery_api<M>() {
    let _: u64 = any::<Delivery<M>>().origin;
    let _: RetryTime = any::<Delivery<M>>().retry;
    let _: String = Delivery::<M>::key(any::<&Delivery<M>>());
}

fn feed_api<E: Clone + Serialize>() {
    iterator::<&E>(Feed::<E>::iter(any::<&Feed<E>>()));
}

fn history_id_api() {
    let _: HistoryId = HistoryId::new(any::<u64>());
    let _: u64 = HistoryId::get(any::<HistoryId>());
    implements!(HistoryId: Clone + Copy + Debug + Default + DeserializeOwned + Eq + Hash + Ord);
    implements!(HistoryId: PartialEq + PartialOrd + Send + Serialize + Sync);
}

fn outbox_api<M: Clone>() {
    let _: OutboxStatus = Outbox::<M>::answer(any::<&Outbox<M>>(), any::<AskOutbox<M>>());
    let _: Option<(&M, Duration)> = Outbox::<M>::oldest(any::<&Outbox<M>>());
    Outbox::<M>::report(any::<&Outbox<M>>(), any::<&'static str>(), any::<&QueryContext>(), any::<&mut Backlog>());
    iterator::<&M>(Outbox::<M>::iter(any::<&Outbox<M>>()));
}

fn outbox_status_api() {
    let _: bool = any::<OutboxStatus>().is_paused;
    implements!(OutboxStatus: Default);
}

fn outbox_step_api<M>() {
    let _: OutboxStep<M> = OutboxStep::<M>::set_paused(any::<bool>());
}

fn retry_time_api() {
    let _: Retry = RetryTime::after(any::<&RetryTime>(), any::<Duration>());
    implements!(RetryTime: Clone + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn timers_api<K: Ord + Clone>() {
    iterator::<(&K, Duration)>(Timers::<K>::iter(any::<&Timers<K>>()));
}

fn group_options_api() {
    let _: GroupOptions = GroupOptions::strict(any::<GroupOptions>());
    let _: GroupOptions = GroupOptions::supervised(any::<GroupOptions>());
    let _: GroupOptions = GroupOptions::accept_replay(any::<GroupOptions>(), any::<&str>());
    let _: GroupOptions = GroupOptions::fail_handler(any::<GroupOptions>(), any::<&str>());
    let _: GroupOptions = GroupOptions::compare_each_command(any::<GroupOptions>(), any::<Duration>());
    let _: GroupOptions = GroupOptions::key_lifetime(any::<GroupOptions>(), any::<Duration>());
    let _: GroupOptions = GroupOptions::key_bytes_max(any::<GroupOptions>(), any::<u64>());
    let _: GroupOptions = GroupOptions::stop_grace(any::<GroupOptions>(), any::<Duration>());
    let _: GroupOptions = GroupOptions::pause_jobs(any::<GroupOptions>());
}

fn host_extension_api() {
    let _: (HostBuilder, _) = HostExtension::with_directory(any::<HostBuilder>());
    let _: &Arc<Workers> = HostExtension::workers(any::<&HostExtension>());
    let _: KeyLimits = HostExtension::key_limits(any::<&HostExtension>());
}

fn start_error_api() {
    let _: Option<Remedy> = StartError::remedy(any::<&StartError>());
}

fn log_error_api() {
    let _: Option<Remedy> = LogError::remedy(any::<&LogError>());
}

fn log_storage_api<This: LogStorage>() {
    <This as LogStorage>::keep_free(any::<&mut This>(), any::<u64>());
}

fn disk_api<This: Disk>() {
    let _: std::io::Result<Box<dyn DiskFile>> = <This as Disk>::open_without_waiting(any::<&This>(), any::<&Path>());
}

fn handles_command_api<M: Message, This: HandlesCommand<M>>() {
    let _: Option<M> = <This as HandlesCommand<M>>::unwrap_command(any::<This::Command>());
}

fn client_notice_api() {
    let _: ClientNotice = ClientNotice::CannotApply(any::<u64>());
}

fn observed_answer_api() {
    let _: HistoryId = ObservedAnswer::history(any::<&ObservedAnswer>());
}

fn frame_keyed_api<T: Serialize + DeserializeOwned + Send>() {
    let _: Result<Bytes, WriteError> = frame_keyed::<T>(any::<&[u8]>(), any::<T>(), any::<Duration>());
}

fn response_of_api() {
    let _: Result<&[u8], WriteError> = response_of(any::<&[u8]>());
}

fn to_json_api() {
    let _: String = to_json(any::<&[u8]>(), any::<&dyn Fn(&str, &[u8]) -> Option<String>>());
}

fn digest_api() {
    let _: Digest = Digest::lenient(any::<Digest>());
    let _: Digest = Digest::showing_commands(any::<Digest>(), any::<fn(&[u8]) -> String>());
    let _: bool = Digest::equals(any::<Digest>(), any::<Digest>());
}

fn key_limits_api() {
    let _: Duration = any::<KeyLimits>().lifetime;
    let _: u64 = any::<KeyLimits>().bytes_max;
    implements!(KeyLimits: Clone + Copy + Debug + Default + DeserializeOwned + Eq + PartialEq + Send);
    implements!(KeyLimits: Serialize + Sync);
}

fn machine_start_api<S: StateMachine>() {
    let _: MachineStart = MachineStart::run::<S>(any::<&mut S>());
    let _: bool = MachineStart::is_machine::<S>(any::<&MachineStart>());
}

fn machine_start_need_revision_api() {
    MachineStart::need_revision(any::<&mut MachineStart>(), any::<u32>());
    implements!(MachineStart: Debug + Send + Sync);
}

fn machine_start_plan_space_api<A1: Fn() -> SpaceNeeds + Send + Sync + 'static>() {
    MachineStart::plan_space(any::<&mut MachineStart>(), any::<A1>());
}

fn machine_start_check_commands_api<C: Any, A1: Fn(&C) -> Result<(), String> + Send + Sync + 'static>() {
    MachineStart::check_commands::<C>(any::<&mut MachineStart>(), any::<A1>());
}

fn outbox_report_api() {
    let _: &'static str = any::<OutboxReport>().name;
    let _: u64 = any::<OutboxReport>().pending;
    let _: u64 = any::<OutboxReport>().ready;
    let _: u64 = any::<OutboxReport>().failing;
    let _: Option<u64> = any::<OutboxReport>().oldest;
    let _: Option<(u64, u32)> = any::<OutboxReport>().oldest_failing;
    let _: u64 = any::<OutboxReport>().dropped;
    let _: bool = any::<OutboxReport>().is_paused;
    implements!(OutboxReport: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn preamble_api() {
    let _: u32 = any::<Preamble<'_>>().revision;
    let _: Option<u64> = any::<Preamble<'_>>().scarce_bytes;
}

fn query_context_api() {
    let _: HistoryId = QueryContext::history(any::<&QueryContext>());
}

fn records_api() {
    Records::report_committed(any::<&Records>());
}

fn space_needs_api() {
    let _: u64 = any::<SpaceNeeds>().state_bytes;
    let _: u64 = any::<SpaceNeeds>().scratch_bytes;
    let _: u64 = any::<SpaceNeeds>().held_bytes;
    let _: u64 = any::<SpaceNeeds>().owed_bytes;
    let _: u64 = any::<SpaceNeeds>().load_copies;
    implements!(SpaceNeeds: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn refusal_api() {
    let _: Option<Remedy> = Refusal::remedy(any::<&Refusal>());
}
