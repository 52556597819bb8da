//! Functions that panic, or that depend on the order of a hash table.

#![allow(clippy::disallowed_types, reason = "these tests make that mistake")]

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use raft_actor::prelude::*;
use raft_actor::state_machine::Preamble;
use raft_actor::{HostBuilder, OnDisk, StopReason, WriteError, revision};
use raft_actor_sqlite::{Function, Sqlite, Statement, Transaction};
use raft_test_support::wait::wait_until;

use crate::cluster::{Alone, Cluster, assert_refused, command, count_to};
use crate::released::copy_directory;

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
async fn panic_in_a_supervised_program_fails_only_its_call() {
    let mut cluster = Cluster::new(3);
    cluster.adjust = HostBuilder::supervised;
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

#[actix_rt::test]
async fn recovery_replays_a_call_that_has_panicked() {
    let mut cluster = Cluster::new(2);
    cluster.adjust = HostBuilder::supervised;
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
async fn upgraded_node(adjust: fn(HostBuilder) -> HostBuilder) -> Cluster {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/functions");
    let mut cluster = Cluster::new(1);
    cluster.adjust = adjust;
    copy_directory(&stored.join("data"), &cluster.hosts.data_dir(1));
    copy_directory(&stored.join("state"), &cluster.state_dir(1));
    cluster.restart(1, shop).await;
    cluster.must(SCHEMA).await;
    assert_eq!(cluster.any().call(REGISTER.with(7)).await.expect("served"), Ok(()));
    cluster
}

#[actix_rt::test]
async fn existing_group_rises_only_if_it_is_supervised_and_stops_at_a_panic_before() {
    let cluster = upgraded_node(HostBuilder::supervised).await;
    assert!(matches!(cluster.any().call(REGISTER.with(7)).await, Err(WriteError::Panicked { .. })));
    assert_eq!(cluster.any().status().revision, revision::FAILED_FUNCTIONS);
    cluster.hosts.shut_down().await;

    for adjust in [|host| host, |host: HostBuilder| host.supervised().commands_version_max(0)] {
        let cluster = upgraded_node(adjust).await;
        assert_eq!(cluster.any().status().revision, revision::SQL_FUNCTIONS);
        cluster.any().write(vec![REGISTER.with(7).into()]).await.expect_err("the node stops");
        assert!(matches!(cluster.any().stopped().await, StopReason::ApplyPanicked { .. }));
    }
}

type Cart = HashMap<u32, u32>;

fn add_lines(db: &mut Transaction<'_>, lines: impl IntoIterator<Item = (u32, u32)>) -> Result<(), String> {
    for (item, count) in lines {
        db.run(Statement::new("INSERT INTO lines VALUES (?, ?)").bind(item).bind(count))?;
    }
    Ok(())
}

#[test]
fn call_is_refused_if_its_rows_follow_the_order_of_a_hash_table() {
    const UNSORTED: Function<Vec<Cart>, (), String> =
        Function::new("unsorted", |db, carts| add_lines(db, carts.into_iter().flatten()));
    const SORTED: Function<Cart, (), String> =
        Function::new("sorted", |db, cart| add_lines(db, std::collections::BTreeMap::from_iter(cart)));
    let build = |directory: &Path| Ok(shop(directory)?.with_function(UNSORTED).with_function(SORTED));
    let cart = || Cart::from_iter((1..=4).map(|item| (item, 1)));
    let mut alone = Alone::new(revision::NEWEST, build);
    assert_refused(alone.apply(vec![UNSORTED.with(vec![cart()]).into()]), "take a BTreeMap");
    alone.apply(vec![SORTED.with(cart()).into()]).expect("all members agree");
    assert_eq!(alone.select("SELECT rowid, item FROM lines"), "1|1, 2|2, 3|3, 4|4");
    let mut earlier = Alone::new(revision::SQL_FUNCTIONS, build);
    earlier.apply(vec![UNSORTED.with(vec![cart()]).into()]).expect("an old log is replayed as before");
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
