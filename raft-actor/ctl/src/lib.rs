//! `raftctl`: operates a cluster of `raft-kv` or of any other service, through the HTTP interface of any of its nodes.
//! The library has only the function [`main`], and all its modules are private:
//!
//! - `options` defines the command line, and `commands` calls the module of each command.
//! - `node_client` sends requests to a node, by a `connection` with the `credentials`. Requests and answers have the types of
//!   [`raft_actor::web::bodies`], [`raft_actor_server::http::bodies`] and `reports`. Any other answer is a failure.
//! - `members` computes the next membership from the present one, and `membership` changes it.
//! - `shards` and `entity_backup` act on a whole cluster of entities.
//! - `page` serves the status page, as a proxy that adds the credentials.
//! - `export` prints the state in a backup as JSON.
//! - `inspect` and `recover` work on the data directory of a stopped node. `cert` and `token` need no node either.
//! - `tables` and `shard_table` format results for people. With `--json`, the `printer` prints the node's answers as they
//!   were `received`, one object per line.
//! - `user_text` escapes control characters, and `command_line` builds each printed command that has values in it.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

use std::process::ExitCode;

mod ask;
mod backup;
mod backup_file;
mod backup_series;
mod builds;
mod can_stop;
#[cfg_attr(not(feature = "tls"), allow(dead_code, reason = "only a build with TLS issues certificates"))]
mod cert;
mod command_line;
mod commands;
mod connection;
mod credentials;
mod entities;
mod entity_backup;
mod errors;
mod export;
mod file_owner;
mod groups;
mod init;
mod inspect;
mod jobs;
mod log_level;
mod members;
mod membership;
mod messages;
mod new_cluster_commands;
mod node_client;
mod options;
mod page;
mod printer;
mod progress;
mod received;
mod record_events;
mod recover;
mod repair;
mod reports;
mod restore;
mod shard_table;
mod shards;
mod tables;
mod token;
mod unfinished_file;
mod user_text;
mod watch_events;

use errors::Failure;
use options::RaftCtl;

/// Runs the program `raftctl`.
pub fn main() -> ExitCode {
    let options = RaftCtl::from_process();
    #[cfg(not(feature = "tls"))]
    if options.needs_tls() {
        printer::warn(Failure::NoTls);
        return ExitCode::FAILURE;
    }
    match options.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if let Failure::Lines(text) = &failure {
                printer::warn_in_lines(text);
            } else {
                printer::warn(&failure);
            }
            ExitCode::from(failure.exit_code())
        }
    }
}
