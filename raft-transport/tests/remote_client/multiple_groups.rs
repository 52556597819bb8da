//! Clients of hosts with several groups.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::test_counter::Counter;
use raft_actor::{GroupId, GroupOptions, RaftHandle, RaftHost};
use raft_transport::RemoteClient;
use raft_transport::client::{ClientOptions, RemoteError, WaitingFor};

use super::fake_node::spawn_scripted_node;
use super::sum_hosts::{bind_three, host_builder};

/// Three running hosts with the ids 1 to 3, and handles of their Raft groups.
struct TestCluster {
    addresses: BTreeMap<u64, String>,
    hosts: Vec<RaftHost>,
    groups: Vec<RaftHandle<Counter>>,
}

impl TestCluster {
    async fn start_with_groups(groups: [u64; 2]) -> Self {
        let (transports, addresses) = bind_three();
        let mut all = Self { addresses, hosts: Vec::new(), groups: Vec::new() };
        for (id, tcp) in transports {
            let builder = host_builder(id, tcp).in_memory().peers(all.addresses.clone());
            let host = builder.start_host().await.unwrap();
            for group in groups {
                all.groups.push(host.create_group(group, Counter::default(), GroupOptions::default()).await.unwrap());
            }
            all.hosts.push(host);
        }
        all
    }

    async fn client(&self, group: u64, timeout: Duration) -> RemoteClient<Counter> {
        let options = ClientOptions { group: GroupId::new(group), ..ClientOptions::default() };
        let client = RemoteClient::connect_with("sum", self.addresses.values().cloned(), options).await.unwrap();
        client.with_timeout(timeout)
    }
}

#[tokio::test]
async fn client_reaches_only_its_named_group() {
    let hosts = TestCluster::start_with_groups([7, 9]).await;
    let patience = Duration::from_secs(60);
    let (seven, nine) = (hosts.client(7, patience).await, hosts.client(9, patience).await);
    assert_eq!(seven.write(5).await.unwrap(), 5);
    assert_eq!(nine.write(1).await.unwrap(), 1);
    assert_eq!(seven.read(()).await.unwrap(), 5);
    let nobodys = hosts.client(8, Duration::from_secs(1)).await;
    let error = nobodys.write(1).await.expect_err("there is no such group");
    assert!(!error.maybe_applied(), "{error}");
    assert_eq!((seven.read(()).await.unwrap(), nine.read(()).await.unwrap()), (5, 1));
    for host in hosts.hosts {
        host.shutdown().await;
    }
}

#[tokio::test]
async fn client_of_missing_group_names_the_cause() {
    let hosts = TestCluster::start_with_groups([7, 9]).await;
    let seven = hosts.client(7, Duration::from_secs(60)).await;
    assert_eq!((seven.write(5).await.unwrap(), seven.group::<Counter>(9).write(1).await.unwrap()), (5, 1));
    let error = seven.group::<Counter>(8).with_timeout(Duration::from_secs(2)).read(()).await.unwrap_err();
    assert!(matches!(error, RemoteError::TimedOut { trouble: WaitingFor::NoSuchGroup, .. }), "{error}");
    for host in hosts.hosts {
        host.shutdown().await;
    }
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
