//! The command line of `raft-bench`.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use raft_actor::{QueueLimits, Settings};
use serde::Serialize;

/// Measures a cluster: requests per second, latencies and memory, or how long a failover takes.
///
/// Each client has one request in progress and sends the next one when it has the state machine's answer.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench", version, after_help = EXAMPLE, args_conflicts_with_subcommands = true)]
pub struct RaftBench {
    /// A command that does something else than measure a cluster
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Number of clients; one row for each number
    #[arg(
        long,
        default_value = "1,64,256,1024,4096",
        value_delimiter = ',',
        value_name = "N,N,..",
        value_parser = parse_client_count
    )]
    pub clients: Vec<usize>,
    /// Number of nodes; rows for each number
    #[arg(long, default_value = "3", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Vec<u64>,
    /// Size of the data in each write, in bytes; rows for each size
    #[arg(long, default_value = "16", value_delimiter = ',', value_name = "BYTES,..")]
    pub payload: Vec<usize>,
    /// Where the nodes store their logs
    #[arg(long, value_enum, default_value_t = LogStorageKind::Memory)]
    pub store: LogStorageKind,
    /// How the nodes are connected
    #[arg(long, value_enum, default_value_t = Transport::Local)]
    pub transport: Transport,
    /// How nodes and clients share threads; the log of a durable node always has its own thread
    /// [default: one; with --peer openraft nodes; with --peer etcd processes]
    #[arg(long, value_enum)]
    pub threads: Option<ThreadLayout>,
    /// How long the threads of raft-actor's nodes and clients look for more work before they sleep, in microseconds; 0:
    /// they sleep at once
    #[arg(long, default_value_t = 20, value_name = "US", value_parser = clap::value_parser!(u64).range(0..=100_000))]
    pub busy_poll_us: u64,
    /// Duration of each run in seconds, after a warm-up of one second
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub seconds: u64,
    /// End each run after this number of requests instead of after a time
    #[arg(long, value_name = "N", conflicts_with_all = ["seconds", "rate", "failover"], value_parser = clap::value_parser!(u64).range(1..))]
    pub entries: Option<u64>,
    /// Print additional rows for parts of each run with this length, to show whether it gets slower or needs more
    /// memory
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub every: Option<u64>,
    /// Open loop: send this number of requests per second on a schedule, even if earlier ones have no answer yet. Each
    /// latency begins when the request was due. At most one request per client is in progress. With a percentage such
    /// as 70%, the rate is relative to the peak, which is measured first
    #[arg(long, value_name = "OPS|PERCENT%", conflicts_with_all = ["batch", "failover"])]
    pub rate: Option<Rate>,
    /// Percentage of requests that are reads; rows for each percentage
    #[arg(long, default_value = "0", value_delimiter = ',', value_name = "PERCENT,..", value_parser = clap::value_parser!(u32).range(0..=100))]
    pub reads: Vec<u32>,
    /// How up to date the answers of reads have to be
    #[arg(long, value_enum, default_value_t = ReadKind::Linearizable)]
    pub read_kind: ReadKind,
    /// Number of writes that a client submits with one call before it waits for all of them; each is counted, with the
    /// latency of its batch
    #[arg(long, default_value_t = 1, value_name = "WRITES", conflicts_with = "reads", value_parser = parse_batch_size)]
    pub batch: usize,
    /// Number of runs for each row; the row shows the run with the median throughput
    #[arg(long, default_value_t = 1, value_name = "RUNS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub repeat: u32,
    /// Do the same work on another system in alternating runs, and compare the results
    #[arg(long, value_enum, conflicts_with_all = ["groups", "failover"])]
    pub peer: Option<ComparedSystem>,
    /// Path of the program for --peer etcd, or its name if it is in PATH
    #[arg(long, default_value = "etcd", value_name = "PROGRAM")]
    pub etcd: PathBuf,
    /// How clients reach nodes that are processes; rows for each way [default: client; with --peer etcd both]
    #[arg(long, value_enum, value_delimiter = ',')]
    pub through: Vec<ClientProtocol>,
    /// Encrypt the connections between nodes that are processes, and that of their client
    #[arg(long)]
    pub tls: bool,
    /// Create this number of groups on the same nodes, with each client writing to one of them. Measure first what idle
    /// groups cost, and then the throughput
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub groups: Option<u64>,
    /// Measure failovers instead of throughput: stop the leader this many times without warning, and measure the time
    /// until another node accepts a write
    #[arg(long, value_name = "TIMES", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub failover: Option<u32>,
    /// Minimum election timeout; a follower that hears nothing from its leader for this long, or up to twice as long at
    /// random, starts an election [default: 1000; with --failover 100]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..))]
    pub election_timeout_ms: Option<u64>,
    /// Nodes take a snapshot after this number of entries and compact the log up to it; 0: never
    /// [default: 0; for processes the default of raft-kv]
    #[arg(long, value_name = "ENTRIES")]
    pub snapshot_every: Option<u64>,
    /// Make one follower need this many times as long as the others to handle a message
    #[arg(long, value_name = "FACTOR", conflicts_with_all = ["groups", "failover", "peer"], value_parser = clap::value_parser!(u32).range(2..=100_000))]
    pub slow_follower: Option<u32>,
    /// Time between two heartbeats of a leader [default: 100; with --failover 10]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..))]
    pub heartbeat_ms: Option<u64>,
    /// Directory for the logs of durable nodes. They are stored in a new subdirectory, which is removed at the end
    /// [default: the system's directory for temporary files, which should be on the disk that you want to measure]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}

/// Commands that do something else than measure a cluster.
#[derive(Debug, Clone, Subcommand)]
pub enum Command {
    /// Draw earlier results as SVG: for each FILE, a FILE-throughput.svg and a FILE-latency.svg
    Plot {
        /// Output of raft-bench --json; rows without a throughput are ignored
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Directory for the pictures
        #[arg(long, default_value = ".", value_name = "DIR")]
        to: PathBuf,
        /// Quantity on the horizontal axis
        #[arg(long, value_enum, default_value_t = PlotAxis::Clients)]
        x: PlotAxis,
    },
    /// Measure only the log, used like the log thread of a node uses it: batches of entries, each synced before the
    /// next one. Compare it with plain synced appends of the same size, and measure how long a log takes to open
    Storage(StorageBench),
}

/// Options of `raft-bench storage`.
#[derive(Debug, Clone, Args)]
pub struct StorageBench {
    /// Number of entries that are written and synced together; one row for each number
    #[arg(long, default_value = "1,16,256", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u64).range(1..=65_536))]
    pub batch: Vec<u64>,
    /// Size of the data in each entry, in bytes
    #[arg(long, default_value_t = 256, value_name = "BYTES")]
    pub payload: usize,
    /// Number of entries in the log that is opened
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    pub entries: u64,
    /// Number of newest entries that stay in the log during the appends, as if snapshots covered the others. With a
    /// small number, the log reuses its files
    #[arg(long, default_value_t = 100_000, value_name = "ENTRIES")]
    pub keep: u64,
    /// How long each batch size is measured, in seconds
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub seconds: u64,
    /// Directory for the logs. They are stored in new subdirectories, which are removed at the end
    /// [default: the system's directory for temporary files, which should be on the disk that you want to measure]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}

const EXAMPLE: &str = "\
Examples:
  raft-bench                                             # all in memory, 1 to 4096 clients
  raft-bench --store wal --transport tcp --repeat 3      # durable, over loopback TCP
  raft-bench --store wal --failover 20                   # how long until somebody else serves
  raft-bench --threads processes --payload 256           # nodes are processes, durable, over loopback TCP
  raft-bench --threads processes --payload 256 --tls     # the same with TLS
  raft-bench --threads processes --failover 20           # SIGKILL for the leader
  raft-bench --clients 1 --threads one                   # the round trip without waking a thread
  raft-bench --groups 1000 --clients 1000                # a thousand groups, idle and under load
  raft-bench --peer openraft --repeat 5                  # side by side; needs the cargo feature openraft
  raft-bench --peer etcd --payload 256 --repeat 3        # side by side, processes; needs the cargo feature etcd
  raft-bench --peer openraft --json > rows.jsonl && raft-bench plot rows.jsonl
  raft-bench actors                                      # waiting reads and timers; see raft-bench actors --help
  raft-bench sqlite                                      # beside plain SQLite; needs the feature sqlite
  raft-bench entities                                    # entities beside plain groups; see raft-bench entities --help
  raft-bench http                                        # raft-kv beside a handler that does nothing; see raft-bench http --help
  raft-bench services                                    # an actor behind the server, beside raft-kv; see raft-bench services --help
  raft-bench help-desk                                   # tables and atomic handlers; see raft-bench help-desk --help
  raft-bench maps                                        # a supervised state as its map grows; see raft-bench maps --help
  raft-bench state                                       # snapshots and backups of a large state; see raft-bench state --help
  raft-bench postgres                                    # an actor beside PostgreSQL; see raft-bench postgres --help
  raft-bench switch                                      # the pause of a release; see raft-bench switch --help
  raft-bench storage --batch 256 --data-dir .            # the log alone, on the disk of this directory
  raft-bench --clients 256 --rate 70%                    # latencies at 70 % of the peak, none of them hidden
  raft-bench --nodes 1,3,5,7,9 --json > rows.jsonl && raft-bench plot rows.jsonl --x nodes
  raft-bench --clients 256 --entries 10000000 --snapshot-every 100000 --every 5
  raft-bench --clients 256 --reads 90 --json | jq .ops_per_s";

/// Where the nodes store their logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogStorageKind {
    /// In memory
    Memory,
    /// In a write-ahead log on disk; an acknowledged write is synced on a majority
    Wal,
}

/// How the nodes are connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// With messages between actors
    Local,
    /// With loopback TCP
    Tcp,
}

/// How nodes and clients share threads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ThreadLayout {
    /// All nodes share a thread, and the clients share another one
    Nodes,
    /// Nodes and clients share one thread, so that no request wakes another thread
    One,
    /// Each node has a thread, and the clients share another one
    Separate,
    /// Each node is a `raft-kv` process with its log on disk; the clients run in this process and use loopback TCP
    Processes,
}

/// Other systems that can be compared with this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ComparedSystem {
    /// The openraft crate, in one process, with its logs where --store says. Its runtime has 1, 2 and 16 workers, and
    /// the best result counts
    Openraft,
    /// The same number of etcd processes, through gRPC over 1, 4 and 16 connections; the best result counts
    Etcd,
}

impl ComparedSystem {
    /// Returns the name of the system, which is also the name of its cargo feature.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Openraft => "openraft",
            Self::Etcd => "etcd",
        }
    }
}

/// The quantity on the horizontal axis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PlotAxis {
    /// The number of clients
    Clients,
    /// The number of nodes
    Nodes,
    /// Bytes of data in each write
    Payload,
    /// The percentage of reads
    Reads,
    /// The number of groups
    Groups,
}

/// How up to date the answers of reads have to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadKind {
    /// Linearizable: the leader asks a majority first
    Linearizable,
    /// Linearizable if the clocks keep within their bound: the leader uses its lease
    Lease,
    /// Possibly stale: the node answers from its present state
    Stale,
}

/// The request rate of an open-loop run, in which requests are sent on a schedule without waiting for answers.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Rate {
    /// Requests per second.
    PerSecond(f64),
    /// Percentage of the throughput that the clients reach in a closed loop.
    PercentOfPeak(f64),
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (number, rate): (_, fn(f64) -> Self) = match text.strip_suffix('%') {
            Some(percent) => (percent, Self::PercentOfPeak),
            None => (text, Self::PerSecond),
        };
        match number.parse() {
            Ok(number) if (1.0..=1e9).contains(&number) => Ok(rate(number)),
            Ok(_) | Err(_) => Err("a rate is a number of requests per second from 1 on, or a share as 70%".to_owned()),
        }
    }
}

/// How clients reach nodes that are processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ClientProtocol {
    /// The client of the framework, with one connection for all clients
    Client,
    /// The HTTP interface of raft-kv, with a persistent connection for each client
    Http,
}

impl ClientProtocol {
    /// Returns the name that is used in rows.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Http => "http",
        }
    }
}

/// Default election timeout and heartbeat of a measurement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    pub(super) election_timeout_ms: u64,
    pub(super) heartbeat_ms: u64,
}

impl RaftBench {
    /// Returns the setting for nodes in this process. Without snapshots, that is a number that no run reaches, because a node with 0 would
    /// warn of its long log.
    pub(super) fn entries_between_snapshots(&self) -> u64 {
        self.snapshot_every.filter(|entries| *entries > 0).unwrap_or(1 << 48)
    }

    /// Returns how nodes and clients share threads.
    pub(super) fn threads(&self) -> ThreadLayout {
        self.threads.unwrap_or(match self.peer {
            None => ThreadLayout::One,
            Some(ComparedSystem::Openraft) => ThreadLayout::Nodes,
            Some(ComparedSystem::Etcd) => ThreadLayout::Processes,
        })
    }

    /// Returns the ways in which clients reach nodes that are processes, each of them once.
    pub(super) fn through(&self) -> Vec<ClientProtocol> {
        let default = match self.peer {
            None | Some(ComparedSystem::Openraft) => vec![ClientProtocol::Client],
            Some(ComparedSystem::Etcd) => vec![ClientProtocol::Client, ClientProtocol::Http],
        };
        let asked = [ClientProtocol::Client, ClientProtocol::Http].into_iter().filter(|way| self.through.contains(way));
        if self.through.is_empty() { default } else { asked.collect() }
    }

    /// Returns the options for each combination of a number of nodes, a payload size and a percentage of reads.
    pub(super) fn combinations(&self) -> Vec<Self> {
        let mut all = Vec::new();
        for nodes in &self.nodes {
            for payload in &self.payload {
                for reads in &self.reads {
                    let nodes = vec![*nodes];
                    let payload = vec![*payload];
                    let reads = vec![*reads];
                    all.push(Self { nodes, payload, reads, ..self.clone() });
                }
            }
        }
        all
    }

    /// Returns the options for one of several threads of clients, which share the requests.
    pub(super) fn for_one_of(&self, threads: usize) -> Self {
        Self { entries: self.entries.map(|entries| entries.div_ceil(threads as u64)), ..self.clone() }
    }

    /// Returns the number of nodes. Call it on options that `combinations` has returned, which have only one such
    /// number.
    pub(super) fn nodes(&self) -> u64 {
        self.nodes[0]
    }

    /// Returns the size of the data in each write, in bytes. Call it on options that `combinations` has returned.
    pub(super) fn payload(&self) -> usize {
        self.payload[0]
    }

    /// Returns the percentage of requests that are reads. Call it on options that `combinations` has returned.
    pub(super) fn reads(&self) -> u32 {
        self.reads[0]
    }

    /// Returns the requested election timeout and heartbeat.
    pub(super) fn timing(&self, default: Timing) -> Timing {
        Timing {
            election_timeout_ms: self.election_timeout_ms.unwrap_or(default.election_timeout_ms),
            heartbeat_ms: self.heartbeat_ms.unwrap_or(default.heartbeat_ms),
        }
    }

    /// Returns the settings of the nodes.
    pub(super) fn settings(&self, default: Timing) -> Settings {
        let Timing { election_timeout_ms, heartbeat_ms } = self.timing(default);
        Settings { election_timeout_ms_min: election_timeout_ms, heartbeat_ms, ..Settings::default() }
    }

    /// Returns how long threads look for more work before they sleep.
    pub(super) fn busy_poll(&self) -> Duration {
        Duration::from_micros(self.busy_poll_us)
    }

    /// Returns queue limits that let all clients have a request in progress at the same time.
    pub(super) fn queue_limits(&self) -> QueueLimits {
        let default = QueueLimits::default();
        let clients = (self.clients.iter().copied().max().unwrap_or(1) * self.batch) as u64;
        // Leave capacity for the envelope around each payload, and for answered requests that still count against the
        // limits.
        let bytes = clients * 2 * (self.payload() as u64 + 64);
        QueueLimits {
            requests_max: default.requests_max.max(clients * 2),
            bytes_max: default.bytes_max.max(bytes),
            ..default
        }
    }
}

fn parse_client_count(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(clients @ 1..=1_000_000) => Ok(clients),
        Ok(_) | Err(_) => Err("a number of clients is between 1 and 1000000".to_owned()),
    }
}

fn parse_batch_size(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(batch @ 1..=10_000) => Ok(batch),
        Ok(_) | Err(_) => Err("a number of writes in one call is between 1 and 10000".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        RaftBench::command().debug_assert();
    }

    #[test]
    fn client_counts_are_a_list_without_zero() {
        let options = RaftBench::try_parse_from(["raft-bench", "--clients", "1,64,4096"]).expect("three numbers");
        assert_eq!(options.clients, [1, 64, 4096]);
        assert!(RaftBench::try_parse_from(["raft-bench", "--clients", "1,0"]).is_err());
    }

    #[test]
    fn each_option_combination_gets_a_row() {
        let arguments = ["raft-bench", "--nodes", "1,3", "--payload", "16,256", "--reads", "0,50"];
        let all = RaftBench::try_parse_from(arguments).expect("valid").combinations();
        let all = all.iter().map(|one| (one.nodes(), one.payload(), one.reads())).collect::<Vec<_>>();
        assert_eq!((all.len(), all[0], all[1], all[7]), (8, (1, 16, 0), (1, 16, 50), (3, 256, 50)));
    }

    #[test]
    fn rate_parses_as_number_or_share() {
        assert_eq!("50000".parse(), Ok(Rate::PerSecond(50_000.0)));
        assert_eq!("70%".parse(), Ok(Rate::PercentOfPeak(70.0)));
        for refused in ["", "%", "0", "-1", "many", "inf", "nan%"] {
            assert!(refused.parse::<Rate>().is_err(), "{refused:?}");
        }
    }

    #[test]
    fn queue_has_capacity_for_every_client() {
        let options = RaftBench::try_parse_from(["raft-bench", "--clients", "100000", "--payload", "4096"]);
        let limits = options.expect("valid").queue_limits();
        assert!(limits.requests_max >= 100_000);
        assert!(limits.bytes_max >= 100_000 * 4096);
    }

    #[test]
    fn queue_has_capacity_for_every_batched_write() {
        let options = RaftBench::try_parse_from(["raft-bench", "--clients", "4096", "--batch", "1000"]).expect("valid");
        assert!(options.queue_limits().requests_max >= 4096 * 1000);
    }

    #[test]
    fn comparison_gives_clients_own_thread_by_default() {
        let threads = |arguments: &[&str]| RaftBench::try_parse_from(arguments).expect("valid").threads();
        assert_eq!(threads(&["raft-bench"]), ThreadLayout::One);
        assert_eq!(threads(&["raft-bench", "--peer", "openraft"]), ThreadLayout::Nodes);
        assert_eq!(threads(&["raft-bench", "--peer", "openraft", "--threads", "one"]), ThreadLayout::One);
        assert_eq!(threads(&["raft-bench", "--peer", "etcd"]), ThreadLayout::Processes);
    }

    #[test]
    fn process_comparison_uses_remote_client_and_http() {
        let through = |arguments: &[&str]| RaftBench::try_parse_from(arguments).expect("valid").through();
        assert_eq!(through(&["raft-bench", "--threads", "processes"]), [ClientProtocol::Client]);
        assert_eq!(through(&["raft-bench", "--peer", "etcd"]), [ClientProtocol::Client, ClientProtocol::Http]);
        assert_eq!(through(&["raft-bench", "--peer", "etcd", "--through", "http"]), [ClientProtocol::Http]);
        assert_eq!(
            through(&["raft-bench", "--through", "http,client,http"]),
            [ClientProtocol::Client, ClientProtocol::Http]
        );
    }

    #[test]
    fn unsupported_batch_and_peer_options_are_refused() {
        for refused in [
            ["--batch", "4", "--reads", "50"],
            ["--peer", "openraft", "--groups", "4"],
            ["--peer", "openraft", "--failover", "4"],
        ] {
            assert!(RaftBench::try_parse_from([&["raft-bench"], refused.as_slice()].concat()).is_err(), "{refused:?}");
        }
    }
}
