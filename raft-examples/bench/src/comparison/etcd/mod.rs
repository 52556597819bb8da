//! Does the same work on etcd, with the same number of processes, on the same disk and over the same loopback network.
//!
//! The clients send gRPC to the leader, like etcd's own clients. `docs/internals/BENCHMARKS.md` describes how the comparison is
//! kept fair.

use super::super::options::RaftBench;
use super::super::report::Report;
use super::super::result_row::Row;
use super::{BenchError, RatioRow, best_placement, measure};

#[cfg(not(feature = "etcd"))]
#[path = "absent.rs"]
mod cluster;
#[cfg(feature = "etcd")]
mod cluster;
#[cfg(feature = "etcd")]
mod grpc;
#[cfg(feature = "etcd")]
mod message;

pub(crate) use cluster::{measure_at, require_available};

/// Each load runs with these numbers of HTTP/2 connections, which all clients share. One connection needs the fewest
/// packets. Several connections spread the work over the threads of an etcd member.
const CONNECTIONS: [usize; 3] = [1, 4, 16];

/// Returns the numbers of connections to try. More connections than clients would be useless.
pub(crate) fn connections_for(clients: usize) -> Vec<usize> {
    CONNECTIONS.into_iter().filter(|connections| *connections <= clients).collect()
}

/// Measures the throughput once, at the leader of a new cluster.
pub(crate) async fn measure_once(options: &RaftBench, clients: usize, connections: usize) -> Result<Row, BenchError> {
    measure_at(options, clients, connections, &[0]).await
}

/// Measures both systems in alternating runs. Prints a row for each way to reach this system's nodes, a row for etcd,
/// and their ratios.
///
/// # Errors
/// If etcd cannot be run, or one of the two systems fails.
pub(super) async fn compare(options: &RaftBench, report: &mut Report) -> Result<(), BenchError> {
    require_available(options)?;
    for clients in &options.clients {
        let connections = connections_for(*clients);
        let mut ours = vec![Vec::new(); options.through().len()];
        let mut theirs = vec![Vec::new(); connections.len()];
        for run in 1..=options.repeat {
            let turn = format!("{clients} clients, run {run} of {}", options.repeat);
            for (through, rows) in options.through().into_iter().zip(&mut ours) {
                report.show_progress(&format!("{turn}: raft-actor through {}", through.name()));
                rows.push(measure(options, *clients, through).await?);
            }
            for (connections, rows) in connections.iter().zip(&mut theirs) {
                report.show_progress(&format!("{turn}: etcd, {connections} connections"));
                rows.push(measure_once(options, *clients, *connections).await?);
            }
        }
        let (theirs, tried) = best_placement(theirs);
        for ours in &ours {
            report.print_row(&Row::median_of(ours.clone()));
        }
        let mut row = Row::median_of(theirs.clone());
        row.tried = tried;
        report.print_row(&row);
        for ours in &ours {
            report.print_ratio(&RatioRow::from_run_pairs("raft-actor/etcd", ours, &theirs));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
