//! A function meets the tables from before its migration, while some members may run the earlier build.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use raft_actor::handle::FaultCause;
use raft_actor::prelude::*;
use raft_actor::state_machine::Preamble;
use raft_actor::{HostBuilder, OnDisk, WriteError, revision};
use raft_actor_sqlite::{Function, Sqlite, Statement, Transaction};
use raft_test_support::wait::wait_until;

use crate::cluster::{Alone, Build, Cluster, assert_refused, command};

const SCHEMA: &str = "CREATE TABLE orders (id INTEGER PRIMARY KEY, item)";
const ADD_NOTE: &str = "ALTER TABLE orders ADD note";

type Checkout = Function<(), i64, String>;

fn insert(db: &mut Transaction<'_>, sql: &str) -> Result<i64, String> {
    Ok(db.run(Statement::new(sql))?.parse()?[0])
}

const CHECKOUT: Checkout =
    Function::new("checkout", |db, ()| insert(db, "INSERT INTO orders (item) VALUES (1) RETURNING id"));
const WITH_NOTE: Checkout =
    Function::new("checkout", |db, ()| insert(db, "INSERT INTO orders (item, note) VALUES (1, 'web') RETURNING id"));
const STOPS: Checkout = Function::new("checkout", |_, ()| panic!("it has not applied the call"));
const REFUND: Checkout = Function::new("refund", |db, ()| insert(db, "DELETE FROM orders RETURNING id")).since(1);

fn old(directory: &Path) -> std::io::Result<Sqlite> {
    Ok(Sqlite::open(directory, SCHEMA)?.with_function(CHECKOUT))
}

fn with_migration(script: &'static str) -> impl Build + Copy {
    move |directory: &Path| {
        Sqlite::open(directory, SCHEMA)?.with_function(WITH_NOTE).with_function(REFUND).with_migrations([script])
    }
}

fn new(directory: &Path) -> std::io::Result<Sqlite> {
    with_migration(ADD_NOTE)(directory)
}

/// Has the migration, and a function that works without it.
fn careful(directory: &Path) -> std::io::Result<Sqlite> {
    old(directory)?.with_migrations([ADD_NOTE])
}

fn hold(host: HostBuilder) -> HostBuilder {
    host.commands_version_max(0)
}

/// Returns a cluster of the old build that has sold the order 1.
async fn open_shop(members: u64) -> Cluster {
    let mut cluster = Cluster::with_mixed_builds(members);
    cluster.restart_all(old).await;
    assert_eq!(cluster.any().call(CHECKOUT.with(())).await.expect("served"), Ok(1));
    assert_eq!(cluster.select("SELECT id FROM orders").await, "1");
    cluster
}

/// Waits until all running members serve and have applied one log, and returns their orders.
async fn orders(cluster: &Cluster) -> String {
    let statuses = || cluster.hosts.running.values().map(|node| node.status());
    let have_recovered = || {
        let last = statuses().map(|status| status.last_log_index).max();
        statuses().all(|status| status.cannot_apply.is_none() && Some(status.last_applied) == last)
    };
    wait_until(have_recovered).await;
    cluster.select("SELECT id FROM orders").await
}

/// Makes this member the leader, and waits until it knows the builds of the others.
async fn lead_with(cluster: &Cluster, id: u64) {
    orders(cluster).await;
    cluster.lead_with(id).await;
    cluster.must("SELECT 1").await;
}

async fn assert_all_refuse(cluster: &Cluster) {
    for node in cluster.hosts.running.values() {
        assert_refused(node.call(CHECKOUT.with(())).await.expect("no member halts"), "no column named note");
    }
    assert_eq!(cluster.select("SELECT id FROM orders").await, "1");
}

#[actix_rt::test]
async fn upgraded_followers_get_each_order_by_a_snapshot() {
    let mut cluster = open_shop(3).await;
    cluster.restart(2, new).await;
    cluster.restart(3, new).await;
    lead_with(&cluster, 1).await;
    for id in 2..=4 {
        assert_eq!(cluster.node(1).call(CHECKOUT.with(())).await.expect("served"), Ok(id));
    }
    assert_eq!(orders(&cluster).await, "1, 2, 3, 4");
    cluster.restart(1, new).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    assert_eq!(cluster.any().call(CHECKOUT.with(())).await.expect("served"), Ok(5));
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn upgraded_leader_hands_over_to_the_build_that_can_apply_the_call() {
    for adjust in [|host| host, hold] {
        let mut cluster = open_shop(3).await;
        cluster.adjust = adjust;
        // The limit hides the difference between the builds from the version that each member offers.
        cluster.restart(3, old).await;
        cluster.restart(1, new).await;
        cluster.restart(2, new).await;
        lead_with(&cluster, 1).await;
        let error = cluster.node(1).write(vec![CHECKOUT.with(()).into()]).await.expect_err("the leader halts");
        assert!(matches!(error, WriteError::CannotApply { maybe_applied: true, .. }), "{error}");
        assert_eq!(orders(&cluster).await, "1, 2");
        assert_eq!(cluster.node(3).call(CHECKOUT.with(())).await.expect("served"), Ok(3));
        assert_eq!(orders(&cluster).await, "1, 2, 3");
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn call_is_refused_while_the_migration_is_held_and_keeps_its_key() {
    for members in [1, 3] {
        let mut cluster = open_shop(members).await;
        cluster.adjust = hold;
        cluster.restart_all(new).await;
        lead_with(&cluster, 1).await;
        assert_all_refuse(&cluster).await;
        assert_refused(cluster.any().once(Some("a")).call(CHECKOUT.with(())).await.expect("served"), "note");
        cluster.adjust = |host| host;
        cluster.restart_all(new).await;
        cluster.any().wait_for_version(1).await.expect("it runs");
        assert_eq!(cluster.any().once(Some("a")).call(CHECKOUT.with(())).await.expect("served"), Ok(2));
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn call_is_refused_after_the_migration_has_failed() {
    let mut cluster = open_shop(3).await;
    cluster.restart_all(with_migration("ALTER TABLE missing ADD note")).await;
    wait_until(|| cluster.any().status().refused_migration.is_some()).await;
    lead_with(&cluster, 1).await;
    assert_all_refuse(&cluster).await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn stopped_member_applies_no_call_that_the_others_have_refused() {
    let mut cluster = open_shop(3).await;
    cluster.hosts.stop(3).await;
    cluster.restart(1, new).await;
    cluster.restart(2, new).await;
    lead_with(&cluster, 1).await;
    assert_all_refuse(&cluster).await;
    cluster.restart(3, old).await;
    assert_eq!(orders(&cluster).await, "1");
    cluster.hosts.shut_down().await;
}

#[test]
fn older_build_runs_no_call_under_a_note_that_does_not_count_it() {
    let leader = Alone::new(revision::NEWEST, old).reopen(new);
    let note = leader.db.preamble_note().expect("it has one");
    let mut absent = Alone::new(revision::NEWEST, old);
    absent.db.apply_preamble(&Preamble::for_test(2, Duration::from_secs(1_800_000_000), 0, &note)).expect("valid");
    absent.commit();
    absent.apply(command("INSERT INTO orders VALUES (1, 1)")).expect("all members run the same statement");
    let mut ctx = ApplyContext::for_test(9, Duration::ZERO);
    absent.db.apply(&mut ctx, vec![CHECKOUT.with(()).into()]).expect_err("the others may have refused it");
    assert!(ctx.nesting.take_failure().is_some());
    absent.commit();
    assert_eq!(absent.select("SELECT id FROM orders"), "1");
}

/// The older member needs a snapshot of the others, while those may already wait for its own.
#[actix_rt::test]
async fn members_agree_if_a_call_follows_the_return_of_an_older_build() {
    let mut cluster = open_shop(3).await;
    cluster.hosts.stop(3).await;
    cluster.restart(1, new).await;
    cluster.restart(2, new).await;
    lead_with(&cluster, 1).await;
    assert_all_refuse(&cluster).await;
    cluster.restart(3, old).await;
    // Only the older build applies a call, and the leader then halts.
    while cluster.node(1).write(vec![CHECKOUT.with(()).into()]).await.is_ok() {}
    assert_eq!(orders(&cluster).await, "1, 2");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn rollback_keeps_the_calls_that_a_member_has_missed() {
    let mut cluster = open_shop(3).await;
    cluster.adjust = hold;
    cluster.restart_all(careful).await;
    for id in 1..=3 {
        cluster.hosts.stop(id).await;
        assert_eq!(cluster.any().call(CHECKOUT.with(())).await.expect("served"), Ok(id.cast_signed() + 1));
        cluster.restart(id, old).await;
        orders(&cluster).await;
    }
    assert_eq!(orders(&cluster).await, "1, 2, 3, 4");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn older_build_applies_the_call_if_no_member_can_give_a_snapshot() {
    for members in [1, 3] {
        let mut cluster = open_shop(members).await;
        cluster.adjust = hold;
        let bad = |directory: &Path| {
            Sqlite::open(directory, SCHEMA)?.with_function(STOPS).unsupervised().with_migrations([ADD_NOTE])
        };
        cluster.restart_all(bad).await;
        lead_with(&cluster, 1).await;
        cluster.node(1).write(vec![CHECKOUT.with(()).into()]).await.expect_err("the leader stops");
        for id in 1..=members {
            cluster.hosts.stop(id).await;
        }
        cluster.restart_all(old).await;
        assert_eq!(orders(&cluster).await, "1, 2");
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn member_that_reconnects_with_the_same_build_halts_nothing() {
    let mut cluster = open_shop(5).await;
    cluster.hosts.stop(5).await;
    for id in 1..=4 {
        cluster.restart(id, new).await;
    }
    lead_with(&cluster, 1).await;
    let leader = cluster.node(1).clone();
    let has_reconnected = Cell::new(false);
    let keep_calling = async || {
        while !has_reconnected.get() {
            assert_refused(leader.call(CHECKOUT.with(())).await.expect("no member halts"), "note");
        }
    };
    let reconnect = async {
        for _ in 0..3 {
            cluster.restart(4, new).await;
            assert_eq!(cluster.select("SELECT id FROM orders").await, "1");
        }
        has_reconnected.set(true);
    };
    futures_util::join!(reconnect, keep_calling(), keep_calling(), keep_calling());
    assert_all_refuse(&cluster).await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn function_that_hides_a_missing_column_gets_the_result_of_the_older_build() {
    const IGNORES_ROWS: Checkout = Function::new("checkout", |db, ()| {
        let rows = db.run(Statement::new("SELECT * FROM orders"))?;
        let orders = rows.parse::<(i64, i64, Option<String>)>().unwrap_or_default();
        insert(db, &format!("INSERT INTO orders (id) VALUES ({} + 100) RETURNING id", orders.len()))
    });
    const IGNORES_STATEMENT: Checkout =
        Function::new("checkout", |db, ()| Ok(insert(db, "SELECT note FROM orders").unwrap_or_default()));
    const PANICS: Checkout = Function::new("checkout", |db, ()| {
        let rows = db.run(Statement::new("SELECT * FROM orders"))?;
        Ok(i64::from(rows.rows[0][2] == raft_actor_sqlite::Value::Null))
    });
    let builds: [fn(Sqlite) -> Sqlite; 3] =
        [|db| db.with_function(IGNORES_ROWS), |db| db.with_function(IGNORES_STATEMENT), |db| db.with_function(PANICS)];
    for add_function in builds {
        let mut cluster = open_shop(3).await;
        let build = |directory: &Path| add_function(Sqlite::open(directory, SCHEMA)?).with_migrations([ADD_NOTE]);
        cluster.restart(3, build).await;
        lead_with(&cluster, 1).await;
        assert_eq!(cluster.node(1).call(CHECKOUT.with(())).await.expect("served"), Ok(2));
        assert_eq!(orders(&cluster).await, "1, 2");
        cluster.hosts.shut_down().await;
    }
}

/// The members of the new build wait for the only one that can have answered the call.
#[actix_rt::test]
async fn call_is_refused_once_all_members_have_halted_at_it() {
    for members in [1, 3] {
        let mut cluster = open_shop(members).await;
        for id in 2..=members {
            cluster.restart(id, new).await;
        }
        cluster
            .restart(1, |directory: &Path| Ok(Sqlite::open(directory, SCHEMA)?.with_function(STOPS).unsupervised()))
            .await;
        lead_with(&cluster, 1).await;
        cluster.node(1).write(vec![CHECKOUT.with(()).into()]).await.expect_err("the leader stops");
        cluster.hosts.stop(1).await;
        for node in cluster.hosts.running.values() {
            let cause = || node.status().cannot_apply.as_ref().map(|entry| entry.cause);
            wait_until(|| cause() == Some(FaultCause::AwaitsSnapshot)).await;
        }
        cluster.restart(1, new).await;
        assert_eq!(orders_after_migration(&cluster).await, "1");
        cluster.hosts.shut_down().await;
    }
}

async fn orders_after_migration(cluster: &Cluster) -> String {
    wait_until(|| cluster.hosts.running.values().all(|node| node.status().commands_version == 1)).await;
    orders(cluster).await
}

#[actix_rt::test]
async fn early_call_of_a_new_function_is_a_temporary_error_under_a_key() {
    let mut cluster = open_shop(3).await;
    cluster.restart(1, new).await;
    for leader in [2, 1] {
        lead_with(&cluster, leader).await;
        let error = cluster.node(1).once(Some("a")).call(REFUND.with(())).await.expect_err("it is too early");
        assert_eq!((error.http_status_and_name(), error.maybe_applied()), ((503, "unknown_to_leader"), false));
    }
    cluster.restart_all(new).await;
    cluster.any().wait_for_version(1).await.expect("it runs");
    for _ in 0..2 {
        assert_eq!(cluster.any().once(Some("a")).call(REFUND.with(())).await.expect("served"), Ok(1));
    }
    cluster.hosts.shut_down().await;
}

#[test]
fn each_way_to_miss_the_schema_halts_an_upgraded_follower_and_nothing_else_does() {
    #[derive(serde::Deserialize)]
    struct Noted {
        #[serde(rename = "note")]
        _note: String,
    }
    const READ: Function<String, ()> =
        Function::new("read", |db, sql| db.run(Statement::new(sql))?.parse::<Noted>().map(drop));
    let build = |migrations: &'static [&str]| {
        move |directory: &Path| Sqlite::open(directory, SCHEMA)?.with_function(READ).with_migrations(migrations)
    };
    let mut follower = Alone::new(revision::SQL_FUNCTIONS, build(&[]));
    follower.apply(command("INSERT INTO orders VALUES (1, 1)")).expect("valid");
    let mut follower = follower.reopen(build(&[ADD_NOTE]));
    let mut halts = |statement: Statement| {
        let mut ctx = ApplyContext::for_test(9, Duration::ZERO).with_revision(revision::SQL_FUNCTIONS);
        follower.db.apply(&mut ctx, vec![statement]).expect_err("it is refused");
        ctx.nesting.take_failure().is_some()
    };
    for sql in [
        "SELECT note FROM orders",
        "SELECT * FROM notes",
        "INSERT INTO orders VALUES (2, 2, 'web')",
        "INSERT INTO orders VALUES (2, 2) ON CONFLICT (item) DO NOTHING",
        "SELECT * FROM orders",
    ] {
        assert!(halts(READ.with(sql.to_owned()).into()), "{sql}");
    }
    assert!(
        !halts(READ.with("INSERT INTO orders VALUES (1, 1)".to_owned()).into()),
        "a constraint holds in each build"
    );
    assert!(!halts(Statement::new("SELECT note FROM orders")), "all members run the same statement");
}
