//! The command line of `raftctl`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, Subcommand};
use raft_actor_server::options::Peer;

pub use super::backup::BackupOptions;
use super::cert::CertOptions;
use super::inspect::InspectOptions;
use super::log_level::LogLevelOptions;
pub use super::record_events::RecordOptions;
use super::recover::RecoverOptions;
pub use super::restore::RestoreOptions;
use super::token::TokenOptions;

/// The version of the program, and its commit if that is known: `0.1.2 (4f2a9c1e)`.
const VERSION: &str = env!("VERSION_AND_COMMIT");

/// Operates a cluster.
#[derive(Debug, Parser)]
#[command(
    name = "raftctl",
    version = VERSION,
    about = "Operates a cluster of raft-kv or of any other service of raft-actor, through any node",
    after_help = EXAMPLE
)]
pub struct RaftCtl {
    /// HTTP address of any node of the cluster
    #[arg(long, global = true, default_value = "http://127.0.0.1:8101", value_name = "URL")]
    pub node: String,
    /// Print one JSON object per line
    #[arg(long, global = true)]
    pub json: bool,
    /// Maximum time for the whole command, for example 500ms, 90s or 10m. Adding a voter may take long, because it
    /// first receives the whole state. For backup and export, it limits the wait for the first byte
    #[arg(long, global = true, default_value = "60s", value_name = "TIME", value_parser = parse_timeout)]
    pub timeout: Duration,
    /// File with the token that the nodes ask for, if they run with --tokens. Without it, the variable RAFT_TOKEN counts
    #[arg(long, global = true, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// The CA of the nodes, if they serve HTTPS with a certificate that is not a public one. With it, --node means
    /// https://. raftctl cert takes its CA from --dir
    #[arg(long, global = true, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// A certificate to show to nodes that serve HTTPS, in place of a token. Needs --key
    #[arg(long, global = true, value_name = "FILE", requires = "key")]
    pub cert: Option<PathBuf>,
    /// Private key for --cert
    #[arg(long, global = true, value_name = "FILE", requires = "cert")]
    pub key: Option<PathBuf>,
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

impl RaftCtl {
    /// Returns whether the command needs a program that was built with TLS.
    pub fn needs_tls(&self) -> bool {
        matches!(self.command, Command::Cert(_))
            || self.ca.is_some()
            || self.cert.is_some()
            || self.node.trim().starts_with("https://")
    }
}

const EXAMPLE: &str = "\
Example, a fourth node for the cluster of raft-kv dev:
  raft-kv node --join 127.0.0.1:7101 --id 4 --cluster dev --data-dir d4 --listen 127.0.0.1:7104 --http 127.0.0.1:8104
  raftctl --node http://127.0.0.1:8101 add 4=127.0.0.1:7104    # from another terminal
  raftctl members
  raftctl watch --only role_changed --only configuration_changed
  raftctl record incident.jsonl                                # the page at http://127.0.0.1:8101 plays it
  raftctl backup monday.backup                                 # raftctl restore begins a new cluster with it
The exit code is 0 only if the command succeeded.";

const TOKEN_EXAMPLE: &str = "\
Example:
  raftctl token administer ada --tokens tokens > ada.token
  raft-kv node .. --tokens tokens
  raftctl --token-file ada.token members";

const LOG_LEVEL_EXAMPLE: &str = "\
Example:
  raftctl log-level info,raft_actor=debug --for 10m";

/// The subcommands.
#[derive(Debug, Clone, Subcommand)]
pub enum Command {
    /// Shows the status of the node given by --node
    Status,
    /// Shows the members of the cluster, and how much of the log each of them has
    Members,
    /// Adds a node that was started with --join. It first receives the log, and gets its vote as soon as it has caught
    /// up. A host of entities gets its share of the shards
    Add {
        /// Number of the node, and the address where it listens for the other nodes (its --listen)
        #[arg(value_name = "ID=HOST:PORT")]
        peer: Peer,
        /// Add it as a learner, which has no vote. If it is a voter, it loses its vote
        #[arg(long)]
        learner: bool,
    },
    /// Removes a node, which may be the leader; stop its process afterwards. A host of entities first gives up its shards
    Remove {
        /// Number of the node
        id: u64,
    },
    /// Makes a node the leader
    Transfer {
        /// Number of the node
        id: u64,
    },
    /// Takes a snapshot on the node given by --node, and deletes the log entries that it covers
    Snapshot,
    /// Shows the events of the node given by --node, until that node stops or you press Ctrl-C
    Watch {
        /// Show only events with this name, for example role_changed; can be repeated (docs/reference/EVENTS.md lists the names)
        #[arg(long, value_name = "EVENT", value_delimiter = ',')]
        only: Vec<String>,
    },
    /// Saves the events of all nodes to a file, until you press Ctrl-C. The page at / of each node opens it
    Record(RecordOptions),
    /// Creates certificates for TLS between the nodes. It asks no node
    Cert(CertOptions),
    /// Saves the state of the cluster to a file, while the cluster serves
    Backup(BackupOptions),
    /// Begins a new cluster with a backup: fills the data directory of its first node, or a new cluster of entities that runs
    Restore(RestoreOptions),
    /// Shows or changes what the node given by --node logs, without a restart
    #[command(after_help = LOG_LEVEL_EXAMPLE)]
    LogLevel(LogLevelOptions),
    /// Makes a token for HTTP, and prints it. The nodes get its SHA-256 only
    #[command(after_help = TOKEN_EXAMPLE)]
    Token(TokenOptions),
    /// Shows what the data directory of a stopped node holds, and what in it is damaged. Changes nothing
    Inspect(InspectOptions),
    /// Lets a node serve alone after a majority of the cluster was lost for good, or after all members have stopped at one entry
    Recover(RecoverOptions),
}

/// Parses the timeout of a command. The limits are those that a node accepts for the timeout of a request.
fn parse_timeout(text: &str) -> Result<Duration, String> {
    raft_actor_server::input::parse_time_within(text, "1ms", "10m")
}

#[doc(hidden)]
#[deprecated(note = "use `RecordOptions`")]
pub type Recording = RecordOptions;

#[doc(hidden)]
#[deprecated(note = "use `BackupOptions`")]
pub type Backup = BackupOptions;

#[doc(hidden)]
#[deprecated(note = "use `RestoreOptions`")]
pub type Restore = RestoreOptions;
