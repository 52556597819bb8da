//! Tests with real `raft-kv` processes, ports and disks. The processes are killed and started again.
//!
//! No test waits for a fixed time. Each polls for what must happen, with a generous deadline, and no assertion depends
//! on how long something took.

mod backup;
/// A real browser, as the tests of the page use it.
#[path = "../../../raft-actor/lab/tests/page/browser.rs"]
mod browser;
mod cluster;
#[cfg(target_os = "linux")]
mod connections;
mod crashes;
mod dev;
mod directories;
mod examples;
mod founding;
mod http_api;
mod live_page;
mod majority;
mod membership;
mod nemesis;
mod output;
mod packages;
mod page;
mod raftctl;
mod recovery;
mod released_api;
mod remote_client;
mod rolling_restart;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../../../raft-actor/lab/tests/page/tab.rs"]
mod tab;
mod tls;
mod tokens;
mod writers;

use raft_tests::kv::{client, process};
