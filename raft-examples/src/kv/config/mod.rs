//! One configuration of `raft-kv`, from a TOML file, the environment and the command line.
//!
//! The option `--data-dir` is `data-dir` in a file, and the variable `RAFT_KV_DATA_DIR`. The command line wins over the
//! environment, and the environment over the file. Values from the environment and the file are added to the command
//! line, and clap checks the result, so each new option works in all three places.
//!
//! | file | content |
//! |---|---|
//! | `option_catalog` | the options of the command that runs, and how values become arguments |
//! | `file`, `environment` | read the values |
//! | `value_origins` | where each value comes from, for errors and for `--check` |
//! | `check_output` | what `--check` prints |

use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches};

use super::failure::Failure;
use super::history_limits::HistoryOptions;
use super::node::NodeExtras;
use super::options::{COMMANDS_VERSION, Command, OptionsError, RaftKv};
use super::snapshot_policy::SnapshotPolicy;
use super::{dev, node};
use crate::output::LineSender;

mod check_output;
mod environment;
mod error;
mod file;
mod option_catalog;
#[cfg(test)]
mod tests;
mod value_origins;

pub use error::ConfigError;
use option_catalog::{OptionCatalog, OptionEntry};
use value_origins::OptionOrigins;
pub use value_origins::{Origin, Setting};

/// A valid configuration.
#[derive(Debug)]
pub struct ValidatedConfig {
    /// The subcommand to run, with all its options.
    pub command: Command,
    /// The options with their values, in the order of `--help`.
    pub settings: Vec<Setting>,
    /// Environment variables that begin with `RAFT_KV_` but match no option.
    pub unknown_variables: Vec<String>,
}

impl ValidatedConfig {
    /// Reads the configuration of this process.
    ///
    /// # Errors
    /// The error names the option, where its value comes from, and what is allowed.
    pub fn from_args_and_env() -> Result<Self, ConfigError> {
        Self::read(std::env::args_os(), std::env::vars_os())
    }

    /// Reads a configuration. `args` begin with the name of the program, as in [`std::env::args_os`].
    ///
    /// # Errors
    /// See [`from_args_and_env`](Self::from_args_and_env).
    pub fn read(
        args: impl IntoIterator<Item = OsString>,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Result<Self, ConfigError> {
        let mut args: Vec<OsString> = args.into_iter().collect();
        let lenient = option_catalog::without_required();
        let all = lenient.clone().try_get_matches_from(&args).map_err(|error| {
            // Report the error of the parser that still has its required options, because its messages and its help
            // show the complete usage.
            ConfigError::usage(
                option_catalog::parser().try_get_matches_from(&args).err().unwrap_or(error),
                String::new(),
            )
        })?;
        let (command, typed) = all.subcommand().unwrap_or(("dev", &all));
        let known = OptionCatalog::new(lenient, command);

        let variables = environment::read(&known, variables)?;
        let mut origins = OptionOrigins::default();
        let path = match typed.get_one::<PathBuf>(option_catalog::CONFIG) {
            Some(path) => Some((path.clone(), Origin::CommandLine)),
            None => variables.path(),
        };
        let file = path.map(|(path, origin)| file::read(&known, &path, &origin)).transpose()?.unwrap_or_default();
        for option in known.options() {
            let name = option.get_long().unwrap_or_default();
            if typed.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine) {
                origins.insert(name, Origin::CommandLine);
            } else if let Some(given) = variables.given.get(name).or_else(|| file.get(name)) {
                known.validate_value(given)?;
                args.extend(given.args.iter().cloned());
                origins.insert(name, given.origin.clone());
            }
        }
        Self::parse_merged(&args, &known, &origins, variables.unknown)
    }

    /// Parses the command line after the values from the configuration file and the environment have been added to it.
    fn parse_merged(
        args: &[OsString],
        known: &OptionCatalog,
        origins: &OptionOrigins,
        unknown_variables: Vec<String>,
    ) -> Result<Self, ConfigError> {
        let explained = |error: clap::Error| {
            let origins = origins.describe_origins(&error.to_string());
            ConfigError::usage(error, origins)
        };
        let all = option_catalog::parser().try_get_matches_from(args).map_err(explained)?;
        let settings = origins.settings(known, all.subcommand().map_or(&all, |(_, matches): (_, &ArgMatches)| matches));
        let RaftKv { command, dev } = RaftKv::from_arg_matches(&all).map_err(explained)?;
        let command = command.unwrap_or(Command::Dev(dev));
        let has_tls_mode =
            settings.iter().any(|setting| setting.name == "tls-mode" && setting.origin != Origin::Default);
        let checked = match &command {
            Command::Dev(dev) => dev.check(),
            Command::Node(node) if has_tls_mode && node.tls.files() == Ok(None) => {
                Err(OptionsError::TlsModeWithoutFiles)
            }
            Command::Node(node) => node.check(),
        };
        checked.map_err(|error| {
            let origins = origins.describe_origins(&error.to_string());
            ConfigError::Options { error, origins }
        })?;
        Ok(Self { command, settings, unknown_variables })
    }

    /// Runs the command until the process is asked to stop. `log` is where the program logs.
    ///
    /// # Errors
    /// The reason why a node cannot start or continue.
    pub async fn run(self, log: Option<LineSender>) -> Result<(), Failure> {
        let extras = self.node_extras();
        match self.command {
            Command::Node(options) => node::run_with(options, extras, log).await,
            Command::Dev(options) => dev::run_with(options, extras.snapshots, log).await,
        }
    }

    fn node_extras(&self) -> NodeExtras {
        let typed = |name: &str| self.settings.iter().find(|setting| setting.name == name)?.values.first();
        NodeExtras {
            snapshots: self.snapshot_policy(),
            version_max: typed(COMMANDS_VERSION).and_then(|version| version.parse().ok()),
            history: HistoryOptions::from_values(typed),
            http_as_typed: typed("http").map(|address| address.trim().to_owned()),
        }
    }

    fn snapshot_policy(&self) -> SnapshotPolicy {
        let is_default = |setting: &Setting| setting.name == "snapshot-every" && setting.origin == Origin::Default;
        if self.settings.iter().any(is_default) { SnapshotPolicy::BySize } else { SnapshotPolicy::AsOrdered }
    }

    /// Checks what a start does, up to reading the log: the files that the options name, the data directory and the ports.
    /// Changes nothing. The node may be running meanwhile.
    ///
    /// # Errors
    /// The error of a start.
    pub fn check_files(&self) -> Result<(), Failure> {
        match &self.command {
            Command::Dev(options) => dev::check(options),
            Command::Node(options) => node::check(options, &self.node_extras()),
        }
    }

    /// Returns whether `--check` was given: the program prints the configuration and starts nothing.
    pub fn is_check(&self) -> bool {
        match &self.command {
            Command::Dev(dev) => dev.source.check,
            Command::Node(node) => node.source.check,
        }
    }
}

#[doc(hidden)]
#[deprecated(note = "use `ValidatedConfig`")]
pub type Start = ValidatedConfig;

#[doc(hidden)]
impl ValidatedConfig {
    #[deprecated(note = "use `from_args_and_env`")]
    pub fn of_process() -> Result<Self, ConfigError> {
        Self::from_args_and_env()
    }
}
