//! Runs the calls of [Rust functions](crate::Function).
//!
//! **The log decides whether a function runs.** Each leader's note lists its functions. All members refuse the call of any other one.
//! A member that lacks a listed function, or cannot decode its arguments, halts. [`builds`](crate::builds) has these rules.
//!
//! **A panic in a supervised program is a refusal**, like an error that the function returns. So its correction is a changed rule. A member
//! that is not supervised stops instead, and has committed nothing of the call.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;

use raft_actor::Bytes;
use raft_actor::internal::remote::Malformed;
use rusqlite::{Connection, Result, ffi};

use crate::connection::{GuardedConnection, RESULT_BYTES_MAX};
use crate::errors::{Cause, SqlError, error, unless_refused};
use crate::functions::BYTES_PER_STEP;
use crate::misfit::LastMisfit;
use crate::rows::JsonTexts;
use crate::{Rows, Statement, Value};

/// What each statement of a function counts beyond its steps, so that a loop of short ones ends too.
const STEPS_PER_STATEMENT: u64 = 200;
/// Number of statements after the end of its transaction at which a function is unwound.
const LATE_STATEMENTS_MAX: u32 = 1_000;

/// The encoded value or error of a function.
pub(crate) type Returned = Result<Result<Bytes, Bytes>, Malformed>;

/// A function without its types.
pub(crate) trait Callable: Send + Sync + std::panic::RefUnwindSafe {
    fn since(&self) -> u32;
    /// Searches the type of the arguments, which is slow.
    fn hash_table(&self) -> Option<&'static str>;
    fn takes(&self, arguments: &[u8]) -> bool;
    fn call(&self, transaction: &mut Transaction<'_>, arguments: &[u8]) -> Returned;
}

/// Runs a statement. Only after an inner error does the transaction go on.
type RunStatement<'a> = &'a mut dyn FnMut(&Statement) -> Result<Result<Rows>>;

/// The database, as a [`Function`](crate::Function) sees it: with its own writes, and with no others while it runs.
pub struct Transaction<'a> {
    connection: &'a GuardedConnection,
    run: RunStatement<'a>,
    version: u32,
    statements: u32,
    /// The error that has ended the transaction, and what the function was told of it.
    ended: Option<(rusqlite::Error, SqlError)>,
    late_statements: u32,
    /// Set if the function could not parse some rows.
    last_misfit: LastMisfit,
    json: JsonTexts,
}

/// Unwinds a function that ignores the end of its transaction.
struct Ended;

impl Transaction<'_> {
    /// Runs a statement.
    ///
    /// # Errors
    /// The function may go on after a violated constraint, unless that has rolled back, as with `INSERT OR ROLLBACK`. Any other
    /// error ends the transaction, and the caller gets it whatever the function returns.
    pub fn run(&mut self, statement: Statement) -> Result<Rows, SqlError> {
        if let Some((_, refusal)) = &self.ended {
            self.late_statements += 1;
            if self.late_statements == LATE_STATEMENTS_MAX && !std::thread::panicking() {
                resume_unwind(Box::new(Ended));
            }
            return Err(refusal.clone());
        }
        self.statements = self.statements.saturating_add(1);
        let is_spent =
            self.connection.hooks.lock().take_steps(STEPS_PER_STATEMENT + statement.bytes() as u64 / BYTES_PER_STEP);
        let result = if is_spent { Err(error(ffi::SQLITE_INTERRUPT, "interrupted")) } else { (self.run)(&statement) };
        let describe = |error: &rusqlite::Error| SqlError {
            statement: Some(statement.name(self.statements)),
            ..SqlError::of(error)
        };
        match result {
            Ok(Ok(rows)) => Ok(Rows { last_misfit: Some(self.last_misfit.clone()), json: self.json, ..rows }),
            Ok(Err(error)) => Err(describe(&error)),
            Err(error) => {
                let refusal = describe(&error);
                self.ended = Some((error, refusal.clone()));
                Err(refusal)
            }
        }
    }

    /// Returns the number of migrations that the database has had. A function that changes keeps its old rule below a new version.
    pub fn version(&self) -> u32 {
        self.version
    }
}

impl std::fmt::Debug for Transaction<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transaction").field("version", &self.version).finish_non_exhaustive()
    }
}

/// The functions of this build.
#[derive(Clone, Default)]
pub(crate) struct Functions {
    pub(crate) by_name: Arc<BTreeMap<&'static str, Arc<dyn Callable>>>,
    /// Whether a panic fails only its call.
    pub(crate) undoes_panics: bool,
    /// Whether a call fails if its function could not parse some rows, even if the function has gone on.
    pub(crate) refuses_misfits: bool,
    pub(crate) json: JsonTexts,
}

impl Functions {
    /// Fails if a statement calls one of these functions with arguments that it does not take.
    pub(crate) fn check_arguments(&self, statements: &[Statement]) -> Result<(), String> {
        if let Some(error) = statements.iter().find_map(Statement::error_of_arguments) {
            return Err(error);
        }
        let mut calls = statements.iter().filter_map(Statement::as_call);
        match calls.find(|(name, arguments)| self.by_name.get(name).is_some_and(|function| !function.takes(arguments)))
        {
            Some((name, _)) => Err(format!(
                "this build cannot decode the arguments of the function {name}. Check their serde attributes; a new field needs #[serde(default)]"
            )),
            None => Ok(()),
        }
    }

    /// Runs a function. If it fails, the connection's hooks get the details of the error.
    pub(crate) fn call(
        &self,
        connection: &GuardedConnection,
        (name, arguments): (&str, &[u8]),
        run: RunStatement<'_>,
    ) -> Result<Rows> {
        let function = self.by_name.get(name).ok_or_else(|| error(ffi::SQLITE_ERROR, unknown(name, "this build")))?;
        let version = version_of(&connection.db)?;
        let mut transaction = Transaction {
            connection,
            run,
            version,
            statements: 0,
            ended: None,
            late_statements: 0,
            last_misfit: LastMisfit::default(),
            json: self.json,
        };
        // The framework logs the panics of a supervised program. Any program survives a panic after its transaction has ended.
        let returned = raft_actor::internal::contain_panic(|| function.call(&mut transaction, arguments));
        let misfit = transaction.last_misfit.take();
        let misses_schema = misfit.is_some();
        if misses_schema {
            connection.hooks.lock().details.cause = Some(Cause::FunctionMissesSchema);
        }
        // All members that get here have ended at the same statement, or will run the function again. So nothing after it counts,
        // not even the panic of an `unwrap`.
        if let Some((error, refusal)) = transaction.ended {
            connection.hooks.lock().details.statement = refusal.statement;
            return Err(error);
        }
        let returned = match returned {
            Ok(returned) => returned,
            Err(panic) if !self.undoes_panics => resume_unwind(panic),
            Err(_) => {
                connection.hooks.lock().details.cause = Some(Cause::Panic);
                return Err(error(ffi::SQLITE_CONSTRAINT_FUNCTION, format!("the function {name} has panicked")));
            }
        };
        match returned {
            Err(reason) => {
                Err(error(ffi::SQLITE_MISMATCH, format!("a value of the function {name} is refused: {reason}")))
            }
            Ok(Ok(value) | Err(value)) if value.len() > RESULT_BYTES_MAX => {
                Err(error(ffi::SQLITE_TOOBIG, format!("the result of the function {name} takes more than 16 MiB")))
            }
            Ok(Ok(_)) if misses_schema && self.refuses_misfits => {
                Err(error(ffi::SQLITE_MISMATCH, format!("the function {name} could not parse some rows")))
            }
            Ok(Ok(blob)) => {
                let rows = vec![vec![Value::Blob { blob }]];
                Ok(Rows {
                    columns: vec!["result".to_owned()],
                    rows,
                    changed: 0,
                    last_misfit: None,
                    json: JsonTexts::Parsed,
                })
            }
            Ok(Err(returned)) => {
                // The transaction is rolled back either way, so members may differ in this text.
                if let Some(misfit) = misfit
                    && misfit.is_quoted_in(&returned)
                {
                    return Err(error(ffi::SQLITE_MISMATCH, misfit.report()));
                }
                connection.hooks.lock().details.returned = Some(returned);
                Err(error(ffi::SQLITE_CONSTRAINT_FUNCTION, format!("the function {name} has returned an error")))
            }
        }
    }
}

pub(crate) fn version_of(db: &Connection) -> Result<u32> {
    let select = db.prepare_cached("SELECT coalesce(max(number), 0) FROM main.raft_sqlite_migrations");
    Ok(unless_refused(select.and_then(|mut select| select.query_row([], |row| row.get(0))))?.unwrap_or(0))
}

pub(crate) fn unknown(name: &str, build: &str) -> String {
    format!("{build} has no function {name:.100}; list it with Sqlite::with_function")
}
