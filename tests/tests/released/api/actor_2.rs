//! Uses the public items at the root of `raft_actor`: part 2, from `HostBuilder` to `SnapshotError`.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::clock::Clock;
use raft_actor::consensus::{GroupId, LogIndex, LogPosition, NodeId, Settings, Term};
use raft_actor::log_storage::disk::Disk;
use raft_actor::log_storage::{LogError, MemoryLog};
use raft_actor::observer::Observer;
use raft_actor::state_machine::Owner;
use raft_actor::transport::{LocalNetwork, LocalTransport};
use raft_actor::{
    ApplyContext, GroupError, GroupOptions, HostBuilder, LocalCluster, LocalClusterBuilder, MachineError, NodeThread,
    Placement, QueueLimits, RaftHandle, RaftHost, Records, SnapshotError, StartError, StopReason,
};

use super::{Machine, any, future, iterator, take};

fn compile_check_of_host_builder() {
    let _: HostBuilder = HostBuilder::node(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::cluster(any::<HostBuilder>(), any::<&str>());
    let _: HostBuilder = HostBuilder::data_dir(any::<HostBuilder>(), any::<&str>());
    let _: HostBuilder = HostBuilder::in_memory(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::log_storage(any::<HostBuilder>(), any::<MemoryLog>());
    let _: HostBuilder = HostBuilder::log_segment_bytes(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::log_cache_bytes(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::repair_log(any::<HostBuilder>(), any::<bool>());
    let _: HostBuilder = HostBuilder::transport(any::<HostBuilder>(), any::<LocalTransport>());
    let _: HostBuilder = HostBuilder::peers(any::<HostBuilder>(), any::<Vec<(u64, &str)>>());
    let _: HostBuilder = HostBuilder::join(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::settings(any::<HostBuilder>(), any::<Settings>());
    let _: HostBuilder = HostBuilder::lease_reads(any::<HostBuilder>(), any::<u8>());
    let _: HostBuilder = HostBuilder::snapshot_every(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::snapshot_every_bytes(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::log_tail(any::<HostBuilder>(), any::<u64>());
    let _: HostBuilder = HostBuilder::queue_limits(any::<HostBuilder>(), any::<QueueLimits>());
    let _: HostBuilder = HostBuilder::session_lifetime(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::placement(any::<HostBuilder>(), any::<Placement>());
    let _: HostBuilder = HostBuilder::disk(any::<HostBuilder>(), any::<Arc<dyn Disk>>());
    let _: HostBuilder = HostBuilder::clock(any::<HostBuilder>(), any::<Clock>());
    let _: HostBuilder = HostBuilder::observer(any::<HostBuilder>(), any::<Arc<dyn Observer>>());
    let _: HostBuilder = HostBuilder::election_priority(any::<HostBuilder>(), any::<u8>());
    let _: HostBuilder = HostBuilder::seed(any::<HostBuilder>(), any::<u64>());
    future::<Result<RaftHandle<Machine>, StartError>>(HostBuilder::start(any::<HostBuilder>(), any::<Machine>()));
    future::<Result<RaftHost, StartError>>(HostBuilder::start_host(any::<HostBuilder>()));
    fn is<T: Default + Send>() {}
    is::<HostBuilder>();
}

fn compile_check_of_node_thread() {
    let _: std::io::Result<NodeThread> = NodeThread::spawn(any::<&str>());
    let _: bool = NodeThread::run(any::<&NodeThread>(), any::<fn()>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<NodeThread>();
}

fn compile_check_of_placement() {
    let _: Placement = Placement::own_threads();
    let _: Placement = Placement::on_thread(any::<&NodeThread>());
    let _: Placement = Placement::current_thread();
    let _: Placement = Placement::apply_inline(any::<Placement>());
    let _: Placement = Placement::busy_poll(any::<Placement>(), any::<Duration>());
    fn is<T: Clone + Default + Send + Sync + Debug>() {}
    is::<Placement>();
}

fn compile_check_of_raft_host() {
    let _: HostBuilder = RaftHost::builder();
    let _: NodeId = RaftHost::node(any::<&RaftHost>());
    let _: BTreeMap<GroupId, bool> = RaftHost::groups(any::<&RaftHost>());
    future::<Result<RaftHandle<Machine>, GroupError>>(RaftHost::create_group(
        any::<&RaftHost>(),
        any::<u64>(),
        any::<Machine>(),
        any::<GroupOptions>(),
    ));
    future::<Result<RaftHandle<Machine>, GroupError>>(RaftHost::open_group(
        any::<&RaftHost>(),
        any::<u64>(),
        any::<Machine>(),
        any::<GroupOptions>(),
    ));
    future::<Result<(), GroupError>>(RaftHost::destroy_group(any::<&RaftHost>(), any::<u64>()));
    future::<()>(RaftHost::shutdown(any::<&RaftHost>()));
    future::<StopReason>(RaftHost::stopped(any::<&RaftHost>()));
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<RaftHost>();
}

fn compile_check_of_start_error() {
    match any::<StartError>() {
        StartError::Settings { what } => take::<(String,)>((what,)),
        StartError::NotAPeer { node, peers } => take::<(NodeId, Vec<u64>)>((node, peers)),
        StartError::Log(a) => take::<(LogError,)>((a,)),
        StartError::Snapshot(a) => take::<(SnapshotError,)>((a,)),
        StartError::Machine(a) => take::<(MachineError,)>((a,)),
        StartError::SnapshotMissing { path, node, log_base, snapshot } => {
            take::<(PathBuf, NodeId, LogIndex, LogIndex)>((path, node, log_base, snapshot))
        }
        StartError::LogMissing { path, node } => take::<(PathBuf, NodeId)>((path, node)),
        StartError::NobodyToRepair { path, node } => take::<(PathBuf, NodeId)>((path, node)),
        StartError::OtherFounders { node, peers } => take::<(NodeId, Vec<u64>)>((node, peers)),
        StartError::MachineMismatch { applied, log_base, log_last } => {
            take::<(LogIndex, LogIndex, LogIndex)>((applied, log_base, log_last))
        }
        StartError::MachineDiverges { applied, in_log } => take::<(LogPosition, LogPosition)>((applied, in_log)),
        StartError::Transport { address, source } => take::<(String, std::io::Error)>((address, source)),
        StartError::Thread(a) => take::<(std::io::Error,)>((a,)),
        StartError::Crashed => {}
        _ => {}
    }
    take::<[StartError; 14]>([
        StartError::Settings { what: any::<String>() },
        StartError::NotAPeer { node: any::<NodeId>(), peers: any::<Vec<u64>>() },
        StartError::Log(any::<LogError>()),
        StartError::Snapshot(any::<SnapshotError>()),
        StartError::Machine(any::<MachineError>()),
        StartError::SnapshotMissing {
            path: any::<PathBuf>(),
            node: any::<NodeId>(),
            log_base: any::<LogIndex>(),
            snapshot: any::<LogIndex>(),
        },
        StartError::LogMissing { path: any::<PathBuf>(), node: any::<NodeId>() },
        StartError::NobodyToRepair { path: any::<PathBuf>(), node: any::<NodeId>() },
        StartError::OtherFounders { node: any::<NodeId>(), peers: any::<Vec<u64>>() },
        StartError::MachineMismatch {
            applied: any::<LogIndex>(),
            log_base: any::<LogIndex>(),
            log_last: any::<LogIndex>(),
        },
        StartError::MachineDiverges { applied: any::<LogPosition>(), in_log: any::<LogPosition>() },
        StartError::Transport { address: any::<String>(), source: any::<std::io::Error>() },
        StartError::Thread(any::<std::io::Error>()),
        StartError::Crashed,
    ]);
    fn is<
        T: From<MachineError> + From<SnapshotError> + From<LogError> + Send + Sync + std::error::Error + Debug + Display,
    >() {
    }
    is::<StartError>();
}

fn compile_check_of_local_cluster() {
    future::<Result<LocalCluster<Machine>, StartError>>(LocalCluster::<Machine>::start(any::<u64>()));
    let _: LocalClusterBuilder = LocalCluster::<Machine>::builder(any::<u64>());
    let _: Vec<NodeId> = LocalCluster::<Machine>::ids(any::<&LocalCluster<Machine>>());
    future::<Result<(), StartError>>(LocalCluster::<Machine>::join(any::<&mut LocalCluster<Machine>>(), any::<u64>()));
    let _: &RaftHandle<Machine> = LocalCluster::<Machine>::node(any::<&LocalCluster<Machine>>(), any::<u64>());
    iterator::<&RaftHandle<Machine>>(LocalCluster::<Machine>::running(any::<&LocalCluster<Machine>>()));
    future::<&RaftHandle<Machine>>(LocalCluster::<Machine>::leader(any::<&LocalCluster<Machine>>()));
    let _: &LocalNetwork = LocalCluster::<Machine>::network(any::<&LocalCluster<Machine>>());
    future::<()>(LocalCluster::<Machine>::stop(any::<&mut LocalCluster<Machine>>(), any::<u64>()));
    future::<Result<(), StartError>>(LocalCluster::<Machine>::restart(
        any::<&mut LocalCluster<Machine>>(),
        any::<u64>(),
    ));
    future::<()>(LocalCluster::<Machine>::shutdown(any::<LocalCluster<Machine>>()));
    fn is<T: Send + Sync>() {}
    is::<LocalCluster<Machine>>();
}

fn compile_check_of_local_cluster_builder() {
    let _: LocalClusterBuilder = LocalClusterBuilder::settings(any::<LocalClusterBuilder>(), any::<Settings>());
    let _: LocalClusterBuilder = LocalClusterBuilder::lease_reads(any::<LocalClusterBuilder>(), any::<u8>());
    let _: LocalClusterBuilder = LocalClusterBuilder::snapshot_every(any::<LocalClusterBuilder>(), any::<u64>());
    let _: LocalClusterBuilder = LocalClusterBuilder::snapshot_every_bytes(any::<LocalClusterBuilder>(), any::<u64>());
    let _: LocalClusterBuilder = LocalClusterBuilder::log_tail(any::<LocalClusterBuilder>(), any::<u64>());
    let _: LocalClusterBuilder = LocalClusterBuilder::queue_limits(any::<LocalClusterBuilder>(), any::<QueueLimits>());
    let _: LocalClusterBuilder = LocalClusterBuilder::durable(any::<LocalClusterBuilder>());
    let _: LocalClusterBuilder = LocalClusterBuilder::data_dir(any::<LocalClusterBuilder>(), any::<&str>());
    let _: LocalClusterBuilder = LocalClusterBuilder::apply_inline(any::<LocalClusterBuilder>());
    let _: LocalClusterBuilder = LocalClusterBuilder::seed(any::<LocalClusterBuilder>(), any::<u64>());
    future::<Result<LocalCluster<Machine>, StartError>>(LocalClusterBuilder::start(
        any::<LocalClusterBuilder>(),
        any::<fn() -> Machine>(),
    ));
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<LocalClusterBuilder>();
}

fn compile_check_of_apply_context() {
    let _: ApplyContext<'_> = ApplyContext::at(any::<LogPosition>());
    let _: LogIndex = ApplyContext::index(any::<&ApplyContext<'_>>());
    let _: Term = ApplyContext::term(any::<&ApplyContext<'_>>());
    ApplyContext::fail(any::<&mut ApplyContext<'_>>(), any::<std::io::Error>());
    fn is<T: Send + Sync + Debug>() {}
    is::<ApplyContext<'_>>();
}

fn compile_check_of_machine_error() {
    match any::<MachineError>() {
        MachineError::Failed { action, source } => take::<(&str, std::io::Error)>((action, source)),
        MachineError::Apply { index, source } => take::<(LogIndex, std::io::Error)>((index, source)),
        MachineError::Records { what } => take::<(&str,)>((what,)),
        MachineError::Version { found, supported } => take::<(u8, u8)>((found, supported)),
        MachineError::OtherGroup { found, expected } => take::<(Owner, Owner)>((found, expected)),
        MachineError::Apart { machine, records } => take::<(LogIndex, LogIndex)>((machine, records)),
        _ => {}
    }
    take::<[MachineError; 6]>([
        MachineError::Failed { action: any::<&str>(), source: any::<std::io::Error>() },
        MachineError::Apply { index: any::<LogIndex>(), source: any::<std::io::Error>() },
        MachineError::Records { what: any::<&str>() },
        MachineError::Version { found: any::<u8>(), supported: any::<u8>() },
        MachineError::OtherGroup { found: any::<Owner>(), expected: any::<Owner>() },
        MachineError::Apart { machine: any::<LogIndex>(), records: any::<LogIndex>() },
    ]);
    fn is<T: Send + Sync + std::error::Error + Debug + Display>() {}
    is::<MachineError>();
}

fn compile_check_of_records() {
    iterator::<(&[u8], Option<&[u8]>)>(Records::iter(any::<&Records>()));
    let _: LogIndex = Records::through(any::<&Records>());
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Records>();
}

fn compile_check_of_snapshot_error() {
    match any::<SnapshotError>() {
        SnapshotError::Io { action, path, source } => take::<(&str, PathBuf, std::io::Error)>((action, path, source)),
        SnapshotError::Machine { action, source } => take::<(&str, std::io::Error)>((action, source)),
        SnapshotError::Damaged { path, offset, what, advice } => {
            take::<(PathBuf, u64, &str, &str)>((path, offset, what, advice))
        }
        SnapshotError::Version { path, found, supported } => take::<(PathBuf, u32, u32)>((path, found, supported)),
        SnapshotError::Gap { offset, received, size_bytes } => take::<(u64, u64, u64)>((offset, received, size_bytes)),
        SnapshotError::Over { reason } => take::<(&str,)>((reason,)),
        _ => {}
    }
    take::<[SnapshotError; 6]>([
        SnapshotError::Io { action: any::<&str>(), path: any::<PathBuf>(), source: any::<std::io::Error>() },
        SnapshotError::Machine { action: any::<&str>(), source: any::<std::io::Error>() },
        SnapshotError::Damaged {
            path: any::<PathBuf>(),
            offset: any::<u64>(),
            what: any::<&str>(),
            advice: any::<&str>(),
        },
        SnapshotError::Version { path: any::<PathBuf>(), found: any::<u32>(), supported: any::<u32>() },
        SnapshotError::Gap { offset: any::<u64>(), received: any::<u64>(), size_bytes: any::<u64>() },
        SnapshotError::Over { reason: any::<&str>() },
    ]);
    fn is<T: Send + Sync + std::error::Error + Debug + Display>() {}
    is::<SnapshotError>();
}
