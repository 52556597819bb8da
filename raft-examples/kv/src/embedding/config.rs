//! One configuration of `raft-kv`, from a TOML file, the environment and the command line.

use std::ffi::OsString;

#[doc(inline)]
pub use raft_actor_server::config::{ConfigError, Origin, Setting};

use raft_actor_server::output::LineSender;
use raft_actor_server::{config, options};

use super::options::Command;
use crate::failure::Failure;
use crate::{HistoryOptions, server};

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
        let (config, _) = server().read_config(Vec::from_iter(args), Vec::from_iter(variables))?;
        let command = match config.command {
            options::Command::Dev(dev) => Command::Dev(dev),
            options::Command::Node(node) => Command::Node(node),
        };
        Ok(Self { command, settings: config.settings, unknown_variables: config.unknown_variables })
    }

    /// Runs the command until the process is asked to stop. `log` is where the program logs.
    ///
    /// # Errors
    /// The reason why a node cannot start or continue.
    pub async fn run(self, log: Option<LineSender>) -> Result<(), Failure> {
        server().run_config(self.of_server(), self.history(), log).await
    }

    /// Checks what a start does, up to reading the log: the files that the options name, the data directory and the ports.
    /// Changes nothing. The node may be running meanwhile.
    ///
    /// # Errors
    /// The error of a start.
    pub fn check_files(&self) -> Result<(), Failure> {
        server().check_config(&self.of_server(), self.history())
    }

    /// Returns whether `--check` was given: the program prints the configuration and starts nothing.
    pub fn is_check(&self) -> bool {
        self.of_server().is_check()
    }

    /// Describes the configuration: a table for people, or with `--json` one object per line.
    pub fn overview(&self) -> String {
        self.of_server().overview()
    }

    fn of_server(&self) -> config::ValidatedConfig {
        let command = match &self.command {
            Command::Dev(dev) => options::Command::Dev(dev.clone()),
            Command::Node(node) => options::Command::Node(node.clone()),
        };
        config::ValidatedConfig {
            command,
            settings: self.settings.clone(),
            unknown_variables: self.unknown_variables.clone(),
        }
    }

    fn history(&self) -> HistoryOptions {
        let value = |name: &str| self.settings.iter().find(|setting| setting.name == name)?.values.first();
        HistoryOptions {
            history_changes: value("history-changes").and_then(|text| text.parse().ok()),
            history_mb: value("history-mb").and_then(|text| text.parse().ok()),
            history_age: value("history-age").and_then(|text| text.parse().ok()),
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
