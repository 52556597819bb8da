//! `raft-bench entities`: what entities cost, compared with plain groups on the same kind of hosts.

use std::error::Error;
use std::path::PathBuf;

use clap::{Parser, ValueEnum, value_parser};

use super::comparison::RatioRow;
use super::groups::PlainGroups;
use super::options::{LogStorageKind, RaftBench, ThreadLayout, Transport};
use super::report::Report;
use super::result_row::Row;

mod accounts;
mod bank_processes;
mod cluster;
mod faulty_bank;
mod idle_memory;
mod keyed_groups;
mod moves;
mod readers;
mod shop;
mod supervision;

use accounts::{AccountSequence, Work};
use cluster::EntityCluster;
pub use faulty_bank::run_bank_host;
use keyed_groups::{Balances, KeyedClient};

type Outcome<T> = Result<T, Box<dyn Error>>;

const METHOD: &str = "\
The rows:
  idle entity  Growth of the resident memory of one host for each new entity. This host has its log on disk and a small log
               cache, whatever --store says, because a log does not grow with the number of entities. Needs Linux.
  groups       Writes to as many plain groups as there are shards. Each client raises the counter of one group, at its leader.
  keyed        Writes to random keys in as many plain groups, which hold the keys of the entities in hash maps. Each write goes
               straight to its leader, and uses no session.
  calls        Calls to random entities. Each client uses one host, which passes most calls on to another host.
  transfers    Calls that send a message to an entity of another shard. A run lasts until all messages have arrived. The
               latencies are those of the calls alone.
  move         Calls that fail while a fourth host is added, and gets its share of the shards and of the leaders.
  scan         Calls of one client to the guide's shop, during a scan of all carts and without one.
  followers    The time from a call to the follower of its entity, before and after idle followers have joined its shard.
  purchases    Two calls to a random cart: one adds a product and sets a timer, and one checks out, which adds to feeds.
  bank         Requests over HTTP to three processes of the example bank, with up to 100 000 accounts and logs on disk. The
               processor time is that of the hosts, until all messages have arrived. Needs Linux.
  supervised   Only with --only supervision: a bank like that one in --shards shards, in turns with and without supervision. With
               panics, each hundredth request fails after its change. The large account has 100 000 numbers. Needs Linux.

Example:
  raft-bench entities --store wal --transport tcp --clients 256,4096";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Accounts,
    Shop,
    Bank,
    Supervision,
}

/// Measures entities on three hosts: the simplest accounts beside plain groups, the guide's shop, and the example bank over HTTP.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench entities", bin_name = "raft-bench entities", version, after_help = METHOD)]
pub struct EntitiesBench {
    /// Measures only this part
    #[arg(long, value_enum, value_name = "PART")]
    only: Option<Part>,
    /// Number of idle followers in one shard of the shop
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = value_parser!(u32).range(0..=60_000))]
    followers: u32,
    /// Numbers of shards of bank. The processor time of each is compared with that of the first
    #[arg(long, default_value = "1,16,256", value_delimiter = ',', value_name = "N,N,..", value_parser = value_parser!(u32).range(1..=4_096))]
    bank_shards: Vec<u32>,
    /// Number of connections to bank
    #[arg(long, default_value_t = 255, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    connections: u16,
    /// Number of entities
    #[arg(long, default_value_t = 1_000_000, value_name = "N", value_parser = value_parser!(u64).range(100..=accounts::ACCOUNTS_MAX))]
    entities: u64,
    /// Number of shards, and of plain groups
    #[arg(long, default_value_t = 64, value_name = "N", value_parser = value_parser!(u32).range(2..=4_096))]
    shards: u32,
    /// Number of clients; rows for each number. The shards move under the load of the last number
    #[arg(long, default_value = "4096", value_delimiter = ',', value_name = "N,N,..", value_parser = value_parser!(u32).range(1..=100_000))]
    clients: Vec<u32>,
    /// Size of the data in each write, call and message, in bytes
    #[arg(long, default_value_t = 16, value_name = "BYTES")]
    payload: u16,
    /// Where the hosts store their logs
    #[arg(long, value_enum, default_value_t = LogStorageKind::Memory)]
    store: LogStorageKind,
    /// How the hosts are connected
    #[arg(long, value_enum, default_value_t = Transport::Local)]
    transport: Transport,
    /// How hosts and clients share threads: one, nodes or separate, as for raft-bench without a command
    #[arg(long, value_enum, default_value_t = ThreadLayout::One, hide_possible_values = true)]
    threads: ThreadLayout,
    /// Duration of each run in seconds, after a warm-up of one second
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Number of runs for each row; the row shows the run with the median throughput
    #[arg(long, default_value_t = 3, value_name = "RUNS", value_parser = value_parser!(u32).range(1..=1000))]
    repeat: u32,
    /// Time after which a call fails; the default is the library's
    #[arg(long, default_value_t = 5_000, value_name = "MS", value_parser = value_parser!(u64).range(1..=600_000))]
    timeout_ms: u64,
    /// Directory for the logs. They are stored in new subdirectories, which are removed at the end
    /// [default: the system's directory for temporary files, which should be on the disk that you want to measure]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
}

impl EntitiesBench {
    /// Returns the options of the hosts and the clients, which both clusters share.
    fn common_options(&self) -> RaftBench {
        RaftBench {
            clients: self.clients.iter().map(|clients| *clients as usize).collect(),
            payload: vec![self.payload.into()],
            store: self.store,
            transport: self.transport,
            threads: Some(self.threads),
            seconds: self.seconds,
            repeat: self.repeat,
            groups: Some(self.shards.into()),
            data_dir: self.data_dir.clone(),
            ..RaftBench::parse_from(["raft-bench"])
        }
    }
}

/// Measures everything, and prints a row for each result. Call it within a `LocalSet`.
///
/// # Errors
/// If a host cannot start, the entities cannot be created, or messages or shards do not arrive.
pub async fn run(bench: EntitiesBench) -> Result<(), Box<dyn Error>> {
    if bench.threads == ThreadLayout::Processes {
        return Err("entities are measured in this process: use --threads one, nodes or separate".into());
    }
    let options = bench.common_options();
    let mut report = Report::new(bench.json);
    let is_wanted = |part| bench.only.is_none_or(|only| only == part);
    if is_wanted(Part::Accounts) {
        measure_accounts(&bench, &options, &mut report).await?;
    }
    if is_wanted(Part::Shop) {
        measure_shop(&bench, &options, &mut report).await?;
    }
    if is_wanted(Part::Bank) {
        match crate::process_cluster::find_example("bank") {
            Err(error) if bench.only.is_none() => eprintln!("raft-bench: {error}"),
            program => bank_processes::measure(&program?, &bench, &report).await?,
        }
    }
    if bench.only == Some(Part::Supervision) {
        supervision::measure(&bench, &report).await?;
    }
    Ok(())
}

async fn measure_shop(bench: &EntitiesBench, options: &RaftBench, report: &mut Report) -> Outcome<()> {
    report.show_progress(&format!("filling {} carts on {} hosts", bench.entities, options.nodes()));
    let cluster = EntityCluster::start(bench, options, |builder| builder).await?;
    cluster.fill_carts(bench.entities).await?;
    let shop = cluster.clients(Work::Purchases).remove(0).bank;
    readers::measure_scan(bench, &shop, report).await?;
    readers::measure_followers(bench, &shop, report).await?;
    drop(shop);
    for &clients in &options.clients {
        let mut runs = Vec::new();
        for _ in 0..options.repeat {
            runs.push(cluster.measure(Work::Purchases, options, clients).await?);
        }
        report.print_row(&Row::median_of(runs));
    }
    cluster.shutdown().await;
    Ok(())
}

async fn measure_accounts(bench: &EntitiesBench, options: &RaftBench, report: &mut Report) -> Outcome<()> {
    // This comes first, because later entities would reuse memory that the allocator has kept.
    idle_memory::measure(bench, report).await?;

    report.show_progress(&format!("creating {} entities on {} hosts", bench.entities, options.nodes()));
    let mut cluster = EntityCluster::start(bench, options, |builder| builder).await?;
    cluster.deposit_into(0..bench.entities).await?;
    compare_with_groups(bench, &cluster, options, report).await?;
    moves::measure(&mut cluster, options, report).await?;
    cluster.shutdown().await;
    Ok(())
}

async fn compare_with_groups(
    bench: &EntitiesBench,
    cluster: &EntityCluster,
    options: &RaftBench,
    report: &mut Report,
) -> Outcome<()> {
    let mut groups: PlainGroups = PlainGroups::start(options, 1).await?;
    groups.create(bench.shards.into(), options).await?;
    let mut keyed = PlainGroups::<Balances>::start(options, 1).await?;
    keyed.create(bench.shards.into(), options).await?;
    let accounts = AccountSequence::new(bench.entities, bench.shards);
    let client_of = |leaders: Vec<_>| KeyedClient { leaders: leaders.into(), accounts: accounts.clone() };
    client_of(keyed.await_leaders().await?).create_accounts(bench.entities).await?;
    for &clients in &options.clients {
        let [mut writes, mut keyed_writes, mut calls, mut transfers]: [Vec<Row>; 4] = Default::default();
        for run in 1..=options.repeat {
            report.show_progress(&format!("{clients} clients, run {run} of {}", options.repeat));
            let mut row = groups.measure(options, clients, |leaders| leaders).await?;
            row.system = "groups";
            writes.push(row);
            let mut row = keyed.measure(options, clients, |leaders| vec![client_of(leaders)]).await?;
            row.system = "keyed";
            keyed_writes.push(row);
            calls.push(cluster.measure(Work::Calls, options, clients).await?);
            transfers.push(cluster.measure(Work::Transfers, options, clients).await?);
        }
        for runs in [&writes, &keyed_writes, &calls, &transfers] {
            report.print_row(&Row::median_of(runs.clone()));
        }
        report.print_ratio(&RatioRow::from_run_pairs("calls/groups", &calls, &writes));
        report.print_ratio(&RatioRow::from_run_pairs("calls/keyed", &calls, &keyed_writes));
        report.print_ratio(&RatioRow::from_run_pairs("transfers/calls", &transfers, &calls));
    }
    if report.check_reliable().is_err() {
        eprintln!("raft-bench: leaders changed or were late during these runs; measure again on an idle machine");
    }
    groups.shutdown().await;
    keyed.shutdown().await;
    Ok(())
}
