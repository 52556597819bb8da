//! `raft-bench sqlite`: a cluster on SQLite beside plain SQLite, and what a long query costs writers.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use clap::{Parser, value_parser};
use futures_util::future::{join_all, try_join, try_join_all};
use raft_actor::{HostBuilder, Placement, RaftClient, RaftHandle};
use raft_actor_sqlite::{Sqlite, Statement};
use rusqlite::Connection;
use serde_json::json;

use super::host_setup::HostSetup;
use super::options::LogStorageKind;

mod workloads;

use workloads::{TRANSFER, Workload};

type Outcome<T> = Result<T, Box<dyn Error>>;

const FILL_ONE_MB: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000) INSERT INTO large SELECT hex(randomblob(500)) FROM n";
const SCAN: &str = "SELECT count(*) FROM large WHERE text LIKE '%FFFFFF%'";
const PATIENCE: Duration = Duration::from_secs(120);

const METHOD: &str = "\
Each write is a transaction, and is durable when its client has the answer.
  sqlite      One file in WAL mode with synchronous = FULL. The clients are threads that share a connection and a cached statement.
  raft-actor  Three nodes in this process, connected by TCP, on the same disk. The clients call apply_once at the leader.
  scan        One client writes to the cluster, while the leader scans a large table again and again, and without that.

Example:
  raft-bench sqlite --clients 1,64 --data-dir /var/tmp
  raft-bench sqlite --clients 16 --workloads tables,keys,full-text,full-text-tables,worst,transfer";

/// Measures a cluster on SQLite beside plain SQLite, in alternating runs.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench sqlite", bin_name = "raft-bench sqlite", version, after_help = METHOD)]
pub struct SqliteBench {
    /// Number of clients that write; rows for each number
    #[arg(long, default_value = "1,64", value_delimiter = ',', value_name = "N,N,..", value_parser = value_parser!(u16).range(1..=1_024))]
    clients: Vec<u16>,
    /// Schemas and writes to measure; the scan follows insert
    #[arg(long, default_value = "insert", value_delimiter = ',', value_name = "NAME,NAME,..")]
    workloads: Vec<Workload>,
    /// Duration of each run
    #[arg(long, default_value_t = 2_000, value_name = "MS", value_parser = value_parser!(u64).range(1..=600_000))]
    run_ms: u64,
    /// Number of runs of each system; a row shows the one with the median throughput
    #[arg(long, default_value_t = 5, value_name = "RUNS", value_parser = value_parser!(u16).range(1..=1_000))]
    repeat: u16,
    /// Size of the table that is scanned
    #[arg(long, default_value_t = 200, value_name = "MB", value_parser = value_parser!(u32).range(1..=100_000))]
    scan_mb: u32,
    /// Directory on the disk to measure [default: the system's directory for temporary files]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
}

/// The latencies of one run, sorted, and its duration.
struct Run(Vec<Duration>, Duration);

impl Run {
    fn of(of_clients: Vec<Vec<Duration>>, began: Instant) -> Self {
        let took = began.elapsed();
        let mut latencies = of_clients.concat();
        latencies.sort();
        Self(latencies, took)
    }

    fn ops_per_s(&self) -> f64 {
        self.0.len() as f64 / self.1.as_secs_f64()
    }

    fn micros_at(&self, share: f64) -> u128 {
        self.0[((self.0.len() - 1) as f64 * share) as usize].as_micros()
    }
}

impl SqliteBench {
    /// Prints both systems of alternating runs, and the ratio of the second to the first.
    fn print(&self, workload: Workload, names: [&str; 2], clients: u16, pairs: &[[Run; 2]]) {
        let workload = workload.name();
        for (at, system) in names.into_iter().enumerate() {
            let mut runs = Vec::from_iter(pairs.iter().map(|pair| &pair[at]));
            let max = runs.iter().map(|run| run.micros_at(1.0)).max().unwrap_or(0);
            runs.sort_by(|a, b| a.ops_per_s().total_cmp(&b.ops_per_s()));
            let run = runs[runs.len() / 2];
            let ops = run.ops_per_s();
            let p50 = run.micros_at(0.5);
            let p99 = run.micros_at(0.99);
            let row = json!({ "system": system, "workload": workload, "clients": clients, "ops_per_s": ops, "p50_us": p50, "p99_us": p99, "max_us": max });
            let text = format!(
                "{system:>12}, {clients} clients: {ops:.0} writes/s, p50 {p50} us, p99 {p99} us, slowest of all runs {max} us"
            );
            println!("{}", if self.json { row.to_string() } else { text });
        }
        let mut ratios = Vec::from_iter(pairs.iter().map(|[first, second]| second.ops_per_s() / first.ops_per_s()));
        ratios.sort_by(f64::total_cmp);
        let min = ratios[0];
        let median = ratios[ratios.len() / 2];
        let max = ratios[ratios.len() - 1];
        let row = json!({ "system": "ratio", "workload": workload, "of": names[1], "to": names[0], "clients": clients, "min": min, "median": median, "max": max });
        let text = format!("{:>12}, {clients} clients: {median:.2} ({min:.2} to {max:.2})", "ratio");
        println!("{}", if self.json { row.to_string() } else { text });
    }
}

/// Runs the measurement and prints its rows.
///
/// # Errors
/// If a file cannot be used, or a request fails.
pub async fn run(options: SqliteBench) -> Outcome<()> {
    for &workload in &options.workloads {
        if !options.json {
            println!("{}:", workload.name());
        }
        measure(&options, workload).await?;
    }
    Ok(())
}

async fn measure(options: &SqliteBench, workload: Workload) -> Outcome<()> {
    let schema = workload.schema();
    let (setup, founders) = HostSetup::three_over_tcp(LogStorageKind::Wal, options.data_dir.clone())?;
    let place = setup.directory.path();
    let lasts = Duration::from_millis(options.run_ms);
    let plain = Mutex::new(Connection::open(place.join("plain.db"))?);
    plain.lock().unwrap_or_else(PoisonError::into_inner).execute_batch(&format!(
        "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA foreign_keys = ON; BEGIN; {schema} COMMIT"
    ))?;
    let nodes = start_nodes(founders, place, &schema).await?;
    for &clients in &options.clients {
        let mut pairs = Vec::new();
        for _ in 0..options.repeat {
            pairs.push([
                write_plain(&plain, workload, clients, lasts)?,
                write_replicated(&nodes, workload, clients, lasts).await?,
            ]);
        }
        options.print(workload, ["sqlite", "raft-actor"], clients, &pairs);
    }
    if workload == Workload::Insert {
        measure_scan(options, &nodes, lasts).await?;
    }
    join_all(nodes.iter().map(RaftHandle::shutdown)).await;
    Ok(())
}

async fn measure_scan(options: &SqliteBench, nodes: &[RaftHandle<Sqlite>], lasts: Duration) -> Outcome<()> {
    for _ in 0..options.scan_mb {
        leader(nodes).apply_once(vec![Statement::new(FILL_ONE_MB)]).await??;
    }
    // Otherwise the snapshot that is due now would fall into some of the runs.
    try_join_all(nodes.iter().map(RaftHandle::snapshot)).await?;
    let mut pairs = Vec::new();
    for _ in 0..options.repeat {
        let alone = write_replicated(nodes, Workload::Insert, 1, lasts).await?;
        let began = Instant::now();
        let scan = async {
            while began.elapsed() < lasts {
                leader(nodes).read(Statement::new(SCAN)).await??;
            }
            Ok(())
        };
        pairs.push([alone, try_join(write_replicated(nodes, Workload::Insert, 1, lasts), scan).await?.0]);
    }
    options.print(Workload::Insert, ["without scan", "with scan"], 1, &pairs);
    Ok(())
}

async fn start_nodes(founders: Vec<HostBuilder>, place: &Path, schema: &str) -> Outcome<Vec<RaftHandle<Sqlite>>> {
    let mut nodes = Vec::new();
    for (id, host) in (1_u64..).zip(founders) {
        let machine = Sqlite::open(place.join(format!("state-{id}")), schema)?.with_function(TRANSFER);
        // SQLite waits for the disk, so it must not run on its node's thread.
        nodes.push(host.placement(Placement::own_threads()).start(machine).await?.with_timeout(PATIENCE));
    }
    nodes[0].apply_once(Vec::new()).await??;
    Ok(nodes)
}

fn leader(nodes: &[RaftHandle<Sqlite>]) -> &RaftHandle<Sqlite> {
    nodes.iter().find(|node| node.status().role == raft_actor::Role::Leader).unwrap_or(&nodes[0])
}

/// The run lasts until all members have applied its writes.
async fn write_replicated(
    nodes: &[RaftHandle<Sqlite>],
    workload: Workload,
    clients: u16,
    lasts: Duration,
) -> Outcome<Run> {
    let leader = leader(nodes);
    let write = workload.statement();
    let began = Instant::now();
    let client = async || {
        let mut latencies = Vec::new();
        while latencies.is_empty() || began.elapsed() < lasts {
            let sent = Instant::now();
            leader.apply_once(vec![write.clone()]).await??;
            latencies.push(sent.elapsed());
        }
        Outcome::Ok(latencies)
    };
    let latencies = try_join_all((0..clients).map(|_| client())).await?;
    try_join_all(nodes.iter().map(|node| node.read(Statement::new("SELECT 1")))).await?;
    Ok(Run::of(latencies, began))
}

fn write_plain(db: &Mutex<Connection>, workload: Workload, clients: u16, lasts: Duration) -> Outcome<Run> {
    let began = Instant::now();
    let client = || {
        let mut latencies = Vec::new();
        while latencies.is_empty() || began.elapsed() < lasts {
            let sent = Instant::now();
            workload.write_plain(&mut db.lock().unwrap_or_else(PoisonError::into_inner))?;
            latencies.push(sent.elapsed());
        }
        rusqlite::Result::Ok(latencies)
    };
    let latencies = std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..clients).map(|_| scope.spawn(client)));
        threads
            .into_iter()
            .map(|thread| thread.join().expect("a client does not panic"))
            .collect::<rusqlite::Result<_>>()
    })?;
    Ok(Run::of(latencies, began))
}
