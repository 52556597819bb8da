//! The command lines of `raft-kv`, and the checks before anything is started. Each group of options has its own file.

use clap::{Arg, Parser, Subcommand};

mod access;
mod address;
mod config_source;
mod dev;
mod error;
mod https;
mod joining;
mod label;
mod node;
mod timing;
mod tls;

pub use access::AccessOptions;
pub(super) use address::UNKNOWN_HOST;
pub use config_source::ConfigSourceOptions;
pub use dev::Dev;
pub use error::OptionsError;
pub use https::{Https, HttpsFiles};
pub use joining::{JoinOptions, Peer};
pub use label::Label;
pub use node::Node;
pub use timing::Timing;
pub use tls::{Tls, TlsMode};

/// A replicated, durable key-value service.
#[derive(Debug, Parser)]
#[command(name = "raft-kv", version = crate::VERSION, about = "A replicated, durable key-value service", after_help = EXAMPLE, args_conflicts_with_subcommands = true)]
pub struct RaftKv {
    /// The command to run; `dev` by default.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// `raft-kv --nodes 5` means `raft-kv dev --nodes 5`.
    #[command(flatten)]
    pub dev: Dev,
}

const EXAMPLE: &str = "\
Example:
  raft-kv dev                                       # three nodes, http://127.0.0.1:8101 to 8103: open one in a browser
  curl -X PUT 127.0.0.1:8101/kv/x -d 3              # {\"index\":4,\"previous\":null}
  curl 127.0.0.1:8103/kv/x                          # 3
  curl 127.0.0.1:8102/raft/status                   # who leads, what is committed
RUST_LOG=info (or debug) shows what the nodes do.";

const NODE_EXAMPLE: &str = "\
Example, a cluster of three on one machine; one command per terminal:
  ALL=127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103
  raft-kv node --id 1 --cluster demo --data-dir d1 --listen 127.0.0.1:7101 --http 127.0.0.1:8101 --join $ALL
  raft-kv node --id 2 --cluster demo --data-dir d2 --listen 127.0.0.1:7102 --http 127.0.0.1:8102 --join $ALL
  raft-kv node --id 3 --cluster demo --data-dir d3 --listen 127.0.0.1:7103 --http 127.0.0.1:8103 --join $ALL
  raftctl --node http://127.0.0.1:8101 init     # once: founds the cluster, and adds the nodes that wait
Start each node with the same command all its life. If its directory is empty, it waits for raftctl add.
If other machines can reach the nodes, encrypt their connections; this creates the files, and shows the options for them:
  raftctl cert ca && raftctl cert node 1 2 3 --cluster demo
Options can also come from a file: raft-kv node --config node-1.toml --check";

/// The option `--commands-version`. It is no field of [`Node`], because programs construct that with all its fields.
pub(super) const COMMANDS_VERSION: &str = "commands-version";

fn commands_version() -> Arg {
    let help = "Keep the cluster from using a later version of commands than this, so that an upgrade can be undone; times to \
                live and watches need version 1";
    Arg::new(COMMANDS_VERSION)
        .long(COMMANDS_VERSION)
        .value_name("VERSION")
        .value_parser(clap::value_parser!(u32))
        .help(help)
}

/// The subcommands.
#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
pub enum Command {
    /// A whole cluster in this process, each node with a directory and an HTTP port of its own
    #[command(after_help = EXAMPLE)]
    Dev(Dev),
    /// One node of a cluster
    #[command(after_help = NODE_EXAMPLE, arg = commands_version(), args = super::history_limits::arguments())]
    Node(Node),
}

#[cfg(test)]
mod tests;

#[doc(hidden)]
#[deprecated(note = "use `ConfigSourceOptions`")]
pub type Source = ConfigSourceOptions;

#[doc(hidden)]
#[deprecated(note = "use `JoinOptions`")]
pub type Joining = JoinOptions;

#[doc(hidden)]
#[deprecated(note = "use `AccessOptions`")]
pub type Access = AccessOptions;
