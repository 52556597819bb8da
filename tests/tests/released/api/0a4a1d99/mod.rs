//! Uses the public items that commit 0a4a1d99 added. Those of the server, of SQLite and of the programs are in
//! `raft-examples/tests/processes/released_api`.

mod actor;
mod attributes;
mod consensus;
mod entities;
mod extension;
mod handle;
mod recovery;
mod second_names;
mod simulator;
mod transport;
mod web;
