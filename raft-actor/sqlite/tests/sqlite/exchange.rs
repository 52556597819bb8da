//! Import and export.

use std::fs;
use std::path::Path;
use std::process::Command;

use raft_actor::backup::{BackupFile, BackupWriter, NewCluster, restore};
use raft_actor_sqlite::{Sqlite, export, import, import_migrated};
use rusqlite::Connection;

use crate::cluster::{Build, Cluster, assert_refused, count_to, with_schema};

const MIGRATIONS: [&str; 2] = ["ALTER TABLE notes ADD COLUMN stars DEFAULT 5", "UPDATE notes SET stars = stars + 1"];

fn write_database(file: &Path, sql: &str) -> Connection {
    let db = Connection::open(file).expect("opens");
    db.execute_batch(sql).map(|()| db).expect("valid")
}

fn contains(file: &Path, text: &str) -> bool {
    fs::read(file).expect("it exists").windows(text.len()).any(|bytes| bytes == text.as_bytes())
}

pub(crate) async fn begin_with(backup: &Path, build: impl Build) -> Cluster {
    let mut cluster = Cluster::new(1);
    let new = NewCluster::of(1).address("local:1").name("test");
    restore(&[BackupFile::open(backup).expect("intact")], cluster.hosts.data_dir(1), &new).expect("restored");
    cluster.restart(1, build).await;
    cluster
}

pub(crate) async fn back_up(cluster: &Cluster, file: &Path) {
    let mut stream = cluster.any().admin().stream_backup().await.expect("served");
    let mut writer = BackupWriter::create(file).expect("new");
    std::io::copy(&mut stream, &mut writer).expect("there is space");
    writer.finish().expect("complete");
}

#[actix_rt::test]
async fn imported_database_is_migrated_replicated_and_exported_without_deleted_rows() {
    let place = tempfile::tempdir().expect("a directory");
    let [old, imported, backup, exported, again] =
        ["old db", "imported", "backup", "exported", "again"].map(|name| place.path().join(name));
    let _in_use = write_database(
        &old,
        "PRAGMA page_size = 1024; PRAGMA journal_mode = WAL; PRAGMA user_version = 9;
         CREATE TABLE notes (text); CREATE INDEX by_text ON notes (text); CREATE VIRTUAL TABLE words USING fts5(text);
         INSERT INTO notes (rowid, text) VALUES (3, 'kept'), (5, 'firstsecret'), (8, 'laterprivate'); INSERT INTO words SELECT * FROM notes;
         ANALYZE; DELETE FROM notes WHERE rowid = 5; DELETE FROM words WHERE rowid = 2",
    );
    import_migrated(&old, &imported, "test", 0).expect("imported");
    assert!(contains(&imported, "laterprivate") && !contains(&imported, "firstsecret"));

    let build = |directory: &Path| Sqlite::open(directory, "CREATE TABLE unused (v)")?.with_migrations(MIGRATIONS);
    let mut cluster = begin_with(&imported, build).await;
    assert_eq!(cluster.select("SELECT rowid, * FROM notes").await, "3|kept|6, 8|laterprivate|6");
    let joined = cluster.join(build).await;
    cluster.lead_with(joined).await;
    cluster
        .must(&format!("{} INSERT INTO notes (text) SELECT format('bulky%.1000c', 'x') FROM n", count_to(3_000)))
        .await;
    cluster.must("DELETE FROM notes WHERE rowid > 3; DELETE FROM words WHERE rowid = 3").await;
    cluster.assert_agreement().await;
    back_up(&cluster, &backup).await;
    cluster.hosts.shut_down().await;
    assert!(!contains(&backup, "bulky") && fs::metadata(&backup).expect("it exists").len() < 200_000);

    export(&backup, &exported).expect("exported");
    assert!(
        !contains(&exported, "laterprivate")
            && !contains(&exported, "raft_records")
            && !contains(&exported, "raft_sqlite_settings")
    );
    let summary = "SELECT format('%d %s %d %d %s', notes.rowid, notes.text, stars, user_version, integrity_check)
                   FROM notes, words('kept'), pragma_user_version, pragma_integrity_check";
    assert_eq!(write_database(&exported, "").query_row(summary, [], |row| row.get(0)), Ok("3 kept 6 9 ok".to_owned()));

    import(&exported, &again, "test").expect("imported");
    let cluster = begin_with(&again, build).await;
    // A node publishes its status after it has answered reads.
    cluster.any().wait_for_version(2).await.expect("it runs");
    assert_eq!((cluster.select("SELECT stars FROM notes").await.as_str(), cluster.any().version()), ("6", 2));
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn database_in_utf16_is_imported_and_loaded_by_a_new_member() {
    let place = tempfile::tempdir().expect("a directory");
    let [old, imported] = ["old", "imported"].map(|name| place.path().join(name));
    write_database(
        &old,
        "PRAGMA encoding = 'UTF-16le'; PRAGMA auto_vacuum = FULL; CREATE TABLE t (v); INSERT INTO t VALUES ('Grüße')",
    );
    import_migrated(&old, &imported, "test", 0).expect("imported");
    let mut cluster = begin_with(&imported, with_schema("")).await;
    cluster.must("INSERT INTO t VALUES (date('now') > '2020')").await;
    cluster.join(with_schema("")).await;
    assert_eq!(cluster.select("SELECT * FROM t").await, "Grüße, 1");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn import_skips_the_migrations_that_it_is_told_and_guesses_none() {
    let scripts = ["UPDATE items SET price = price * 100", "UPDATE items SET price = price + 1"];
    let build = |directory: &Path| Sqlite::open(directory, "")?.with_migrations(scripts);
    for (option, price) in
        [(Some("--migrations=0"), "50001"), (Some("--migrations=1"), "501"), (Some("--migrations=2"), "500")]
    {
        let place = tempfile::tempdir().expect("a directory");
        let [old, imported, backup, exported, again] =
            ["old", "imported", "backup", "exported", "again"].map(|name| place.path().join(name));
        write_database(&old, "CREATE TABLE items (price); INSERT INTO items VALUES (500)");
        assert_refused(import(&old, &imported, "test"), "--migrations COUNT");
        let mut program = Command::new(env!("CARGO_BIN_EXE_raft-sqlite"));
        let output = program.args(["import", "--cluster=test"]).args([&old, &imported]).args(option).output();
        assert!(output.expect("it starts").status.success());

        let mut cluster = begin_with(&imported, build).await;
        cluster.any().wait_for_version(2).await.expect("it runs");
        cluster.restart(1, build).await;
        assert_eq!(cluster.select("SELECT price FROM items").await, price);
        back_up(&cluster, &backup).await;
        cluster.hosts.shut_down().await;
        export(&backup, &exported).expect("exported");
        assert_refused(import_migrated(&exported, &again, "test", 1), "has had 2 migrations, not 1");
        assert_refused(import_migrated(&exported, &again, "test", 20_270_101), "too many");
        import_migrated(&exported, &again, "test", 3).expect("imported");
    }
}

#[test]
fn program_refuses_bad_files_and_overwrites_nothing() {
    let place = tempfile::tempdir().expect("a directory");
    let run = |args: &str| {
        let output = Command::new(env!("CARGO_BIN_EXE_raft-sqlite"))
            .args(args.split(' '))
            .current_dir(&place)
            .output()
            .expect("it starts");
        let [out, error] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("text"));
        if output.status.success() { Ok(out) } else { Err(error) }
    };
    write_database(&place.path().join("good"), "CREATE TABLE t (v)");
    write_database(
        &place.path().join("orphans"),
        "PRAGMA foreign_keys = OFF; CREATE TABLE t (id INTEGER PRIMARY KEY, up REFERENCES t); INSERT INTO t VALUES (4, 5)",
    );
    fs::write(place.path().join("text"), "CREATE TABLE t (v); -- a dump is no database".repeat(9)).expect("a file");
    fs::write(place.path().join("stale-wal"), "").expect("a file");
    raft_actor::backup::write_from_state(&place.path().join("counter"), "other", &mut &[7_u8][..]).expect("a file");
    assert!(
        run("import good backup --cluster notes --migrations 0 --json")
            .expect("imported")
            .contains(r#""file":"backup""#)
    );
    for (args, words) in [
        ("import good backup --cluster notes", "backup exists"),
        ("import missing new --cluster notes", "cannot read missing"),
        ("import text new --cluster notes", "not a database"),
        ("import orphans new --cluster notes", "row 4 of t refers"),
        ("import good nowhere/new --cluster notes", "cannot write nowhere/new"),
        ("export backup good", "good exists"),
        ("export backup stale", "stale-wal exists"),
        ("export good new", "no backup"),
        ("export counter new", "another state machine"),
    ] {
        assert_refused(run(args), words);
    }
    run("export backup copy").expect("exported");
    assert_eq!(fs::read_dir(&place).expect("it exists").count(), 7, "only the backup and the copy are new");
}

#[test]
fn import_refuses_what_a_migration_could_not_add() {
    let trigger = |value| format!("CREATE TRIGGER stamp AFTER INSERT ON t BEGIN UPDATE t SET v = {value}; END");
    for (sql, words) in [
        (trigger("datetime('now', 'localtime')"), "stamp uses 'localtime'"),
        (trigger("slug(new.v)"), "slug(), which SQLite does not have"),
        (trigger("sqlite_version()"), "differs between members"),
        ("CREATE TABLE u (at DEFAULT (date('now', 'localtime')))".to_owned(), "u uses 'localtime'"),
        ("CREATE TABLE u (at CHECK (at < date('now')))".to_owned(), "'now' in an index"),
        ("CREATE TABLE u (k REFERENCES raft_records)".to_owned(), "no foreign key can refer"),
        ("CREATE TABLE raft_records (boat, time)".to_owned(), "raft_records belongs to the library"),
        ("CREATE TABLE raft_sqlite_notes (v)".to_owned(), "raft_sqlite_notes belongs to the library"),
        (format!("INSERT INTO t (rowid) VALUES ({})", i64::MAX), "at random"),
    ] {
        let place = tempfile::tempdir().expect("a directory");
        let [old, imported] = ["old", "imported"].map(|name| place.path().join(name));
        write_database(&old, &format!("CREATE TABLE t (v); {sql}"));
        assert_refused(import_migrated(&old, &imported, "test", 0), words);
        assert!(!imported.exists());
    }
}

/// SQLite takes a file of one byte for an empty one too.
#[test]
fn import_refuses_an_empty_file_but_not_that_of_a_member() {
    let place = tempfile::tempdir().expect("a directory");
    let [old, state, imported] = ["old", "state", "imported"].map(|name| place.path().join(name));
    for content in ["", "\n"] {
        fs::write(&old, content).expect("a file");
        assert_refused(import_migrated(&old, &imported, "test", 0), "it is empty");
    }
    drop(Sqlite::open(&state, "CREATE TABLE t (at DEFAULT (datetime('now')))").expect("valid"));
    import_migrated(state.join("state.db"), &imported, "test", 0).expect("imported");
}

#[actix_rt::test]
async fn restore_takes_a_table_that_an_import_would_refuse() {
    let build = with_schema("CREATE TABLE t (at DEFAULT (datetime('now', 'localtime')))");
    let mut old = Cluster::new(1);
    old.restart(1, build).await;
    old.must("INSERT INTO t VALUES ('noon')").await;
    let backup = old.hosts.dir.path().join("backup");
    back_up(&old, &backup).await;
    let restored = begin_with(&backup, build).await;
    assert_eq!(restored.select("SELECT at FROM t").await, "noon");
    restored.hosts.shut_down().await;
    old.hosts.shut_down().await;
}
