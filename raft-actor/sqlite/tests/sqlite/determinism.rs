//! A command's effect depends only on the rows and on its log entry.

use std::path::Path;
use std::time::{Duration, SystemTime};

use raft_actor::state_machine::Preamble;
use raft_actor::{ApplyContext, OnDisk, StateMachine};
use raft_actor_sqlite::Sqlite;

use crate::cluster::{Cluster, apply_alone, assert_refused, command, count_to, text, with_schema};

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_secs()
}

#[test]
fn functions_read_the_date_and_the_seed_of_the_entry() {
    for (expression, expected) in [
        ("CURRENT_TIMESTAMP, CURRENT_DATE, CURRENT_TIME", "2027-01-01 00:00:01|2027-01-01|00:00:01"),
        (
            "date(), time('NOW'), datetime('now', '-1 month', 'utc'), datetime(CAST('now' AS BLOB))",
            "2027-01-01|00:00:01|2026-12-01 00:00:01|2027-01-01 00:00:01",
        ),
        (
            "unixepoch(), unixepoch('subsec'), unixepoch('now', 'subsec'), time('subsecond')",
            "1798761601|1798761601.234|1798761601.234|00:00:01.234",
        ),
        (
            "strftime('%s %f'), strftime('%Y', 'now' || char(0) || 'x'), strftime('now', 0), strftime()",
            "1798761601 01.234|2027|now|Null",
        ),
        (
            "timediff('now', '2026-12-31'), timediff('now', 'subsec')",
            "+0000-00-01 00:00:01.234|+0000-00-00 00:00:00.000",
        ),
        (
            "julianday('2000-01-01 12:00'), date(NULL), date('soon'), date(0, 'unixepoch')",
            "2451545.0|Null|Null|1970-01-01",
        ),
        ("last_insert_rowid(), changes(), total_changes()", "0|0|0"),
        ("length(randomblob(-1)), length(randomblob('3x')), length(zeroblob(NULL)), random() != random()", "1|3|0|1"),
        (
            "sqrt(16), sqrt(-1), ceil(3), floor('2.5'), log(100), log(2, 8), ln(0), pow(2, 10), mod(7, 4), exp('x')",
            "4.0|Null|3|2.0|2.0|3.0|Null|1024.0|3.0|Null",
        ),
    ] {
        assert_eq!(apply_alone("", &format!("SELECT {expression}")).as_deref(), Ok(expected), "{expression}");
    }
    for zone in ["date('now', 'localtime')", "datetime(1700000000, 'unixepoch', 'LocalTime')", "time('12:00', 'utc')"] {
        assert_refused(apply_alone("", &format!("SELECT {zone}")), "time zone");
    }
}

#[test]
fn now_is_refused_only_where_sqlite_refuses_it() {
    let schema = "CREATE TABLE indexed (day DEFAULT (date('now')), other); CREATE INDEX by_day ON indexed (date(day));
        CREATE TABLE checked (at DEFAULT (datetime('now')) CHECK (datetime(at) IS NOT NULL));
        CREATE TABLE derived (day PRIMARY KEY, year AS (strftime('%Y', day))) WITHOUT ROWID";
    let many = |value| {
        format!("{} INSERT INTO indexed (day) SELECT iif(i = 10005, {value}, date('now')) FROM n", count_to(10_010))
    };
    for sql in [
        "INSERT INTO indexed DEFAULT VALUES; UPDATE indexed SET other = 'now' WHERE date(day) = date('now')",
        "INSERT INTO checked DEFAULT VALUES; INSERT INTO derived VALUES (date('now'))",
        &many("NULL"),
    ] {
        apply_alone(schema, sql).expect(sql);
    }
    for sql in [
        "INSERT INTO indexed (day) VALUES ('now')",
        "INSERT INTO indexed DEFAULT VALUES; UPDATE indexed SET day = 'NOW' WHERE date(day) = date('now')",
        "INSERT INTO checked VALUES ('now')",
        "INSERT INTO derived VALUES ('now')",
        "INSERT INTO indexed DEFAULT VALUES; CREATE INDEX recent ON indexed (other) WHERE day > date('now', '-7 days')",
        &many("'now'"),
    ] {
        assert_refused(apply_alone(schema, sql), "non-deterministic use of");
    }
}

#[actix_rt::test]
async fn members_that_apply_later_or_after_a_snapshot_get_the_same_dates_and_numbers() {
    let build = with_schema(
        "CREATE TABLE t (at DEFAULT CURRENT_TIMESTAMP, exact DEFAULT (unixepoch('subsec')), token DEFAULT (randomblob(16)), n)",
    );
    let mut cluster = Cluster::new(3);
    cluster.adjust = |host| host.log_tail(0);
    cluster.restart_all(build).await;
    let insert = "INSERT INTO t (n) VALUES (random())";
    cluster.must(insert).await;
    cluster.lead_with(1).await;
    cluster.must(insert).await;
    cluster.node(1).snapshot().await.expect("a snapshot");
    cluster.join(build).await;
    cluster.hosts.stop(3).await;
    cluster.must(insert).await;
    // The log time stands still while no member runs, and the date must not.
    for id in 1..=4 {
        cluster.hosts.stop(id).await;
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    let before = unix_seconds();
    cluster.restart_all(build).await;
    cluster.must(insert).await;
    let last: u64 = cluster.select("SELECT unixepoch(max(at)) FROM t").await.parse().expect("a number");
    assert!((before - 1..=unix_seconds() + 1).contains(&last), "{last} is not now");
    assert_eq!(cluster.select("SELECT count(DISTINCT token), count(DISTINCT n) FROM t").await, "4|4");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn restarted_member_has_the_state_of_a_running_connection() {
    let build = with_schema(
        "PRAGMA recursive_triggers = ON; PRAGMA journal_mode = DELETE; PRAGMA query_only = ON;
         CREATE TABLE tags (id INTEGER PRIMARY KEY, name UNIQUE); CREATE TABLE tagged (tag, changed, total);
         CREATE TABLE a (id INTEGER PRIMARY KEY, k); CREATE TABLE b (id INTEGER PRIMARY KEY, k); CREATE TABLE pairs (a, b);
         CREATE TABLE settings (name PRIMARY KEY, value); CREATE TABLE audit (old); CREATE VIRTUAL TABLE words USING fts4(text);
         CREATE TRIGGER keep AFTER DELETE ON settings BEGIN INSERT INTO audit VALUES (old.value); END",
    );
    let mut cluster = Cluster::of_three(build).await;
    let tag = "INSERT OR IGNORE INTO tags (name) VALUES ('rust'); INSERT INTO tagged VALUES (last_insert_rowid(), changes(), total_changes())";
    cluster.must(&format!("{tag}; INSERT INTO settings VALUES ('colour', 'red')")).await;
    cluster
        .must(&format!(
            "{} INSERT INTO a (k) SELECT i % 3 FROM n; {} INSERT INTO b (k) SELECT i % 3 FROM n",
            count_to(30),
            count_to(200)
        ))
        .await;
    cluster.must("CREATE INDEX by_k ON a (k); ANALYZE").await;
    cluster.must("DROP INDEX by_k").await;
    cluster.must("PRAGMA reverse_unordered_selects = ON; SELECT 1").await;
    assert!(cluster.run("DELETE FROM b WHERE id > 2; ANALYZE; SELECT nothing_there").await.is_err());
    cluster.select("SELECT 1").await;
    cluster.restart(3, build).await;

    cluster.must(tag).await;
    cluster.must("REPLACE INTO settings VALUES ('colour', 'blue')").await;
    cluster.must("INSERT INTO pairs SELECT a.id, b.id FROM a JOIN b USING (k)").await;
    cluster.must(&format!("{} INSERT INTO words SELECT hex(i * 7919) FROM n", count_to(2_000))).await;
    assert_eq!(cluster.select("SELECT * FROM tagged").await, "1|1|1, 0|0|0");
    assert_eq!(cluster.select("SELECT * FROM audit").await, "red");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn old_rules_hold_until_all_members_agree_and_then_no_rowid_is_random() {
    let build = with_schema(
        "CREATE TABLE ids (id INTEGER PRIMARY KEY, v); CREATE TABLE child (id REFERENCES ids DEFERRABLE INITIALLY DEFERRED)",
    );
    let mut cluster = Cluster::new(3);
    cluster.adjust = |host| host.commands_version_max(0);
    cluster.restart_all(build).await;
    cluster.must("INSERT INTO ids VALUES (9223372036854775807, 'last')").await;
    cluster.must("CREATE INDEX by_v ON ids (v)").await;
    cluster.must("INSERT INTO child VALUES (last_insert_rowid())").await;
    assert_refused(cluster.run("SELECT sqrt(4)").await, "no such function");
    assert_eq!(cluster.select("SELECT * FROM child").await, "9223372036854775807");

    cluster.adjust = |host| host;
    cluster.restart(1, build).await;
    cluster.restart(2, build).await;
    assert_refused(cluster.run("PRAGMA user_version = 1").await, "newer build");
    cluster.restart(3, build).await;
    cluster
        .any()
        .watch()
        .wait_for(|status| status.revision == raft_actor::revision::SQL_FUNCTIONS)
        .await
        .expect("it runs");
    let insert = "INSERT INTO ids (v) VALUES ('next')";
    assert_refused(cluster.run(insert).await, "at random");
    assert_refused(cluster.run("DELETE FROM child; DELETE FROM ids; SELECT nothing_there").await, "no such column");
    assert_refused(cluster.run(insert).await, "at random");
    cluster.must(&format!("DELETE FROM child; UPDATE ids SET id = 7; {insert}")).await;
    assert_refused(cluster.run("UPDATE ids SET id = 9223372036854775807 WHERE id = 7").await, "at random");
    assert_eq!(cluster.select("SELECT * FROM ids ORDER BY id").await, "7|last, 8|next");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

/// Returns a note in which the leader has a version of SQLite that does not exist.
fn note_of_other_sqlite(leader: &Sqlite) -> Vec<u8> {
    let mut note = leader.preamble_note().expect("it has one");
    let own = rusqlite::version().as_bytes();
    let at = note.windows(own.len()).position(|bytes| bytes == own).expect("the note names the version");
    note[at] = b'9';
    note
}

#[test]
fn member_with_another_sqlite_applies_nothing_unless_a_build_allows_it() {
    let own = rusqlite::version();
    let other = format!("9{}", &rusqlite::version()[1..]);
    for (member_accepts, leader_accepts, applies) in
        [("1.0.0", "1.0.0", false), (other.as_str(), "1.0.0", true), ("1.0.0", own, true)]
    {
        let [member_dir, leader_dir] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let open =
            |directory: &Path, accepts| Sqlite::open(directory, "").expect("opens").with_compatible_sqlite(accepts);
        let mut member = open(member_dir.path(), member_accepts);
        let note = note_of_other_sqlite(&open(leader_dir.path(), leader_accepts));
        let first =
            open(leader_dir.path(), member_accepts).apply_preamble(&Preamble::for_test(1, Duration::ZERO, 0, &note));
        assert_eq!(first.err().map(|error| error.kind()), (!applies).then_some(std::io::ErrorKind::Unsupported));

        member.apply_preamble(&Preamble::for_test(2, Duration::ZERO, 0, &note)).expect("it runs no SQL");
        member.commit(&raft_actor::Records::for_test(2)).expect("commits");
        let mut ctx = ApplyContext::for_test(3, Duration::ZERO);
        let result = member.apply(&mut ctx, command("SELECT 1"));
        member.commit(&raft_actor::Records::for_test(3)).expect("commits");
        let own_note = member.preamble_note().expect("it has one");
        let change = member.apply_preamble(&Preamble::for_test(4, Duration::ZERO, 0, &own_note));
        assert!(change.expect("it runs no SQL").ends_replay, "a new member could not replay the earlier entries");
        assert_eq!(ctx.nesting.take_failure().is_none(), applies);
        if applies {
            assert_eq!(text(&result.expect("valid")[0]), "1")
        } else {
            assert_refused(result, &format!("with SQLite {other}"))
        }
    }
}
