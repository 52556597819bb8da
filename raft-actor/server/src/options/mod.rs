//! The command lines of a service, and the checks before anything is started. Each group of options has its own file.

use clap::{Arg, CommandFactory, Parser, Subcommand, value_parser};

use crate::program::Program;

mod access;
mod address;
mod builds;
mod config_source;
mod dev;
mod error;
mod host;
mod https;
mod joining;
mod label;
pub(crate) mod name_clashes;
mod node;
mod timing;
mod tls;

pub(crate) use access::AccessOptions;
pub(crate) use address::is_unknown_host;
pub(crate) use builds::BuildOptions;
pub(crate) use dev::{DEV_CLUSTER, Dev, FRESH, FRESH_ID, NODES_MAX};
pub use error::OptionsError;
pub(crate) use host::{HostContext, HttpOptions, default_threads};
#[cfg(feature = "tls")]
pub(crate) use https::HttpsFiles;
pub use joining::Peer;
pub(crate) use node::Node;
pub(crate) use timing::Timing;
pub(crate) use tls::TlsMode;

/// The options that every service has.
#[derive(Debug, Parser)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct CommandLine {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// `--nodes 5` means `dev --nodes 5`.
    #[command(flatten)]
    pub(crate) dev: Dev,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
pub(crate) enum Command {
    /// A whole cluster in this process, each node with a directory and an HTTP port of its own
    Dev(Dev),
    /// One node of a cluster
    Node(Node),
}

/// The id of `--app`.
pub(crate) const APP_ID: &str = "raft-app";
/// The id of `--app-base`.
pub(crate) const APP_BASE_ID: &str = "raft-app-base";

/// Returns the option `--app`. It is not derived, because only a program with a port of its own has it.
pub(crate) fn app_option() -> Arg {
    let help = "Address on which this node serves the application's clients";
    Arg::new(APP_ID).long("app").value_name("HOST:PORT").help(help).value_parser(address::parse_listen_address)
}

/// Returns the option that `dev` has in place of `--app`.
fn app_base_option() -> Arg {
    let help = "The application's port of node 1; the other nodes use the ports after it";
    let option = Arg::new(APP_BASE_ID).long("app-base").value_name("PORT").help(help);
    option.default_value("9101").value_parser(value_parser!(u16).range(1..=65_526))
}

/// Returns the parser of a program, with the options of the node. `adapt` changes each of them.
pub(crate) fn command_line(program: Program, adapt: &dyn Fn(Arg) -> Arg) -> clap::Command {
    let complete = |command: clap::Command, port: Arg| command.args(program.port.map(|_| port)).mut_args(adapt);
    let version = program.version.unwrap_or(env!("CARGO_PKG_VERSION"));
    let command = CommandLine::command().name(program.name).about(program.about).long_about(None).version(version);
    let command = complete(command, app_base_option())
        .after_help(dev_example(program))
        .mut_subcommand("dev", |dev| complete(dev, app_base_option()).after_help(dev_example(program)))
        .mut_subcommand("node", |node| complete(node, app_option().required(true)).after_help(node_example(program)));
    crate::input::with_path_parsers(command)
}

/// Adds the application's options to a parser. Also returns the names of the node's options that have got the prefix for that.
pub(crate) fn with_own_options(
    parser: clap::Command,
    add_own: fn(clap::Command) -> clap::Command,
) -> Result<(clap::Command, Vec<String>), name_clashes::NameClash> {
    let parser = name_clashes::avoid_clashes(parser, &add_own(clap::Command::default()))?;
    let renamed = name_clashes::renamed_in(&parser);
    let extend = |command: clap::Command| {
        // The description of a struct with options would replace that of the command.
        let about = command.get_about().cloned().unwrap_or_default();
        let example = command.get_after_help().cloned().unwrap_or_default();
        add_own(command).about(about).long_about(None).after_help(example)
    };
    Ok((crate::input::with_path_parsers(extend(parser).mut_subcommands(extend)), renamed))
}

fn dev_example(Program { name, example, port, .. }: Program) -> String {
    let requests = if port.is_some() {
        example("127.0.0.1:9101", "127.0.0.1:9103")
    } else {
        example("127.0.0.1:8101", "127.0.0.1:8103")
    };
    let requests: String = requests.lines().map(|line| format!("  {line}\n")).collect();
    format!(
        "Example:\n  {name} dev    # three nodes, http://127.0.0.1:8101 to 8103: open one in a browser\n{requests}  \
         curl 127.0.0.1:8102/raft/status    # who leads, what is committed\nRUST_LOG=info (or debug) shows what the nodes do."
    )
}

fn node_example(Program { name, port, .. }: Program) -> String {
    let start = |id| {
        let app = if port.is_some() { format!(" --app 127.0.0.1:910{id}") } else { String::new() };
        format!(
            "  {name} node --id {id} --cluster demo --data-dir d{id} --listen 127.0.0.1:710{id} --http 127.0.0.1:810{id}{app} --join $ALL"
        )
    };
    let starts = [1, 2, 3].map(start).join("\n");
    format!(
        "\
Example, a cluster of three on one machine; one command per terminal:
  ALL=127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103
{starts}
  raftctl --node http://127.0.0.1:8101 init     # once: founds the cluster, and adds the nodes that wait
Start each node with the same command all its life. If its directory is empty, it waits for raftctl add.
If other machines can reach the nodes, encrypt their connections; this creates the files, and shows the options for them:
  raftctl cert ca && raftctl cert node 1 2 3 --cluster demo
Options can also come from a file: {name} node --config node-1.toml --check"
    )
}

#[cfg(test)]
mod tests;
