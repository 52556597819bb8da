//! SQL that meets the library's own: flags, virtual tables, the catalog, and scripts that were written for `sqlite3`.

use std::path::Path;

use raft_actor_sqlite::Sqlite;

use crate::cluster::{Cluster, apply_alone, assert_refused, command, count_to, text, with_schema};

const LIKE_INDEX: &str = "CREATE TABLE t (a, b); CREATE INDEX i ON t (a) WHERE b LIKE 'a%'";
const FULL_TEXT: &str = "CREATE VIRTUAL TABLE f USING fts4(a, b, c, d, e, g, h, i, j, k); INSERT INTO f (a) VALUES ('a'); CREATE TABLE t (v)";

#[actix_rt::test]
async fn statement_that_would_stop_all_members_is_refused() {
    let deferred = "PRAGMA case_sensitive_like = ON; create table p (id integer primary key); create table c (p references p deferrable initially deferred)";
    let broken_trigger = "CREATE TABLE t (d); CREATE INDEX i ON t (d) WHERE d < datetime('now', 'subsec');
        CREATE TRIGGER u AFTER UPDATE ON t BEGIN INSERT INTO missing VALUES (1); END";
    for (schema, refused) in [
        (deferred, &[("INSERT INTO c VALUES (1)", "FOREIGN KEY")][..]),
        (broken_trigger, &[("INSERT INTO t VALUES ('2000')", "non-deterministic")]),
        (
            LIKE_INDEX,
            &[
                ("PRAGMA case_sensitive_like = ON; INSERT INTO t VALUES (1, 'Abc')", "case_sensitive_like"),
                ("CREATE TABLE u (v); PRAGMA case_sensitive_like = OFF; ALTER TABLE t ADD z", "case_sensitive_like"),
                (
                    "SAVEPOINT a; DROP INDEX i; PRAGMA case_sensitive_like = ON; ROLLBACK TO a; INSERT INTO t VALUES (1, 'Abc')",
                    "schema",
                ),
                ("ALTER TABLE t ADD c AS (lowr(a))", "no such function: lowr"),
                ("INSERT INTO t (a) SELECT max(rowid) FROM sqlite_schema", "differ between members"),
                ("CREATE VIRTUAL TABLE names USING fts5(name, content = sqlite_master)", "differ between members"),
            ],
        ),
        (
            FULL_TEXT,
            &[
                ("INSERT INTO t SELECT optimize(f) FROM f LIMIT 1", "by the statement itself"),
                ("SELECT length(matchinfo(f, printf('%.10000000c', 'x'))) FROM f WHERE f MATCH 'a'", "more than 2 GiB"),
            ],
        ),
    ] {
        let mut cluster = Cluster::new(1);
        cluster.restart(1, with_schema(schema)).await;
        for (sql, words) in refused {
            assert_refused(cluster.run(sql).await, words);
        }
        cluster.must("CREATE VIEW pragma_table_xinfo AS SELECT 1; CREATE TABLE pragma_user_version (v); CREATE TABLE json_each (v)").await;
        cluster.node(1).snapshot().await.expect("a snapshot");
        cluster.join(with_schema(schema)).await;
        cluster.assert_agreement().await;
        cluster.hosts.shut_down().await;
    }
    let place = tempfile::tempdir().expect("a directory");
    assert_refused(
        Sqlite::open(place.path(), &format!("{LIKE_INDEX}; PRAGMA case_sensitive_like = ON")).map(drop),
        "i is not valid",
    );
}

#[test]
fn recursion_with_growing_or_large_values_ends() {
    for step in ["path || '/name'", "printf('%.500000c', 'x')"] {
        let endless = format!(
            "WITH RECURSIVE p(path) AS (SELECT '' UNION ALL SELECT {step} FROM p) SELECT max(length(path)) FROM p"
        );
        assert_refused(apply_alone("", &endless), "was ended after");
    }
    let finite = format!("{} SELECT sum(length(printf('%.*c', 1000 * i, 'x'))) FROM n", count_to(100));
    assert_eq!(apply_alone("", &finite).as_deref(), Ok("5050000"));
}

#[test]
fn ordinary_statements_are_not_mistaken_for_harmful_ones() {
    let tree = "CREATE TABLE n (id INTEGER PRIMARY KEY, up REFERENCES n ON DELETE CASCADE); CREATE TABLE o (n REFERENCES n ON DELETE CASCADE);
        INSERT INTO n VALUES (1, NULL), (2, 1)";
    let content =
        "CREATE TABLE docs_content (body); CREATE VIRTUAL TABLE docs USING fts5(body, content = 'docs_content')";
    let areas =
        "CREATE TABLE t (a); CREATE VIRTUAL TABLE r USING rtree(id, x, y); INSERT INTO r VALUES (1, 2, 3); ANALYZE";
    for (schema, sql) in [
        (tree, "DROP TABLE n"),
        (tree, "/* a rebuild */ -- of n\nPRAGMA foreign_keys = OFF; DELETE FROM n"),
        ("CREATE VIRTUAL TABLE dates USING fts5(a)", "CREATE TABLE t AS SELECT date('now')"),
        (content, "INSERT INTO docs_content VALUES ('a')"),
        (areas, "ALTER TABLE t ADD b; INSERT INTO r VALUES (2, 3, 4)"),
        (r#"CREATE TABLE t ("opens 9:30")"#, "CREATE TABLE u AS SELECT * FROM t"),
    ] {
        apply_alone(schema, sql).expect(sql);
    }
    assert_refused(apply_alone(FULL_TEXT, "DELETE FROM f_content"), "may not be modified");
}

#[actix_rt::test]
async fn restarted_member_writes_the_same_full_text_index() {
    let build = with_schema("CREATE VIRTUAL TABLE f USING fts5(a, content = '', contentless_delete = 1)");
    let mut cluster = Cluster::of_three(build).await;
    cluster.must("INSERT INTO f (rowid, a) VALUES (1, '')").await;
    assert_eq!(cluster.select("SELECT count(*) FROM f('two')").await, "0");
    cluster.restart(3, build).await;
    cluster.must("INSERT INTO f (rowid, a) VALUES (2, 'two')").await;
    assert_eq!(cluster.select("PRAGMA integrity_check").await, "ok");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn dump_is_a_schema_and_scripts_switch_foreign_keys() {
    let dump = "PRAGMA foreign_keys=OFF; BEGIN TRANSACTION;
        CREATE TABLE c (p REFERENCES p ON UPDATE CASCADE ON DELETE CASCADE); INSERT INTO c VALUES (2);
        CREATE TABLE p (id INTEGER PRIMARY KEY AUTOINCREMENT, v); INSERT INTO p VALUES (2, 'two'), (3, 'three');
        REPLACE INTO p VALUES (2, 'second'); CREATE TABLE built AS SELECT sqlite_version();
        PRAGMA writable_schema=ON;
        INSERT INTO sqlite_schema (type, name, tbl_name, rootpage, sql) VALUES ('table', 'f', 'f', 0, 'CREATE VIRTUAL TABLE f USING fts4(a, matchinfo=fts3)');
        CREATE TABLE IF NOT EXISTS 'f_content' (docid INTEGER PRIMARY KEY, 'c0a');
        CREATE TABLE IF NOT EXISTS 'f_segments' (blockid INTEGER PRIMARY KEY, block BLOB);
        CREATE TABLE IF NOT EXISTS 'f_segdir' (level INTEGER, idx INTEGER, start_block INTEGER, leaves_end_block INTEGER, end_block INTEGER, root BLOB, PRIMARY KEY (level, idx));
        CREATE TABLE IF NOT EXISTS 'f_stat' (id INTEGER PRIMARY KEY, value BLOB);
        CREATE TABLE IF NOT EXISTS sqlite_sequence (name, seq); DELETE FROM sqlite_sequence; INSERT INTO sqlite_sequence VALUES ('p', 9);
        PRAGMA writable_schema=OFF; COMMIT;";
    let build = |directory: &Path| {
        Sqlite::open(directory, dump)?.with_migrations(["PRAGMA foreign_keys = ON; UPDATE p SET id = id - 1"])
    };
    let cluster = Cluster::of_three(build).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    cluster.must("INSERT INTO p (v) VALUES ('next'); INSERT INTO f VALUES ('word')").await;
    assert_eq!(
        cluster.select("SELECT v, (SELECT max(id) FROM p), a FROM c JOIN p ON id = c.p, f WHERE f MATCH 'word'").await,
        "second|10|word"
    );
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn new_database_gets_the_newest_revision() {
    let mut cluster = Cluster::new(3);
    cluster.restart_all(with_schema("CREATE TABLE t (a)")).await;
    cluster.any().watch().wait_for(|status| status.revision == raft_actor::revision::NEWEST).await.expect("it runs");
    cluster.must("INSERT INTO t VALUES (1)").await;
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn old_log_with_statistics_replays_and_the_flags_of_the_schema_last() {
    let build = with_schema("-- exact\nPRAGMA case_sensitive_like = ON; CREATE TABLE t (a); CREATE INDEX i ON t (a)");
    let mut cluster = Cluster::new(3);
    cluster.adjust = |host| host.commands_version_max(0);
    cluster.restart_all(build).await;
    cluster
        .must("INSERT INTO t SELECT count(*) FROM sqlite_schema; ANALYZE; CREATE TABLE k (x REFERENCES raft_records)")
        .await;
    cluster.must("DROP TABLE k").await;
    cluster.hosts.stop(3).await;
    std::fs::remove_dir_all(cluster.state_dir(3)).expect("it exists");
    cluster.adjust = |host| host;
    cluster.restart_all(build).await;
    cluster
        .any()
        .watch()
        .wait_for(|status| status.revision == raft_actor::revision::SQL_FUNCTIONS)
        .await
        .expect("it runs");
    cluster.must("INSERT INTO t VALUES ('a' LIKE 'A')").await;
    assert_eq!(cluster.select("SELECT a, 'a' LIKE 'A' FROM t ORDER BY rowid").await, "3|0, 0|0");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

/// The leader applies these in large batches, and the restarted member in others.
#[actix_rt::test]
async fn commands_in_one_batch_act_as_if_each_were_alone() {
    let build = with_schema(
        "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE, r DEFAULT (random())); CREATE TABLE c (p REFERENCES t);
         CREATE VIRTUAL TABLE f USING fts5(a)",
    );
    let mut cluster = Cluster::of_three(build).await;
    cluster.lead_with(1).await;
    cluster.hosts.stop(3).await;
    let odd = [
        ("INSERT OR ROLLBACK INTO t (v) VALUES (0)", false),
        ("SAVEPOINT a; INSERT INTO c VALUES (1)", true),
        ("ROLLBACK TO a", false),
        ("PRAGMA defer_foreign_keys = ON; INSERT INTO c VALUES (-1)", false),
        ("PRAGMA foreign_keys = OFF; INSERT INTO c VALUES (-1); DELETE FROM c WHERE p < 0", true),
        ("INSERT INTO f VALUES ('a'); CREATE TABLE IF NOT EXISTS u (v); ANALYZE", true),
        ("INSERT INTO c VALUES (1); SELECT nothing_there", false),
    ];
    let insert =
        |v: usize| (format!("INSERT INTO t (v) VALUES ({v} + last_insert_rowid() + changes()) RETURNING r"), true);
    let odd = |at: usize| odd.get(at % 8).map_or_else(|| insert(1_000 + at), |(sql, is_ok)| (sql.to_string(), *is_ok));
    let all = Vec::from_iter((0..64).flat_map(|at| {
        [insert(2 * at), insert(2 * at + 1), odd(at), odd(at + 1)].into_iter().take(3 + usize::from(at % 8 == 1))
    }));
    let mut returned = Vec::new();
    for (write, (sql, is_ok)) in
        Vec::from_iter(all.iter().map(|(sql, _)| cluster.node(1).write(command(sql)))).into_iter().zip(&all)
    {
        let result = write.await.expect("served");
        assert_eq!(result.is_ok(), *is_ok, "{sql}: {result:?}");
        returned.extend(result.ok().filter(|_| sql.ends_with("RETURNING r")).map(|rows| text(&rows[0])));
    }
    cluster.restart(3, build).await;
    assert_eq!(cluster.select("SELECT r FROM t ORDER BY id").await, returned.join(", "));
    assert_eq!(cluster.select("SELECT count(*), (SELECT count(*) FROM f) FROM c").await, "8|8");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}
