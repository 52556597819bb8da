//! The value of an option, and where it was set.

use std::fmt;
use std::path::PathBuf;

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
pub(crate) struct Setting {
    /// The name, without dashes at the front.
    pub(crate) name: String,
    /// The values: none if the option has no value, several if it is a list.
    pub(crate) values: Vec<String>,
    /// Where the option's values were set.
    pub(crate) origin: Origin,
}
