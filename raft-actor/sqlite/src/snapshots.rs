//! A snapshot is a database file, without the framework's records and without the remains of deleted rows.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::Snapshot;
use rusqlite::backup::{Backup, StepResult};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags, Result, ffi};
use tempfile::TempDir;

use crate::Sqlite;
use crate::catalog::{Table, has_table, table_names, texts};
use crate::connection::open_plain;
use crate::damage::DamageWatch;
use crate::errors::{error, refusal};
use crate::machine::{COPIES, FILE};
use crate::space::{DatabaseSize, Space};

/// Number of pages that are copied between two measurements of the disk.
const PAGES_PER_STEP: i32 = 64;

/// A connection that keeps seeing one state, while later commands are committed.
pub struct FrozenDatabase {
    db: Result<Connection>,
    damage: DamageWatch,
    space: Arc<Space>,
    _count: Arc<()>,
}

impl FrozenDatabase {
    pub(crate) fn read(self, read: impl FnOnce(&Connection, &DamageWatch) -> io::Result<()>) -> io::Result<()> {
        read(&self.db.map_err(|error| self.damage.stop_if_damaged(error))?, &self.damage)
    }
}

impl Snapshot for Sqlite {
    type Frozen = FrozenDatabase;

    fn freeze(&self) -> FrozenDatabase {
        let db = open_plain(&self.directory.join(FILE), OpenFlags::SQLITE_OPEN_READ_ONLY).and_then(|db| {
            // The transaction begins only with its first read.
            db.execute_batch("BEGIN; SELECT 1 FROM sqlite_schema").map(|()| db)
        });
        FrozenDatabase {
            db,
            damage: self.damage.clone(),
            space: Arc::clone(&self.space),
            _count: Arc::clone(&self.frozen),
        }
    }

    /// It takes two copies, because `VACUUM` cannot run in the transaction that holds the frozen state.
    fn save(FrozenDatabase { db, damage, space, _count }: FrozenDatabase, out: &mut dyn Write) -> io::Result<()> {
        let sized = db.and_then(|db| Ok((DatabaseSize::of(&db)?, db)));
        let (size, db) = sized.map_err(|error| damage.stop_if_damaged(error))?;
        let scratch = space.begin_copy(size.file_bytes + size.used_bytes, true)?;
        let whole = scratch.file("whole");
        let compact = scratch.file("compact");
        let write_copies = || {
            let mut target = open_scratch(&whole)?;
            copy(&db, &mut target, &|| scratch.measure())?;
            drop((db, _count));
            scratch.watch(&mut target)?;
            // The records name their cluster, and a backup may be restored under another name.
            target.execute_batch("PRAGMA journal_mode = OFF; DELETE FROM raft_records")?;
            if has_table(&target, "sqlite_stat4")? {
                target.execute_batch("DELETE FROM sqlite_stat4 WHERE tbl = 'raft_records'")?;
            }
            vacuum_into(&target, &compact)
        };
        write_copies().map_err(|error| scratch.describe(error, &damage))?;
        fs::remove_file(whole)?;
        scratch.measure();
        io::copy(&mut File::open(compact)?, out).map(drop)
    }

    /// Replaces the whole database in one step. After a crash before the next commit it has no records, so it is loaded again.
    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let place = TempDir::new_in(self.directory.join(COPIES))?;
        let file = place.path().join(FILE);
        io::copy(input, &mut File::create(&file)?)?;
        self.replace_by(&file)
    }
}

impl Sqlite {
    /// Replaces the whole database by the one in this temporary file, in one transaction, and removes that file.
    pub(crate) fn replace_by(&mut self, file: &Path) -> io::Result<()> {
        let replaced = open_scratch(file).and_then(|source| copy(&source, self.writer.db_mut(), &|| true));
        // The database needs this space to grow. If the file stays, it is removed with its directory.
        drop(fs::remove_file(file));
        replaced.map_err(|error| {
            io::Error::other(format!("SQLite cannot copy a database into {}: {error}", self.directory.display()))
        })?;
        let reloaded = self
            .writer
            .reopen(false)
            .and_then(|()| self.writer.empty_wal(Duration::ZERO))
            .and_then(|()| self.read_settings());
        reloaded.map_err(|error| self.damage.describe(error))
    }
}

/// Opens or creates a file that no crash has to preserve.
pub(crate) fn open_scratch(file: &Path) -> Result<Connection> {
    let db = open_plain(file, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE)?;
    db.execute_batch("PRAGMA synchronous = OFF; PRAGMA foreign_keys = OFF").map(|()| db)
}

/// Writes the rows into a new file.
pub(crate) fn vacuum_into(db: &Connection, file: &Path) -> Result<()> {
    db.execute("VACUUM INTO ?", [ValueRef::Text(file.as_os_str().as_encoded_bytes())])?;
    let copy = open_scratch(file)?;
    // `VACUUM` leaves this table out if no table has `AUTOINCREMENT` any more, but commands can still use it.
    if has_table(db, "sqlite_sequence")? && !has_table(&copy, "sqlite_sequence")? {
        copy.execute_batch(
            "CREATE TABLE raft_sqlite_counted (id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE raft_sqlite_counted",
        )?;
        let mut select = db.prepare("SELECT rowid, name, seq FROM sqlite_sequence")?;
        let mut rows = select.raw_query();
        while let Some(row) = rows.next()? {
            let values = [row.get_ref(0)?, row.get_ref(1)?, row.get_ref(2)?];
            copy.execute("INSERT INTO sqlite_sequence (rowid, name, seq) VALUES (?, ?, ?)", values)?;
        }
    }
    // `VACUUM INTO` keeps hidden rowids, but SQLite does not promise it. New ones would count from 1 without gaps.
    for name in table_names(db)? {
        let table = Table::read(db, &name)?;
        let Some((rowid, path)) = table.rowid.map(|rowid| (rowid, table.path())) else { continue };
        let ends =
            format!("SELECT format('%d %d', (SELECT min({rowid}) FROM {path}), (SELECT max({rowid}) FROM {path}))");
        if texts(db, &ends)? != texts(&copy, &ends)? {
            return Err(refusal(format!("a copy of {name} has other rowids; give the table an INTEGER PRIMARY KEY")));
        }
    }
    Ok(())
}

pub(crate) fn copy(from: &Connection, to: &mut Connection, has_space: &dyn Fn() -> bool) -> Result<()> {
    let backup = Backup::new(from, to)?;
    while has_space() {
        match backup.step(PAGES_PER_STEP)? {
            StepResult::Done => return Ok(()),
            StepResult::More => {}
            _ => return Err(error(ffi::SQLITE_BUSY, "another program has locked the database")),
        }
    }
    Err(error(ffi::SQLITE_FULL, "the disk is nearly full"))
}
