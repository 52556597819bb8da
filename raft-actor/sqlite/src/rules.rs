//! Runs the statements of a transaction, and refuses those whose effect would differ between members or lose rows.

use std::collections::BTreeSet;

use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::hooks::Action;
use rusqlite::limits::Limit;
use rusqlite::{Batch, Connection, ErrorCode, Result, config::DbConfig, ffi};

use crate::calls::Functions;
use crate::catalog::{self, Table};
use crate::connection::{GuardedConnection, Hooks, RESULT_BYTES_MAX, VALUE_BYTES_MAX};
use crate::errors::{Cause, SqlError, error, may_be_local, refusal, unless_refused};
use crate::functions::DATE_FUNCTIONS;
use crate::guard::{Mode, StatementFacts};
use crate::large_values::RUNNING;
use crate::schema_changes::{self, Schema, changed_tables, read_schema};
use crate::sql_text::first_letters;
use crate::{Rows, Statement};

/// Maximum number of rows of a table that are checked one by one for a use of the clock. Beyond it, the whole table is.
const LISTED_ROWS_MAX: usize = 10_000;
/// What a deletion on a low disk leaves free, and what it plans for a row: a page each in its table and in three indexes.
const UNUSED_BYTES: u64 = 4 << 20;
const BYTES_PER_DELETED_ROW: u64 = 16 << 10;

/// One run of a transaction.
pub(crate) struct Transaction<'a> {
    connection: &'a GuardedConnection,
    /// The tables that held the largest rowid when the connection was opened. No statement can bring that about later.
    full_tables: &'a BTreeSet<String>,
    /// `None` before the [revision with functions](raft_actor::revision::SQL_FUNCTIONS), whose other rules then do not hold either.
    functions: Option<&'a Functions>,
    /// The schema before its first change, from that revision on.
    schema_before: Option<Schema>,
    /// The tables that were created, dropped or renamed or have lost an index, and those that were altered, in lower case.
    changed_parents: BTreeSet<String>,
    altered_tables: BTreeSet<String>,
    changes_before: u64,
    result_bytes: usize,
    pub(crate) written_tables: BTreeSet<String>,
    /// Whether the schema has used `PRAGMA writable_schema`, as a dump does.
    writes_schema: bool,
    pub(crate) has_changed_schema: bool,
    pub(crate) has_deferred_keys: bool,
    /// Whether a script's `PRAGMA foreign_keys` is obeyed, and whether one was.
    pub(crate) may_switch_keys: bool,
    pub(crate) has_switched_keys: bool,
    /// The PRAGMAs that have set flags of the connection.
    pub(crate) flags: Vec<String>,
}

impl<'a> Transaction<'a> {
    pub(crate) fn new(
        connection: &'a GuardedConnection,
        full_tables: &'a BTreeSet<String>,
        functions: Option<&'a Functions>,
    ) -> Self {
        let changes_before = connection.db.total_changes();
        let written_tables = BTreeSet::new();
        let flags = Vec::new();
        let has_changed_schema = false;
        let has_deferred_keys = false;
        Self {
            connection,
            full_tables,
            functions,
            schema_before: None,
            changed_parents: BTreeSet::new(),
            altered_tables: BTreeSet::new(),
            changes_before,
            writes_schema: false,
            may_switch_keys: true,
            has_switched_keys: false,
            result_bytes: 0,
            written_tables,
            has_changed_schema,
            has_deferred_keys,
            flags,
        }
    }

    /// Returns the connection, for the library's own SQL.
    pub(crate) fn db(&self) -> &'a Connection {
        &self.connection.db
    }

    pub(crate) fn has_functions(&self) -> bool {
        self.functions.is_some()
    }

    pub(crate) fn run_statements(&mut self, mode: Mode, statements: &[Statement]) -> Result<Vec<Rows>> {
        let run = |(number, statement): (u32, &Statement)| {
            let rows = self.run_statement(mode, statement);
            if rows.is_err() && statements.len() > 1 && self.has_functions() {
                self.connection.hooks.lock().details.statement.get_or_insert_with(|| statement.name(number));
            }
            rows
        };
        (1..).zip(statements).map(run).collect()
    }

    /// Runs deletions on a disk with so little space, and refuses them if their changed pages might fill it.
    pub(crate) fn delete_within(&mut self, free_bytes: u64, statements: &[Statement]) -> Result<Vec<Rows>> {
        let rows_max = free_bytes.saturating_sub(UNUSED_BYTES) / BYTES_PER_DELETED_ROW;
        self.connection.hooks.lock().rows_left = Some(rows_max.cast_signed());
        let results = self.run_statements(Mode::Command, statements);
        let is_exceeded = self.connection.hooks.lock().rows_left.take().is_some_and(|left| left < 0);
        // The hook ends a statement early, but misses the tables without rowids.
        if is_exceeded || (results.is_ok() && self.db().total_changes() - self.changes_before > rows_max) {
            let message = format!(
                "the leader's disk has space to delete {rows_max} rows at a time. Delete in portions, as with WHERE rowid IN \
                 (SELECT rowid FROM .. LIMIT ..), end long queries, or free some space"
            );
            return Err(error(ffi::SQLITE_TOOBIG, message));
        }
        results
    }

    fn run_statement(&mut self, mode: Mode, statement: &Statement) -> Result<Rows> {
        if let Some((functions, call)) = self.functions.zip(statement.as_call()) {
            let connection = self.connection;
            let bytes_before = self.result_bytes;
            let rows = functions.call(connection, call, &mut |statement| self.run_for_function(statement))?;
            self.result_bytes = bytes_before + rows.rows[0][0].to_sqlite().as_bytes().map_or(0, <[u8]>::len);
            let fits = self.result_bytes <= RESULT_BYTES_MAX;
            return if fits { Ok(rows) } else { Err(error(ffi::SQLITE_TOOBIG, "the results take more than 16 MiB")) };
        }
        let (prepared, facts) = self.prepare(mode, statement, Cause::StatementMissesSchema)?;
        if self.has_functions() {
            statement.check_numbers(&prepared)?;
        }
        self.run(mode, prepared, facts)
    }

    /// Prepares a statement. If SQLite cannot compile it, the command's error gets the cause `otherwise`.
    fn prepare(
        &self,
        mode: Mode,
        statement: &Statement,
        otherwise: Cause,
    ) -> Result<(rusqlite::Statement<'a>, StatementFacts)> {
        let connection = self.connection;
        connection.prepare(mode, statement).inspect_err(|error| {
            if SqlError::of(error).code == ffi::SQLITE_ERROR {
                connection.hooks.lock().details.cause.get_or_insert(otherwise);
            }
        })
    }

    /// The inner error is one after which the function may go on: all members get it, and it has left nothing that a check would refuse.
    fn run_for_function(&mut self, statement: &Statement) -> Result<Result<Rows>> {
        let (prepared, facts) = self.prepare(Mode::Command, statement, Cause::FunctionMissesSchema)?;
        statement.check_numbers(&prepared)?;
        let changes_schema = facts.changes_schema;
        let reads_catalog = facts.reads_catalog || facts.reads_catalog_rowid;
        // These read the catalog by themselves, and return no rows.
        let is_definition = || {
            ["create", "alter", "drop", "analyze", "reindex"]
                .iter()
                .any(|verb| first_letters(&statement.sql).starts_with(verb))
        };
        if (reads_catalog && !is_definition()) || facts.reads_data_version || prepared.is_explain() != 0 {
            return Err(refusal(
                "sqlite_schema, the statistics, data_version and EXPLAIN differ between members, so only a query can read them",
            ));
        }
        self.result_bytes = 0;
        self.run(Mode::Command, prepared, facts).map(Ok).or_else(|error| {
            let is_harmless = error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation)
                && !changes_schema
                && !self.db().is_autocommit()
                && self.connection.hooks.lock().tables_at_largest_rowid.is_empty();
            if is_harmless { Ok(Err(error)) } else { Err(error) }
        })
    }

    pub(crate) fn run_script(&mut self, mode: Mode, script: &str) -> Result<()> {
        if script.contains('\0') {
            return Err(refusal("the script contains a zero byte; save it as UTF-8"));
        }
        // Without a zero at the end, SQLite copies the rest of the script for each statement.
        let connection = self.connection;
        let script = format!("{script}\0");
        let mut batch = Batch::new(&connection.db, &script);
        for number in 1.. {
            let locate = |failure: rusqlite::Error| match failure {
                rusqlite::Error::SqlInputError { msg, sql, offset, .. } => {
                    let before = &script.as_bytes()[..(script.len() - sql.len() + offset as usize).min(script.len())];
                    refusal(format!("line {}: {msg}", before.split(|byte| *byte == b'\n').count()))
                }
                rusqlite::Error::SqliteFailure(code, Some(message)) => {
                    rusqlite::Error::SqliteFailure(code, Some(format!("statement {number}: {message}")))
                }
                other => other,
            };
            let (prepared, facts) = connection.guarded(mode, || batch.next()).map_err(locate)?;
            let Some(prepared) = prepared else { break };
            self.run(mode, prepared, facts).map_err(locate)?;
        }
        Ok(())
    }

    fn run(&mut self, mode: Mode, mut prepared: rusqlite::Statement<'_>, facts: StatementFacts) -> Result<Rows> {
        let db = self.db();
        let hooks = &self.connection.hooks;
        self.has_changed_schema |= facts.changes_schema;
        if facts.changes_schema && self.has_functions() && self.schema_before.is_none() {
            self.schema_before = Some(read_schema(db)?);
        }
        if mode == Mode::OldCommand {
            return self.step(mode, &mut prepared, &StatementFacts::default());
        }
        let copies_catalog = if facts.changes_schema {
            facts.reads_catalog && facts.created_table.is_some()
        } else {
            (facts.reads_catalog || facts.reads_catalog_rowid) && !facts.written_tables.is_empty()
        };
        if copies_catalog && mode != Mode::Schema {
            return Err(refusal(
                "the rows of sqlite_schema and of the statistics differ between members, so a statement that writes cannot read them",
            ));
        }
        if !self.full_tables.is_empty() {
            let names = if self.has_changed_schema {
                catalog::table_names(db)?
            } else {
                self.full_tables.iter().cloned().collect()
            };
            let full_tables = find_full_tables(db, names)?;
            hooks.lock().full_tables = full_tables;
        }
        let changes_before = db.total_changes();
        hooks.lock().inputs.total_changes = changes_before - self.changes_before;
        let mut may_lose_rows = false;
        for other in facts
            .written_tables
            .iter()
            .filter(|other| facts.dropped_table.as_ref().is_some_and(|dropped| dropped != *other))
        {
            let select = db.prepare(&format!("SELECT 1 FROM {}", catalog::quote(other)));
            may_lose_rows |= unless_refused(select.and_then(|mut select| select.exists([])))? != Some(false);
        }
        // With `OR FAIL`, a statement that fails keeps a part of its rows.
        self.written_tables.extend(facts.written_tables.iter().cloned());
        let rows = self.step(mode, &mut prepared, &facts)?;
        self.note_changed_keys(&facts)?;
        let at_largest_rowid = hooks.lock().tables_at_largest_rowid.clone();
        at_largest_rowid.iter().try_for_each(|table| check_largest_rowid(db, table))?;
        hooks.lock().tables_at_largest_rowid.clear();
        if let Some(table) = facts.dropped_table
            && may_lose_rows
            && mode != Mode::Schema
            && db.total_changes() - changes_before > rows.changed
        {
            return Err(refusal(format!(
                "dropping {table} would delete or change the rows that refer to it. To rebuild the table, use a migration, or begin the \
                 command with PRAGMA foreign_keys = OFF. To remove those rows, delete the table's own rows first"
            )));
        }
        facts.created_table.iter().try_for_each(|table| check_column_names(db, table, &prepared))?;
        self.has_deferred_keys |= facts.defers_keys;
        if self.may_switch_keys
            && let Some(is_on) = facts.wants_keys
        {
            // Unlike the PRAGMA, this works within a transaction.
            db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, is_on)?;
            self.has_switched_keys = true;
        }
        self.writes_schema |= facts.writes_schema;
        if facts.writes_schema {
            db.set_db_config(DbConfig::SQLITE_DBCONFIG_WRITABLE_SCHEMA, true)?;
        }
        if facts.changes_schema || facts.writes_schema {
            self.connection.meet_virtual_tables(!self.writes_schema)?;
        }
        if let Some(flag) = facts.flag {
            self.flags.push(flag);
            if self.flags.last().is_some_and(|flag| flag.contains("like")) {
                catalog::check_schema(db, &self.flags)?;
            }
        }
        Ok(rows)
    }

    /// Notes whose foreign keys a statement may have broken.
    fn note_changed_keys(&mut self, facts: &StatementFacts) -> Result<()> {
        let parents = facts.dropped_table.iter().chain(&facts.created_table);
        self.changed_parents.extend(parents.chain(&facts.table_of_dropped_index).map(|name| name.to_ascii_lowercase()));
        if let Some(name) = &facts.altered_table {
            let is_renamed = !catalog::has_table(self.db(), name)?;
            let tables = if is_renamed { &mut self.changed_parents } else { &mut self.altered_tables };
            tables.insert(name.to_ascii_lowercase());
        }
        Ok(())
    }

    /// Describes the first row that refers to a missing one, if the statements have left any.
    pub(crate) fn find_broken_key(&self) -> Result<Option<String>> {
        if !self.has_functions() {
            return catalog::find_broken_key(self.db());
        }
        let mut parents = self.changed_parents.clone();
        parents.extend(self.written_tables.iter().map(|name| name.to_ascii_lowercase()));
        if let Some(before) = &self.schema_before {
            // The guard does not see the new name of a table.
            parents.extend(schema_changes::new_tables(self.db(), before)?);
        }
        schema_changes::find_broken_key(self.db(), &(&parents | &self.altered_tables), &parents)
    }

    /// Says why no command could use something that the statements have added to the schema.
    pub(crate) fn find_added_defect(&self) -> Result<Option<String>> {
        self.schema_before.as_ref().map_or(Ok(None), |before| schema_changes::find_added_defect(self.db(), before))
    }

    /// Runs a statement. A recursive one has a [limit for its values](crate::large_values), on which the price of its steps depends.
    fn step(&mut self, mode: Mode, prepared: &mut rusqlite::Statement<'_>, facts: &StatementFacts) -> Result<Rows> {
        let db = self.db();
        let hooks = &self.connection.hooks;
        // A virtual table does not notice when one of its own values is too large.
        let counts_size = facts.is_recursive && !facts.uses_virtual_table;
        if counts_size {
            let bytes_max = hooks.lock().large_values.begin_statement();
            db.set_limit(Limit::SQLITE_LIMIT_LENGTH, bytes_max)?;
        }
        let rows = RUNNING.set(db, || self.connection.run(mode, prepared, &mut self.result_bytes));
        if counts_size {
            db.set_limit(Limit::SQLITE_LIMIT_LENGTH, VALUE_BYTES_MAX)?;
            let is_too_big = rows.as_ref().is_err_and(|failure| failure.sqlite_error_code() == Some(ErrorCode::TooBig));
            hooks.lock().large_values.end_statement(is_too_big && self.result_bytes <= RESULT_BYTES_MAX, facts);
        }
        rows.map_err(|failure| match failure.sqlite_error_code() {
            Some(ErrorCode::DatabaseBusy) => refusal(format!("{failure} by the statement itself; split it")),
            _ => failure,
        })
    }

    /// Checks what only the end of the transaction shows.
    pub(crate) fn check_at_end(&self, lasting_flags: &[String]) -> Result<()> {
        let db = self.db();
        let changed = self.schema_before.as_ref().map(|before| changed_tables(db, before)).transpose()?;
        let is_changed = |table: &str| changed.as_ref().is_none_or(|changed| changed.contains(table));
        if self.has_changed_schema {
            catalog::check_tables(db, &[lasting_flags, &self.flags].concat(), &is_changed)?;
            catalog::check_parents(db)?;
        }
        if self.connection.hooks.lock().inputs.has_read_clock { self.check_uses_of_clock(&is_changed) } else { Ok(()) }
    }

    /// Refuses `'now'` in an index, a constraint or a generated column, as SQLite does: the index would not fit its rows a moment
    /// later. The replaced functions cannot tell where they are called, so the rows are written once more, without a clock.
    fn check_uses_of_clock(&self, is_changed: &dyn Fn(&str) -> bool) -> Result<()> {
        let db = self.db();
        let hooks = &self.connection.hooks;
        let names = if self.has_changed_schema {
            let is_touched = |name: &String| {
                let name = name.to_ascii_lowercase();
                is_changed(&name)
                    || self
                        .changed_parents
                        .iter()
                        .chain(&self.written_tables)
                        .any(|table| table.eq_ignore_ascii_case(&name))
            };
            catalog::table_names(db)?.into_iter().filter(is_touched).collect()
        } else {
            Vec::from_iter(self.written_tables.iter().cloned())
        };
        for name in names {
            let Some(table) = unless_refused(Table::read(db, &name))?.filter(|table| !table.columns.is_empty()) else {
                continue;
            };
            let columns = table.columns.iter().map(String::as_str).chain(table.rowid);
            let update = format!(
                "UPDATE OR IGNORE {} SET {}",
                table.path(),
                Vec::from_iter(columns.map(|column| format!("{column} = {column}"))).join(", ")
            );
            let has_dates = || has_dates_in_schema(db, &table, &update);
            let is_at_risk = match unless_refused(has_dates())? {
                Some(has_dates) => has_dates,
                None => !is_inner_table(db, &name)? && alone(db, has_dates)?,
            };
            if !is_at_risk {
                continue;
            }
            let listed = hooks.lock().rows_after_clock.remove(&name).unwrap_or(Some(Vec::new()));
            let only = if self.has_changed_schema { None } else { table.rowid.zip(listed) };
            let filter =
                only.map(|(rowid, rows)| format!(" WHERE {rowid} IN (SELECT value FROM temp.json_each('{rows:?}'))"));
            db.execute_batch("SAVEPOINT raft_sqlite_clock")?;
            self.switch_clock_off(true);
            let updated = alone(db, || db.execute_batch(&(update + &filter.unwrap_or_default())));
            let has_read_clock = self.switch_clock_off(false);
            updated.or_else(|error| if has_read_clock || may_be_local(&error) { Err(error) } else { Ok(()) })?;
            db.execute_batch("ROLLBACK TO raft_sqlite_clock; RELEASE raft_sqlite_clock")?;
        }
        Ok(())
    }

    /// Returns whether the clock was read since the last call.
    fn switch_clock_off(&self, is_off: bool) -> bool {
        let inputs = &mut self.connection.hooks.lock().inputs;
        inputs.is_clock_off = is_off;
        std::mem::take(&mut inputs.has_read_clock)
    }
}

/// Returns whether a table is a part of a virtual one, which no statement can write.
fn is_inner_table(db: &Connection, name: &str) -> Result<bool> {
    let is_defensive = db.db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE)?;
    Ok(is_defensive
        && db.prepare_cached("SELECT 1 FROM temp.pragma_table_list(?) WHERE type = 'shadow'")?.exists([name])?)
}

/// Runs the library's SQL without triggers and foreign keys, which may name missing tables.
fn alone<T>(db: &Connection, run: impl FnOnce() -> Result<T>) -> Result<T> {
    let has_keys = db.db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY)?;
    let switch = |is_on| {
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, is_on)?;
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, is_on && has_keys)
    };
    let result = switch(false).and_then(|_| run());
    switch(true).and(result)
}

/// Notes a row that a statement has written. SQLite calls this for each row of a table with rowids.
pub(crate) fn note_row(hooks: &mut Hooks, action: Action, (database, table): (&str, &str), rowid: i64) {
    hooks.rows_left.iter_mut().for_each(|left| *left -= 1);
    if hooks.guard.mode == Mode::Library || action == Action::SQLITE_DELETE {
        return;
    }
    if rowid == i64::MAX && !hooks.full_tables.contains(table)
        || action == Action::SQLITE_INSERT && hooks.full_tables.contains(table)
    {
        hooks.tables_at_largest_rowid.insert(if database == "main" {
            table.to_owned()
        } else {
            format!("{database}.{table}")
        });
    }
    if hooks.inputs.has_read_clock {
        let rows = hooks.rows_after_clock.entry(table.to_owned()).or_insert_with(|| Some(Vec::new()));
        rows.take_if(|rows| rows.len() == LISTED_ROWS_MAX);
        rows.iter_mut().for_each(|rows| rows.push(rowid));
    }
}

/// Returns the tables for whose next rows SQLite would pick rowids at random. Only an import or an earlier version has any.
pub(crate) fn find_full_tables(db: &Connection, names: Vec<String>) -> Result<BTreeSet<String>> {
    let mut full = BTreeSet::new();
    for name in names {
        let table = Table::read(db, &name)?;
        let Some(rowid) = table.rowid else { continue };
        let select = format!("SELECT 1 FROM {} WHERE {rowid} = {}", table.path(), i64::MAX);
        if db.prepare(&select)?.exists([])? && !table.has_autoincrement(db)? {
            full.insert(name);
        }
    }
    Ok(full)
}

fn check_largest_rowid(db: &Connection, name: &str) -> Result<()> {
    if Table::read(db, name)?.has_autoincrement(db)? {
        return Ok(());
    }
    Err(error(
        ffi::SQLITE_CONSTRAINT_ROWID,
        format!(
            "after the rowid {}, SQLite would pick the ids of {name} at random. Use a lower id, and change a row that has this one",
            i64::MAX
        ),
    ))
}

/// In `CREATE TABLE .. AS SELECT`, SQLite names equal columns `id`, `id:1` and so on, but continues at random after `id:4`.
fn check_column_names(db: &Connection, table: &str, created_by: &rusqlite::Statement<'_>) -> Result<()> {
    let mut select = db.prepare_cached("SELECT name FROM temp.pragma_table_xinfo(?)")?;
    let columns = select.query_map([table], |row| row.get::<_, String>(0))?.collect::<Result<Vec<_>>>()?;
    for column in &columns {
        if let Some((name, number)) = column.rsplit_once(':')
            && number.parse::<u32>().is_ok_and(|number| number > 4)
            && columns.contains(&format!("{name}:4"))
            && !created_by.expanded_sql().is_some_and(|sql| sql.contains(column))
        {
            return Err(refusal(format!(
                "{table} has more than five columns named {name}; give them names of their own with AS"
            )));
        }
    }
    Ok(())
}

/// Returns whether an index, a constraint or a generated column of a table uses a function of dates. `update` writes all its columns.
fn has_dates_in_schema(db: &Connection, table: &Table, update: &str) -> Result<bool> {
    let mut select = db.prepare_cached(
        "SELECT lower(sql) FROM main.sqlite_schema WHERE rootpage > 0 AND tbl_name = ? COLLATE NOCASE AND sql NOT NULL",
    )?;
    let texts = select.query_map([&table.name], |row| row.get::<_, String>(0))?.collect::<Result<Vec<_>>>()?;
    if !texts.iter().any(|sql| DATE_FUNCTIONS.iter().any(|(name, ..)| sql.contains(name))) {
        return Ok(false);
    }
    let mut explain = db.prepare(&format!("EXPLAIN {update}"))?;
    let mut program = explain.query([])?;
    while let Some(step) = program.next()? {
        let is_date = |call: String| DATE_FUNCTIONS.iter().any(|(name, ..)| call.split('(').next() == Some(name));
        if step.get_ref("opcode")?.as_bytes().is_ok_and(|opcode| opcode == b"PureFunc") && is_date(step.get("p4")?) {
            return Ok(true);
        }
    }
    Ok(false)
}
