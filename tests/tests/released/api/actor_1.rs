//! Uses the public items at the root of `raft_actor`: part 1, from `busy_poll` to `GroupOptions`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Handler, Message, Recipient};
use actix_web::{FromRequest, ResponseError};
use raft_actor::consensus::{
    GroupId, InvalidMembership, LogIndex, LogPosition, Membership, NodeId, Role, Settings, Term,
};
use raft_actor::events::Events;
use raft_actor::handle::{
    MembershipStatus, PeerStatus, PendingRead, PendingWrite, PendingWrites, RaftEvent, StatusWatch,
};
use raft_actor::log_storage::{LogCounts, LogError};
use raft_actor::remote::Sequence;
use raft_actor::{
    BecameCandidate, BecameFollower, BecameLeader, Gateway, GroupError, GroupOptions, Leadership, MachineError,
    MembershipError, NodeStopped, QueueLimits, RaftAdmin, RaftHandle, Read, ReadError, Session, SessionWrite,
    SnapshotError, StartError, StateMachine, Status, StopReason, TakeSnapshotError, TransferError, Write, WriteError,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Machine, any, future, local_future, take};

fn compile_check_of_busy_poll() {
    local_future::<()>(raft_actor::busy_poll(any::<Duration>()));
}

fn compile_check_of_became_candidate() {
    let it: BecameCandidate = BecameCandidate { term: any::<Term>() };
    let BecameCandidate { term: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Message + RaftEvent + Debug>() {}
    is::<BecameCandidate>();
}

fn compile_check_of_became_follower() {
    let it: BecameFollower = BecameFollower { term: any::<Term>(), leader: any::<Option<NodeId>>() };
    let BecameFollower { term: _, leader: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Message + RaftEvent + Debug>() {}
    is::<BecameFollower>();
}

fn compile_check_of_became_leader() {
    let it: BecameLeader = BecameLeader { term: any::<Term>() };
    let BecameLeader { term: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Message + RaftEvent + Debug>() {}
    is::<BecameLeader>();
}

fn compile_check_of_gateway() {
    fn is<T: Send + Sync + Actor + Handler<Read<Machine>> + Handler<Write<Machine>>>() {}
    is::<Gateway<Machine>>();
}

fn compile_check_of_leadership() {
    let it: Leadership = Leadership { leader: any::<NodeId>(), term: any::<Term>() };
    let Leadership { leader: _, term: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Leadership>();
}

fn compile_check_of_membership_error() {
    match any::<MembershipError>() {
        MembershipError::Invalid(a) => take::<(InvalidMembership,)>((a,)),
        MembershipError::InProgress { .. } => {}
        MembershipError::Superseded { .. } => {}
        MembershipError::Outdated { .. } => {}
        MembershipError::NotCaughtUp { waiting_for, .. } => take::<(Vec<NodeId>,)>((waiting_for,)),
        MembershipError::NoLeader { leader, .. } => take::<(Option<NodeId>,)>((leader,)),
        MembershipError::TimedOut { maybe_applied, .. } => take::<(bool,)>((maybe_applied,)),
        MembershipError::Unknown { .. } => {}
        MembershipError::NodeStopped { reason, maybe_applied, .. } => {
            take::<(StopReason, bool)>((reason, maybe_applied))
        }
        _ => {}
    }
    take::<[MembershipError; 1]>([MembershipError::Invalid(any::<InvalidMembership>())]);
    let _: bool = MembershipError::maybe_applied(any::<&MembershipError>());
    let _: Option<NodeId> = MembershipError::leader(any::<&MembershipError>());
    fn is<T: Clone + From<InvalidMembership> + Send + Sync + ResponseError + Error + Debug + Display>() {}
    is::<MembershipError>();
}

fn compile_check_of_node_stopped() {
    let it: NodeStopped = NodeStopped { reason: any::<StopReason>() };
    let NodeStopped { reason: _ } = it;
    fn is<T: Clone + Send + Sync + Message + RaftEvent + Debug>() {}
    is::<NodeStopped>();
}

fn compile_check_of_queue_limits() {
    let it: QueueLimits =
        QueueLimits { requests_max: any::<u64>(), bytes_max: any::<u64>(), command_bytes_max: any::<u64>() };
    let QueueLimits { requests_max: _, bytes_max: _, command_bytes_max: _ } = it;
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<QueueLimits>();
}

fn compile_check_of_raft_admin() {
    let _: RaftAdmin = RaftAdmin::with_timeout(any::<&RaftAdmin>(), any::<Duration>());
    let _: Arc<Status> = RaftAdmin::status(any::<&RaftAdmin>());
    let _: LogCounts = RaftAdmin::log_counts(any::<&RaftAdmin>());
    let _: StatusWatch = RaftAdmin::watch(any::<&RaftAdmin>());
    RaftAdmin::subscribe(any::<&RaftAdmin>(), any::<Recipient<BecameLeader>>());
    let _: Events = RaftAdmin::events(any::<&RaftAdmin>());
    future::<Result<LogPosition, MembershipError>>(RaftAdmin::change_membership(
        any::<&RaftAdmin>(),
        any::<Membership>(),
    ));
    future::<Result<LogPosition, MembershipError>>(RaftAdmin::replace_membership(
        any::<&RaftAdmin>(),
        any::<Membership>(),
        any::<Membership>(),
    ));
    future::<Result<LogIndex, TakeSnapshotError>>(RaftAdmin::snapshot(any::<&RaftAdmin>()));
    let _: Pin<Box<dyn Future<Output = Result<Leadership, TransferError>> + Send>> =
        RaftAdmin::transfer_leadership(any::<&RaftAdmin>(), any::<NodeId>());
    future::<()>(RaftAdmin::shutdown(any::<&RaftAdmin>()));
    future::<StopReason>(RaftAdmin::stopped(any::<&RaftAdmin>()));
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<RaftAdmin>();
}

fn compile_check_of_raft_handle() {
    let _: PendingWrite<Machine> =
        RaftHandle::<Machine>::write(any::<&RaftHandle<Machine>>(), any::<<Machine as StateMachine>::Command>());
    let _: PendingWrites<Machine> = RaftHandle::<Machine>::write_many(
        any::<&RaftHandle<Machine>>(),
        any::<Vec<<Machine as StateMachine>::Command>>(),
    );
    let _: PendingRead<Machine> =
        RaftHandle::<Machine>::read(any::<&RaftHandle<Machine>>(), any::<<Machine as StateMachine>::Query>());
    let _: PendingRead<Machine> =
        RaftHandle::<Machine>::read_lease(any::<&RaftHandle<Machine>>(), any::<<Machine as StateMachine>::Query>());
    let _: PendingRead<Machine> =
        RaftHandle::<Machine>::read_local(any::<&RaftHandle<Machine>>(), any::<<Machine as StateMachine>::Query>());
    let _: RaftHandle<Machine> = RaftHandle::<Machine>::with_timeout(any::<&RaftHandle<Machine>>(), any::<Duration>());
    let _: Addr<Gateway<Machine>> = RaftHandle::<Machine>::addr(any::<&RaftHandle<Machine>>());
    future::<Result<LogIndex, TakeSnapshotError>>(RaftHandle::<Machine>::snapshot(any::<&RaftHandle<Machine>>()));
    future::<Result<LogPosition, MembershipError>>(RaftHandle::<Machine>::change_membership(
        any::<&RaftHandle<Machine>>(),
        any::<Membership>(),
    ));
    let _: Pin<Box<dyn Future<Output = Result<Leadership, TransferError>> + Send>> =
        RaftHandle::<Machine>::transfer_leadership(any::<&RaftHandle<Machine>>(), any::<NodeId>());
    let _: RaftAdmin = RaftHandle::<Machine>::admin(any::<&RaftHandle<Machine>>());
    let _: Arc<Status> = RaftHandle::<Machine>::status(any::<&RaftHandle<Machine>>());
    let _: LogCounts = RaftHandle::<Machine>::log_counts(any::<&RaftHandle<Machine>>());
    let _: StatusWatch = RaftHandle::<Machine>::watch(any::<&RaftHandle<Machine>>());
    RaftHandle::<Machine>::subscribe(any::<&RaftHandle<Machine>>(), any::<Recipient<BecameLeader>>());
    let _: Events = RaftHandle::<Machine>::events(any::<&RaftHandle<Machine>>());
    future::<()>(RaftHandle::<Machine>::shutdown(any::<&RaftHandle<Machine>>()));
    future::<StopReason>(RaftHandle::<Machine>::stopped(any::<&RaftHandle<Machine>>()));
    let _: Session<Machine> = RaftHandle::<Machine>::session(any::<&RaftHandle<Machine>>());
    let _: SessionWrite<Machine> = RaftHandle::<Machine>::write_once(
        any::<&RaftHandle<Machine>>(),
        any::<&str>(),
        any::<u64>(),
        any::<<Machine as StateMachine>::Command>(),
    );
    let _: SessionWrite<Machine> = RaftHandle::<Machine>::write_sequenced(
        any::<&RaftHandle<Machine>>(),
        any::<Sequence<'_>>(),
        any::<<Machine as StateMachine>::Command>(),
    );
    fn is<T: Clone + Send + Sync + FromRequest + Debug>() {}
    is::<RaftHandle<Machine>>();
}

fn compile_check_of_read() {
    let Read(_) = Read::<Machine>(any::<<Machine as StateMachine>::Query>());
    fn is<T: Send + Sync + Message>() {}
    is::<Read<Machine>>();
}

fn compile_check_of_read_error() {
    match any::<ReadError>() {
        ReadError::NoLeader { leader, .. } => take::<(Option<NodeId>,)>((leader,)),
        ReadError::Overloaded { .. } => {}
        ReadError::TimedOut { .. } => {}
        ReadError::ShuttingDown { .. } => {}
        ReadError::NodeStopped { reason, .. } => take::<(StopReason,)>((reason,)),
        ReadError::BadRequest { .. } => {}
        ReadError::CannotApply { index, .. } => take::<(LogIndex,)>((index,)),
        ReadError::QueryPanicked { .. } => {}
        _ => {}
    }
    let _: Option<NodeId> = ReadError::leader(any::<&ReadError>());
    let _: bool = ReadError::maybe_applied(any::<&ReadError>());
    fn is<T: Clone + Send + Sync + ResponseError + Error + Debug + Display>() {}
    is::<ReadError>();
}

fn compile_check_of_session() {
    let _: SessionWrite<Machine> =
        Session::<Machine>::write(any::<&Session<Machine>>(), any::<<Machine as StateMachine>::Command>());
    let _: Arc<str> = Session::<Machine>::client(any::<&Session<Machine>>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<Session<Machine>>();
}

fn compile_check_of_session_write() {
    fn is<T: Future<Output = Result<<Machine as StateMachine>::Response, WriteError>> + Send + Sync + Unpin + Debug>() {
    }
    is::<SessionWrite<Machine>>();
}

fn compile_check_of_status() {
    let Status {
        node_id,
        cluster,
        role,
        term,
        leader_id,
        rests,
        damaged,
        commit_index,
        last_applied,
        last_log_index,
        durable_index,
        snapshot_index,
        first_log_index,
        voters,
        learners,
        addresses,
        changing_to,
        peers,
        longest_silence,
        ..
    } = any::<Status>();
    let _: (
        NodeId,
        Arc<str>,
        Role,
        Term,
        Option<NodeId>,
        bool,
        bool,
        LogIndex,
        LogIndex,
        LogIndex,
        LogIndex,
        LogIndex,
        LogIndex,
        Vec<NodeId>,
        Vec<NodeId>,
        BTreeMap<NodeId, String>,
        Option<MembershipStatus>,
        BTreeMap<NodeId, PeerStatus>,
        Duration,
    ) = (
        node_id,
        cluster,
        role,
        term,
        leader_id,
        rests,
        damaged,
        commit_index,
        last_applied,
        last_log_index,
        durable_index,
        snapshot_index,
        first_log_index,
        voters,
        learners,
        addresses,
        changing_to,
        peers,
        longest_silence,
    );
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + Debug>() {}
    is::<Status>();
}

fn compile_check_of_stop_reason() {
    match any::<StopReason>() {
        StopReason::ShutDown => {}
        StopReason::Dropped => {}
        StopReason::ApplyPanicked { index, message } => take::<(LogIndex, Arc<str>)>((index, message)),
        StopReason::Log(a) => take::<(Arc<LogError>,)>((a,)),
        StopReason::Snapshot(a) => take::<(Arc<SnapshotError>,)>((a,)),
        StopReason::Machine(a) => take::<(Arc<MachineError>,)>((a,)),
        StopReason::Broken { violation } => take::<(Arc<str>,)>((violation,)),
        StopReason::Lost { part } => take::<(&str,)>((part,)),
        _ => {}
    }
    take::<[StopReason; 8]>([
        StopReason::ShutDown,
        StopReason::Dropped,
        StopReason::ApplyPanicked { index: any::<LogIndex>(), message: any::<Arc<str>>() },
        StopReason::Log(any::<Arc<LogError>>()),
        StopReason::Snapshot(any::<Arc<SnapshotError>>()),
        StopReason::Machine(any::<Arc<MachineError>>()),
        StopReason::Broken { violation: any::<Arc<str>>() },
        StopReason::Lost { part: any::<&str>() },
    ]);
    fn is<T: Clone + Send + Sync + Error + Debug + Display>() {}
    is::<StopReason>();
}

fn compile_check_of_take_snapshot_error() {
    match any::<TakeSnapshotError>() {
        TakeSnapshotError::Failed(a) => take::<(Arc<SnapshotError>,)>((a,)),
        TakeSnapshotError::TimedOut { .. } => {}
        TakeSnapshotError::NodeStopped { reason, .. } => take::<(StopReason,)>((reason,)),
        _ => {}
    }
    take::<[TakeSnapshotError; 1]>([TakeSnapshotError::Failed(any::<Arc<SnapshotError>>())]);
    fn is<T: Clone + Send + Sync + ResponseError + Error + Debug + Display>() {}
    is::<TakeSnapshotError>();
}

fn compile_check_of_transfer_error() {
    match any::<TransferError>() {
        TransferError::NotVoter { to, .. } => take::<(NodeId,)>((to,)),
        TransferError::NobodyElse { .. } => {}
        TransferError::InProgress { to, .. } => take::<(NodeId,)>((to,)),
        TransferError::TimedOut { .. } => {}
        TransferError::Superseded { leader, term, .. } => take::<(NodeId, Term)>((leader, term)),
        TransferError::NoLeader { leader, .. } => take::<(Option<NodeId>,)>((leader,)),
        TransferError::NodeStopped { reason, .. } => take::<(StopReason,)>((reason,)),
        _ => {}
    }
    fn is<T: Clone + Send + Sync + Error + Debug + Display>() {}
    is::<TransferError>();
}

fn compile_check_of_write() {
    let Write(_) = Write::<Machine>(any::<<Machine as StateMachine>::Command>());
    fn is<T: Send + Sync + Message>() {}
    is::<Write<Machine>>();
}

fn compile_check_of_write_error() {
    match any::<WriteError>() {
        WriteError::NoLeader { leader, .. } => take::<(Option<NodeId>,)>((leader,)),
        WriteError::Overloaded { .. } => {}
        WriteError::TimedOut { maybe_applied, .. } => take::<(bool,)>((maybe_applied,)),
        WriteError::ShuttingDown { .. } => {}
        WriteError::NodeStopped { reason, maybe_applied, .. } => take::<(StopReason, bool)>((reason, maybe_applied)),
        WriteError::BadRequest { .. } => {}
        WriteError::TooLarge { bytes, bytes_max, .. } => take::<(u64, u64)>((bytes, bytes_max)),
        WriteError::CannotApply { index, .. } => take::<(LogIndex,)>((index,)),
        WriteError::SessionExpired { .. } => {}
        WriteError::Unknown { .. } => {}
        _ => {}
    }
    let _: bool = WriteError::maybe_applied(any::<&WriteError>());
    let _: Option<NodeId> = WriteError::leader(any::<&WriteError>());
    fn is<T: Clone + Send + Sync + ResponseError + Error + Debug + Display>() {}
    is::<WriteError>();
}

fn compile_check_of_group_error() {
    match any::<GroupError>() {
        GroupError::Exists { group } => take::<(GroupId,)>((group,)),
        GroupError::Unknown { group } => take::<(GroupId,)>((group,)),
        GroupError::Running { group } => take::<(GroupId,)>((group,)),
        GroupError::Destroyed { group } => take::<(GroupId,)>((group,)),
        GroupError::Busy { group } => take::<(GroupId,)>((group,)),
        GroupError::Start(a) => take::<(StartError,)>((a,)),
        GroupError::HostStopped => {}
        _ => {}
    }
    take::<[GroupError; 7]>([
        GroupError::Exists { group: any::<GroupId>() },
        GroupError::Unknown { group: any::<GroupId>() },
        GroupError::Running { group: any::<GroupId>() },
        GroupError::Destroyed { group: any::<GroupId>() },
        GroupError::Busy { group: any::<GroupId>() },
        GroupError::Start(any::<StartError>()),
        GroupError::HostStopped,
    ]);
    fn is<T: From<StartError> + Send + Sync + Error + Debug + Display>() {}
    is::<GroupError>();
}

fn compile_check_of_group_options() {
    let _: GroupOptions = GroupOptions::members(any::<GroupOptions>(), any::<Vec<(u64, &str)>>());
    let _: GroupOptions = GroupOptions::join(any::<GroupOptions>());
    let _: GroupOptions = GroupOptions::settings(any::<GroupOptions>(), any::<Settings>());
    let _: GroupOptions = GroupOptions::lease_reads(any::<GroupOptions>(), any::<u8>());
    let _: GroupOptions = GroupOptions::snapshot_every(any::<GroupOptions>(), any::<u64>());
    let _: GroupOptions = GroupOptions::log_tail(any::<GroupOptions>(), any::<u64>());
    let _: GroupOptions = GroupOptions::queue_limits(any::<GroupOptions>(), any::<QueueLimits>());
    let _: GroupOptions = GroupOptions::session_lifetime(any::<GroupOptions>(), any::<Duration>());
    let _: GroupOptions = GroupOptions::rest_after(any::<GroupOptions>(), any::<Duration>());
    fn is<T: Clone + Default + Send + Sync + Debug>() {}
    is::<GroupOptions>();
}
