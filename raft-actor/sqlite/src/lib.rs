//! A replicated SQLite database. Each command is a transaction of SQL statements, and each query is a `SELECT`. Both can also be a Rust [`Function`].
//! [DATABASES](raft_actor::manual::guide::databases) is the guide, and [SQLITE](raft_actor::manual::reference::sqlite) the reference.
//!
//! ```
//! use raft_actor::prelude::*;
//! use raft_actor_sqlite::{Sqlite, Statement};
//!
//! #[derive(serde::Deserialize)]
//! struct Note {
//!     id: i64,
//!     text: String,
//! }
//!
//! async fn add_note(raft: &RaftHandle<Sqlite>, text: &str) -> Result<Vec<Note>, Box<dyn std::error::Error>> {
//!     raft.apply_once(vec![Statement::new("INSERT INTO notes (text) VALUES (:text)").bind_named("text", text)]).await??;
//!     Ok(raft.read(Statement::new("SELECT id, text FROM notes")).await??.parse()?)
//! }
//! ```
//!
//! [`Sqlite`] is also a model for other databases. This test checks that it keeps the contract of [`OnDisk`](raft_actor::OnDisk). A command
//! that succeeds comes before one that is refused, so that the test notices if the refusal undoes both:
//!
//! ```test_harness
//! use raft_actor::prelude::*;
//! use raft_actor_sqlite::{Sqlite, Statement};
//!
//! #[test]
//! fn the_database_keeps_the_contract() {
//!     let reserve = |seat: i64| vec![Statement::new("INSERT OR ROLLBACK INTO seats VALUES (?)").bind(seat)];
//!     check_on_disk(
//!         |directory| Sqlite::open(directory, "CREATE TABLE seats (seat INTEGER PRIMARY KEY)"),
//!         [reserve(1), reserve(1), reserve(2)], // the second command is refused
//!         [Statement::new("SELECT seat FROM seats ORDER BY seat")],
//!     );
//! }
//! ```
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod builds;
mod calls;
mod catalog;
mod connection;
mod damage;
mod digest;
mod edits;
mod errors;
mod exchange;
mod first_database;
mod functions;
mod guard;
mod large_values;
mod machine;
mod math;
mod misfit;
mod old_rules;
mod own_files;
mod preambles;
mod purge;
mod readers;
mod rows;
mod rules;
mod rust_function;
mod schema_changes;
mod scripts;
mod settings;
mod snapshots;
mod space;
mod sql_text;
mod statement;
mod writer;

use raft_actor::internal::log;

pub use calls::Transaction;
pub use errors::SqlError;
pub use exchange::{export, import, import_migrated};
pub use machine::Sqlite;
pub use rows::Rows;
pub use rust_function::{Function, FunctionCall};
pub use statement::{Statement, Value};
