//! Uses the public items that commit 5cf14c36 added. Those of the server, of SQLite and of raft-examples are in
//! `raft-examples/tests/processes/released_api`.

mod actor;
mod consensus;
mod entities;
mod second_names;
mod simulator;
mod transport;
