//! Where the value of each option comes from.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use clap::ArgMatches;

use super::OptionCatalog;

/// Where the value of an option was set.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// The option was not set, so it has its default value.
    Default,
    /// A line of the configuration file.
    File {
        /// Path of the configuration file.
        path: PathBuf,
        /// The line, counted from 1.
        line: usize,
    },
    /// A variable of the environment.
    Variable(String),
    /// The command line.
    CommandLine,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line } => write!(f, "{}, line {line}", path.display()),
            Self::Variable(name) => write!(f, "variable {name}"),
            Self::CommandLine => f.write_str("command line"),
        }
    }
}

/// An option with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The name, without dashes at the front.
    pub name: String,
    /// The values: none if the option has no value, several if it is a list.
    pub values: Vec<String>,
    /// Where the option's values were set.
    pub origin: Origin,
}

/// The origin of each option that is not at its default.
#[derive(Debug, Default)]
pub(super) struct OptionOrigins(BTreeMap<String, Origin>);

impl OptionOrigins {
    pub(super) fn insert(&mut self, name: &str, origin: Origin) {
        self.0.insert(name.to_owned(), origin);
    }

    /// Returns a line for each option that this error message names and that was not set on the command line. The line
    /// says where the option was set, so that the user can find its value.
    pub(super) fn describe_origins(&self, message: &str) -> String {
        let is_named = |name: &str| {
            let continues = |next: char| next.is_ascii_alphanumeric() || next == '-';
            message.split(&format!("--{name}")).skip(1).any(|rest| !rest.starts_with(continues))
        };
        let elsewhere = self.0.iter().filter(|(name, origin)| **origin != Origin::CommandLine && is_named(name));
        elsewhere.map(|(name, origin)| format!("\n--{name} comes from: {origin}")).collect()
    }

    /// Returns all options with their values.
    pub(super) fn settings(&self, known: &OptionCatalog, matches: &ArgMatches) -> Vec<Setting> {
        let setting = |option: &clap::Arg| {
            let name = option.get_long().unwrap_or_default().to_owned();
            let values = matches.get_raw(option.get_id().as_str()).into_iter().flatten();
            let values = values.map(|value| value.to_string_lossy().into_owned()).collect();
            let origin = self.0.get(&name).cloned().unwrap_or(Origin::Default);
            Setting { name, values, origin }
        };
        known.options().map(setting).collect()
    }
}
