//! Uses the public items that commit b9f0d041 added.

mod bench;
mod ctl;
mod server;
mod sqlite;
