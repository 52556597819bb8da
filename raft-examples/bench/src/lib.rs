//! Measures clusters whose nodes run in this process, or as processes of their own.
//!
//! In a closed loop, each client has one write in progress and sends the next one when it has the state machine's
//! answer. In an open loop, requests are sent on a schedule. Only requests that were committed and applied are counted.
//! The same work can also be measured on another system, in alternating runs.
//!
//! The package `raft-examples` builds the program `raft-bench` from this crate.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use raft_actor::log_storage::LogError;
use raft_actor::{GroupError, StartError, StopReason, TransferError};
use tempfile::TempDir;

pub mod bare_http;
mod certificates;
mod cluster;
mod comparison;
mod disk_latency;
mod distance;
pub mod entities;
mod failover;
mod groups;
mod heartbeat_gaps;
pub mod help_desk;
mod host_setup;
mod http_client;
mod key_sequence;
mod kv_protocol;
pub mod large_state;
mod load;
mod log_throughput;
pub mod maps;
pub mod options;
mod plot;
#[cfg(feature = "postgres")]
pub mod postgres;
mod process_cluster;
mod processes;
mod report;
mod resource_usage;
mod result_row;
pub mod services;
mod slow_transport;
#[cfg(feature = "sqlite")]
pub mod sqlite;
pub mod switch;
mod target_system;
pub mod waiters_and_timers;
mod write_counter;

use cluster::{Cluster, SLOW_TIMING};
use disk_latency::DiskLatencies;
use heartbeat_gaps::HeartbeatGaps;
use options::{
    ClientProtocol, Command, ComparedSystem, LogStorageKind, RaftBench, Rate, ReadKind, ThreadLayout, Transport,
};
use process_cluster::ProcessCluster;
use report::Report;
use resource_usage::{MemoryUsage, ResourceMeter};
use result_row::{MeasuredSystem, Row};

/// Why a benchmark has no results, or no reliable ones.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BenchError {
    /// A node of the cluster could not start.
    #[error("cannot start node {node}: {source}")]
    Start {
        /// The id of the node that could not start.
        node: u64,
        /// Why the node could not start.
        #[source]
        source: StartError,
    },
    /// A node stopped without being asked to.
    #[error("node {node} stopped while it was measured: {reason}")]
    Stopped {
        /// The id of the node that stopped.
        node: u64,
        /// Why the node stopped.
        reason: StopReason,
    },
    /// No leader was elected.
    #[error("no leader was elected within {seconds} s; is the election timeout ten times the heartbeat?")]
    NoLeader {
        /// How long the program waited for a leader, in seconds.
        seconds: u64,
    },
    /// The program of the nodes was not found.
    #[error(
        "the program of the nodes, {}, does not exist; build it: cargo build --profile {} -p raft-examples",
        program.display(), profile_of(program)
    )]
    NoProgram {
        /// The path at which the program of the nodes was expected.
        program: PathBuf,
    },
    /// This measurement needs the nodes in this process.
    #[error("--groups and --peer openraft need the nodes in this process: use --threads nodes, one or separate")]
    NotWithProcesses,
    /// This measurement needs the nodes as processes.
    #[error("--peer etcd and --through need each node to be a process: use --threads processes")]
    OnlyWithProcesses,
    /// A group could not be created.
    #[error("cannot create a group: {0}")]
    Group(#[from] GroupError),
    /// A slow follower needs the nodes in this process.
    #[error("--slow-follower needs the nodes in this process: use --threads nodes, one or separate")]
    SlowProcess,
    /// Only processes can be measured with TLS.
    #[error("--tls needs each node to be a process: use --threads processes")]
    TlsOnlyWithProcesses,
    /// One of the measured systems does not support lease reads.
    #[error("etcd and --through client do not support lease reads: use --through http without --peer etcd")]
    NoLeases,
    /// `--rate` is a percentage of the peak throughput, but this measurement has several peaks.
    #[error(
        "with --peer or --groups, several things are measured that have different peaks: give --rate a number, not a percentage"
    )]
    WhosePeak,
    /// The node that is to be slow is the leader, and the leadership could not be transferred.
    #[error("the node that is to be the slow follower leads, and no other node takes over; use --nodes 2 or more: {0}")]
    SlowLeader(TransferError),
    /// The cluster has too few nodes to survive the loss of one, so no failover can be measured.
    #[error("{nodes} nodes do not survive the loss of one; a failover needs --nodes 3 or more")]
    TooFewNodes {
        /// The requested number of nodes.
        nodes: u64,
    },
    /// The other system of the comparison is not part of this build.
    #[error(
        "this build cannot compare with {peer}; build one that can: cargo build --profile full -p raft-examples --features {peer}"
    )]
    PeerNotBuilt {
        /// The name of the system, which is also the name of the cargo feature.
        peer: &'static str,
    },
    /// The nodes of the other system can only pass their messages in memory.
    #[error("openraft itself contains no transport: use --transport local")]
    PeerInMemoryOnly,
    /// The program of the other system was not found.
    #[error(
        "cannot run {}: {source}; install etcd (on Debian the package etcd-server), or give its path with --etcd PROGRAM",
        program.display()
    )]
    NoEtcd {
        /// The path or name of the etcd program.
        program: PathBuf,
        /// Why the etcd program cannot be run.
        #[source]
        source: io::Error,
    },
    /// The other system of the comparison failed.
    #[error("{peer}: {reason}")]
    Peer {
        /// The name of the compared system that failed.
        peer: &'static str,
        /// The error that the compared system reported.
        reason: String,
    },
    /// The results are not reliable, because the cluster lost its leader, or its followers waited too long for a
    /// heartbeat.
    #[error(
        "{rows} of these rows are of clusters in trouble: a follower went up to {silence_ms} ms without word from its leader, \
         and {elections} elections took place; measure when the machine has nothing else to do, or with a longer \
         --election-timeout-ms"
    )]
    Irregular {
        /// The number of rows of results that are not reliable.
        rows: usize,
        /// The longest time that a follower heard nothing from its leader, in milliseconds.
        silence_ms: u64,
        /// The number of elections while these rows were measured.
        elections: u64,
    },
    /// The results in a file could not be drawn.
    #[error("cannot draw {}: {reason}", path.display())]
    Plot {
        /// Path of the file with the results, or the path or title of the picture.
        path: PathBuf,
        /// Why the results could not be drawn.
        reason: String,
    },
    /// The log failed in `raft-bench storage`, which measures a log without a node.
    #[error("{0}")]
    Log(#[from] LogError),
    /// The operating system refused a file, a port or a thread.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// No request was answered during the measurement.
    #[error("none of {clients} clients got an answer within {seconds} s; last error: {last}")]
    NothingDone {
        /// The number of clients that sent requests.
        clients: usize,
        /// The duration of the measurement in seconds.
        seconds: u64,
        /// The last error that a client got.
        last: String,
    },
}

/// Returns the cargo profile whose programs are in the directory of `program`.
fn profile_of(program: &Path) -> &str {
    match program.parent().and_then(Path::file_name).and_then(OsStr::to_str) {
        Some("debug") | None => "dev",
        Some(directory) => directory,
    }
}

/// Creates the directory for the files of one measurement, in `data_dir` or among the system's temporary files.
fn temporary_directory(data_dir: Option<&Path>) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix("raft-bench-").tempdir_in(data_dir.map_or_else(std::env::temp_dir, Path::to_owned))
}

/// Runs the requested measurement and prints its results.
///
/// # Errors
/// The reason why there are no results, or why the printed results are not reliable.
pub async fn run(options: RaftBench) -> Result<(), BenchError> {
    run_with_group_threads(options, 1).await
}

/// Like [`run`]. If there are many groups, each node spreads them over this many threads.
///
/// # Errors
/// As for [`run`].
pub async fn run_with_group_threads(mut options: RaftBench, group_threads: usize) -> Result<(), BenchError> {
    match &options.command {
        None => {}
        Some(Command::Plot { files, to, x }) => {
            for picture in plot::draw(files, to, *x)? {
                println!("{}", picture.display());
            }
            return Ok(());
        }
        Some(Command::Storage(storage)) => return log_throughput::run(storage, &mut Report::new(storage.json)),
    }
    if options.threads() == ThreadLayout::Processes {
        if options.groups.is_some() || options.peer == Some(ComparedSystem::Openraft) {
            return Err(BenchError::NotWithProcesses);
        }
        // Nodes that are processes always have their logs on disk and are connected with TCP.
        options.store = LogStorageKind::Wal;
        options.transport = Transport::Tcp;
    } else if options.peer == Some(ComparedSystem::Etcd) || !options.through.is_empty() {
        return Err(BenchError::OnlyWithProcesses);
    }
    if options.tls && options.threads() != ThreadLayout::Processes {
        return Err(BenchError::TlsOnlyWithProcesses);
    }
    if options.slow_follower.is_some() && options.threads() == ThreadLayout::Processes {
        return Err(BenchError::SlowProcess);
    }
    let ways = options.through();
    let knows_leases = match options.peer {
        Some(ComparedSystem::Etcd) => false,
        Some(ComparedSystem::Openraft) => true,
        None => options.threads() != ThreadLayout::Processes || !ways.contains(&ClientProtocol::Client),
    };
    if options.read_kind == ReadKind::Lease && !knows_leases {
        return Err(BenchError::NoLeases);
    }
    if matches!(options.rate, Some(Rate::PercentOfPeak(_))) && (options.peer.is_some() || options.groups.is_some()) {
        return Err(BenchError::WhosePeak);
    }
    let mut report = Report::new(options.json);
    for options in options.combinations() {
        measure_all(options, group_threads, &mut report).await?;
    }
    report.check_reliable()
}

/// Does the requested measurements, and prints a row of results for each.
async fn measure_all(options: RaftBench, group_threads: usize, report: &mut Report) -> Result<(), BenchError> {
    if let Some(kills) = options.failover {
        let row = failover::measure(&options, kills, report).await?;
        report.print_failover(&row);
        return Ok(());
    }
    if let Some(groups) = options.groups {
        return groups::run(&options, groups, group_threads, report).await;
    }
    if let Some(peer) = options.peer {
        return comparison::compare(&options, peer, report).await;
    }
    for clients in &options.clients {
        for through in options.through() {
            let mut options = options.clone();
            if let Some(Rate::PercentOfPeak(percent)) = options.rate {
                options.rate = None;
                let peak = measure_row(&options, *clients, through, report).await?;
                options.rate = Some(Rate::PerSecond(peak * percent / 100.0));
            }
            measure_row(&options, *clients, through, report).await?;
        }
    }
    Ok(())
}

/// Repeats a measurement as often as requested, and prints one row of results. Returns the operations per second.
async fn measure_row(
    options: &RaftBench,
    clients: usize,
    through: ClientProtocol,
    report: &mut Report,
) -> Result<f64, BenchError> {
    let mut runs = Vec::new();
    for run in 1..=options.repeat {
        report.show_progress(&format!("{clients} clients, run {run} of {}", options.repeat));
        runs.push(measure(options, clients, through).await?);
    }
    let row = Row::median_of(runs);
    report.print_row(&row);
    Ok(row.ops_per_s)
}

/// Measures the throughput once, on a new cluster.
async fn measure(options: &RaftBench, clients: usize, through: ClientProtocol) -> Result<Row, BenchError> {
    if options.threads() == ThreadLayout::Processes {
        return measure_processes(options, clients, through).await;
    }
    let memory = MemoryUsage::watch();
    let cluster = Cluster::start(options, SLOW_TIMING).await?;
    let mut leader = cluster.leader().await?;
    if cluster.is_slow(leader) {
        let handed_over = cluster.handle(leader).transfer_leadership(None).await;
        leader = handed_over.map_err(BenchError::SlowLeader)?.leader.get();
    }
    let log = cluster.handle(leader).admin().log_counts();
    let before = cluster.leader_contacts();
    let result = match cluster.clients_thread() {
        Some(thread) => {
            load::run_on_node_thread(thread, vec![cluster.handle(leader).clone()], options.clone(), clients).await?
        }
        None => load::run(&[cluster.handle(leader).clone()], options, clients, &ResourceMeter::default()).await?,
    };
    let memory = memory.read_peak();
    let heartbeats =
        HeartbeatGaps::between(&before, &cluster.leader_contacts(), options.timing(SLOW_TIMING).election_timeout_ms);
    let log_before = log;
    let log = cluster.handle(leader).admin().log_counts();
    let directory = cluster.shutdown().await;
    // Measure the disk before the directory is removed, because removing large files keeps the disk busy.
    let disk = match options.store {
        LogStorageKind::Wal => Some(DiskLatencies::measure(directory.path(), options.nodes())?),
        LogStorageKind::Memory => None,
    };
    let row = Row::new(options, MeasuredSystem::raft_actor(options), clients, &result, memory, disk);
    Ok(row.with_heartbeats(heartbeats).with_log(log_before, log))
}

/// Measures the throughput once, on a new cluster whose nodes are processes of their own. The clients run in this
/// process.
async fn measure_processes(options: &RaftBench, clients: usize, through: ClientProtocol) -> Result<Row, BenchError> {
    let memory = MemoryUsage::watch();
    let processes = ProcessCluster::start(options, SLOW_TIMING).await?;
    let meter = processes.resource_meter();
    let before = processes.leader_contacts();
    let result = match through {
        ClientProtocol::Http => load::run(&[processes.http_client().await?], options, clients, &meter).await?,
        ClientProtocol::Client => load::run(&[processes.client().await?], options, clients, &meter).await?,
    };
    let memory = memory.read_peak();
    let heartbeats =
        HeartbeatGaps::between(&before, &processes.leader_contacts(), options.timing(SLOW_TIMING).election_timeout_ms);
    let directory = processes.stop();
    let disk = DiskLatencies::measure(directory.path(), options.nodes())?;
    let system = MeasuredSystem { through: Some(through.name()), ..MeasuredSystem::raft_actor(options) };
    let row = Row::new(options, system, clients, &result, memory, Some(disk));
    Ok(row.with_heartbeats(heartbeats))
}
