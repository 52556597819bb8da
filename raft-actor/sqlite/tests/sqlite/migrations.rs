//! Each migration is applied once, when all members list it.

use std::path::Path;

use raft_actor::check_on_disk;
use raft_actor_sqlite::{Sqlite, Statement};
use raft_test_support::wait::wait_until;

use crate::cluster::{Build, Cluster, assert_refused, command};

const SCHEMA: &str = "CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE posts (author REFERENCES users (id) ON DELETE CASCADE);
    CREATE TABLE likes (fan REFERENCES users (id) DEFERRABLE INITIALLY DEFERRED)";
const ROWS: &str = "INSERT INTO users (id, name) VALUES (1, 'ada'), (2, 'ada'); INSERT INTO posts VALUES (1), (1), (2); INSERT INTO likes VALUES (1)";
const ADD_COLUMN: &str =
    "ALTER TABLE users ADD COLUMN seen; UPDATE users SET seen = CURRENT_TIMESTAMP || random(); -- done";
/// The recipe of SQLite's documentation, with a temporary table as well.
const REBUILD: &str = "PRAGMA foreign_keys = OFF; BEGIN TRANSACTION;
    CREATE TEMP TABLE saved AS SELECT * FROM users;
    CREATE TABLE new_users (id INTEGER PRIMARY KEY, name TEXT UNIQUE, seen DEFAULT CURRENT_TIMESTAMP);
    INSERT INTO new_users SELECT * FROM saved; DROP TABLE users; ALTER TABLE new_users RENAME TO users;
    PRAGMA foreign_key_check; COMMIT; PRAGMA foreign_keys = ON;";
const APPLIED: &str = "SELECT number FROM raft_sqlite_migrations";

fn with(scripts: &[&str]) -> impl Build + Copy {
    move |directory: &Path| Sqlite::open(directory, SCHEMA)?.with_migrations(scripts)
}

#[test]
fn migrated_database_keeps_the_contract() {
    check_on_disk(with(&[ADD_COLUMN, REBUILD]), [command("INSERT INTO users (seen) VALUES (1)")], command(APPLIED));
}

#[actix_rt::test]
async fn rolling_upgrade_migrates_when_the_last_member_lists_the_scripts() {
    let mut cluster = Cluster::of_three(with(&[])).await;
    let new = with(&[ADD_COLUMN, REBUILD]);
    cluster.must(&format!("{ROWS}; UPDATE users SET name = 'bob' WHERE id = 2")).await;
    cluster.restart(1, new).await;
    cluster.restart(2, new).await;
    cluster.hosts.stop(3).await;
    assert_refused(cluster.run("SELECT seen FROM users").await, "migration 1 waits until all members");

    cluster.restart(3, with(&[ADD_COLUMN])).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    assert_eq!(cluster.select(APPLIED).await, "1");
    cluster.restart(3, new).await;
    cluster.any().wait_for_version(2).await.expect("it runs");
    cluster.restart_all(new).await;
    // This member replays the log with other scripts than the group has had, and with one that is yet to come.
    cluster.join(with(&["CREATE TABLE wrong (a)", "", "DROP TABLE posts"])).await;
    assert_eq!(cluster.select(APPLIED).await, "1, 2");
    assert_eq!(cluster.select("SELECT count(*), (SELECT count(seen) FROM users) FROM posts").await, "3|2");
    assert_refused(cluster.run("INSERT INTO posts VALUES (404)").await, "FOREIGN KEY");
    assert_refused(cluster.run("SELECT * FROM saved").await, "no such table");
    cluster.assert_agreement().await;

    cluster.hosts.stop(3).await;
    assert_refused(
        with(&[REBUILD, ADD_COLUMN])(&cluster.state_dir(3)).map(drop),
        "migration 1 of this build is not the one",
    );
    assert_refused(with(&[ADD_COLUMN])(&cluster.state_dir(3)).map(drop), "has had migration 2");
    with(&[ADD_COLUMN, &REBUILD.replace('\n', "\r\n")])(&cluster.state_dir(3)).expect("white space does not count");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn first_requests_of_a_cluster_find_the_migrated_tables() {
    for nodes in [1, 3] {
        let mut cluster = Cluster::new(nodes);
        for (scripts, sql) in [
            (&[ADD_COLUMN][..], "SELECT seen FROM users"),
            (&[ADD_COLUMN, "CREATE TABLE later (a)"], "SELECT a FROM later"),
        ] {
            for id in 1..=nodes {
                cluster.hosts.stop(id).await;
            }
            // A loaded machine must not make the leader give up on a member's answer.
            cluster.adjust = |host| {
                host.settings(raft_actor::Settings {
                    election_timeout_ms_min: 3_000,
                    election_timeout_ms_max: 4_000,
                    ..Default::default()
                })
            };
            cluster.restart_all(with(scripts)).await;
            let read = cluster.node(nodes).read(Statement::new(sql));
            let write = cluster.node(1).write(command(sql));
            read.await.expect("served").expect("the table is there");
            write.await.expect("served").expect("the table is there");
        }
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn refused_migration_changes_nothing_and_is_tried_again() {
    let mut cluster = Cluster::of_three(with(&[])).await;
    cluster.must(ROWS).await;
    let orphans = "CREATE TABLE half (a); DELETE FROM users WHERE id = 2";
    let typo = "CREATE TABLE half (a);\nCREAT TABLE b (a)";
    let rollback = "CREATE TABLE half (a); INSERT OR ROLLBACK INTO users (id) VALUES (1)";
    for (script, words) in [
        (rollback, "statement 2: UNIQUE"),
        (orphans, "row 3 of posts refers"),
        (typo, "line 2: near"),
        (REBUILD, "users.name"),
    ] {
        for id in 1..=3 {
            cluster.hosts.stop(id).await;
        }
        cluster.restart_all(with(&[ADD_COLUMN, script])).await;
        let select = Statement::new("SELECT * FROM half");
        let is_explained = |answer: &Result<_, raft_actor_sqlite::SqlError>| {
            answer.as_ref().is_err_and(|error| error.message.contains(words))
        };
        let answer = raft_actor::RaftClient::wait_for(cluster.any(), select, is_explained).await.expect("served");
        assert_refused(answer, "migration 2 was refused");
        assert_eq!((cluster.select(APPLIED).await.as_str(), cluster.any().version()), ("1", 1));
    }
    cluster.restart(3, with(&[ADD_COLUMN])).await;
    cluster.must("UPDATE users SET name = 'bob' WHERE id = 2").await;
    cluster.restart(3, with(&[ADD_COLUMN, REBUILD])).await;
    cluster.lead_with(3).await;
    cluster.any().wait_for_version(2).await.expect("it runs");
    assert_eq!(cluster.select("SELECT count(*) FROM posts").await, "3");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn status_shows_a_refused_migration_until_it_is_applied() {
    let build = with(&["DROP TABLE missing"]);
    let mut cluster = Cluster::of_three(build).await;
    let refusal = |cluster: &Cluster, id| cluster.node(id).status().refused_migration.clone();
    wait_until(|| (1..=3).all(|id| refusal(&cluster, id).is_some())).await;
    let reason = refusal(&cluster, 1).expect("it is refused");
    assert!(reason.starts_with("migration 1 was refused") && reason.contains("no such table: missing"), "{reason}");

    // Without a majority, no leader tries again. So the reason comes from the database.
    cluster.hosts.stop(2).await;
    cluster.hosts.stop(3).await;
    cluster.restart(1, build).await;
    wait_until(|| refusal(&cluster, 1).is_some()).await;
    assert_eq!(serde_json::json!(*cluster.node(1).status())["refused_migration"], reason);

    cluster.restart_all(with(&[ADD_COLUMN])).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    wait_until(|| (1..=3).all(|id| refusal(&cluster, id).is_none())).await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn member_that_lacks_an_applied_migration_applies_nothing() {
    let mut cluster = Cluster::of_three(with(&[ADD_COLUMN])).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    cluster.hosts.stop(3).await;
    std::fs::remove_dir_all(cluster.state_dir(3)).expect("it exists");
    cluster.restart(3, with(&[])).await;
    cluster.node(3).watch().wait_for(|status| status.cannot_apply.is_some()).await.expect("it still votes");
    cluster.must(ROWS).await;
    cluster.restart(3, with(&[ADD_COLUMN])).await;
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn command_rebuilds_a_table_only_with_foreign_keys_off() {
    let cluster = Cluster::of_three(with(&[])).await;
    cluster.must(&format!("{ROWS}; DELETE FROM likes")).await;
    let rebuild = |rows| {
        format!(
            "CREATE TABLE new (id INTEGER PRIMARY KEY); INSERT INTO new SELECT id FROM users LIMIT {rows}; DROP TABLE users; ALTER TABLE new RENAME TO users"
        )
    };
    assert_refused(cluster.run(&rebuild(2)).await, "dropping users would delete");
    assert_refused(cluster.run(&format!("PRAGMA foreign_keys = OFF; {}", rebuild(1))).await, "row 3 of posts refers");
    cluster.must(&format!("pragma foreign_keys=0; {}; PRAGMA foreign_keys = ON", rebuild(2))).await;
    assert_eq!(cluster.select("SELECT count(*) FROM posts").await, "3");
    assert_refused(cluster.run("INSERT INTO posts VALUES (404)").await, "FOREIGN KEY");
    cluster.must("DELETE FROM posts; DROP TABLE users").await;
    cluster.hosts.shut_down().await;
}
