//! The options of the command `dev`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

use super::access::AccessOptions;
use super::config_source::ConfigSourceOptions;
use super::error::OptionsError;
use super::host::HostOptions;
use super::timing::SNAPSHOT_EVERY;
use super::timing::Timing;
use crate::browsers::CorsOptions;

/// The name of the cluster.
pub(crate) const DEV_CLUSTER: &str = "dev";
/// Maximum number of nodes.
pub(crate) const NODES_MAX: u16 = 9;
/// The name of the option that deletes the data.
pub(crate) const FRESH: &str = "fresh";
/// The id of that option.
pub(crate) const FRESH_ID: &str = "raft-fresh";

/// Options of the command `dev`.
#[derive(Debug, Clone, Args)]
pub(crate) struct Dev {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    pub(crate) nodes: u16,
    /// Directory for the data, with a subdirectory for each node
    #[arg(long, default_value = "raft-data", value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// HTTP port of node 1; the other nodes use the ports after it
    #[arg(long, default_value_t = 8101, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) http_base: u16,
    /// Raft port of node 1; the other nodes use the ports after it
    #[arg(long, default_value_t = 7101, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) raft_base: u16,
    /// The election timeout and other times of the Raft protocol.
    #[command(flatten)]
    pub(crate) timing: Timing,
    /// Take a snapshot after this many entries and delete the log before it; 0: only on request. Without this option, a
    /// node also waits until the log is four times as large as the last snapshot, and never for more than 1 GiB of log
    #[arg(long, default_value_t = SNAPSHOT_EVERY, value_name = "ENTRIES")]
    pub(crate) snapshot_every: u64,
    /// Who may use the HTTP interface.
    #[command(flatten)]
    pub(crate) access: AccessOptions,
    /// Which other pages may read the nodes.
    #[command(flatten)]
    pub(crate) readers: CorsOptions,
    /// Where the other options come from.
    #[command(flatten)]
    pub(crate) source: ConfigSourceOptions,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// Delete the data that earlier runs of dev have left in --data-dir, and begin with an empty state
    #[arg(id = FRESH_ID, long = FRESH)]
    pub(crate) is_fresh: bool,
    /// The options that tune or repair the nodes.
    #[command(flatten)]
    pub(crate) host: HostOptions,
    /// The value of `--app-base`, if the program has that option.
    #[arg(skip)]
    pub(crate) app_base: Option<u16>,
}

impl Dev {
    /// Checks the combinations of options that their types cannot express.
    ///
    /// # Errors
    /// The error says what to change.
    pub(crate) fn check(&self) -> Result<(), OptionsError> {
        self.timing.check()?;
        let nodes = self.nodes;
        for (option, base) in [("--http-base", self.http_base), ("--raft-base", self.raft_base)] {
            if base.checked_add(nodes - 1).is_none() {
                return Err(OptionsError::PortRange { option, base, nodes });
            }
        }
        if self.http_base.abs_diff(self.raft_base) < nodes {
            return Err(OptionsError::PortsOverlap { http: self.http_base, raft: self.raft_base, nodes });
        }
        Ok(())
    }

    /// Returns the members: id, Raft address and HTTP address.
    pub(crate) fn members(&self) -> Vec<(u64, SocketAddr, SocketAddr)> {
        let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
        (0..self.nodes).map(|at| (u64::from(at) + 1, local(self.raft_base + at), local(self.http_base + at))).collect()
    }
}
