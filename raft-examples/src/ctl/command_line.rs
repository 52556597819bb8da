//! The whole command line of `raftctl`.
//!
//! Other programs construct [`RaftCtl`] and match on its commands, so it cannot grow. Later options are added here.

use clap::parser::ValueSource;
use clap::{Args, CommandFactory, FromArgMatches, Parser};

use super::backup::MoreBackupOptions;
use super::can_stop::MajorityCheckOptions;
use super::restore::StartIndexOptions;
use super::{Failure, RaftCtl, init};

/// The command line of `raftctl`, with the options that [`RaftCtl`] has no fields for.
#[derive(Debug)]
pub struct CommandLine {
    /// The command, and the options of all commands.
    pub options: RaftCtl,
    is_init: bool,
    extras: CommandExtras,
}

/// The options that were added to existing commands.
#[derive(Debug, Default)]
pub(super) struct CommandExtras {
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
            .mut_subcommand("restore", add_options::<StartIndexOptions>)
            .mut_subcommand("backup", add_options::<MoreBackupOptions>);
        let command = MajorityCheckOptions::add_to_command(command).subcommand(init::command());
        let mut matches = crate::input::with_path_parsers(command).get_matches();
        let is_default_node = matches.value_source("node") == Some(ValueSource::DefaultValue);
        let is_init = matches.subcommand_name() == Some("init");
        let majority = MajorityCheckOptions::from_matches(&matches);
        let options = if is_init || majority.can_stop.is_some() {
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
        Self { options, is_init, extras: CommandExtras { indexes, backup, majority } }
    }

    /// Runs the command.
    ///
    /// # Errors
    /// The reason why the command failed, and what to do about it.
    pub fn run(&self) -> Result<(), Failure> {
        if self.is_init {
            return init::run(&self.options);
        }
        super::run_with(&self.options, &self.extras)
    }
}
