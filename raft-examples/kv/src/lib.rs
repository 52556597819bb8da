//! `raft-kv`: a replicated, durable key-value service over HTTP, and a complete application of `raft-actor-server`.
//!
//! - [`store`] is the part that is replicated: a map with times to live, transactions and a feed of its changes.
//!   [`state_machine`] is the plain map, for programs that need no more.
//! - [`http`] converts requests to commands and queries, and their outcomes to responses. Any node accepts any request.
//! - `history_limits` has the program's own options, and the task that writes them into the state.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

use std::process::ExitCode;

use raft_actor::Placement;
use raft_actor_server::{NodeSetup, Server};

mod history_limits;
pub mod http;
mod json_text;
pub mod state_machine;
pub mod store;
#[cfg(test)]
mod tests;

use history_limits::HistoryOptions;
use store::Store;

/// The version of the program, and its commit if that is known: `0.1.2 (4f2a9c1e)`.
const VERSION: &str = env!("VERSION_AND_COMMIT");
const ABOUT: &str = "A replicated, durable key-value service";

/// Runs the program `raft-kv`.
pub fn main() -> ExitCode {
    server().main()
}

fn server() -> Server<Store, HistoryOptions> {
    let bodies = http::body::BodyBudget::default();
    Server::with_options("raft-kv", |_: &NodeSetup<HistoryOptions>| Ok(Store::default()))
        .version(VERSION)
        .about(ABOUT)
        .allow_mixed_builds()
        .example(|first, last| format!("curl -X PUT {first}/kv/x -d 3\ncurl {last}/kv/x"))
        .host(|host, _| host.placement(Placement::own_threads().apply_inline()))
        .routes(move |app| app.app_data(bodies.clone()).configure(http::data_routes))
        .private_routes()
        .multi_threaded_http()
        .without_default_cors()
        .retry_headers(|_method, _path| true)
        .task(|node| node.options().enforce(node.raft().clone()))
}
