//! Fills one cluster, and times its writes, panics and failovers.

use std::error::Error;
use std::ops::Range;
use std::time::{Duration, Instant};

use clap::Parser;

use raft_transport::RemoteClient;
use raft_transport::client::RemoteError;

use super::MapsBench;
use super::node::{Book, MapKind, Seats};
use crate::failover::{FAST_TIMING, SETTLE_TIME};
use crate::options::RaftBench;
use crate::process_cluster::ProcessCluster;
use crate::result_row::{median, rounded};

/// Number of entries that one command adds while the map is filled.
const FILL_STEP: u32 = 10_000;
/// A prime, with which the timed writes jump through the map.
const KEY_STEP: u64 = 2_654_435_761;
/// The pause after a panic is this many times as long as the panic. The leader would refuse panics that take more of its time.
const PANIC_PAUSE_FACTOR: u32 = 5;

/// Medians in milliseconds, except for the slowest write.
#[derive(Clone, Copy)]
pub(super) struct Times {
    pub(super) write_ms: f64,
    pub(super) slowest_write_ms: f64,
    /// A call that panics, and the write after it.
    pub(super) panic_ms: f64,
    /// From the SIGKILL of the leader to the next answered write.
    pub(super) failover_ms: f64,
    /// The part of a failover in which the operating system ends the process. It closes the connections only after freeing the memory.
    pub(super) exit_ms: f64,
}

pub(super) async fn measure(bench: &MapsBench, kind: MapKind, entries: u32) -> Result<Times, Box<dyn Error>> {
    let options = RaftBench { data_dir: bench.data_dir.clone(), ..RaftBench::parse_from(["raft-bench"]) };
    let mut cluster =
        ProcessCluster::start_program(std::env::current_exe()?, vec![kind.option()], &options, FAST_TIMING).await?;
    let client = cluster.connect::<Seats>().await?;
    let book = async |seats: Range<u32>| client.write(Book { seats, panics: false }).await;
    for first in (0..entries).step_by(FILL_STEP as usize) {
        book(first..entries.min(first + FILL_STEP)).await?;
    }
    cluster.wait_until_applied().await?;

    let mut writes = Vec::new();
    for number in 0..bench.writes {
        let seat = (u64::from(number) * KEY_STEP % u64::from(entries)) as u32;
        let began = Instant::now();
        book(seat..seat + 1).await?;
        writes.push(began.elapsed());
    }

    let mut panics = Vec::new();
    for _ in 0..bench.repeat {
        let began = Instant::now();
        cause_panic(&client).await?;
        book(0..1).await?;
        panics.push(began.elapsed());
        tokio::time::sleep(began.elapsed() * PANIC_PAUSE_FACTOR).await;
    }

    let mut failovers = Vec::new();
    let mut exits = Vec::new();
    for run in 1..=bench.repeat {
        let leader = cluster.leader().await?;
        let began = Instant::now();
        cluster.kill(leader);
        exits.push(began.elapsed());
        book(0..1).await?;
        failovers.push(began.elapsed());
        if run < bench.repeat {
            cluster.restart(leader)?;
            cluster.wait_until_applied().await?;
            tokio::time::sleep(SETTLE_TIME).await;
        }
    }

    let slowest_write_ms = writes.iter().map(milliseconds).fold(0.0, f64::max);
    let [write_ms, panic_ms, failover_ms, exit_ms] = [writes, panics, failovers, exits]
        .map(|times| rounded(median(times.iter().map(milliseconds).collect()), 1000.0));
    Ok(Times { write_ms, slowest_write_ms, panic_ms, failover_ms, exit_ms })
}

async fn cause_panic(client: &RemoteClient<Seats>) -> Result<(), String> {
    match client.write(Book { seats: 0..1, panics: true }).await {
        Err(RemoteError::Panicked { .. }) => Ok(()),
        outcome => Err(format!("a call that has to panic has ended with {outcome:?}")),
    }
}

fn milliseconds(time: &Duration) -> f64 {
    rounded(time.as_secs_f64() * 1e3, 1000.0)
}
