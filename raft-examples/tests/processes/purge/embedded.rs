//! The library's call, on hosts in this process.

use std::path::Path;
use std::time::Duration;

use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupOptions, HostBuilder, RaftClient, RaftHost};
use raft_actor_sqlite::{Sqlite, Statement};
use raft_examples::accounts::Accounts;
use raft_kv::state_machine::{Command, Kv};
use raft_test_clusters::DEADLINE;
use tempfile::TempDir;

use super::{DELETED, KEPT, assert_erased, assert_in_snapshot};

fn peers(ids: impl IntoIterator<Item = u64>) -> Vec<(u64, String)> {
    ids.into_iter().map(|id| (id, format!("local:{id}"))).collect()
}

fn host(network: &LocalNetwork, dir: &Path, id: u64, hosts: u64) -> HostBuilder {
    let host = RaftHost::builder().node(id).data_dir(dir.join(id.to_string())).transport(network.transport(id));
    host.peers(peers(1..=hosts)).found_if_empty().log_segment_bytes(1 << 20)
}

/// Hosts 1 and 3 share no group.
#[tokio::test]
async fn purge_covers_distant_hosts_and_destroyed_groups() {
    let dir = TempDir::new().unwrap();
    let network = LocalNetwork::default();
    let mut hosts = Vec::new();
    let mut members = Vec::new();
    for id in 1..=3 {
        hosts.push(host(&network, dir.path(), id, 3).start_host().await.unwrap());
    }
    for (group, ids) in [(1, 1..=2), (2, 2..=3), (3, 3..=3)] {
        for id in ids.clone() {
            let options = GroupOptions::default().founders(peers(ids.clone()));
            members.push(hosts[id as usize - 1].open_or_create_group(group, Kv::default(), options).await.unwrap());
        }
        let member = members[members.len() - 1].with_timeout(DEADLINE);
        for value in [DELETED, KEPT] {
            member.apply_once(Command::Put { key: "a".into(), value: value.into() }).await.unwrap();
        }
        member.snapshot().await.unwrap();
    }
    assert_in_snapshot(&dir.path().join("3"));
    members[4].shutdown().await;
    let refusal = hosts[0].purge(Duration::from_secs(3)).await.unwrap_err().to_string();
    assert!(refusal.contains("Node 3: ") && refusal.contains("group 3 does not run"), "{refusal}");
    hosts[2].destroy_group(3).await.unwrap();
    let (first, second) = tokio::join!(hosts[0].purge(DEADLINE), hosts[2].purge(DEADLINE));
    assert_eq!((first.unwrap().hosts.len(), second.unwrap().groups), (3, 2));
    assert_erased(dir.path());
}

#[tokio::test]
async fn sqlite_forgets_indexed_words_samples_and_responses_but_no_rowid() {
    const SCHEMA: &str = "CREATE TABLE plain (text); CREATE TABLE indexed_texts (text UNIQUE); CREATE VIRTUAL TABLE words USING fts5(text);
        CREATE VIRTUAL TABLE bare USING fts5(text, note UNINDEXED, content='', contentless_delete=1, contentless_unindexed=1)";
    let dir = TempDir::new().unwrap();
    let network = LocalNetwork::default();
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let db = Sqlite::open(dir.path().join(format!("state-{id}")), SCHEMA).unwrap();
        nodes.push(host(&network, dir.path(), id, 3).start(db).await.unwrap().with_timeout(DEADLINE));
    }
    let run = async |sql: String| nodes[0].apply_once(vec![Statement::new(sql)]).await.unwrap().unwrap().remove(0);
    for table in ["words", "bare", "indexed_texts", "plain"] {
        run(format!("INSERT INTO {table} (rowid, text) VALUES (1, '{DELETED}'), (7, '{KEPT}')")).await;
        run(format!("ANALYZE {table}")).await;
        run(format!("DELETE FROM {table} WHERE rowid = 1")).await;
    }
    run(format!("SELECT '{DELETED}'")).await;
    nodes[0].snapshot().await.unwrap();
    assert_in_snapshot(dir.path());
    nodes[1].admin().purge(DEADLINE).await.unwrap();
    assert_erased(dir.path());
    for source in ["plain", "words('stays')", "bare('stays')"] {
        assert_eq!(run(format!("SELECT rowid FROM {source}")).await.parse_first::<u64>().unwrap(), Some(7));
    }
    assert!(nodes[0].admin().check_state().await.unwrap().agree);
}

#[tokio::test]
async fn database_that_cannot_erase_fails_the_purge_and_goes_on() {
    let dir = TempDir::new().unwrap();
    let accounts = Accounts::open(dir.path().join("accounts")).unwrap();
    let node = host(&LocalNetwork::default(), dir.path(), 1, 1).start(accounts).await.unwrap().with_timeout(DEADLINE);
    let refusal = node.admin().purge(DEADLINE).await.unwrap_err().to_string();
    assert!(refusal.contains("OnDisk::erase_deleted"), "{refusal}");
    node.admin().read_barrier().await.unwrap();
}
