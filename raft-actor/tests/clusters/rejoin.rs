//! A group returns to a host that has destroyed it.

use std::time::Duration;

use raft_actor::internal::clock::Clock;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::internal::test_counter::Counter;
use raft_actor::log_storage::{GroupWrite, LogStorage, MemoryLog};
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, GroupError, GroupOptions, RaftHandle, RaftHost, Role};
use raft_test_support::wait::wait_until;

use crate::support::{host_on_this_thread, in_virtual_time, local_peers};
use raft_test_support::warnings::Warnings;

const GROUP: u64 = 7;

/// Starts host `id` of `hosts`, with its log on `disk`, or else in memory.
async fn start(network: &LocalNetwork, id: u64, hosts: u64, disk: Option<&SimDisk>) -> RaftHost {
    let mut host = host_on_this_thread(network, id, hosts).seed(id);
    if let Some(disk) = disk {
        host = host.disk(disk.process()).data_dir("/data").log_segment_bytes(64 << 10);
    }
    host.start_host().await.expect("it starts")
}

async fn create(host: &RaftHost, options: GroupOptions) -> Result<RaftHandle<Counter>, GroupError> {
    host.create_group(GROUP, Counter::default(), options).await
}

async fn rejoin(host: &RaftHost) -> RaftHandle<Counter> {
    let member = create(host, GroupOptions::default().rejoin()).await.expect("it may return");
    assert!(!member.status().damaged && !member.status().was_removed);
    member
}

/// Starts three hosts with a group that host 1 leads. `disk` is that of host 3.
async fn cluster(network: &LocalNetwork, disk: Option<&SimDisk>) -> (Vec<RaftHost>, Vec<RaftHandle<Counter>>) {
    let mut hosts = Vec::new();
    let mut members = Vec::new();
    for id in 1..=3 {
        let host = start(network, id, 3, disk.filter(|_| id == 3)).await;
        members.push(
            create(&host, founded_by_majority(GroupOptions::default(), local_peers(1..=3))).await.expect("a new group"),
        );
        hosts.push(host);
    }
    members[0].write(0).await.expect("a majority is there");
    make_leader(&members[0]).await;
    (hosts, members)
}

async fn make_leader(member: &RaftHandle<Counter>) {
    if member.status().role != Role::Leader {
        member.transfer_leadership(member.status().node_id).await.expect("it is a full voter");
    }
}

fn voters(count: u64) -> DesiredMembership {
    local_peers(1..=count)
        .into_iter()
        .fold(DesiredMembership::of_voters(1..=count), |all, (id, at)| all.address(id, at))
}

/// The old member is a voter, a learner, or has received nothing. The leader and its term stay the same.
#[test]
fn removed_host_returns_quickly_and_quietly() {
    for disk in [None, Some(SimDisk::new(1).with_instant_syncs())] {
        in_virtual_time(async {
            let network = LocalNetwork::default();
            let clock = Clock::start();
            let warnings = Warnings::default();
            let (hosts, mut members) = cluster(&network, disk.as_ref()).await;
            let _collecting = tracing::subscriber::set_default(warnings.clone());
            let term = members[0].status().term;
            for round in 1..=6 {
                members[0].write(1).await.expect("a majority is there");
                members[2].snapshot().await.expect("a disk that works");
                if round == 2 {
                    members[0].change_membership(voters(2).learners([3])).await.expect("it is demoted");
                }
                members[0].change_membership(voters(2)).await.expect("it is removed");
                for _ in 0..=round % 2 {
                    hosts[2].destroy_group(GROUP).await.expect("it is there");
                    members[2] = rejoin(&hosts[2]).await;
                }
                if round > 4 {
                    clock.sleep(Duration::from_secs(20)).await;
                }
                let began = clock.now();
                members[0].change_membership(voters(3)).await.expect("it is added");
                let took = clock.now().since(began);
                assert!(took < Duration::from_millis(500), "round {round} took {took:?}");
                assert!(!members[2].status().damaged && !members[2].status().was_removed, "round {round}");
                assert_eq!(members[2].read(()).await.expect("a majority is there"), round);
            }
            assert_eq!(members[0].status().term, term);
            make_leader(&members[2]).await;
            assert_eq!(*warnings.0.lock().expect("no panic"), [""; 0]);
        });
    }
}

/// Only the hosts 1 and 3 have a write. Then host 3 forgets it, without having been removed.
#[test]
fn returned_voter_elects_no_leader_that_lacks_a_write() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let disk = SimDisk::new(1).with_instant_syncs();
        let (hosts, members) = cluster(&network, Some(&disk)).await;
        network.isolate(2);
        members[0].write(5).await.expect("two of three are there");
        network.isolate(1);
        hosts[2].destroy_group(GROUP).await.expect("it is there");
        drop(rejoin(&hosts[2]).await);
        hosts[2].shutdown().await;
        let host = start(&network, 3, 3, Some(&disk)).await;
        let returned = host.open_group(GROUP, Counter::default(), GroupOptions::default()).await.expect("it is back");
        assert_eq!(returned.status().term, members[0].status().term);
        network.rejoin(2);
        network.isolate(1);
        assert!(members[1].write(0).await.is_err());
        network.rejoin(1);
        wait_until(|| returned.status().last_applied.get() > 0).await;
        assert_eq!(returned.read(()).await.expect("a majority is there"), 5);
        Clock::start().sleep(Duration::from_secs(1)).await;
        make_leader(&returned).await;
    });
}

/// The host is the only voter. So it would lead again if a crash left the old log or snapshot to an unmarked member.
#[test]
fn crash_at_any_point_leaves_old_member_tombstone_or_new_member() {
    in_virtual_time(async {
        for run in 0_u32.. {
            let network = LocalNetwork::default();
            let disk = SimDisk::new(run.into()).with_instant_syncs();
            let host = start(&network, 1, 1, Some(&disk)).await;
            let old = create(&host, founded_by_majority(GroupOptions::default(), local_peers([1])))
                .await
                .expect("a new group");
            old.write(5).await.expect("it is alone");
            old.snapshot().await.expect("a disk that works");
            let term = old.status().term;
            disk.kill_process_after(run / 3 + 1);
            let is_destroyed = host.destroy_group(GROUP).await.is_ok();
            drop(create(&host, GroupOptions::default().rejoin()).await);
            let was_killed = disk.was_killed_as_scheduled();
            disk.cancel_pending_faults();
            let _ = disk.crash_machine();
            host.shutdown().await;

            let host = start(&network, 1, 1, Some(&disk)).await;
            let member = match host.open_group(GROUP, Counter::default(), GroupOptions::default()).await {
                Err(GroupError::Destroyed { .. }) => rejoin(&host).await,
                opened => opened.expect("it can be read"),
            };
            match member.read(()).await {
                Ok(sum) => assert!(sum == 5 && !is_destroyed, "run {run}"),
                Err(_) => assert_eq!((member.status().term, member.status().last_log_index.get()), (term, 0)),
            }
            host.shutdown().await;
            if !was_killed {
                assert!(run > 20, "only {run} crashes");
                break;
            }
        }
    });
}

#[test]
fn tombstone_of_earlier_release_is_final() {
    in_virtual_time(async {
        let mut log = MemoryLog::new();
        log.write(&[GroupWrite::tombstone(GROUP.into())]).expect("it is in memory");
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1).log_storage(log).allow_mixed_builds();
        let host = host.start_host().await.expect("it starts");
        let options = GroupOptions::default;
        assert!(matches!(create(&host, options().rejoin()).await, Err(GroupError::CannotRejoin { .. })));
        assert!(matches!(create(&host, options().join()).await, Err(GroupError::Destroyed { .. })));
    });
}

#[test]
fn rejoin_joins_unknown_group_and_refuses_existing_one() {
    in_virtual_time(async {
        let host = start(&LocalNetwork::default(), 1, 1, None).await;
        assert!(rejoin(&host).await.status().voters.is_empty());
        assert!(matches!(create(&host, GroupOptions::default().rejoin()).await, Err(GroupError::Exists { .. })));
    });
}
