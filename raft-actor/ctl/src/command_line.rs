//! The whole command line of `raftctl`.
//!
//! Other programs construct [`RaftCtl`] and match on its commands, so it cannot grow. Later options are added here.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Arg, Args, CommandFactory, FromArgMatches, Parser};

use super::backup::MoreBackupOptions;
use super::can_stop::MajorityCheckOptions;
use super::entities::EntitiesOptions;
use super::jobs::JobsOptions;
use super::messages::MessagesOptions;
use super::node_client::NodeClient;
use super::repair::RepairOptions;
use super::restore::{StartIndexOptions, with_optional_directory};
use super::shards::MoveOptions;
use super::{Failure, Printer, RaftCtl, groups, init, purge, shards};

type RunCommand = fn(&NodeClient, Printer) -> Result<(), Failure>;

/// The command line of `raftctl`, with the options that [`RaftCtl`] has no fields for.
#[derive(Debug)]
pub struct CommandLine {
    /// The command, and the options of all commands.
    pub options: RaftCtl,
    extras: CommandExtras,
}

/// The commands and options that were added.
#[derive(Debug, Default)]
pub(super) struct CommandExtras {
    pub(super) added_command: Option<RunCommand>,
    pub(super) messages: Option<MessagesOptions>,
    pub(super) jobs: Option<JobsOptions>,
    pub(super) entities: Option<EntitiesOptions>,
    /// The key of a `locate`.
    pub(super) locate: Option<String>,
    pub(super) moving: Option<MoveOptions>,
    pub(super) repair: Option<RepairOptions>,
    pub(super) group: Option<u64>,
    /// The backup of a `restore` without `--data-dir`.
    pub(super) upload: Option<PathBuf>,
    pub(super) indexes: StartIndexOptions,
    pub(super) backup: MoreBackupOptions,
    pub(super) majority: MajorityCheckOptions,
}

/// Adds options to a subcommand, and keeps its description.
fn add_options<Options: Args>(command: clap::Command) -> clap::Command {
    let about = command.get_about().cloned().unwrap_or_default();
    Options::augment_args(command).about(about)
}

/// Returns the options that were added to this subcommand, or their defaults if another one runs.
fn added_options<Options: FromArgMatches + Default>(matches: &clap::ArgMatches, name: &str) -> Options {
    let options = matches.subcommand_matches(name).map(Options::from_arg_matches).transpose();
    options.unwrap_or_else(|error| error.exit()).unwrap_or_default()
}

impl CommandLine {
    /// Parses the arguments of the process. If they are not valid, or ask for help, prints that and exits.
    pub fn parse() -> Self {
        let command = RaftCtl::command()
            .mut_subcommand("restore", |restore| with_optional_directory(add_options::<StartIndexOptions>(restore)))
            .mut_subcommand("backup", add_options::<MoreBackupOptions>);
        let command =
            MajorityCheckOptions::add_to_command(command).subcommand(init::command()).subcommands(groups::commands());
        let command = command.subcommand(MessagesOptions::augment_args(clap::Command::new("messages")));
        let command = command.subcommand(JobsOptions::augment_args(clap::Command::new("jobs")));
        let command = command.subcommand(EntitiesOptions::augment_args(clap::Command::new("entities")));
        let command = command.subcommand(shards::locate_command()).subcommand(purge::command());
        let command = command.subcommand(MoveOptions::augment_args(clap::Command::new("move")));
        let command = command.subcommand(RepairOptions::augment_args(clap::Command::new("repair")));
        let group = Arg::new("group").long("group").global(true).value_name("N").value_parser(clap::value_parser!(u64));
        let command = command.arg(group.help("The Raft group to act on, if the node has several"));
        let mut matches = raft_actor_server::input::with_path_parsers(command).get_matches();
        let is_default_node = matches.value_source("node") == Some(ValueSource::DefaultValue);
        let group = matches.get_one("group").copied();
        let added_command: Option<RunCommand> = match matches.subcommand_name() {
            Some("init") if matches.subcommand().is_some_and(|(_, init)| init.get_flag("for-restore")) => {
                Some(|node, out| init::run(node, out, true))
            }
            Some("init") => Some(|node, out| init::run(node, out, false)),
            Some("groups") => Some(groups::groups),
            Some("check") => Some(groups::check),
            Some("drop-timer") => Some(groups::drop_timer),
            Some("recover")
                if matches.subcommand().is_some_and(|(_, recover)| recover.contains_id("without_proof")) =>
            {
                None
            }
            Some(name @ ("restore" | "recover" | "entities" | "locate" | "move" | "purge")) if group.is_some() => {
                let message = format!("{name} acts on a whole data directory or cluster, so it takes no --group");
                RaftCtl::command().error(clap::error::ErrorKind::ArgumentConflict, message).exit()
            }
            Some("purge") => Some(purge::run),
            Some(_) | None => None,
        };
        let majority = MajorityCheckOptions::from_matches(&matches);
        let upload = matches.subcommand_matches("restore").filter(|restore| !restore.contains_id("data_dir"));
        let upload = upload.and_then(|restore| restore.get_one::<PathBuf>("file").cloned());
        let messages = matches.subcommand_matches("messages").map(|_| added_options(&matches, "messages"));
        let jobs = matches.subcommand_matches("jobs").map(|_| added_options(&matches, "jobs"));
        let entities = matches.subcommand_matches("entities").map(|_| added_options(&matches, "entities"));
        let locate =
            matches.subcommand_matches("locate").and_then(|locate| locate.get_one::<String>("entity").cloned());
        let moving = matches.subcommand_matches("move").map(|_| added_options(&matches, "move"));
        let repair = matches.subcommand_matches("repair").map(|_| added_options(&matches, "repair"));
        let options = if added_command.is_some()
            || messages.is_some()
            || jobs.is_some()
            || entities.is_some()
            || locate.is_some()
            || moving.is_some()
            || repair.is_some()
            || upload.is_some()
            || majority.can_stop.is_some()
        {
            // `RaftCtl` has no such command, so it carries only the options of all commands.
            matches.remove_subcommand();
            let mut options = RaftCtl::parse_from(["raftctl", "status"]);
            options.update_from_arg_matches(&matches).map(|()| options)
        } else {
            RaftCtl::from_arg_matches(&matches)
        };
        let mut options = options.unwrap_or_else(|error| error.exit());
        if is_default_node {
            // Without a scheme, certificates choose it.
            options.node = options.node.trim_start_matches("http://").to_owned();
        }
        let (indexes, backup) = (added_options(&matches, "restore"), added_options(&matches, "backup"));
        Self {
            options,
            extras: CommandExtras {
                added_command,
                messages,
                jobs,
                entities,
                locate,
                moving,
                repair,
                group,
                upload,
                indexes,
                backup,
                majority,
            },
        }
    }

    /// Runs the command.
    ///
    /// # Errors
    /// The reason why the command failed, and what to do about it.
    pub fn run(&self) -> Result<(), Failure> {
        super::run_with(&self.options, &self.extras)
    }
}
