//! The options of the command that runs, and how a value from a file or a variable becomes an argument.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Command};

use super::error::ConfigError;
use super::origin::Origin;

/// The option that names the configuration file.
pub(super) const CONFIG: &str = "config";
/// Options that only the command line can have.
const TYPED_ONLY: [&str; 3] = ["check", "help", "version"];

/// Returns the command-line parser with every option made optional, because a required option can also come from the
/// configuration file or the environment.
pub(super) fn without_required(parser: Command) -> Command {
    let optional = |option: Arg| option.required(false).requires(Resettable::<clap::Id>::Reset);
    let command = parser.mut_args(optional);
    command.mut_subcommands(|command| command.mut_args(optional))
}

/// The options of the command that runs.
pub(super) struct OptionCatalog {
    program: Command,
    name: String,
}

/// The value of an option in the configuration file or in an environment variable.
#[derive(Debug)]
pub(super) enum OptionValue {
    /// `true` or `false`.
    Switch(bool),
    /// A single value.
    One(OsString),
    /// A list of values.
    Many(Vec<OsString>),
}

/// An option with a value from a file or a variable.
#[derive(Debug)]
pub(super) struct OptionEntry {
    /// The command-line arguments that give the option the same value. There are none if the option is switched off.
    pub(super) args: Vec<OsString>,
    pub(super) origin: Origin,
}

impl OptionCatalog {
    pub(super) fn new(program: Command, name: &str) -> Self {
        Self { program, name: name.to_owned() }
    }

    pub(super) fn program(&self) -> &str {
        self.program.get_name()
    }

    /// Returns the environment variable of an option.
    pub(super) fn variable(&self, option: &str) -> String {
        variable_name(self.program(), option)
    }

    /// Returns the name of the command, `dev` or `node`.
    pub(super) fn command(&self) -> &str {
        &self.name
    }

    /// Returns the options that can come from a file or a variable.
    pub(super) fn options(&self) -> impl Iterator<Item = &Arg> {
        options_of(&self.program, &self.name)
    }

    pub(super) fn option(&self, name: &str) -> Option<&Arg> {
        self.options().find(|option| option.get_long() == Some(name))
    }

    /// Returns the name of another subcommand that has this option, if there is one.
    pub(super) fn other_command_with(&self, name: &str) -> Option<&str> {
        let mut others = self.program.get_subcommands().map(Command::get_name).filter(|other| *other != self.name);
        others.find(|other| options_of(&self.program, other).any(|option| option.get_long() == Some(name)))
    }

    /// Returns the option whose name is most like this one, if any is.
    pub(super) fn closest_option(&self, name: &str) -> Option<&str> {
        let likeness = |option: &str| strsim::jaro_winkler(option, name);
        let names = self.options().filter_map(Arg::get_long).filter(|option| likeness(option) > 0.8);
        names.max_by(|one, other| likeness(one).total_cmp(&likeness(other)))
    }

    /// Checks a value by itself, so that the error can say where it comes from.
    pub(super) fn validate_value(&self, given: &OptionEntry) -> Result<(), ConfigError> {
        self.parse_alone(given).map(drop)
    }

    /// Parses the path of the configuration file as the command line does.
    pub(super) fn parse_config_path(&self, value: &OsStr, origin: &Origin) -> Result<PathBuf, ConfigError> {
        let mut argument = OsString::from(format!("--{CONFIG}="));
        argument.push(value);
        let parsed = self.parse_alone(&OptionEntry { args: vec![argument], origin: origin.clone() })?;
        let path = parsed.as_ref().and_then(|all| all.subcommand()?.1.get_one::<PathBuf>(CONFIG));
        Ok(path.cloned().unwrap_or_else(|| value.into()))
    }

    fn parse_alone(&self, given: &OptionEntry) -> Result<Option<ArgMatches>, ConfigError> {
        let args = [self.program(), &self.name].map(OsString::from).into_iter().chain(given.args.iter().cloned());
        match self.program.clone().try_get_matches_from(args) {
            Ok(matches) => Ok(Some(matches)),
            // A conflict involves several options, so leave it to the later check of the complete command line.
            Err(error) if error.kind() == ErrorKind::ArgumentConflict => Ok(None),
            // That check also keeps the type of the cause, which decides the exit code.
            Err(error) if crate::options::is_unknown_host(&error) => Ok(None),
            Err(error) => {
                let text = error.to_string();
                let reason = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ").trim();
                Err(ConfigError::Value { origin: given.origin.clone(), reason: reason.to_owned() })
            }
        }
    }
}

/// Returns the environment variable of a program's option.
pub(crate) fn variable_name(program: &str, option: &str) -> String {
    format!("{program}_{option}").to_uppercase().replace(|letter: char| !letter.is_alphanumeric(), "_")
}

fn options_of<'a>(program: &'a Command, command: &str) -> impl Iterator<Item = &'a Arg> + use<'a> {
    let options = program.find_subcommand(command).into_iter().flat_map(Command::get_arguments);
    // A forgotten variable or line of a file must not delete data at each start.
    let options = options.filter(|option| option.get_id() != crate::options::FRESH_ID);
    options.filter(|option| option.get_long().is_some_and(|name| !TYPED_ONLY.contains(&name)))
}

/// Returns whether a name is meant to switch a protection on, even if no option has it. It must not be ignored.
pub(super) fn is_protection(name: &str) -> bool {
    name.split('-').any(|word| ["tls", "ssl", "https", "tokens"].contains(&word))
        || ["token", "token-file", "cert-file", "ca-file", "key-file", "auth"].contains(&name)
}

/// Returns whether an option can be given without a value.
pub(super) fn is_switch(option: &Arg) -> bool {
    let can_lack_value = option.get_num_args().is_some_and(|range| range.min_values() == 0);
    can_lack_value || matches!(option.get_action(), ArgAction::SetTrue)
}

/// Returns the arguments that give an option this value on a command line.
pub(super) fn to_arguments(option: &Arg, value: OptionValue) -> Result<Vec<OsString>, String> {
    let name = option.get_long().unwrap_or_default();
    let never_has_value = matches!(option.get_action(), ArgAction::SetTrue);
    let with = |value: &OsStr| {
        let mut argument = OsString::from(format!("--{name}="));
        argument.push(value);
        argument
    };
    match value {
        OptionValue::Switch(true) if is_switch(option) => Ok(vec![format!("--{name}").into()]),
        OptionValue::Switch(false) if is_switch(option) => Ok(Vec::new()),
        OptionValue::Switch(value) => Err(format!("{name} takes a value, not {value}")),
        OptionValue::One(_) | OptionValue::Many(_) if never_has_value => Err(format!("{name} takes true or false")),
        OptionValue::One(value) => Ok(vec![with(&value)]),
        OptionValue::Many(values) if matches!(option.get_action(), ArgAction::Append) => {
            Ok(values.iter().map(|value| with(value)).collect())
        }
        OptionValue::Many(_) => Err(format!("{name} takes one value, not several")),
    }
}
