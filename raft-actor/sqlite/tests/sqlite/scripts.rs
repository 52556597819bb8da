//! Schemas and migrations, as editors and other tools write them.

use std::path::Path;

use raft_actor_sqlite::Sqlite;
use raft_test_support::warnings::Warnings;
use rusqlite::Connection;

use crate::cluster::{Cluster, assert_refused};

const SCHEMA: &str = "CREATE TABLE notes (title)";

/// Returns the warnings of a new member with these scripts.
fn warnings_of(schema: &str, migration: &str) -> String {
    let place = tempfile::tempdir().expect("a directory");
    let warnings = Warnings::default();
    let open = || Sqlite::open(place.path(), schema)?.with_migrations([migration]);
    tracing::subscriber::with_default(warnings.clone(), open).expect("it opens");
    warnings.0.lock().expect("no panic").concat()
}

#[actix_rt::test]
async fn migration_whose_comment_gets_its_line_break_is_another_one() {
    let [broken, corrected] = ['\r', '\n'].map(|end| format!("-- who wrote it{end}ALTER TABLE notes ADD author"));
    let build = |state: &Path| Sqlite::open(state, SCHEMA)?.with_migrations([&broken]);
    let mut cluster = Cluster::new(1);
    cluster.restart(1, build).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    cluster.hosts.stop(1).await;
    let open = |scripts: &[&str]| Sqlite::open(cluster.state_dir(1), SCHEMA)?.with_migrations(scripts).map(drop);
    assert_refused(open(&[&corrected]), "migration 1 of this build is not the one");
    open(&[&broken, &corrected]).expect("the correction is a new migration");
}

#[test]
fn script_that_does_less_than_it_seems_gets_a_warning() {
    for (schema, migration, words) in [
        (SCHEMA, "-- why ALTER TABLE notes ADD author;", "migration 1 has text but no statement"),
        (SCHEMA, "ALTER TABLE notes ADD a;\r-- why\rALTER TABLE notes ADD b;", "migration 1 has a line that ends"),
        ("/* CREATE TABLE notes (title)", "", "the schema has text but no statement"),
        ("CREATE TABLE notes (at DEFAULT (date('now', 'localtime')))", "", "in the schema, notes uses 'localtime'"),
    ] {
        let warnings = warnings_of(schema, migration);
        assert!(warnings.contains(words), "{words}: {warnings}");
    }
    assert_eq!(warnings_of("\n", "") + &warnings_of(SCHEMA, "-- why\r\nALTER TABLE notes ADD author;\r\n"), "");
}

#[actix_rt::test]
async fn output_of_dot_schema_is_a_schema_and_a_migration() {
    let printed = |table| {
        format!(
            "CREATE TABLE {table} (id INTEGER PRIMARY KEY AUTOINCREMENT);\nCREATE TABLE sqlite_sequence(name,seq);\n\
             CREATE TABLE sqlite_stat1(tbl,idx,stat);\n"
        )
    };
    let build = |state: &Path| Sqlite::open(state, &printed("a"))?.with_migrations([printed("b")]);
    let mut cluster = Cluster::new(1);
    cluster.restart(1, build).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    cluster.must("INSERT INTO a VALUES (7); DELETE FROM a; INSERT INTO b DEFAULT VALUES").await;
    cluster.restart(1, build).await;
    cluster.must("INSERT INTO a DEFAULT VALUES").await;
    assert_eq!(cluster.select("SELECT * FROM a, b").await, "8|1");
    cluster.hosts.shut_down().await;
}

#[test]
fn down_part_is_refused_unless_the_database_has_had_it() {
    let place = tempfile::tempdir().expect("a directory");
    Sqlite::open(place.path(), "-- Migrate down payments\nCREATE TABLE payments (cents);").expect("that is no mark");
    for mark in ["-- +goose Down", "-- +migrate Down notransaction", "--migrate:down"] {
        let up = format!("-- +goose Up\nCREATE TABLE tags (name);\n{mark}\r\n");
        let both = format!("{up}DROP TABLE tags;");
        let place = tempfile::tempdir().expect("a directory");
        assert_refused(Sqlite::open(place.path(), &both).map(drop), "the schema has statements behind");
        let open = |script: &str| Sqlite::open(place.path(), SCHEMA)?.with_migrations([script]).map(drop);
        assert_refused(open(&both), "migration 1 has statements behind");
        open(&up).expect("nothing is undone");

        let record = "INSERT INTO raft_sqlite_migrations VALUES (1, ?, '')";
        Connection::open(place.path().join("state.db")).and_then(|db| db.execute(record, [&both])).expect("valid");
        open(&both).expect("an earlier release has applied it");
        open(&both.replace(mark, "")).expect("the comment does not count");
    }
}
