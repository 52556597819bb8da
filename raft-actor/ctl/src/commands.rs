//! All commands. A new one needs a variant here, and the types of its request and its answer.

use std::io::ErrorKind;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::credentials::Credentials;
use super::errors::Failure;
use super::node_client::NodeClient;
use super::options::{Command, RaftCtl};
use super::printer::Printer;
use super::{
    backup, can_stop, cert, entities, export, groups, init, inspect, jobs, log_level, membership, messages,
    record_events, recover, repair, restore, shards, token, watch_events,
};

/// A command of `raftctl`. A variant without a comment takes its help from its options.
#[derive(Debug, Subcommand)]
pub(super) enum AnyCommand {
    /// One of the commands of the public enum, which cannot grow.
    #[command(skip)]
    Public(Command),
    /// A `restore` of this file without `--data-dir`.
    #[command(skip)]
    Upload(PathBuf),
    /// Says whether a node can be stopped now. The exit code is 0 only if the others keep a majority
    #[command(after_help = "Example, before each restart of a node:\n  until raftctl can-stop 2; do sleep 1; done")]
    CanStop {
        /// Number of the node
        id: u64,
    },
    /// Founds a new cluster on the node given by --node, and adds the other nodes that wait with --join. Run it once, by hand:
    /// never from a script that starts a node
    #[command(display_order = 0)]
    Init {
        /// Entities serve only after raftctl restore, so that no early client can keep the backup out
        #[arg(long)]
        for_restore: bool,
    },
    /// Shows the Raft groups of the node given by --node, or all shards of its cluster, with their leaders and problems
    Groups,
    /// Compares the states of all members at one index, in each group. The exit code is 1 if they differ, or if one could not be
    /// compared
    Check,
    /// Deletes the timer whose handler panics, for good. Give --node the leader, whose status shows that timer
    DropTimer,
    Export(export::ExportOptions),
    Messages(messages::MessagesOptions),
    Jobs(jobs::JobsOptions),
    Entities(entities::EntitiesOptions),
    /// Names the shard of a key, and the hosts that hold it
    Locate {
        /// The key of an entity, of any type
        #[arg(value_name = "KEY")]
        entity: String,
    },
    /// Erases deleted data from the files of all nodes, together with the history of feeds and the responses that are kept for
    /// retries. The exit code is 1 unless every node has confirmed it
    Purge,
    Move(shards::MoveOptions),
    Repair(repair::RepairOptions),
}

/// The options that [`RaftCtl`] and [`Command`] have no fields for.
#[derive(Debug, Default)]
pub(super) struct AddedOptions {
    pub(super) group: Option<u64>,
    pub(super) change: ChangeOptions,
    pub(super) backup: backup::MoreBackupOptions,
    pub(super) indexes: restore::StartIndexOptions,
}

/// The option of `add` and `remove`.
#[derive(Debug, Default, Args)]
pub(super) struct ChangeOptions {
    /// Change the members even if the voters that answer are no majority afterwards. The cluster then stands still until enough
    /// voters are back. With add: only warn of a wrong address, unless a member has it. With entities: remove a host even if too
    /// few remain
    #[arg(long)]
    force: bool,
}

impl From<Command> for AnyCommand {
    fn from(command: Command) -> Self {
        Self::Public(command)
    }
}

impl AnyCommand {
    /// Runs this command, whichever one `options` has.
    pub(super) fn run(&self, options: &RaftCtl, added: &AddedOptions) -> Result<(), Failure> {
        let out = Printer { json: options.json };
        let force = added.change.force;
        let node = || connect(options).map(|node| node.for_group(added.group));
        let outcome = match self {
            Self::Public(Command::Status) => groups::status(&node()?, out),
            Self::Public(Command::Members) => groups::members(&node()?, out),
            Self::Public(Command::Add { peer, learner }) => {
                let node = node()?;
                let add = if shards::exist(&node)? { shards::add_host } else { membership::add_member };
                membership::check_address(&node, peer, force)?;
                add(&node, out, peer, *learner, force)
            }
            Self::Public(Command::Remove { id }) => match node()? {
                host if shards::exist(&host)? => shards::remove_host(&host, out, *id, force),
                node => membership::remove_member(&node, out, *id, force),
            },
            Self::Public(Command::Transfer { id }) => membership::transfer(&node()?, out, *id),
            Self::Public(Command::Snapshot) => groups::snapshot(&node()?, out),
            Self::Public(Command::Watch { only }) => watch_events::watch(&node()?, out, only),
            Self::Public(Command::Record(options)) => record_events::record(node()?, out, options),
            Self::Public(Command::Cert(options)) => cert::create(options, out),
            Self::Public(Command::Backup(options)) => backup::backup(&node()?, out, options, &added.backup),
            Self::Public(Command::Restore(options)) => restore::restore(out, options, &added.indexes),
            Self::Public(Command::LogLevel(options)) => log_level::log_level(&node()?, out, options),
            Self::Public(Command::Token(options)) => token::create(out, options),
            Self::Public(Command::Inspect(options)) => inspect::run(options, out),
            Self::Public(Command::Recover(options)) => recover::run(options, out),
            Self::Upload(file) => restore::upload(&node()?, out, file),
            Self::CanStop { id } => can_stop::can_stop(&node()?, out, *id),
            Self::Init { for_restore } => init::run(&node()?, out, *for_restore),
            Self::Groups => groups::groups(&node()?, out),
            Self::Check => groups::check(&node()?, out),
            Self::DropTimer => groups::drop_timer(&node()?, out),
            Self::Export(options) => export::run(&node, added.group, out, options),
            Self::Messages(options) => messages::run(&node()?, out, options),
            Self::Jobs(options) => jobs::run(&node()?, out, options),
            Self::Entities(options) => entities::list(&node()?, out, options),
            Self::Locate { entity } => shards::locate(&node()?, out, entity),
            Self::Purge => groups::purge(&node()?, out),
            Self::Move(options) => shards::move_shard(&node()?, out, options),
            Self::Repair(options) => repair::run(&node()?, out, options),
        };
        match outcome {
            // The reader has exited, as in `raftctl status | head -1`. The command itself has succeeded.
            Err(Failure::Output(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            outcome => outcome,
        }
    }
}

fn connect(RaftCtl { node, timeout, token_file, ca, cert, key, .. }: &RaftCtl) -> Result<NodeClient, Failure> {
    let credentials = Credentials::read(token_file.as_deref(), ca.as_deref(), [cert.as_deref(), key.as_deref()])?;
    NodeClient::new(node, *timeout, credentials)
}
