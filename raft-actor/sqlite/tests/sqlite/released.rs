//! The data of released builds. `released/1` is of version 0.1.2, and `released/2` has preambles.
//!
//! Each has the directories of one node, its backup, and the rows that the node has answered. The commands in the first one use the
//! state of the connection, and SQL that only later rules accept or refuse.

use std::fs;
use std::path::{Path, PathBuf};

use raft_actor_sqlite::{Sqlite, export};
use rusqlite::Connection;

use crate::cluster::{Build, Cluster, text};
use crate::exchange::begin_with;

pub(crate) const SCHEMA: &str = "PRAGMA recursive_triggers = ON; CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE);
CREATE TABLE posts (id REFERENCES t ON DELETE CASCADE); CREATE TABLE log (a, b);
CREATE TRIGGER keep AFTER DELETE ON t BEGIN INSERT INTO log VALUES (old.v, 'deleted'); END";
const SELECT: &str = "SELECT * FROM log ORDER BY rowid";

/// Returns the directory of a format, a build that opens it, and its rows.
fn fixture(format: usize) -> (PathBuf, impl Build + Copy, String) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/released/{format}"));
    let rows = serde_json::from_slice(&fs::read(directory.join("rows.json")).expect("it exists")).expect("rows");
    let migrations = &["ALTER TABLE log ADD COLUMN c"][..format - 1];
    (directory, move |state: &Path| Sqlite::open(state, SCHEMA)?.with_migrations(migrations), text(&rows))
}

pub(crate) fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("it exists").map(|entry| entry.expect("an entry")) {
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("there is space");
        }
    }
}

#[actix_rt::test]
async fn node_opens_its_database_or_replays_its_log() {
    for (format, has_database) in [(1, true), (1, false), (2, true), (2, false)] {
        let (directory, build, rows) = fixture(format);
        let mut cluster = Cluster::new(1);
        copy_directory(&directory.join("data"), &cluster.hosts.data_dir(1));
        if has_database {
            copy_directory(&directory.join("state"), &cluster.state_dir(1));
        }
        cluster.restart(1, build).await;
        assert_eq!(cluster.select(SELECT).await, rows, "format {format}, with its database: {has_database}");
        cluster.join(build).await;
        cluster.must("INSERT INTO log (a, b) VALUES (random(), CURRENT_TIMESTAMP)").await;
        assert!(cluster.select(SELECT).await.starts_with(&rows));
        cluster.assert_agreement().await;
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn backup_is_restored_and_exported() {
    for format in [1, 2] {
        let (directory, build, rows) = fixture(format);
        let cluster = begin_with(&directory.join("backup"), build).await;
        assert_eq!(cluster.select(SELECT).await, rows, "format {format}");
        let exported = cluster.hosts.dir.path().join("exported");
        export(directory.join("backup"), &exported).expect("exported");
        let count =
            Connection::open(exported).expect("opens").query_row("SELECT count(*) FROM log", [], |row| row.get(0));
        assert_eq!(count, Ok(rows.split(", ").count() as u32));
        cluster.hosts.shut_down().await;
    }
}
