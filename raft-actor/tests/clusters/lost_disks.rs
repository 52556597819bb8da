//! Hosts that come back with an empty directory, or with one of another founding.

use std::time::Duration;

use raft_actor::internal::founded_by_majority;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, GroupOptions, HostBuilder, RaftHandle, RaftHost, Role, StartError, StopReason};
use raft_test_support::wait::wait_until;

use crate::support::{LONG_TIMEOUT, host_on_disk, local_peers};

async fn start_counter(host: HostBuilder) -> RaftHandle<Counter> {
    host.start(Counter::default()).await.expect("starts").with_timeout(LONG_TIMEOUT)
}

async fn create_counter_group(host: &RaftHost, group: u64, options: GroupOptions) -> RaftHandle<Counter> {
    host.create_group(group, Counter::default(), options).await.expect("is created").with_timeout(LONG_TIMEOUT)
}

#[tokio::test]
async fn wiped_single_founder_stops_permanently() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let founder = || host_on_disk(&network, place.path(), 1).peers(local_peers([1])).found_if_empty();
    let first = start_counter(founder()).await;
    let _second = start_counter(host_on_disk(&network, place.path(), 2).join()).await;
    first.change_membership(DesiredMembership::of_voters([1, 2]).address(2, "local:2")).await.expect("grows");
    first.shutdown().await;
    std::fs::remove_dir_all(place.path().join("1")).expect("removes");

    let reason = start_counter(founder()).await.stopped().await;
    let refused = founder().start(Counter::default()).await.err();
    assert!(matches!(reason, StopReason::SecondFounding { member } if member.get() == 2), "{reason}");
    assert!(matches!(refused, Some(StartError::SecondFounding { .. })), "{refused:?}");

    // The operator decides that the new cluster is the right one.
    assert!(raft_actor::recovery::recover(place.path().join("1")).expect("recovers").is_needed);
    assert_eq!(start_counter(founder()).await.write(7).await.expect("the old member stops it no more"), 7);
}

#[tokio::test]
async fn joining_host_bootstraps_once_and_keeps_data() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let joining = || host_on_disk(&network, place.path(), 1).join();
    start_counter(joining()).await.shutdown().await;
    for (host, sum) in [(joining().found(), 1), (joining(), 2)] {
        let raft = start_counter(host).await;
        assert_eq!(raft.write(1).await.expect("it leads"), sum);
        raft.shutdown().await;
        let refused = joining().found().start(Counter::default()).await.err();
        assert!(matches!(refused, Some(StartError::AlreadyFounded { .. })), "{refused:?}");
    }
}

/// Group 1 has hosts 1 to 5, and group 2 has hosts 3 to 5. Only host 3 and the lost disk have the write.
#[tokio::test]
async fn new_disk_votes_only_in_group_that_added_it() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let builder = |id| host_on_disk(&network, place.path(), id).peers(local_peers(1..=5)).found_if_empty();
    let mut hosts = Vec::new();
    let mut one = Vec::new();
    let mut two = Vec::new();
    for id in 1..=5 {
        let host = builder(id).start_host().await.expect("starts");
        one.push(
            create_counter_group(&host, 1, founded_by_majority(GroupOptions::default(), local_peers(1..=5))).await,
        );
        if id >= 3 {
            two.push(
                create_counter_group(&host, 2, founded_by_majority(GroupOptions::default(), local_peers(3..=5))).await,
            );
        }
        hosts.push(host);
    }
    one[0].transfer_leadership(raft_actor::NodeId::new(1)).await.expect("all run");
    two[0].transfer_leadership(raft_actor::NodeId::new(3)).await.expect("all run");
    network.isolate(4);
    two[0].write(61).await.expect("hosts 3 and 5 run");

    hosts[4].shutdown().await;
    std::fs::remove_dir_all(place.path().join("5")).expect("removes");
    network.rejoin(4);
    network.isolate(3);
    let new = builder(5).join().start_host().await.expect("starts");
    let join = || GroupOptions::default().join();
    let _groups = (create_counter_group(&new, 1, join()).await, create_counter_group(&new, 2, join()).await);
    one[0].change_membership(DesiredMembership::of_voters([1, 2, 3, 4])).await.expect("removes");
    one[0].change_membership(DesiredMembership::of_voters(1..=5).address(5, "local:5")).await.expect("adds");

    let without_3 = two[1].with_timeout(Duration::from_secs(3)).read(()).await;
    assert!(without_3.is_err() && two[1].status().role != Role::Leader, "{without_3:?}");
    network.rejoin(3);
    assert_eq!(two[1].read(()).await.expect("hosts 3 and 4 run"), 61);
    assert!(two[0].with_timeout(LONG_TIMEOUT).write(1).await.is_ok());
    network.isolate(4);
    let with_new_disk = two[0].with_timeout(Duration::from_secs(3)).write(1).await;
    assert!(with_new_disk.is_err(), "host 3 and the new disk are no majority");
}

#[tokio::test]
async fn node_stops_when_its_directory_is_deleted() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let busy = start_counter(host_on_disk(&network, place.path(), 1).found()).await;
    let idle = start_counter(host_on_disk(&network, place.path(), 2).found()).await;
    assert_eq!((busy.write(1).await.expect("it leads"), idle.write(1).await.expect("it leads")), (1, 1));
    // Move the directories, because the logs may create files while they are being deleted.
    let aside = tempfile::tempdir().expect("a directory");
    ["1", "2"].iter().for_each(|id| std::fs::rename(place.path().join(id), aside.path().join(id)).expect("moves"));
    assert!(busy.write(1).await.is_err(), "a restart would lose this write");
    for raft in [busy, idle] {
        let reason = raft.stopped().await;
        assert!(matches!(reason, StopReason::Log(_)), "{reason}");
    }
}

#[tokio::test]
async fn stale_single_node_copy_stops_permanently() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let joining = |id| host_on_disk(&network, place.path(), id).join();
    start_counter(joining(1).found()).await.shutdown().await;
    let directory = place.path().join("1");
    let copy = place.path().join("copy");
    assert!(std::process::Command::new("cp").arg("-R").args([&directory, &copy]).status().expect("runs").success());
    let first = start_counter(joining(1)).await;
    let second = start_counter(joining(2)).await;
    first.change_membership(DesiredMembership::of_voters([1, 2]).address(2, "local:2")).await.expect("grows");
    second.write(1).await.expect("both run");
    first.shutdown().await;
    std::fs::remove_dir_all(&directory).and_then(|()| std::fs::rename(&copy, &directory)).expect("puts the copy back");

    let reason = start_counter(joining(1)).await.stopped().await;
    assert!(matches!(reason, StopReason::SecondFounding { member } if member.get() == 2), "{reason}");
    assert!(raft_actor::recovery::recover(&directory).expect("recovers").is_needed);
    assert_eq!(start_counter(joining(1)).await.write(7).await.expect("the old member stops it no more"), 7);
}

#[tokio::test]
async fn new_disk_that_founds_a_group_again_gets_no_entries() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let mut hosts = Vec::new();
    let mut one = Vec::new();
    let mut two = Vec::new();
    let start_host = async |builder: HostBuilder| {
        builder.peers(local_peers(1..=3)).found_if_empty().start_host().await.expect("starts")
    };
    for id in 1..=3 {
        let host = start_host(host_on_disk(&network, place.path(), id)).await;
        one.push(
            create_counter_group(&host, 1, founded_by_majority(GroupOptions::default(), local_peers(1..=3))).await,
        );
        two.push(
            create_counter_group(&host, 2, founded_by_majority(GroupOptions::default(), local_peers(1..=3))).await,
        );
        hosts.push(host);
    }
    two[0].transfer_leadership(raft_actor::NodeId::new(1)).await.expect("all run");
    hosts[2].shutdown().await;
    std::fs::remove_dir_all(place.path().join("3")).expect("removes");
    let new = start_host(host_on_disk(&network, place.path(), 3).join()).await;
    let joined = create_counter_group(&new, 1, GroupOptions::default().join()).await;
    let founded = create_counter_group(&new, 2, founded_by_majority(GroupOptions::default(), local_peers(1..=3))).await;
    one[0].change_membership(DesiredMembership::of_voters([1, 2])).await.expect("removes");
    one[0].change_membership(DesiredMembership::of_voters(1..=3).address(3, "local:3")).await.expect("adds");
    assert_eq!((two[0].write(1).await.expect("1 and 2 run"), joined.write(1).await.expect("all run")), (1, 1));
    assert_eq!(founded.status().last_log_index.get(), 1, "with the entries, it could be elected");
}

/// After a snapshot was installed, only the snapshot names the members.
#[tokio::test]
async fn host_with_installed_snapshot_remembers_disks_after_restart() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let no_tail = raft_actor::Settings { log_tail_entries: 0, log_tail_bytes_max: 0, ..Default::default() };
    let founder = |id| {
        host_on_disk(&network, place.path(), id).peers(local_peers(1..=3)).found_if_empty().settings(no_tail.clone())
    };
    let mut nodes = Vec::new();
    for id in 1..=3 {
        nodes.push(start_counter(founder(id)).await);
    }
    nodes[0].transfer_leadership(raft_actor::NodeId::new(1)).await.expect("all run");
    nodes[1].shutdown().await;
    nodes[0].write(5).await.expect("hosts 1 and 3 run");
    let written = nodes[0].status().last_log_index;
    for node in [&nodes[0], &nodes[2]] {
        wait_until(|| node.status().last_applied >= written).await;
        node.admin().snapshot().await.expect("the disk has room");
        wait_until(|| node.status().first_log_index > written).await;
    }
    nodes[1] = start_counter(founder(2)).await;
    wait_until(|| nodes[1].status().snapshot_index >= written).await;
    for node in &nodes {
        node.shutdown().await;
    }

    let known_disks = || {
        let directory = raft_actor::internal::DataDirectory::open(place.path().join("2")).expect("it is free");
        directory.identity().expect("the host has run").peers.clone()
    };
    let before = known_disks();
    start_counter(founder(2)).await.shutdown().await;
    assert_eq!((before.len(), known_disks()), (2, before));
}

#[tokio::test]
async fn node_stops_when_a_copy_takes_the_place_of_its_log() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let raft = start_counter(host_on_disk(&network, place.path(), 1).log_segment_bytes(1 << 20).found()).await;
    assert_eq!(raft.write(1).await.expect("it leads"), 1);
    let segment = place.path().join("1/wal/segment-0000000001.wal");
    let copy = place.path().join("copy");
    std::fs::copy(&segment, &copy).and_then(|_| std::fs::rename(&copy, &segment)).expect("replaces the file");
    assert!(raft.write(1).await.is_err(), "a restart would lose this write");
    let reason = raft.stopped().await;
    assert!(reason.to_string().contains("was deleted or moved while this node ran"), "{reason}");
}

/// Node 2 has lost its disk, and hears the leader of a cluster that is then gone for good.
#[tokio::test]
async fn directory_that_has_only_heard_heartbeats_enters_another_founding() {
    for founds_itself in [true, false] {
        let network = LocalNetwork::default();
        let place = tempfile::tempdir().expect("a directory");
        let joining = |id| host_on_disk(&network, place.path(), id).join();
        let wipe = |id: &str| std::fs::remove_dir_all(place.path().join(id)).expect("removes");
        let all = || DesiredMembership::of_voters([1, 2, 3]).address(2, "local:2").address(3, "local:3");
        let first = start_counter(joining(1).found()).await;
        let second = start_counter(joining(2)).await;
        let third = start_counter(joining(3)).await;
        first.change_membership(all()).await.expect("grows");
        second.shutdown().await;
        wipe("2");
        let second = start_counter(joining(2)).await;
        wait_until(|| second.status().leader_id.is_some()).await;
        for raft in [first, second, third] {
            raft.shutdown().await;
        }
        wipe("3");

        let (founder, other) = if founds_itself { (2, 3) } else { (3, 2) };
        // A start without the order frees a directory from the leader that it has heard.
        start_counter(joining(founder)).await.shutdown().await;
        let founder = start_counter(joining(founder).found()).await;
        let _other = start_counter(joining(other)).await;
        let both = DesiredMembership::of_voters([2, 3]).address(other, format!("local:{other}"));
        founder.change_membership(both).await.expect("both belong to the new cluster");
        assert_eq!(founder.write(7).await.expect("both run"), 7);
    }
}

/// Group 1 has hosts 1 to 3, and group 2 has hosts 1, 4 and 5.
#[tokio::test]
async fn replaced_host_takes_part_in_a_new_group() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let joining = |id| host_on_disk(&network, place.path(), id).log_segment_bytes(1 << 20).join();
    let of = |ids: &[u64]| {
        ids.iter()
            .fold(DesiredMembership::of_voters(ids.iter().copied()), |of, id| of.address(*id, format!("local:{id}")))
    };
    let mut hosts = vec![joining(1).found().start_host().await.expect("starts")];
    for id in 2..=5 {
        hosts.push(joining(id).start_host().await.expect("starts"));
    }
    let mut members = Vec::new();
    for (group, others) in [(1, [2, 3]), (2, [4, 5])] {
        let first =
            create_counter_group(&hosts[0], group, founded_by_majority(GroupOptions::default(), local_peers([1])))
                .await;
        for id in others {
            members.push(create_counter_group(&hosts[id as usize - 1], group, GroupOptions::default().join()).await);
        }
        first.change_membership(of(&[1, others[0], others[1]])).await.expect("grows");
        members.push(first);
    }
    hosts[4].shutdown().await;
    std::fs::remove_dir_all(place.path().join("5")).expect("removes");
    hosts[4] = joining(5).start_host().await.expect("starts");
    let _joined = create_counter_group(&hosts[4], 2, GroupOptions::default().join()).await;
    members[5].change_membership(of(&[1, 4])).await.expect("removes");
    members[5].change_membership(of(&[1, 4, 5])).await.expect("adds");

    let mut new = Vec::new();
    for at in [1, 2, 4] {
        new.push(
            create_counter_group(&hosts[at], 3, founded_by_majority(GroupOptions::default(), local_peers([2, 3, 5])))
                .await,
        );
    }
    new[2].read(()).await.expect("all founders answer the new disk");
    hosts[1].shutdown().await;
    new[2].read(()).await.expect("hosts 3 and 5 are a majority");
    assert_eq!(new[2].write(7).await.expect("both run"), 7);
}
