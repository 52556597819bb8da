//! Uses the public items that commit b9f0d041 added. Those of the server, of SQLite and of the programs are in
//! `raft-examples/tests/processes/released_api`. `tests/src/released/jobs_fixture.rs` uses the new lists of `entities!`.

mod actor;
mod consensus;
mod entities;
mod simulator;
mod web;
