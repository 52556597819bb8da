//! Queries run beside writes, stay linearizable, and end with their callers.

use std::time::Duration;

use raft_actor::{RaftClient, ReadError};
use raft_actor_sqlite::Statement;

use crate::cluster::{Cluster, command, count_to, text, with_schema};

fn endless() -> Statement {
    Statement::new(format!("{} SELECT count(*) FROM n, t", count_to(-1)))
}

#[actix_rt::test]
async fn endless_queries_delay_nothing_and_end_with_their_callers() {
    let cluster = Cluster::of_three(with_schema("CREATE TABLE t (v); INSERT INTO t VALUES (0)")).await;
    cluster.lead_with(1).await;
    let mut running = Box::pin(cluster.node(1).read(endless()));
    for value in 1..=20 {
        tokio::select! {
            biased;
            _ = &mut running => panic!("it has no end"),
            _ = cluster.must("UPDATE t SET v = v + 1") => {}
        }
        assert_eq!(cluster.select("SELECT v FROM t").await, value.to_string());
    }
    drop(running);
    // There are more of them than threads, so the last query is answered only if the others end.
    let impatient = cluster.node(2).with_timeout(Duration::from_millis(300));
    for read in Vec::from_iter((0..40).map(|_| impatient.read_local(endless()))) {
        assert!(matches!(read.await, Err(ReadError::TimedOut { .. })));
    }
    assert_eq!(cluster.select("SELECT v FROM t").await, "20");
    // A shutdown waits for the database to be closed.
    let running = cluster.node(3).read_local(endless());
    cluster.hosts.shut_down().await;
    assert!(running.await.is_err());
}

#[actix_rt::test]
async fn reads_beside_writes_never_go_back() {
    let cluster = Cluster::of_three(with_schema("CREATE TABLE t (a, b); INSERT INTO t VALUES (0, 0)")).await;
    let seen = std::cell::Cell::new(0_i64);
    let write = async {
        for value in 1..=300 {
            cluster
                .any()
                .apply_once(command("UPDATE t SET a = a + 1; UPDATE t SET b = b + 1"))
                .await
                .expect("served")
                .expect("valid");
            seen.set(seen.get().max(value));
        }
    };
    let read = async |id| {
        while seen.get() < 300 {
            let before = seen.get();
            for read in Vec::from_iter((0..8).map(|_| cluster.node(id).read(Statement::new("SELECT a, b FROM t")))) {
                let rows = read.await.expect("served").expect("valid");
                let (a, b): (i64, i64) = rows.parse_first().expect("numbers").expect("a row");
                assert!(a == b && a >= before, "{} after {before}", text(&rows));
                seen.set(seen.get().max(a));
            }
        }
    };
    tokio::join!(write, read(1), read(2), read(3));
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn log_of_sqlite_is_small_after_a_large_snapshot() {
    let mut cluster = Cluster::new(1);
    let build = with_schema("CREATE TABLE t (v)");
    cluster.adjust = |host| host.log_tail(0);
    cluster.restart(1, build).await;
    cluster.must(&format!("{} INSERT INTO t SELECT zeroblob(1000000) FROM n", count_to(8))).await;
    cluster.node(1).snapshot().await.expect("a snapshot");
    let joined = cluster.join(build).await;
    assert_eq!(cluster.select("SELECT count(*), integrity_check FROM t, pragma_integrity_check").await, "8|ok");
    assert!(std::fs::metadata(cluster.state_dir(joined).join("state.db-wal")).expect("it exists").len() < 1_000_000);
    cluster.hosts.shut_down().await;
}
