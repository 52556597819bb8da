//! Uses the public items that b9f0d041 added to `raft_actor_entities`.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use raft_actor::Bytes;
use raft_actor::client::{DeliveryOptions, FollowError};
use raft_actor::collections::Retry;
use raft_actor::handle::CanStopError;
use raft_actor::messages::HandlesQuery;
use raft_actor_core::{GroupId, LogIndex, NodeId};
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller, SimEntityCluster};
use raft_actor_entities::{
    AdminError, BackupSummary, ChangeEvent, Changes, ClusterView, DirectorySummary, Done, Entities, Entity,
    EntityAdmin, EntityContext, EntityError, EntityOptions, EntityQueryContext, EntityRef, EntityTypes, FailingJob,
    HostProblem, HostView, Job, JobId, JobMessage, JobReport, MessageFilter, MessageGroup, MessageReport, MessageState,
    MessagesInDoubt, MirrorUpdate, NotReady, SalvageReport, Scan, ShardActivity, ShardProblem, ShardRef, ShardView,
};
use raft_simulator::{Failure, Report};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, future, local_future, take};

fn entity_admin_api() {
    let _: u64 = EntityAdmin::failed_calls(any::<&EntityAdmin>());
    let _: u64 = EntityAdmin::failed_tasks(any::<&EntityAdmin>());
    future::<Result<BoxStream<'static, Result<Bytes, AdminError>>, AdminError>>(EntityAdmin::salvage(any::<
        &EntityAdmin,
    >()));
    future::<Result<(), NotReady>>(EntityAdmin::check_ready(any::<&EntityAdmin>()));
    future::<Result<ClusterView, AdminError>>(EntityAdmin::view(any::<&EntityAdmin>()));
    future::<Result<(), AdminError>>(EntityAdmin::check_removal(any::<&EntityAdmin>(), any::<&[NodeId]>()));
    future::<Result<Vec<JobReport>, AdminError>>(EntityAdmin::jobs(any::<&EntityAdmin>(), any::<u32>()));
    future::<Result<(), AdminError>>(EntityAdmin::drop_job(any::<&EntityAdmin>(), any::<&str>()));
    future::<Result<MessageReport, AdminError>>(EntityAdmin::messages(any::<&EntityAdmin>(), any::<u32>()));
    future::<Result<(), AdminError>>(EntityAdmin::set_aside(any::<&EntityAdmin>(), any::<MessageFilter>()));
    future::<Result<u64, AdminError>>(EntityAdmin::deliver_set_aside(any::<&EntityAdmin>(), any::<MessageFilter>()));
    future::<Result<u64, AdminError>>(EntityAdmin::drop_set_aside(any::<&EntityAdmin>(), any::<MessageFilter>()));
    let _: &[&'static str] = EntityAdmin::entity_types(any::<&EntityAdmin>());
    future::<Result<(Vec<String>, Option<u64>), AdminError>>(EntityAdmin::entity_keys(
        any::<&EntityAdmin>(),
        any::<&str>(),
        any::<u64>(),
    ));
}

fn entity_admin_can_stop_api<A1: Into<NodeId> + Send>() {
    future::<Result<(), AdminError>>(EntityAdmin::can_stop(any::<&EntityAdmin>(), any::<A1>()));
    future::<Result<(), AdminError>>(EntityAdmin::wait_for_share(any::<&EntityAdmin>(), any::<A1>()));
    future::<Result<(), AdminError>>(EntityAdmin::choose_leader(any::<&EntityAdmin>(), any::<u32>(), any::<A1>()));
}

fn entity_admin_move_shard_api<A1: Into<NodeId> + Send, A2: Into<NodeId> + Send>() {
    future::<Result<(), AdminError>>(EntityAdmin::move_shard(
        any::<&EntityAdmin>(),
        any::<u32>(),
        any::<A1>(),
        any::<A2>(),
    ));
}

fn shard_activity_api() {
    let _: u64 = any::<ShardActivity>().full_queues;
    let _: u64 = any::<ShardActivity>().set_aside_messages;
    let _: u64 = any::<ShardActivity>().jobs;
    let _: u64 = any::<ShardActivity>().failing_jobs;
    let _: bool = any::<ShardActivity>().is_restoring;
}

fn backup_summary_api() {
    let _: Option<SalvageReport> = any::<BackupSummary>().salvage;
}

fn salvage_report_api() {
    let _: Vec<u32> = any::<SalvageReport>().shards_possibly_old;
    let _: Vec<u32> = any::<SalvageReport>().shards_lost;
    let _: u64 = any::<SalvageReport>().messages_in_doubt;
    let _: Vec<MessagesInDoubt> = any::<SalvageReport>().doubts;
    let _: Vec<NodeId> = any::<SalvageReport>().silent_hosts;
    let _: Vec<NodeId> = any::<SalvageReport>().answering_hosts;
    let _: Vec<String> = any::<SalvageReport>().notes;
    implements!(SalvageReport: Clone + Debug + Default + Eq + PartialEq + Send + Serialize + Sync);
}

fn changes_api<C>() {
    let _: Vec<(String, C)> = any::<Changes<C>>().events;
    let _: LogIndex = any::<Changes<C>>().position;
}

fn shard_ref_api<T: EntityTypes>() {
    let _: u32 = ShardRef::<T>::number(any::<&ShardRef<T>>());
    let _: BoxFuture<'static, Result<LogIndex, EntityError>> = ShardRef::<T>::position(any::<&ShardRef<T>>());
}

fn shard_ref_changes_api<T: EntityTypes, C: ChangeEvent<Types = T>>() {
    let _: BoxStream<'static, Result<Changes<C>, FollowError<EntityError>>> =
        ShardRef::<T>::changes::<C>(any::<&ShardRef<T>>(), any::<LogIndex>());
}

fn shard_ref_scan_api<T: EntityTypes, E: Entity<Types = T>>() {
    let _: Scan<E> = ShardRef::<T>::scan::<E>(any::<&ShardRef<T>>());
}

fn entities_api<T: EntityTypes>() {
    future::<Result<Vec<ShardRef<T>>, EntityError>>(Entities::<T>::shards(any::<&Entities<T>>()));
}

fn entities_at_leaders_api<T: EntityTypes, F, A1: Fn(ShardRef<T>) -> F + Send + Sync + 'static>()
where
    F: Future<Output = Result<(), Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    let _: BoxFuture<'static, Result<(), EntityError>> =
        Entities::<T>::at_leaders::<F>(any::<&Entities<T>>(), any::<A1>());
}

fn entities_scan_api<T: EntityTypes, E: Entity<Types = T>>() {
    let _: Scan<E> = Entities::<T>::scan::<E>(any::<&Entities<T>>());
}

fn entities_work_api<T: EntityTypes, M, F, A1: Fn(Job<M>) -> F + Send + Sync + 'static>()
where
    M: JobMessage<Types = T>,
    F: Future<Output = Result<M::Result, Retry>> + Send + 'static,
{
    let _: BoxFuture<'static, Result<(), EntityError>> =
        Entities::<T>::work::<M, F>(any::<&Entities<T>>(), any::<DeliveryOptions>(), any::<A1>());
}

fn entities_mirror_api<
    T: EntityTypes,
    E,
    C,
    P,
    S,
    A1: Fn(u32) -> P + Send + Sync + 'static,
    A2: Fn(MirrorUpdate<C>) -> S + Send + Sync + 'static,
>()
where
    E: Entity<Types = T>,
    C: ChangeEvent<Types = T>,
    P: Future<Output = Result<u64, Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    S: Future<Output = Result<(), Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    let _: BoxFuture<'static, Result<(), EntityError>> =
        Entities::<T>::mirror::<E, C, P, S>(any::<&Entities<T>>(), any::<fn(E) -> C>(), any::<A1>(), any::<A2>());
}

fn entity_ref_api<E: Entity, A1: AsRef<[u8]>>() {
    let _: EntityRef<E> = EntityRef::<E>::once(any::<EntityRef<E>>(), any::<Option<A1>>());
}

fn entity_ref_write_once_api<E: Entity>() {
    let _: BoxFuture<'static, Result<E::Response, EntityError>> =
        EntityRef::<E>::write_once(any::<&EntityRef<E>>(), any::<&str>(), any::<u64>(), any::<E::Command>());
}

fn entity_context_api<This: EntityContext, M: JobMessage>() {
    let _: JobId = This::start::<M>(any::<&mut This>(), any::<M>());
}

fn entity_context_publish_api<This: EntityContext, C: ChangeEvent>() {
    This::publish::<C>(any::<&mut This>(), any::<C>());
}

fn entity_query_context_api<This: EntityQueryContext>() {
    let _: String = This::key(any::<&This>());
}

fn entity_query_context_in_entity_api<This: EntityQueryContext, R, A1: FnOnce(&This) -> R>() {
    let _: R = This::in_entity::<R>(any::<&This>(), any::<&str>(), any::<A1>());
}

fn admin_error_api() {
    let _ = matches!(any::<AdminError>(), AdminError::OldRevision { .. });
    let _ = matches!(any::<AdminError>(), AdminError::TooManyHolds { .. });
    if let AdminError::UnknownName { what, .. } = any::<AdminError>() {
        take::<String>(what)
    }
    let _: AdminError = AdminError::CanStop(any::<CanStopError>());
    if let AdminError::HostIsNeeded { host, reason, .. } = any::<AdminError>() {
        take::<(NodeId, String)>((host, reason))
    }
    if let AdminError::ShardsUnavailable { shards, .. } = any::<AdminError>() {
        take::<Vec<u32>>(shards)
    }
    if let AdminError::TooFewHosts { remaining, replicas, .. } = any::<AdminError>() {
        take::<(usize, usize)>((remaining, replicas))
    }
    if let AdminError::CannotPlace { reason, .. } = any::<AdminError>() {
        take::<String>(reason)
    }
    if let AdminError::HostIsSilent { host, .. } = any::<AdminError>() {
        take::<NodeId>(host)
    }
    if let AdminError::OlderBuild { host, .. } = any::<AdminError>() {
        take::<NodeId>(host)
    }
    if let AdminError::OutdatedPlan { host, .. } = any::<AdminError>() {
        take::<NodeId>(host)
    }
    if let AdminError::UnusableReplica { shard, host, reason, .. } = any::<AdminError>() {
        take::<(u32, NodeId, String)>((shard, host, reason))
    }
}

fn entity_error_api() {
    let _ = matches!(any::<EntityError>(), EntityError::TooManyJobs { .. });
    let _ = matches!(any::<EntityError>(), EntityError::KeyReused { .. });
    let _ = matches!(any::<EntityError>(), EntityError::ResultErased { .. });
    let _ = matches!(any::<EntityError>(), EntityError::BadKey { .. });
    let _ = matches!(any::<EntityError>(), EntityError::TooManyKeys { .. });
    let _ = matches!(any::<EntityError>(), EntityError::KeysNeedUpgrade { .. });
    let _ = matches!(any::<EntityError>(), EntityError::NotAHost { .. });
    let _: bool = EntityError::is_temporary(any::<&EntityError>());
    let _: (u16, &'static str) = EntityError::http_status_and_name(any::<&EntityError>());
}

fn not_ready_api() {
    let _: &'static str = any::<NotReady>().error;
    let _: String = any::<NotReady>().detail;
    implements!(NotReady: Clone + Debug + Display + Eq + PartialEq + Send + Sync + std::error::Error);
}

fn cluster_view_api() {
    let _: NodeId = any::<ClusterView>().node_id;
    let _: usize = any::<ClusterView>().replicas;
    let _: DirectorySummary = any::<ClusterView>().directory;
    let _: Vec<HostView> = any::<ClusterView>().hosts;
    let _: Vec<ShardView> = any::<ClusterView>().shards;
    implements!(ClusterView: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn directory_summary_api() {
    let _: GroupId = any::<DirectorySummary>().group;
    let _: Option<NodeId> = any::<DirectorySummary>().leader_id;
    let _: Vec<NodeId> = any::<DirectorySummary>().voters;
    implements!(DirectorySummary: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn host_problem_api() {
    let _: HostProblem = HostProblem::Silent;
    let _: HostProblem = HostProblem::MemberFailed;
    let _: HostProblem = HostProblem::DiskHangs;
    let _: HostProblem = HostProblem::DiskFull;
    let _: HostProblem = HostProblem::Rebuilding;
    implements!(HostProblem: Clone + Copy + Debug + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync);
}

fn host_view_api() {
    let _: NodeId = any::<HostView>().id;
    let _: Option<String> = any::<HostView>().zone;
    let _: bool = any::<HostView>().answers;
    let _: bool = any::<HostView>().draining;
    let _: Option<Duration> = any::<HostView>().draining_for;
    let _: Option<u64> = any::<HostView>().disk_free_bytes;
    let _: usize = any::<HostView>().shards;
    let _: usize = any::<HostView>().leads;
    let _: Option<NodeId> = any::<HostView>().reached_through;
    let _: Vec<NodeId> = any::<HostView>().cut_from;
    let _: Option<HostProblem> = any::<HostView>().problem;
    let _: Option<String> = any::<HostView>().detail;
    implements!(HostView: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn shard_problem_api() {
    let _: ShardProblem = ShardProblem::Lost;
    let _: ShardProblem = ShardProblem::Stopped;
    let _: ShardProblem = ShardProblem::CannotApply;
    let _: ShardProblem = ShardProblem::NoLeader;
    let _: ShardProblem = ShardProblem::Stalled;
    let _: ShardProblem = ShardProblem::DiskFull;
    let _: ShardProblem = ShardProblem::Restoring;
    let _: ShardProblem = ShardProblem::Diverged;
    let _: ShardProblem = ShardProblem::MemberMissing;
    let _: ShardProblem = ShardProblem::TooFewHosts;
    let _: ShardProblem = ShardProblem::TooFewZones;
    let _: ShardProblem = ShardProblem::OldMessage;
    let _: ShardProblem = ShardProblem::OldMove;
    implements!(ShardProblem: Clone + Copy + Debug + Eq + Ord + PartialEq + PartialOrd + Send + Serialize + Sync);
}

fn shard_view_api() {
    let _: u32 = any::<ShardView>().shard;
    let _: GroupId = any::<ShardView>().group;
    let _: Option<NodeId> = any::<ShardView>().leader_id;
    let _: Vec<NodeId> = any::<ShardView>().voters;
    let _: Vec<NodeId> = any::<ShardView>().missing;
    let _: Vec<String> = any::<ShardView>().zones;
    let _: Option<Vec<NodeId>> = any::<ShardView>().moving_to;
    let _: Option<Duration> = any::<ShardView>().moving_for;
    let _: Option<u64> = any::<ShardView>().entities;
    let _: Option<u64> = any::<ShardView>().size_bytes;
    let _: Option<u64> = any::<ShardView>().calls_per_second;
    let _: Option<u64> = any::<ShardView>().waiting_messages;
    let _: Option<u64> = any::<ShardView>().set_aside_messages;
    let _: Option<Duration> = any::<ShardView>().oldest_message_age;
    let _: Option<u32> = any::<ShardView>().oldest_message_to;
    let _: bool = any::<ShardView>().available;
    let _: Vec<ShardProblem> = any::<ShardView>().problems;
    let _: Option<String> = any::<ShardView>().detail;
    implements!(ShardView: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn done_api<M: actix::Message>() {
    let _: JobId = any::<Done<M>>().id;
    let _: M::Result = any::<Done<M>>().result;
    let _: Done<M> = Done::<M>::new(any::<JobId>(), any::<M::Result>());
}

fn job_api<M>() {
    let _: JobId = any::<Job<M>>().id;
    let _: u32 = any::<Job<M>>().attempt;
    let _: String = any::<Job<M>>().key;
    let _: M = any::<Job<M>>().message;
}

fn job_id_api() {
    implements!(JobId: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq + Hash + Ord + PartialEq);
    implements!(JobId: PartialOrd + Send + Serialize + Sync);
}

fn mirror_update_api<C>() {
    let _: u32 = any::<MirrorUpdate<C>>().shard;
    let _: u64 = any::<MirrorUpdate<C>>().old_position;
    let _: u64 = any::<MirrorUpdate<C>>().new_position;
    let _: bool = any::<MirrorUpdate<C>>().replaces_all;
    let _: Vec<(String, C)> = any::<MirrorUpdate<C>>().events;
}

fn entity_options_api() {
    let _: EntityOptions = EntityOptions::await_restore(any::<EntityOptions>());
    let _: EntityOptions = EntityOptions::take_spares(any::<EntityOptions>());
}

fn entity_options_await_hosts_api<A1: IntoIterator<Item = NodeId>>() {
    let _: EntityOptions = EntityOptions::await_hosts(any::<EntityOptions>(), any::<A1>());
}

fn scan_api<E: Entity>() {
    let _: Scan<E> = Scan::<E>::page_size(any::<Scan<E>>(), any::<u32>());
    let _: BoxStream<'static, Result<(String, E), EntityError>> = Scan::<E>::states(any::<Scan<E>>());
    let _: BoxStream<'static, Result<String, EntityError>> = Scan::<E>::keys(any::<Scan<E>>());
}

fn scan_ask_api<E: Entity, Q: actix::Message>()
where
    E: HandlesQuery<Q>,
{
    let _: BoxStream<'static, Result<(String, Q::Result), EntityError>> =
        Scan::<E>::ask::<Q>(any::<Scan<E>>(), any::<Q>());
}

fn failing_job_api() {
    let _: String = any::<FailingJob>().id;
    let _: String = any::<FailingJob>().entity_type;
    let _: String = any::<FailingJob>().key;
    let _: u32 = any::<FailingJob>().attempts;
    implements!(FailingJob: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn job_report_api() {
    let _: String = any::<JobReport>().job;
    let _: u64 = any::<JobReport>().count;
    let _: u64 = any::<JobReport>().bytes;
    let _: String = any::<JobReport>().oldest;
    let _: u64 = any::<JobReport>().ready;
    let _: u64 = any::<JobReport>().failing;
    let _: Vec<FailingJob> = any::<JobReport>().oldest_failing;
    implements!(JobReport: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn message_group_api() {
    let _: MessageState = any::<MessageGroup>().state;
    let _: Option<u32> = any::<MessageGroup>().to_shard;
    let _: String = any::<MessageGroup>().entity_type;
    let _: String = any::<MessageGroup>().kind;
    let _: u64 = any::<MessageGroup>().count;
    let _: u64 = any::<MessageGroup>().bytes;
    let _: Vec<(String, u64)> = any::<MessageGroup>().keys;
    implements!(MessageGroup: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn message_report_api() {
    let _: Vec<MessageGroup> = any::<MessageReport>().groups;
    let _: bool = any::<MessageReport>().is_estimated;
    let _: Vec<MessageFilter> = any::<MessageReport>().holds;
    implements!(MessageReport: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn message_state_api() {
    let _: MessageState = MessageState::Queued;
    let _: MessageState = MessageState::QueueFull;
    let _: MessageState = MessageState::SetAside;
    let _: MessageState = MessageState::Unreadable;
    let _: MessageState = MessageState::Released;
    implements!(MessageState: Clone + Copy + Debug + DeserializeOwned + Eq + Ord + PartialEq + PartialOrd + Send);
    implements!(MessageState: Serialize + Sync);
}

fn messages_in_doubt_api() {
    let _: u32 = any::<MessagesInDoubt>().from;
    let _: u32 = any::<MessagesInDoubt>().to;
    let _: u64 = any::<MessagesInDoubt>().lost;
    let _: u64 = any::<MessagesInDoubt>().unsent;
    let _: u64 = any::<MessagesInDoubt>().unconfirmed;
    implements!(MessagesInDoubt: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn message_filter_api() {
    let _: Option<String> = any::<MessageFilter>().entity_type;
    let _: Option<String> = any::<MessageFilter>().key;
    let _: Option<String> = any::<MessageFilter>().kind;
    implements!(MessageFilter: Clone + Debug + Default + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn message_filter_entity_type_api<A1: Into<String>>() {
    let _: MessageFilter = MessageFilter::entity_type(any::<MessageFilter>(), any::<A1>());
    let _: MessageFilter = MessageFilter::key(any::<MessageFilter>(), any::<A1>());
    let _: MessageFilter = MessageFilter::kind(any::<MessageFilter>(), any::<A1>());
}

fn sim_entity_cluster_api<T: EntityTypes>() {
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::salvage_onto(any::<SimEntityCluster<T>>(), any::<u64>());
}

fn sim_entity_cluster_run_upgrade_api<
    T: EntityTypes,
    Old: EntityTypes,
    A1: EntityWorkload<Old>,
    A2: EntityWorkload<T>,
>() {
    let _: Result<Report, Box<Failure>> = SimEntityCluster::<T>::run_upgrade::<Old>(
        any::<&SimEntityCluster<T>>(),
        any::<u64>(),
        any::<A1>(),
        any::<A2>(),
    );
}

fn entity_workload_api<T: EntityTypes, This: EntityWorkload<T>>() {
    local_future::<CheckResult>(This::background(any::<&This>(), any::<&SimCaller<T>>()));
    local_future::<CheckResult>(This::settle(any::<&This>(), any::<&SimCaller<T>>()));
}

fn sim_caller_api<T: EntityTypes>() {
    let _: Option<SalvageReport> = SimCaller::<T>::salvage(any::<&SimCaller<T>>());
    local_future::<bool>(SimCaller::<T>::stay_healthy(any::<&SimCaller<T>>(), any::<u32>(), any::<u32>()));
}

mod with_prelude {
    use raft_actor_entities::prelude::*;

    fn query_has_its_key(ctx: &QueryContext) -> String {
        ctx.key().to_string()
    }
}
