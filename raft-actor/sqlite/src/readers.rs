//! The connections that answer queries. Each query sees the last commit, and SQLite lets it run beside the next ones.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use raft_actor::state_machine::ReadCaller;
use rusqlite::{ErrorCode, OpenFlags, Result, ffi};

use crate::calls::{self, Functions};
use crate::connection::{GuardedConnection, open_plain};
use crate::damage::{DAMAGED_PAGES, DamageWatch};
use crate::errors::{ErrorDetails, SqlError, error, shows_damage};
use crate::guard::Mode;
use crate::settings::STEPS_MAX;
use crate::{Rows, Statement, Value};

pub(crate) struct Readers {
    file: PathBuf,
    damage: DamageWatch,
    pool: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    idle: Vec<GuardedConnection>,
    /// Connections of an earlier generation are closed, because they have other statistics or flags.
    generation: u64,
    flags: Vec<String>,
    functions: Functions,
    revision: u32,
    /// Why a table of this build may be missing.
    pending_migration: Option<String>,
}

impl Readers {
    pub(crate) fn new(file: PathBuf, damage: DamageWatch) -> Self {
        Self { file, damage, pool: Mutex::default() }
    }

    /// Closes the connections, and opens later ones with these flags.
    pub(crate) fn renew(&self, flags: &[String]) {
        let mut pool = self.lock();
        pool.idle = Vec::new();
        pool.generation += 1;
        pool.flags = flags.to_vec();
    }

    pub(crate) fn set_functions(&self, functions: Functions) {
        self.lock().functions = functions;
    }

    pub(crate) fn set_revision(&self, revision: u32) {
        self.lock().revision = revision;
    }

    pub(crate) fn set_pending_migration(&self, reason: Option<String>) {
        self.lock().pending_migration = reason;
    }

    /// Adds the reason to SQLite's error about a missing table or column, if a migration is pending.
    pub(crate) fn explain(&self, mut error: SqlError) -> SqlError {
        if ["no such table", "no such column", "has no column"].iter().any(|words| error.message.contains(words)) {
            // The error of a function that is too early has the reason already.
            let reason = self.pending_reason();
            error.message += if error.message.ends_with(&reason) { "" } else { &reason };
        }
        error
    }

    pub(crate) fn too_early(&self, function: &str, since: u32) -> String {
        format!("the function {function} needs migration {since}{}", self.pending_reason())
    }

    fn pending_reason(&self) -> String {
        self.lock().pending_migration.as_ref().map(|reason| format!("; {reason}")).unwrap_or_default()
    }

    /// Runs a query until its caller has gone. Without a caller it runs on the thread that applies commands, so its steps are limited.
    pub(crate) fn query(&self, statement: &Statement, caller: Option<&ReadCaller>) -> Result<Rows, SqlError> {
        let mut details = ErrorDetails::default();
        self.run(statement, caller, &mut details).map_err(|error| {
            let mut refusal = SqlError::of(&error).with(ErrorDetails { cause: None, ..details });
            match error.sqlite_error_code() {
                _ if shows_damage(&error) => refusal.message = self.damage.stop_if_damaged(error).to_string(),
                Some(ErrorCode::ReadOnly) => {
                    refusal.message = "a query cannot write; send the statement in a command".to_owned()
                }
                Some(ErrorCode::OperationInterrupted) if caller.is_none() => {
                    refusal.message = format!(
                        "the query was ended after {STEPS_MAX} steps of SQLite; only a plain read may take longer"
                    );
                }
                _ => {}
            }
            self.explain(refusal)
        })
    }

    fn run(&self, statement: &Statement, caller: Option<&ReadCaller>, details: &mut ErrorDetails) -> Result<Rows> {
        let (connection, generation) = self.take()?;
        let mut hooks = connection.hooks.lock();
        hooks.caller = caller.cloned();
        hooks.steps_left = Some(if caller.is_some() { u64::MAX } else { STEPS_MAX });
        drop(hooks);
        let checks_numbers = crate::old_rules::has_functions(self.lock().revision);
        let answer = match statement.as_call() {
            Some(call) => self.call(&connection, call),
            None => run_statement(&connection, statement, checks_numbers),
        };
        connection.hooks.lock().caller = None;
        *details = std::mem::take(&mut connection.hooks.lock().details);
        // A `SAVEPOINT` begins a transaction, in which later queries would see an old state.
        connection.roll_back()?;
        let mut pool = self.lock();
        if pool.generation == generation {
            pool.idle.push(connection);
        }
        answer
    }

    /// Runs a function in one transaction, so that all its statements see the same commit.
    fn call(&self, connection: &GuardedConnection, call @ (name, _): (&str, &[u8])) -> Result<Rows> {
        let functions = self.lock().functions.clone();
        connection.db.execute_batch("BEGIN")?;
        let since = functions.by_name.get(name).map_or(0, |function| function.since());
        if since > calls::version_of(&connection.db)? {
            return Err(error(ffi::SQLITE_ERROR, self.too_early(name, since)));
        }
        functions.call(connection, call, &mut |statement| run_statement(connection, statement, true).map(Ok))
    }

    fn take(&self) -> Result<(GuardedConnection, u64)> {
        let mut pool = self.lock();
        if let Some(idle) = pool.idle.pop() {
            return Ok((idle, pool.generation));
        }
        let flags = pool.flags.join(";");
        let generation = pool.generation;
        drop(pool);
        let db = open_plain(&self.file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        db.execute_batch(&flags)?;
        Ok((GuardedConnection::new(db, true)?, generation))
    }

    fn lock(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn run_statement(connection: &GuardedConnection, statement: &Statement, checks_numbers: bool) -> Result<Rows> {
    let (mut prepared, facts) = connection.prepare(Mode::Query, statement)?;
    if checks_numbers {
        statement.check_numbers(&prepared)?;
    }
    let rows = connection.run(Mode::Query, &mut prepared, &mut 0)?;
    let is_check = facts.checks_integrity && statement.sql.trim_start().starts_with(['P', 'p']);
    match rows.rows.first().and_then(|row| row.first()) {
        Some(Value::Text(report)) if is_check && report.starts_with(DAMAGED_PAGES) => {
            Err(error(ffi::SQLITE_CORRUPT, report))
        }
        _ => Ok(rows),
    }
}
