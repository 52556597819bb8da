//! The command line of `raft-scale`.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

/// Shows where to put the members and the leader of a cluster, and how many groups hosts can run. Each figure comes from
/// a formula, and is compared with the production code in simulated time.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-scale", version, after_help = EXAMPLE)]
pub struct Options {
    /// What to show
    #[command(subcommand)]
    pub subject: ScaleSubcommand,
    /// Prints one JSON object per line
    #[arg(long, global = true)]
    pub json: bool,
    /// Also draws the curves into this directory; only in a build with the cargo feature `plot`
    #[arg(long, global = true, value_name = "DIRECTORY")]
    pub plot: Option<PathBuf>,
    /// Determines all random choices of the simulation
    #[arg(long, global = true, value_name = "N", default_value_t = 1)]
    pub seed: u64,
}

/// What `raft-scale` shows.
#[derive(Debug, Clone, Subcommand)]
pub enum ScaleSubcommand {
    /// How long requests take between regions, and where the leader should be
    Regions(RegionsOptions),
    /// What many groups cost in messages, memory and syncs
    Groups(GroupsOptions),
    /// How the traffic of the busiest host grows with a cluster of entities
    Entities(EntitiesOptions),
}

/// The options of `raft-scale entities`.
#[derive(Debug, Clone, Args)]
pub struct EntitiesOptions {
    /// The sizes of the clusters, with commas
    #[arg(long, value_name = "N,..", default_value = "3,10,30", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(2..=100))]
    pub hosts: Vec<u64>,
    /// Number of shards for each host
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=40))]
    pub shards_per_host: u64,
    /// Calls that each host takes in a second, rounded up to a multiple of four
    #[arg(long, value_name = "N", default_value_t = 400, value_parser = clap::value_parser!(u64).range(0..=100_000))]
    pub calls_per_s: u64,
    /// Percentage of the calls that send a message to another entity
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub sending_percent: u64,
}

/// The options of `raft-scale regions`.
#[derive(Debug, Clone, Args)]
pub struct RegionsOptions {
    /// The places of the members, with commas. Give it several times to compare deployments [default: three examples]
    #[arg(long, value_name = "PLACES")]
    pub members: Vec<String>,
    /// The places of the clients, with commas [default: all that are known]
    #[arg(long, value_name = "PLACES")]
    pub clients: Option<String>,
    /// The place of the leader [default: where writes take the least time on average]
    #[arg(long, value_name = "PLACE")]
    pub leader: Option<String>,
    /// A CSV file with your own round-trip times. Its first line is `from,PLACE,PLACE,...`, and a line for each place
    /// follows, with the milliseconds from there [default: measured between 12 regions of a cloud]
    #[arg(long, value_name = "FILE")]
    pub round_trips: Option<PathBuf>,
}

/// The options of `raft-scale groups`.
#[derive(Debug, Clone, Args)]
pub struct GroupsOptions {
    /// Number of hosts
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub hosts: u64,
    /// Number of groups
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    pub groups: u64,
    /// Number of members of each group
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=99))]
    pub members: u64,
    /// Writes each second in each busy group
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    pub writes_per_s: u64,
}

const EXAMPLE: &str = "\
Within the repository it is run with: cargo run --release -p raft-tests --bin raft-scale -- regions

Examples:
  raft-scale regions
  raft-scale regions --members virginia,dublin,frankfurt --clients london,tokyo
  raft-scale regions --round-trips mine.csv --members a,b,c --json
  raft-scale groups --hosts 50 --groups 10000
  raft-scale entities --hosts 3,10,30
  raft-scale regions --plot docs/plots      (built with --features plot)";
