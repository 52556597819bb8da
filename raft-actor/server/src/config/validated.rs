//! Merges the three sources of options, and checks the result.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches};

use super::error::ConfigError;
use super::option_catalog::{self, OptionCatalog};
use super::origin::{Origin, Setting};
use super::value_origins::OptionOrigins;
use super::{environment, file};
use crate::options::name_clashes::prefixed;
use crate::options::{APP_BASE_ID, APP_ID, Command, CommandLine, FRESH, OptionsError};
use crate::snapshot_policy::SnapshotPolicy;

/// A valid configuration. [`Server::read_config`](crate::Server::read_config) returns it, and
/// [`Server::run_config`](crate::Server::run_config) runs it.
#[derive(Debug)]
pub struct ValidatedConfig {
    /// The subcommand to run, with all its options.
    pub(crate) command: Command,
    /// The options with their values, in the order of `--help`.
    pub(crate) settings: Vec<Setting>,
    /// Environment variables that begin with the program's name but match no option.
    pub(crate) unknown_variables: Vec<String>,
    /// The plain names of the node's options that have the prefix `raft-` in this program.
    pub(crate) renamed: Vec<String>,
}

impl ValidatedConfig {
    /// Reads a configuration. `args` begin with the name of the program. Also returns the values of the command that runs.
    pub(crate) fn read(
        parser: &clap::Command,
        renamed: Vec<String>,
        mut args: Vec<OsString>,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<(Self, ArgMatches), ConfigError> {
        let lenient = option_catalog::without_required(parser.clone());
        let all = lenient.clone().try_get_matches_from(&args).map_err(|error| {
            // Report the error of the parser that still has its required options, because its messages and its help
            // show the complete usage.
            ConfigError::usage(parser.clone().try_get_matches_from(&args).err().unwrap_or(error), String::new())
        })?;
        let (command, typed) = all.subcommand().unwrap_or(("dev", &all));
        let known = OptionCatalog::new(lenient, command);

        let variables = environment::read(&known, variables)?;
        let mut origins = OptionOrigins::default();
        let path = match typed.get_one::<PathBuf>(option_catalog::CONFIG) {
            Some(path) => Some((path.clone(), Origin::CommandLine)),
            None => variables.path,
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
        Self::parse_merged(parser, &args, &known, &origins, variables.unknown, renamed)
    }

    /// Parses the command line after the values from the configuration file and the environment have been added to it.
    fn parse_merged(
        parser: &clap::Command,
        args: &[OsString],
        known: &OptionCatalog,
        origins: &OptionOrigins,
        unknown_variables: Vec<String>,
        renamed: Vec<String>,
    ) -> Result<(Self, ArgMatches), ConfigError> {
        let explained = |error: clap::Error| {
            let origins = origins.describe_origins(&error.to_string());
            ConfigError::usage(error, origins)
        };
        let all = parser.clone().try_get_matches_from(args).map_err(explained)?;
        let matches = all.subcommand().map_or(&all, |(_, matches)| matches);
        let mut settings = origins.settings(known, matches);
        let CommandLine { command, dev } = CommandLine::from_arg_matches(&all).map_err(explained)?;
        let mut command = command.unwrap_or(Command::Dev(dev));
        let is_given =
            |name: &str| settings.iter().any(|setting| setting.name == name && setting.origin != Origin::Default);
        let has_tls_mode = is_given("tls-mode");
        let snapshots = if is_given("snapshot-every") { SnapshotPolicy::AsOrdered } else { SnapshotPolicy::BySize };
        match &mut command {
            Command::Dev(dev) => {
                dev.host.snapshots = snapshots;
                dev.app_base = matches.try_get_one(APP_BASE_ID).ok().flatten().copied();
                // The catalog leaves this option out, because only the command line can give it.
                if dev.is_fresh {
                    let name =
                        if renamed.iter().any(|name| name == FRESH) { prefixed(FRESH) } else { FRESH.to_owned() };
                    settings.push(Setting { name, values: vec![true.to_string()], origin: Origin::CommandLine });
                }
            }
            Command::Node(node) => {
                node.host.snapshots = snapshots;
                node.tls.has_mode = has_tls_mode;
                node.app = matches.try_get_one(APP_ID).ok().flatten().copied();
                let http = matches.get_raw("http").and_then(|mut values| values.next());
                node.http_as_typed = http.map(|text| text.to_string_lossy().trim().to_owned());
            }
        }
        let checked = match &command {
            Command::Dev(dev) => dev.check(),
            Command::Node(node) if has_tls_mode && node.tls.files() == Ok(None) && !node.tls.is_on() => {
                Err(OptionsError::TlsModeWithoutFiles)
            }
            Command::Node(node) if node.tls.lacks_secret_file() => Err(OptionsError::NoSecretFile),
            Command::Node(node) => node.check(),
        };
        checked.map_err(|error| {
            let origins = origins.describe_origins(&error.to_string());
            ConfigError::Options { error, origins }
        })?;
        Ok((Self { command, settings, unknown_variables, renamed }, matches.clone()))
    }

    /// Returns whether `--check` was given: the program prints the configuration and starts nothing.
    pub fn is_check(&self) -> bool {
        match &self.command {
            Command::Dev(dev) => dev.source.check,
            Command::Node(node) => node.source.check,
        }
    }
}
