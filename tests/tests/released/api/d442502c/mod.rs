//! Uses the public items that commit d442502c added. Those of the server, of SQLite and of the programs are in
//! `raft-examples/tests/processes/released_api`.

mod actor;
mod attributes;
mod consensus;
mod date_and_random;
mod entities;
mod extension;
mod handle;
mod nested;
mod simulator;
mod state_map;
mod transport;
