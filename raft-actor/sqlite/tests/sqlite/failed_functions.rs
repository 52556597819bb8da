//! Functions that panic, or that need another rule of revision 6.

#![allow(clippy::disallowed_types, reason = "a function may take a hash table if it sorts the entries")]

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use raft_actor::messages::HandlesQuery;
use raft_actor::prelude::*;
use raft_actor::state_machine::Preamble;
use raft_actor::{HostBuilder, OnDisk, Placement, StopReason, WriteError, revision};
use raft_actor_sqlite::{Function, FunctionCall, Rows, SqlError, Sqlite, Statement};
use raft_test_support::wait::wait_until;

use crate::cluster::{Alone, Cluster, assert_refused, command, count_to};
use crate::released::copy_directory;
use crate::rows::Day;

const SCHEMA: &str =
    "CREATE TABLE visits (mail); CREATE TABLE customers (mail UNIQUE); CREATE TABLE lines (item, count)";

const REGISTER: Function<i64, ()> = Function::new("register", |db, mail| {
    db.run(Statement::new("INSERT INTO visits VALUES (?)").bind(mail))?;
    db.run(Statement::new("INSERT INTO customers VALUES (?)").bind(mail)).unwrap();
    Ok(())
});

fn shop(directory: &Path) -> std::io::Result<Sqlite> {
    Ok(Sqlite::open(directory, SCHEMA)?.with_function(REGISTER))
}

#[actix_rt::test]
async fn panic_fails_only_its_call() {
    let mut cluster = Cluster::new(3);
    cluster.restart_all(shop).await;
    cluster.lead_with(1).await;
    assert_eq!(cluster.any().call(REGISTER.with(7)).await.expect("served"), Ok(()));
    let again = || vec![REGISTER.with(7).into()];
    for node in cluster.hosts.running.values() {
        assert!(matches!(node.write(again()).await, Err(WriteError::Panicked { .. })));
        assert!(matches!(node.apply_once(again()).await, Err(WriteError::Panicked { .. })));
        assert!(matches!(node.once(Some("a")).apply_once(again()).await, Err(WriteError::Panicked { .. })));
    }
    wait_until(|| cluster.node(1).status().handler_panics > 0).await;
    assert_eq!(cluster.select("SELECT mail FROM visits").await, "7");

    cluster.hosts.stop(3).await;
    std::fs::remove_dir_all(cluster.state_dir(3)).expect("it exists");
    cluster.restart(3, shop).await;
    cluster.must("DELETE FROM customers").await;
    assert_eq!(cluster.any().once(Some("a")).call(REGISTER.with(7)).await.expect("the key is unused"), Ok(()));
    assert_eq!(cluster.select("SELECT mail FROM visits").await, "7, 7");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

/// A hook belongs to the whole process, so this test runs again in a process of its own.
#[actix_rt::test]
async fn panic_on_the_thread_of_the_node_stays_away_from_the_hook() {
    const IS_ALONE: &str = "RAFT_SQLITE_TEST_IS_ALONE";
    static HAS_REACHED_HOOK: AtomicBool = AtomicBool::new(false);
    if std::env::var_os(IS_ALONE).is_none() {
        let name = "failed_functions::panic_on_the_thread_of_the_node_stays_away_from_the_hook";
        let mut alone = Command::new(std::env::current_exe().expect("it has a path"));
        let output = alone.args(["--exact", name]).env(IS_ALONE, "1").output().expect("it starts");
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        return;
    }
    std::panic::set_hook(Box::new(|panic| {
        HAS_REACHED_HOOK.store(true, Relaxed);
        eprintln!("{panic}");
    }));
    let mut cluster = Cluster::new(1);
    cluster.adjust = |host| host.placement(Placement::current_thread().apply_inline());
    cluster.restart_all(shop).await;
    assert_eq!(cluster.any().call(REGISTER.with(7)).await.expect("served"), Ok(()));
    assert!(matches!(cluster.any().call(REGISTER.with(7)).await, Err(WriteError::Panicked { .. })));
    assert!(!HAS_REACHED_HOOK.load(Relaxed));
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn recovery_replays_a_call_that_has_panicked() {
    let mut cluster = Cluster::new(2);
    cluster.restart_all(shop).await;
    assert_eq!(cluster.any().call(REGISTER.with(7)).await.expect("served"), Ok(()));
    cluster.any().call(REGISTER.with(7)).await.expect_err("it panics");
    assert_eq!(cluster.any().call(REGISTER.with(8)).await.expect("served"), Ok(()));
    cluster.hosts.stop(2).await;
    cluster.hosts.stop(1).await;
    std::fs::remove_dir_all(cluster.state_dir(1)).expect("it exists");
    assert!(raft_actor::recovery::recover(cluster.hosts.data_dir(1)).expect("recovers").is_needed);
    cluster.restart(1, shop).await;
    assert_eq!(cluster.select("SELECT mail FROM visits").await, "7, 8");
    cluster.hosts.shut_down().await;
}

/// Starts a node from the data of version 0.1.4, whose group uses revision 5.
async fn upgraded_node(adjust: fn(HostBuilder) -> HostBuilder, open: fn(&Path) -> std::io::Result<Sqlite>) -> Cluster {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/functions");
    let mut cluster = Cluster::new(1);
    cluster.adjust = adjust;
    copy_directory(&stored.join("data"), &cluster.hosts.data_dir(1));
    copy_directory(&stored.join("state"), &cluster.state_dir(1));
    cluster.restart(1, open).await;
    cluster.must(SCHEMA).await;
    assert_eq!(cluster.any().call(REGISTER.with(7)).await.expect("served"), Ok(()));
    cluster
}

#[actix_rt::test]
async fn existing_group_rises_unless_it_is_held_and_survives_a_panic_only_if_supervised() {
    let cluster = upgraded_node(|host| host, shop).await;
    assert!(matches!(cluster.any().call(REGISTER.with(7)).await, Err(WriteError::Panicked { .. })));
    assert_eq!(cluster.any().status().revision, revision::ONE_BUILD_BY_DEFAULT);
    cluster.hosts.shut_down().await;

    let held = upgraded_node(|host| host.commands_version_max(0), shop).await;
    let unsupervised = upgraded_node(|host| host, |directory| Ok(shop(directory)?.unsupervised())).await;
    for (cluster, expected) in [(held, revision::SQL_FUNCTIONS), (unsupervised, revision::ONE_BUILD_BY_DEFAULT)] {
        assert_eq!(cluster.any().status().revision, expected);
        cluster.any().write(vec![REGISTER.with(7).into()]).await.expect_err("the node stops");
        assert!(matches!(cluster.any().stopped().await, StopReason::ApplyPanicked { .. }));
    }
}

#[test]
fn call_with_a_hash_table_is_applied_in_whatever_order_it_inserts_its_own_ids() {
    const ADD: Function<HashMap<u32, u32>, ()> = Function::new("add", |db, cart| {
        let insert =
            |(item, count)| Statement::new("INSERT INTO lines (rowid, count) VALUES (?, ?)").bind(item).bind(count);
        Vec::from_iter(cart).into_iter().try_for_each(|line: (u32, u32)| db.run(insert(line)).map(drop))
    });
    let mut alone = Alone::new(revision::NEWEST, |directory: &Path| Ok(shop(directory)?.with_function(ADD)));
    alone.apply(vec![ADD.with(HashMap::from([(0, 5), (1, 6), (2, 7)])).into()]).expect("each order gives these rows");
    assert_eq!(alone.select("SELECT rowid, count FROM lines"), "0|5, 1|6, 2|7");
}

#[test]
fn function_of_a_command_parses_json_only_from_revision_6_on() {
    #[derive(serde::Deserialize)]
    struct Pair(u8, u8);
    #[derive(serde::Deserialize)]
    enum Payment {
        Card(u8),
    }
    const COUNT: Function<(), usize> = Function::new("count", |db, ()| {
        let list = db.run(Statement::new("SELECT '[1, 2]'"))?;
        let map = db.run(Statement::new(r#"SELECT '{"Card": 1}'"#))?;
        let are_parsed = [
            list.parse::<(Vec<u8>,)>().is_ok(),
            list.parse::<(Pair,)>().is_ok_and(|rows| matches!(rows[..], [(Pair(1, 2),)])),
            map.parse::<(HashMap<String, u8>,)>().is_ok(),
            map.parse::<Payment>().is_ok_and(|rows| matches!(rows[..], [Payment::Card(1)])),
        ];
        Ok(are_parsed.into_iter().filter(|is_parsed| *is_parsed).count())
    });
    let count = |rows: &Rows| <Sqlite as HandlesQuery<FunctionCall<usize, SqlError>>>::unwrap_answer(Ok(rows.clone()));
    for (revision, expected) in
        [(revision::SQL_FUNCTIONS, 0), (revision::FAILED_FUNCTIONS, 4), (revision::ONE_BUILD_BY_DEFAULT, 4)]
    {
        let mut alone = Alone::new(revision, |directory: &Path| Ok(shop(directory)?.with_function(COUNT)));
        let results = alone.apply(vec![COUNT.with(()).into(), Statement::new("SELECT '[1]'")]).expect("valid");
        assert_eq!(count(&results[0]), Some(Ok(expected)));
        assert_eq!(results[1].parse(), Ok(vec![(vec![1_u8],)]), "a client parses it");
        assert_eq!(count(&alone.db.query(COUNT.with(()).into()).expect("valid")), Some(Ok(4)), "so does a query");
    }
}

#[test]
fn caller_gets_no_stored_value_from_a_row_that_does_not_fit() {
    const CARD: &str = "SELECT '4111-ada' card";
    const READ: Function<(), usize, String> =
        Function::new("read", |db, ()| Ok(db.run(Statement::new(CARD))?.parse::<(i64,)>()?.len()));
    let expected = "row 1: column card: a value does not fit its type; the log says why";
    let mut alone = Alone::new(revision::NEWEST, |directory: &Path| Ok(shop(directory)?.with_function(READ)));
    let rows = alone.apply(command(CARD)).expect("valid").remove(0);
    assert_eq!(rows.parse::<(i64,)>().map_err(String::from), Err(expected.to_owned()));
    let response = alone.apply(vec![READ.with(()).into()]).map(|mut results| results.remove(0));
    let returned = <Sqlite as HandlesQuery<FunctionCall<usize, String>>>::unwrap_answer(response);
    assert_eq!(returned, Some(Err(expected.to_owned())));
}

#[test]
fn function_of_a_command_refuses_a_date_only_in_revision_6() {
    const DUE: Function<(), String> =
        Function::new("due", |db, ()| match db.run(Statement::new("SELECT '2027-02-01' due"))?.parse::<(Day,)>() {
            Ok(mut rows) => Ok(rows.remove(0).0.0),
            Err(error) => Ok(error.message),
        });
    let refusal = "row 1: column due: the text is not the expected JSON: invalid type: integer `2027`, expected a day at line 1 column 4";
    let day = "2027-02-01";
    for (revision, expected) in
        [(revision::SQL_FUNCTIONS, day), (revision::FAILED_FUNCTIONS, refusal), (revision::ONE_BUILD_BY_DEFAULT, day)]
    {
        let mut alone = Alone::new(revision, |directory: &Path| Ok(shop(directory)?.with_function(DUE)));
        let rows = alone.apply(vec![DUE.with(()).into()]).expect("valid").remove(0);
        let due = <Sqlite as HandlesQuery<FunctionCall<String, SqlError>>>::unwrap_answer(Ok(rows));
        assert_eq!(due, Some(Ok(expected.to_owned())));
    }
}

#[test]
fn function_that_frees_space_counts_as_a_deletion() {
    const EXPIRE: Function<u32, u64> = Function::new("expire", |db, count| {
        Ok(db.run(Statement::new("DELETE FROM lines WHERE item <= ?").bind(count))?.changed)
    })
    .frees_space();
    assert!(Sqlite::frees_space(&vec![EXPIRE.with(1).into()]));
    assert!(!Sqlite::frees_space(&vec![EXPIRE.with(1).into(), REGISTER.with(1).into()]));
    let mut alone = Alone::new(revision::NEWEST, |directory: &Path| Ok(shop(directory)?.with_function(EXPIRE)));
    alone.apply(command(&format!("{} INSERT INTO lines SELECT i, 1 FROM n", count_to(1_000)))).expect("valid");
    let mut low_disk = Preamble::for_test(3, Duration::from_secs(1_800_000_000), 0, &[]);
    low_disk.scarce_bytes = Some(8 << 20);
    alone.db.apply_preamble(&low_disk).expect("no member stops");
    alone.commit();
    assert_refused(alone.apply(vec![EXPIRE.with(1_000).into()]), "space to delete 256 rows");
    alone.apply(vec![EXPIRE.with(200).into()]).expect("it fits");
    assert_eq!(alone.select("SELECT count(*) FROM lines"), "800");
}
