//! The option that restricts access to the HTTP interface of a node.

use std::path::PathBuf;

use clap::Args;

/// Who may use the HTTP interface.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct AccessOptions {
    /// Ask for a token on HTTP. This file says which tokens there are, and who may read, write or administer: raftctl token
    /// adds lines to it. Changes count within seconds. Without it, whoever reaches the port may do everything
    #[arg(long, value_name = "FILE")]
    pub(crate) tokens: Option<PathBuf>,
}
