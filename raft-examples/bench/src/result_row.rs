//! The rows of results. Each row describes one measurement, or one part of a long one.

use hdrhistogram::Histogram;
use raft_actor::log_storage::LogCounts;
use serde::Serialize;

use super::disk_latency::DiskLatencies;
use super::heartbeat_gaps::HeartbeatGaps;
use super::load::{IntervalEnd, IntervalResults, LoadResult, OpenLoopStats};
use super::options::{LogStorageKind, RaftBench, ReadKind, ThreadLayout, Transport};
use super::resource_usage::MemoryUsage;

/// The measured system, with its threads and its connections to clients.
#[derive(Debug, Clone, Copy)]
pub(super) struct MeasuredSystem {
    pub(super) name: &'static str,
    pub(super) threads: ThreadLayout,
    /// The number of worker threads of its async runtime, if it has one.
    pub(super) workers: Option<usize>,
    /// How clients reach nodes that are processes.
    pub(super) through: Option<&'static str>,
    /// The number of connections that all clients share, if it can be chosen.
    pub(super) connections: Option<usize>,
}

impl MeasuredSystem {
    /// Returns the description of raft-actor as the measured system.
    pub(super) fn raft_actor(options: &RaftBench) -> Self {
        Self { name: "raft-actor", threads: options.threads(), workers: None, through: None, connections: None }
    }
}

/// One of the choices of threads and connections with which a system was measured, and the results of its median run.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct TriedPlacement {
    pub(super) threads: ThreadLayout,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) workers: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) connections: Option<usize>,
    pub(super) ops_per_s: f64,
    pub(super) cpu_us_per_op: f64,
}

/// The results of a throughput measurement, printed as a row or as JSON.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Row {
    pub(super) system: &'static str,
    pub(super) store: LogStorageKind,
    pub(super) transport: Transport,
    /// Whether the connections were encrypted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    tls: bool,
    pub(super) nodes: u64,
    groups: u64,
    pub(super) threads: ThreadLayout,
    /// The number of worker threads of the system's runtime.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) workers: Option<usize>,
    /// How clients reach nodes that are processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) through: Option<&'static str>,
    /// The number of connections that all clients share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) connections: Option<usize>,
    pub(super) clients: usize,
    pub(super) payload_bytes: usize,
    /// The percentage of requests that are reads.
    pub(super) reads: u32,
    /// The number of writes that a client submits with one call.
    pub(super) batch: usize,
    pub(super) ops_per_s: f64,
    /// The lowest and the highest throughput of all runs.
    pub(super) ops_per_s_min: f64,
    pub(super) ops_per_s_max: f64,
    pub(super) p50_us: f64,
    pub(super) p99_us: f64,
    pub(super) p999_us: f64,
    /// The processor time for one operation, including that of the clients, the nodes and their logs.
    pub(super) cpu_us_per_op: f64,
    /// The same without the clients' thread.
    #[serde(skip)]
    pub(super) server_cpu_us_per_op: f64,
    /// The average number of entries that the log of one node writes with a single sync, for all its Raft groups.
    /// `None` if the log is in memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) entries_per_sync: Option<f64>,
    /// The memory of this process, which contains both systems of a comparison; see [`MemoryUsage`].
    pub(super) peak_rss_bytes: u64,
    pub(super) rss_before_bytes: u64,
    /// The maximum memory of a node, if the nodes are processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) node_peak_rss_bytes: Option<u64>,
    /// The number of requests without a response.
    pub(super) errors: u64,
    /// How up to date the answers of reads had to be, if there were reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    read_kind: Option<ReadKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshot_every: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    slow_follower: Option<u32>,
    /// The request rate and the numbers of late and unsent requests, if requests were sent on a schedule (open loop).
    #[serde(flatten)]
    pub(super) pace: Option<OpenLoopStats>,
    /// The part of a run that this row describes, if it is not the whole run.
    #[serde(flatten)]
    pub(super) part: Option<IntervalEnd>,
    /// The results of the parts of this run. Each part gets a row of its own.
    #[serde(skip)]
    pub(super) parts: Vec<IntervalResults>,
    /// How regularly the followers heard from their leader in all runs. `None` for other systems than raft-actor.
    #[serde(flatten)]
    pub(super) heartbeats: Option<HeartbeatGaps>,
    seconds: f64,
    runs: usize,
    /// All choices of threads and connections with which the system was measured, if there were several. This row shows
    /// the best one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) tried: Vec<TriedPlacement>,
    /// How long durable writes take without Raft; see [`DiskLatencies`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) synced_append_us: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) quorum_append_us: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    quorum_append_us_max: Option<f64>,
    /// The time of a write without Raft, if the nodes are processes; see [`DiskLatencies::min_write_latency_us`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) floor_us: Option<f64>,
    /// The median latency divided by the time of a synced append.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) p50_in_synced_appends: Option<f64>,
}

impl Row {
    pub(super) fn new(
        options: &RaftBench,
        system: MeasuredSystem,
        clients: usize,
        result: &LoadResult,
        memory: MemoryUsage,
        disk: Option<DiskLatencies>,
    ) -> Self {
        let done = result.latencies_ns.len() as f64;
        let ops_per_s = (done / result.seconds).round();
        let p50_us = quantile_us(&result.latencies_ns, 0.5);
        Self {
            system: system.name,
            store: options.store,
            transport: options.transport,
            tls: options.tls,
            nodes: options.nodes(),
            groups: options.groups.unwrap_or(1),
            threads: system.threads,
            workers: system.workers,
            through: system.through,
            connections: system.connections,
            clients,
            payload_bytes: options.payload(),
            reads: options.reads(),
            batch: options.batch,
            ops_per_s,
            ops_per_s_min: ops_per_s,
            ops_per_s_max: ops_per_s,
            p50_us,
            p99_us: quantile_us(&result.latencies_ns, 0.99),
            p999_us: quantile_us(&result.latencies_ns, 0.999),
            cpu_us_per_op: rounded(result.cpu_seconds * 1e6 / done, 100.0),
            server_cpu_us_per_op: rounded((result.cpu_seconds - result.client_cpu_seconds) * 1e6 / done, 10.0),
            entries_per_sync: None,
            peak_rss_bytes: memory.peak_bytes,
            rss_before_bytes: memory.before_bytes,
            node_peak_rss_bytes: result.node_peak_rss_bytes,
            errors: result.errors,
            read_kind: (options.reads() > 0).then_some(options.read_kind),
            snapshot_every: options.snapshot_every,
            slow_follower: options.slow_follower,
            pace: result.pace,
            part: None,
            parts: result.parts.clone(),
            heartbeats: None,
            seconds: rounded(result.seconds, 1000.0),
            runs: 1,
            tried: Vec::new(),
            synced_append_us: disk.map(|disk| rounded(disk.synced_append_us, 10.0)),
            quorum_append_us: disk.map(|disk| rounded(disk.quorum_append_us, 10.0)),
            quorum_append_us_max: disk.map(|disk| rounded(disk.quorum_append_us_max, 10.0)),
            floor_us: disk
                .filter(|_| system.threads == ThreadLayout::Processes)
                .map(|disk| rounded(disk.min_write_latency_us(), 10.0)),
            p50_in_synced_appends: disk.map(|disk| rounded(p50_us / disk.synced_append_us, 100.0)),
        }
    }

    /// Adds the number of entries per sync, from the counters of a node's log before and after the run.
    pub(super) fn with_log(self, before: LogCounts, after: LogCounts) -> Self {
        let syncs = after.syncs - before.syncs;
        let entries_per_sync = (after.entries - before.entries) as f64 / syncs as f64;
        Self { entries_per_sync: (syncs > 0).then(|| rounded(entries_per_sync, 10.0)), ..self }
    }

    pub(super) fn with_heartbeats(self, heartbeats: HeartbeatGaps) -> Self {
        Self { heartbeats: Some(heartbeats), ..self }
    }

    /// Returns the rows for the parts of this run.
    pub(super) fn interval_rows(&self) -> impl Iterator<Item = Self> {
        self.parts.iter().map(|part| Self {
            ops_per_s: part.ops_per_s,
            ops_per_s_min: part.ops_per_s,
            ops_per_s_max: part.ops_per_s,
            p50_us: part.p50_us,
            p99_us: part.p99_us,
            p999_us: part.p999_us,
            cpu_us_per_op: part.cpu_us_per_op,
            errors: part.errors,
            seconds: part.seconds,
            runs: 1,
            part: Some(part.part),
            parts: Vec::new(),
            pace: None,
            heartbeats: None,
            tried: Vec::new(),
            ..self.clone()
        })
    }

    /// Returns the run with the median throughput, with the lowest and highest throughput of all runs.
    pub(super) fn median_of(mut runs: Vec<Self>) -> Self {
        runs.sort_by(|a, b| a.ops_per_s.total_cmp(&b.ops_per_s));
        let min = runs[0].ops_per_s;
        let max = runs[runs.len() - 1].ops_per_s;
        let n = runs.len();
        let heartbeats = runs.iter().filter_map(|run| run.heartbeats).reduce(HeartbeatGaps::merge);
        let median = runs.swap_remove(n / 2);
        Self { ops_per_s_min: min, ops_per_s_max: max, runs: n, heartbeats, ..median }
    }
}

/// The results of measuring failovers, printed as a row or as JSON. Each time is from the stop of the leader to the
/// next write that another node accepted.
#[derive(Debug, Clone, Serialize)]
pub(super) struct FailoverRow {
    pub(super) system: &'static str,
    pub(super) store: LogStorageKind,
    pub(super) transport: Transport,
    pub(super) nodes: u64,
    pub(super) failovers: usize,
    pub(super) election_timeout_ms: u64,
    pub(super) heartbeat_ms: u64,
    pub(super) median_ms: f64,
    pub(super) min_ms: f64,
    pub(super) max_ms: f64,
}

pub(super) fn quantile_us(latencies_ns: &Histogram<u64>, quantile: f64) -> f64 {
    rounded(latencies_ns.value_at_quantile(quantile) as f64 / 1000.0, 10.0)
}

/// Returns the median. There must be at least one value.
pub(super) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Rounds to a multiple of 1 / `parts`.
pub(super) fn rounded(value: f64, parts: f64) -> f64 {
    (value * parts).round() / parts
}

/// Returns a row of results with this throughput, as for a cluster with its logs in memory.
#[cfg(test)]
pub(super) fn row_for_tests(ops_per_s: f64) -> Row {
    use clap::Parser;

    let options = RaftBench::parse_from(["raft-bench"]);
    let mut latencies_ns = Histogram::new(3).expect("the precision is valid");
    latencies_ns.record_n(20_000, 1000).expect("it grows as needed");
    let result = LoadResult {
        client_cpu_seconds: 0.0,
        latencies_ns,
        seconds: 1.0,
        cpu_seconds: 0.01,
        errors: 0,
        node_peak_rss_bytes: None,
        pace: None,
        parts: Vec::new(),
    };
    let memory = MemoryUsage { before_bytes: 1 << 20, peak_bytes: 2 << 20 };
    Row { ops_per_s, ..Row::new(&options, MeasuredSystem::raft_actor(&options), 64, &result, memory, None) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_has_all_documented_fields() {
        let row = serde_json::to_value(row_for_tests(1000.0)).expect("a row is numbers and names");
        let expected = serde_json::json!({
            "system": "raft-actor", "store": "memory", "transport": "local", "clients": 64, "payload_bytes": 16,
            "ops_per_s": 1000.0, "p50_us": 20.0, "p99_us": 20.0, "p999_us": 20.0, "peak_rss_bytes": 2 << 20, "seconds": 1.0,
        });
        for (field, value) in expected.as_object().expect("it is one") {
            assert_eq!(&row[field], value, "{field}");
        }
    }

    #[test]
    fn median_throughput_run_is_reported() {
        let runs = [30.0, 10.0, 20.0].map(row_for_tests);
        let row = Row::median_of(runs.to_vec());
        assert_eq!((row.ops_per_s, row.ops_per_s_min, row.ops_per_s_max, row.runs), (20.0, 10.0, 30.0, 3));
    }
}
