//! The whole command line of `raftctl`.
//!
//! Other programs construct [`RaftCtl`] and match on its commands, so it cannot grow. Later options are added here.

use clap::{Args, CommandFactory, FromArgMatches, Parser};

use super::can_stop::MajorityCheckOptions;
use super::restore::StartIndexOptions;
use super::{Failure, RaftCtl, init};

/// The command line of `raftctl`, with the options that [`RaftCtl`] has no fields for.
#[derive(Debug)]
pub struct CommandLine {
    /// The command, and the options of all commands.
    pub options: RaftCtl,
    indexes: StartIndexOptions,
    is_init: bool,
    majority: MajorityCheckOptions,
}

impl CommandLine {
    /// Parses the arguments of the process. If they are not valid, or ask for help, prints that and exits.
    pub fn parse() -> Self {
        let command = RaftCtl::command().mut_subcommand("restore", |restore| {
            let about = restore.get_about().cloned().unwrap_or_default();
            StartIndexOptions::augment_args(restore).about(about)
        });
        let mut matches = MajorityCheckOptions::add_to_command(command).subcommand(init::command()).get_matches();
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
        let options = options.unwrap_or_else(|error| error.exit());
        let indexes = matches.subcommand_matches("restore").map(StartIndexOptions::from_arg_matches).transpose();
        Self { options, is_init, majority, indexes: indexes.unwrap_or_else(|error| error.exit()).unwrap_or_default() }
    }

    /// Runs the command.
    ///
    /// # Errors
    /// The reason why the command failed, and what to do about it.
    pub fn run(&self) -> Result<(), Failure> {
        if self.is_init {
            return init::run(&self.options);
        }
        super::run_with(&self.options, &self.indexes, self.majority)
    }
}
