//! The command line of `raft-upgrade`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, ValueEnum};

/// Upgrades a cluster of three `raft-kv` processes under load, node by node, goes back, and upgrades it for good.
///
/// It builds the old program from Git, and the new one from the files of the workspace. Meanwhile clients with sessions
/// write and read through all nodes. On the way up, the followers are replaced first and the leader last, as
/// docs/operate/UPGRADING.md says. On the way back, the leader is always replaced first, which is the hardest order. Each node
/// stays away until it needs a snapshot of the other build. Only the last upgrade lets the cluster begin a new version of
/// commands, and then each node is restarted once more.
///
/// A watch is open all the time, and resumes at the next node with `Last-Event-ID`, as a browser does. If the old build
/// has no watches, it opens as soon as the cluster serves them.
///
/// The exit code is 0 if nothing acknowledged was lost, nothing was applied twice, all answers are linearizable, all
/// nodes end with the same data, the watch got each change once and in order, and no write waited longer than two
/// election timeouts. Otherwise it is 1.
///
/// The nodes run on loopback and have no home directory, as under systemd. They get a local secret by the changelog's steps, and a
/// scraper reads their metrics all the time. It must never be refused.
///
/// With another `--program`, the nodes are replaced in the order of their ids, while clients write to 40 accounts. Each
/// account must accept writes while a node is down, and none may lose or repeat a write. There is no watch.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-upgrade", version, after_help = EXAMPLE)]
pub struct Options {
    /// The program that the nodes run
    #[arg(long, value_enum, default_value_t = Program::Kv)]
    pub program: Program,
    /// Replaces two disks in the middle of each upgrade and each rollback, one under each build. Not for `kv`
    #[arg(long)]
    pub replace_disks: bool,
    /// Moves a plain cluster that listens on all addresses to a secret, and rotates that. It needs `raftctl` beside the new build.
    /// No request may fail, but there is no rollback, no watch, and no limit on the time of a write. Only for `kv`
    #[arg(long, conflicts_with_all = ["program", "rounds"])]
    pub secret: bool,
    /// The old build: a commit, or a program that is built already
    #[arg(long, value_name = "COMMIT|FILE", default_value = "76219903")]
    pub from: String,
    /// The new build, likewise [default: the files of the workspace as they are]
    #[arg(long, value_name = "COMMIT|FILE")]
    pub to: Option<String>,
    /// How often to upgrade all nodes and to go back, before the last upgrade
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub rounds: u32,
    /// Number of clients. Each sends one request at a time
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub clients: u16,
    /// The minimum election timeout of the nodes
    #[arg(long, value_name = "MS", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(50..))]
    pub election_timeout_ms: u64,
    /// Kills the nodes with `kill -9` instead of stopping them cleanly
    #[arg(long)]
    pub kill: bool,
    /// The directory for old sources and their builds, which remain for the next time [default: target/upgrade in the
    /// workspace]
    #[arg(long, value_name = "DIR")]
    pub workshop: Option<PathBuf>,
    /// The directory for the data and the output of the nodes, which remain [default: a temporary directory]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Prints one JSON object per line: one for each replaced node, then a summary
    #[arg(long)]
    pub json: bool,
}

/// A program whose upgrade can be tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Program {
    /// `raft-kv`, with one group
    Kv,
    /// The example `many_groups` of raft-tests, with 40 groups
    Groups,
    /// The example `bank`, with entities in 16 shards
    Bank,
}

const EXAMPLE: &str = "\
Examples, within the repository:
  cargo run -p raft-tests --bin raft-upgrade
  cargo run -p raft-tests --bin raft-upgrade -- --secret
  cargo run -p raft-tests --bin raft-upgrade -- --program groups --replace-disks
  cargo run -p raft-tests --bin raft-upgrade -- --from HEAD~10 --rounds 3 --kill --json
  cargo run -p raft-tests --bin raft-upgrade -- --from /usr/local/bin/raft-kv --to target/release/raft-kv";

impl Options {
    /// Returns how long a write may wait: two election timeouts.
    pub fn write_wait_max(&self) -> Duration {
        Duration::from_millis(self.election_timeout_ms) * 2
    }
}
