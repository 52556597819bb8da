//! `raftctl`: operates a cluster of `raft-kv` or of any other service, through the HTTP interface of any of its nodes.
//!
//! - [`options`] and `command_line` define the command line. `commands` has all commands, and calls the module of each.
//! - `node_client` sends requests to a node, with the `credentials`. Requests and answers have the types of
//!   [`raft_actor::web::bodies`], [`raft_actor_server::http::bodies`] and `reports`. Any other answer is a failure.
//! - `members` computes the next membership from the present one, and `membership` changes it.
//! - `shards` and `entity_backup` act on a whole cluster of entities.
//! - `export` prints the state in a backup as JSON.
//! - `old_nodes` has what only the nodes of earlier releases need.
//! - [`inspect`] and [`recover`] work on the data directory of a stopped node. [`cert`] and [`token`] need no node either.
//! - `tables` and `shard_table` format results for people. With `--json`, the `printer` prints the node's answers as they
//!   were `received`, one object per line.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

use std::io::Write;
use std::process::ExitCode;

mod backup;
mod backup_file;
mod backup_series;
mod builds;
mod can_stop;
pub mod cert;
mod command_line;
mod commands;
mod credentials;
mod entities;
mod entity_backup;
mod errors;
mod export;
mod file_owner;
mod groups;
mod init;
pub mod inspect;
mod jobs;
pub mod log_level;
mod members;
mod membership;
mod messages;
mod new_cluster_commands;
mod node_client;
mod old_nodes;
pub mod options;
mod printer;
mod progress;
mod received;
mod record_events;
pub mod recover;
mod repair;
mod reports;
mod restore;
mod shard_table;
mod shards;
mod tables;
pub mod token;
mod unfinished_file;
mod watch_events;

pub use command_line::CommandLine;
pub use errors::Failure;
pub use options::RaftCtl;

/// Runs the command of the command line.
///
/// # Errors
/// The reason why the command failed, and what to do about it.
pub fn run(options: &RaftCtl) -> Result<(), Failure> {
    commands::AnyCommand::from(options.command.clone()).run(options, &Default::default())
}

/// Runs the program `raftctl`.
pub fn main() -> ExitCode {
    let command_line = CommandLine::parse();
    #[cfg(not(feature = "tls"))]
    if command_line.options.needs_tls() {
        let _ =
            writeln!(std::io::stderr(), "raftctl: this program was built without TLS; install it with --features tls");
        return ExitCode::FAILURE;
    }
    match command_line.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // Ignore a failure to write, because the exit code still reports the error. `eprintln!` would panic.
            let _ = writeln!(std::io::stderr(), "raftctl: {failure}");
            ExitCode::from(failure.exit_code())
        }
    }
}
