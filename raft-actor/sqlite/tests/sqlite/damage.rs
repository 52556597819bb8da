//! Damage stops its member, wherever it is met.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use raft_actor::handle::{NotCompared, RepairOptions};
use raft_actor_sqlite::Statement;
use raft_test_support::wait::eventually_async;
use rusqlite::Connection;

use crate::cluster::{Cluster, assert_refused, command, with_schema};

const SCHEMA: &str = "CREATE TABLE t (v); CREATE INDEX by_v ON t (v); CREATE VIRTUAL TABLE words USING fts5(text)";

#[actix_rt::test]
async fn member_stops_at_damage_and_stays_stopped_until_its_database_is_rebuilt() {
    let mut cluster = Cluster::new(3);
    // Otherwise a state check might meet the damage first.
    cluster.adjust = |host| host.check_state_every(std::time::Duration::ZERO);
    cluster.restart_all(with_schema(SCHEMA)).await;
    cluster.must("INSERT INTO t VALUES ('milk')").await;
    for meets in ["query", "pragma", "command", "check", "snapshot"] {
        cluster.select("SELECT 1").await;
        cluster.hosts.stop(3).await;
        let file = cluster.state_dir(3).join("state.db");
        let root = Connection::open(&file).and_then(|db| {
            db.query_row("SELECT rootpage FROM sqlite_schema WHERE name = 'by_v'", [], |row| row.get::<_, u32>(0))
        });
        let at = u64::from(root.expect("it has the index") - 1) * 4096;
        File::options().write(true).open(&file).and_then(|file| file.write_all_at(&[0; 4096], at)).expect("a file");
        cluster.restart(3, with_schema(SCHEMA)).await;
        let damaged = cluster.node(3);
        damaged.read(Statement::new("SELECT 1")).await.expect("served").expect("the damage is not met yet");
        match meets {
            "query" => assert!(!matches!(
                damaged.read(Statement::new("SELECT v FROM t INDEXED BY by_v ORDER BY v")).await,
                Ok(Ok(_))
            )),
            "pragma" => assert!(!matches!(damaged.read(Statement::new("PRAGMA integrity_check")).await, Ok(Ok(_)))),
            "command" => drop(damaged.write(command("INSERT INTO t VALUES ('tea')")).await),
            "snapshot" => assert!(damaged.snapshot().await.is_err()),
            _ => {
                cluster.lead_with(1).await;
                let check = cluster.node(1).admin().check_state().await.expect("served");
                assert!(
                    !check.agree
                        && matches!(check.not_compared[&3.into()], NotCompared::NoDigest | NotCompared::NoAnswer),
                    "{check:?}"
                );
            }
        }
        assert_refused(Err::<(), _>(damaged.stopped().await), "move that directory away");
        cluster.hosts.stop(3).await;
        assert_refused(with_schema(SCHEMA)(&cluster.state_dir(3)).map(drop), "is damaged");
        fs::remove_dir_all(cluster.state_dir(3)).expect("it exists");
        cluster.restart(3, with_schema(SCHEMA)).await;
        cluster.assert_agreement().await;
    }
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn digest_shows_hidden_rowids_and_survives_a_failing_generated_column() {
    let mut cluster = Cluster::of_three(with_schema(SCHEMA)).await;
    cluster.must("INSERT INTO t VALUES ('no json')").await;
    cluster.must("ALTER TABLE t ADD COLUMN name AS (v ->> 'name')").await;
    assert_refused(cluster.run("SELECT name FROM t").await, "malformed JSON");
    cluster.assert_agreement().await;
    cluster.must("ALTER TABLE t DROP COLUMN name").await;
    cluster.assert_agreement().await;
    cluster.select("SELECT 1").await;
    cluster.hosts.stop(3).await;
    Connection::open(cluster.state_dir(3).join("state.db"))
        .and_then(|db| db.execute_batch("UPDATE t SET rowid = 7"))
        .expect("valid");
    cluster.restart(3, with_schema(SCHEMA)).await;
    // No client writes, so the member has to ask for the check itself.
    eventually_async("node 3 stops serving", async || cluster.node(3).status().cannot_apply.clone()).await;
    assert!(cluster.node(3).read(Statement::new("SELECT 1")).await.is_err());

    let repaired = cluster.any().admin().repair(2, RepairOptions::default()).await.expect("repaired");
    assert!(repaired.old_states.contains_key(&3.into()), "{repaired:?}");
    cluster.restart(3, with_schema(SCHEMA)).await;
    assert_eq!(cluster.select("SELECT rowid FROM t").await, "1");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn database_passes_no_verdict_whose_stop_cannot_be_recorded() {
    let mut cluster = Cluster::of_three(with_schema(SCHEMA)).await;
    cluster.must("INSERT INTO t VALUES ('milk')").await;
    cluster.assert_agreement().await;
    cluster.hosts.stop(3).await;
    let database = Connection::open(cluster.state_dir(3).join("state.db"));
    database.and_then(|db| db.execute_batch("UPDATE t SET v = 'tea'")).expect("valid");
    let network = cluster.hosts.local_network.clone().expect("it has one");
    network.isolate(3);
    cluster.restart(3, with_schema(SCHEMA)).await;
    let obstacle = cluster.hosts.data_dir(3).join("snapshots/1/written-state-record.tmp.tmp");
    fs::create_dir_all(obstacle.join("full")).expect("the name is free");
    network.rejoin(3);
    assert_refused(Err::<(), _>(cluster.node(3).stopped().await), "cannot record that a check has stopped it");

    fs::remove_dir_all(obstacle).expect("it exists");
    cluster.restart(3, with_schema(SCHEMA)).await;
    assert!(cluster.node(3).read(Statement::new("SELECT v FROM t")).await.is_err());
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn deleted_database_is_written_again_by_the_next_commit() {
    let mut cluster = Cluster::new(1);
    cluster.restart_all(with_schema("CREATE TABLE t (v)")).await;
    let directory = cluster.state_dir(1);
    for (count, name) in (1..).zip(["state.db", "state.db-wal", ""]) {
        let path = directory.join(name);
        if name.is_empty() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) }.expect("it exists");
        cluster.must("INSERT INTO t VALUES ('milk')").await;
        assert!(directory.join("state.db").exists() && directory.join("state.db-wal").exists(), "{name}");
        assert_eq!(cluster.select("SELECT count(*) FROM t").await, count.to_string());
        cluster.node(1).snapshot().await.expect("a new connection finds the database");
    }
    assert_refused(with_schema("CREATE TABLE t (v)")(&directory).map(drop), "in use by another process");
    cluster.restart(1, with_schema("CREATE TABLE t (v)")).await;
    assert_eq!(cluster.select("SELECT count(*) FROM t").await, "3");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn restarted_database_answers_stale_reads_without_a_majority() {
    let mut cluster = Cluster::new(3);
    cluster.adjust = |host| host.check_state_every(std::time::Duration::ZERO);
    cluster.restart_all(with_schema("CREATE TABLE t (v)")).await;
    cluster.must("INSERT INTO t VALUES ('milk')").await;
    let select = || Statement::new("SELECT v FROM t");
    cluster.node(3).read(select()).await.expect("all run").expect("it has the table");
    for id in [3, 2, 1] {
        cluster.hosts.stop(id).await;
    }
    cluster.restart(3, with_schema("CREATE TABLE t (v)")).await;
    let rows = cluster.node(3).read_local(select()).await.expect("it is back where it was").expect("it has the table");
    assert!(crate::cluster::text(&rows).contains("milk"));
    cluster.hosts.shut_down().await;
}
