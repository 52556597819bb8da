//! `raft-bench maps`: how a write, a panic and a failover of a supervised state slow down as its map grows.

mod node;
mod run;

use std::error::Error;
use std::path::PathBuf;

use clap::Parser;
use serde_json::json;

use crate::report::Report;
use crate::result_row::rounded;
use node::MapKind;
use run::Times;

pub use node::{is_node, run_node};

/// Times writes, panics and failovers of three supervised processes whose state is a StateMap, and then a BTreeMap.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench maps", bin_name = "raft-bench maps", version)]
#[command(after_help = "Example:\n  raft-bench maps --entries 10000,1000000 --repeat 9")]
#[non_exhaustive]
pub struct MapsBench {
    /// Number of entries of the map; one row for each number, which is compared with the first
    #[arg(long, default_value = "10000,3000000", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u32).range(1..=100_000_000))]
    pub entries: Vec<u32>,
    /// Number of writes that are timed for each row
    #[arg(long, default_value_t = 3000, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub writes: u32,
    /// Number of panics and of failovers for each row; the row shows their medians
    #[arg(long, default_value_t = 5, value_name = "RUNS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub repeat: u32,
    /// Directory for the data. It is stored in new subdirectories, which are removed at the end
    /// [default: the system's directory for temporary files]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}

/// Runs the measurements, and prints their results.
///
/// # Errors
/// If a node cannot start, or if a call has another outcome than expected.
pub async fn run(bench: MapsBench) -> Result<(), Box<dyn Error>> {
    let report = Report::new(bench.json);
    for kind in [MapKind::StateMap, MapKind::BTreeMap] {
        let mut first = None;
        for &entries in &bench.entries {
            report.show_progress(&format!("{kind:?} with {entries} entries"));
            let times = run::measure(&bench, kind, entries).await?;
            print_row(&report, kind, entries, times, *first.get_or_insert(times));
        }
    }
    Ok(())
}

fn print_row(report: &Report, kind: MapKind, entries: u32, times: Times, first: Times) {
    let Times { write_ms, slowest_write_ms, panic_ms, failover_ms, exit_ms } = times;
    let [write_ratio, panic_ratio, failover_ratio] =
        [write_ms / first.write_ms, panic_ms / first.panic_ms, failover_ms / first.failover_ms]
            .map(|ratio| rounded(ratio, 100.0));
    let row = json!({
        "map": format!("{kind:?}"), "entries": entries, "write_ms": write_ms, "write_ratio": write_ratio,
        "slowest_write_ms": slowest_write_ms, "panic_ms": panic_ms, "panic_ratio": panic_ratio, "failover_ms": failover_ms,
        "failover_ratio": failover_ratio, "exit_ms": exit_ms,
    });
    let text = format!(
        "{kind:?} with {entries} entries: a write {write_ms} ms ({write_ratio} times; the slowest {slowest_write_ms} ms), a panic \
         {panic_ms} ms ({panic_ratio} times), a failover {failover_ms} ms ({failover_ratio} times; the process ends in {exit_ms} ms)"
    );
    report.print_either(&row, &text);
}
