//! A replicated SQLite database. Each command is a transaction of SQL statements, and each query is a `SELECT`.
//!
//! Use it as it is, or read it as the example for a state machine in a database of your own.
//! [DATABASES](raft_actor::manual::guide::databases) explains both.
//!
//! ```
//! use raft_actor::prelude::*;
//! use raft_actor_sqlite::{Sqlite, Statement};
//!
//! async fn add_note(raft: &RaftHandle<Sqlite>, text: &str) -> Result<(), Box<dyn std::error::Error>> {
//!     raft.apply_once(vec![Statement::new("INSERT INTO notes (text) VALUES (?)").bind(text)]).await??;
//!     println!("{:?}", raft.read(Statement::new("SELECT id, text FROM notes")).await??.rows);
//!     Ok(())
//! }
//! ```
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod connection;
mod machine;
mod statement;

pub use machine::Sqlite;
pub use statement::{Rows, SqlError, Statement, Value};
