//! Idempotency keys in a database. `released/keys` has the directories and the backup of a node that has run [`insert_twice`].

use std::path::Path;

use raft_actor::{RaftHandle, WriteError};
use raft_actor_sqlite::{Sqlite, Statement};

use crate::cluster::{Cluster, text, with_schema};
use crate::exchange::begin_with;
use crate::released::copy_directory;

const SCHEMA: &str = "CREATE TABLE t (id INTEGER PRIMARY KEY, v CHECK (v != ''))";

/// Returns the id of the row, or `None` if the SQL has failed.
async fn insert(raft: &RaftHandle<Sqlite>, key: &str, value: &str) -> Result<Option<String>, WriteError> {
    let insert = Statement::new("INSERT INTO t (v) VALUES (?) RETURNING id").bind(value);
    Ok(raft.once(Some(key)).apply_once(vec![insert]).await?.ok().map(|rows| text(&rows[0])))
}

/// Inserts two rows, with a command between them that fails. However often this runs, the table gets no more rows.
async fn insert_twice(raft: &RaftHandle<Sqlite>) {
    let (a, failed, b) = tokio::join!(insert(raft, "a", "tea"), insert(raft, "failed", ""), insert(raft, "b", "tea"));
    assert_eq!([a, failed, b].map(|id| id.expect("served")), [Some("1".into()), None, Some("2".into())]);
    for key in ["a", "failed"] {
        assert!(matches!(insert(raft, key, "milk").await, Err(WriteError::KeyReused { .. })));
    }
    let count = raft.read(Statement::new("SELECT count(*) FROM t")).await;
    assert_eq!(text(&count.expect("served").expect("valid")), "2");
}

#[actix_rt::test]
async fn keys_reach_new_members_and_outlive_restarts() {
    let mut cluster = Cluster::new(1);
    let build = with_schema(SCHEMA);
    cluster.adjust =
        |host| host.settings(raft_actor::Settings { log_tail_entries: 0, log_tail_bytes_max: 0, ..Default::default() });
    cluster.restart(1, build).await;
    insert(cluster.node(1), "a", "tea").await.expect("served");
    insert_twice(cluster.node(1)).await;
    cluster.node(1).snapshot().await.expect("there is space");
    let new = cluster.join(build).await;
    cluster.restart_all(build).await;
    cluster.lead_with(new).await;
    insert_twice(cluster.node(1)).await;
    cluster.assert_agreement().await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn released_database_log_and_backup_keep_their_keys() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/keys");
    let build = with_schema(SCHEMA);
    for has_database in [true, false] {
        let mut cluster = Cluster::new(1);
        copy_directory(&directory.join("data"), &cluster.hosts.data_dir(1));
        if has_database {
            copy_directory(&directory.join("state"), &cluster.state_dir(1));
        }
        cluster.restart(1, build).await;
        assert_eq!(cluster.select("SELECT count(*) FROM t").await, "2");
        insert_twice(cluster.node(1)).await;
        cluster.hosts.shut_down().await;
    }
    let cluster = begin_with(&directory.join("backup"), build).await;
    insert_twice(cluster.any()).await;
    cluster.hosts.shut_down().await;
}
