//! The command line of `raftctl`.

use std::time::Duration;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use raft_actor_server::internal::{Peer, with_path_parsers};

use super::credentials::CredentialOptions;
use super::node_client::DEFAULT_NODE;
use super::{
    backup, cert, entities, export, inspect, jobs, log_level, messages, record_events, recover, repair, restore,
    shards, token,
};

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
pub(crate) struct RaftCtl {
    /// HTTP address of any node of the cluster
    #[arg(long, global = true, default_value = DEFAULT_NODE, value_name = "URL")]
    pub(crate) node: String,
    /// Print one JSON object per line
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Maximum time for the whole command, for example 500ms, 90s or 10m. Adding a voter may take long, because it
    /// first receives the whole state. For backup and export, it limits the wait for the first byte
    #[arg(long, global = true, default_value = "60s", value_name = "TIME", value_parser = parse_timeout)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) credentials: CredentialOptions,
    /// The Raft group to act on, if the node has several
    #[arg(long, global = true, value_name = "N")]
    pub(crate) group: Option<u64>,
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl RaftCtl {
    /// Parses the arguments of the process. If they are not valid, or ask for help, prints that and exits.
    pub(crate) fn from_process() -> Self {
        let matches = with_path_parsers(Self::command()).get_matches();
        let mut options = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        let (name, own) = matches.subcommand().expect("the parser requires a command");
        let takes_group = match name {
            "recover" => own.contains_id("without_proof"),
            "restore" | "entities" | "locate" | "move" | "purge" => false,
            _ => true,
        };
        if options.group.is_some() && !takes_group {
            let message = format!("{name} acts on a whole data directory or cluster, so it takes no --group");
            Self::command().error(ErrorKind::ArgumentConflict, message).exit();
        }
        if matches.value_source("node") == Some(ValueSource::DefaultValue) {
            // Without a scheme, certificates choose it.
            options.node = options.node.trim_start_matches("http://").to_owned();
        }
        options
    }

    /// Returns whether the command needs a program that was built with TLS.
    #[cfg(not(feature = "tls"))]
    pub(crate) fn needs_tls(&self) -> bool {
        self.node.trim().starts_with("https://")
    }
}

const EXAMPLE: &str = "\
Example, a fourth node for the cluster of raft-kv dev:
  raft-kv node --join 127.0.0.1:7101 --id 4 --cluster dev --data-dir d4 --listen 127.0.0.1:7104 --http 127.0.0.1:8104
  raftctl --node http://127.0.0.1:8101 add 4=127.0.0.1:7104    # from another terminal
  raftctl members
  raftctl watch --only role_changed --only configuration_changed
  raftctl page                                                 # prints a link that opens the status page
  raftctl record incident.jsonl                                # the page plays it
  raftctl backup monday.backup                                 # raftctl restore begins a new cluster with it
The exit code is 0 only if the command succeeded.";

const SECRET_EXAMPLE: &str = "\
Example:
  raftctl secret > shop.secret                    # only you can read the new file; copy it to all nodes
  raft-kv node .. --secret shop.secret
  raftctl --node db-1:8101 --secret shop.secret members
docs/operate/SECURITY.md says how to rotate it, and how a running cluster gets one.";

const TOKEN_EXAMPLE: &str = "\
Example:
  raftctl token administer ada --tokens tokens > ada.token
  raft-kv node .. --tokens tokens
  raftctl --token-file ada.token members";

const LOG_LEVEL_EXAMPLE: &str = "\
Example:
  raftctl log-level info,raft_actor=debug --for 10m";

/// A command of `raftctl`. A variant without a comment takes its help from its options.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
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
        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Removes a node, which may be the leader; stop its process afterwards. A host of entities first gives up its shards
    Remove {
        /// Number of the node
        id: u64,
        #[command(flatten)]
        change: ChangeOptions,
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
        #[arg(long, value_name = "EVENT", value_delimiter = ',', value_parser = crate::watch_events::parse_event_name)]
        only: Vec<String>,
    },
    /// Saves the events of all nodes to a file, until you press Ctrl-C. The page at / of each node opens it
    Record(record_events::RecordOptions),
    /// Prints a link that opens the status page in a browser on this machine. The link works until you press Ctrl-C
    Page,
    /// Makes a secret for a cluster, and prints it. Its holder can be any node, and may do everything
    #[command(after_help = SECRET_EXAMPLE)]
    Secret,
    /// Creates certificates, from the secret of a cluster or from a CA. It asks no node
    Cert(cert::CertOptions),
    /// Saves the state of the cluster to a file, while the cluster serves
    Backup(backup::BackupOptions),
    /// Begins a new cluster with a backup: fills the data directory of its first node, or a new cluster of entities that runs
    Restore(restore::RestoreOptions),
    /// Shows or changes what the node given by --node logs, without a restart
    #[command(after_help = LOG_LEVEL_EXAMPLE)]
    LogLevel(log_level::LogLevelOptions),
    /// Makes a token for HTTP, and prints it. The nodes get its SHA-256 only
    #[command(after_help = TOKEN_EXAMPLE)]
    Token(token::TokenOptions),
    /// Shows what the data directory of a stopped node holds, and what in it is damaged. Changes nothing
    Inspect(inspect::InspectOptions),
    /// Lets a node serve alone after a majority of the cluster was lost for good, or after all members have stopped at one entry
    Recover(recover::RecoverOptions),
    /// Says whether a node can be stopped now. The exit code is 0 only if the others keep a majority
    #[command(after_help = "Example, before each restart of a node:\n  until raftctl can-stop 2; do sleep 1; done")]
    CanStop {
        /// Number of the node
        id: u64,
    },
    /// Founds a new cluster on the node given by --node, and adds the other nodes that wait. Every address in that node's --join
    /// and --peer must answer as an empty node. Run it once, by hand: never from a script that starts a node
    #[command(display_order = 0)]
    Init {
        /// Entities serve only after raftctl restore, so that no early client can keep the backup out
        #[arg(long)]
        for_restore: bool,
        /// Begin without the nodes at these addresses of --join or --peer. If one of them has data, this founds a second cluster
        #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
        without: Vec<String>,
    },
    /// Shows the Raft groups of the node given by --node, or all shards of its cluster, with their leaders and problems
    Groups,
    /// Compares the states of all members at one index, in each group. The exit code is 1 if they differ, or if one could not be
    /// compared
    Check,
    /// Deletes the timer whose handler panics, for good. Give --node the leader, whose status shows that timer
    DropTimer,
    Ask(super::ask::AskOptions),
    Export(export::ExportOptions),
    Messages(messages::MessagesOptions),
    Jobs(jobs::JobsOptions),
    Entities(entities::EntitiesOptions),
    /// Names the shard of a key, and the hosts that hold it
    Locate {
        /// The key of an entity, of any type. Write -- before a key that looks like an option
        #[arg(value_name = "KEY", allow_negative_numbers = true)]
        entity: String,
    },
    /// Erases deleted data from the files of all nodes, together with the history of feeds and the responses that are kept for
    /// retries. The exit code is 1 unless every node has confirmed it
    Purge,
    Move(shards::MoveOptions),
    Repair(repair::RepairOptions),
}

/// The option of `add` and `remove`.
#[derive(Debug, Args)]
pub(crate) struct ChangeOptions {
    /// Change the members even if the voters that answer are no majority afterwards. The cluster then stands still until enough
    /// voters are back. With add: only warn of a wrong address, unless a member has it. With entities: remove a host even if too
    /// few remain
    #[arg(long)]
    pub(crate) force: bool,
}

/// Parses the timeout of a command. The limits are those that a node accepts for the timeout of a request.
fn parse_timeout(text: &str) -> Result<Duration, String> {
    raft_actor_server::input::parse_time_within(text, "1ms", "10m")
}
