//! The command lines of `raft-kv`.

use clap::{Args, Parser, Subcommand};
use raft_actor_server::options::commands_version;
#[doc(inline)]
pub use raft_actor_server::options::{
    AccessOptions, ConfigSourceOptions, Dev, Https, HttpsFiles, JoinOptions, Label, Node, OptionsError, Peer, Timing,
    Tls, TlsMode,
};

use crate::{ABOUT, HistoryOptions};

/// A replicated, durable key-value service.
#[derive(Debug, Parser)]
#[command(name = "raft-kv", version = crate::VERSION, about = ABOUT, args_conflicts_with_subcommands = true)]
pub struct RaftKv {
    /// The command to run; `dev` by default.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// `raft-kv --nodes 5` means `raft-kv dev --nodes 5`.
    #[command(flatten)]
    pub dev: Dev,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
pub enum Command {
    /// A whole cluster in this process, each node with a directory and an HTTP port of its own
    Dev(Dev),
    /// One node of a cluster
    #[command(arg = commands_version(), args = HistoryOptions::augment_args(clap::Command::default()).get_arguments())]
    Node(Node),
}

#[doc(hidden)]
#[deprecated(note = "use `ConfigSourceOptions`")]
pub type Source = ConfigSourceOptions;

#[doc(hidden)]
#[deprecated(note = "use `JoinOptions`")]
pub type Joining = JoinOptions;

#[doc(hidden)]
#[deprecated(note = "use `AccessOptions`")]
pub type Access = AccessOptions;
