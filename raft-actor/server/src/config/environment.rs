//! Values from the environment: `SHOP_DATA_DIR` for `--data-dir` of the program `shop`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::Arg;

use super::error::ConfigError;
use super::option_catalog::{self, OptionValue, is_protection, is_switch, to_arguments};
use super::option_catalog::{OptionCatalog, OptionEntry};
use super::origin::Origin;

/// The configuration that was read from environment variables.
pub(super) struct EnvConfig {
    /// The options that environment variables set, by option name.
    pub(super) given: BTreeMap<String, OptionEntry>,
    /// The path of the configuration file, and the variable that names it.
    pub(super) path: Option<(PathBuf, Origin)>,
    /// Variables with the program's prefix that match no option. Other programs have some, and Kubernetes sets more
    /// for a service with the program's name.
    pub(super) unknown: Vec<String>,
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
    let program = known.program();
    let prefix = known.variable("");
    for (variable, value) in variables {
        let Some(variable) = variable.to_str() else { continue };
        let Some(name) = variable.strip_prefix(&prefix) else { continue };
        let name = name.to_lowercase().replace('_', "-");
        let origin = Origin::Variable(variable.to_owned());
        let refused = |reason: String| ConfigError::Value { origin: origin.clone(), reason };
        let text = value.to_string_lossy().to_lowercase();
        let Some(option) = known.option(&name) else {
            match known.other_command_with(&name) {
                Some(other) if is_protection(&name) => {
                    return Err(refused(format!(
                        "only {program} {other} has this protection; unset it to run without"
                    )));
                }
                Some(_) => {}
                None => {
                    if !is_service_link(&name, &text) {
                        refuse_mistyped(known, &name, variable)?;
                    }
                    found.unknown.push(variable.to_owned());
                }
            }
            continue;
        };
        check_value(option, &text).map_err(|reason| refused(reason.to_owned()))?;
        if name == option_catalog::CONFIG {
            found.path = Some((known.parse_config_path(&value, &origin)?, origin.clone()));
        }
        let value = match text.as_str() {
            "true" | "yes" | "on" | "1" if is_switch(option) => OptionValue::Switch(true),
            "false" | "no" | "off" | "0" if is_switch(option) => OptionValue::Switch(false),
            _ => OptionValue::One(value),
        };
        let args = to_arguments(option, value).map_err(refused)?;
        found.given.insert(name, OptionEntry { args, origin });
    }
    found.unknown.sort();
    Ok(found)
}

/// Refuses what a file of variables leaves in a value by mistake. The message does not repeat the value, which may be a
/// secret.
fn check_value(option: &Arg, value: &str) -> Result<(), &'static str> {
    let is_quoted =
        value.len() > 1 && ['"', '\''].iter().any(|quote| value.starts_with(*quote) && value.ends_with(*quote));
    match value {
        _ if value.ends_with('\r') => Err("it ends with a carriage return; save its file with Unix line ends"),
        _ if value.contains(" #") || value.contains("\t#") => {
            Err("a comment is part of it; give that a line of its own")
        }
        _ if option.get_long() == Some("cluster") && value != value.trim() => {
            Err("a space or a line break is part of it")
        }
        _ if is_quoted => Err("quotes are part of it; remove them"),
        "0" | "1" if option.get_long() == Some("lease-reads") => {
            Err("this could be a switch or a percentage; write true, false, or a number with %")
        }
        _ => Ok(()),
    }
}

/// Returns whether Kubernetes sets this variable for a service whose name begins with the program's.
fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<&str> = name.split('-').collect();
    let is_link = |pair: &[&str]| match pair {
        ["service", "host" | "port"] => true,
        ["port", number] => number.parse::<u16>().is_ok(),
        _ => false,
    };
    words.windows(2).any(is_link) || (name.ends_with("port") && value.contains("://"))
}

/// Refuses a variable that is no option, but was probably meant as one.
fn refuse_mistyped(known: &OptionCatalog, name: &str, variable: &str) -> Result<(), ConfigError> {
    let is_important = is_protection(name) || ["config-file", "config-path"].contains(&name);
    let option = match known.closest_option(name) {
        Some(option) if is_important || is_mistyped(name, option) => known.variable(option),
        None if is_important => "one of the options in --help".to_owned(),
        Some(_) | None => return Ok(()),
    };
    Err(ConfigError::MistypedVariable { variable: variable.to_owned(), option })
}

/// Returns whether `name` looks like a misspelling of `option`: it differs by at most two edits, and by at most one for
/// every three letters of `option`.
fn is_mistyped(name: &str, option: &str) -> bool {
    let distance = strsim::osa_distance(name, option);
    distance <= 2 && distance * 3 <= option.len()
}
