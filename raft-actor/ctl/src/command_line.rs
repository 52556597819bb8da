//! The whole command line of `raftctl`.
//!
//! Other programs construct [`RaftCtl`] and match on its commands, so it cannot grow. Later options are added here.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use super::backup::MoreBackupOptions;
use super::commands::{AddedOptions, AnyCommand, ChangeOptions};
use super::errors::Failure;
use super::options::{Command, RaftCtl};
use super::restore::{StartIndexOptions, with_optional_directory};

/// The command line of `raftctl`, with the options that [`RaftCtl`] has no fields for.
#[derive(Debug)]
pub struct CommandLine {
    /// The command, and the options of all commands.
    pub options: RaftCtl,
    /// The command, if `options` cannot hold it.
    command: Option<AnyCommand>,
    added: AddedOptions,
}

/// Adds options or subcommands to a command, and keeps its description.
fn extend(command: clap::Command, add: fn(clap::Command) -> clap::Command) -> clap::Command {
    let about = command.get_about().cloned().unwrap_or_default();
    add(command).about(about)
}

impl CommandLine {
    /// Parses the arguments of the process. If they are not valid, or ask for help, prints that and exits.
    pub fn parse() -> Self {
        let group = Arg::new("group").long("group").global(true).value_name("N").value_parser(clap::value_parser!(u64));
        let command = extend(RaftCtl::command(), AnyCommand::augment_subcommands)
            .mut_subcommand("restore", |restore| extend(restore, StartIndexOptions::augment_args))
            .mut_subcommand("restore", with_optional_directory)
            .mut_subcommand("backup", |backup| extend(backup, MoreBackupOptions::augment_args))
            .mut_subcommand("add", |add| extend(add, ChangeOptions::augment_args))
            .mut_subcommand("remove", |remove| extend(remove, ChangeOptions::augment_args))
            .arg(group.help("The Raft group to act on, if the node has several"));
        let matches = raft_actor_server::input::with_path_parsers(command).get_matches();
        Self::from_matches(matches).unwrap_or_else(|error| error.exit())
    }

    fn from_matches(mut matches: ArgMatches) -> Result<Self, clap::Error> {
        let mut added = AddedOptions { group: matches.get_one("group").copied(), ..AddedOptions::default() };
        let (name, own) = matches.subcommand().expect("the parser requires a command");
        match name {
            "recover" if own.contains_id("without_proof") => {}
            "restore" | "recover" | "entities" | "locate" | "move" | "purge" if added.group.is_some() => {
                let message = format!("{name} acts on a whole data directory or cluster, so it takes no --group");
                return Err(RaftCtl::command().error(clap::error::ErrorKind::ArgumentConflict, message));
            }
            "restore" => added.indexes = StartIndexOptions::from_arg_matches(own)?,
            "backup" => added.backup = MoreBackupOptions::from_arg_matches(own)?,
            "add" | "remove" => added.change = ChangeOptions::from_arg_matches(own)?,
            _ => {}
        }
        let command = match name {
            "restore" if !own.contains_id("data_dir") => own.get_one("file").cloned().map(AnyCommand::Upload),
            _ if Command::has_subcommand(name) => None,
            _ => Some(AnyCommand::from_arg_matches(&matches)?),
        };
        let mut options = if command.is_some() {
            // The public field needs some command. This one never runs.
            matches.remove_subcommand();
            let mut options = RaftCtl::parse_from(["raftctl", "status"]);
            options.update_from_arg_matches(&matches).map(|()| options)?
        } else {
            RaftCtl::from_arg_matches(&matches)?
        };
        if matches.value_source("node") == Some(ValueSource::DefaultValue) {
            // Without a scheme, certificates choose it.
            options.node = options.node.trim_start_matches("http://").to_owned();
        }
        Ok(Self { options, command, added })
    }

    /// Runs the command.
    ///
    /// # Errors
    /// The reason why the command failed, and what to do about it.
    pub fn run(&self) -> Result<(), Failure> {
        self.command.as_ref().unwrap_or(&self.options.command.clone().into()).run(&self.options, &self.added)
    }
}
