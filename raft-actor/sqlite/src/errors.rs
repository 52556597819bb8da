//! Tells the errors that every member gets from those of this machine.

use std::{fmt, io};

use raft_actor::Bytes;
use rusqlite::{Error, ErrorCode, ffi};
use serde::{Deserialize, Serialize};

/// Why SQLite has refused a statement. A command with such a statement has changed nothing.
///
/// # What the library refuses
/// Besides the errors of SQLite, the library refuses a command that could give the members different rows. The error says what to write
/// instead, and the command changes nothing. Queries may do what the first three rows forbid.
///
/// | a command that | is refused because |
/// |---|---|
/// | uses `'localtime'` or `'utc'` | members can have different time zones |
/// | reads the layout of the file or the build of SQLite, as `dbstat`, `PRAGMA page_count` and `sqlite_version()` do | members have different files |
/// | reads `sqlite_schema` or the statistics in a statement that writes | their rows have another order after a snapshot |
/// | gives a row the id 9223372036854775807 without `AUTOINCREMENT` | SQLite would pick the next ids at random |
/// | drops a table, and thereby deletes or changes rows of other tables | a rebuild of the table would lose those rows. Use a migration, or make `PRAGMA foreign_keys = OFF` the command's first statement |
/// | leaves a table or an index that cannot be created again, or uses `PRAGMA case_sensitive_like` beside an index with `LIKE` | SQLite could not read or copy that schema |
/// | uses `bind` for parameters such as `$2` and `$1`, whose numbers disagree with their order in the text | SQLite counts them by that order, and sqlx by their numbers. Write `?2` and `?1`. This also holds for queries |
/// | writes to the inner tables of a full-text index | that damages the index |
/// | uses `BEGIN`, `COMMIT`, `ATTACH`, `VACUUM`, temporary tables, the library's tables, or a `PRAGMA` that [`Statement`](crate::Statement) does not list | the library manages the transactions and the file |
///
/// # Schemas and migrations
/// A schema or a [migration](crate::Sqlite::with_migrations) may contain temporary tables. It may also contain `BEGIN`, `COMMIT` and a
/// `PRAGMA` such as `journal_mode`, which the library skips. So the schema may be the output of `.dump` or `.schema`.
/// `PRAGMA foreign_keys` works
/// there, and the keys are checked at the end. After a migration, that check reads the tables that the script has written or altered,
/// and the child tables of those that may have lost a key.
///
/// A migration is refused if it adds one of the following parts, because no command could use them:
///
/// - `'localtime'` in a table, an index or a trigger
/// - `'now'` in an index, a `CHECK` or a generated column
/// - a function that SQLite lacks
///
/// The migration passes if a later one, which is applied together with it, removes the part again. A migration may also keep, rename
/// and rebuild tables that already have such parts. A foreign key or a trigger may name a missing table, as in plain SQLite, because a
/// later migration may create that table. An [import](crate::import) refuses the same parts, and a new member warns of them in its schema.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub struct SqlError {
    /// SQLite's extended result code, such as 2067 for a violated `UNIQUE` constraint.
    pub code: i32,
    /// SQLite's message.
    pub message: String,
    /// The number and the beginning of the statement, if the command has several or is a function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    /// The encoded error that a function has returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) returned: Option<Bytes>,
    /// Only the state machine sees this. It takes the value out before it returns the error.
    #[serde(skip)]
    pub(crate) cause: Option<Cause>,
}

/// Why a command that was refused may succeed later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A statement of the command does not fit the tables, for example because it names a missing column.
    StatementMissesSchema,
    /// A statement of a function does not fit the tables, or its rows do not fit the function's type. Another build may run other code.
    FunctionMissesSchema,
    /// A function has panicked, perhaps because it has missed the schema, as with an index past the end of a row.
    Panic,
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.statement.iter().try_for_each(|statement| write!(f, " (in {statement})"))
    }
}

/// So a [`Function`](crate::Function) can have a text as its error.
impl From<SqlError> for String {
    fn from(error: SqlError) -> Self {
        error.to_string()
    }
}

/// What a run has noted for its [`SqlError`], because SQLite's errors cannot carry it.
#[derive(Default)]
pub(crate) struct ErrorDetails {
    pub(crate) statement: Option<String>,
    pub(crate) returned: Option<Bytes>,
    pub(crate) cause: Option<Cause>,
}

impl SqlError {
    pub(crate) fn new(code: i32, message: String) -> Self {
        Self { code, message, statement: None, returned: None, cause: None }
    }

    pub(crate) fn with(self, ErrorDetails { statement, returned, cause }: ErrorDetails) -> Self {
        Self { statement, returned, cause, ..self }
    }

    pub(crate) fn of(error: &Error) -> Self {
        let code = error.sqlite_extended_error_code().unwrap_or(ffi::SQLITE_ERROR);
        let mut message = match code {
            ffi::SQLITE_CORRUPT_VTAB => {
                "a full-text index and the table with its content disagree. Rebuild the index with \
                INSERT INTO name (name) VALUES ('rebuild')"
                    .to_owned()
            }
            _ => format!("{:.1000}", error.to_string()),
        };
        // SQLite reads all triggers and views when a table is renamed.
        if ["error in trigger", "error in view"].iter().any(|words| message.contains(words)) {
            message += ". To rebuild a table, drop the triggers and views that name it first, and create them again at the end";
        }
        Self::new(code, message)
    }
}

/// Why a transaction has not succeeded.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Every member gets this error.
    Refused(SqlError),
    /// This machine has failed, so the member has to stop.
    Local(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        if may_be_local(&error) { Self::Local(error) } else { Self::Refused(SqlError::of(&error)) }
    }
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(error) => Self::other(error),
            Failure::Local(error) => Self::other(error),
        }
    }
}

pub(crate) fn error(code: i32, message: impl Into<String>) -> Error {
    Error::SqliteFailure(ffi::Error::new(code), Some(message.into()))
}

/// Returns an error with the general code of SQLite.
pub(crate) fn refusal(message: impl Into<String>) -> Error {
    error(ffi::SQLITE_ERROR, message)
}

/// Returns whether an error can come from this machine. A statement can cause some of them too; see [`Writer`](crate::writer::Writer).
pub(crate) fn may_be_local(error: &Error) -> bool {
    use ErrorCode::*;
    shows_damage(error)
        || matches!(
            error.sqlite_error_code(),
            Some(
                SystemIoFailure
                    | DiskFull
                    | OutOfMemory
                    | CannotOpen
                    | ReadOnly
                    | DatabaseBusy
                    | PermissionDenied
                    | FileLockingProtocolFailed
                    | NoLargeFileSupport
            )
        )
}

/// Returns whether an error says that the file cannot be read as it was written. Statements can make a full-text index or
/// `sqlite_sequence` inconsistent, so their errors do not count.
pub(crate) fn shows_damage(error: &Error) -> bool {
    match error.sqlite_extended_error_code() {
        Some(ffi::SQLITE_CORRUPT_VTAB | ffi::SQLITE_CORRUPT_SEQUENCE) => false,
        Some(ffi::SQLITE_IOERR_READ | ffi::SQLITE_IOERR_SHORT_READ | ffi::SQLITE_IOERR_CORRUPTFS) => true,
        _ => matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)),
    }
}

/// Returns `None` for an error that every member would get.
pub(crate) fn unless_refused<T>(result: rusqlite::Result<T>) -> rusqlite::Result<Option<T>> {
    result.map(Some).or_else(|error| if may_be_local(&error) { Err(error) } else { Ok(None) })
}
