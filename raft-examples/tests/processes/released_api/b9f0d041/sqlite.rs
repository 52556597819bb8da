//! Uses the public items that b9f0d041 added to `raft_actor_sqlite`.

use std::path::Path;

use raft_actor_sqlite::{Rows, SqlError, Sqlite, Statement, Value, export, import};
use serde::Deserialize;

use super::super::any;

fn export_api<A1: AsRef<Path>, A2: AsRef<Path>>() {
    let _: std::io::Result<()> = export(any::<A1>(), any::<A2>());
}

fn import_api<A1: AsRef<Path>, A2: AsRef<Path>>() {
    let _: std::io::Result<()> = import(any::<A1>(), any::<A2>(), any::<&str>());
}

fn sqlite_api<A1: IntoIterator<Item = A2>, A2: AsRef<str>>() {
    let _: std::io::Result<Sqlite> = Sqlite::with_migrations(any::<Sqlite>(), any::<A1>());
}

fn sqlite_with_steps_max_api() {
    let _: Sqlite = Sqlite::with_steps_max(any::<Sqlite>(), any::<u64>());
    let _: Sqlite = Sqlite::with_compatible_sqlite(any::<Sqlite>(), any::<&str>());
}

fn rows_api<'de, T: Deserialize<'de>>() {
    let _: Result<Vec<T>, SqlError> = Rows::parse::<T>(any::<&Rows>());
    let _: Result<Option<T>, SqlError> = Rows::parse_first::<T>(any::<&Rows>());
}

fn statement_api<A1: Into<Value>>() {
    let _: Statement = Statement::bind_named(any::<Statement>(), any::<&str>(), any::<A1>());
}
