//! The options that restrict access to the HTTP interface of a node.

use std::path::PathBuf;

use clap::Args;

/// Who may use the HTTP interface.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct AccessOptions {
    /// Ask for a token on all HTTP routes, also the application's. This file says which tokens there are, and who may read,
    /// write or administer: raftctl token adds lines to it. Changes count within seconds
    #[arg(long, value_name = "FILE")]
    pub(crate) tokens: Option<PathBuf>,
    /// Allow any address without protection, and let everybody who reaches a port read and change all data and the members. With
    /// --secret, the node also uses unencrypted connections, as a running cluster needs while it gets a secret. --tokens and
    /// --tls-* stay in force
    #[arg(id = "raft-insecure", long = "insecure")]
    pub(crate) is_insecure: bool,
}
