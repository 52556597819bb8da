//! Where the value of each option comes from.

use std::collections::BTreeMap;

use clap::ArgMatches;

use super::option_catalog::OptionCatalog;
use super::origin::{Origin, Setting};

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
