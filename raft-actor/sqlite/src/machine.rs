//! The state machine: transactions, the framework's records, snapshots and digests.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use raft_actor::{ApplyContext, Digest, OnDisk, Records, Snapshot, StateMachine};
use rusqlite::backup::{Backup, StepResult};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags, Result, ffi};
use tempfile::TempDir;

use crate::connection::{GuardedConnection, error, is_local, refusal};
use crate::{Rows, SqlError, Statement};

const FILE: &str = "state.db";
/// The directory for the copies of the database that snapshots are made from and loaded from.
const COPIES: &str = "copies";

/// A SQLite database as a state machine. A command runs all its statements or none, and a query runs one that only reads.
///
/// The SQL is part of your program, like the body of any `apply`: a statement that never ends stops all members. So take values
/// from your clients, but no SQL.
pub struct Sqlite {
    reader: GuardedConnection,
    writer: GuardedConnection,
    directory: PathBuf,
    _lock: File,
}

impl Sqlite {
    /// Opens the file `state.db` in a directory of its own. A new database begins with the statements of `schema`.
    ///
    /// That is the state before the first command, so it must be the same on all members and in all releases. Change the tables
    /// later with commands, such as `ALTER TABLE`.
    ///
    /// # Errors
    /// If the files cannot be used or are in use, or if `schema` is not valid.
    pub fn open(directory: impl Into<PathBuf>, schema: &str) -> io::Result<Self> {
        let directory = directory.into();
        fs::create_dir_all(directory.join(COPIES))?;
        let lock = File::create(directory.join("lock"))?;
        lock.try_lock().map_err(|error| {
            io::Error::other(format!("{} is in use by another process: {error}", directory.display()))
        })?;
        // A crash may have left copies behind.
        fs::remove_dir_all(directory.join(COPIES)).and_then(|()| fs::create_dir(directory.join(COPIES)))?;
        let open = || {
            let writer = GuardedConnection::open(&directory.join(FILE), OpenFlags::default())?;
            // Commits need no fsync, because the Raft log can repeat them until `sync` is called.
            writer
                .db
                .execute_batch("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA foreign_keys = ON")?;
            if !writer.db.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'raft_records'")?.exists([])? {
                let records =
                    "BEGIN; CREATE TABLE raft_records (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID";
                [records, schema, "COMMIT"].into_iter().try_for_each(|sql| writer.db.execute_batch(sql))?;
            }
            Result::<_>::Ok((GuardedConnection::open(&directory.join(FILE), OpenFlags::SQLITE_OPEN_READ_ONLY)?, writer))
        };
        let (reader, writer) = open().map_err(io::Error::other)?;
        Ok(Self { reader, writer, directory, _lock: lock })
    }

    /// Runs a command in a new transaction, which stays open for `commit` unless the command fails.
    fn transact(&self, statements: &[Statement]) -> Result<Vec<Rows>> {
        let db = &self.writer.db;
        db.prepare_cached("BEGIN")?.execute([])?;
        let results = self.writer.run(statements).and_then(|results| check_deferred_keys(db).map(|()| results));
        // With `INSERT OR ROLLBACK`, SQLite has ended the transaction already.
        if results.is_err() && !db.is_autocommit() {
            db.execute_batch("ROLLBACK")?;
        }
        results
    }

    fn commit_records(&self, records: &Records) -> Result<()> {
        let db = &self.writer.db;
        if db.is_autocommit() {
            db.prepare_cached("BEGIN")?.execute([])?;
        }
        for (key, value) in records.iter() {
            match value {
                Some(value) => db.prepare_cached("REPLACE INTO raft_records VALUES (?, ?)")?.execute([key, value])?,
                None => db.prepare_cached("DELETE FROM raft_records WHERE key = ?")?.execute([key])?,
            };
        }
        db.prepare_cached("COMMIT")?.execute([]).map(drop)
    }

    /// Returns a connection that keeps seeing the present state, while later commands are committed.
    fn begin_read(&self) -> Result<Connection> {
        let db = Connection::open_with_flags(self.directory.join(FILE), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        // The transaction begins only with its first read.
        db.execute_batch("BEGIN")?;
        db.prepare("SELECT 1 FROM sqlite_schema")?.exists([])?;
        Ok(db)
    }
}

/// SQLite checks deferred foreign keys at the commit, where an error would stop every member.
fn check_deferred_keys(db: &Connection) -> Result<()> {
    let has_any = db.prepare_cached("SELECT 1 FROM sqlite_schema WHERE sql LIKE '%INITIALLY%DEFERRED%'")?.exists([])?;
    if has_any && db.prepare("PRAGMA foreign_key_check")?.exists([])? {
        return Err(error(ffi::SQLITE_CONSTRAINT_FOREIGNKEY, "FOREIGN KEY constraint failed"));
    }
    Ok(())
}

impl StateMachine for Sqlite {
    type Command = Vec<Statement>;
    type Response = Result<Vec<Rows>, SqlError>;
    type Query = Statement;
    type Answer = Result<Rows, SqlError>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, statements: Vec<Statement>) -> Self::Response {
        self.transact(&statements).map_err(|error| {
            let refusal = refusal(&error);
            if is_local(&error) {
                ctx.fail(io::Error::other(error));
            }
            refusal
        })
    }

    fn query(&self, statement: Statement) -> Self::Answer {
        let answer = self.reader.run(&[statement]).map(|mut results| results.remove(0));
        // A `SAVEPOINT` begins a transaction, in which later queries would see an old state.
        let ended = if self.reader.db.is_autocommit() { Ok(()) } else { self.reader.db.execute_batch("ROLLBACK") };
        ended.and(answer).map_err(|error| refusal(&error))
    }

    fn digest(&self) -> Option<Digest> {
        let db = self.begin_read();
        Some(Digest::of_bytes(|out| write_rows(&db.map_err(io::Error::other)?, out).map_err(io::Error::other)))
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }
}

/// Writes the schema, and the rows of each table in the order of their keys.
fn write_rows(db: &Connection, out: &mut dyn Write) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut tables = db.prepare(
        r#"SELECT format('SELECT * FROM "%w" NOT INDEXED', name) FROM sqlite_schema
           WHERE type = 'table' AND rootpage > 0 AND name != 'raft_records' AND name NOT GLOB 'sqlite_stat*' ORDER BY name"#,
    )?;
    let schema = "SELECT type, name, sql FROM sqlite_schema ORDER BY type, name".to_owned();
    for select in [Ok(schema)].into_iter().chain(tables.query_map([], |row| row.get(0))?) {
        let mut select = db.prepare(&select?)?;
        let (columns, mut rows) = (select.column_count(), select.query([])?);
        while let Some(row) = rows.next()? {
            for column in 0..columns {
                let (kind, number, bytes): (_, _, &[u8]) = match row.get_ref(column)? {
                    ValueRef::Null => (b"n", 0, &[]),
                    ValueRef::Integer(number) => (b"i", number.cast_unsigned(), &[]),
                    ValueRef::Real(number) => (b"r", number.to_bits(), &[]),
                    ValueRef::Text(text) => (b"t", text.len() as u64, text),
                    ValueRef::Blob(blob) => (b"b", blob.len() as u64, blob),
                };
                [&kind[..], &number.to_le_bytes(), bytes].into_iter().try_for_each(|part| out.write_all(part))?;
            }
        }
        out.write_all(b";")?;
    }
    Ok(())
}

impl OnDisk for Sqlite {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        self.commit_records(records).map_err(io::Error::other)
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let mut select = self.writer.db.prepare("SELECT key, value FROM raft_records").map_err(io::Error::other)?;
        select.query_map([], |row| row.try_into()).and_then(Iterator::collect).map_err(io::Error::other)
    }

    /// The latest commits are in SQLite's write-ahead log. SQLite syncs the main file before it reuses that log.
    fn sync(&mut self) -> io::Result<()> {
        File::open(self.directory.join(format!("{FILE}-wal")))?.sync_data()?;
        File::open(&self.directory)?.sync_all()
    }

    /// A savepoint for each command would not do, because a statement can roll back the whole transaction.
    fn commits_each_command(&self) -> bool {
        true
    }
}

/// A read transaction, and the directory for its copy.
pub struct FrozenDatabase(Result<Connection>, PathBuf);

/// A snapshot is a database file.
impl Snapshot for Sqlite {
    type Frozen = FrozenDatabase;

    fn freeze(&self) -> FrozenDatabase {
        FrozenDatabase(self.begin_read(), self.directory.join(COPIES))
    }

    fn save(FrozenDatabase(db, copies): FrozenDatabase, out: &mut dyn Write) -> io::Result<()> {
        let place = TempDir::new_in(copies)?;
        let file = place.path().join(FILE);
        db.and_then(|db| copy_without_records(&db, &file)).map_err(io::Error::other)?;
        io::copy(&mut File::open(file)?, out).map(drop)
    }

    /// Replaces the whole database in one step. After a crash before the next commit it has no records, so it is loaded again.
    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let place = TempDir::new_in(self.directory.join(COPIES))?;
        let file = place.path().join(FILE);
        io::copy(input, &mut File::create(&file)?)?;
        Connection::open(file).and_then(|saved| copy(&saved, &mut self.writer.db)).map_err(io::Error::other)
    }
}

/// The records name their cluster, and a backup may be restored under another name.
fn copy_without_records(db: &Connection, file: &Path) -> Result<()> {
    let mut target = Connection::open(file)?;
    target.execute_batch("PRAGMA synchronous = OFF")?;
    copy(db, &mut target)?;
    target.execute_batch("PRAGMA journal_mode = DELETE; DELETE FROM raft_records")?;
    target.close().map_err(|(_, error)| error)
}

fn copy(from: &Connection, to: &mut Connection) -> Result<()> {
    match Backup::new(from, to)?.step(-1)? {
        StepResult::Done => Ok(()),
        _ => Err(error(ffi::SQLITE_BUSY, "another program has locked the database")),
    }
}
