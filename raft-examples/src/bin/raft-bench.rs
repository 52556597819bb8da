//! Measures throughput, latency and failover of clusters; see `raft-bench --help`.

use std::process::ExitCode;

use clap::Parser;
use raft_actor_bench::bare_http::{self, HttpBench};
use raft_actor_bench::entities::{self, EntitiesBench};
use raft_actor_bench::help_desk::{self, HelpDeskBench};
use raft_actor_bench::large_state::{self, StateBench};
use raft_actor_bench::maps::{self, MapsBench};
use raft_actor_bench::options::RaftBench;
use raft_actor_bench::run_with_group_threads;
use raft_actor_bench::services::{self, ServicesBench};
use raft_actor_bench::switch::{self, SwitchBench};
use raft_actor_bench::waiters_and_timers::{self, ActorsBench};
use raft_actor_server::output::log_to_stderr;
use tokio::task::LocalSet;

// Programs name all fields of `RaftBench`, so further options stand beside it.
#[derive(Parser)]
#[command(name = "raft-bench")]
struct CommandLine {
    #[command(flatten)]
    bench: RaftBench,
    /// Number of threads over which each node spreads its groups
    #[arg(long, default_value_t = 1, value_name = "N", requires = "groups", conflicts_with_all = ["rate", "every"], value_parser = clap::value_parser!(u16).range(1..=256))]
    group_threads: u16,
}

/// These commands are not variants of `options::Command`, because programs match all variants of that enum.
async fn run_command() -> Result<(), Box<dyn std::error::Error>> {
    let rest = || std::env::args_os().skip(1);
    match rest().next().as_ref().and_then(|command| command.to_str()) {
        Some("actors") => waiters_and_timers::run(ActorsBench::parse_from(rest())).await,
        Some("entities") => entities::run(EntitiesBench::parse_from(rest())).await,
        Some("help-desk") => help_desk::run(HelpDeskBench::parse_from(rest())).await,
        Some("http") => bare_http::run(HttpBench::parse_from(rest())).await,
        Some("maps") => maps::run(MapsBench::parse_from(rest())).await,
        #[cfg(feature = "postgres")]
        Some("postgres") => raft_actor_bench::postgres::run(Parser::parse_from(rest())).await,
        #[cfg(not(feature = "postgres"))]
        Some("postgres") => Err(
            "this build cannot compare with PostgreSQL; build one: cargo build --release -p raft-examples --features postgres".into(),
        ),
        Some("services") => services::run(ServicesBench::parse_from(rest())).await,
        #[cfg(feature = "sqlite")]
        Some("sqlite") => raft_actor_bench::sqlite::run(Parser::parse_from(rest())).await,
        #[cfg(not(feature = "sqlite"))]
        Some("sqlite") => {
            Err("this build has no SQLite; build one: cargo build --release -p raft-examples --features sqlite".into())
        }
        Some("state") => large_state::run(StateBench::parse_from(rest())).await,
        Some("switch") => switch::run(SwitchBench::parse_from(rest())).await,
        _ => {
            let CommandLine { bench, group_threads } = CommandLine::parse();
            Ok(run_with_group_threads(bench, group_threads.into()).await?)
        }
    }
}

fn main() -> ExitCode {
    if switch::is_node() {
        return switch::run_node();
    }
    #[cfg(feature = "postgres")]
    if let Some(exit_code) = raft_actor_bench::postgres::run_if_server() {
        return exit_code;
    }
    if help_desk::is_node() {
        return help_desk::run_node();
    }
    if maps::is_node() {
        return maps::run_node();
    }
    // `raft-bench entities --only supervision` starts its hosts with this command.
    if std::env::args_os().nth(1).is_some_and(|command| command == "node") {
        entities::run_bank_host()
    } else {
        measure()
    }
}

/// The clients run on this thread, and the nodes on threads of their own.
#[tokio::main(flavor = "current_thread")]
async fn measure() -> ExitCode {
    let log = log_to_stderr("warn");
    // Run in a LocalSet, because it makes wake-ups from other threads cheap: each only adds a task to a queue, and
    // only the first of many wakes this thread.
    match LocalSet::new().run_until(run_command()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log.lines().push_line(format_args!("raft-bench: {error}"));
            ExitCode::FAILURE
        }
    }
}
