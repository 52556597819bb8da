//! The command line of `raft-elections`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;

use super::failover_trial::NetworkDelays;

/// Measures how long five servers have no leader after it crashes, for several ranges of election timeouts: Figure 16
/// of the Raft paper (§9.3), with the core of raft-actor in simulated time. The same seed gives the same results on
/// every machine.
///
/// The leader crashes at a random time between two heartbeats, of which there are two in a minimum election timeout.
/// All logs have different lengths, so that two of the four survivors cannot be elected. Disks take no time.
///
/// Each range of timeouts is measured with the rules of the paper, with the pre-vote of raft-actor, with one survivor
/// of a higher priority, and with survivors that notice the crash because their connections are closed (hung-up).
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-elections", version, after_help = EXAMPLE)]
pub struct Options {
    /// Number of trials for each line
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub trials: u32,
    /// Determines all random choices
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    /// The broadcast time: the mean time until the slowest of four servers has answered. At most 30, because the
    /// shortest timeouts would otherwise expire before the last heartbeat has reached all servers
    #[arg(long, value_name = "MS", default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=30))]
    pub broadcast_ms: u64,
    /// The part of a round trip before the request arrives. The work of a server before it answers, such as writing its
    /// vote to a disk, counts with the way back
    #[arg(long, value_name = "PERCENT", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=99))]
    pub request_percent: u64,
    /// Prints one JSON object per line
    #[arg(long)]
    pub json: bool,
    /// Also draws the figure into this directory; only in a build with the cargo feature `plot`
    #[arg(long, value_name = "DIRECTORY")]
    pub plot: Option<PathBuf>,
}

const EXAMPLE: &str = "\
Within the repository it is run with: cargo run --release -p raft-tests --bin raft-elections

Examples:
  raft-elections --trials 1000 --seed 1
  raft-elections --request-percent 50 --json
  raft-elections --plot docs/plots      (built with --features plot)";

impl Options {
    /// Returns the travel times of messages.
    pub fn network(&self) -> NetworkDelays {
        NetworkDelays::new(Duration::from_millis(self.broadcast_ms), self.request_percent)
    }
}
