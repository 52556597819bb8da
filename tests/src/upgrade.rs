//! Rolling upgrades of a `raft-kv` cluster under load and with an open watch, and back. `raft-upgrade` runs them.
//!
//! | to see | read |
//! |---|---|
//! | the order in which nodes are replaced, and the results | `command` |
//! | how a released build is made from Git | `build_binaries` |
//! | the processes | `cluster` |
//! | the watch, and what it must have seen | `watcher` |
//! | the client that reads the metrics | `scraper` |
//! | the move to a secret, and its rotation | `secret_move` |
//! | the clients, and what must hold at the end | [`kv`](crate::kv) |
//! | the same for 40 groups or for entities, and their clients | `many_groups`, `accounts` |

mod accounts;
mod build_binaries;
mod cluster;
mod command;
mod many_groups;
mod options;
mod scraper;
mod secret_move;
mod watcher;

pub use command::{Error, main};
pub use options::{Options, Program};
