//! Transactions and queries that are Rust functions.

use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering};

use futures_util::future::{join, join_all};
use raft_actor::prelude::*;
use raft_actor::recovery::StoredLog;
use raft_actor::{GroupId, StopReason, WriteError, revision};
use raft_actor_sqlite::{Function, SqlError, Sqlite, Statement, Transaction};
use raft_test_support::wait::wait_until;

use crate::cluster::{Alone, Build, Cluster, assert_refused, command, count_to};
use crate::released::copy_directory;

const SCHEMA: &str = "CREATE TABLE stock AS SELECT 10 AS n; CREATE TABLE orders (id INTEGER PRIMARY KEY, buyer UNIQUE)";

fn number(db: &mut Transaction<'_>, sql: &str) -> Result<i64, SqlError> {
    Ok(db.run(Statement::new(sql))?.parse()?[0])
}

const BUY: Function<i64, i64, String> = Function::new("buy", |db, buyer| {
    db.run(Statement::new("INSERT INTO orders (buyer) VALUES (?)").bind(buyer))?;
    let left = number(db, "SELECT n FROM stock")? - 1;
    db.run(Statement::new("UPDATE stock SET n = ?").bind(left))?;
    if left < 0 { Err("sold out".to_owned()) } else { Ok(number(db, "SELECT count(*) FROM orders")?) }
});

const TOTAL: Function<(), i64> = Function::new("total", |db, ()| {
    let left = number(db, "SELECT n FROM stock")?;
    number(db, &format!("{} SELECT count(*) FROM n", count_to(20_000)))?;
    Ok(left + number(db, "SELECT count(*) FROM orders")?)
});

/// Runs a statement so many times between two orders, and ignores all errors.
const CARELESS: Function<(String, u64), ()> = Function::new("careless", |db, (sql, times)| {
    drop(db.run(Statement::new("INSERT INTO orders VALUES (1, 1)")));
    (0..times).for_each(|_| drop(db.run(Statement::new(&sql))));
    drop(db.run(Statement::new("INSERT INTO orders VALUES (2, 2)")));
    Ok(())
});

fn shop(directory: &Path) -> std::io::Result<Sqlite> {
    Ok(Sqlite::open(directory, SCHEMA)?
        .with_steps_max(0)
        .with_function(BUY)
        .with_function(TOTAL)
        .with_function(CARELESS))
}

/// Returns a build that has one more function, and so many migrations.
fn shop_with(function: fn() -> Function<(), i64>, migrations: usize) -> impl Build + Copy {
    move |directory: &Path| shop(directory)?.with_function(function()).with_migrations(vec![""; migrations])
}

#[actix_rt::test]
async fn no_item_is_sold_twice_and_a_query_sees_one_state() {
    let cluster = Cluster::of_three(shop).await;
    let buys = join_all((0..30).map(|buyer| cluster.node(buyer % 3 + 1).call(BUY.with(buyer as i64))));
    let (results, totals) = join(buys, join_all((0..10).map(|_| cluster.any().ask(TOTAL.with(()))))).await;
    let mut results = Vec::from_iter(results.into_iter().map(|result| result.expect("served")));
    results.sort();
    assert_eq!(results, Vec::from_iter((1..=30).map(|n| if n <= 10 { Ok(n) } else { Err("sold out".to_owned()) })));
    assert!(totals.iter().all(|total| matches!(total, Ok(Ok(10)))), "{totals:?}");
    assert_eq!(cluster.select("SELECT n, count(*) FROM stock, orders").await, "0|10");
    assert_refused(cluster.any().ask(BUY.with(99)).await.expect("served"), "a query cannot write");
    let mistyped = Function::<String, ()>::new("buy", |_, _| Ok(())).with(String::new());
    assert!(matches!(cluster.any().call(mistyped).await, Err(WriteError::BadRequest { .. })));
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[test]
fn function_can_swallow_only_a_violated_constraint() {
    let mut alone = Alone::new(revision::NEWEST, shop);
    for (sql, times, words) in [
        ("INSERT OR ROLLBACK INTO orders VALUES (1, 1)", 1, "(in statement 2: INSERT OR ROLLBACK"),
        (&*format!("{} SELECT count(*) FROM n", count_to(-1)), 1, "was ended after"),
        ("SELECT 1", u64::MAX, "was ended after"),
        ("INSERT INTO orders VALUES (9223372036854775807, 5)", 1, "at random"),
        ("INSERT OR FAIL INTO orders VALUES (9223372036854775807, 5), (1, 1)", 1, "UNIQUE"),
        ("SELECT rootpage FROM sqlite_schema", 1, "differ between members"),
        ("EXPLAIN SELECT * FROM orders", 1, "differ between members"),
        ("PRAGMA main.data_version", 1, "differ between members"),
        (&*format!("SELECT length('{}')", "x".repeat(100_000)), 100, "was ended after"),
        ("COMMIT", 1, "not authorized"),
    ] {
        assert_refused(alone.apply(vec![CARELESS.with((sql.to_owned(), times)).into()]), words);
        assert_eq!(alone.select("SELECT count(*) FROM orders"), "0", "{sql}");
    }
    let now = CARELESS.with(("INSERT OR FAIL INTO days VALUES ('now'), ('now')".to_owned(), 1));
    alone.apply(command("CREATE TABLE days (day UNIQUE); CREATE INDEX i ON days (date(day))")).expect("valid");
    assert_refused(alone.apply(vec![now.into(), Statement::new("CREATE TABLE more (a)")]), "non-deterministic");
    assert_refused(alone.apply(vec![Statement::new("CALL buy").bind(b"")]), "cannot be encoded");
    let repeat = || vec![CARELESS.with(("INSERT INTO orders VALUES (1, 1)".to_owned(), 1)).into()];
    alone.apply(repeat()).expect("it goes on");
    assert_eq!(alone.select("SELECT id FROM orders ORDER BY id"), "1, 2");
    assert_refused(Alone::new(revision::SQL_FUNCTIONS - 1, shop).apply(repeat()), "version 0.1.4");
}

#[actix_rt::test]
async fn answer_is_that_of_the_committed_run() {
    static RUNS: AtomicI64 = AtomicI64::new(0);
    const COUNT_RUNS: Function<(), i64> = Function::new("count runs", |db, ()| {
        db.run(Statement::new("PRAGMA defer_foreign_keys = ON"))?;
        number(
            db,
            &format!("INSERT INTO orders (buyer) VALUES ({}) RETURNING buyer", RUNS.fetch_add(1, Ordering::Relaxed)),
        )
    });
    let mut cluster = Cluster::new(1);
    cluster.restart(1, shop_with(|| COUNT_RUNS, 0)).await;
    let pair = |_| join(cluster.any().call(COUNT_RUNS.with(())), cluster.any().write(command("SELECT missing")));
    let results = join_all((0..3).map(pair)).await;
    let answers = Vec::from_iter(results.into_iter().map(|(answer, _)| answer.expect("served").expect("valid")));
    assert_eq!((answers, &*cluster.select("SELECT buyer FROM orders").await), (vec![1, 3, 5], "1, 3, 5"));
    cluster.hosts.shut_down().await;
}

const RESTOCK: Function<(), i64> = Function::new("restock", |db, ()| {
    Ok(number(db, "UPDATE stock SET n = n + 5 RETURNING n")? + i64::from(db.version()))
});

#[actix_rt::test]
async fn new_function_waits_for_its_version() {
    let mut cluster = Cluster::of_three(shop).await;
    let new = shop_with(|| RESTOCK.since(1), 1);
    cluster.restart(1, new).await;
    for (leader, words) in [(2, "the leader's build has no function restock"), (1, "needs migration 1")] {
        cluster.lead_with(leader).await;
        assert_refused(cluster.node(1).call(RESTOCK.with(())).await.expect("served"), words);
    }
    assert_eq!(cluster.select("SELECT n FROM stock").await, "10");
    cluster.restart_all(new).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    assert_eq!(cluster.any().call(RESTOCK.with(())).await.expect("served"), Ok(16));
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn member_that_lacks_a_function_or_panics_in_it_waits_for_the_right_build() {
    let right = shop_with(|| RESTOCK, 0);
    // A late first switch would compact the log, and node 3 would get the call in a snapshot.
    let mut cluster = Cluster::with_mixed_builds(3);
    cluster.restart_all(right).await;
    cluster.restart(3, shop).await;
    cluster.lead_with(1).await;
    assert_eq!(cluster.any().call(RESTOCK.with(())).await.expect("served"), Ok(15));
    wait_until(|| cluster.node(3).status().cannot_apply.is_some()).await;
    let panicking = || Function::new("restock", |db, ()| panic!("{:?}", db.run(Statement::new("DELETE FROM stock"))));
    cluster.restart(3, |directory: &Path| Ok(shop_with(panicking, 0)(directory)?.unsupervised())).await;
    assert!(matches!(cluster.node(3).stopped().await, StopReason::ApplyPanicked { .. }));
    cluster.restart(3, right).await;
    assert_eq!(cluster.select("SELECT n FROM stock").await, "15");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn key_recognises_a_call_whose_arguments_have_a_new_field() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Old {
        buyer: i64,
    }
    #[derive(serde::Serialize, serde::Deserialize)]
    struct New {
        buyer: i64,
        coupon: Option<String>,
    }
    const OLD: Function<Old, i64> =
        Function::new("order", |db, _| number(db, "UPDATE stock SET n = n - 1 RETURNING n"));
    const NEW: Function<New, i64> = Function::new("order", |_, _| Ok(0));
    let mut cluster = Cluster::new(1);
    cluster.restart(1, |directory: &Path| Ok(shop(directory)?.with_function(OLD))).await;
    let keyed = || cluster.any().once(Some("bill"));
    assert_eq!(keyed().call(OLD.with(Old { buyer: 1 })).await.expect("served"), Ok(9));
    assert_eq!(keyed().call(NEW.with(New { buyer: 1, coupon: None })).await.expect("served"), Ok(9));
    assert!(matches!(keyed().call(OLD.with(Old { buyer: 2 })).await, Err(WriteError::KeyReused { .. })));
    cluster.hosts.shut_down().await;
}

/// The stored log has the calls of the buyers 7, 7 and 8.
#[actix_rt::test]
async fn stored_calls_are_replayed_and_printed() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/functions");
    let mut log = StoredLog::open(stored.join("data"), GroupId::new(1), LogIndex::ZERO).expect("opens");
    let first = log.next().expect("there is one").expect("it is intact");
    assert_eq!(first.to_json(), r#"[{"sql":"CALL buy","params":[{"blob":7}]}]"#);
    for has_database in [true, false] {
        let mut cluster = Cluster::new(1);
        copy_directory(&stored.join("data"), &cluster.hosts.data_dir(1));
        if has_database {
            copy_directory(&stored.join("state"), &cluster.state_dir(1));
        }
        cluster.restart(1, shop).await;
        assert_eq!(cluster.any().call(BUY.with(9)).await.expect("served"), Ok(3));
        assert_eq!(cluster.select("SELECT buyer FROM orders").await, "7, 8, 9");
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn argument_that_is_never_written_refuses_the_call() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct User {
        #[serde(skip_serializing)]
        hash: Option<String>,
    }
    const ADD: Function<User, Option<String>> = Function::new("add", |_, user| Ok(user.hash));
    let cluster = Cluster::of_three(|directory: &Path| Ok(shop(directory)?.with_function(ADD))).await;
    let call = ADD.with(User { hash: Some("h4sh".to_owned()) });
    assert_refused(cluster.any().call(call).await, "the field `hash` of `User` is read but never written");
    cluster.hosts.shut_down().await;
}
