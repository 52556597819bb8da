//! Values from the environment: `RAFT_KV_DATA_DIR` for `--data-dir`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use super::option_catalog::{self, OptionValue, is_switch, to_arguments};
use super::{ConfigError, OptionCatalog, OptionEntry, Origin};

/// The prefix of the environment variables that set options.
const PREFIX: &str = "RAFT_KV_";

/// The configuration that was read from environment variables.
pub(super) struct EnvConfig {
    /// The options that environment variables set, by option name.
    pub(super) given: BTreeMap<String, OptionEntry>,
    /// The path of the configuration file, and the variable that names it.
    path: Option<(PathBuf, Origin)>,
    /// Variables with the prefix `RAFT_KV_` that match no option. Other programs have some, and Kubernetes sets more
    /// for a service named `raft-kv`.
    pub(super) unknown: Vec<String>,
}

impl EnvConfig {
    pub(super) fn path(&self) -> Option<(PathBuf, Origin)> {
        self.path.clone()
    }
}

/// Reads the variables that are options of the command.
///
/// # Errors
/// If a variable has an invalid value, or its name looks like a misspelled option. Ignoring a misspelled name could
/// leave a node without a protection that the operator meant to switch on.
pub(super) fn read(
    known: &OptionCatalog,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<EnvConfig, ConfigError> {
    let mut found = EnvConfig { given: BTreeMap::new(), path: None, unknown: Vec::new() };
    for (variable, value) in variables {
        let Some(variable) = variable.to_str() else { continue };
        let Some(name) = variable.strip_prefix(PREFIX) else { continue };
        let (name, origin) = (name.to_lowercase().replace('_', "-"), Origin::Variable(variable.to_owned()));
        let Some(option) = known.option(&name) else {
            if known.other_command_with(&name).is_some() {
                continue;
            }
            let likely = known.closest_option(&name).filter(|option| is_mistyped(&name, option));
            if let Some(option) = likely {
                let option = variable_name(option);
                return Err(ConfigError::MistypedVariable { variable: variable.to_owned(), option });
            }
            found.unknown.push(variable.to_owned());
            continue;
        };
        if name == option_catalog::CONFIG {
            found.path = Some((PathBuf::from(&value), origin.clone()));
        }
        let value = match value.to_str().map(str::to_lowercase).as_deref() {
            Some("true") if is_switch(option) => OptionValue::Switch(true),
            Some("false") if is_switch(option) => OptionValue::Switch(false),
            _ => OptionValue::One(value),
        };
        let args =
            to_arguments(option, value).map_err(|reason| ConfigError::Value { origin: origin.clone(), reason })?;
        found.given.insert(name, OptionEntry { args, origin });
    }
    found.unknown.sort();
    Ok(found)
}

/// Returns the variable for an option.
fn variable_name(option: &str) -> String {
    format!("{PREFIX}{}", option.to_uppercase().replace('-', "_"))
}

/// Returns whether `name` looks like a misspelling of `option`: it differs by at most two edits, and by at most one for
/// every three letters of `option`.
fn is_mistyped(name: &str, option: &str) -> bool {
    let distance = strsim::osa_distance(name, option);
    distance <= 2 && distance * 3 <= option.len()
}
