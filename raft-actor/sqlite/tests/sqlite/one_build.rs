//! A database with functions passes from one build to the next, and keeps all results.

use std::path::Path;
use std::time::Duration;

use raft_actor::HostBuilder;
use raft_actor::handle::BuildStatus;
use raft_actor::prelude::*;
use raft_actor_sqlite::{Function, Sqlite, Statement};
use raft_test_support::wait::{eventually_async, wait_until};

use crate::cluster::{Build, Cluster, PATIENCE, assert_refused, with_schema};
use crate::exchange::{back_up, begin_with};
use crate::new_builds::{SCHEMA, TOTAL, empty_database, sell, shop};

const OLD: &str = "00000001";
const NEW: &str = "00000002";

const PANICS: Function<i64, ()> = Function::new("sell", |_, _| panic!("it is a bad build"));

const WITH_NOTE: Function<i64, ()> = Function::new("sell", |db, cents| {
    db.run(Statement::new("INSERT INTO sales VALUES (?, 'web')").bind(cents + 5))?;
    Ok(())
});

fn migrating(directory: &Path) -> std::io::Result<Sqlite> {
    Sqlite::open(directory, SCHEMA)?.with_function(WITH_NOTE).with_migrations(["ALTER TABLE sales ADD note"])
}

fn old(host: HostBuilder) -> HostBuilder {
    host.executable(1)
}

fn new(host: HostBuilder) -> HostBuilder {
    host.executable(2)
}

/// No transfer fits this pause.
fn new_and_impatient(host: HostBuilder) -> HostBuilder {
    new(host).switch_pause_max(Duration::ZERO)
}

fn builds(cluster: &Cluster, id: u64) -> BuildStatus {
    cluster.node(id).status().builds.as_deref().cloned().unwrap_or_default()
}

/// Waits until this build is in charge on all running members, and each has its snapshot.
async fn await_charge(cluster: &Cluster, name: &str) {
    let has_switched = |builds: BuildStatus| builds.in_charge.as_deref() == Some(name) && !builds.needs_earlier_build;
    wait_until(|| cluster.hosts.running.keys().all(|id| has_switched(builds(cluster, *id)))).await;
}

async fn await_ready(cluster: &Cluster, id: u64) {
    wait_until(|| builds(cluster, id).not_ready.is_none()).await;
}

async fn await_reason(cluster: &Cluster, id: u64, words: &str) {
    let has_words = |reason: &Option<String>| reason.as_ref().is_some_and(|reason| reason.contains(words));
    wait_until(|| has_words(&builds(cluster, id).not_ready)).await;
}

async fn sell_for_100(cluster: &Cluster, id: u64) {
    cluster.node(id).call(sell::<0>().with(100)).await.expect("served").expect("sold");
}

/// The old build is in charge, and has sold for 1 000 cents since its last snapshot.
async fn after_ten_sales(founders: u64) -> Cluster {
    let mut cluster = Cluster::new(founders);
    cluster.adjust = old;
    cluster.restart_all(shop::<0>()).await;
    await_charge(&cluster, OLD).await;
    for _ in 0..10 {
        sell_for_100(&cluster, 1).await;
    }
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.adjust = new;
    cluster
}

async fn stop_all(cluster: &mut Cluster) {
    for id in Vec::from_iter(cluster.hosts.running.keys().copied()) {
        cluster.hosts.stop(id).await;
    }
}

/// Checks that the earlier results have stayed, and that the next sale has the new fee.
async fn assert_new_fee_after(cluster: Cluster, cents: i64) {
    await_charge(&cluster, NEW).await;
    assert_eq!(cluster.select(TOTAL).await, cents.to_string());
    sell_for_100(&cluster, 1).await;
    assert_eq!(cluster.select(TOTAL).await, (cents + 105).to_string());
    wait_until(|| cluster.hosts.running.keys().all(|id| !builds(&cluster, *id).is_standby)).await;
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn rolling_restart_changes_the_fee_at_one_entry() {
    let mut cluster = after_ten_sales(3).await;
    cluster.restart(1, shop::<5>()).await;
    await_ready(&cluster, 1).await;
    sell_for_100(&cluster, 1).await;
    assert_eq!(cluster.select(TOTAL).await, "1100", "the standby passes its call on to the old build");
    for id in 2..=3 {
        cluster.restart(id, shop::<5>()).await;
        await_ready(&cluster, id).await;
    }
    assert_new_fee_after(cluster, 1_100).await;
}

#[actix_rt::test]
async fn restart_together_passes_the_databases_in_place() {
    for members in [1, 3] {
        let mut cluster = after_ten_sales(members).await;
        let snapshot = cluster.node(1).status().snapshot_index;
        stop_all(&mut cluster).await;
        cluster.adjust = |host| new_and_impatient(host).hold_switch();
        cluster.restart_all(shop::<5>()).await;
        await_reason(&cluster, 1, "holds the switch").await;
        assert_eq!(cluster.node(1).status().snapshot_index, snapshot, "a stop takes no snapshot");
        stop_all(&mut cluster).await;
        cluster.adjust = new_and_impatient;
        cluster.restart_all(shop::<5>()).await;
        assert_new_fee_after(cluster, 1_000).await;
    }
}

/// The standby's vote lets the leader go on after the second old node has stopped.
#[actix_rt::test]
async fn one_database_with_all_commands_ends_a_stalled_rollout() {
    let mut cluster = after_ten_sales(3).await;
    cluster.lead_with(3).await;
    cluster.adjust = new_and_impatient;
    cluster.restart(1, shop::<5>()).await;
    await_reason(&cluster, 1, "has failed its trial").await;
    cluster.hosts.stop(2).await;
    sell_for_100(&cluster, 3).await;
    stop_all(&mut cluster).await;
    cluster.restart_all(shop::<5>()).await;
    assert_new_fee_after(cluster, 1_100).await;
}

#[actix_rt::test]
async fn standby_keeps_a_database_that_is_later_than_any_snapshot() {
    let mut cluster = after_ten_sales(2).await;
    cluster.node(2).admin().snapshot().await.expect("taken");
    sell_for_100(&cluster, 1).await;
    stop_all(&mut cluster).await;
    empty_database(&mut cluster, 2).await;
    cluster.adjust = |host| new(host).hold_switch();
    cluster.restart_all(shop::<5>()).await;
    await_reason(&cluster, 1, "holds the switch").await;
    cluster.adjust = new;
    cluster.restart_all(shop::<5>()).await;
    assert_new_fee_after(cluster, 1_100).await;
}

#[actix_rt::test]
async fn old_build_returns_to_a_node_after_its_trial() {
    let mut cluster = after_ten_sales(3).await;
    cluster.restart(1, shop::<5>()).await;
    await_ready(&cluster, 1).await;
    sell_for_100(&cluster, 2).await;
    cluster.adjust = old;
    cluster.restart(1, shop::<0>()).await;
    assert_eq!(cluster.select(TOTAL).await, "1100");
    assert!(!builds(&cluster, 1).is_standby);
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn early_use_of_a_column_fails_the_call_and_halts_no_member() {
    let mut cluster = after_ten_sales(3).await;
    for id in 1..=2 {
        cluster.restart(id, migrating).await;
        await_ready(&cluster, id).await;
    }
    await_charge(&cluster, NEW).await;
    for id in 1..=3 {
        assert_refused(cluster.node(id).call(WITH_NOTE.with(100)).await.expect("no member halts"), "2 values");
    }
    cluster.restart(3, migrating).await;
    cluster.node(1).wait_for_version(1).await.expect("it runs");
    assert_new_fee_after(cluster, 1_000).await;
}

#[actix_rt::test]
async fn first_call_after_a_restart_meets_the_migrated_tables() {
    let mut cluster = after_ten_sales(1).await;
    cluster.restart(1, migrating).await;
    sell_for_100(&cluster, 1).await;
    assert_new_fee_after(cluster, 1_105).await;
}

#[actix_rt::test]
async fn old_build_starts_again_if_the_new_one_cannot_open_the_databases() {
    let mut cluster = after_ten_sales(3).await;
    stop_all(&mut cluster).await;
    for id in 1..=3 {
        assert!(Sqlite::open(cluster.state_dir(id), "CREATE TABLE sales (euros)").is_err());
    }
    cluster.adjust = old;
    cluster.restart_all(shop::<0>()).await;
    sell_for_100(&cluster, 1).await;
    assert_eq!(cluster.select(TOTAL).await, "1100");
    cluster.hosts.shut_down().await;
}

fn bad(directory: &Path) -> std::io::Result<Sqlite> {
    Ok(Sqlite::open(directory, SCHEMA)?.with_function(PANICS).unsupervised())
}

/// The build 3 has taken charge, and all members have stopped after its panic. Also returns the last leader.
async fn after_a_panic(members: u64) -> (Cluster, u64) {
    let mut cluster = after_ten_sales(members).await;
    stop_all(&mut cluster).await;
    cluster.adjust = |host| host.executable(3);
    cluster.restart_all(bad).await;
    await_charge(&cluster, "00000003").await;
    let leader = cluster.hosts.leader().await;
    cluster.node(leader).write(vec![PANICS.with(100).into()]).await.expect_err("the leader stops");
    stop_all(&mut cluster).await;
    (cluster, leader)
}

#[actix_rt::test]
async fn bad_build_hands_its_database_over() {
    let (mut cluster, leader) = after_a_panic(3).await;
    cluster.adjust = |host| host.executable(3).only_hand_over();
    cluster.restart(leader, bad).await;
    cluster.adjust = |host| new(host).accept_replay("00000003");
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.restart(id, shop::<5>()).await;
    }
    wait_until(|| builds(&cluster, leader).in_charge.as_deref() == Some(NEW)).await;
    cluster.restart(leader, shop::<5>()).await;
    assert_new_fee_after(cluster, 1_105).await;
}

#[actix_rt::test]
async fn corrected_build_replays_only_the_call_that_has_panicked() {
    for members in [1, 3] {
        let (mut cluster, _) = after_a_panic(members).await;
        cluster.adjust = new;
        cluster.restart_all(shop::<5>()).await;
        await_reason(&cluster, 1, "accept_replay set to 00000003").await;
        stop_all(&mut cluster).await;
        cluster.adjust = |host| new(host).accept_replay("00000003");
        cluster.restart_all(shop::<5>()).await;
        assert_new_fee_after(cluster, 1_105).await;
    }
}

#[actix_rt::test]
async fn only_database_that_is_emptied_with_an_edit_needs_the_old_build() {
    let mut cluster = after_ten_sales(1).await;
    empty_database(&mut cluster, 1).await;
    cluster.restart(1, shop::<5>()).await;
    await_reason(&cluster, 1, "only that executable knows the results").await;
    cluster.adjust = old;
    cluster.restart(1, shop::<0>()).await;
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.adjust = new;
    cluster.restart(1, shop::<5>()).await;
    await_charge(&cluster, NEW).await;
    empty_database(&mut cluster, 1).await;
    cluster.restart(1, shop::<5>()).await;
    assert_new_fee_after(cluster, 1_000).await;
}

#[actix_rt::test]
async fn standby_takes_part_in_a_backup_and_a_purge() {
    let mut cluster = after_ten_sales(3).await;
    cluster.restart(1, shop::<5>()).await;
    await_ready(&cluster, 1).await;
    sell_for_100(&cluster, 2).await;
    cluster.node(2).admin().purge(PATIENCE).await.expect("all members erase");
    let place = tempfile::tempdir().expect("a directory");
    back_up(&cluster, &place.path().join("backup")).await;
    cluster.hosts.shut_down().await;

    let restored = begin_with(&place.path().join("backup"), shop::<5>()).await;
    sell_for_100(&restored, 1).await;
    assert_eq!(restored.select(TOTAL).await, "1205");
    restored.hosts.shut_down().await;
}

#[actix_rt::test]
async fn recovery_takes_the_database_of_the_old_build_in_place() {
    let mut cluster = after_ten_sales(3).await;
    stop_all(&mut cluster).await;
    raft_actor::recovery::recover(cluster.hosts.data_dir(3)).expect("recovered");
    cluster.restart(3, shop::<5>()).await;
    sell_for_100(&cluster, 3).await;
    assert_eq!(cluster.select(TOTAL).await, "1105");
    cluster.hosts.shut_down().await;
}

async fn first_status(adjust: fn(HostBuilder) -> HostBuilder, build: impl Build) -> Option<BuildStatus> {
    let mut cluster = Cluster::new(1);
    cluster.adjust = adjust;
    cluster.restart_all(build).await;
    cluster.must("INSERT INTO sales VALUES (1)").await;
    let status = eventually_async("it has decided", async || {
        let builds = cluster.node(1).status().builds.as_deref().cloned();
        builds.as_ref().is_none_or(|builds| builds.in_charge.is_some()).then_some(builds)
    });
    let status = status.await;
    cluster.hosts.shut_down().await;
    status
}

#[actix_rt::test]
async fn database_without_functions_mixes_builds_unless_it_asks() {
    assert_eq!(first_status(old, with_schema(SCHEMA)).await, None);
    assert!(first_status(HostBuilder::one_build_at_a_time, with_schema(SCHEMA)).await.is_some());
    assert_eq!(first_status(HostBuilder::allow_mixed_builds, shop::<0>()).await, None);
}

#[actix_rt::test]
async fn founders_with_different_builds_take_no_command() {
    let mut cluster = Cluster::new(2);
    cluster.adjust = old;
    cluster.restart(1, shop::<0>()).await;
    cluster.adjust = new;
    cluster.restart(2, shop::<5>()).await;
    await_reason(&cluster, 1, "its founders run different builds").await;
    cluster.restart(1, shop::<5>()).await;
    sell_for_100(&cluster, 1).await;
    assert_new_fee_after(cluster, 105).await;
}
