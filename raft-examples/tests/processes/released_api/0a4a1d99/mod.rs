//! Uses the public items that commit 0a4a1d99 added.

mod bench;
mod ctl;
mod entity_routes;
mod kv;
mod server;
mod sqlite;
