//! `raft-bench services`: a replicated actor behind the server, beside `raft-kv`, an empty handler and etcd.

use std::cell::Cell;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use clap::Parser;
use futures_util::future::try_join_all;
use serde_json::json;

use super::cluster::SLOW_TIMING;
use super::comparison::etcd;
use super::heartbeat_gaps::HeartbeatGaps;
use super::http_client::HttpClient;
use super::key_sequence::KeySequence;
use super::options::{RaftBench, ReadKind};
use super::process_cluster::{ProcessCluster, find_example, find_raft_kv};
use super::report::Report;
use super::resource_usage::MemoryUsage;
use super::result_row::{MeasuredSystem, Row, median, rounded};
use super::target_system::Target;
use super::write_counter::Payload;
use super::{BenchError, bare_http, load};

/// Measures durable writes over HTTP to three processes of the example auction_service, which is a supervised actor. It takes turns
/// with raft-kv and with an actix-web handler that does nothing.
#[derive(Debug, Parser)]
#[command(name = "raft-bench services", bin_name = "raft-bench services", version)]
#[command(
    after_help = "Examples:\n  raft-bench services --etcd etcd --repeat 5\n  raft-bench services --round-trip-ms 50"
)]
#[non_exhaustive]
pub struct ServicesBench {
    /// Number of clients, each with a connection to the leader; one row for each number and system
    #[arg(long, default_value = "1,256", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: Vec<u16>,
    /// Duration of each run in seconds, after a warm-up of one second
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
    /// Number of runs of each system. The row shows the median
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    repeat: u16,
    /// Also measures this program of etcd. That needs a build with the feature etcd
    #[arg(long, value_name = "PROGRAM")]
    etcd: Option<PathBuf>,
    /// Delays the messages between the nodes by this round trip, and compares with the limit that it sets
    #[arg(long, value_name = "MS", conflicts_with = "etcd", value_parser = clap::value_parser!(u16).range(1..=250))]
    round_trip_ms: Option<u16>,
    /// Prints one JSON object for each row
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy)]
enum System {
    Actor,
    RaftKv,
    EmptyHandler,
    /// etcd, with this many connections for all clients.
    Etcd(usize),
}

/// Does the measurements, and prints a row for each system.
///
/// # Errors
/// If a program is missing or does not start, if a request fails, or if a cluster does not keep its leader.
pub async fn run(bench: ServicesBench) -> Result<(), Box<dyn Error>> {
    let work =
        format!("raft-bench --threads processes --store wal --transport tcp --payload 16 --seconds {}", bench.seconds);
    let mut options = RaftBench::try_parse_from(work.split(' '))?;
    if let Some(program) = &bench.etcd {
        options.etcd.clone_from(program);
        etcd::require_available(&options)?;
    }
    let programs = [find_example("auction_service")?, find_raft_kv()?];
    let report = Report::new(bench.json);
    for clients in bench.clients.iter().map(|clients| usize::from(*clients)) {
        let mut systems = vec![System::RaftKv, System::Actor];
        systems.extend(bench.round_trip_ms.is_none().then_some(System::EmptyHandler));
        systems.extend(bench.etcd.iter().flat_map(|_| etcd::connections_for(clients)).map(System::Etcd));
        let mut runs = vec![Vec::new(); systems.len()];
        for run in 1..=bench.repeat {
            report.show_progress(&format!("{clients} clients, run {run} of {}", bench.repeat));
            for (system, rows) in systems.iter().zip(&mut runs) {
                rows.push(measure(*system, &programs, &bench, &options, clients).await?);
            }
        }
        runs.iter().for_each(|rows| print(rows, &runs[0], &bench, &report));
    }
    Ok(())
}

async fn measure(
    system: System,
    [actor, raft_kv]: &[PathBuf; 2],
    bench: &ServicesBench,
    options: &RaftBench,
    clients: usize,
) -> Result<Row, Box<dyn Error>> {
    let round_trip = bench.round_trip_ms.map(|ms| Duration::from_millis(ms.into()));
    let row = match system {
        System::Actor => measure_service(("actor", actor), Bidder::new, round_trip, options, clients).await?,
        System::RaftKv => measure_service(("raft-kv", raft_kv), |http| http, round_trip, options, clients).await?,
        System::EmptyHandler => bare_http::measure_bare_handler(options, clients).await?,
        System::Etcd(connections) => etcd::measure_once(options, clients, connections).await?,
    };
    if row.errors > 0 || row.heartbeats.is_some_and(|gaps| gaps.elections > 0) {
        return Err(format!("{} has failed requests or lost its leader; measure on an idle machine", row.system).into());
    }
    Ok(row)
}

async fn measure_service<T: Target>(
    (name, program): (&'static str, &Path),
    client: fn(HttpClient) -> T,
    round_trip: Option<Duration>,
    options: &RaftBench,
    clients: usize,
) -> Result<Row, BenchError> {
    let memory = MemoryUsage::watch();
    let cluster = ProcessCluster::start_apart(program.to_owned(), Vec::new(), round_trip, options, SLOW_TIMING).await?;
    let before = cluster.leader_contacts();
    let result =
        load::run(&[client(cluster.http_client().await?)], options, clients, &cluster.resource_meter()).await?;
    let gaps = HeartbeatGaps::between(&before, &cluster.leader_contacts(), SLOW_TIMING.election_timeout_ms);
    let system = MeasuredSystem { name, through: Some("http"), ..MeasuredSystem::raft_actor(options) };
    Ok(Row::new(options, system, clients, &result, memory.read_peak(), None).with_heartbeats(gaps))
}

/// Prints the median run of a system, and compares each of its runs with the run of `raft-kv` in the same turn.
fn print(rows: &[Row], of_raft_kv: &[Row], bench: &ServicesBench, report: &Report) {
    let Row { system, clients, connections, ops_per_s, p50_us, p99_us, .. } = Row::median_of(rows.to_vec());
    let mut row =
        json!({ "system": system, "clients": clients, "ops_per_s": ops_per_s, "p50_us": p50_us, "p99_us": p99_us });
    let mut text = format!("{system}, {clients} clients");
    if let Some(connections) = connections {
        row["connections"] = connections.into();
        text += &format!(" on {connections} connections");
    }
    text += &format!(": {ops_per_s} writes/s, p50 {p50_us} us, p99 {p99_us} us");
    if let Some(round_trip_ms) = bench.round_trip_ms {
        let limit = (clients as f64 * 1000.0 / f64::from(round_trip_ms)).round();
        row["ops_per_s_limit"] = limit.into();
        text += &format!("; the round trip allows {limit} writes/s");
    } else {
        let cpu_us = median(rows.iter().map(|row| row.server_cpu_us_per_op).collect());
        let shares = rows.iter().zip(of_raft_kv).map(|(own, kv)| kv.server_cpu_us_per_op / own.server_cpu_us_per_op);
        let shares = Vec::from_iter(shares.map(|share| rounded(share, 100.0)));
        let [min, max] = [f64::min, f64::max].map(|pick| shares.iter().copied().fold(f64::NAN, pick));
        let share = median(shares);
        row["server_cpu_us_per_op"] = cpu_us.into();
        row["share_of_raft_kv"] = json!({ "median": share, "min": min, "max": max });
        text += &format!(
            "; the servers take {cpu_us} us of processor time each, which gives {share} ({min} .. {max}) of raft-kv"
        );
    }
    report.print_either(&row, &text);
}

/// Bids on one item after another. Each bid is the best so far, so it changes the map and sets the item's timer.
#[derive(Clone)]
struct Bidder {
    http: HttpClient,
    items: KeySequence,
    amount: Rc<Cell<u64>>,
}

impl Bidder {
    fn new(http: HttpClient) -> Self {
        Self { http, items: KeySequence::default(), amount: Rc::default() }
    }
}

impl Target for Bidder {
    async fn write(&self, _: Payload) -> Result<(), String> {
        self.amount.update(|amount| amount + 1);
        let amount = self.amount.get().to_string();
        self.http.request(&format!("POST /auctions/{}/bids", self.items.next()), amount.as_bytes(), &[200]).await
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        try_join_all((0..writes).map(|_| self.write(data.clone()))).await.map(drop)
    }

    async fn read(&self, _: ReadKind) -> Result<(), String> {
        self.http.request(&format!("GET /auctions/{}", KeySequence::READ), &[], &[200, 404]).await
    }
}
