//! An error that every member gets is a refusal, and stops no member.

use raft_actor::{StateMachine, check_on_disk};
use raft_actor_sqlite::{Sqlite, Statement};

use crate::cluster::{Cluster, apply_alone, assert_refused, command, count_to, with_schema};

const SCHEMA: &str = "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE);
    CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED)";

const ACCEPTED: [&str; 14] = [
    "INSERT INTO t (v) VALUES (1), (x'00ff'), (1.5), ('text') RETURNING *",
    "INSERT INTO child VALUES (99); INSERT INTO t VALUES (99, 9)",
    "CREATE VIRTUAL TABLE words USING fts5(text); INSERT INTO words VALUES ('a b')",
    "ALTER TABLE t ADD COLUMN w NOT NULL DEFAULT 0; ALTER TABLE t RENAME COLUMN w TO x",
    "DELETE FROM child; DELETE FROM t WHERE id = 99",
    "SAVEPOINT a; INSERT INTO t (v) VALUES (5); RELEASE a",
    "INSERT INTO words VALUES ('c'); SELECT * FROM words('c')",
    "CREATE INDEX i ON t (x); ANALYZE",
    "ALTER TABLE child RENAME TO kid",
    "CREATE VIRTUAL TABLE areas USING rtree(id, low, high); INSERT INTO areas VALUES (1, sqrt(4), 9)",
    "CREATE VIRTUAL TABLE old_words USING fts4(text); INSERT INTO old_words VALUES (hex(randomblob(3000)))",
    "INSERT INTO t (v) VALUES (random()), (CURRENT_TIMESTAMP), (last_insert_rowid() || changes() || total_changes())",
    "PRAGMA user_version = 7; SELECT * FROM sqlite_schema WHERE 0",
    "INSERT INTO old_words SELECT value FROM json_each('[1, 2]'); DROP TABLE areas",
];
/// Commands, and words of their errors.
const REFUSED: [(&str, &str); 25] = [
    ("INSERT INTO t (v) VALUES (7); INSERT OR ROLLBACK INTO t (v) VALUES (7)", "UNIQUE"),
    ("INSERT OR FAIL INTO t (v) VALUES (8), (8)", "UNIQUE"),
    ("INSERT INTO child VALUES (404)", "FOREIGN KEY"),
    ("INSERT INTO t (v) VALUES (9); COMMIT", "one transaction by itself"),
    ("DELETE FROM Raft_Records", "belongs to the library"),
    ("SELECT * FROM raft_sqlite_settings", "belongs to the library"),
    ("CREATE TABLE x (key REFERENCES raft_records (nothing_there))", "belongs to the library"),
    ("CREATE TEMP TABLE x (a)", "temporary tables"),
    ("CREATE TABLE temp.x (a)", "temporary tables"),
    ("PRAGMA foreign_keys = OFF", "lasts for one command"),
    ("PRAGMA writable_schema = ON", "is not available"),
    ("ATTACH ':memory:' AS other", "no ATTACH"),
    ("VACUUM", "cannot VACUUM"),
    ("SELECT printf('%.20000000c', 'x')", "more than 16 MiB"),
    ("SELECT randomblob(1e12)", "too big"),
    ("INSERT INTO t (v) VALUES (sqlite_version())", "only a query"),
    ("INSERT INTO t (v) SELECT count(*) FROM dbstat", "only a query"),
    ("INSERT INTO t (v) SELECT * FROM pragma_data_version", "not authorized"),
    ("INSERT INTO t (v) SELECT * FROM pragma_page_count", "only a query"),
    ("INSERT INTO t (v) SELECT rootpage FROM sqlite_schema", "differ between members"),
    ("CREATE TABLE x AS SELECT name FROM sqlite_schema", "differ between members"),
    ("CREATE TABLE x AS SELECT v, v, v, v, v, v FROM t", "names of their own"),
    ("CREATE TABLE m (a);INSERT INTO m VALUES (1)", "holds one statement"),
    ("-- nothing", "is empty"),
    ("INSERT INTO t VALUES (9223372036854775807, 'last'); INSERT INTO t (v) VALUES ('next')", "no id is left"),
];

#[test]
fn keeps_the_contract_of_a_state_machine_on_disk() {
    let refused = REFUSED.iter().map(|(sql, _)| sql);
    let commands = ACCEPTED[..3].iter().chain(refused).chain(&ACCEPTED[3..]).map(|sql| command(sql));
    check_on_disk(with_schema(SCHEMA), commands, command("SAVEPOINT a; SELECT * FROM t"));
}

#[test]
fn each_refusal_gives_its_reason() {
    for (sql, words) in REFUSED {
        assert_refused(apply_alone(SCHEMA, sql), words);
    }
}

#[test]
fn directory_is_locked_and_queries_cannot_write() {
    let directory = tempfile::tempdir().expect("a directory");
    let db = Sqlite::open(directory.path(), SCHEMA).expect("opens");
    assert_refused(Sqlite::open(directory.path(), SCHEMA).map(drop), "in use");
    assert_refused(db.query(Statement::new("VACUUM INTO ?").bind(directory.path().join("copy").to_str())), "authoriz");
    assert_refused(db.query(Statement::new("INSERT INTO t (v) VALUES (1)")), "a query cannot write");
    assert_refused(db.query(Statement::new("PRAGMA case_sensitive_like = ON")), "a query cannot use");
    assert!(db.query(Statement::new("SELECT * FROM t")).expect("a query").rows.is_empty());
}

#[test]
fn deep_statements_do_not_overflow_the_stack() {
    let tables = Vec::from_iter((1..20_000).map(|at| format!("t{at} AS (SELECT * FROM t{})", at - 1)));
    let chain = |count: usize| format!("WITH t0 AS (SELECT 1), {} SELECT * FROM t{count}", tables[..count].join(", "));
    assert!(apply_alone("", &chain(tables.len())).is_err());
    assert_eq!(apply_alone("", &chain(190)).as_deref(), Ok("1"));
    let like = |count: usize| format!("SELECT '{}' LIKE '{}'", "a".repeat(count), "%a".repeat(count));
    assert_eq!(apply_alone("", &like(2_500)).as_deref(), Ok("1"));
    assert_refused(apply_alone("", &like(25_000)), "too complex");
    assert_refused(apply_alone("", &"SELECT 1;".repeat(100_000)), "holds one statement");
    let endless = "CREATE TABLE t (v); CREATE TRIGGER again AFTER INSERT ON t BEGIN INSERT INTO t VALUES (1); END";
    assert_refused(apply_alone(endless, "PRAGMA recursive_triggers = ON; INSERT INTO t VALUES (1)"), "nested too deep");
}

#[actix_rt::test]
async fn ordinary_statements_stop_no_member_by_either_rules() {
    for has_old_rules in [true, false] {
        let mut cluster = Cluster::new(3);
        cluster.adjust = if has_old_rules { |host| host.commands_version_max(0) } else { |host| host };
        cluster.restart_all(with_schema(SCHEMA)).await;
        cluster.must("INSERT INTO t VALUES (1, 'a'); INSERT INTO child VALUES (1)").await;
        assert_eq!(cluster.run("SELECT sqrt(4)").await.is_err(), has_old_rules);

        // The drop counts a violation that the rename does not take back, although no key is broken in the end.
        let rebuild = "CREATE TABLE new (id INTEGER PRIMARY KEY AUTOINCREMENT, v); INSERT INTO new SELECT * FROM t; DROP TABLE t; \
                       ALTER TABLE new RENAME TO t";
        assert_eq!(cluster.run(rebuild).await.expect_err("COMMIT refuses it").code, 787);

        cluster.must("CREATE VIRTUAL TABLE words USING fts5(v, content = t, content_rowid = id)").await;
        let delete = cluster.run("INSERT INTO words (words, rowid, v) VALUES ('delete', 1, 'a')").await;
        assert_refused(delete, "Rebuild the index");

        cluster.must("INSERT INTO t VALUES (9223372036854775807, 'last')").await;
        assert_refused(cluster.run("INSERT INTO t (v) VALUES ('next')").await, "no id is left");
        cluster.must("UPDATE t SET id = 2 WHERE v = 'last'; UPDATE sqlite_sequence SET seq = 2; INSERT INTO t (v) VALUES ('next')").await;

        cluster.restart_all(with_schema(SCHEMA)).await;
        assert_eq!(cluster.select("SELECT * FROM t ORDER BY id").await, "1|a, 2|last, 3|next");
        cluster.assert_agreement().await;
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn command_that_runs_away_ends_alike_on_all_members() {
    let schema = "CREATE TABLE t (v); CREATE VIRTUAL TABLE words USING fts5(text)";
    let limit = |steps| move |directory: &std::path::Path| Ok(Sqlite::open(directory, schema)?.with_steps_max(steps));
    let mut cluster = Cluster::of_three(limit(u64::MAX)).await;
    cluster.restart(1, limit(1_000_000)).await;
    cluster.lead_with(1).await;
    for endless in
        ["SELECT count(*) FROM n", "INSERT INTO t SELECT i FROM n", "INSERT INTO t SELECT zeroblob(1000000 + i) FROM n"]
    {
        assert_refused(cluster.run(&format!("{} {endless}", count_to(-1))).await, "ended after 1000000 steps");
    }
    // Search the largest command that passes, while one member's caches are cold each time.
    let mut passes = 1;
    let mut fails = 1 << 17;
    while fails - passes > 1 {
        let middle = (passes + fails) / 2;
        cluster.restart(3, limit(u64::MAX)).await;
        let result = cluster
            .run(&format!("INSERT INTO words VALUES ('a'); {} INSERT INTO t SELECT count(*) FROM n", count_to(middle)))
            .await;
        *if result.is_ok() { &mut passes } else { &mut fails } = middle;
    }
    assert!((10_000..100_000).contains(&passes), "{passes}");
    assert_eq!(cluster.select("SELECT max(v) FROM t").await, passes.to_string());
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn acknowledged_rows_survive_refusals_a_snapshot_and_a_restart() {
    let mut cluster = Cluster::new(3);
    cluster.adjust = |host| host.log_tail(0);
    cluster.restart_all(with_schema(SCHEMA)).await;
    let insert =
        |n: i64| vec![Statement::new("INSERT OR ROLLBACK INTO t (v) VALUES (?)").bind(if n % 4 == 0 { 0 } else { n })];
    let mut acknowledged = 0;
    for write in Vec::from_iter((0..160).map(|n| raft_actor::RaftClient::apply_once(cluster.any(), insert(n)))) {
        acknowledged += i64::from(write.await.expect("served").is_ok());
    }
    assert_eq!(acknowledged, 121);
    for sql in ACCEPTED
        .map(|sql| sql.replace("99", "999").replace("(1), ", "").replace("(5)", "(-5)").replace("999, 9)", "999, -9)"))
    {
        cluster.must(&sql).await;
    }
    cluster.lead_with(1).await;
    cluster.node(1).snapshot().await.expect("a snapshot");
    let joined = cluster.join(with_schema(SCHEMA)).await;
    cluster.restart(joined, with_schema(SCHEMA)).await;
    assert_eq!(cluster.select("SELECT count(*) FROM t").await, "128");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}
