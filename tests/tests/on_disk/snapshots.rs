//! Snapshots of state machines on disk, and members that install them.

use std::sync::Arc;
use std::time::Duration;

use raft_actor::internal::sim_disk::{KeepUnsynced, SimDisk};
use raft_actor::transport::LocalNetwork;
use raft_actor::{LogIndex, Settings, StartError, StateMachine};
use raft_test_support::wait::wait_until;
use raft_tests::register::{Command, DiskRegister};

use crate::register_host::{Handle, SessionClient, kill, snapshotting_host, start};

#[actix_rt::test]
async fn log_is_compacted_only_up_to_durable_state() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    let raft = start(&disk).await.expect("starts");
    client.write_many(&raft, 50).await;
    let covered = raft.snapshot().await.expect("it works");
    assert!(raft.status().first_log_index > LogIndex::new(40), "it was compacted: {:?}", raft.status());
    kill(&disk, raft).await;
    disk.crash_machine_keeping(KeepUnsynced::Nothing);
    let held = DiskRegister::open(disk.process());
    let held = held.durable_through().expect("it is on disk");
    assert!(held >= covered.prev(), "it holds {held}, but the log may begin after {covered}");
    let raft = start(&disk).await.expect("starts");
    client.check_applied_once(&raft).await;
    kill(&disk, raft).await;
}

/// Starts one of three members. None of them keeps log entries for a member that is away.
async fn start_member(network: &LocalNetwork, node: u64, disk: &SimDisk) -> Result<Handle, StartError> {
    let process = disk.process();
    let peers = (1..=3).map(|id| (id, format!("local:{id}")));
    let settings = Settings { log_tail_bytes_max: 0, ..Settings::default() };
    let builder = snapshotting_host(Arc::clone(&process))
        .node(node)
        .peers(peers)
        .found_if_empty()
        .transport(network.transport(node));
    let raft = builder.settings(settings).start(DiskRegister::open(process)).await?;
    Ok(raft.with_timeout(Duration::from_secs(60)))
}

#[actix_rt::test]
async fn returning_member_stores_snapshot_in_machine() {
    let network = LocalNetwork::default();
    let disks = [1, 2, 3].map(SimDisk::new);
    let mut client = SessionClient::default();
    let mut nodes = Vec::new();
    for (node, disk) in (1..).zip(&disks) {
        nodes.push(start_member(&network, node, disk).await.expect("starts"));
    }
    client.write_many(&nodes[0], 10).await;
    let away = nodes.pop().expect("three");
    let before = away.status().last_applied;
    kill(&disks[2], away).await;
    client.write_many(&nodes[0], 40).await;
    for raft in &nodes {
        raft.snapshot().await.expect("there is space");
        raft.watch().wait_for(|status| status.first_log_index > before.next()).await.expect("it runs");
    }
    // The process dies at later and later points of the installation, and starts again each time, until it succeeds.
    let mut deaths = 0;
    let back = loop {
        disks[2].kill_process_after(10 + 9 * deaths);
        let Ok(raft) = start_member(&network, 3, &disks[2]).await else {
            deaths += 1;
            continue;
        };
        let through = nodes[0].status().commit_index;
        // A node goes on after some errors of its disk, so it may not notice that its process has died.
        wait_until(|| raft.status().last_applied >= through || disks[2].was_killed_as_scheduled()).await;
        if !disks[2].was_killed_as_scheduled() {
            break raft;
        }
        kill(&disks[2], raft).await;
        deaths += 1;
        disks[2].crash_machine();
    };
    disks[2].cancel_pending_faults();
    assert!(back.status().snapshot_index > before, "it has installed one: {:?}", back.status());
    assert!(deaths > 0, "it never died");
    client.write(&back).await.expect("all run");
    for (raft, disk) in nodes.into_iter().chain([back]).zip(&disks) {
        kill(disk, raft).await;
        disk.crash_machine_keeping(KeepUnsynced::Nothing);
    }
    let mut nodes = Vec::new();
    for (node, disk) in (1..).zip(&disks) {
        nodes.push(start_member(&network, node, disk).await.expect("starts"));
    }
    client.check_applied_once(&nodes[2]).await;
    let filler = String::new();
    nodes[2].write(Command::Put { key: 9, value: 9, filler }).await.expect("all run");
    for (raft, disk) in nodes.into_iter().zip(&disks) {
        kill(disk, raft).await;
    }
}
