//! The whole command line of `raftctl`.
//!
//! Other programs construct [`RaftCtl`] and match on its commands, so it cannot grow. Later options are added here.

use clap::{Args, CommandFactory, FromArgMatches};

use super::restore::Indexes;
use super::{Failure, RaftCtl};

/// The command line of `raftctl`, with the options that [`RaftCtl`] has no fields for.
#[derive(Debug)]
pub struct CommandLine {
    /// The command, and the options of all commands.
    pub options: RaftCtl,
    indexes: Indexes,
}

impl CommandLine {
    /// Parses the arguments of the process. If they are not valid, or ask for help, prints that and exits.
    pub fn parse() -> Self {
        let command = RaftCtl::command().mut_subcommand("restore", |restore| {
            let about = restore.get_about().cloned().unwrap_or_default();
            Indexes::augment_args(restore).about(about)
        });
        let matches = command.get_matches();
        let options = RaftCtl::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        let indexes = matches.subcommand_matches("restore").map(Indexes::from_arg_matches).transpose();
        Self { options, indexes: indexes.unwrap_or_else(|error| error.exit()).unwrap_or_default() }
    }

    /// Runs the command.
    ///
    /// # Errors
    /// The reason why the command failed, and what to do about it.
    pub fn run(&self) -> Result<(), Failure> {
        super::run_with(&self.options, &self.indexes)
    }
}
