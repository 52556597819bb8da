//! Finds damage in the file, and stops the member wherever it is met.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fs, io};

use raft_actor::state_machine::DamageReporter;
use rusqlite::{Connection, Error, OpenFlags, Result, ffi};

use crate::catalog::{quote, table_names};
use crate::connection::open_plain;
use crate::errors::{error, shows_damage, unless_refused};

/// The file that makes the next start check the database. Otherwise the member would be ready until it meets the damage again.
const DAMAGE_FILE: &str = "damaged";
/// How SQLite's report begins if pages are damaged.
pub(crate) const DAMAGED_PAGES: &str = "*** in database";

/// Turns the errors of a database into those of its member. Any thread can use it.
#[derive(Clone)]
pub(crate) struct DamageWatch(Arc<(PathBuf, Mutex<Option<DamageReporter>>)>);

impl DamageWatch {
    pub(crate) fn new(directory: &Path) -> Self {
        Self(Arc::new((directory.to_owned(), Mutex::default())))
    }

    pub(crate) fn reporter(&self) -> MutexGuard<'_, Option<DamageReporter>> {
        self.0.1.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks the whole file if an earlier run has met damage.
    pub(crate) fn check_if_marked(&self, file: &Path) -> io::Result<()> {
        let damage_file = self.0.0.join(DAMAGE_FILE);
        if !damage_file.try_exists()? {
            return Ok(());
        }
        if file.try_exists()? {
            check_file(file).map_err(|error| self.describe(error))?;
        }
        fs::remove_file(damage_file)
    }

    /// Returns the error for the operator. Marks the file if it is damaged.
    pub(crate) fn describe(&self, error: Error) -> io::Error {
        let directory = self.0.0.display();
        if !shows_damage(&error) {
            return io::Error::other(format!("SQLite cannot use the database in {directory}: {error}"));
        }
        // If the disk does not take this file either, the next start finds the damage only when it meets it.
        drop(fs::write(self.0.0.join(DAMAGE_FILE), error.to_string()));
        io::Error::other(format!(
            "the database in {directory} is damaged: {:.300}. Check the disk, move that directory away, and start the node again. It then \
             builds the database from its snapshot and its log",
            error.to_string().replace('\n', " ")
        ))
    }

    /// Like [`describe`](Self::describe), for work whose failure would not stop the member by itself.
    pub(crate) fn stop_if_damaged(&self, error: Error) -> io::Error {
        let is_damage = shows_damage(&error);
        let error = self.describe(error);
        if is_damage && let Some(reporter) = self.reporter().as_ref() {
            reporter.report(io::Error::other(error.to_string()));
        }
        error
    }
}

/// Checks that all pages are intact, and that the indexes fit their tables.
pub(crate) fn check_file(file: &Path) -> Result<()> {
    let db = open_plain(file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let is_damage = |report: &str| {
        report.starts_with(DAMAGED_PAGES) || report.contains("index") || report.contains("PRIMARY KEY order")
    };
    check(&db, "quick_check(1)", &|report| report.starts_with(DAMAGED_PAGES))?;
    table_names(&db)?.iter().try_for_each(|table| check(&db, &format!("integrity_check({})", quote(table)), &is_damage))
}

/// Checks that the pages of a table and of its indexes are intact.
pub(crate) fn check_pages(db: &Connection, table: &str) -> Result<()> {
    check(db, &format!("quick_check({})", quote(table)), &|report| report.starts_with(DAMAGED_PAGES))
}

/// SQLite also reports rows that break a constraint. All members have those, so they must not count as damage.
fn check(db: &Connection, pragma: &str, is_damage: &dyn Fn(&str) -> bool) -> Result<()> {
    db.execute_batch("PRAGMA ignore_check_constraints = ON")?;
    let first = unless_refused(db.query_row(&format!("PRAGMA main.{pragma}"), [], |row| row.get::<_, String>(0)))?;
    first.filter(|report| is_damage(report)).map_or(Ok(()), |report| Err(error(ffi::SQLITE_CORRUPT, report)))
}
