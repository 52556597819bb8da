//! Runs the application's statements, and keeps them away from what the replication depends on.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rusqlite::hooks::{AuthAction, AuthContext, Authorization};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Error, ErrorCode, OpenFlags, Result, ffi, params_from_iter};

use crate::{Rows, SqlError, Statement, Value};

/// Maximum size of the rows that a command or a query returns. They travel in one message.
const RESULT_BYTES_MAX: usize = 16 << 20;
/// What each value counts beyond its content.
const VALUE_BYTES: usize = 16;

pub(crate) struct GuardedConnection {
    pub(crate) db: Connection,
    is_guarding: Arc<AtomicBool>,
}

impl GuardedConnection {
    pub(crate) fn open(file: &Path, flags: OpenFlags) -> Result<Self> {
        let (mut db, is_guarding) = (Connection::open_with_flags(file, flags)?, Arc::new(AtomicBool::new(false)));
        let flag = Arc::clone(&is_guarding);
        db.authorizer(Some(move |ctx: AuthContext<'_>| {
            if flag.load(Ordering::Relaxed) && is_forbidden(ctx) { Authorization::Deny } else { Authorization::Allow }
        }))?;
        Ok(Self { db, is_guarding })
    }

    /// Runs the application's statements until one fails.
    pub(crate) fn run(&self, statements: &[Statement]) -> Result<Vec<Rows>> {
        let mut bytes = 0;
        self.is_guarding.store(true, Ordering::Relaxed);
        let results = statements.iter().map(|statement| self.run_one(statement, &mut bytes)).collect();
        self.is_guarding.store(false, Ordering::Relaxed);
        results
    }

    fn run_one(&self, Statement { sql, params }: &Statement, bytes: &mut usize) -> Result<Rows> {
        // A cached statement would not pass the guard again.
        let (mut prepared, changed_before) = (self.db.prepare(sql)?, self.db.total_changes());
        let (mut found, mut rows) = (prepared.query(params_from_iter(params.iter().map(to_sqlite)))?, Vec::new());
        while let Some(row) = found.next()? {
            let values =
                (0..row.as_ref().column_count()).map(|column| row.get_ref(column)).collect::<Result<Vec<_>>>()?;
            *bytes += values.iter().map(|value| VALUE_BYTES + value.as_bytes().map_or(0, <[u8]>::len)).sum::<usize>();
            if *bytes > RESULT_BYTES_MAX {
                return Err(error(ffi::SQLITE_TOOBIG, "the rows take more than 16 MiB; ask for fewer with LIMIT"));
            }
            rows.push(values.into_iter().map(from_sqlite).collect());
        }
        drop(found);
        let columns = prepared.column_names().map(str::to_owned).collect();
        // After a statement that changes no rows, `changes` may still be that of an earlier one.
        Ok(Rows {
            columns,
            rows,
            changed: if self.db.total_changes() == changed_before { 0 } else { self.db.changes() },
        })
    }
}

/// Returns whether an action would end the transaction, touch the framework's records, or make state that no snapshot contains.
fn is_forbidden(ctx: AuthContext<'_>) -> bool {
    use AuthAction::*;
    match ctx.action {
        Transaction { .. } | Attach { .. } | Detach { .. } => true,
        Insert { .. } if ctx.database_name == Some("temp") => true,
        // Full-text search and `ALTER TABLE` use some of these themselves.
        Pragma { pragma_name, .. } => {
            let is_allowed = |allowed: &&str| pragma_name.eq_ignore_ascii_case(allowed);
            !["data_version", "quick_check", "table_info", "table_xinfo", "index_list", "index_info"]
                .iter()
                .any(is_allowed)
        }
        Read { table_name, .. }
        | Insert { table_name }
        | Update { table_name, .. }
        | Delete { table_name }
        | DropTable { table_name }
        | AlterTable { table_name, .. }
        | CreateIndex { table_name, .. }
        | CreateTrigger { table_name, .. } => table_name.eq_ignore_ascii_case("raft_records"),
        _ => false,
    }
}

pub(crate) fn error(code: i32, message: &str) -> Error {
    Error::SqliteFailure(ffi::Error::new(code), Some(message.to_owned()))
}

/// Returns whether an error comes from this machine, so that other members do not get it.
pub(crate) fn is_local(error: &Error) -> bool {
    use ErrorCode::*;
    matches!(
        error.sqlite_error_code(),
        Some(
            SystemIoFailure
                | DiskFull
                | OutOfMemory
                | DatabaseCorrupt
                | NotADatabase
                | CannotOpen
                | ReadOnly
                | DatabaseBusy
                | PermissionDenied
                | FileLockingProtocolFailed
        )
    )
}

pub(crate) fn refusal(error: &Error) -> SqlError {
    let advice = match error.sqlite_error_code() {
        Some(ErrorCode::AuthorizationForStatementDenied) => {
            "; a command is one transaction by itself, and cannot use PRAGMA, ATTACH, temporary tables or raft_records"
        }
        _ => "",
    };
    let code = error.sqlite_error().map_or(ffi::SQLITE_ERROR, |error| error.extended_code.get());
    SqlError { code, message: format!("{:.1000}{advice}", error.to_string()) }
}

fn to_sqlite(value: &Value) -> ValueRef<'_> {
    match value {
        Value::Null => ValueRef::Null,
        Value::Integer(number) => ValueRef::Integer(*number),
        Value::Real(number) => ValueRef::Real(*number),
        Value::Text(text) => ValueRef::Text(text.as_bytes()),
        Value::Blob { blob } => ValueRef::Blob(blob),
    }
}

fn from_sqlite(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => number.into(),
        ValueRef::Real(number) => number.into(),
        ValueRef::Text(text) => str::from_utf8(text).map_or_else(|_| text.to_vec().into(), Value::from),
        ValueRef::Blob(blob) => blob.to_vec().into(),
    }
}
