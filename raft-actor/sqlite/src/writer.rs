//! The connection that writes. It makes the outcome of a transaction depend only on the rows and on the log entry.
//!
//! **Its state is that of a new connection.** It is opened again after each statement that may have changed the schema, the
//! statistics or a flag, and each transaction begins with the same `last_insert_rowid()` and `changes()`. A virtual table that was written
//! takes part in an empty transaction, whose rollback makes it forget what it has counted and cached.
//!
//! **An outcome that is in doubt is decided by another run**, which the same inputs make equal to the first:
//!
//! | doubt | the other run |
//! |---|---|
//! | Has it too many steps? The count depends a little on what the connection has cached. | A transaction that needs more than a tenth of the limit runs on a new connection, where all members count alike. |
//! | Is a recursive statement endless, with values that make each step slow? | It runs first with small values only, and then with [larger ones](crate::large_values), whose steps count more. |
//! | Is the disk full, or is no rowid left? Both have one code. | It runs without writing to the disk. |
//! | Would `COMMIT` refuse it for a deferred foreign key? The response is needed before the commit. | It runs first with a real `COMMIT`, which a hook stops after the keys have passed. |

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, Result, ffi};

use crate::calls::Functions;
use crate::connection::GuardedConnection;
use crate::errors::{ErrorDetails, Failure, SqlError, error, shows_damage};
use crate::functions::{self, Inputs, Moment};
use crate::guard::is_part_of;
use crate::large_values::LargeValues;
use crate::old_rules::{self, RuleSet};
use crate::rules::{self, Transaction};
use crate::{catalog, damage};

/// Size of SQLite's write-ahead log in pages at which it is copied into the database, and the size in bytes that the file keeps.
const CHECKPOINT_PAGES: u32 = 4_000;
pub(crate) const WAL_BYTES_KEPT: u64 = 32 << 20;
/// Sizes of the headers of that log, and of each page in it.
const WAL_HEAD_BYTES: u64 = 32;
const FRAME_HEAD_BYTES: u64 = 24;
/// Size of that log from which a write waits for the queries that keep it from being reused.
const WAL_BYTES_TO_WAIT: u64 = 256 << 20;
/// How long it waits for each `WAL_BYTES_TO_WAIT`.
const WAL_WAIT: Duration = Duration::from_millis(250);
/// How long a write waits while another program has locked the database.
const LOCK_WAIT: Duration = Duration::from_secs(5);

/// What a connection is opened with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Setup {
    pub(crate) rules: RuleSet,
    /// The PRAGMAs of the schema.
    pub(crate) flags: Vec<String>,
}

/// How a transaction is run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) moment: Moment,
    pub(crate) steps_max: u64,
    /// Whether foreign keys are only checked by the transaction itself.
    pub(crate) are_keys_off: bool,
}

pub(crate) struct Writer {
    file: PathBuf,
    setup: Setup,
    open: OpenConnection,
    /// The revision of the next transaction.
    pub(crate) revision: u32,
    pub(crate) functions: Functions,
    /// Number of times that the connection was opened again.
    pub(crate) generation: u64,
    wal_bytes_to_wait: u64,
}

/// A connection, and what was true of the database when it was opened.
struct OpenConnection {
    connection: GuardedConnection,
    may_defer_keys: bool,
    /// The children and parents of the keys that may be deferred, in lower case.
    deferring_tables: BTreeSet<String>,
    has_virtual_tables: bool,
    /// FTS3 and FTS4 keep settings that were rolled back.
    has_early_full_text: bool,
    full_tables: BTreeSet<String>,
    is_stale: bool,
}

impl OpenConnection {
    fn new(file: &Path, setup: &Setup, avoids_disk: bool) -> Result<Self> {
        let mut connection = setup.rules.open(file)?;
        let db = &mut connection.db;
        let hooks = connection.hooks.clone();
        // Commits need no fsync, because the Raft log can repeat them until `sync` is called.
        db.execute_batch(&format!(
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA foreign_keys = ON;
             PRAGMA wal_autocheckpoint = {CHECKPOINT_PAGES}; PRAGMA journal_size_limit = {WAL_BYTES_KEPT}"
        ))?;
        if avoids_disk {
            db.execute_batch("PRAGMA cache_spill = OFF; PRAGMA temp_store = MEMORY")?;
        }
        db.execute_batch("CREATE TEMP TABLE raft_sqlite_scratch (unused)")?;
        setup.flags.iter().try_for_each(|flag| db.execute_batch(flag))?;
        let mut virtual_tables = catalog::virtual_table_names(db)?;
        let has_virtual_tables = !virtual_tables.is_empty();
        if setup.rules.guards_commands() {
            functions::install(db, &hooks)?;
            db.update_hook(Some(move |action, database: &str, table: &str, rowid| {
                rules::note_row(&mut hooks.lock(), action, (database, table), rowid);
            }))?;
            connection.meet_virtual_tables(true)?;
        }
        let db = &connection.db;
        let keys = catalog::foreign_keys(db, "DEFERRED")?;
        virtual_tables.retain(|name| keys.iter().any(|(_, parent)| is_part_of(parent, name)));
        let deferring_tables = keys.into_iter().flat_map(<[String; 2]>::from).chain(virtual_tables);
        Ok(Self {
            may_defer_keys: catalog::may_defer_keys(db)?,
            deferring_tables: deferring_tables.map(|name| name.to_ascii_lowercase()).collect(),
            has_virtual_tables,
            has_early_full_text: catalog::has_early_full_text(db)?,
            full_tables: rules::find_full_tables(db, catalog::table_names(db)?)?,
            is_stale: avoids_disk,
            connection,
        })
    }
}

/// Which of the runs of a transaction is next.
#[derive(Default)]
struct Run {
    counts_exactly: bool,
    avoids_disk: bool,
    has_passed_commit: bool,
    large_values: LargeValues,
}

impl Writer {
    pub(crate) fn open(file: PathBuf, setup: Setup) -> Result<Self> {
        Ok(Self {
            open: OpenConnection::new(&file, &setup, false)?,
            file,
            setup,
            revision: 0,
            functions: Functions::default(),
            generation: 0,
            wal_bytes_to_wait: WAL_BYTES_TO_WAIT,
        })
    }

    /// Returns the connection, for the library's own SQL.
    pub(crate) fn db(&self) -> &Connection {
        &self.open.connection.db
    }

    pub(crate) fn db_mut(&mut self) -> &mut Connection {
        &mut self.open.connection.db
    }

    pub(crate) fn rules(&self) -> RuleSet {
        self.setup.rules
    }

    /// Makes the next transaction use this setup.
    pub(crate) fn use_setup(&mut self, rules: RuleSet, flags: &[String]) {
        if self.setup.rules != rules || self.setup.flags != flags {
            self.setup = Setup { rules, flags: flags.to_vec() };
            self.open.is_stale = true;
        }
    }

    /// The old connection is closed second, because the last one to close would copy and remove SQLite's log.
    pub(crate) fn reopen(&mut self, avoids_disk: bool) -> Result<()> {
        self.open = OpenConnection::new(&self.file, &self.setup, avoids_disk)?;
        self.generation += 1;
        Ok(())
    }

    /// Opens the connection again after this transaction.
    pub(crate) fn mark_stale(&mut self) {
        self.open.is_stale = true;
    }

    pub(crate) fn reopen_if_stale(&mut self) -> Result<()> {
        if self.open.is_stale || !self.reset_virtual_tables()? { self.reopen(false) } else { Ok(()) }
    }

    /// Returns `false` if that needs a new connection.
    fn reset_virtual_tables(&self) -> Result<bool> {
        let written = std::mem::take(&mut self.open.connection.hooks.lock().guard.written_virtual_tables);
        if written.is_empty() {
            return Ok(true);
        }
        let run = |sql: &str| self.db().prepare_cached(sql)?.execute([]).map(drop);
        let join = |name: &String| run(&format!("DELETE FROM main.{} WHERE 0", catalog::quote(name)));
        let joined = run("BEGIN").and_then(|()| written.iter().try_for_each(join));
        self.open.connection.roll_back().map(|()| joined.is_ok())
    }

    fn has_functions(&self) -> bool {
        old_rules::has_functions(self.revision)
    }

    /// Returns whether a run with this error may have left the connection unlike a new one, beyond what a reset mends.
    fn may_differ(&self, error: Option<&rusqlite::Error>) -> bool {
        let open = &self.open;
        let hooks = self.open.connection.hooks.lock();
        let has_written = !hooks.guard.written_virtual_tables.is_empty();
        let is_harmless = |error: &rusqlite::Error| {
            self.has_functions()
                && match error.sqlite_error_code() {
                    Some(ErrorCode::ConstraintViolation) => !(has_written && open.has_early_full_text),
                    Some(ErrorCode::Unknown) | None => !has_written,
                    Some(_) => false,
                }
        };
        hooks.guard.has_changed_connection
            || (has_written && (hooks.guard.has_used_savepoint || !self.has_functions()))
            || (open.has_virtual_tables && !error.is_none_or(is_harmless))
    }

    /// Runs `work` in a new transaction, which stays open if it succeeds. Its commit can then only fail through this machine.
    pub(crate) fn transact<T>(
        &mut self,
        plan: Plan,
        work: &dyn Fn(&mut Transaction<'_>) -> Result<T>,
    ) -> Result<T, Failure> {
        if !self.db().is_autocommit() {
            let advice =
                if self.has_functions() { "; to run Rust between statements, use Sqlite::with_function" } else { "" };
            return Err(error(ffi::SQLITE_MISUSE, format!("the command before has not been committed{advice}")).into());
        }
        let mut details = ErrorDetails::default();
        self.run_until_decided(plan, work, &mut details).map_err(|failure| match failure {
            Failure::Refused(refusal) => Failure::Refused(refusal.with(details)),
            local => local,
        })
    }

    fn run_until_decided<T>(
        &mut self,
        plan: Plan,
        work: &dyn Fn(&mut Transaction<'_>) -> Result<T>,
        details: &mut ErrorDetails,
    ) -> Result<T, Failure> {
        let mut run = Run::default();
        let last_rowid = if self.setup.rules.keeps_connection() { self.db().last_insert_rowid() } else { 0 };
        loop {
            if self.open.is_stale || run.avoids_disk || run.counts_exactly {
                self.reopen(run.avoids_disk).map_err(Failure::Local)?;
            }
            let steps = match run {
                _ if run.has_passed_commit || !self.rules().guards_commands() => u64::MAX,
                Run { counts_exactly: true, .. } => plan.steps_max,
                Run { .. } => plan.steps_max / 10,
            };
            let result = self.run_once(Plan { steps_max: steps, ..plan }, (last_rowid, run.large_values.clone()), work);
            let mut hooks = self.open.connection.hooks.lock();
            let has_run_away = hooks.steps_left.is_none();
            let has_changed = hooks.guard.has_changed_connection;
            let mut large_values = std::mem::take(&mut hooks.large_values);
            let steps_taken = steps - hooks.steps_left.unwrap_or(0);
            *details = std::mem::take(&mut hooks.details);
            drop(hooks);
            let may_differ = self.may_differ(result.as_ref().err());
            self.open.is_stale |= plan.are_keys_off || (may_differ && !self.setup.rules.keeps_connection());
            let result = match result {
                Ok((value, may_fail)) if !has_run_away && (run.has_passed_commit || !may_fail) => return Ok(value),
                Ok(_) if !has_run_away => self.try_commit(),
                result => result.map(drop),
            };
            self.open.connection.roll_back().map_err(Failure::Local)?;
            if result.as_ref().is_err_and(|error| error.sqlite_error_code() == Some(ErrorCode::DiskFull)) {
                self.drop_uncommitted();
            }
            // With a flag that was refused, the connection may not even read the schema.
            self.reopen_if_stale().map_err(Failure::Local)?;
            match result {
                Err(error) if shows_damage(&error) => return Err(self.judge_damage(error, has_changed)),
                Err(_) if large_values.is_too_small => {
                    if run.counts_exactly && self.has_functions() {
                        large_values.skip_hopeless_runs(plan.steps_max);
                    }
                    run.large_values = large_values.widen(steps_taken, plan.steps_max)
                }
                _ if has_run_away && !run.counts_exactly => run.counts_exactly = true,
                _ if has_run_away && self.has_functions() && run.large_values.begin_spans() => {}
                _ if has_run_away => return Err(runaway(plan.steps_max)),
                Ok(()) => run.has_passed_commit = true,
                Err(error) if is_too_large_for_sqlite(&error) => return Err(too_large()),
                Err(error) if error.sqlite_error_code() != Some(ErrorCode::DiskFull) => return Err(error.into()),
                Err(_) if !run.avoids_disk => run.avoids_disk = true,
                Err(_) => return Err(no_rowid_left()),
            }
        }
    }

    /// Returns whether a further transaction could run within the open one as it would after a commit.
    pub(crate) fn can_extend(&self) -> bool {
        let is_plain = !self.open.is_stale && !self.open.may_defer_keys && !self.setup.rules.keeps_connection();
        let is_open = !self.db().is_autocommit();
        let guard = &self.open.connection.hooks.lock().guard;
        is_plain && is_open && !guard.has_used_savepoint && guard.written_virtual_tables.is_empty()
    }

    /// Runs `work` within the open transaction. Unless that succeeds beyond doubt, it rolls the whole transaction back and returns `None`.
    pub(crate) fn extend<T>(
        &mut self,
        plan: Plan,
        work: &dyn Fn(&mut Transaction<'_>) -> Result<T>,
    ) -> Result<Option<T>> {
        let result = self.run_once(Plan { steps_max: plan.steps_max / 10, ..plan }, Default::default(), work);
        let has_run_away = self.open.connection.hooks.lock().steps_left.is_none();
        self.open.is_stale |= self.may_differ(result.as_ref().err());
        match result {
            Ok((value, false)) if !has_run_away => Ok(Some(value)),
            _ => self.open.connection.roll_back().map(|()| None),
        }
    }

    /// Also returns whether the commit may be refused.
    fn run_once<T>(
        &mut self,
        plan: Plan,
        (last_rowid, large_values): (i64, LargeValues),
        work: &dyn Fn(&mut Transaction<'_>) -> Result<T>,
    ) -> Result<(T, bool)> {
        let functions = self.has_functions().then_some(&self.functions);
        let OpenConnection { connection, may_defer_keys, deferring_tables, has_virtual_tables, full_tables, .. } =
            &mut self.open;
        let mut hooks = connection.hooks.lock();
        hooks.inputs = Inputs::at(plan.moment);
        hooks.steps_left = Some(plan.steps_max);
        hooks.guard.are_keys_off = plan.are_keys_off;
        (hooks.tables_at_largest_rowid, hooks.rows_after_clock, hooks.details) = Default::default();
        hooks.guard.has_used_savepoint = false;
        hooks.large_values = large_values;
        drop(hooks);
        let db = &connection.db;
        if plan.are_keys_off {
            db.execute_batch("PRAGMA foreign_keys = OFF")?;
        }
        // From here on, no other program can be in the way. So `SQLITE_BUSY` can only come from the statements.
        if db.is_autocommit() {
            db.prepare_cached("BEGIN IMMEDIATE")?.execute([])?;
        }
        // Only an insert sets `last_insert_rowid()`. The deletion sets `changes()`.
        db.prepare_cached("REPLACE INTO temp.raft_sqlite_scratch (rowid) VALUES (?)")?.execute([last_rowid])?;
        db.prepare_cached("DELETE FROM temp.raft_sqlite_scratch WHERE ?")?
            .execute([self.setup.rules.keeps_connection()])?;
        let mut transaction = Transaction::new(connection, full_tables, functions);
        let value = work(&mut transaction)?;
        if transaction.has_changed_schema {
            *may_defer_keys |= catalog::may_defer_keys(db)?;
            *has_virtual_tables |= !catalog::virtual_table_names(db)?.is_empty();
        }
        if *has_virtual_tables {
            // A savepoint makes full-text indexes write what they would otherwise keep until the commit.
            db.execute_batch("SAVEPOINT raft_sqlite_flush; RELEASE raft_sqlite_flush")?;
        }
        if self.setup.rules.guards_commands() {
            transaction.check_at_end(&self.setup.flags)?;
        }
        let may_touch_keys = functions.is_none()
            || connection.hooks.lock().guard.has_changed_connection
            || transaction.has_changed_schema
            || transaction.written_tables.iter().any(|table| deferring_tables.contains(&table.to_ascii_lowercase()));
        Ok((
            value,
            (!plan.are_keys_off || transaction.has_switched_keys)
                && ((*may_defer_keys && may_touch_keys) || transaction.has_deferred_keys),
        ))
    }

    /// Returns what a commit would, but commits nothing.
    fn try_commit(&mut self) -> Result<()> {
        self.db_mut().commit_hook(Some(|| true))?;
        let committed = self.db().execute_batch("COMMIT");
        self.db_mut().commit_hook(None::<fn() -> bool>)?;
        committed.or_else(|error| {
            if error.sqlite_extended_error_code() == Some(ffi::SQLITE_CONSTRAINT_COMMITHOOK) {
                Ok(())
            } else {
                Err(error)
            }
        })
    }

    /// If the file is intact, the statements have made a virtual table or the schema inconsistent, and they do that on every member.
    fn judge_damage(&self, error: rusqlite::Error, has_changed_connection: bool) -> Failure {
        let may_be_logical = (self.open.has_virtual_tables
            || (has_changed_connection && error.to_string().contains("malformed database schema")))
            && error.sqlite_extended_error_code() == Some(ffi::SQLITE_CORRUPT);
        if may_be_logical && damage::check_file(&self.file).is_ok() {
            Failure::Refused(SqlError::of(&error))
        } else {
            Failure::Local(error)
        }
    }

    /// Keeps SQLite's log from growing without end. It is reused only at a moment when no query reads from it, and queries that
    /// overlap leave no such moment. Each attempt that fails waits twice as long, at twice the size.
    pub(crate) fn limit_wal(&mut self, wal_bytes: u64) -> Result<()> {
        if wal_bytes < self.wal_bytes_to_wait {
            self.wal_bytes_to_wait = self.wal_bytes_to_wait.min(WAL_BYTES_TO_WAIT.max(2 * wal_bytes));
            return Ok(());
        }
        self.wal_bytes_to_wait = 2 * wal_bytes;
        self.empty_wal(WAL_WAIT * (wal_bytes / WAL_BYTES_TO_WAIT) as u32)
    }

    /// Rolls back, and cuts the pages of that transaction off SQLite's log. If they have filled the disk, the member could otherwise
    /// neither record why it stops, nor open the database again.
    pub(crate) fn drop_uncommitted(&self) {
        let number = |pragma, column| self.db().query_row(pragma, [], |row| row.get::<_, u32>(column)).map(u64::from);
        let committed_bytes = self.open.connection.roll_back().and_then(|()| {
            let frames = number("PRAGMA main.wal_checkpoint(NOOP)", 1)?;
            let page_bytes = number("PRAGMA main.page_size", 0)?;
            Ok(WAL_HEAD_BYTES + frames * (FRAME_HEAD_BYTES + page_bytes))
        });
        let cut = |bytes: u64| {
            let log = File::options().write(true).open(self.file.with_extension("db-wal"))?;
            log.set_len(bytes.min(log.metadata()?.len()))
        };
        if let Err(error) = committed_bytes.map_err(std::io::Error::other).and_then(cut) {
            crate::log::warn!(%error, "the space of a failed transaction cannot be freed");
        }
    }

    /// Empties SQLite's log, unless queries still read from it after `wait`.
    pub(crate) fn empty_wal(&self, wait: Duration) -> Result<()> {
        self.db().busy_timeout(wait)?;
        self.db().execute_batch("PRAGMA main.wal_checkpoint(TRUNCATE)").and(self.db().busy_timeout(LOCK_WAIT))
    }
}

fn runaway(steps_max: u64) -> Failure {
    let message = format!(
        "the transaction was ended after {steps_max} steps of SQLite. If it is not endless, split it, add an index, or raise Sqlite::with_steps_max. \
         The steps of a recursive statement count more if it has large values"
    );
    Failure::Refused(SqlError::new(ffi::SQLITE_INTERRUPT, message))
}

/// SQLite reports a lack of memory for any single piece above 2 GiB. That is the cause if this machine grants twice as much.
fn is_too_large_for_sqlite(error: &rusqlite::Error) -> bool {
    let mut probe = Vec::<[u8; 1 << 12]>::new();
    let is_granted =
        error.sqlite_error_code() == Some(ErrorCode::OutOfMemory) && probe.try_reserve_exact(1 << 20).is_ok();
    std::hint::black_box(probe);
    is_granted
}

fn too_large() -> Failure {
    Failure::Refused(SqlError::new(ffi::SQLITE_TOOBIG, "a function needs more than 2 GiB for one value".to_owned()))
}

fn no_rowid_left() -> Failure {
    let message = format!(
        "no id is left, because a table with AUTOINCREMENT has used the id {}. Change that row, and lower seq in sqlite_sequence",
        i64::MAX
    );
    Failure::Refused(SqlError::new(ffi::SQLITE_FULL, message))
}
