//! `raft-bench switch`: what one build at a time costs, during a release and between two releases.

mod cluster;
mod nodes;
mod pause;
mod throughput;

use std::error::Error;
use std::fmt;
use std::path::PathBuf;

use clap::{Parser, ValueEnum};

use crate::options::RaftBench;
use crate::report::Report;
use crate::result_row::{median, rounded};

pub use nodes::{is_node, run_node};

type Outcome<T> = Result<T, Box<dyn Error>>;

/// A kind of state whose pause is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum StateKind {
    /// A map with values of 4 000 bytes
    LargeValues,
    /// A map with tickets of 110 bytes, and 10 000 idempotency keys for each MB
    SmallEntries,
    /// Entities with ten such tickets each, in 16 shards
    Entities,
    /// Such tickets in SQLite, with one index
    #[cfg(feature = "sqlite")]
    Sqlite,
}

impl fmt::Display for StateKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("no kind is hidden").get_name())
    }
}

/// Measures how long writes pause when three processes switch to a new build, beside the time to add a member. Then compares the
/// throughput with and without one build at a time.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench switch", bin_name = "raft-bench switch", version)]
#[command(after_help = "Example:\n  raft-bench switch --state-mb 1,100 --repeat 5")]
#[non_exhaustive]
pub struct SwitchBench {
    /// Kinds of state; rows for each kind [default: all]
    #[arg(long, value_delimiter = ',', value_name = "KIND,KIND,..")]
    pub state: Vec<StateKind>,
    /// Executable of the nodes whose pause is measured, such as this source built with another release of the library. A raftctl has to
    /// lie beside it [default: this one]
    #[arg(long, value_name = "FILE")]
    pub program: Option<PathBuf>,
    /// Size of the state, in MB; one row for each size
    #[arg(long, default_value = "1,100", value_delimiter = ',', value_name = "MB,MB,..", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub state_mb: Vec<u32>,
    /// Number of clients for the throughput; one row for each number
    #[arg(long, default_value = "256", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u16).range(1..))]
    pub clients: Vec<u16>,
    /// Duration of each run for the throughput in seconds, after a warm-up of one second
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub seconds: u64,
    /// End each run for the throughput after this number of writes instead of after a time
    #[arg(long, value_name = "N", conflicts_with = "seconds", value_parser = clap::value_parser!(u64).range(1..))]
    pub entries: Option<u64>,
    /// Number of runs for each row; the row shows their median
    #[arg(long, default_value_t = 3, value_name = "RUNS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub repeat: u32,
    /// Directory for the data. It is stored in new subdirectories, which are removed at the end
    /// [default: the system's directory for temporary files]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}

impl SwitchBench {
    fn kinds(&self) -> &[StateKind] {
        if self.state.is_empty() { StateKind::value_variants() } else { &self.state }
    }

    fn common_options(&self) -> RaftBench {
        let Self { seconds, entries, data_dir, .. } = self.clone();
        RaftBench { seconds, entries, data_dir, payload: vec![256], ..RaftBench::parse_from(["raft-bench"]) }
    }
}

/// Runs the measurements, and prints their results.
///
/// # Errors
/// If a node cannot start, if a request fails, or if the switch does not take place.
pub async fn run(bench: SwitchBench) -> Result<(), Box<dyn Error>> {
    let report = Report::new(bench.json);
    pause::measure(&bench, &report).await?;
    throughput::measure(&bench, &report).await
}

/// Returns the median, the least and the greatest of the values, rounded to three decimals.
fn spread(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let values = Vec::from_iter(values);
    let [min, max] = [f64::min, f64::max].map(|pick| values.iter().copied().fold(f64::NAN, pick));
    [median(values), min, max].map(|value| rounded(value, 1000.0))
}
