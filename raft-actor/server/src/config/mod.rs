//! One configuration of a service, from a TOML file, the environment and the command line.
//!
//! The option `--data-dir` is `data-dir` in a file, and the variable `SHOP_DATA_DIR` of the program `shop`. The command line wins over the
//! environment, and the environment over the file. Values from the environment and the file are added to the command
//! line, and clap checks the result, so each new option works in all three places.

mod check_output;
mod environment;
mod error;
mod file;
mod option_catalog;
mod origin;
#[cfg(test)]
mod tests;
mod validated;
mod value_origins;

pub use error::ConfigError;
pub(crate) use option_catalog::variable_name;
pub use origin::Origin;
pub(crate) use origin::Setting;
pub use validated::ValidatedConfig;

pub use crate::options::OptionsError;
