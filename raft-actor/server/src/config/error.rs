//! Configurations that are not valid.

use std::io::{self, Write};
use std::path::PathBuf;

use super::origin::Origin;
use crate::options::name_clashes::NameClash;
use crate::options::{OptionsError, is_unknown_host};

/// Why the program cannot start with a configuration, or a request for help. The text says what to change.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The command line is not valid, or asks for help or the version.
    #[error("{error}{origins}")]
    Usage {
        /// The error or the help, as clap shows it.
        error: Box<clap::Error>,
        /// One line for each option that the error names and that was set in the configuration file or the environment.
        /// The line says where.
        origins: String,
    },
    /// The options contradict each other.
    #[error("{error}{origins}")]
    Options {
        /// Which options contradict each other, and how.
        error: OptionsError,
        /// Where the options that the error names were set, as in [`Usage`](Self::Usage).
        origins: String,
    },
    /// The configuration file or an environment variable has a value that is not allowed, or names an unknown option.
    #[error("{origin}: {reason}")]
    Value {
        /// The line of the configuration file, or the environment variable, that is not valid.
        origin: Origin,
        /// Why the value or the option's name is not valid.
        reason: String,
    },
    /// An environment variable looks like a misspelling of an option's variable.
    #[error("variable {variable}: there is no such option; did you mean {option}? If not, unset it")]
    MistypedVariable {
        /// The name of the misspelled environment variable.
        variable: String,
        /// The name of the valid environment variable that was probably meant.
        option: String,
    },
    /// One of the application's own options clashes with an option of the node that cannot take the prefix `--raft-`.
    #[error(
        "this program's own option `{field}` clashes with the node's option --{option}; give it another name and another field \
         name in the struct of Server::with_options"
    )]
    NameClash {
        /// The id of the application's option, which is usually the name of its field.
        field: String,
        /// The name of the node's option, without dashes at the front.
        option: String,
    },
    /// The configuration file cannot be read.
    #[error("cannot read the configuration file {path} (given by: {named_by}): {source}")]
    File {
        /// Path of the configuration file that cannot be read.
        path: PathBuf,
        /// Where the path was given: on the command line or in an environment variable.
        named_by: Origin,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl ConfigError {
    pub(crate) fn name_clash(NameClash { field, option }: NameClash) -> Self {
        Self::NameClash { field, option }
    }

    pub(crate) fn usage(error: clap::Error, origins: String) -> Self {
        Self::Usage { error: Box::new(error), origins }
    }

    /// Prints the error, or the help that was asked for. Returns the exit code of the program: 2 for every wrong option,
    /// wherever it comes from.
    pub fn print(&self) -> u8 {
        let program = PathBuf::from(std::env::args_os().next().unwrap_or_default());
        self.print_as(&program.file_name().unwrap_or_default().to_string_lossy())
    }

    pub(crate) fn print_as(&self, name: &str) -> u8 {
        // Ignore a failure to write, because the exit code still reports the error. `eprintln!` would panic.
        let _ = match self {
            Self::Usage { error, origins } if origins.is_empty() => error.print(),
            Self::Usage { error, origins } => {
                error.print().and_then(|()| writeln!(io::stderr(), "{}", origins.trim_start()))
            }
            Self::Options { .. } => {
                writeln!(io::stderr(), "{name}: {self}\n{name} --help and {name} node --help have complete examples.")
            }
            Self::Value { .. } | Self::MistypedVariable { .. } | Self::NameClash { .. } | Self::File { .. } => {
                writeln!(io::stderr(), "{name}: {self}")
            }
        };
        self.exit_code()
    }

    pub(crate) fn exit_code(&self) -> u8 {
        let Self::Usage { error, .. } = self else { return 2 };
        // The name server may answer at the next start, and supervisors do not repeat a start that has ended with 2.
        if is_unknown_host(error) { 1 } else { u8::try_from(error.exit_code()).unwrap_or(1) }
    }
}
