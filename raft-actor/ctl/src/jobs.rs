//! `raftctl jobs`: lists the jobs that wait, pauses them, and drops one.

use std::cmp::Reverse;

use clap::{Args, Subcommand};
use raft_actor_server::http::bodies::{JobsAnswer, JobsRequest};
use serde::Deserialize;

use super::command_line::CommandLine;
use super::errors::Failure;
use super::messages::{Shards, list_shards};
use super::node_client::NodeClient;
use super::printer::Printer;
use super::progress::format_size;
use super::reports::{JobReport, Jobs};
use super::tables::{format_cell, new_table};
use super::user_text::format_key;

const ROUTE: &str = "/raft/jobs";
/// Maximum number of failing jobs that people are shown.
const ROWS_MAX: usize = 20;

/// Shows how many jobs wait, which of them fail, and why
#[derive(Debug, Args)]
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
        /// The name of a type of job or of an outbox, as `raftctl jobs` lists it
        job: String,
    },
    /// Ends a pause
    Resume {
        /// The name that raftctl jobs shows
        job: String,
    },
}

/// Reads the answer from among any further fields.
#[derive(Deserialize)]
struct Confirmation {
    #[serde(flatten)]
    _answer: JobsAnswer,
}

pub(super) fn run(node: &NodeClient, out: Printer, options: &JobsOptions) -> Result<(), Failure> {
    let (request, done) = match &options.order {
        None => return list_shards(node, out, ROUTE, format_listing),
        Some(Order::Drop { id }) => (JobsRequest::Drop(id.clone()), format!("job {id} is dropped")),
        Some(Order::Pause { job }) => {
            let resume = node.address_command(CommandLine::raftctl("jobs resume").operand(job));
            (JobsRequest::Pause(job.clone()), format!("{job} is paused until {resume}"))
        }
        Some(Order::Resume { job }) => (JobsRequest::Resume(job.clone()), format!("{job} runs again")),
    };
    out.print_line(|| done, [node.post::<Confirmation>(ROUTE, &request)?.json()])
}

fn format_listing(shards: &Shards<Jobs>) -> String {
    let mut reports = Vec::from_iter(shards.iter().flat_map(|shard| &shard.report).flat_map(|report| &report.jobs));
    if reports.is_empty() {
        return "no jobs wait in the shards that answer".to_owned();
    }
    reports.sort_by_key(|report| &report.job);
    let mut totals = new_table(["JOB", "PENDING", "WAIT FOR A WORKER", "FAILING", "SIZE", "OLDEST"]);
    for alike in reports.chunk_by(|one, other| one.job == other.job) {
        let sum = |field: fn(&&JobReport) -> u64| alike.iter().map(field).sum::<u64>().to_string();
        let name = alike[0].job.clone()
            + match alike.iter().filter(|report| report.is_paused).count() {
                0 => "",
                paused if paused == shards.len() => " (paused)",
                _ => " (paused in some shards)",
            };
        let size = format_cell(alike.iter().map(|report| report.bytes).sum::<Option<u64>>().map(format_size));
        let oldest = alike.iter().filter(|report| report.count != 0).max_by_key(|report| report.age_seconds);
        let oldest = format_cell(oldest.and_then(|report| report.oldest.as_ref()));
        totals.add_row([name, sum(|jobs| jobs.count), sum(|jobs| jobs.ready), sum(|jobs| jobs.failing), size, oldest]);
    }
    let mut failing =
        Vec::from_iter(reports.iter().flat_map(|report| report.oldest_failing.iter().map(|job| (&report.job, job))));
    failing.sort_by_key(|(_, job)| Reverse(job.attempts));
    let has_reasons = failing.iter().take(ROWS_MAX).any(|(_, job)| job.reason.is_some());
    let mut worst = if has_reasons {
        new_table(["ID", "JOB", "TYPE", "KEY", "ATTEMPTS", "REASON"])
    } else {
        new_table(["ID", "JOB", "TYPE", "KEY", "ATTEMPTS"])
    };
    for (name, job) in failing.iter().take(ROWS_MAX) {
        let entity_type = format_cell(job.r#type.as_ref());
        let key = format_cell(job.key.as_deref().map(format_key));
        let reason = has_reasons.then(|| format_cell(job.reason.as_ref()));
        worst.add_row([&job.id, *name, &entity_type, &key, &job.attempts.to_string()].into_iter().chain(&reason));
    }
    if failing.is_empty() { totals.trim_fmt() } else { format!("{}\n\n{}", totals.trim_fmt(), worst.trim_fmt()) }
}
