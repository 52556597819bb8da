//! Tests the state machine alone, and in clusters.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::{ApplyContext, DesiredMembership, LocalCluster, RaftClient, StateMachine, check_on_disk};
use raft_actor_sqlite::{Sqlite, Statement, Value};

const SCHEMA: &str = "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE);
    CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED)";
const PATIENCE: Duration = Duration::from_secs(60);

const ACCEPTED: [&str; 9] = [
    "INSERT INTO t (v) VALUES (1), (x'00ff'), (1.5), ('text') RETURNING *",
    "INSERT INTO child VALUES (99); INSERT INTO t VALUES (99, 9)",
    "CREATE VIRTUAL TABLE words USING fts5(text); INSERT INTO words VALUES ('a b')",
    "ALTER TABLE t ADD COLUMN w NOT NULL DEFAULT 0; ALTER TABLE t RENAME COLUMN w TO x",
    "DELETE FROM child; DELETE FROM t WHERE id = 99",
    "SAVEPOINT a; INSERT INTO t (v) VALUES (5); RELEASE a",
    "INSERT INTO words VALUES ('c'); SELECT * FROM words('c')",
    "CREATE INDEX i ON t (x); ANALYZE",
    "ALTER TABLE child RENAME TO kid",
];
const REFUSED: [&str; 11] = [
    "INSERT INTO t (v) VALUES (7); INSERT OR ROLLBACK INTO t (v) VALUES (7)",
    "INSERT OR FAIL INTO t (v) VALUES (8), (8)",
    "INSERT INTO child VALUES (404)",
    "INSERT INTO t (v) VALUES (9); COMMIT",
    "DELETE FROM Raft_Records",
    "CREATE TEMP TABLE x (a)",
    "CREATE TABLE temp.x (a)",
    "PRAGMA foreign_keys = OFF",
    "ATTACH ':memory:' AS other",
    "VACUUM",
    "SELECT zeroblob(20000000)",
];

fn command(sql: &str) -> Vec<Statement> {
    sql.split("; ").map(Statement::new).collect()
}

#[test]
fn keeps_the_contract_of_a_state_machine_on_disk() {
    let commands = ACCEPTED[..3].iter().chain(&REFUSED).chain(&ACCEPTED[3..]).map(|sql| command(sql));
    check_on_disk(|directory| Sqlite::open(directory, SCHEMA), commands, command("SAVEPOINT a; SELECT * FROM t"));
}

#[test]
fn refuses_what_would_break_the_replication() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut db = Sqlite::open(directory.path(), SCHEMA).expect("opens");
    assert!(Sqlite::open(directory.path(), SCHEMA).is_err_and(|error| error.to_string().contains("in use")));
    for sql in REFUSED {
        assert!(db.apply(&mut ApplyContext::for_test(1, Duration::ZERO), command(sql)).is_err(), "{sql}");
    }
    let copy = Statement::new("VACUUM INTO ?").bind(directory.path().join("copy").to_str());
    assert!(db.query(copy).is_err() && db.query(Statement::new("INSERT INTO t (v) VALUES (1)")).is_err());
    assert!(db.query(Statement::new("SELECT * FROM t")).expect("a query").rows.is_empty());
}

/// The nodes have the directories 1, 2, 3 and 4, which every further start uses again.
async fn start(place: &Path) -> LocalCluster<Sqlite> {
    let (place, starts) = (place.to_owned(), AtomicU64::new(1));
    let open = move || {
        Sqlite::open(place.join(starts.fetch_add(1, Ordering::Relaxed).min(4).to_string()), SCHEMA).expect("opens")
    };
    LocalCluster::<Sqlite>::builder(3).durable().log_tail(0).start(open).await.expect("starts")
}

#[actix_rt::test]
async fn acknowledged_rows_survive_refusals_a_snapshot_and_a_restart() {
    let place = tempfile::tempdir().expect("a directory");
    let mut cluster = start(place.path()).await;
    let raft = cluster.leader().await.with_timeout(PATIENCE);
    let insert =
        |n: i64| vec![Statement::new("INSERT OR ROLLBACK INTO t (v) VALUES (?)").bind(if n % 4 == 0 { 0 } else { n })];
    let mut acknowledged = 0;
    for write in Vec::from_iter((0..160).map(|n| raft.apply_once(insert(n)))) {
        acknowledged += i64::from(write.await.expect("served").is_ok());
    }
    assert_eq!(acknowledged, 121);

    raft.snapshot().await.expect("a snapshot");
    cluster.join(4).await.expect("starts");
    raft.change_membership(DesiredMembership::of_voters([1, 2, 3, 4]).address(4, "local:4")).await.expect("served");
    cluster.stop(4).await;
    cluster.restart(4).await.expect("its records are complete");
    for member in cluster.running() {
        let count = member.with_timeout(PATIENCE).read(Statement::new("SELECT count(*) FROM t")).await;
        assert_eq!(count.expect("served").expect("a query").rows, [[Value::Integer(121)]]);
    }
    let check = raft.admin().check_state().await.expect("served");
    assert!(check.agree && check.digests.len() == 4, "{check:?}");
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn check_finds_a_random_number() {
    let place = tempfile::tempdir().expect("a directory");
    let cluster = start(place.path()).await;
    let raft = cluster.leader().await.with_timeout(PATIENCE);
    for sql in ACCEPTED {
        raft.apply_once(command(sql)).await.expect("served").expect(sql);
    }
    let values = [Value::Null, 7.into(), 7.0.into(), "a".into(), b"a".to_vec().into()];
    let select = values.iter().cloned().fold(Statement::new("SELECT ?, ?, ?, ?, ?"), Statement::bind);
    assert_eq!(raft.apply_once(vec![select]).await.expect("served").expect("valid")[0].rows, [values]);
    assert!(raft.admin().check_state().await.expect("served").agree);
    raft.apply_once(command("INSERT INTO t (v) VALUES (random())")).await.expect("served").expect("valid");
    assert_eq!(raft.admin().check_state().await.expect("served").diverged.len(), 3);
    cluster.shutdown().await;
}
