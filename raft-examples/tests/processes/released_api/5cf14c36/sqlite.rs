//! Uses the public items that 5cf14c36 added to `raft_actor_sqlite`.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::io;
use std::path::PathBuf;

use bytes::Bytes;
use raft_actor::{OnDisk, Snapshot, StateMachine};
use raft_actor_sqlite::{Rows, SqlError, Sqlite, Statement, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::any;

fn rows_api() {
    let _: Vec<String> = any::<Rows>().columns;
    let _: Vec<Vec<Value>> = any::<Rows>().rows;
    let _: u64 = any::<Rows>().changed;
    implements!(Rows: Clone + Debug + DeserializeOwned + PartialEq + Send + Serialize + Sync);
}

fn sql_error_api() {
    let _: i32 = any::<SqlError>().code;
    let _: String = any::<SqlError>().message;
    implements!(SqlError: Clone + Debug + DeserializeOwned + Display + Eq + Error + PartialEq + Send + Serialize);
    implements!(SqlError: Sync);
}

fn sqlite_api<A1: Into<PathBuf>>() {
    let _: io::Result<Sqlite> = Sqlite::open(any::<A1>(), any::<&str>());
}

fn sqlite_traits_api() {
    implements!(Sqlite: OnDisk + Send + Snapshot + StateMachine);
}

fn statement_api<A1: Into<String>>() {
    let _: Statement = Statement::new(any::<A1>());
}

fn statement_bind_api<A1: Into<Value>>() {
    let _: Statement = Statement::bind(any::<Statement>(), any::<A1>());
}

fn statement_traits_api() {
    implements!(Statement: Clone + Debug + DeserializeOwned + PartialEq + Send + Serialize + Sync);
}

fn value_api() {
    let _: Value = Value::Null;
    let _: Value = Value::Integer(any::<i64>());
    let _: Value = Value::Real(any::<f64>());
    let _: Value = Value::Text(any::<String>());
    let _: Value = Value::Blob { blob: any::<Bytes>() };
    implements!(Value: Clone + Debug + DeserializeOwned + From<&'static String> + From<&'static str> + From<String>);
    implements!(Value: From<Vec<u8>> + From<bool> + From<f64> + From<i32> + From<i64> + From<u32> + PartialEq);
    implements!(Value: Send + Serialize + Sync);
}

fn sqlite_messages_api(mut db: Sqlite) {
    let _: Result<Vec<Rows>, SqlError> = db.apply(any(), any::<Vec<Statement>>());
    let _: Result<Rows, SqlError> = db.query(Statement::new("").bind(any::<Option<i64>>()));
}
