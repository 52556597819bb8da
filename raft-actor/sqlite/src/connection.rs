//! A connection that runs the application's SQL under the [guard](crate::guard), and for a limited number of steps.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor::state_machine::ReadCaller;
use rusqlite::config::DbConfig;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::hooks::AuthContext;
use rusqlite::limits::Limit;
use rusqlite::{Batch, Connection, ErrorCode, OpenFlags, Result, ffi};

use crate::errors::{ErrorDetails, error, may_be_local, refusal, unless_refused};
use crate::functions::Inputs;
use crate::guard::{Guard, Mode, StatementFacts};
use crate::large_values::{LargeValues, RUNNING};
use crate::rows::JsonTexts;
use crate::{Rows, Statement, Value, catalog, math};

/// Maximum size of the rows that a command or a query returns. They travel in one message.
pub(crate) const RESULT_BYTES_MAX: usize = 16 << 20;
/// What each value counts beyond its content.
const VALUE_BYTES: usize = 16;
/// Maximum size of a value or a row that a statement builds. All members would run out of memory together.
pub(crate) const VALUE_BYTES_MAX: i32 = 128 << 20;
/// SQLite recurses for each wildcard of a pattern, and for each table of a `WITH`. These limits keep it within a thread's stack.
const RECURSION_LIMITS: [(Limit, i32); 2] =
    [(Limit::SQLITE_LIMIT_LIKE_PATTERN_LENGTH, 5_000), (Limit::SQLITE_LIMIT_CTES, 500)];
/// Number of steps of SQLite's virtual machine between two looks at the budget.
pub(crate) const STEPS_PER_LOOK: u16 = 1_000;

/// What the hooks and the functions of a connection share. Never call SQLite while it is locked.
#[derive(Default)]
pub(crate) struct Hooks {
    pub(crate) guard: Guard,
    pub(crate) inputs: Inputs,
    /// The budget of the application's statements. `None` once it is used up.
    pub(crate) steps_left: Option<u64>,
    pub(crate) large_values: LargeValues,
    /// How many more rows the statements may change, if they have a limit. It is negative once they have exceeded that.
    pub(crate) rows_left: Option<i64>,
    pub(crate) details: ErrorDetails,
    pub(crate) caller: Option<ReadCaller>,
    /// The tables that hold the largest rowid without `AUTOINCREMENT`, and those in which a statement has written it.
    pub(crate) full_tables: BTreeSet<String>,
    pub(crate) tables_at_largest_rowid: BTreeSet<String>,
    /// The rows that were written since a function has read the clock. `None` stands for too many to list.
    pub(crate) rows_after_clock: BTreeMap<String, Option<Vec<i64>>>,
}

impl Hooks {
    /// Takes steps from the budget. Returns whether the statement has to end.
    pub(crate) fn spend(&mut self, steps: u64) -> bool {
        self.guard.mode != Mode::Library && self.take_steps(steps)
    }

    /// Like [`spend`](Self::spend), also between statements.
    pub(crate) fn take_steps(&mut self, steps: u64) -> bool {
        self.steps_left = self.steps_left.and_then(|left| left.checked_sub(steps));
        self.steps_left.is_none()
            || self.rows_left.is_some_and(|left| left < 0)
            || self.caller.as_ref().is_some_and(|caller| !caller.is_waiting())
    }
}

#[derive(Clone, Default)]
pub(crate) struct SharedHooks(Arc<Mutex<Hooks>>);

impl SharedHooks {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Hooks> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens a connection for the library's own SQL. It has the functions that a schema may need.
pub(crate) fn open_plain(file: &Path, flags: OpenFlags) -> Result<Connection> {
    let mut db = Connection::open_with_flags(
        std::path::absolute(file).unwrap_or(file.to_owned()),
        flags | OpenFlags::SQLITE_OPEN_NO_MUTEX,
    )?;
    math::install(&mut db)?;
    Ok(db)
}

pub(crate) struct GuardedConnection {
    pub(crate) db: Connection,
    pub(crate) hooks: SharedHooks,
}

impl GuardedConnection {
    /// With `has_limits`, statements get the limits that version 0.1.2 did not have.
    pub(crate) fn new(mut db: Connection, has_limits: bool) -> Result<Self> {
        let hooks = SharedHooks::default();
        let of_guard = hooks.clone();
        let of_progress = hooks.clone();
        db.authorizer(Some(move |ctx: AuthContext<'_>| of_guard.lock().guard.authorize(ctx)))?;
        db.progress_handler(
            STEPS_PER_LOOK.into(),
            Some(move || {
                let mut hooks = of_progress.lock();
                let steps = u64::from(STEPS_PER_LOOK) * u64::from(hooks.large_values.weight());
                let must_end = hooks.spend(steps);
                let bytes_max = hooks.large_values.on_look();
                drop(hooks);
                must_end
                    || bytes_max
                        .is_some_and(|max| RUNNING.with(|db| db.set_limit(Limit::SQLITE_LIMIT_LENGTH, max)).is_err())
            }),
        )?;
        if has_limits {
            for (limit, value) in RECURSION_LIMITS.into_iter().chain([(Limit::SQLITE_LIMIT_LENGTH, VALUE_BYTES_MAX)]) {
                db.set_limit(limit, value)?;
            }
        }
        Ok(Self { db, hooks })
    }

    /// Calls SQLite with the application's SQL, and returns what the guard has seen meanwhile.
    pub(crate) fn guarded<T>(&self, mode: Mode, call: impl FnOnce() -> Result<T>) -> Result<(T, StatementFacts)> {
        self.hooks.lock().guard.mode = mode;
        let result = call();
        let guard = &mut self.hooks.lock().guard;
        guard.mode = Mode::Library;
        let facts = std::mem::take(&mut guard.facts);
        let denial = guard.denial.take();
        match (result, denial) {
            (Ok(result), _) => Ok((result, facts)),
            // A denied function gives another code than a denied statement.
            (Err(denied), Some(reason))
                if denied.sqlite_error_code() == Some(ErrorCode::AuthorizationForStatementDenied)
                    || denied.to_string().starts_with("not authorized") =>
            {
                Err(error(ffi::SQLITE_AUTH, format!("not authorized: {reason}")))
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Prepares a statement, and binds its values. It is not cached, because it would not pass the guard again.
    pub(crate) fn prepare(
        &self,
        mode: Mode,
        statement: &Statement,
    ) -> Result<(rusqlite::Statement<'_>, StatementFacts)> {
        let mut batch = Batch::new(&self.db, &statement.sql);
        let (prepared, facts) = self.guarded(mode, || batch.next())?;
        let mut prepared = prepared.ok_or_else(|| refusal("the statement is empty"))?;
        match self.guarded(mode, || batch.next()) {
            Ok((None, _)) => statement
                .bind_to(&mut prepared)
                .map(|()| (prepared, StatementFacts { bytes: statement.bytes(), ..facts })),
            Err(error) if may_be_local(&error) => Err(error),
            _ => Err(refusal("a Statement holds one statement; send several as a list, or a script as a migration")),
        }
    }

    /// Runs a prepared statement. Adds the size of its rows to `bytes`.
    pub(crate) fn run(&self, mode: Mode, prepared: &mut rusqlite::Statement<'_>, bytes: &mut usize) -> Result<Rows> {
        let changed_before = self.db.total_changes();
        let (rows, _) = self.guarded(mode, || {
            let mut found = prepared.raw_query();
            let mut rows = Vec::new();
            while let Some(row) = found.next()? {
                if mode.is_script() {
                    continue;
                }
                let values =
                    (0..row.as_ref().column_count()).map(|column| row.get_ref(column)).collect::<Result<Vec<_>>>()?;
                *bytes +=
                    values.iter().map(|value| VALUE_BYTES + value.as_bytes().map_or(0, <[u8]>::len)).sum::<usize>();
                if *bytes > RESULT_BYTES_MAX {
                    return Err(error(ffi::SQLITE_TOOBIG, "the rows take more than 16 MiB; ask for fewer with LIMIT"));
                }
                rows.push(values.into_iter().map(Value::of_sqlite).collect());
            }
            Ok(rows)
        })?;
        let columns = prepared.column_names().map(str::to_owned).collect();
        // After a statement that changes no rows, `changes` may still be that of an earlier one.
        Ok(Rows {
            columns,
            rows,
            changed: if self.db.total_changes() == changed_before { 0 } else { self.db.changes() },
            last_misfit: None,
            json: JsonTexts::Parsed,
        })
    }

    /// Prepares for the virtual tables that the database has now. Returns whether it has any.
    pub(crate) fn meet_virtual_tables(&self, is_defensive: bool) -> Result<bool> {
        let db = &self.db;
        let names = catalog::virtual_table_names(&self.db)?;
        db.set_db_config(
            DbConfig::SQLITE_DBCONFIG_DEFENSIVE,
            is_defensive && !catalog::has_content_named_like_index(db)?,
        )?;
        // A virtual table runs SQL at its first use, which the guard must not take for the application's.
        for name in &names {
            unless_refused(db.prepare(&format!("SELECT * FROM main.{}", catalog::quote(name))))?;
        }
        let has_any = !names.is_empty();
        self.hooks.lock().guard.virtual_tables = names;
        Ok(has_any)
    }

    /// Ends the transaction, unless SQLite has done that already, as it does for `INSERT OR ROLLBACK`.
    pub(crate) fn roll_back(&self) -> Result<()> {
        if self.db.is_autocommit() { Ok(()) } else { self.db.execute_batch("ROLLBACK") }
    }
}
