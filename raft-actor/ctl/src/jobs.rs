//! `raftctl jobs`: lists the jobs of entities that wait, and drops one.

use std::cmp::Reverse;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::messages::{items, list_shards};
use super::node_client::NodeClient;
use super::progress::format_size;
use super::tables::{format_cell, new_table};
use super::{Failure, Printer, shards};

const ROUTE: &str = "/raft/jobs";
/// Maximum number of failing jobs that people are shown.
const ROWS_MAX: usize = 20;

/// Shows how many jobs of entities wait, and which of them fail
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
}

pub(super) fn run(node: &NodeClient, out: Printer, options: &JobsOptions) -> Result<(), Failure> {
    shards::require(node)?;
    let Some(Order::Drop { id }) = &options.order else { return list_shards(node, out, ROUTE, format_listing) };
    out.print(|| format!("job {id} is dropped"), [node.post(ROUTE, &json!({ "drop": id }))?])
}

fn format_listing(shards: &Value) -> String {
    let mut reports = Vec::from_iter(items(shards).flat_map(|shard| items(&shard["jobs"])));
    if reports.is_empty() {
        return "no jobs wait in the shards that answer".to_owned();
    }
    reports.sort_by_key(|report| report["job"].as_str());
    let mut totals = new_table(["JOB", "PENDING", "WAIT FOR A WORKER", "FAILING", "SIZE"]);
    for alike in reports.chunk_by(|one, other| one["job"] == other["job"]) {
        let sum = |field: &str| alike.iter().filter_map(|report| report[field].as_u64()).sum::<u64>();
        let [count, ready, failing] = ["count", "ready", "failing"].map(|field| sum(field).to_string());
        totals.add_row([format_cell(&alike[0]["job"]), count, ready, failing, format_size(sum("bytes"))]);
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
