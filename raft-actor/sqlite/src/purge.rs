//! Erases the remains of deleted rows, and frees their space.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use rusqlite::{OpenFlags, Result};

use crate::Sqlite;
use crate::catalog::{has_table, quote, virtual_table_names};
use crate::connection::open_plain;
use crate::errors::Failure;
use crate::functions::Moment;
use crate::machine::{COPIES, FILE, WAL_FILE, begin_unless_open};
use crate::snapshots::vacuum_into;
use crate::writer::Plan;

/// How long commands wait for the queries that still read SQLite's log, in each attempt.
const QUERY_WAIT: Duration = Duration::from_millis(250);

/// How far this member is with the latest purge.
#[derive(Default)]
pub(crate) struct PurgeState {
    /// Why a table may still hold words of deleted rows.
    refusal: Option<String>,
    is_rewritten: bool,
}

/// Returns whether a full-text table is declared with `content=`, so that its content is elsewhere or nowhere.
fn has_content_option(sql: &str) -> bool {
    let mut words = sql
        .split('=')
        .rev()
        .skip(1)
        .map(|before| before.trim_end().rsplit(|c: char| !c.is_alphanumeric() && c != '_').next());
    words.any(|word| word.is_some_and(|word| word.eq_ignore_ascii_case("content")))
}

impl Sqlite {
    /// Removes the words of deleted rows from full-text indexes, and the samples of `ANALYZE`. Commands can read both, so all
    /// members do this at the same entry.
    pub(crate) fn clean_indexes(&mut self) -> Result<()> {
        self.purge = PurgeState::default();
        let plan =
            Plan { moment: Moment { unix_ms: 0, seed: [0; 32], index: 0 }, steps_max: u64::MAX, are_keys_off: false };
        let mut usable = String::new();
        let rules = self.writer.rules();
        self.writer.use_setup(rules, self.settings.as_ref().map_or(&[], |settings| &settings.flags));
        // Try each statement alone, because one that is refused ends its transaction.
        for sql in self.cleaning_statements()? {
            match self.writer.transact(plan, &|transaction| transaction.db().execute_batch(&sql)) {
                Ok(()) => {
                    self.writer.db().execute_batch("ROLLBACK")?;
                    usable.push_str(&sql);
                }
                Err(Failure::Refused(refusal)) => self.purge.refusal = Some(format!("{sql} fails: {refusal}")),
                Err(Failure::Local(error)) => return Err(error),
            }
            self.writer.reopen(false)?;
        }
        self.writer.mark_stale();
        begin_unless_open(self.writer.db())?.execute_batch(&usable)
    }

    fn cleaning_statements(&self) -> Result<Vec<String>> {
        let db = self.writer.db();
        let mut statements =
            Vec::from_iter(has_table(db, "sqlite_stat4")?.then(|| "DELETE FROM main.sqlite_stat4;".to_owned()));
        let mut names = virtual_table_names(db)?;
        names.sort();
        for name in names {
            let has_part = |part: &str| has_table(db, &format!("{name}_{part}"));
            if (has_part("data")? && has_part("idx")?) || has_part("segdir")? {
                // Merging does nothing to an index of one segment. But only a table with its own content can be rebuilt safely.
                let sql: String = db.query_row(
                    "SELECT sql FROM main.sqlite_master WHERE type = 'table' AND name = ?",
                    [&name],
                    |row| row.get(0),
                )?;
                let command = if has_part("content")? && !has_content_option(&sql) { "rebuild" } else { "optimize" };
                let name = quote(&name);
                statements.push(format!("INSERT INTO main.{name} ({name}) VALUES ('{command}');"));
            }
        }
        Ok(statements)
    }

    /// Overwrites the database with a compact copy, as if it loaded a snapshot. A plain `VACUUM` would change hidden rowids.
    fn compact(&mut self) -> io::Result<()> {
        // The second copy is in SQLite's log.
        let scratch = self.space.begin_copy(2 * self.space.used_bytes(), false)?;
        let compact = scratch.file(FILE);
        let copied = open_plain(&self.directory.join(FILE), OpenFlags::SQLITE_OPEN_READ_WRITE)
            .and_then(|mut db| scratch.watch(&mut db).and_then(|()| vacuum_into(&db, &compact)));
        copied.map_err(|error| scratch.describe(error, &self.damage))?;
        scratch.hold_all();
        let replaced = self.replace_by(&compact);
        // A copy that has failed takes space in that log too.
        replaced.and(self.writer.empty_wal(QUERY_WAIT).map_err(|error| self.damage.stop_if_damaged(error)))
    }

    fn is_being_copied(&self) -> io::Result<bool> {
        Ok(Arc::strong_count(&self.frozen) > 1 || fs::read_dir(self.directory.join(COPIES))?.next().is_some())
    }

    /// Gives SQLite's log and free pages back to a disk that is short of space, because deleting rows never shrinks the file.
    pub(crate) fn shrink_if_short(&mut self) {
        let mut shrink = || {
            if !self.space.is_short() || !self.writer.db().is_autocommit() || self.is_being_copied()? {
                return Ok(());
            }
            self.writer.empty_wal(QUERY_WAIT).map_err(|error| self.damage.stop_if_damaged(error))?;
            if self.space.is_worth_compacting() && !self.writer.rules().keeps_connection() {
                self.compact()
            } else {
                Ok(())
            }
        };
        if let Err(error) = shrink() {
            crate::log::warn!(%error, "the database cannot give its unused space back to the disk");
        }
    }

    /// Compacts the database, and empties SQLite's log.
    pub(crate) fn rewrite_files(&mut self) -> io::Result<()> {
        let busy =
            |reader| Err(io::Error::new(ErrorKind::WouldBlock, format!("{reader} still reads the old database")));
        if let Some(refusal) = &self.purge.refusal {
            return Err(io::Error::other(refusal.clone()));
        }
        if self.is_being_copied()? {
            return busy("a snapshot, a check or a backup");
        }
        if !self.purge.is_rewritten {
            self.compact()?;
            self.purge.is_rewritten = true;
        }
        self.writer.empty_wal(QUERY_WAIT).map_err(|error| self.damage.stop_if_damaged(error))?;
        let log = self.directory.join(WAL_FILE);
        if fs::metadata(&log)?.len() > 0 {
            return busy("a query or another program");
        }
        // The checkpoint has synced the database itself.
        [log, self.directory.join(COPIES)].iter().try_for_each(|path| File::open(path)?.sync_all())
    }
}
