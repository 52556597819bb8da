//! `raftctl jobs`: lists the jobs and outbox messages that wait, pauses them, and drops one.

use std::cmp::Reverse;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::messages::{items, list_shards};
use super::node_client::NodeClient;
use super::progress::format_size;
use super::tables::{format_cell, new_table};
use super::{Failure, Printer};

const ROUTE: &str = "/raft/jobs";
/// Maximum number of failing jobs that people are shown.
const ROWS_MAX: usize = 20;

/// Shows how many jobs or outbox messages wait, and which of them fail
#[derive(Debug, Default, Args)]
#[command(after_help = "Example:\n  raftctl jobs drop 3-1280")]
pub(super) struct JobsOptions {
    #[command(subcommand)]
    order: Option<Order>,
}

#[derive(Debug, Subcommand)]
enum Order {
    /// Ends a job for good. Its entity gets no result, and goes on with its next job
    Drop {
        /// The id that raftctl jobs shows
        id: String,
    },
    /// Keeps all workers from beginning jobs of a type. Running attempts go on
    Pause {
        /// The name under `jobs` in entities!, or that of an outbox
        job: String,
    },
    /// Ends a pause
    Resume {
        /// The name that raftctl jobs shows
        job: String,
    },
}

pub(super) fn run(node: &NodeClient, out: Printer, options: &JobsOptions) -> Result<(), Failure> {
    let (order, done) = match &options.order {
        None => return list_shards(node, out, ROUTE, format_listing),
        Some(Order::Drop { id }) => (json!({ "drop": id }), format!("job {id} is dropped")),
        Some(Order::Pause { job }) => {
            (json!({ "pause": job }), format!("{job} is paused until raftctl jobs resume {job}"))
        }
        Some(Order::Resume { job }) => (json!({ "resume": job }), format!("{job} runs again")),
    };
    out.print(|| done, [node.post(ROUTE, &order)?])
}

fn format_listing(shards: &Value) -> String {
    let mut reports = Vec::from_iter(items(shards).flat_map(|shard| items(&shard["jobs"])));
    if reports.is_empty() {
        return "no jobs wait in the shards that answer".to_owned();
    }
    reports.sort_by_key(|report| report["job"].as_str());
    let mut totals = new_table(["JOB", "PENDING", "WAIT FOR A WORKER", "FAILING", "SIZE", "OLDEST"]);
    for alike in reports.chunk_by(|one, other| one["job"] == other["job"]) {
        let sum = |field: &str| alike.iter().filter_map(|report| report[field].as_u64()).sum::<u64>();
        let [count, ready, failing] = ["count", "ready", "failing"].map(|field| sum(field).to_string());
        let name = format_cell(&alike[0]["job"])
            + match alike.iter().filter(|report| report["is_paused"] == true).count() {
                0 => "",
                paused if paused == items(shards).count() => " (paused)",
                _ => " (paused in some shards)",
            };
        let size = if alike[0]["bytes"].is_null() { format_cell(&Value::Null) } else { format_size(sum("bytes")) };
        let oldest =
            alike.iter().filter(|report| report["count"] != 0).max_by_key(|report| report["age_seconds"].as_u64());
        totals.add_row([
            name,
            count,
            ready,
            failing,
            size,
            format_cell(oldest.map_or(&Value::Null, |report| &report["oldest"])),
        ]);
    }
    let mut failing = Vec::from_iter(
        reports.iter().flat_map(|report| items(&report["oldest_failing"]).map(|job| (&report["job"], job))),
    );
    failing.sort_by_key(|(_, job)| Reverse(job["attempts"].as_u64()));
    let mut worst = new_table(["ID", "JOB", "TYPE", "KEY", "ATTEMPTS"]);
    for (name, job) in failing.iter().take(ROWS_MAX) {
        worst.add_row(
            [&job["id"], name, &job["type"], &job["key"], &job["attempts"]]
                .map(|cell| format_cell(cell).escape_debug().to_string()),
        );
    }
    if failing.is_empty() { totals.trim_fmt() } else { format!("{}\n\n{}", totals.trim_fmt(), worst.trim_fmt()) }
}
