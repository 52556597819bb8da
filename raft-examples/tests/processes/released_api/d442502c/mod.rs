//! Uses the public items that commit d442502c added.

mod bench;
mod server;
mod sqlite;
