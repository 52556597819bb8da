//! Complete hosts that communicate over TCP.

use std::collections::BTreeMap;

use raft_actor::test_counter::Counter;
use raft_actor::transport::Transport;
use raft_actor::{DesiredMembership, RaftHandle, Status};
use raft_transport::{Tcp, TcpCounterKind, TcpCounters};

#[path = "remote_client/sum_hosts.rs"]
mod sum_hosts;

use sum_hosts::{bind_three, host_builder};

type TestCluster = BTreeMap<u64, (RaftHandle<Counter>, std::sync::Arc<TcpCounters>)>;

async fn start_three() -> TestCluster {
    let (transports, peers) = bind_three();
    let mut hosts = TestCluster::new();
    for (id, tcp) in transports {
        let counters = tcp.counters();
        let host = host_builder(id, tcp).in_memory().peers(peers.clone()).start(Counter::default()).await.unwrap();
        hosts.insert(id, (host, counters));
    }
    hosts
}

async fn shut_down(hosts: &TestCluster) {
    for (raft, _) in hosts.values() {
        raft.shutdown().await;
    }
}

#[actix_rt::test]
async fn three_hosts_each_take_writes_and_reads() {
    let hosts = start_three().await;
    for (raft, _) in hosts.values() {
        raft.write(1).await.unwrap();
    }
    let answers = hosts[&2].0.write_many((0..1000).map(|_| 1)).await;
    assert_eq!(answers.len(), 1000);
    for (raft, counters) in hosts.values() {
        assert_eq!(raft.read(()).await.unwrap(), 1003);
        assert_eq!(counters.get(TcpCounterKind::IgnoredMalformed) + counters.get(TcpCounterKind::DroppedUnsendable), 0);
    }
    shut_down(&hosts).await;
}

#[actix_rt::test]
async fn cluster_survives_leader_loss() {
    let mut hosts = start_three().await;
    hosts[&1].0.write(1).await.unwrap();
    let leader = hosts[&1].0.status().leader_id.expect("it answered a write").get();
    let (gone, _) = hosts.remove(&leader).unwrap();
    gone.shutdown().await;
    let (mut applied, mut unknown) = (1, 0);
    for (raft, _) in hosts.values() {
        // A write in progress at the old leader may or may not be lost. The next one finds the new leader.
        while let Err(error) = raft.write(1).await {
            unknown += u64::from(error.maybe_applied());
        }
        applied += 1;
    }
    for (raft, _) in hosts.values() {
        let sum = raft.read(()).await.unwrap();
        assert!((applied..=applied + unknown).contains(&sum), "{sum} of {applied} and perhaps {unknown}");
    }
    shut_down(&hosts).await;
}

/// Addresses are part of the configuration. The founders were started without the address of the new host, and the new
/// host without theirs.
#[actix_rt::test]
async fn joiner_is_reached_by_address_in_configuration() {
    let mut hosts = start_three().await;
    let tcp = Tcp::bind("127.0.0.1:0").unwrap();
    let (address, counters) = (tcp.address(), tcp.counters());
    let builder = host_builder(4, tcp).in_memory().join();
    hosts.insert(4, (builder.start(Counter::default()).await.unwrap(), counters));

    let patience = std::time::Duration::from_secs(60);
    hosts[&1].0.write(1).await.unwrap();
    let admin = hosts[&2].0.admin().with_timeout(patience);
    admin.change_membership(DesiredMembership::of_voters([1, 2, 3, 4]).address(4, address)).await.unwrap();
    let joined = hosts[&4].0.with_timeout(patience);
    assert_eq!(joined.write(1).await.unwrap(), 2);

    // The new host can also form a cluster with only one other host. Then each of them must know the address of the
    // other.
    admin.change_membership(DesiredMembership::of_voters([3, 4])).await.unwrap();
    for gone in [1, 2] {
        hosts.remove(&gone).unwrap().0.shutdown().await;
    }
    let is_led = |status: &Status| status.leader_id.is_some_and(|leader| [3, 4].contains(&leader.get()));
    joined.watch().wait_for(is_led).await.unwrap();
    assert_eq!(joined.write(1).await.unwrap(), 3);
    assert_eq!(hosts[&3].0.with_timeout(patience).read(()).await.unwrap(), 3);
    shut_down(&hosts).await;
}
