//! Measures how long a cluster has no leader after it has lost one.

use std::time::{Duration, Instant};

use bytes::Bytes;

use super::BenchError;
use super::cluster::Cluster;
use super::options::{LogStorageKind, RaftBench, ThreadLayout, Timing};
use super::process_cluster::ProcessCluster;
use super::report::Report;
use super::result_row::{FailoverRow, rounded};
use super::target_system::Target;
use super::write_counter::Payload;

/// A short election timeout and heartbeat interval, as for a local network.
pub(super) const FAST_TIMING: Timing = Timing { election_timeout_ms: 100, heartbeat_ms: 10 };

/// The time between two failures. A client that loses several connections in a short time waits longer and longer
/// before it connects again. After this time it has forgotten the last loss.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(1);

/// How long to wait until a write is accepted. After that, the measurement fails.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Kills the leader `times` times.
///
/// Durable nodes are started again with their data each time. A node whose log was in memory would return with a wiped
/// disk, so these measurements use a new cluster each time.
///
/// # Errors
/// If no other node takes over.
pub(super) async fn measure(options: &RaftBench, times: u32, report: &Report) -> Result<FailoverRow, BenchError> {
    if options.nodes() < 3 {
        return Err(BenchError::TooFewNodes { nodes: options.nodes() });
    }
    let settings = options.settings(FAST_TIMING);
    let mut outages = if options.threads() == ThreadLayout::Processes {
        measure_processes(options, times, report).await?
    } else {
        measure_local_nodes(options, times, report).await?
    };
    outages.sort_unstable();
    let milliseconds = |outage: &Duration| rounded(outage.as_secs_f64() * 1000.0, 10.0);
    Ok(FailoverRow {
        system: "raft-actor",
        store: options.store,
        transport: options.transport,
        nodes: options.nodes(),
        failovers: outages.len(),
        election_timeout_ms: settings.election_timeout_ms_min,
        heartbeat_ms: settings.heartbeat_ms,
        median_ms: milliseconds(&outages[outages.len() / 2]),
        min_ms: milliseconds(&outages[0]),
        max_ms: milliseconds(&outages[outages.len() - 1]),
    })
}

/// Measures nodes in this process.
async fn measure_local_nodes(options: &RaftBench, times: u32, report: &Report) -> Result<Vec<Duration>, BenchError> {
    let mut outages = Vec::new();
    let mut cluster = Cluster::start(options, FAST_TIMING).await?;
    for kill in 1..=times {
        report.show_progress(&format!("failover {kill} of {times}"));
        let leader = cluster.leader().await?;
        write_until_accepted(cluster.handle(leader)).await?;
        cluster.wait_until_applied().await;
        outages.push(measure_one_failover(&mut cluster, leader).await?);
        match options.store {
            LogStorageKind::Wal => cluster.restart(leader).await?,
            LogStorageKind::Memory => {
                drop(cluster.shutdown().await);
                cluster = Cluster::start(options, FAST_TIMING).await?;
            }
        }
    }
    drop(cluster.shutdown().await);
    Ok(outages)
}

/// Measures nodes that are processes, with a client of the cluster. An outage lasts from the SIGKILL of the leader to
/// the next answer that the client gets.
async fn measure_processes(options: &RaftBench, times: u32, report: &Report) -> Result<Vec<Duration>, BenchError> {
    let mut outages = Vec::new();
    let mut processes = ProcessCluster::start(options, FAST_TIMING).await?;
    let client = processes.client().await?;
    for kill in 1..=times {
        report.show_progress(&format!("failover {kill} of {times}"));
        write_until_accepted(&client).await?;
        processes.wait_until_applied().await?;
        let leader = processes.leader().await?;
        tokio::time::sleep(SETTLE_TIME).await;
        let killed = Instant::now();
        processes.kill(leader);
        write_until_accepted(&client).await?;
        outages.push(killed.elapsed());
        processes.restart(leader)?;
    }
    drop(processes.stop());
    Ok(outages)
}

/// Kills the leader. Returns the time until another node has accepted a write.
async fn measure_one_failover(cluster: &mut Cluster, leader: u64) -> Result<Duration, BenchError> {
    let killed = Instant::now();
    // Wait until the leader has stopped. Before that, it might answer a write that another node forwards, which would
    // not be a failover.
    cluster.kill(leader).await;
    let survivors = cluster.running_nodes();
    // Use any of the other nodes, because a client does not know the next leader.
    let survivor = survivors[leader as usize % survivors.len()];
    write_until_accepted(cluster.handle(survivor)).await?;
    Ok(killed.elapsed())
}

/// Sends a write until it is accepted.
async fn write_until_accepted(target: &impl Target) -> Result<(), BenchError> {
    let give_up = Instant::now() + WRITE_TIMEOUT;
    loop {
        match target.write(Payload(Bytes::from_static(b"failover"))).await {
            Ok(()) => return Ok(()),
            Err(last) if Instant::now() > give_up => {
                return Err(BenchError::NothingDone { clients: 1, seconds: WRITE_TIMEOUT.as_secs(), last });
            }
            Err(_) => tokio::task::yield_now().await,
        }
    }
}
