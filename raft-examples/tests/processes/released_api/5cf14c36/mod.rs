//! Uses the public items that commit 5cf14c36 added.

mod examples;
mod server;
mod sqlite;
