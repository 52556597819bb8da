//! `raft-bench help-desk`: what tables, atomic handlers and the metrics of handlers cost through HTTP.

mod node;
mod requests;

use std::error::Error;
use std::path::PathBuf;

use clap::Parser;
use serde_json::json;

use crate::cluster::SLOW_TIMING;
use crate::load;
use crate::options::RaftBench;
use crate::process_cluster::{ProcessCluster, find_example};
use crate::report::Report;
use crate::resource_usage::ResourceMeter;
use crate::result_row::{median, rounded};
use node::{EXTRA_MEASUREMENTS, Variant};
use requests::{Customers, Request};

pub use node::{is_node, run_node};

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Measures three processes of the example help_desk, which has a table and atomic handlers. They take turns with four variants in this program,
/// which share its allocator: with atomic handlers, with plain ones, with handwritten indexes, and with more metrics.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench help-desk", bin_name = "raft-bench help-desk", version)]
#[command(after_help = "Example:\n  raft-bench help-desk --tickets 20000,200000 --repeat 9")]
#[non_exhaustive]
pub struct HelpDeskBench {
    /// Number of tickets before the first run. Each number is compared with the first
    #[arg(long, default_value = "20000,200000", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    tickets: Vec<u64>,
    /// Number of clients
    #[arg(long, default_value_t = 64, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: u16,
    /// Number of requests of each run, after a warm-up of one second
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    requests: u32,
    /// The kinds of requests
    #[arg(long, value_enum, value_delimiter = ',', default_value = "page,change,open")]
    only: Vec<Request>,
    /// Number of runs of each cluster. A row shows medians
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    repeat: u16,
    /// The directory for the data [default: that for temporary files]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Prints one JSON object for each row
    #[arg(long)]
    json: bool,
}

/// The requests per second of each cluster in one turn.
#[derive(Clone, Copy)]
struct Turn {
    example: f64,
    atomic: f64,
    plain: f64,
    by_hand: f64,
    more_metrics: f64,
}

/// Does the measurements, and prints a row for each number of tickets and each kind of request.
///
/// # Errors
/// If the example is not built, a node does not start, or a request fails.
pub async fn run(bench: HelpDeskBench) -> Result<(), Box<dyn Error>> {
    let work = format!("raft-bench --threads processes --store wal --transport tcp --entries {}", bench.requests);
    let options = RaftBench { data_dir: bench.data_dir.clone(), ..RaftBench::try_parse_from(work.split(' '))? };
    let report = Report::new(bench.json);
    let mut first_rates = Vec::new();
    for &tickets in &bench.tickets {
        report.show_progress(&format!("opening {tickets} tickets in each cluster"));
        let mut desks = Vec::new();
        for variant in
            [None, Some(Variant::Atomic), Some(Variant::Table), Some(Variant::ByHand), Some(Variant::MoreMetrics)]
        {
            desks.push(start_desk(variant, tickets, &options).await?);
        }
        for (position, &request) in bench.only.iter().enumerate() {
            let mut turns = Vec::new();
            for turn in 1..=bench.repeat {
                report.show_progress(&format!("{request:?} with {tickets} tickets, run {turn} of {}", bench.repeat));
                turns.push(measure_turn(&desks, request, bench.clients.into(), &options).await?);
            }
            if first_rates.len() == position {
                first_rates.push(median(turns.iter().map(|turn| turn.example).collect()));
            }
            print_row(&report, (request, tickets), &turns, first_rates[position]);
        }
    }
    Ok(())
}

/// Starts the example, or a variant of it.
async fn start_desk(
    variant: Option<Variant>,
    tickets: u64,
    options: &RaftBench,
) -> Outcome<(ProcessCluster, Customers)> {
    let program = if variant.is_some() { std::env::current_exe()? } else { find_example("help_desk")? };
    let own_options = Vec::from_iter(variant.map(Variant::option));
    let cluster = ProcessCluster::start_program(program, own_options, options, SLOW_TIMING).await?;
    let customers = Customers::fill(cluster.http_client().await?, tickets).await?;
    cluster.wait_until_applied().await?;
    Ok((cluster, customers))
}

async fn measure_turn(
    desks: &[(ProcessCluster, Customers)],
    request: Request,
    clients: usize,
    options: &RaftBench,
) -> Outcome<Turn> {
    let mut rates = Vec::new();
    for (cluster, customers) in desks {
        let mut customers = customers.clone();
        customers.request = request;
        let result = load::run(&[customers], options, clients, &ResourceMeter::default()).await?;
        if result.errors > 0 {
            return Err(format!("{} requests have failed; measure on an idle machine", result.errors).into());
        }
        rates.push(result.latencies_ns.len() as f64 / result.seconds);
        cluster.wait_until_applied().await?;
    }
    Ok(Turn { example: rates[0], atomic: rates[1], plain: rates[2], by_hand: rates[3], more_metrics: rates[4] })
}

/// `first_rate`: that of the example with the first number of tickets.
fn print_row(report: &Report, (request, tickets): (Request, u64), turns: &[Turn], first_rate: f64) {
    let median_of = |figure: fn(&Turn) -> f64| median(turns.iter().map(figure).collect());
    let rate = median_of(|turn| turn.example);
    let cost = rounded(first_rate / rate, 100.0);
    let atomic = rounded(median_of(|turn| turn.atomic / turn.plain), 100.0);
    let table = rounded(median_of(|turn| turn.plain / turn.by_hand), 100.0);
    let metrics = median_of(|turn| turn.plain / turn.more_metrics - 1.0) / f64::from(EXTRA_MEASUREMENTS);
    let metrics = rounded(metrics * 100.0, 100.0);
    let rate = rate.round();
    let request = format!("{request:?}").to_lowercase();
    let row = json!({
        "request": request, "tickets": tickets, "ops_per_s": rate, "cost_ratio": cost, "atomic_to_plain": atomic,
        "table_to_handwritten": table, "metrics_percent": metrics,
    });
    let text = format!(
        "{request} with {tickets} tickets: {rate} requests/s, at {cost} times the cost of the first size. Atomic handlers reach {atomic} of \
         plain ones, and a table {table} of handwritten indexes. The metrics cost {metrics} %"
    );
    report.print_either(&row, &text);
}
