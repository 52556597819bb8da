//! No host and no group is founded without an order.

use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupError, GroupOptions, HostBuilder, Placement, RaftClient, RaftHost, StartError};

use crate::support::{LONG_TIMEOUT, host_on_disk, in_virtual_time, local_peers};

fn in_memory(network: &LocalNetwork, id: u64, hosts: u64) -> HostBuilder {
    let host = RaftHost::builder().node(id).in_memory().transport(network.transport(id));
    host.peers(local_peers(1..=hosts)).placement(Placement::current_thread())
}

/// The program is the same as when the cluster had data, but all its hosts are empty.
#[test]
fn groups_begin_only_in_a_cluster_that_was_founded() {
    in_virtual_time(async {
        for (hosts, is_ordered) in [(1, false), (3, false), (1, true), (3, true)] {
            let network = LocalNetwork::default();
            let mut members = Vec::new();
            for id in 1..=hosts {
                let host = in_memory(&network, id, hosts);
                let host = if is_ordered { host.found() } else { host };
                let (host, first) = host.start_host_with(Counter::default()).await.expect("it starts");
                let options = GroupOptions::default().founders(local_peers(1..=hosts));
                let further = host.open_or_create_group(7, Counter::default(), options).await.expect("it starts");
                members.extend([first, further]);
            }
            for member in &members {
                let written = member.with_timeout(Duration::from_secs(60)).write(1).await;
                assert_eq!(written.is_ok(), is_ordered, "{hosts} hosts: {written:?}");
            }
        }
    });
}

#[test]
fn group_without_founders_is_not_created() {
    in_virtual_time(async {
        let host = in_memory(&LocalNetwork::default(), 1, 1).found().start_host().await.expect("it starts");
        let refused = host.create_group(7, Counter::default(), GroupOptions::default()).await.err();
        let Some(GroupError::Start(error)) = refused else { panic!("{refused:?}") };
        assert!(error.to_string().contains("GroupOptions::founders") && host.groups().is_empty(), "{error}");
    });
}

/// Host 3 has waited without the order, so the other two begin, and it becomes their third voter.
#[tokio::test]
async fn founder_that_is_late_enters_the_cluster() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let host = |id| host_on_disk(&network, place.path(), id).log_segment_bytes(1 << 20).peers(local_peers(1..=3));
    let start =
        async |host: HostBuilder| host.start(Counter::default()).await.expect("starts").with_timeout(LONG_TIMEOUT);
    let third = start(host(3)).await;
    let first = start(host(1).found()).await;
    let _second = start(host(2).found()).await;
    assert_eq!(first.write(1).await.expect("two have the order"), 1);
    assert_eq!(third.write(1).await.expect("it is a member"), 2);
    assert_eq!(third.read(()).await.expect("it is a member"), 2);
    first.shutdown().await;
    assert_eq!(third.apply_once(1).await.expect("it has a vote"), 3);
    third.shutdown().await;
    for id in [1, 3] {
        let checked = host(id).found().check().err();
        let started = host(id).found().start(Counter::default()).await.err();
        for refused in [checked, started] {
            assert!(matches!(refused, Some(StartError::AlreadyFounded { .. })), "{refused:?}");
        }
    }
}
