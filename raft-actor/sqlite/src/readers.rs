//! The connections that answer queries. Each query sees the last commit, and SQLite lets it run beside the next ones.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use raft_actor::state_machine::ReadCaller;
use rusqlite::{ErrorCode, OpenFlags, Result, ffi};

use crate::connection::{GuardedConnection, open_plain};
use crate::damage::{DAMAGED_PAGES, DamageWatch};
use crate::errors::{SqlError, error, shows_damage};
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
        (pool.idle, pool.generation, pool.flags) = (Vec::new(), pool.generation + 1, flags.to_vec());
    }

    pub(crate) fn set_pending_migration(&self, reason: Option<String>) {
        self.lock().pending_migration = reason;
    }

    /// Adds the reason to an error about a missing table or column, if a migration is pending.
    pub(crate) fn explain(&self, mut error: SqlError) -> SqlError {
        let is_missing =
            ["no such table", "no such column", "has no column"].iter().any(|words| error.message.contains(words));
        if is_missing && let Some(reason) = &self.lock().pending_migration {
            error.message = format!("{}; {reason}", error.message);
        }
        error
    }

    /// Runs a query until its caller has gone. Without a caller it runs on the thread that applies commands, so its steps are limited.
    pub(crate) fn query(&self, statement: &Statement, caller: Option<&ReadCaller>) -> Result<Rows, SqlError> {
        self.run(statement, caller).map_err(|error| {
            let mut refusal = SqlError::of(&error);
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

    fn run(&self, statement: &Statement, caller: Option<&ReadCaller>) -> Result<Rows> {
        let (connection, generation) = self.take()?;
        let mut hooks = connection.hooks.lock();
        (hooks.caller, hooks.steps_left) = (caller.cloned(), Some(if caller.is_some() { u64::MAX } else { STEPS_MAX }));
        drop(hooks);
        let answer = connection.prepare(Mode::Query, statement).and_then(|(mut prepared, facts)| {
            let rows = connection.run(Mode::Query, &mut prepared, &mut 0)?;
            match rows
                .rows
                .first()
                .filter(|_| facts.checks_integrity && statement.sql.trim_start().starts_with(['P', 'p']))
                .and_then(|row| row.first())
            {
                Some(Value::Text(report)) if report.starts_with(DAMAGED_PAGES) => {
                    Err(error(ffi::SQLITE_CORRUPT, report))
                }
                _ => Ok(rows),
            }
        });
        connection.hooks.lock().caller = None;
        // A `SAVEPOINT` begins a transaction, in which later queries would see an old state.
        connection.roll_back()?;
        let mut pool = self.lock();
        if pool.generation == generation {
            pool.idle.push(connection);
        }
        answer
    }

    fn take(&self) -> Result<(GuardedConnection, u64)> {
        let mut pool = self.lock();
        if let Some(idle) = pool.idle.pop() {
            return Ok((idle, pool.generation));
        }
        let (flags, generation) = (pool.flags.join(";"), pool.generation);
        drop(pool);
        let db = open_plain(&self.file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        db.execute_batch(&flags)?;
        Ok((GuardedConnection::new(db, true)?, generation))
    }

    fn lock(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
