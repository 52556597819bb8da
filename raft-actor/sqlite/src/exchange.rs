//! Converts between ordinary SQLite files and the backups of a cluster.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use raft_actor::backup::{self, BackupFile};
use rusqlite::{Connection, OpenFlags, Result};
use tempfile::TempDir;

use crate::catalog::{self, Table, has_table, quote};
use crate::connection::open_plain;
use crate::errors::{refusal, unless_refused};
use crate::guard::{MIGRATIONS_TABLE, is_library_table};
use crate::rules::find_full_tables;
use crate::schema_changes::{Schema, find_added_defect};
use crate::settings::{CREATE_RECORDS, Settings, applied_migrations};
use crate::snapshots::{open_scratch, vacuum_into};

/// How every file of SQLite begins.
const MAGIC: &[u8; 16] = b"SQLite format 3\0";
/// Stands in the list of migrations for a script that a file has had before its import. Databases store it, so it must never change.
pub(crate) const UNKNOWN_SCRIPT: &str = "-- applied before the import; the script is unknown";
/// Maximum number of migrations that an import can be told. A larger number is probably the date in a migration's name.
const MIGRATIONS_MAX: u32 = 100_000;

/// Turns a SQLite file into a backup, with which `raftctl restore` begins the cluster `cluster`. The file is only read, and
/// may be in use. Deleted rows are left out.
///
/// The database takes the place of the program's schema. The file must be an [export] that lists the migrations that it has had,
/// because the cluster runs all others. For any other file, use [`import_migrated`].
///
/// # Errors
/// If the file is empty or damaged, breaks a foreign key, needs an extension, or lists no migrations. Also if it has a part that
/// [a migration may not add](crate::SqlError#schemas-and-migrations), or a table with a name of the library.
/// Also if `backup` exists, or cannot be written.
pub fn import(database: impl AsRef<Path>, backup: impl AsRef<Path>, cluster: &str) -> io::Result<()> {
    import_file(database.as_ref(), backup.as_ref(), cluster, None)
}

/// Like [`import`], for a file that has had this number of the program's [migrations](crate::Sqlite::with_migrations), counted from the
/// first. The cluster runs only the later ones. The program must still list them all.
///
/// # Errors
/// As for [`import`]. Also if the file is an [export] that lists more migrations, or if the number is above 100 000.
pub fn import_migrated(
    database: impl AsRef<Path>,
    backup: impl AsRef<Path>,
    cluster: &str,
    migrations: u32,
) -> io::Result<()> {
    import_file(database.as_ref(), backup.as_ref(), cluster, Some(migrations))
}

/// Writes the database of a backup as a file that `sqlite3` opens. Deleted rows are left out. Of the library's tables, the file has
/// only the list of migrations, if there were any.
///
/// # Errors
/// If the backup is damaged, or of another kind of state machine. Also if `database` exists, or cannot be written.
pub fn export(backup: impl AsRef<Path>, database: impl AsRef<Path>) -> io::Result<()> {
    export_file(backup.as_ref(), database.as_ref())
}

fn import_file(database: &Path, backup: &Path, cluster: &str, migrations: Option<u32>) -> io::Result<()> {
    fs::metadata(database).map_err(failed("read", database))?;
    let place = place_beside(backup)?;
    let whole = place.path().join("whole");
    let compact = place.path().join("compact");
    let write_copies = || {
        let source = open_plain(database, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        if source.query_row("PRAGMA page_count", [], |row| row.get::<_, i64>(0))? == 0 {
            return Err(refusal("it is empty, as after a failed copy. Name the file that has the database"));
        }
        vacuum_into(&source, &whole)?;
        let db = open_scratch(&whole)?;
        check_importable(&db)?;
        if migrations.is_none() && !has_table(&db, MIGRATIONS_TABLE)? {
            return Err(refusal(
                "it does not say which of the program's migrations it has had, and running one twice could damage its rows. Give \
                 their number, which may be 0, with --migrations COUNT or to import_migrated"
                    .to_owned(),
            ));
        }
        remove_remains(&db)?;
        db.execute_batch(CREATE_RECORDS)?;
        Settings::create_tables(&db).and_then(|()| Settings::default().write(&db))?;
        migrations.map_or(Ok(()), |count| list_migrations(&db, count))?;
        // A database in WAL mode can only be replaced by one with its own size of pages.
        db.execute_batch("PRAGMA page_size = 4096")?;
        vacuum_into(&db, &compact)
    };
    write_copies().map_err(io::Error::other).map_err(failed("import", database))?;
    fs::remove_file(whole)?;
    backup::write_from_state(backup, cluster, &mut File::open(compact)?).map(drop).map_err(io::Error::other)
}

fn export_file(backup: &Path, database: &Path) -> io::Result<()> {
    // SQLite would apply the log of an earlier database with this name to the new file.
    for suffix in ["-wal", "-journal"] {
        let mut name = database.as_os_str().to_owned();
        name.push(suffix);
        refuse_existing(Path::new(&name))?;
    }
    let place = place_beside(database)?;
    let whole = place.path().join("whole");
    let compact = place.path().join("compact");
    let mut state = BackupFile::open(backup).map_err(io::Error::other)?.state()?;
    let mut magic = [0; MAGIC.len()];
    if state.read_exact(&mut magic).is_err() || magic != *MAGIC {
        return Err(io::Error::other(format!(
            "{} is the backup of another state machine than SQLite",
            backup.display()
        )));
    }
    io::copy(&mut magic.chain(state), &mut File::create(&whole)?).map_err(failed("write", database))?;
    let write_copy = || {
        let db = open_scratch(&whole)?;
        remove_remains(&db).and_then(|()| vacuum_into(&db, &compact))
    };
    write_copy().map_err(io::Error::other).map_err(failed("export", backup))?;
    fs::set_permissions(&compact, fs::metadata(backup)?.permissions())
        .and_then(|()| File::open(&compact)?.sync_all())?;
    refuse_existing(database)?;
    fs::rename(compact, database).map_err(failed("write", database))?;
    match File::open(directory_of(database))?.sync_all() {
        // Some network shares cannot sync a directory. The file itself is synced.
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => Ok(()),
        outcome => outcome.map_err(failed("sync the directory of", database)),
    }
}

fn check_importable(db: &Connection) -> Result<()> {
    // This fails if a name is not UTF-8.
    catalog::texts(db, "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL")?;
    for name in catalog::virtual_table_names(db)? {
        db.prepare(&format!("SELECT * FROM {}", quote(&name)))?;
    }
    let report: String = db.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if report != "ok" {
        return Err(refusal(format!("PRAGMA integrity_check finds: {report}")));
    }
    if let Some(defect) = find_defect(db)? {
        return Err(refusal(format!("{defect}. Change that in a copy of the file with sqlite3, and import the copy")));
    }
    match catalog::find_broken_key(db)? {
        Some(broken) => Err(refusal(format!(
            "{broken}, and a cluster enforces foreign keys. PRAGMA foreign_key_check lists all such rows"
        ))),
        None => Ok(()),
    }
}

/// Says why a migration could not have made this database, because commands could not use it.
fn find_defect(db: &Connection) -> Result<Option<String>> {
    if let Some(name) = find_taken_name(db)? {
        return Ok(Some(format!("the name {name} belongs to the library")));
    }
    catalog::check_schema(db, &[])?;
    catalog::check_parents(db)?;
    if let Some(table) = find_full_tables(db, catalog::table_names(db)?)?.first() {
        return Ok(Some(format!(
            "{table} has the rowid {}, after which SQLite would pick its ids at random",
            i64::MAX
        )));
    }
    find_added_defect(db, &Schema::new())
}

/// Returns a table of the application that has a name of the library. The file of a member has the library's own tables.
fn find_taken_name(db: &Connection) -> Result<Option<String>> {
    let own = Connection::open_in_memory()?;
    own.execute_batch(CREATE_RECORDS).and_then(|()| Settings::create_tables(&own))?;
    let names = catalog::texts(db, "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view')")?;
    for name in names.into_iter().filter(|name| is_library_table(name)) {
        if Table::read(db, &name)?.columns != Table::read(&own, &name)?.columns {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Extends the list of applied migrations to `count`.
fn list_migrations(db: &Connection, count: u32) -> Result<()> {
    let listed = applied_migrations(db)?.len();
    if count > MIGRATIONS_MAX {
        return Err(refusal(format!(
            "{count} migrations are too many. Say how many the file has had, not the name of the last one"
        )));
    }
    if listed > count as usize {
        return Err(refusal(format!(
            "its table {MIGRATIONS_TABLE} shows that it has had {listed} migrations, not {count}"
        )));
    }
    let mut insert = db.prepare(&format!("INSERT INTO {MIGRATIONS_TABLE} VALUES (?, ?, CURRENT_TIMESTAMP)"))?;
    db.execute_batch("BEGIN")?;
    (1..=count).skip(listed).try_for_each(|number| insert.execute((number, UNKNOWN_SCRIPT)).map(drop))?;
    db.execute_batch("COMMIT")
}

/// Removes what belongs to one cluster, and what full-text indexes and statistics remember of deleted rows.
fn remove_remains(db: &Connection) -> Result<()> {
    db.execute_batch(
        "PRAGMA journal_mode = DELETE; DROP TABLE IF EXISTS raft_records; DROP TABLE IF EXISTS raft_sqlite_settings",
    )?;
    if applied_migrations(db)?.is_empty() {
        db.execute_batch(&format!("DROP TABLE IF EXISTS {MIGRATIONS_TABLE}"))?;
    }
    let full_text = "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage = 0 AND sql LIKE '%USING%fts%'";
    for name in catalog::texts(db, full_text)?.iter().map(|name| quote(name)) {
        unless_refused(db.execute_batch(&format!("INSERT INTO {name} ({name}) VALUES ('optimize')")))?;
    }
    if has_table(db, "sqlite_stat4")? { db.execute_batch("DELETE FROM sqlite_stat4") } else { Ok(()) }
}

/// Returns a directory for the copies, on the disk that will hold the new file.
fn place_beside(file: &Path) -> io::Result<TempDir> {
    refuse_existing(file)?;
    TempDir::with_prefix_in(".raft-sqlite-", directory_of(file)).map_err(failed("write", file))
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn refuse_existing(file: &Path) -> io::Result<()> {
    match file.symlink_metadata() {
        Ok(_) => Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            format!("{} exists; remove it, or choose another name", file.display()),
        )),
        Err(_) => Ok(()),
    }
}

fn failed(action: &str, file: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("cannot {action} {}: {error}", file.display()))
}
