//! Compares this system with another one. They do the same work in alternating runs.
//!
//! The clients, the payload, the warm-up and the clock use the same code for both systems. If the other system can be
//! placed on threads in several ways, all of them are measured, and the one with the best median counts.

use serde::Serialize;

use super::options::{ClientProtocol, ComparedSystem, LogStorageKind, RaftBench, ThreadLayout, Transport};
use super::report::Report;
use super::resource_usage::MemoryUsage;
use super::result_row::{MeasuredSystem, Row, TriedPlacement, median, rounded};
use super::{BenchError, measure};

#[cfg(feature = "openraft")]
mod cluster;
#[cfg(not(feature = "openraft"))]
#[path = "absent.rs"]
mod cluster;
pub(super) mod etcd;
#[cfg(feature = "openraft")]
mod log_file;
#[cfg(feature = "openraft")]
mod network;
#[cfg(feature = "openraft")]
mod store;

/// The threads on which the system that is compared with raft-actor runs its tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Placement {
    /// On this number of worker threads; the clients have a thread of their own
    Workers(usize),
    /// On one thread, together with the clients
    WithClients,
}

impl Placement {
    /// Returns the ways to place the other system's tasks on threads. If raft-actor shares a thread with its clients,
    /// the other system may do so as well.
    fn all(threads: ThreadLayout) -> Vec<Self> {
        let workers = [1, 2, 16].map(Self::Workers);
        match threads {
            ThreadLayout::Nodes | ThreadLayout::Separate | ThreadLayout::Processes => workers.to_vec(),
            ThreadLayout::One => [[Self::WithClients].as_slice(), &workers].concat(),
        }
    }

    fn system(self) -> MeasuredSystem {
        match self {
            Self::Workers(workers) => Self::openraft_system(ThreadLayout::Nodes, workers),
            Self::WithClients => Self::openraft_system(ThreadLayout::One, 1),
        }
    }

    fn openraft_system(threads: ThreadLayout, workers: usize) -> MeasuredSystem {
        MeasuredSystem { name: "openraft", threads, workers: Some(workers), through: None, connections: None }
    }
}

/// Measures both systems in alternating runs. Prints a row for each, and their ratio.
///
/// # Errors
/// If this build does not contain the other system, if that system does not support the options, or if one of the two
/// fails.
pub(super) async fn compare(options: &RaftBench, peer: ComparedSystem, report: &mut Report) -> Result<(), BenchError> {
    match peer {
        ComparedSystem::Openraft => compare_with_openraft(options, report).await,
        ComparedSystem::Etcd => etcd::compare(options, report).await,
    }
}

async fn compare_with_openraft(options: &RaftBench, report: &mut Report) -> Result<(), BenchError> {
    cluster::require_built_in()?;
    if options.transport != Transport::Local {
        return Err(BenchError::PeerInMemoryOnly);
    }
    let placements = Placement::all(options.threads());
    for clients in &options.clients {
        let mut ours = Vec::new();
        let mut theirs = vec![Vec::new(); placements.len()];
        for run in 1..=options.repeat {
            let turn = format!("{clients} clients, run {run} of {}", options.repeat);
            report.show_progress(&format!("{turn}: raft-actor"));
            ours.push(measure(options, *clients, ClientProtocol::Client).await?);
            for (placement, rows) in placements.iter().zip(&mut theirs) {
                report.show_progress(&format!("{turn}: openraft, {placement:?}"));
                let memory = MemoryUsage::watch();
                let result = cluster::run(options, *clients, *placement).await?;
                if result.errors > 0 {
                    let reason =
                        format!("{} writes have failed, so a ratio would be unfair. Run it again", result.errors);
                    return Err(BenchError::Peer { peer: "openraft", reason });
                }
                rows.push(Row::new(options, placement.system(), *clients, &result, memory.read_peak(), None));
            }
        }
        let (theirs, tried) = best_placement(theirs);
        report.print_row(&Row::median_of(ours.clone()));
        let mut row = Row::median_of(theirs.clone());
        row.tried = tried;
        report.print_row(&row);
        report.print_ratio(&RatioRow::from_run_pairs("raft-actor/openraft", &ours, &theirs));
    }
    Ok(())
}

/// Returns the runs of the placement on threads that had the best median throughput, and the medians of all placements.
fn best_placement(placements: Vec<Vec<Row>>) -> (Vec<Row>, Vec<TriedPlacement>) {
    let medians = placements.iter().map(|runs| Row::median_of(runs.clone()));
    let tried = medians.map(|Row { threads, workers, connections, ops_per_s, cpu_us_per_op, .. }| TriedPlacement {
        threads,
        workers,
        connections,
        ops_per_s,
        cpu_us_per_op,
    });
    let tried = tried.collect::<Vec<_>>();
    let (runs, _) = placements
        .into_iter()
        .zip(&tried)
        .max_by(|(_, a), (_, b)| a.ops_per_s.total_cmp(&b.ops_per_s))
        .expect("there is more than one placement");
    (runs, tried)
}

/// The throughput of raft-actor divided by that of the other system, as JSON. There is one ratio for each pair of runs.
#[derive(Debug, Clone, Serialize)]
pub(super) struct RatioRow {
    system: &'static str,
    /// The names of the two systems.
    pub(super) of: &'static str,
    /// How the clients reach the nodes of this system, if these are processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) through: Option<&'static str>,
    store: LogStorageKind,
    transport: Transport,
    nodes: u64,
    threads: ThreadLayout,
    pub(super) clients: usize,
    payload_bytes: usize,
    reads: u32,
    batch: usize,
    pub(super) min: f64,
    pub(super) median: f64,
    pub(super) max: f64,
    /// The median ratio of the two systems' processor time per operation: raft-actor's divided by the other's.
    pub(super) cpu_median: f64,
    runs: usize,
}

impl RatioRow {
    /// Computes the ratios from pairs of runs. The two runs of a pair were made directly after each other.
    pub(super) fn from_run_pairs(of: &'static str, ours: &[Row], theirs: &[Row]) -> Self {
        let turns = || ours.iter().zip(theirs);
        let ops = turns().map(|(ours, theirs)| ours.ops_per_s / theirs.ops_per_s).collect::<Vec<_>>();
        let cpu = turns().map(|(ours, theirs)| ours.cpu_us_per_op / theirs.cpu_us_per_op).collect::<Vec<_>>();
        let hundredths = |ratio| rounded(ratio, 100.0);
        let first = &ours[0];
        Self {
            system: "ratio",
            of,
            through: first.through,
            store: first.store,
            transport: first.transport,
            nodes: first.nodes,
            threads: first.threads,
            clients: first.clients,
            payload_bytes: first.payload_bytes,
            reads: first.reads,
            batch: first.batch,
            min: hundredths(ops.iter().copied().fold(f64::INFINITY, f64::min)),
            median: hundredths(median(ops.clone())),
            max: hundredths(ops.iter().copied().fold(0.0, f64::max)),
            cpu_median: hundredths(median(cpu)),
            runs: ops.len(),
        }
    }
}

#[cfg(test)]
mod tests;
