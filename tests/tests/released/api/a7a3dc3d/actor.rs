//! Uses the public items that a7a3dc3d added to `raft_actor`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use actix::Message;
use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::HeaderName;
use actix_web::middleware::Next;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use raft_actor::backup::{
    Backup, BackupEndCheck, BackupError, BackupInfo, BackupStream, NewCluster, RestoreReport, TakeBackupError,
};
use raft_actor::client::RequestError;
use raft_actor::collections::AskOutbox;
use raft_actor::consensus::{DesiredMembership, GroupId, LogIndex, LogPosition, NodeId, QuorumShortfall, Term};
use raft_actor::envelope::Envelope;
use raft_actor::events::{Event, Events};
use raft_actor::handle::{Ask, Call, Conflict, ConflictReason, StatusWatch};
use raft_actor::log_storage::disk::Disk;
use raft_actor::log_storage::sim_disk::SimDisk;
use raft_actor::log_storage::{Identity, LogError, LogStorage};
use raft_actor::messages::HandlesCommand;
use raft_actor::observer::Observer;
use raft_actor::recovery::{GroupRecovery, InspectedDamage, InspectedGroup, Inspection, RecoveryError, RecoveryReport};
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::transport::{Hello, Inbound, MembershipClaims, ProgramInfo, Refusal, Transport};
use raft_actor::web::{Metrics, PageOptions};
use raft_actor::{
    ApplyContext, CanStopError, GroupOptions, HostBuilder, LocalCluster, LocalClusterBuilder, MembershipError,
    NodeThread, Placement, QueryContext, RaftAdmin, RaftClient, RaftHandle, ReadError, Stamped, StartError,
    StateMachine, Status, StopReason, TransferError, View, WriteError, remote, web,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Machine, any, future, local_future, take};

fn apply_context_api() {
    let _: ApplyContext<'_> = ApplyContext::<'_>::for_test(any::<u64>(), any::<Duration>());
}

fn apply_context_stamp_api<T>() {
    let _: Stamped<T> = ApplyContext::<'_>::stamp::<T>(any::<&ApplyContext<'_>>(), any::<T>());
}

fn can_stop_error_api() {
    if let CanStopError::MajorityAtRisk { node, shortfall, .. } = any::<CanStopError>() {
        take::<(NodeId, QuorumShortfall)>((node, shortfall))
    }
    if let CanStopError::NotMember { node, .. } = any::<CanStopError>() {
        take::<NodeId>(node)
    }
    if let CanStopError::NoLeader { leader, .. } = any::<CanStopError>() {
        take::<Option<NodeId>>(leader)
    }
    let _ = matches!(any::<CanStopError>(), CanStopError::NoAnswer { .. });
    if let CanStopError::NodeStopped { reason, .. } = any::<CanStopError>() {
        take::<StopReason>(reason)
    }
    implements!(CanStopError: Clone + Error + Send + Sync + actix_web::ResponseError);
}

fn group_options_api() {
    let _: GroupOptions = GroupOptions::stagger_snapshots_from(any::<GroupOptions>(), any::<u64>());
    let _: GroupOptions = GroupOptions::spread_leaders(any::<GroupOptions>(), any::<bool>());
    let _: GroupOptions = GroupOptions::quiesce_after(any::<GroupOptions>(), any::<Duration>());
    let _: GroupOptions = GroupOptions::commands_version_max(any::<GroupOptions>(), any::<u32>());
    let _: GroupOptions = GroupOptions::waiters_max(any::<GroupOptions>(), any::<u32>());
}

fn host_builder_api<A: Into<String>>() {
    let _: HostBuilder = HostBuilder::found(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::program_version(any::<HostBuilder>(), any::<A>());
    let _: HostBuilder = HostBuilder::http_url(any::<HostBuilder>(), any::<A>());
    let _: HostBuilder = HostBuilder::stagger_snapshots_from(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::spread_leaders(any::<HostBuilder>(), any::<bool>());
    let _: HostBuilder = HostBuilder::quiesce_after(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::commands_version_max(any::<HostBuilder>(), any::<u32>());
    let _: HostBuilder = HostBuilder::waiters_max(any::<HostBuilder>(), any::<u32>());
    let _: Result<(), StartError> = HostBuilder::check(any::<&HostBuilder>());
}

fn local_cluster_api<A: Into<GroupId>, B: Into<NodeId>>() {
    let _: &RaftHandle<Machine> =
        LocalCluster::<Machine>::member(any::<&LocalCluster<Machine>>(), any::<A>(), any::<B>());
    local_future::<&RaftHandle<Machine>>(LocalCluster::<Machine>::leader_of(
        any::<&LocalCluster<Machine>>(),
        any::<A>(),
    ));
}

fn local_cluster_builder_api() {
    let _: LocalClusterBuilder =
        LocalClusterBuilder::stagger_snapshots_from(any::<LocalClusterBuilder>(), any::<u64>());
    let _: LocalClusterBuilder = LocalClusterBuilder::spread_leaders(any::<LocalClusterBuilder>(), any::<bool>());
    let _: LocalClusterBuilder = LocalClusterBuilder::quiesce_after(any::<LocalClusterBuilder>(), any::<Duration>());
    let _: LocalClusterBuilder = LocalClusterBuilder::commands_version_max(any::<LocalClusterBuilder>(), any::<u32>());
    let _: LocalClusterBuilder = LocalClusterBuilder::waiters_max(any::<LocalClusterBuilder>(), any::<u32>());
    let _: LocalClusterBuilder = LocalClusterBuilder::groups(any::<LocalClusterBuilder>(), any::<u64>());
}

fn membership_error_api() {
    if let MembershipError::MajorityAtRisk { shortfall, .. } = any::<MembershipError>() {
        take::<QuorumShortfall>(shortfall)
    }
}

fn placement_api() {
    let _: Placement = Placement::on_threads(any::<&[NodeThread]>());
    let _: Placement = Placement::group_threads(any::<Placement>(), any::<usize>());
}

fn query_context_api() {
    let _: QueryContext = QueryContext::for_test(any::<u64>(), any::<Duration>());
    let _: QueryContext = QueryContext::with_version(any::<QueryContext>(), any::<u32>());
    let _: LogIndex = QueryContext::index(any::<&QueryContext>());
    let _: Duration = QueryContext::time(any::<&QueryContext>());
    let _: u32 = QueryContext::version(any::<&QueryContext>());
    implements!(QueryContext: Copy + Debug + Default + Eq + Send + Sync);
}

fn raft_admin_api() {
    future::<Result<Backup, TakeBackupError>>(RaftAdmin::backup_local(any::<&RaftAdmin>()));
    future::<Result<BackupStream, TakeBackupError>>(RaftAdmin::stream_backup(any::<&RaftAdmin>()));
    future::<Result<BackupStream, TakeBackupError>>(RaftAdmin::stream_backup_local(any::<&RaftAdmin>()));
    let _: Vec<Conflict> = RaftAdmin::conflicts(any::<&RaftAdmin>());
    let _: bool = RaftAdmin::is_in_wrong_cluster(any::<&RaftAdmin>());
    let _: Vec<NodeId> = RaftAdmin::members_met(any::<&RaftAdmin>());
    let _: BTreeMap<NodeId, ProgramInfo> = RaftAdmin::programs(any::<&RaftAdmin>());
    future::<Result<(), CanStopError>>(RaftAdmin::can_stop(any::<&RaftAdmin>(), any::<NodeId>()));
    future::<Result<LogPosition, MembershipError>>(RaftAdmin::force_membership(
        any::<&RaftAdmin>(),
        any::<Option<DesiredMembership>>(),
        any::<DesiredMembership>(),
    ));
}

fn raft_handle_api() {
    let _: BoxFuture<'static, Result<u64, WriteError>> =
        RaftHandle::<Machine>::write_as_leader(any::<&RaftHandle<Machine>>(), any::<Term>(), any::<u64>());
    future::<Result<(), StopReason>>(RaftHandle::<Machine>::wait_for_version(
        any::<&RaftHandle<Machine>>(),
        any::<u32>(),
    ));
    implements!(RaftHandle<Machine>: RaftClient<Machine>);
}

fn raft_handle_call_as_leader_api<M: Message>()
where
    Machine: HandlesCommand<M>,
{
    let _: BoxFuture<'static, Result<M::Result, WriteError>> =
        RaftHandle::<Machine>::call_as_leader::<M>(any::<&RaftHandle<Machine>>(), any::<Term>(), any::<M>());
}

fn read_error_api() {
    if let ReadError::TooManyWaiters { max, .. } = any::<ReadError>() {
        take::<u32>(max)
    }
    implements!(ReadError: RequestError);
}

fn stamped_api() {
    let _: u64 = any::<Stamped<u64>>().value;
    let _: LogIndex = any::<Stamped<u64>>().index;
    let _: Duration = any::<Stamped<u64>>().time;
    implements!(Stamped<u64>: Copy + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn start_error_api() {
    let _ = StartError::SecondFounding { path: any::<PathBuf>(), member: any::<NodeId>() };
}

fn state_machine_api<T: StateMachine>() {
    let _: T::Answer = T::query_at(any::<&T>(), any::<&QueryContext>(), any::<T::Query>());
    let _: Option<(Duration, T::Command)> = T::alarm(any::<&T>(), any::<&QueryContext>());
    let _: usize = T::alarms_due(any::<&T>(), any::<Duration>());
    let _: bool = T::frees_space(any::<&T::Command>());
    let _: bool = T::checks_snapshots();
}

fn stop_reason_api() {
    let _ = StopReason::SecondFounding { member: any::<NodeId>() };
}

fn transfer_error_api() {
    implements!(TransferError: actix_web::ResponseError);
}

fn view_api<A: Fn(&QueryContext, ()) -> u64 + Send + Sync + 'static>() {
    let _: View<Machine> = View::<Machine>::with_context(any::<A>());
    let _: u64 = View::<Machine>::query_at(any::<&View<Machine>>(), any::<&QueryContext>(), any::<()>());
}

fn write_error_api() {
    if let WriteError::NotLeading { term, .. } = any::<WriteError>() {
        take::<Term>(term)
    }
    let _ = matches!(any::<WriteError>(), WriteError::BadResponse { .. });
    implements!(WriteError: RequestError);
}

fn backup_end_check_api() {
    BackupEndCheck::append(any::<&mut BackupEndCheck>(), any::<&[u8]>());
    let _: bool = BackupEndCheck::is_complete(any::<&BackupEndCheck>());
    implements!(BackupEndCheck: Debug + Default + Send + Sync);
}

fn backup_error_api() {
    let _ = BackupError::NotAFile { path: any::<PathBuf>() };
    let _ = BackupError::ClockBehind { index: any::<LogIndex>() };
}

fn backup_info_api() {
    let _: bool = any::<BackupInfo>().may_be_old;
}

fn backup_stream_api() {
    implements!(BackupStream: Debug + From<Backup> + Read + Send);
}

fn new_cluster_api() {
    let _: NewCluster = NewCluster::at(any::<NewCluster>(), any::<SystemTime>());
    let _: NewCluster = NewCluster::above(any::<NewCluster>(), any::<LogIndex>());
}

fn restore_report_api() {
    let _: LogIndex = any::<RestoreReport>().continues_above;
}

fn take_backup_error_api() {
    let _ = matches!(any::<TakeBackupError>(), TakeBackupError::NothingApplied { .. });
    implements!(TakeBackupError: actix_web::ResponseError);
}

fn events_api() {
    let _: BoxStream<'static, Arc<Event>> = Events::into_stream(any::<Events>());
}

fn ask_api() {
    let _ = Ask(any::<AskOutbox<u64>>());
    implements!(Ask<AskOutbox<u64>>: Debug + Message + Send + Sync);
}

fn call_api() {
    let _ = Call(any::<AskOutbox<u64>>());
    implements!(Call<AskOutbox<u64>>: Debug + Message + Send + Sync);
}

fn conflict_api() {
    let _: Option<NodeId> = any::<Conflict>().node_id;
    let _: ConflictReason = any::<Conflict>().reason;
    let _: bool = any::<Conflict>().refuses_this_node;
    implements!(Conflict: Clone + Debug + Display + Eq + Send + Serialize + Sync);
}

fn conflict_reason_api() {
    let _ = ConflictReason::OtherName;
    let _ = ConflictReason::OtherHistory;
    let _ = ConflictReason::OtherDisk;
    implements!(ConflictReason: Copy + Debug + Eq + Send + Serialize + Sync);
}

fn status_watch_api() {
    let _: BoxStream<'static, Arc<Status>> = StatusWatch::into_stream(any::<StatusWatch>());
}

fn identity_api() {
    implements!(Identity: Hash);
}

fn log_error_api() {
    if let LogError::ForeignLog { path, node, .. } = any::<LogError>() {
        take::<(PathBuf, NodeId)>((path, node))
    }
    if let LogError::Deleted { path, .. } = any::<LogError>() {
        take::<PathBuf>(path)
    }
}

fn log_storage_api<T: LogStorage>() {
    let _: u64 = T::reserve_bytes(any::<&T>());
    let _: u64 = T::reserve_left_bytes(any::<&T>());
    let _: Result<(), LogError> = T::lend_reserve(any::<&mut T>(), any::<bool>());
    let _: Result<bool, LogError> = T::shrink(any::<&mut T>());
}

fn disk_api<T: Disk>() {
    let _: std::io::Result<()> = T::check_writable(any::<&T>(), any::<&Path>());
    let _: bool = T::is_special(any::<&T>(), any::<&Path>());
    let _: bool = T::is_missing(any::<&T>(), any::<&Path>());
}

fn sim_disk_api() {
    let _: SimDisk = SimDisk::with_instant_syncs(any::<SimDisk>());
    let _: bool = SimDisk::was_killed_as_scheduled(any::<&SimDisk>());
    SimDisk::cancel_pending_faults(any::<&SimDisk>());
}

fn observer_api<T: Observer>() {
    T::on_send(any::<&T>(), any::<&Envelope>());
}

fn group_recovery_api() {
    let _: bool = any::<GroupRecovery>().may_have_lost_more;
}

fn inspected_group_api() {
    let _: bool = any::<InspectedGroup>().may_have_lost_more;
}

fn inspection_api() {
    let _: bool = any::<Inspection>().ends_abruptly;
}

fn recovery_error_api() {
    let _ = RecoveryError::NothingLeft { node: any::<NodeId>() };
}

fn recovery_report_api() {
    let _: Vec<InspectedDamage> = any::<RecoveryReport>().damage;
    let _: bool = any::<RecoveryReport>().ends_abruptly;
}

fn last_seen_answer_api() {
    let _: LogIndex = LastSeenAnswer::index(any::<&LastSeenAnswer>());
    implements!(LastSeenAnswer: Copy + Debug + Eq + Send + Sync);
}

fn observed_answer_api() {
    let _: ObservedAnswer = ObservedAnswer::new(any::<Bytes>(), any::<LogIndex>(), any::<Duration>());
    let _: ObservedAnswer = ObservedAnswer::unstamped(any::<Bytes>());
    let _: &Bytes = ObservedAnswer::answer(any::<&ObservedAnswer>());
    let _: LogIndex = ObservedAnswer::index(any::<&ObservedAnswer>());
    let _: Duration = ObservedAnswer::time(any::<&ObservedAnswer>());
    let _: LastSeenAnswer = ObservedAnswer::seen(any::<&ObservedAnswer>());
    let _: ObservedAnswer = ObservedAnswer::with_answer(any::<ObservedAnswer>(), any::<Bytes>());
    implements!(ObservedAnswer: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn hello_api() {
    implements!(Hello: Hash);
}

fn inbound_api<T: Inbound>() {
    T::still_refused(any::<&T>(), any::<NodeId>(), any::<&Refusal>());
}

fn membership_claims_api() {
    let _: Option<ProgramInfo> = any::<MembershipClaims>().program;
}

fn program_info_api() {
    let _: String = any::<ProgramInfo>().version;
    let _: Option<String> = any::<ProgramInfo>().http_url;
    implements!(ProgramInfo: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn transport_api<T: Transport>() {
    let _: Duration = T::reconnect_delay_max(any::<&T>());
}

fn metrics_api() {
    implements!(Metrics: actix_web::Responder);
}

fn page_options_api<A: Fn() -> BTreeMap<NodeId, String> + Send + Sync + 'static>() {
    let _: PageOptions = PageOptions::discover_nodes(any::<PageOptions>(), any::<A>());
}

fn functions_of_remote() {
    let _: Duration = remote::HOLD_MAX;
    let _: Bytes = remote::encode_observation(any::<&[u8]>(), any::<Option<LastSeenAnswer>>());
    let _: Bytes = remote::encode_ping();
}

fn functions_of_web<A: MessageBody>() {
    local_future::<Result<ServiceResponse<_>, actix_web::Error>>(web::allow_cross_origin(
        any::<ServiceRequest>(),
        any::<Next<A>>(),
    ));
    let _: bool = web::is_foreign_page(any::<&actix_web::HttpRequest>());
    let _: Option<HeaderName> = web::precondition(any::<&actix_web::HttpRequest>());
}
