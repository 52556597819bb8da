//! Sends generated schemas and statements to members that restart and join, and compares their rows with those of plain SQLite.
//!
//! `RAFT_TEST_SEED=N` begins with another seed than 0.

use std::path::Path;

use raft_actor::{RaftClient, StateMachine};
use raft_actor_sqlite::{Function, Sqlite, Statement, Value};
use raft_test_support::length::scaled;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rusqlite::Connection;
use rusqlite::config::DbConfig;
use rusqlite::types::ValueRef;

use crate::cluster::{Alone, Cluster};

const TABLES: [&str; 3] = ["t0", "t1", "t2"];
const COMMANDS: usize = 150;
/// The words of the refusals that plain SQLite does not have.
const OWN_REFUSALS: [&str; 2] = ["at random", "would delete or change"];
const VALUES: [&str; 21] = [
    "NULL",
    "0",
    "1",
    "2",
    "3",
    "4",
    "5",
    "-1",
    "1.5",
    "-0.0",
    "1e308",
    "9e999",
    "9223372036854775807",
    "9223372036854775806",
    "-9223372036854775808",
    "''",
    "'a b'",
    "'B c ü'",
    "'2024-02-29'",
    "x'00ff'",
    "printf('%.5000c', 'x')",
];

/// What a function reads after its statements, and writes into `log`.
const SUMMARY: &str = "SELECT (SELECT count(*) FROM t0) + 100 * (SELECT count(*) FROM log)";

const RUN_AND_LOG: Function<Vec<String>, ()> = Function::new("run and log", |db, statements| {
    statements.iter().try_for_each(|sql| db.run(Statement::new(sql)).map(drop))?;
    let summary: Option<i64> = db.run(Statement::new(SUMMARY))?.parse_first()?;
    db.run(Statement::new("INSERT INTO log VALUES (?, 'function')").bind(summary)).map(drop)
});

struct Generator(ChaCha8Rng);

impl Generator {
    /// Replaces each `{..}` from the inside out: `{a|b}` by one of its choices, `{T}` by a table and `{V}` by a value.
    fn fill(&mut self, pattern: &str) -> String {
        let mut text = pattern.to_owned();
        while let Some(end) = text.find('}') {
            let start = text[..end].rfind('{').expect("braces come in pairs");
            let choices = match &text[start + 1..end] {
                "T" => TABLES.to_vec(),
                "V" => VALUES.to_vec(),
                choices => choices.split('|').collect(),
            };
            let choice = (*choices.choose(&mut self.0).expect("there is one")).to_owned();
            text.replace_range(start..=end, &choice);
        }
        text
    }

    /// The column `at` differs from plain SQLite, so nothing may depend on it.
    fn table(&mut self, name: &str) -> String {
        let key = "REFERENCES {T} (id) {|ON DELETE CASCADE|ON DELETE SET NULL|ON UPDATE CASCADE|ON DELETE RESTRICT} {|DEFERRABLE INITIALLY DEFERRED}";
        let id = "{id INTEGER PRIMARY KEY|id INTEGER PRIMARY KEY|id INTEGER PRIMARY KEY AUTOINCREMENT|id UNIQUE}";
        let a = "a {|TEXT|REAL|COLLATE NOCASE} {|||UNIQUE|UNIQUE ON CONFLICT REPLACE|NOT NULL ON CONFLICT IGNORE|CHECK (a IS NOT 3)|DEFAULT 'd'}";
        let at = "at DEFAULT {CURRENT_TIMESTAMP|(random())|(randomblob(4))|(julianday('now'))|(date('now'))}";
        let sql = self.fill(&format!(
            "CREATE TABLE {name} ({id}, {a}, b {{|{key}}}, {at} {{||, g AS (length(a))|, g AS (date(a)) STORED}})"
        ));
        if sql.contains("id UNIQUE") && self.0.random_bool(0.4) {
            sql.replace("id UNIQUE", "id PRIMARY KEY") + " WITHOUT ROWID"
        } else {
            sql
        }
    }

    fn schema(&mut self) -> String {
        let mut schema = TABLES.map(|name| self.table(name)).to_vec();
        schema.push("CREATE TABLE log (what, more)".to_owned());
        schema.push(
            self.fill("CREATE VIRTUAL TABLE words USING {fts5(a)|fts5(a, content = t0, content_rowid = id)|fts4(a)}"),
        );
        schema.extend((0..3).map(|number| self.index_or_trigger(number)));
        schema.join(";\n")
    }

    fn index_or_trigger(&mut self, number: u32) -> String {
        let index = "{|UNIQUE} INDEX IF NOT EXISTS iN ON {T} ({a|b|a, b|lower(a)|date(a)}) {||WHERE b IS NOT NULL}";
        let action = "{INSERT INTO log VALUES (last_insert_rowid(), changes())|INSERT INTO words (a) VALUES ({V})|\
            UPDATE {T} SET a = {V} WHERE id = 2|DELETE FROM {T} WHERE id = 3|SELECT RAISE({ABORT|ROLLBACK|FAIL}, 'no') FROM log WHERE rowid = 9}";
        let trigger =
            format!("TRIGGER IF NOT EXISTS rN {{BEFORE|AFTER}} {{INSERT|UPDATE|DELETE}} ON {{T}} BEGIN {action}; END");
        self.fill(&format!("CREATE {{{index}|{trigger}}}"))
            .replace("iN ", &format!("i{number} "))
            .replace("rN ", &format!("r{number} "))
    }

    fn command(&mut self) -> Vec<String> {
        if self.0.random_ratio(1, 25) {
            let name = self.fill("{T}");
            let keys = self.fill("{PRAGMA foreign_keys = OFF|PRAGMA defer_foreign_keys = ON|SELECT 1}");
            let copy = format!("INSERT OR IGNORE INTO new (id, a, b) SELECT id, a, b FROM {name}");
            let rename = ["PRAGMA legacy_alter_table = ON".to_owned(), format!("ALTER TABLE new RENAME TO {name}")];
            return [keys, self.table("new"), copy, format!("DROP TABLE {name}")].into_iter().chain(rename).collect();
        }
        (0..self.0.random_range(1..=3)).map(|_| self.statement()).collect()
    }

    /// Returns a command, which may call a function, and the SQL with the same effect.
    fn command_or_call(&mut self) -> (Vec<Statement>, Vec<String>) {
        let mut statements = self.command();
        if statements[0].contains("foreign_keys = OFF") || self.0.random_ratio(2, 3) {
            return (statements.iter().map(Statement::new).collect(), statements);
        }
        let call = RUN_AND_LOG.with(statements.clone());
        statements.push(format!("INSERT INTO log VALUES (({SUMMARY}), 'function')"));
        (vec![call.into()], statements)
    }

    fn statement(&mut self) -> String {
        let conflict = "{||OR REPLACE|OR IGNORE|OR IGNORE|OR FAIL|OR ROLLBACK}";
        let pattern = match self.0.random_range(0..40) {
            0..12 => format!("INSERT {conflict} INTO {{T}} (id, a, b) VALUES ({{NULL|NULL|{{V}}}}, {{V}}, {{NULL|1|{{V}}}})"),
            12..15 => "INSERT INTO {T} (id, a) VALUES ({1|2|3|4}, {V}) ON CONFLICT DO UPDATE SET a = excluded.a RETURNING id".to_owned(),
            15..19 => "INSERT OR IGNORE INTO {T} (a, b) SELECT x.a, y.id FROM {T} x JOIN {T} y ON {x.a = y.a|x.b = y.id|x.id < y.id} LIMIT 20".to_owned(),
            19..24 => format!("UPDATE {conflict} {{T}} SET {{a|a|b|id}} = {{{{V}}|a + 1|id + 1}} WHERE {{id = {{V}}|a > {{V}}|b IS NULL}}"),
            24..27 => "DELETE FROM {T} WHERE {id = {V}|a = {V}|id % 3 = 1}".to_owned(),
            27..29 => "INSERT INTO log {VALUES (last_insert_rowid(), changes())|SELECT rowid, 0 FROM words WHERE words MATCH 'b'}".to_owned(),
            29..32 => "{INSERT INTO words (a) VALUES ({V})|DELETE FROM words WHERE rowid = {V}|INSERT INTO words (words) VALUES ('{rebuild|optimize}')|\
                INSERT INTO words (words, rowid, a) VALUES ('delete', {1|2}, 'a b')}"
                .to_owned(),
            32..34 => "{ANALYZE|ANALYZE {T}|DROP INDEX IF EXISTS i{0|1|2|3}|DROP TRIGGER IF EXISTS r{0|1|2|3}|REINDEX}".to_owned(),
            34..36 => {
                let number = self.0.random_range(0..4);
                return self.index_or_trigger(number);
            }
            36 => "ALTER TABLE {T} ADD COLUMN {c|d} {|DEFAULT 7|NOT NULL DEFAULT ''|CHECK (id > 0)}".to_owned(),
            37 => "{SAVEPOINT s|ROLLBACK TO s|PRAGMA recursive_triggers = ON|PRAGMA defer_foreign_keys = ON}".to_owned(),
            _ => "UPDATE {T} SET at = {random()|datetime('now')|hex(randomblob(3))}".to_owned(),
        };
        self.fill(&pattern)
    }
}

/// Runs a command in plain SQLite, on a new connection. Returns the extended code of its error.
fn run_plain(file: &Path, statements: &[String]) -> Result<(), i32> {
    let db = Connection::open(file).expect("opens");
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true).expect("it has that option");
    let are_keys_off = statements[0] == "PRAGMA foreign_keys = OFF";
    let run = || {
        db.execute_batch(&format!("PRAGMA synchronous = OFF; PRAGMA foreign_keys = {}; BEGIN", !are_keys_off))?;
        for sql in statements {
            db.prepare(sql)?.query_map([], |_| Ok(()))?.collect::<Result<(), _>>()?;
        }
        let is_broken = are_keys_off && db.prepare("PRAGMA foreign_key_check")?.exists([])?;
        if is_broken { Ok(Err(787)) } else { db.execute_batch("COMMIT").map(Ok) }
    };
    run().unwrap_or_else(|error: rusqlite::Error| Err(error.sqlite_extended_error_code().unwrap_or(1)))
}

fn plain_rows(db: &Connection, sql: &str) -> Option<Vec<Vec<Value>>> {
    let value = |value: ValueRef<'_>| match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => number.into(),
        ValueRef::Real(number) => number.into(),
        ValueRef::Text(text) => str::from_utf8(text).map_or_else(|_| text.to_vec().into(), Value::from),
        ValueRef::Blob(blob) => blob.to_vec().into(),
    };
    let mut select = db.prepare(sql).ok()?;
    let columns = select.column_count();
    select
        .query_map([], |row| Ok((0..columns).map(|at| value(row.get_ref_unwrap(at))).collect()))
        .ok()?
        .collect::<Result<_, _>>()
        .ok()
}

/// Returns the number of commands that were accepted.
async fn run_seed(seed: u64) -> usize {
    let mut generator = Generator(ChaCha8Rng::seed_from_u64(seed));
    let schema = generator.schema();
    println!("seed {seed}:\n{schema}");
    let mut cluster = Cluster::new(3);
    let build = |directory: &Path| Ok(Sqlite::open(directory, &schema)?.with_function(RUN_AND_LOG));
    cluster.adjust = |host| {
        host.log_tail(0).settings(raft_actor::Settings {
            election_timeout_ms_min: 400,
            election_timeout_ms_max: 800,
            ..Default::default()
        })
    };
    cluster.restart_all(build).await;
    let plain = cluster.hosts.dir.path().join("plain.db");
    let mut accepted = 0;
    Connection::open(&plain).and_then(|db| db.execute_batch(&schema)).expect("valid");
    // This member ends its batches at random.
    let mut batched = Alone::new(raft_actor::revision::NEWEST, build);
    let joins_at = generator.0.random_range(20..COMMANDS - 20);
    for number in 0..COMMANDS {
        let (command, statements) = generator.command_or_call();
        let result = cluster.any().apply_once(command.clone()).await.expect("no member stops");
        assert_eq!(batched.apply_in_batch(command).ok(), result.clone().ok(), "seed {seed}: {statements:?}");
        if generator.0.random_ratio(1, 5) || number + 1 == COMMANDS {
            batched.commit();
        }
        println!("{statements:?}: {:?}", result.as_ref().map(drop));
        accepted += usize::from(result.is_ok());
        if !result.as_ref().is_err_and(|error| OWN_REFUSALS.iter().any(|words| error.message.contains(words))) {
            assert_eq!(
                result.is_ok(),
                run_plain(&plain, &statements).inspect_err(|code| println!("plain: {code}")).is_ok(),
                "seed {seed}"
            );
        }
        let member = generator.0.random_range(2..=3);
        match generator.0.random_range(0..50) {
            _ if number == joins_at => {
                cluster.select("SELECT 1").await;
                for id in 1..=3 {
                    cluster.node(id).snapshot().await.expect("a snapshot");
                }
                cluster.join(build).await;
            }
            0..3 => cluster.restart(member, build).await,
            3 => {
                cluster.node(member).snapshot().await.expect("a snapshot");
                cluster.hosts.stop(member).await;
                std::fs::remove_dir_all(cluster.state_dir(member)).expect("it exists");
                cluster.restart(member, build).await;
            }
            _ => {}
        }
    }
    let db = Connection::open(&plain).expect("opens");
    let selects = TABLES.into_iter().flat_map(|name| {
        ["rowid, id, a, b", "id, a, b"].map(|columns| format!("SELECT {columns} FROM {name} ORDER BY 1, 2, 3"))
    });
    let others = [
        "SELECT rowid, * FROM log",
        "SELECT rowid FROM words WHERE words MATCH 'b'",
        "SELECT name, sql FROM sqlite_schema WHERE name NOT LIKE 'raft%' ORDER BY 1",
    ];
    for sql in selects.chain(others.map(str::to_owned)) {
        assert_eq!(
            batched.db.query(Statement::new(&sql)).ok().map(|rows| rows.rows),
            plain_rows(&db, &sql),
            "seed {seed}: {sql}"
        );
        for id in 1..=4 {
            let rows = cluster.node(id).read(Statement::new(&sql)).await.expect("served").ok().map(|rows| rows.rows);
            assert_eq!(rows, plain_rows(&db, &sql), "seed {seed}, node {id}: {sql}");
        }
    }
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
    accepted
}

#[actix_rt::test]
async fn generated_sql_stops_no_member_and_gives_the_rows_of_plain_sqlite() {
    let chosen = std::env::var("RAFT_TEST_SEED").ok().map(|seed| seed.parse::<u64>().expect("a number"));
    let seeds = chosen.map_or(0..scaled(5).max(2), |seed| seed..seed + scaled(5));
    let mut accepted = 0;
    for seed in seeds.clone() {
        accepted += run_seed(seed).await;
    }
    let share = accepted * 100 / (seeds.count() * COMMANDS);
    assert!((20..95).contains(&share), "{share} % of the commands were accepted, so the test shows little");
}
