//! Uses the public items that 5cf14c36 added to `raft_actor_entities`.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::io;
use std::ops::{Deref, RangeInclusive};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::Stream;
use futures_util::stream::BoxStream;
use raft_actor::client::RequestError;
use raft_actor::group::{GroupId, NodeId};
use raft_actor::handle::MembershipError;
use raft_actor::host::StartError;
use raft_actor::{HostBuilder, RaftAdmin, RaftHost, ReadError, WriteError};
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller, SimEntityCluster};
use raft_actor_entities::{
    AdminError, BackupCheck, BackupSummary, CommandOf, Entities, Entity, EntityAdmin, EntityContext, EntityError,
    EntityHost, EntityOptions, EntityRef, EntityTypes, LocalEntityCluster, ShardActivity, ShardPlacement,
};
use raft_simulator::{Failure, Faults, Report};
use raft_transport::client::RemoteError;
use raft_transport::{LocalNetwork, RemoteClient};

use super::super::{any, future, local_future, take};

fn admin_error_api() {
    let _: AdminError = AdminError::Shard(any::<EntityError>());
    let _: AdminError = AdminError::DirectoryRead(any::<ReadError>());
    let _: AdminError = AdminError::DirectoryWrite(any::<WriteError>());
    let _: AdminError = AdminError::Membership(any::<MembershipError>());
    let _: AdminError = AdminError::LastHost(any::<NodeId>());
    let _ = matches!(any::<AdminError>(), AdminError::StillMoving { .. });
    let _ = matches!(any::<AdminError>(), AdminError::StillDelivering { .. });
    let _: AdminError = AdminError::Start(any::<StartError>());
    let _ = matches!(any::<AdminError>(), AdminError::Superseded { .. });
    if let AdminError::NotEmpty { has_this_backup, .. } = any::<AdminError>() {
        take::<bool>(has_this_backup)
    }
    if let AdminError::OtherShardCount { backup, cluster, .. } = any::<AdminError>() {
        take::<(u32, u32)>((backup, cluster))
    }
    let _ = matches!(any::<AdminError>(), AdminError::OtherBuild { .. });
    if let AdminError::BadBackup { what, offset, .. } = any::<AdminError>() {
        take::<(&'static str, u64)>((what, offset))
    }
    let _: AdminError = AdminError::Io(any::<io::Error>());
    implements!(AdminError: Debug + Display + Error + From<EntityError> + From<MembershipError> + From<ReadError>);
    implements!(AdminError: From<StartError> + From<WriteError> + From<io::Error> + Send + Sync);
}

fn backup_check_api() {
    let _: bool = BackupCheck::recognizes(any::<&[u8]>());
    let _: Result<(), AdminError> = BackupCheck::push(any::<&mut BackupCheck>(), any::<&[u8]>());
    let _: Result<BackupSummary, AdminError> = BackupCheck::finish(any::<BackupCheck>());
    implements!(BackupCheck: Debug + Default + Send + Sync);
}

fn backup_summary_api() {
    let _: String = any::<BackupSummary>().cluster;
    let _: u32 = any::<BackupSummary>().shards;
    let _: u64 = any::<BackupSummary>().entities;
    let _: u64 = any::<BackupSummary>().size_bytes;
    implements!(BackupSummary: Clone + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn entities_api<T: EntityTypes, E: Entity<Types = T>>() {
    future::<Result<Entities<T>, EntityError>>(Entities::<T>::through::<E>(any::<&RemoteClient<E>>()));
}

fn entities_entity_api<T: EntityTypes, E: Entity<Types = T>, A1: AsRef<str>>() {
    let _: EntityRef<E> = Entities::<T>::entity::<E>(any::<&Entities<T>>(), any::<A1>());
}

fn entities_with_timeout_api<T: EntityTypes>() {
    let _: Entities<T> = Entities::<T>::with_timeout(any::<&Entities<T>>(), any::<Duration>());
    future::<Result<(), EntityError>>(Entities::<T>::wait_for_version(any::<&Entities<T>>(), any::<u32>()));
    implements!(Entities<T>: Debug + Send + Sync);
}

fn entities_traits_api<T: Clone + EntityTypes>() {
    implements!(Entities<T>: Clone);
}

fn entity_api<This: Entity>() {
    let _: &'static str = This::NAME;
}

fn entity_admin_api() {
    let _: EntityAdmin = EntityAdmin::with_timeout(any::<&EntityAdmin>(), any::<Duration>());
    let _: &RaftHost = EntityAdmin::host(any::<&EntityAdmin>());
    let _: RaftAdmin = EntityAdmin::directory(any::<&EntityAdmin>());
    let _: Vec<ShardPlacement> = EntityAdmin::shards(any::<&EntityAdmin>());
    let _: Vec<NodeId> = EntityAdmin::draining(any::<&EntityAdmin>());
    future::<Result<ShardActivity, EntityError>>(EntityAdmin::activity(any::<&EntityAdmin>(), any::<u32>()));
    future::<Vec<ShardActivity>>(EntityAdmin::local_activity(any::<&EntityAdmin>()));
    future::<Result<(), AdminError>>(EntityAdmin::wait_until_balanced(any::<&EntityAdmin>()));
    future::<Result<(), AdminError>>(EntityAdmin::wait_until_delivered(any::<&EntityAdmin>()));
    future::<Result<BoxStream<'static, Result<Bytes, AdminError>>, AdminError>>(EntityAdmin::backup(
        any::<&EntityAdmin>(),
    ));
    implements!(EntityAdmin: Clone + Debug + Send + Sync);
}

fn entity_admin_add_host_api<A1: Into<NodeId> + Send>() {
    future::<Result<(), AdminError>>(EntityAdmin::add_host(any::<&EntityAdmin>(), any::<A1>(), any::<&str>()));
    future::<Result<(), AdminError>>(EntityAdmin::remove_host(any::<&EntityAdmin>(), any::<A1>()));
}

fn entity_admin_restore_api<A1: Stream<Item = io::Result<Bytes>> + Send>() {
    future::<Result<BackupSummary, AdminError>>(EntityAdmin::restore(
        any::<&EntityAdmin>(),
        any::<A1>(),
        any::<SystemTime>(),
    ));
}

fn entity_context_api<This: EntityContext>() {
    let _: &str = This::key(any::<&This>());
    let _: () = This::delete(any::<&mut This>());
    let _: This = This::for_entity(any::<This>(), any::<&str>());
}

fn entity_context_send_api<This: EntityContext, E: Entity, A1: AsRef<str>, A2: CommandOf<E>>() {
    let _: () = This::send::<E>(any::<&mut This>(), any::<A1>(), any::<A2>());
}

fn entity_error_api() {
    if let EntityError::TimedOut { shard, maybe_applied, .. } = any::<EntityError>() {
        take::<(u32, bool)>((shard, maybe_applied))
    }
    let _ = matches!(any::<EntityError>(), EntityError::NoShards { .. });
    if let EntityError::QueueFull { shard, .. } = any::<EntityError>() {
        take::<u32>(shard)
    }
    let _ = matches!(any::<EntityError>(), EntityError::Overloaded { .. });
    if let EntityError::DiskFull { shard, .. } = any::<EntityError>() {
        take::<u32>(shard)
    }
    let _ = matches!(any::<EntityError>(), EntityError::Restoring { .. });
    let _ = matches!(any::<EntityError>(), EntityError::BadRequest { .. });
    if let EntityError::TooLarge { bytes, bytes_max, .. } = any::<EntityError>() {
        take::<(usize, usize)>((bytes, bytes_max))
    }
    let _ = matches!(any::<EntityError>(), EntityError::QueryFailed { .. });
    if let EntityError::BadResponse { maybe_applied, .. } = any::<EntityError>() {
        take::<bool>(maybe_applied)
    }
    if let EntityError::HostStopped { maybe_applied, .. } = any::<EntityError>() {
        take::<bool>(maybe_applied)
    }
    let _: EntityError = EntityError::Remote(any::<RemoteError>());
    let _: bool = EntityError::maybe_applied(any::<&EntityError>());
    implements!(EntityError: Clone + Debug + Display + Error + From<RemoteError> + RequestError + Send + Sync);
}

fn entity_host_api<T: EntityTypes>() {
    future::<Result<EntityHost<T>, StartError>>(EntityHost::<T>::start(any::<HostBuilder>(), any::<EntityOptions>()));
    let _: &Entities<T> = EntityHost::<T>::entities(any::<&EntityHost<T>>());
    let _: &EntityAdmin = EntityHost::<T>::admin(any::<&EntityHost<T>>());
    future::<()>(EntityHost::<T>::shutdown(any::<&EntityHost<T>>()));
    implements!(EntityHost<T>: Send + Sync);
}

fn entity_host_traits_api<T: Debug + EntityTypes>() {
    implements!(EntityHost<T>: Debug);
}

fn entity_host_traits_more_api<T: Clone + EntityTypes>() {
    implements!(EntityHost<T>: Clone);
}

fn entity_options_api() {
    let _: EntityOptions = EntityOptions::new(any::<u32>());
    let _: EntityOptions = EntityOptions::replicas(any::<EntityOptions>(), any::<usize>());
    let _: EntityOptions = EntityOptions::rebuild_after(any::<EntityOptions>(), any::<Duration>());
    let _: EntityOptions = EntityOptions::moves_max(any::<EntityOptions>(), any::<usize>());
    let _: EntityOptions = EntityOptions::queue_bytes_max(any::<EntityOptions>(), any::<u64>());
    implements!(EntityOptions: Clone + Debug + Send + Sync);
}

fn entity_ref_api<E: Entity>() {
    let _: &str = EntityRef::<E>::key(any::<&EntityRef<E>>());
    implements!(EntityRef<E>: Debug + Send + Sync);
}

fn entity_ref_traits_api<E: Clone + Entity>()
where
    E::Types: Clone,
{
    implements!(EntityRef<E>: Clone);
}

fn local_entity_cluster_api<T: EntityTypes>() {
    future::<Result<LocalEntityCluster<T>, AdminError>>(LocalEntityCluster::<T>::start(
        any::<u64>(),
        any::<EntityOptions>(),
    ));
    let _: &LocalNetwork = LocalEntityCluster::<T>::network(any::<&LocalEntityCluster<T>>());
    future::<Result<(), AdminError>>(LocalEntityCluster::<T>::wait_until_delivered(any::<&LocalEntityCluster<T>>()));
    future::<()>(LocalEntityCluster::<T>::shutdown(any::<LocalEntityCluster<T>>()));
    implements!(LocalEntityCluster<T>: Send + Sync);
}

fn local_entity_cluster_node_api<T: EntityTypes, A1: Into<NodeId>>() {
    let _: &Entities<T> = LocalEntityCluster::<T>::node(any::<&LocalEntityCluster<T>>(), any::<A1>());
    let _: &EntityAdmin = LocalEntityCluster::<T>::admin(any::<&LocalEntityCluster<T>>(), any::<A1>());
}

fn local_entity_cluster_add_host_api<T: EntityTypes, A1: Into<NodeId> + Send>() {
    future::<Result<(), AdminError>>(LocalEntityCluster::<T>::add_host(
        any::<&mut LocalEntityCluster<T>>(),
        any::<A1>(),
    ));
    future::<()>(LocalEntityCluster::<T>::stop(any::<&mut LocalEntityCluster<T>>(), any::<A1>()));
    future::<Result<(), AdminError>>(LocalEntityCluster::<T>::restart(
        any::<&mut LocalEntityCluster<T>>(),
        any::<A1>(),
    ));
}

fn local_entity_cluster_traits_api<T: Debug + EntityTypes>() {
    implements!(LocalEntityCluster<T>: Debug);
}

fn shard_activity_api() {
    let _: NodeId = any::<ShardActivity>().leader;
    let _: u64 = any::<ShardActivity>().entities;
    let _: u64 = any::<ShardActivity>().waiting_messages;
    let _: u64 = any::<ShardActivity>().longest_queue_bytes;
    implements!(ShardActivity: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn shard_placement_api() {
    let _: u32 = any::<ShardPlacement>().shard;
    let _: GroupId = any::<ShardPlacement>().group;
    let _: Vec<NodeId> = any::<ShardPlacement>().members;
    let _: Option<Vec<NodeId>> = any::<ShardPlacement>().moving_to;
    let _: NodeId = any::<ShardPlacement>().planned_leader;
    implements!(ShardPlacement: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn shard_of_api() {
    let _: u32 = raft_actor_entities::shard_of(any::<&str>(), any::<u32>());
}

fn check_result_api() {
    let _: Result<(), Box<dyn Error>> = any::<CheckResult>();
}

fn entity_workload_api<T: EntityTypes, This: EntityWorkload<T>>() {
    local_future::<CheckResult>(This::request(any::<&This>(), any::<&SimCaller<T>>()));
    local_future::<CheckResult>(This::check(any::<&This>(), any::<&SimCaller<T>>()));
}

fn sim_caller_api<T: EntityTypes>() {
    let _: u64 = SimCaller::<T>::between(any::<&SimCaller<T>>(), any::<RangeInclusive<u64>>());
    let _: Duration = SimCaller::<T>::now(any::<&SimCaller<T>>());
    local_future::<()>(SimCaller::<T>::sleep(any::<&SimCaller<T>>(), any::<Duration>()));
    let _: &EntityAdmin = SimCaller::<T>::admin(any::<&SimCaller<T>>());
    let _: Option<Duration> = SimCaller::<T>::restored_from(any::<&SimCaller<T>>());
    let _: () = SimCaller::<T>::stall(any::<&SimCaller<T>>(), any::<Option<GroupId>>());
    implements!(SimCaller<T>: Debug + Deref);
}

fn sim_entity_cluster_api<T: EntityTypes>() {
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::of(any::<u64>(), any::<EntityOptions>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::faults(any::<SimEntityCluster<T>>(), any::<Faults>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::only_faults(any::<SimEntityCluster<T>>(), any::<Vec<usize>>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::fault_duration(any::<SimEntityCluster<T>>(), any::<Duration>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::clients(any::<SimEntityCluster<T>>(), any::<usize>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::zones(any::<SimEntityCluster<T>>(), any::<u64>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::restore_onto(any::<SimEntityCluster<T>>(), any::<u64>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::work_takes_no_time(any::<SimEntityCluster<T>>(), any::<bool>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::traced(any::<SimEntityCluster<T>>());
}

fn sim_entity_cluster_run_api<T: EntityTypes, A1: EntityWorkload<T>>() {
    let _: Result<Report, Box<Failure>> =
        SimEntityCluster::<T>::run(any::<&SimEntityCluster<T>>(), any::<u64>(), any::<A1>());
}

fn sim_entity_cluster_traits_api<T>() {
    implements!(SimEntityCluster<T>: Send + Sync);
}

fn sim_entity_cluster_traits_more_api<T: Debug>() {
    implements!(SimEntityCluster<T>: Debug);
}

fn sim_entity_cluster_traits_more_more_api<T: Clone>() {
    implements!(SimEntityCluster<T>: Clone);
}

/// An entity with the sections that 5cf14c36 added to `replicated_actor!`.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Room {
    later: raft_actor::prelude::Timers<Clean>,
    news: raft_actor::prelude::Feed<u64>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize, actix::Message)]
#[rtype(result = "()")]
struct Clean;

impl raft_actor::prelude::Update<Clean> for Room {
    fn update(&mut self, _: Clean, ctx: &mut raft_actor::ApplyContext<'_>) {
        ctx.send::<Self>("next", Clean);
    }
}

raft_actor::replicated_actor!(Room {
    commands { clean: Clean }
    timers { #[since(1)] later }
    feeds { news, }
    frees_space { clean, }
});
raft_actor_entities::entities!(pub(crate) Hotel { room: Room, });

impl EntityWorkload<Hotel> for Clean {
    async fn request(&self, caller: &SimCaller<Hotel>) -> CheckResult {
        implements!(EntityRef<Room>: raft_actor::RaftClient<Room>);
        take::<&Entities<Hotel>>(caller);
        Ok(())
    }
}
