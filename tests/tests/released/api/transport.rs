//! Uses the public items of `raft_transport`, except those for simulations.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::StateMachine;
use raft_actor::consensus::{GroupId, NodeId};
use raft_actor::transport::{Refusal, Transport};
use raft_transport::client::{
    AttemptError, ClientOptions, ConnectError, RemoteAnswer, RemoteAnswers, RemoteError, Trouble,
};
use raft_transport::{Count, RemoteClient, Tcp, TcpCounters, TcpOptions};

use super::{Machine, any, future, iterator, take};

fn compile_check_of_remote_client() {
    future::<Result<RemoteClient<Machine>, ConnectError>>(RemoteClient::<Machine>::connect(
        any::<&str>(),
        any::<Vec<&str>>(),
    ));
    future::<Result<RemoteClient<Machine>, ConnectError>>(RemoteClient::<Machine>::connect_with(
        any::<&str>(),
        any::<Vec<&str>>(),
        any::<ClientOptions>(),
    ));
    let _: RemoteAnswer<<Machine as StateMachine>::Response> =
        RemoteClient::<Machine>::write(any::<&RemoteClient<Machine>>(), any::<<Machine as StateMachine>::Command>());
    let _: RemoteAnswers<<Machine as StateMachine>::Response> = RemoteClient::<Machine>::write_many(
        any::<&RemoteClient<Machine>>(),
        any::<Vec<<Machine as StateMachine>::Command>>(),
    );
    let _: RemoteAnswer<<Machine as StateMachine>::Answer> =
        RemoteClient::<Machine>::read(any::<&RemoteClient<Machine>>(), any::<<Machine as StateMachine>::Query>());
    let _: RemoteAnswer<<Machine as StateMachine>::Answer> =
        RemoteClient::<Machine>::read_lease(any::<&RemoteClient<Machine>>(), any::<<Machine as StateMachine>::Query>());
    let _: RemoteAnswer<<Machine as StateMachine>::Answer> =
        RemoteClient::<Machine>::read_local(any::<&RemoteClient<Machine>>(), any::<<Machine as StateMachine>::Query>());
    let _: RemoteClient<Machine> = RemoteClient::<Machine>::session(any::<&RemoteClient<Machine>>());
    let _: RemoteClient<Machine> = RemoteClient::<Machine>::without_session(any::<&RemoteClient<Machine>>());
    let _: RemoteClient<Machine> =
        RemoteClient::<Machine>::with_timeout(any::<&RemoteClient<Machine>>(), any::<Duration>());
    let _: Option<NodeId> = RemoteClient::<Machine>::connected_to(any::<&RemoteClient<Machine>>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<RemoteClient<Machine>>();
}

fn compile_check_of_count() {
    match any::<Count>() {
        Count::MessagesIn => {}
        Count::BytesIn => {}
        Count::MessagesOut => {}
        Count::BytesOut => {}
        Count::Connected => {}
        Count::ConnectFailed => {}
        Count::ConnectRefused => {}
        Count::Disconnected => {}
        Count::DroppedUnconnected => {}
        Count::DroppedQueueFull => {}
        Count::DroppedUnsendable => {}
        Count::Accepted => {}
        Count::Admitted => {}
        Count::AcceptFailed => {}
        Count::HandshakeTimedOut => {}
        Count::HandshakeCrowdedOut => {}
        Count::HandshakeCutOff => {}
        Count::NotAHandshake => {}
        Count::RefusedCluster => {}
        Count::RefusedIncarnation => {}
        Count::RefusedTarget => {}
        Count::RefusedIdentity => {}
        Count::RefusedWiped => {}
        Count::RefusedBusy => {}
        Count::RefusedVersion => {}
        Count::RefusedOther => {}
        Count::ClosedTooMany => {}
        Count::ClosedReplaced => {}
        Count::ClosedFrameTooLarge => {}
        Count::ClosedFrameBroken => {}
        Count::ClosedMisaddressed => {}
        Count::ClosedByPeer => {}
        Count::IgnoredUnknownKind => {}
        Count::IgnoredMalformed => {}
        Count::BulkBytesIn => {}
        Count::BulkBytesOut => {}
        Count::BulkConnected => {}
        Count::BulkDisconnected => {}
        Count::BulkClosedIdle => {}
        Count::BulkDropped => {}
        Count::ClientsAdmitted => {}
        Count::RefusedCrowded => {}
        Count::ClosedSlowClient => {}
        Count::ClosedPresumptuous => {}
        _ => {}
    }
    take::<[Count; 44]>([
        Count::MessagesIn,
        Count::BytesIn,
        Count::MessagesOut,
        Count::BytesOut,
        Count::Connected,
        Count::ConnectFailed,
        Count::ConnectRefused,
        Count::Disconnected,
        Count::DroppedUnconnected,
        Count::DroppedQueueFull,
        Count::DroppedUnsendable,
        Count::Accepted,
        Count::Admitted,
        Count::AcceptFailed,
        Count::HandshakeTimedOut,
        Count::HandshakeCrowdedOut,
        Count::HandshakeCutOff,
        Count::NotAHandshake,
        Count::RefusedCluster,
        Count::RefusedIncarnation,
        Count::RefusedTarget,
        Count::RefusedIdentity,
        Count::RefusedWiped,
        Count::RefusedBusy,
        Count::RefusedVersion,
        Count::RefusedOther,
        Count::ClosedTooMany,
        Count::ClosedReplaced,
        Count::ClosedFrameTooLarge,
        Count::ClosedFrameBroken,
        Count::ClosedMisaddressed,
        Count::ClosedByPeer,
        Count::IgnoredUnknownKind,
        Count::IgnoredMalformed,
        Count::BulkBytesIn,
        Count::BulkBytesOut,
        Count::BulkConnected,
        Count::BulkDisconnected,
        Count::BulkClosedIdle,
        Count::BulkDropped,
        Count::ClientsAdmitted,
        Count::RefusedCrowded,
        Count::ClosedSlowClient,
        Count::ClosedPresumptuous,
    ]);
    let _: [Count; 44] = Count::ALL;
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Hash>() {}
    is::<Count>();
}

fn compile_check_of_tcp() {
    let _: std::io::Result<Tcp> = Tcp::bind(any::<&str>());
    let _: Tcp = Tcp::advertise(any::<Tcp>(), any::<&str>());
    let _: Tcp = Tcp::options(any::<Tcp>(), any::<TcpOptions>());
    let _: Arc<TcpCounters> = Tcp::counters(any::<&Tcp>());
    let _: SocketAddr = Tcp::local_addr(any::<&Tcp>());
    fn is<T: Send + Sync + Transport + Debug>() {}
    is::<Tcp>();
}

fn compile_check_of_tcp_counters() {
    let _: u64 = TcpCounters::queue_bytes_peak(any::<&TcpCounters>());
    let _: u64 = TcpCounters::bulk_queue_bytes_peak(any::<&TcpCounters>());
    let _: u64 = TcpCounters::get(any::<&TcpCounters>(), any::<Count>());
    iterator::<(Count, u64)>(TcpCounters::iter(any::<&TcpCounters>()));
    fn is<T: Send + Sync + Debug>() {}
    is::<TcpCounters>();
}

fn compile_check_of_tcp_options() {
    let it: TcpOptions = TcpOptions {
        frame_bytes_max: any::<u32>(),
        queue_bytes_max: any::<usize>(),
        bulk_queue_bytes_max: any::<usize>(),
        bulk_idle_timeout: any::<Duration>(),
        queue_messages_max: any::<usize>(),
        credit_bytes: any::<u32>(),
        handshake_timeout: any::<Duration>(),
        handshakes_max: any::<usize>(),
        connections_max: any::<usize>(),
        client_connections_max: any::<usize>(),
        client_queue_bytes_max: any::<usize>(),
        connect_timeout: any::<Duration>(),
        reconnect_delay_min: any::<Duration>(),
        reconnect_delay_max: any::<Duration>(),
        stall_timeout: any::<Duration>(),
    };
    let TcpOptions {
        frame_bytes_max: _,
        queue_bytes_max: _,
        bulk_queue_bytes_max: _,
        bulk_idle_timeout: _,
        queue_messages_max: _,
        credit_bytes: _,
        handshake_timeout: _,
        handshakes_max: _,
        connections_max: _,
        client_connections_max: _,
        client_queue_bytes_max: _,
        connect_timeout: _,
        reconnect_delay_min: _,
        reconnect_delay_max: _,
        stall_timeout: _,
    } = it;
    fn is<T: Clone + Default + Send + Sync + Debug>() {}
    is::<TcpOptions>();
}

fn compile_check_of_remote_answer() {
    fn is<T: Future<Output = Result<Machine, RemoteError>> + Send + Sync + Debug>() {}
    is::<RemoteAnswer<Machine>>();
}

fn compile_check_of_remote_answers() {
    fn is<T: Future<Output = Vec<Result<Machine, RemoteError>>> + Send + Sync + Unpin + Debug>() {}
    is::<RemoteAnswers<Machine>>();
}

fn compile_check_of_attempt_error() {
    match any::<AttemptError>() {
        AttemptError::TimedOut(a) => take::<(Duration,)>((a,)),
        AttemptError::Io(a) => take::<(Arc<std::io::Error>,)>((a,)),
        AttemptError::Unanswered(a) => take::<(Duration,)>((a,)),
        AttemptError::Refused(a) => take::<(Refusal,)>((a,)),
        AttemptError::NotANode => {}
        _ => {}
    }
    take::<[AttemptError; 5]>([
        AttemptError::TimedOut(any::<Duration>()),
        AttemptError::Io(any::<Arc<std::io::Error>>()),
        AttemptError::Unanswered(any::<Duration>()),
        AttemptError::Refused(any::<Refusal>()),
        AttemptError::NotANode,
    ]);
    fn is<T: Clone + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<AttemptError>();
}

fn compile_check_of_connect_error() {
    let _: &[(String, AttemptError)] = ConnectError::attempts(any::<&ConnectError>());
    fn is<T: Clone + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<ConnectError>();
}

fn compile_check_of_remote_error() {
    match any::<RemoteError>() {
        RemoteError::TimedOut { trouble, maybe_applied, .. } => take::<(Trouble, bool)>((trouble, maybe_applied)),
        RemoteError::Overloaded { .. } => {}
        RemoteError::BadRequest { .. } => {}
        RemoteError::TooLarge { bytes, bytes_max, .. } => take::<(u64, u64)>((bytes, bytes_max)),
        RemoteError::SessionExpired { maybe_applied, .. } => take::<(bool,)>((maybe_applied,)),
        RemoteError::Unknown { maybe_applied, .. } => take::<(bool,)>((maybe_applied,)),
        RemoteError::BadAnswer { maybe_applied, .. } => take::<(bool,)>((maybe_applied,)),
        RemoteError::Closed { maybe_applied, .. } => take::<(bool,)>((maybe_applied,)),
        _ => {}
    }
    let _: bool = RemoteError::maybe_applied(any::<&RemoteError>());
    fn is<T: Clone + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<RemoteError>();
}

fn compile_check_of_trouble() {
    match any::<Trouble>() {
        Trouble::Unconnected => {}
        Trouble::NoLeader => {}
        Trouble::Overloaded => {}
        Trouble::Unanswered => {}
        _ => {}
    }
    take::<[Trouble; 4]>([Trouble::Unconnected, Trouble::NoLeader, Trouble::Overloaded, Trouble::Unanswered]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + std::error::Error + Debug + Display>() {}
    is::<Trouble>();
}

fn compile_check_of_client_options() {
    let it: ClientOptions = ClientOptions {
        timeout: any::<Duration>(),
        group: any::<GroupId>(),
        requests_max: any::<usize>(),
        bytes_max: any::<usize>(),
        frame_bytes_max: any::<u32>(),
        connect_timeout: any::<Duration>(),
        handshake_timeout: any::<Duration>(),
        retry_delay_min: any::<Duration>(),
        retry_delay_max: any::<Duration>(),
        patience: any::<Duration>(),
        stall_timeout: any::<Duration>(),
    };
    let ClientOptions {
        timeout: _,
        group: _,
        requests_max: _,
        bytes_max: _,
        frame_bytes_max: _,
        connect_timeout: _,
        handshake_timeout: _,
        retry_delay_min: _,
        retry_delay_max: _,
        patience: _,
        stall_timeout: _,
    } = it;
    fn is<T: Clone + Default + Send + Sync + Debug>() {}
    is::<ClientOptions>();
}
