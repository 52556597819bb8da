//! Clients of hosts with several groups.

use std::time::Duration;

use raft_actor::internal::founded_by_majority;
use raft_actor::internal::test_counter::Counter;
use raft_actor::{GroupId, GroupOptions, RaftHandle, RaftHost};
use raft_test_clusters::TcpCluster;
use raft_transport::RemoteClient;
use raft_transport::client::{ClientOptions, RemoteError, WaitingFor};

use super::fake_node::spawn_scripted_node;
use super::sum_hosts::cluster_of;

/// Starts three hosts with these groups. Also returns the handles of all members.
async fn start_with_groups(groups: [u64; 2]) -> (TcpCluster<RaftHost>, Vec<RaftHandle<Counter>>) {
    let hosts = cluster_of(3).found(async |host| host.in_memory().start_host().await).await;
    let mut members = Vec::new();
    for host in hosts.running.values() {
        for group in groups {
            members.push(
                host.create_group(
                    group,
                    Counter::default(),
                    founded_by_majority(GroupOptions::default(), (1..=3).map(|id| (id, hosts.address(id)))),
                )
                .await
                .unwrap(),
            );
        }
    }
    (hosts, members)
}

async fn connect(hosts: &TcpCluster<RaftHost>, group: u64, timeout: Duration) -> RemoteClient<Counter> {
    let options = ClientOptions { group: GroupId::new(group), ..ClientOptions::default() };
    RemoteClient::connect_with("sum", hosts.addresses(), options).await.unwrap().with_timeout(timeout)
}

#[tokio::test]
async fn client_reaches_only_its_named_group() {
    let (hosts, _members) = start_with_groups([7, 9]).await;
    let patience = Duration::from_secs(60);
    let seven = connect(&hosts, 7, patience).await;
    let nine = connect(&hosts, 9, patience).await;
    assert_eq!(seven.write(5).await.unwrap(), 5);
    assert_eq!(nine.write(1).await.unwrap(), 1);
    assert_eq!(seven.read(()).await.unwrap(), 5);
    let nobodys = connect(&hosts, 8, Duration::from_secs(1)).await;
    let error = nobodys.write(1).await.expect_err("there is no such group");
    assert!(!error.maybe_applied(), "{error}");
    assert_eq!((seven.read(()).await.unwrap(), nine.read(()).await.unwrap()), (5, 1));
    hosts.shut_down().await;
}

#[tokio::test]
async fn client_of_missing_group_names_the_cause() {
    let (hosts, _members) = start_with_groups([7, 9]).await;
    let seven = connect(&hosts, 7, Duration::from_secs(60)).await;
    assert_eq!((seven.write(5).await.unwrap(), seven.group::<Counter>(9).write(1).await.unwrap()), (5, 1));
    let error = seven.group::<Counter>(8).with_timeout(Duration::from_secs(2)).read(()).await.unwrap_err();
    assert!(matches!(error, RemoteError::TimedOut { trouble: WaitingFor::NoSuchGroup, .. }), "{error}");
    hosts.shut_down().await;
}

/// The node accepts only one connection.
#[tokio::test]
async fn clients_of_groups_share_one_connection() {
    let (address, script) = spawn_scripted_node(|_, mut line| {
        for _ in 0..3 {
            let forward = line.next_request();
            line.answer_all(&forward, Ok(line.group.get()));
        }
        line
    });
    let client = RemoteClient::<Counter>::connect("sum", [address]).await.unwrap();
    let read = |group: u64| client.group::<Counter>(group).read(());
    let (one, two, three) = tokio::join!(read(1), read(2), read(3));
    assert_eq!([one.unwrap(), two.unwrap(), three.unwrap()], [1, 2, 3]);
    script.join().unwrap();
}
