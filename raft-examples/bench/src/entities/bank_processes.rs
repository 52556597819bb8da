//! Measures the example `bank` over HTTP, with one shard and with many.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use super::accounts::AccountSequence;
use super::cluster::STEP_TIMEOUT;
use super::{EntitiesBench, Outcome};
use crate::http_client::HttpClient;
use crate::load;
use crate::options::{RaftBench, ReadKind, Timing};
use crate::process_cluster::{ProcessCluster, fetch_json};
use crate::report::Report;
use crate::result_row::{median, quantile_us, rounded};
use crate::target_system::Target;
use crate::write_counter::Payload;

const ACCOUNTS_MAX: u64 = 100_000;
const DEFAULT_TIMING: Timing = Timing { election_timeout_ms: 1_000, heartbeat_ms: 100 };

pub(super) const LARGE_ACCOUNT: &str = "large";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Deposit,
    Transfer,
    /// A deposit into [`LARGE_ACCOUNT`].
    Large,
}

/// Sends requests to all accounts, through one host.
#[derive(Clone)]
struct Teller {
    http: HttpClient,
    accounts: AccountSequence,
    request: Request,
    /// Whether each hundredth request asks for a panic.
    panics: bool,
    requests: Rc<Cell<u64>>,
}

impl Teller {
    async fn deposit(&self, account: u64) -> Result<(), String> {
        self.http.request(&format!("POST /accounts/{account}/deposit"), br#"{"amount":1000000}"#, &[200]).await
    }
}

impl Target for Teller {
    async fn write(&self, _: Payload) -> Result<(), String> {
        self.requests.update(|requests| requests + 1);
        let panics = self.panics && self.requests.get().is_multiple_of(100);
        let end = if panics { r#","panics":true}"# } else { "}" };
        // A leader refuses a repeated panic as overloaded, once panics have cost much time.
        let statuses: &[u16] = if panics { &[500, 503] } else { &[200] };
        let account = self.accounts.next();
        let deposit = || format!(r#"{{"amount":1000000{end}"#);
        let (line, body) = match self.request {
            Request::Deposit => (format!("POST /accounts/{account}/deposit"), deposit()),
            Request::Large => (format!("POST /accounts/{LARGE_ACCOUNT}/deposit"), deposit()),
            Request::Transfer => (
                format!("POST /accounts/{account}/transfer"),
                format!(r#"{{"to":"{}","amount":1{end}"#, self.accounts.next()),
            ),
        };
        self.http.request(&line, body.as_bytes(), statuses).await
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        try_join_all((0..writes).map(|_| self.write(data.clone()))).await.map(drop)
    }

    async fn read(&self, _: ReadKind) -> Result<(), String> {
        self.http.request(&format!("GET /accounts/{}", self.accounts.next()), &[], &[200]).await
    }
}

pub(super) struct BankCluster {
    processes: ProcessCluster,
    accounts: AccountSequence,
    shards: u32,
    connections: usize,
}

impl BankCluster {
    pub(super) async fn start(
        (program, option): (&Path, Option<&str>),
        shards: u32,
        bench: &EntitiesBench,
        options: &RaftBench,
    ) -> Outcome<Self> {
        let own_options = [format!("--shards={shards}")].into_iter().chain(option.map(str::to_owned)).collect();
        let accounts = bench.entities.min(ACCOUNTS_MAX);
        let cluster = Self {
            processes: ProcessCluster::start_program(program.to_owned(), own_options, options, DEFAULT_TIMING).await?,
            accounts: AccountSequence::new(accounts, shards),
            shards,
            connections: bench.connections.into(),
        };
        cluster.wait_until_idle().await?;
        let teller = cluster.tellers(Request::Deposit, false).remove(0);
        let deposits = stream::iter(0..accounts).map(|account| teller.deposit(account));
        deposits.buffer_unordered(cluster.connections).try_collect::<()>().await?;
        Ok(cluster)
    }

    /// Returns new clients, because the hosts close idle connections.
    fn tellers(&self, request: Request, panics: bool) -> Vec<Teller> {
        let teller = |http| Teller { http, accounts: self.accounts.clone(), request, panics, requests: Rc::default() };
        self.processes.http_addresses().map(HttpClient::new).map(teller).collect()
    }

    pub(super) async fn post(&self, line: &str, body: &[u8]) -> Result<(), String> {
        self.tellers(Request::Deposit, false)[0].http.request(line, body, &[200]).await
    }

    /// Returns the memory of the largest host.
    pub(super) fn resident_bytes(&self) -> u64 {
        self.processes.resource_meter().node_resident_bytes().unwrap_or(0)
    }

    /// Waits until all shards answer, and have no messages on their way.
    async fn wait_until_idle(&self) -> Outcome<()> {
        let host = self.processes.http_addresses().next().ok_or("there is no host")?;
        let began = Instant::now();
        let is_idle =
            |listing: Value| Some(listing["shards"].as_array()?.iter().all(|shard| shard["groups"] == json!([])));
        while fetch_json(host, "/raft/messages").and_then(is_idle) != Some(true) {
            if began.elapsed() > STEP_TIMEOUT {
                return Err("the shards of bank do not answer, or do not deliver their messages".into());
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        Ok(())
    }

    /// Returns the requests per second, their p50 and p99, and the processor time of all hosts for each, in microseconds. That time counts
    /// from the first request until all messages have arrived.
    pub(super) async fn measure(&self, request: Request, panics: bool, options: &RaftBench) -> Outcome<[f64; 4]> {
        let tellers = self.tellers(request, panics);
        let meter = self.processes.resource_meter();
        let cpu_before = meter.node_cpu_seconds();
        let result = load::run(&tellers, options, self.connections, &meter).await?;
        if result.errors > 0 {
            return Err(format!("{} requests to bank have failed; measure on an idle machine", result.errors).into());
        }
        self.wait_until_idle().await?;
        let requests: u64 = tellers.iter().map(|teller| teller.requests.get()).sum();
        let [p50, p99] = [0.5, 0.99].map(|quantile| quantile_us(&result.latencies_ns, quantile));
        let cpu_us = 1e6 * (meter.node_cpu_seconds() - cpu_before) / requests as f64;
        Ok([result.latencies_ns.len() as f64 / result.seconds, p50, p99, cpu_us])
    }
}

pub(super) async fn measure(program: &Path, bench: &EntitiesBench, report: &Report) -> Outcome<()> {
    let options = RaftBench { groups: None, ..bench.common_options() };
    let mut clusters = Vec::new();
    for &shards in &bench.bank_shards {
        report.show_progress(&format!("starting bank with {shards} shards"));
        clusters.push(BankCluster::start((program, None), shards, bench, &options).await?);
    }
    for (kind, request) in [(Request::Deposit, "deposit"), (Request::Transfer, "transfer")] {
        let mut runs = vec![Vec::new(); clusters.len()];
        for run in 1..=bench.repeat {
            report.show_progress(&format!("bank, {request}, run {run} of {}", bench.repeat));
            for (cluster, runs) in clusters.iter().zip(&mut runs) {
                runs.push(cluster.measure(kind, false, &options).await?);
            }
        }
        for (BankCluster { shards, connections, .. }, own) in clusters.iter().zip(&runs) {
            let [rate, p50, p99, cpu] = [0, 1, 2, 3].map(|at| median(own.iter().map(|run| run[at]).collect()).round());
            let ratio =
                rounded(median(own.iter().zip(&runs[0]).map(|(own, first)| own[3] / first[3]).collect()), 100.0);
            let row = json!({
                "measured": "bank", "request": request, "shards": shards, "connections": connections, "ops_per_s": rate,
                "p50_us": p50, "p99_us": p99, "cpu_us_per_op": cpu, "cpu_ratio": ratio,
            });
            let text = format!(
                "bank, {request}, {shards:4} shards: {rate} requests/s, p50 {p50} us, p99 {p99} us; {cpu} us of processor time each ({ratio} times)"
            );
            report.print_either(&row, &text);
        }
    }
    Ok(())
}
