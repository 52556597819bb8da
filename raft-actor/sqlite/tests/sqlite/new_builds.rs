//! No member gets its database from calls that another build has applied, although the program allows mixed builds.

use std::path::Path;

use raft_actor::handle::FaultCause;
use raft_actor::prelude::*;
use raft_actor_sqlite::{Function, Sqlite, Statement};
use raft_test_support::wait::{eventually_async, wait_until};

use crate::cluster::{Build, Cluster};

pub(crate) const SCHEMA: &str = "CREATE TABLE sales (cents)";
pub(crate) const TOTAL: &str = "SELECT sum(cents) FROM sales";

/// Returns a build whose function adds `FEE` to each sale.
pub(crate) fn shop<const FEE: i64>() -> impl Build + Copy {
    |directory: &Path| Ok(Sqlite::open(directory, SCHEMA)?.with_function(sell::<FEE>()))
}

pub(crate) fn sell<const FEE: i64>() -> Function<i64, ()> {
    Function::new("sell", |db, cents| {
        db.run(Statement::new("INSERT INTO sales VALUES (?)").bind(cents + FEE))?;
        Ok(())
    })
}

/// The old build has sold for 1 000 cents. Nodes that start from now on have another executable.
async fn after_ten_sales(founders: u64) -> Cluster {
    let mut cluster = Cluster::with_mixed_builds(founders);
    cluster.restart_all(shop::<0>()).await;
    for _ in 0..10 {
        cluster.any().call(sell::<0>().with(100)).await.expect("served").expect("sold");
    }
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.adjust = |host| host.executable(2);
    cluster
}

pub(crate) async fn empty_database(cluster: &mut Cluster, id: u64) {
    cluster.hosts.stop(id).await;
    std::fs::remove_dir_all(cluster.state_dir(id)).expect("it exists");
}

#[actix_rt::test]
async fn one_node_that_was_edited_grows_to_three_with_its_results() {
    let mut cluster = after_ten_sales(1).await;
    cluster.restart(1, shop::<5>()).await;
    cluster.join(shop::<5>()).await;
    cluster.join(shop::<5>()).await;
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn member_with_a_new_build_joins_an_old_leader() {
    let mut cluster = after_ten_sales(1).await;
    cluster.join(shop::<5>()).await;
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn database_that_is_emptied_after_an_edit_keeps_its_results() {
    let mut cluster = after_ten_sales(1).await;
    cluster.restart(1, shop::<5>()).await;
    wait_until(|| cluster.node(1).status().snapshot_index.get() > 10).await;
    empty_database(&mut cluster, 1).await;
    cluster.restart(1, shop::<5>()).await;
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn database_that_is_emptied_with_an_edit_returns_by_a_snapshot() {
    let mut cluster = after_ten_sales(3).await;
    empty_database(&mut cluster, 3).await;
    cluster.restart(3, shop::<5>()).await;
    eventually_async("it serves", async || cluster.node(3).read(Statement::new(TOTAL)).await.ok())
        .await
        .expect("valid");
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn only_database_that_is_emptied_with_an_edit_waits_for_the_earlier_build() {
    let mut cluster = after_ten_sales(1).await;
    empty_database(&mut cluster, 1).await;
    // The second start no longer finds an empty database.
    for _ in 0..2 {
        cluster.restart(1, shop::<5>()).await;
        let halt = eventually_async("it halts", async || cluster.node(1).status().cannot_apply.clone()).await;
        assert_eq!(halt.cause, FaultCause::ReplayDiffers);
        assert!(halt.reason.contains("Start the earlier build"), "{}", halt.reason);
    }
    cluster.adjust = |host| host;
    cluster.restart(1, shop::<0>()).await;
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.adjust = |host| host.executable(2);
    cluster.restart(1, shop::<5>()).await;
    assert_eq!(cluster.select(TOTAL).await, "1000");
    cluster.hosts.shut_down().await;
}
