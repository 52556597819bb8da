//! Complete hosts that communicate over TCP.

use raft_actor::internal::test_counter::Counter;
use raft_actor::{DesiredMembership, RaftHandle, Status};
use raft_test_clusters::TcpCluster;
use raft_transport::TcpCounterKind;

async fn start_three() -> TcpCluster<RaftHandle<Counter>> {
    let mut hosts = TcpCluster::new("sum", 3);
    hosts.settings.election_timeout_ms_min = 500;
    hosts.settings.heartbeat_ms = 50;
    hosts.found(async |host| host.in_memory().start(Counter::default()).await).await
}

#[actix_rt::test]
async fn three_hosts_each_take_writes_and_reads() {
    let hosts = start_three().await;
    for raft in hosts.running.values() {
        raft.write(1).await.unwrap();
    }
    let answers = hosts.host(2).write_many((0..1000).map(|_| 1)).await;
    assert_eq!(answers.len(), 1000);
    for (raft, counters) in hosts.running.values().zip(hosts.counters.values()) {
        assert_eq!(raft.read(()).await.unwrap(), 1003);
        assert_eq!(counters.get(TcpCounterKind::IgnoredMalformed) + counters.get(TcpCounterKind::DroppedUnsendable), 0);
    }
    hosts.shut_down().await;
}

#[actix_rt::test]
async fn cluster_survives_leader_loss() {
    let mut hosts = start_three().await;
    hosts.host(1).write(1).await.unwrap();
    let leader = hosts.host(1).status().leader_id.expect("it answered a write").get();
    hosts.stop(leader).await;
    let mut applied = 1;
    let mut unknown = 0;
    for raft in hosts.running.values() {
        // A write in progress at the old leader may or may not be lost. The next one finds the new leader.
        while let Err(error) = raft.write(1).await {
            unknown += u64::from(error.maybe_applied());
        }
        applied += 1;
    }
    for raft in hosts.running.values() {
        let sum = raft.read(()).await.unwrap();
        assert!((applied..=applied + unknown).contains(&sum), "{sum} of {applied} and perhaps {unknown}");
    }
    hosts.shut_down().await;
}

/// Addresses are part of the configuration. The founders were started without the address of the new host, and the new
/// host without theirs.
#[actix_rt::test]
async fn joiner_is_reached_by_address_in_configuration() {
    let mut hosts = start_three().await;
    let address = hosts.address(4);
    let no_peers = Vec::<(u64, String)>::new();
    hosts.start(4, async |host| host.in_memory().peers(no_peers).start(Counter::default()).await).await;

    let patience = std::time::Duration::from_secs(60);
    hosts.host(1).write(1).await.unwrap();
    let admin = hosts.host(2).admin().with_timeout(patience);
    admin.change_membership(DesiredMembership::of_voters([1, 2, 3, 4]).address(4, address)).await.unwrap();
    let joined = hosts.host(4).with_timeout(patience);
    assert_eq!(joined.write(1).await.unwrap(), 2);

    // The new host can also form a cluster with only one other host. Then each of them must know the address of the
    // other.
    admin.change_membership(DesiredMembership::of_voters([3, 4])).await.unwrap();
    for gone in [1, 2] {
        hosts.stop(gone).await;
    }
    let is_led = |status: &Status| status.leader_id.is_some_and(|leader| [3, 4].contains(&leader.get()));
    joined.watch().wait_for(is_led).await.unwrap();
    assert_eq!(joined.write(1).await.unwrap(), 3);
    assert_eq!(hosts.host(3).with_timeout(patience).read(()).await.unwrap(), 3);
    hosts.shut_down().await;
}
