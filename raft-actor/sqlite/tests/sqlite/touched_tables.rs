//! A command or a migration pays for what it touches, and is judged by that.

use std::path::Path;

use raft_actor::{StateMachine, revision};
use raft_actor_sqlite::{Sqlite, Statement};
use raft_test_support::length::scaled;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::cluster::{Alone, apply_alone, assert_refused, command, count_to, with_schema};

const OLD: u32 = revision::SQL_FUNCTIONS - 1;

/// Returns why a migration is refused, if one is.
fn migrate(revision: u32, schema: &str, scripts: &[&str]) -> Result<(), String> {
    let mut alone = Alone::new(revision, |directory: &Path| Sqlite::open(directory, schema)?.with_migrations(scripts));
    if alone.lead() as usize == scripts.len() {
        return Ok(());
    }
    Err(alone.db.query(Statement::new("SELECT * FROM missing")).expect_err("it is missing").message)
}

/// The earlier revision opens a new connection after each write to a virtual table.
#[test]
fn virtual_tables_get_the_bytes_that_new_connections_would_write() {
    let modules = [
        "fts5(a, b)",
        "fts5(a, b, content = '', contentless_delete = 1)",
        "fts5(a, b, prefix = 2, detail = none)",
        "fts4(a, b)",
        "fts3(a, b)",
        "rtree(id, a, b)",
    ];
    let writes = [
        "INSERT INTO f (a, b) VALUES ('', '')",
        "INSERT INTO f (a, b) VALUES ('# word', '99 #')",
        "INSERT INTO f (rowid, a, b) VALUES (#, '1', '99 more#')",
        "REPLACE INTO f (rowid, a, b) VALUES (#, '', '#')",
        "INSERT INTO f (a, b) SELECT id, '99 ' || hex(randomblob(900)) FROM t",
        "UPDATE f SET a = '#', b = '99' WHERE rowid % 9 = #",
        "DELETE FROM f WHERE rowid = #",
        "INSERT INTO t VALUES (#, NULL)",
        "INSERT INTO t VALUES (NULL, #)",
        "SELECT count(*) FROM f",
    ];
    let settings =
        ["(f) VALUES ('optimize')", "(f) VALUES ('automerge=#')", "(f, rank) VALUES ('secure-delete', # % 2)"];
    for (seed, module) in (0..).zip(modules) {
        let schema = format!(
            "CREATE VIRTUAL TABLE f USING {module}; CREATE TABLE t (id INTEGER PRIMARY KEY, up REFERENCES t DEFERRABLE INITIALLY DEFERRED)"
        );
        let [mut old, mut new] = [OLD, revision::NEWEST].map(|revision| Alone::new(revision, with_schema(&schema)));
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        for _ in 0..scaled(150).max(60) {
            let count = rng.random_range(1..=3);
            let statements = Vec::from_iter((0..count).map(|_| {
                let setting = format!("INSERT INTO f {}", settings.choose(&mut rng).expect("there is one"));
                let sql =
                    if rng.random_ratio(1, 20) { &*setting } else { writes.choose(&mut rng).expect("there is one") };
                Statement::new(sql.replace('#', &rng.random_range(0..30).to_string()))
            }));
            let results = [&mut old, &mut new].map(|alone| alone.apply(statements.clone()).map_err(|error| error.code));
            assert_eq!(results[0], results[1], "{module}: {statements:?}");
            for table in ["f_data", "f_idx", "f_segdir", "f_stat", "f_node"] {
                let rows = [&old, &new].map(|alone| alone.db.query(Statement::new(format!("SELECT * FROM {table}"))));
                assert!(rows[0] == rows[1], "{module}: {table} differs after {statements:?}");
            }
        }
    }
}

#[test]
fn large_rows_use_up_only_their_own_steps() {
    let schema = format!(
        "CREATE TABLE pages (id INTEGER PRIMARY KEY, parent, archived, body); CREATE INDEX children ON pages (parent);
         {} INSERT INTO pages SELECT i, i / 2, 0, zeroblob(iif(i % 1000 = 7, 3000000, 50)) FROM n",
        count_to(3_000)
    );
    let tree =
        "WITH RECURSIVE tree (id) AS (SELECT 1 UNION ALL SELECT pages.id FROM pages JOIN tree ON parent = +tree.id)";
    for write in ["UPDATE pages SET archived = date('now')", "INSERT INTO pages (body) SELECT body FROM pages"] {
        let sql = format!("{tree} {write} WHERE id IN tree");
        assert_refused(Alone::new(OLD, with_schema(&schema)).apply(command(&sql)), "was ended after");
        assert_eq!(
            Alone::new(revision::NEWEST, with_schema(&schema)).apply(command(&sql)).expect(write)[0].changed,
            3_000
        );
    }
    let constant = format!("{} SELECT sum(instr(printf('%.100000c', 'x'), i)) FROM n", count_to(10_000));
    assert_refused(apply_alone("", &constant), "was ended after");
}

#[test]
fn large_row_may_lie_at_any_step() {
    let schema =
        format!("CREATE TABLE t (id INTEGER PRIMARY KEY, body); {} INSERT INTO t SELECT i, '' FROM n", count_to(1_500));
    let mut alone =
        Alone::new(revision::NEWEST, |directory: &Path| Ok(Sqlite::open(directory, &schema)?.with_steps_max(0)));
    let scan = format!("{} SELECT sum(length(upper(body))) FROM n CROSS JOIN t ON id = i", count_to(1_500));
    for id in [1].into_iter().chain(700..750) {
        let fill = format!("UPDATE t SET body = iif(id = {id}, printf('%.100000c', 'x'), ''); {scan}");
        assert_eq!(alone.apply(command(&fill)).expect(&fill)[1].parse(), Ok(vec![100_000]));
    }
}

#[test]
fn write_by_a_select_cannot_fail_the_commit() {
    let schema = "CREATE VIRTUAL TABLE f USING fts4(a);
        CREATE TABLE c (level, idx, FOREIGN KEY (level, idx) REFERENCES f_segdir DEFERRABLE INITIALLY DEFERRED)";
    let mut alone = Alone::new(revision::NEWEST, with_schema(schema));
    for sql in ["INSERT INTO f VALUES ('a')", "INSERT INTO f VALUES ('b')", "INSERT INTO c VALUES (0, 1)"] {
        alone.apply(command(sql)).expect(sql);
    }
    assert_refused(alone.apply(command("SELECT optimize(f) FROM f LIMIT 1")), "FOREIGN KEY");
}

#[test]
fn migration_checks_the_keys_that_it_can_have_broken() {
    let schema = "CREATE TABLE P (id); CREATE UNIQUE INDEX ids ON p (id); CREATE TABLE c (p REFERENCES p (id)); CREATE TABLE o (id UNIQUE);
        INSERT INTO p VALUES (1); INSERT INTO c VALUES (1); INSERT INTO o VALUES (2)";
    for script in [
        "DELETE FROM p",
        "UPDATE c SET p = 2; ALTER TABLE c RENAME TO d",
        "DELETE FROM p; ALTER TABLE p RENAME TO q",
        "DROP TABLE p",
        "DROP INDEX ids",
        "ALTER TABLE o ADD p DEFAULT 5 REFERENCES p (id)",
        "PRAGMA legacy_alter_table = ON; ALTER TABLE p RENAME TO q; ALTER TABLE o RENAME TO p",
        "CREATE TRIGGER t AFTER DELETE ON o BEGIN DELETE FROM p; END; DELETE FROM o",
    ] {
        assert_refused(
            migrate(revision::NEWEST, schema, &[script]).map_err(|reason| reason.to_lowercase()),
            "foreign key",
        );
    }
    // Any look at `c` fails, because its parent has no such key.
    let unreadable = "CREATE TABLE p (id); CREATE TABLE c (p REFERENCES p (id))";
    let script = ["ALTER TABLE p ADD name; CREATE TABLE o (id)"];
    assert_refused(migrate(OLD, unreadable, &script), "foreign key mismatch");
    assert_eq!(migrate(revision::NEWEST, unreadable, &script), Ok(()));
}

#[test]
fn migration_may_keep_what_can_never_work_but_not_add_it() {
    let local = "CREATE TABLE u (id, at DEFAULT (DATETIME('now', 'localtime')))";
    for (script, words) in [
        (local, "u uses 'localtime'"),
        ("CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET a = date(a, 'localtime'); END", "r uses 'localtime'"),
        ("CREATE TABLE u (at CHECK (at < date('now')))", "'now' in an index"),
        ("CREATE TABLE u (at CHECK (at < unixepoch()))", "'now' in an index"),
        ("CREATE TABLE u (id DEFAULT (gen_uuid()))", "gen_uuid()"),
        ("CREATE TRIGGER r AFTER DELETE ON t BEGIN SELECT now(); END", "now()"),
    ] {
        assert_eq!(migrate(OLD, "CREATE TABLE t (a)", &[script]), Ok(()));
        let refused = migrate(revision::NEWEST, "CREATE TABLE t (a)", &["", script, ""]);
        assert_refused(refused.clone(), "migration 2 was refused");
        assert_refused(refused, words);
    }
    let rebuild = format!("{}; DROP TABLE u; ALTER TABLE v RENAME TO u", local.replace("u (id,", "v (id, more,"));
    let harmless = "CREATE TABLE zones (name DEFAULT 'localtime', at DEFAULT (date('now'))); CREATE VIEW w AS SELECT date('now', 'localtime')";
    assert_eq!(
        migrate(revision::NEWEST, local, &["ALTER TABLE u ADD b", &rebuild, "ALTER TABLE u RENAME TO x", harmless]),
        Ok(())
    );
    assert_eq!(migrate(revision::NEWEST, local, &["ALTER TABLE u RENAME TO old", local]), Ok(()));
    let regexp = "CREATE TABLE t (a); CREATE TRIGGER r AFTER DELETE ON t BEGIN SELECT old.a REGEXP 'x'; END";
    assert_eq!(migrate(revision::NEWEST, regexp, &["CREATE INDEX i ON t (date((a)))"]), Ok(()));
    assert_eq!(migrate(revision::NEWEST, "", &[local, "ALTER TABLE u DROP at"]), Ok(()));
}
