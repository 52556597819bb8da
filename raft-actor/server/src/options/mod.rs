//! The command lines of a service, and the checks before anything is started. Each group of options has its own file.

use clap::{Arg, CommandFactory, Parser, Subcommand, value_parser};

use crate::program::Program;

mod access;
mod address;
mod builds;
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
pub(crate) use address::{is_unknown_host, parse_listen_address};
pub(crate) use builds::BuildOptions;
pub use config_source::ConfigSourceOptions;
pub use dev::Dev;
pub(crate) use dev::{DEV_CLUSTER, NODES_MAX};
pub use error::OptionsError;
pub use https::{Https, HttpsFiles};
pub use joining::{JoinOptions, Peer};
pub use label::Label;
pub use node::Node;
pub use timing::Timing;
pub use tls::{Tls, TlsMode};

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
pub enum Command {
    /// A whole cluster in this process, each node with a directory and an HTTP port of its own
    Dev(Dev),
    /// One node of a cluster
    Node(Node),
}

/// The end of the year 9999, in seconds since 1970. A larger number is probably in milliseconds.
const DATE_SECONDS_MAX: u64 = 253_402_300_799;

// These options are no fields of `Node` and `Dev`, because programs construct those with all their fields.
pub(crate) const COMMANDS_VERSION: &str = "commands-version";
pub(crate) const CHECK_STATE_EVERY: &str = "check-state-every";
pub(crate) const ACCEPT_REPLAY: &str = "accept-replay";
pub(crate) const FAIL_HANDLER: &str = "fail-handler";
pub(crate) const SET_DATE_BACK: &str = "set-date-back";
pub(crate) const HOST_THREADS: &str = "host-threads";
pub(crate) const HTTP_IDLE_TIMEOUT: &str = "http-idle-timeout";
pub(crate) const KEY_TTL: &str = "key-ttl";
pub(crate) const KEY_MEMORY_MIB: &str = "key-memory-mib";
pub(crate) const STOP_TIMEOUT: &str = "stop-timeout";
pub(crate) const PAUSE_JOBS: &str = "pause-jobs";
pub(crate) const FRESH: &str = "fresh";
/// The id of `--fresh`. It tells this option from one of the application that has the same name.
pub(crate) const FRESH_ID: &str = "raft-fresh-start";
pub(crate) const APP: &str = "app";
pub(crate) const APP_BASE: &str = "app-base";

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

/// Returns the option `--commands-version`.
pub fn commands_version() -> Arg {
    let help = "Keep the cluster from using a later version of commands than this, so that an upgrade can be undone";
    option(COMMANDS_VERSION, "VERSION", help).value_parser(value_parser!(u32))
}

/// Parses `--check-state-every`. Zero means never, and `None` soon after each change.
pub(crate) fn parse_check_interval(text: &str) -> Result<Option<std::time::Duration>, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "auto" => Ok(None),
        "off" => Ok(Some(std::time::Duration::ZERO)),
        _ => crate::input::parse_time_within(text, "1s", "365d")
            .map(Some)
            .map_err(|why| format!("{why}; or auto, or off")),
    }
}

/// Longer than the pools of common clients and proxies keep a connection, which is up to ten minutes.
pub(crate) const HTTP_IDLE_TIMEOUT_DEFAULT: &str = "11m";

/// Less than the ten seconds after which Docker kills a container.
pub(crate) const STOP_TIMEOUT_DEFAULT: &str = "9s";

/// Returns the options for jobs and idempotency keys.
fn of_jobs_and_keys() -> [Arg; 4] {
    let time = |min, max| move |text: &str| crate::input::parse_time_within(text, min, max);
    let stop = "How long a stop may take; running jobs get all but 4 s of it, and at least half (a third with one build at a time)";
    [
        option(KEY_TTL, "TIME", "How long a new idempotency key is remembered")
            .default_value("1d")
            .value_parser(time("1s", "49d")),
        option(KEY_MEMORY_MIB, "N", "The memory for the idempotency keys of the group, or of each shard")
            .default_value("256")
            .value_parser(value_parser!(u32).range(1..)),
        option(STOP_TIMEOUT, "TIME", stop).default_value(STOP_TIMEOUT_DEFAULT).value_parser(time("1s", "1d")),
        Arg::new(PAUSE_JOBS)
            .long(PAUSE_JOBS)
            .action(clap::ArgAction::SetTrue)
            .help("Run no jobs on this node, neither of outboxes nor of entities"),
    ]
}

fn parse_handler_ids(text: &str) -> Result<String, &'static str> {
    let is_id = |id: &str| id.len() == 12 && id.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    if text.split(',').all(is_id) {
        Ok(text.to_owned())
    } else {
        Err("an id has 12 hex digits; copy it from the node's log")
    }
}

/// Parses `--http-idle-timeout`.
pub(crate) fn parse_idle_timeout(text: &str) -> Result<std::time::Duration, String> {
    crate::input::parse_time_within(text, "1s", "1d")
}

/// Returns the names of the application's own options, with their aliases. A later release may add an option with such a name, which that program
/// then lacks.
pub(crate) fn own_names(add_own: fn(clap::Command) -> clap::Command) -> Vec<String> {
    let mut names = Vec::new();
    for option in add_own(clap::Command::default()).get_arguments() {
        names.extend(option.get_long().map(str::to_owned));
        names.extend(option.get_all_aliases().into_iter().flatten().map(str::to_owned));
    }
    names
}

/// Returns the parser of a program. `adapt` changes the common options, and `add_own` adds the application's.
pub(crate) fn command_line(
    program: Program,
    adapt: &dyn Fn(Arg) -> Arg,
    add_own: fn(clap::Command) -> clap::Command,
) -> clap::Command {
    let help = "How often the members compare their states; auto: soon after each change; off: only for raftctl check";
    let check = option(CHECK_STATE_EVERY, "TIME", help).default_value("auto").value_parser(parse_check_interval);
    let help = "Go on although the replay of the log gives other results than this build got; the node's refusal names the build";
    let accept = option(ACCEPT_REPLAY, "BUILD", help);
    let help = "Treat a handler that aborts or hangs as if it panicked; the start of a supervised leader names its id";
    let fail = option(FAIL_HANDLER, "ID,..", help).value_parser(parse_handler_ids);
    let help = "Let the date of the handlers go back to this node's clock after a wrong one; give the output of date +%s, which counts for a day";
    let set_back = option(SET_DATE_BACK, "SECONDS", help).value_parser(value_parser!(u64).range(..=DATE_SECONDS_MAX));
    let help = "Threads for HTTP, and as many for the shards of entities [default: half of the cores, shared by the nodes of dev; \
                one for --http, unless the program asks for more]";
    let threads = option(HOST_THREADS, "N", help).value_parser(value_parser!(u16).range(1..=256));
    let help = "How long an HTTP connection without a request stays open; keep it above that time of your proxy and your clients";
    let idle = option(HTTP_IDLE_TIMEOUT, "TIME", help).default_value(HTTP_IDLE_TIMEOUT_DEFAULT);
    let own = own_names(add_own);
    let mut later = vec![accept, fail, set_back, threads, idle.value_parser(parse_idle_timeout)];
    later.extend(of_jobs_and_keys());
    let is_free = |option: &Arg| own.iter().all(|name| Some(name.as_str()) != option.get_long());
    later.retain(is_free);
    let of_builds = builds::options().into_iter().filter(is_free);
    let app = option(APP, "HOST:PORT", "Address on which this node serves the application's clients");
    let app = app.required(true).value_parser(parse_listen_address);
    let app_base = option(APP_BASE, "PORT", "The application's port of node 1; the other nodes use the ports after it");
    let app_base = app_base.default_value("9101").value_parser(value_parser!(u16).range(1..=65_526));
    let fresh = Arg::new(FRESH_ID).long(FRESH).action(clap::ArgAction::SetTrue);
    let fresh =
        fresh.help("Delete the data that earlier runs of dev have left in --data-dir, and begin with an empty state");
    let fresh = own.iter().all(|name| name != FRESH).then_some(fresh);
    let complete = |command: clap::Command, port: &Arg, example: String| {
        // The description of a struct with options would replace that of the command.
        let about = command.get_about().cloned().unwrap_or_default();
        let command = command.arg(commands_version()).arg(&check).args(&later).args(program.port.map(|_| port));
        add_own(command.mut_args(adapt)).about(about).long_about(None).after_help(example)
    };
    let command = CommandLine::command().name(program.name).about(program.about).args(&fresh);
    let command = complete(
        command.version(program.version.unwrap_or(env!("CARGO_PKG_VERSION"))),
        &app_base,
        dev_example(program),
    )
    .mut_subcommand("dev", |dev| complete(dev.args(&fresh), &app_base, dev_example(program)))
    .mut_subcommand("node", |node| complete(node.args(of_builds), &app, node_example(program)));
    crate::input::with_path_parsers(command)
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
