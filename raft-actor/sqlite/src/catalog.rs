//! Questions about the tables of a database.
//!
//! The answers must not depend on the application. So `temp.` keeps its tables from hiding a function of SQLite, and there is no `LIKE`,
//! which a PRAGMA changes.

use rusqlite::{Connection, Error, Result, ffi};

use crate::errors::{error, may_be_local, refusal};
use crate::guard::is_library_table;

/// A table that has rows of its own, which a virtual table has not.
pub(crate) struct Table {
    pub(crate) name: String,
    /// Its columns in quotes, without generated ones.
    pub(crate) columns: Vec<String>,
    /// A name for its rowid that no column has. `None` if it has no rowid.
    pub(crate) rowid: Option<&'static str>,
}

impl Table {
    pub(crate) fn read(db: &Connection, name: &str) -> Result<Self> {
        let mut select = db.prepare_cached("SELECT name, hidden FROM temp.pragma_table_xinfo(?, 'main')")?;
        let all: Vec<(String, i64)> = select.query_map([name], |row| row.try_into())?.collect::<Result<_>>()?;
        let is_free = |alias: &&str| !all.iter().any(|(column, _)| column.eq_ignore_ascii_case(alias));
        let rowid = ["rowid", "_rowid_", "oid"].into_iter().find(is_free);
        let rowid = rowid.filter(|rowid| db.column_exists(Some("main"), name, rowid).unwrap_or(false));
        let columns = all.iter().filter(|(_, hidden)| *hidden == 0).map(|(column, _)| quote(column)).collect();
        Ok(Self { name: name.to_owned(), columns, rowid })
    }

    pub(crate) fn has_autoincrement(&self, db: &Connection) -> Result<bool> {
        let Some(rowid) = self.rowid else { return Ok(false) };
        Ok(db.column_metadata(Some("main"), self.name.as_str(), rowid)?.4)
    }

    /// Returns its name for a statement.
    pub(crate) fn path(&self) -> String {
        format!("main.{}", quote(&self.name))
    }
}

/// Returns the names of the tables with rows of their own, in order.
pub(crate) fn table_names(db: &Connection) -> Result<Vec<String>> {
    texts(db, "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 ORDER BY name")
}

pub(crate) fn virtual_table_names(db: &Connection) -> Result<Vec<String>> {
    texts(db, "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0")
}

pub(crate) fn has_table(db: &Connection, name: &str) -> Result<bool> {
    db.prepare_cached("SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND name = ?")?.exists([name])
}

/// Returns whether a foreign key may be deferred. A name with that word counts too, which only costs time.
pub(crate) fn may_defer_keys(db: &Connection) -> Result<bool> {
    db.prepare("SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND instr(upper(sql), 'DEFERRED')")?.exists([])
}

/// Returns the child and the parent of each foreign key in lower case, for the tables whose definitions contain this word.
pub(crate) fn foreign_keys(db: &Connection, word: &str) -> Result<Vec<(String, String)>> {
    let mut select = db.prepare(
        "SELECT lower(name), lower(key.\"table\") FROM main.sqlite_schema \
         CROSS JOIN temp.pragma_foreign_key_list(name, 'main') AS key
         WHERE type = 'table' AND rootpage > 0 AND instr(upper(sql), ?)",
    )?;
    select.query_map([word], |row| row.try_into())?.collect()
}

/// Returns whether a virtual table may be of FTS3 or FTS4.
pub(crate) fn has_early_full_text(db: &Connection) -> Result<bool> {
    db.prepare(
        "SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0 AND lower(sql) GLOB '*fts[34]*'",
    )?
    .exists([])
}

/// Returns whether a full-text index takes its content from a table that SQLite, by its name, mistakes for a part of the index.
pub(crate) fn has_content_named_like_index(db: &Connection) -> Result<bool> {
    let select = "SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0 AND instr(lower(sql), lower(name) || '_content')";
    db.prepare(select)?.exists([])
}

/// Checks that the tables and indexes can be created again under these flags, as a snapshot and each new connection need.
pub(crate) fn check_schema(db: &Connection, flags: &[String]) -> Result<()> {
    check_tables(db, flags, &|_| true)
}

/// Like [`check_schema`], for the tables whose names in lower case are chosen.
pub(crate) fn check_tables(db: &Connection, flags: &[String], is_chosen: &dyn Fn(&str) -> bool) -> Result<()> {
    let mut empty = Connection::open_in_memory()?;
    crate::math::install(&mut empty)?;
    empty.execute_batch(&flags.join(";"))?;
    let mut select = db.prepare(
        "SELECT name, sql, rootpage, lower(tbl_name) FROM main.sqlite_schema \
         WHERE type IN ('table', 'index') AND sql NOT NULL AND name NOT GLOB 'sqlite_*'
         ORDER BY type DESC, name",
    )?;
    for row in select.query_map([], |row| row.try_into())? {
        let (name, sql, root_page, table): (String, String, i64, String) = row?;
        let text = sql.to_ascii_lowercase();
        let reason = match root_page {
            _ if !is_chosen(&table) => continue,
            0 if ["sqlite_master", "sqlite_schema", "sqlite_stat", "raft_records", "raft_sqlite_"]
                .iter()
                .any(|table| text.contains(table)) =>
            {
                "its content would differ between members".to_owned()
            }
            0 => continue,
            _ => match empty.execute_batch(&sql) {
                Ok(()) => continue,
                Err(failure) if may_be_local(&failure) => return Err(failure),
                Err(Error::SqlInputError { msg, .. }) => msg,
                Err(failure) => failure.to_string(),
            },
        };
        let hint = if reason.contains("non-deterministic") {
            ". LIKE counts as such once PRAGMA case_sensitive_like is used"
        } else {
            ""
        };
        return Err(error(ffi::SQLITE_ERROR, format!("{name} is not valid: {reason}{hint}")));
    }
    Ok(())
}

/// Checks that no foreign key refers to a table of the library.
pub(crate) fn check_parents(db: &Connection) -> Result<()> {
    let parents = "SELECT key.\"table\" FROM main.sqlite_schema, temp.pragma_foreign_key_list(name, 'main') AS key WHERE type = 'table' AND rootpage > 0";
    match texts(db, parents)?.into_iter().find(|parent| is_library_table(parent)) {
        Some(parent) => {
            Err(refusal(format!("the table {parent} belongs to the library, so no foreign key can refer to it")))
        }
        None => Ok(()),
    }
}

/// Describes the first row that refers to a missing one, if there is any.
pub(crate) fn find_broken_key(db: &Connection) -> Result<Option<String>> {
    find_broken_key_in(db, None)
}

pub(crate) fn find_broken_key_in(db: &Connection, only: Option<&str>) -> Result<Option<String>> {
    let only = only.map(|table| format!("({})", quote(table))).unwrap_or_default();
    let mut check = db.prepare(&format!("PRAGMA main.foreign_key_check{only}"))?;
    let mut rows = check.query([])?;
    let Some(row) = rows.next()? else { return Ok(None) };
    let table: String = row.get(0)?;
    let rowid: Option<i64> = row.get(1)?;
    let parent: String = row.get(2)?;
    let which = rowid.map_or("a row".to_owned(), |rowid| format!("row {rowid}"));
    Ok(Some(format!("{which} of {table} refers to a row that {parent} does not have")))
}

/// Returns the first column of each row.
pub(crate) fn texts(db: &Connection, sql: &str) -> Result<Vec<String>> {
    db.prepare(sql)?.query_map([], |row| row.get(0))?.collect()
}

pub(crate) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
