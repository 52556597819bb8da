//! Where the other options come from, besides the command line.

use std::path::PathBuf;

use clap::Args;

/// Where options come from. The file is read before a node starts.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ConfigSourceOptions {
    /// Take options that are neither here nor in the environment from this TOML file. Its names are those of the options,
    /// as in data-dir = "d1"; a variable begins with the program's name, as in SHOP_DATA_DIR
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Say whether the options are valid, show them and where they come from, and start nothing
    #[arg(long)]
    pub(crate) check: bool,
}
