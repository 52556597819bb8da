//! `raftctl log-level`: what a node logs.

use std::time::Duration;

use clap::Args;
use raft_actor_server::http::bodies::LogLevelAnswer;

use super::errors::Failure;
use super::node_client::NodeClient;
use super::printer::Printer;

/// Options of `raftctl log-level`.
#[derive(Debug, Clone, Args)]
pub(crate) struct LogLevelOptions {
    /// What to log from now on, for example debug, or info,raft_actor=debug, as in RUST_LOG. Without it, the present level
    /// is shown
    pub(crate) level: Option<String>,
    /// Go back to the usual level after this time, for example 10m
    #[arg(long = "for", value_name = "TIME", value_parser = raft_actor_server::input::parse_time, requires = "level")]
    pub(crate) time: Option<Duration>,
}

/// Shows or changes the log level of a node.
pub(super) fn log_level(node: &NodeClient, out: Printer, options: &LogLevelOptions) -> Result<(), Failure> {
    let answer = match &options.level {
        None => node.get::<LogLevelAnswer>("/raft/log-level")?,
        Some(level) => {
            let time = options.time.map(|time| format!("?for={}ms", time.as_millis())).unwrap_or_default();
            node.post_text(&format!("/raft/log-level{time}"), level)?
        }
    };
    out.print_line(|| format_level(&answer), [answer.json()])
}

fn format_level(LogLevelAnswer { level, usual, left_ms, .. }: &LogLevelAnswer) -> String {
    match left_ms {
        None => format!("the node logs {level}"),
        Some(ms) => {
            let left = humantime::format_duration(Duration::from_secs(ms.div_ceil(1000)));
            format!("the node logs {level} for {left}, then {usual} again")
        }
    }
}
