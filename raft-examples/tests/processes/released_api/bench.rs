//! Uses the public items of `raft_examples::bench`.

use std::error::Error;
use std::fmt::Debug;
use std::path::PathBuf;
use std::str::FromStr;

use raft_actor::log_storage::LogError;
use raft_actor::{GroupError, StartError, StopReason, TransferError};
use raft_examples::bench;
use raft_examples::bench::BenchError;
use raft_examples::bench::options::{
    Axis, Command, Peer, RaftBench, Rate, ReadKind, StorageBench, Store, Threads, Through, Transport,
};
use serde::Serialize;

use super::{any, local_future};

fn compile_check_of_bench_error() {
    let _ = BenchError::Start { node: any::<u64>(), source: any::<StartError>() };
    let _ = BenchError::Stopped { node: any::<u64>(), reason: any::<StopReason>() };
    let _ = BenchError::NoLeader { seconds: any::<u64>() };
    let _ = BenchError::NoProgram { program: any::<PathBuf>() };
    let _ = BenchError::NotWithProcesses;
    let _ = BenchError::OnlyWithProcesses;
    let _ = BenchError::Group(any::<GroupError>());
    let _ = BenchError::SlowProcess;
    let _ = BenchError::TlsOnlyWithProcesses;
    let _ = BenchError::NoLeases;
    let _ = BenchError::WhosePeak;
    let _ = BenchError::SlowLeader(any::<TransferError>());
    let _ = BenchError::TooFewNodes { nodes: any::<u64>() };
    let _ = BenchError::PeerNotBuilt { peer: any::<&'static str>() };
    let _ = BenchError::PeerInMemoryOnly;
    let _ = BenchError::NoEtcd { program: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = BenchError::Peer { peer: any::<&'static str>(), reason: any::<String>() };
    let _ = BenchError::Irregular { rows: any::<usize>(), silence_ms: any::<u64>(), elections: any::<u64>() };
    let _ = BenchError::Plot { path: any::<PathBuf>(), reason: any::<String>() };
    let _ = BenchError::Log(any::<LogError>());
    let _ = BenchError::Io(any::<std::io::Error>());
    let _ = BenchError::NothingDone { clients: any::<usize>(), seconds: any::<u64>(), last: any::<String>() };
    implements!(BenchError: From<std::io::Error> + Error + From<GroupError> + From<LogError> + Send + Sync);
}

fn compile_check_of_axis() {
    let (Axis::Clients | Axis::Nodes | Axis::Payload | Axis::Reads | Axis::Groups) = any::<Axis>();
    implements!(Axis: Copy + Debug + Eq + Send + Sync + clap::ValueEnum);
}

fn compile_check_of_command() {
    let _ = Command::Plot { files: any::<Vec<PathBuf>>(), to: any::<PathBuf>(), x: any::<Axis>() };
    let _ = Command::Storage(any::<StorageBench>());
    let (Command::Plot { .. } | Command::Storage { .. }) = any::<Command>();
    implements!(Command: Clone + Debug + Send + clap::Subcommand + Sync);
}

fn compile_check_of_peer() {
    let (Peer::Openraft | Peer::Etcd) = any::<Peer>();
    implements!(Peer: Copy + Debug + Eq + Send + Serialize + Sync + clap::ValueEnum);
}

fn compile_check_of_raft_bench() {
    let _ = RaftBench {
        command: any::<Option<Command>>(),
        clients: any::<Vec<usize>>(),
        nodes: any::<Vec<u64>>(),
        payload: any::<Vec<usize>>(),
        store: any::<Store>(),
        transport: any::<Transport>(),
        threads: any::<Option<Threads>>(),
        busy_poll_us: any::<u64>(),
        seconds: any::<u64>(),
        entries: any::<Option<u64>>(),
        every: any::<Option<u64>>(),
        rate: any::<Option<Rate>>(),
        reads: any::<Vec<u32>>(),
        read_kind: any::<ReadKind>(),
        batch: any::<usize>(),
        repeat: any::<u32>(),
        peer: any::<Option<Peer>>(),
        etcd: any::<PathBuf>(),
        through: any::<Vec<Through>>(),
        tls: any::<bool>(),
        groups: any::<Option<u64>>(),
        failover: any::<Option<u32>>(),
        election_timeout_ms: any::<Option<u64>>(),
        snapshot_every: any::<Option<u64>>(),
        slow_follower: any::<Option<u32>>(),
        heartbeat_ms: any::<Option<u64>>(),
        data_dir: any::<Option<PathBuf>>(),
        json: any::<bool>(),
    };
    implements!(RaftBench: clap::Args + Clone + Debug + clap::Parser + Send + Sync);
}

fn compile_check_of_rate() {
    let _ = Rate::PerSecond(any::<f64>());
    let _ = Rate::PercentOfPeak(any::<f64>());
    let (Rate::PerSecond { .. } | Rate::PercentOfPeak { .. }) = any::<Rate>();
    implements!(Rate: Copy + Debug + FromStr + PartialEq + Send + Sync);
}

fn compile_check_of_read_kind() {
    let (ReadKind::Linearizable | ReadKind::Lease | ReadKind::Stale) = any::<ReadKind>();
    implements!(ReadKind: Copy + Debug + Eq + Send + Serialize + Sync + clap::ValueEnum);
}

fn compile_check_of_storage_bench() {
    let _ = StorageBench {
        batch: any::<Vec<u64>>(),
        payload: any::<usize>(),
        entries: any::<u64>(),
        keep: any::<u64>(),
        seconds: any::<u64>(),
        data_dir: any::<Option<PathBuf>>(),
        json: any::<bool>(),
    };
    implements!(StorageBench: clap::Args + Clone + Debug + Send + Sync);
}

fn compile_check_of_store() {
    let (Store::Memory | Store::Wal) = any::<Store>();
    implements!(Store: Copy + Debug + Eq + Send + Serialize + Sync + clap::ValueEnum);
}

fn compile_check_of_threads() {
    let (Threads::Nodes | Threads::One | Threads::Separate | Threads::Processes) = any::<Threads>();
    implements!(Threads: Copy + Debug + Eq + Send + Serialize + Sync + clap::ValueEnum);
}

fn compile_check_of_through() {
    let (Through::Client | Through::Http) = any::<Through>();
    implements!(Through: Copy + Debug + Eq + Send + Sync + clap::ValueEnum);
}

fn compile_check_of_transport() {
    let (Transport::Local | Transport::Tcp) = any::<Transport>();
    implements!(Transport: Copy + Debug + Eq + Send + Serialize + Sync + clap::ValueEnum);
}

fn functions_of_bench() {
    local_future::<Result<(), BenchError>>(bench::run(any::<RaftBench>()));
}
