//! Members begin with the same state, or refuse to.

use raft_actor::QueueLimits;
use raft_actor_sqlite::Sqlite;
use rusqlite::Connection;

use crate::cluster::{Cluster, assert_refused, with_schema};

#[actix_rt::test]
async fn all_members_begin_with_the_schema_of_the_first_leader() {
    let build = with_schema("CREATE TABLE t (v, at); INSERT INTO t VALUES (random(), julianday('now'))");
    let mut cluster = Cluster::of_three(build).await;
    let first = cluster.select("SELECT * FROM t").await;
    cluster.must("INSERT INTO t VALUES (1, 2)").await;
    let joined = cluster.join(build).await;
    cluster.lead_with(joined).await;
    cluster.must("INSERT INTO t VALUES (3, 4)").await;
    cluster.restart_all(build).await;
    assert_eq!(cluster.select("SELECT * FROM t LIMIT 1").await, first);
    assert_eq!(cluster.select("SELECT count(*) FROM t").await, "3");
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[test]
fn database_from_elsewhere_is_refused_and_left_as_it_is() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("state.db");
    Connection::open(&file)
        .and_then(|db| db.execute_batch("CREATE TABLE t (v); INSERT INTO t VALUES (1)"))
        .expect("valid");
    let before = std::fs::read(&file).expect("it exists");
    assert_refused(Sqlite::open(directory.path(), "").map(drop), "import it");
    assert_eq!(std::fs::read(&file).expect("it exists"), before);
}

#[test]
fn refused_schema_leaves_nothing_behind() {
    let directory = tempfile::tempdir().expect("a directory");
    assert_refused(Sqlite::open(directory.path(), "CREATE TABLE t (v);\nCREAT TABLE u (v)").map(drop), "line 2: near");
    Sqlite::open(directory.path(), "\u{feff}CREATE TABLE t (v)").expect("the first table was rolled back");
}

/// Version 0.1.2 added its table to any file.
#[actix_rt::test]
async fn member_with_rows_that_no_log_has_stops_and_keeps_them() {
    let mut cluster = Cluster::new(1);
    let build = with_schema("CREATE TABLE t (v)");
    cluster.restart(1, build).await;
    cluster.must("INSERT INTO t VALUES (1)").await;
    let old = "CREATE TABLE raft_records (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID; CREATE TABLE t (v)";
    for (id, rows) in [(2, ""), (3, "INSERT INTO t VALUES ('own')")] {
        std::fs::create_dir(cluster.state_dir(id)).expect("a directory");
        let db = Connection::open(cluster.state_dir(id).join("state.db")).expect("opens");
        db.execute_batch(&format!("{old}; {rows}")).expect("valid");
    }
    cluster.join(build).await;
    assert_eq!(cluster.select("SELECT * FROM t").await, "1");
    cluster.restart(3, build).await;
    drop(
        cluster
            .node(1)
            .change_membership(raft_actor::DesiredMembership::of_voters([1, 2]).learners([3]).address(3, "local:3"))
            .await,
    );
    assert_refused(Err::<(), _>(cluster.node(3).stopped().await), "other tables or rows than the cluster begins with");
    let db = Connection::open(cluster.state_dir(3).join("state.db")).expect("opens");
    assert_eq!(db.query_row("SELECT group_concat(v) FROM t", [], |row| row.get(0)), Ok("own".to_owned()));
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn schema_that_fits_into_no_entry_is_refused_at_the_start() {
    let directory = tempfile::tempdir().expect("a directory");
    let db = Sqlite::open(directory.path(), &format!("CREATE TABLE t (v) -- {}", "x".repeat(5_000))).expect("opens");
    let host = raft_actor::RaftHost::builder().node(1).in_memory().peers([(1, "-")]).found_if_empty();
    let host = host.queue_limits(QueueLimits { command_bytes_max: 4_096, ..QueueLimits::default() });
    let started = host.transport(raft_actor::transport::LocalNetwork::default().transport(1)).start(db).await;
    assert_refused(started, "raise command_bytes_max");
}
