//! A node whose log is damaged, and that no other member can repair. Its state machine on disk has applied more than
//! the log can rebuild.

use std::path::PathBuf;
use std::sync::Arc;

use raft_actor::internal::recovery::{inspect_on, recover_on};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::{LogIndex, RaftHandle};
use raft_tests::register::{DiskRegister, Get};

use crate::register_host::{SessionClient, kill, snapshotting_host};

/// Starts a node that never takes a snapshot, so that its log has all entries.
async fn start(disk: &SimDisk) -> Result<RaftHandle<DiskRegister>, raft_actor::StartError> {
    let process = disk.process();
    snapshotting_host(Arc::clone(&process)).snapshot_every(1_000_000).start(DiskRegister::open(process)).await
}

/// Flips a bit in an entry that contains this text, after `skipped` others.
pub(crate) fn damage_entry(disk: &SimDisk, text: &[u8], skipped: usize) -> PathBuf {
    let found = inspect_on(&disk.fork().process(), "/data").expect("it can be read");
    let in_file = |file: &PathBuf| {
        let place = disk.with_durable(file, |bytes| {
            let mut places = (0..bytes.len().saturating_sub(text.len())).filter(|at| bytes[*at..].starts_with(text));
            places.nth(skipped)
        });
        place.flatten().map(|at| (file.clone(), at as u64))
    };
    let (file, at) = found.segments.iter().find_map(|segment| in_file(&segment.file)).expect("it is in the log");
    assert!(disk.flip_bit(&file, at, 3));
    file
}

#[actix_rt::test]
async fn disk_machine_keeps_entries_lost_from_log() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    let raft = start(&disk).await.expect("starts");
    raft.read(Get(0)).await.expect("it leads");
    client.write_many(&raft, 20).await;
    raft.shutdown().await;
    damage_entry(&disk, &b"x".repeat(40), 0);
    let Err(refused) = start(&disk).await else { panic!("it is damaged, and there is no other voter") };
    assert!(refused.to_string().contains("no other voter"), "{refused}");

    let recovery = recover_on(&disk.process(), "/data", 5).expect("it can be recovered");
    assert!(recovery.groups[0].lost.is_some(), "{recovery:?}");
    // The node may crash before it has begun to serve.
    for deaths in [3, 12, 20] {
        disk.kill_process_after(deaths);
        if let Ok(raft) = start(&disk).await {
            kill(&disk, raft).await;
        }
        disk.cancel_pending_faults();
    }
    for _ in 0..2 {
        let raft = start(&disk).await.expect("the state machine has everything");
        client.check_applied_once(&raft).await;
        client.write(&raft).await.expect("it works");
        kill(&disk, raft).await;
    }
}

/// The recovery appends a configuration. If the log has lost a single entry, the configuration gets the index of that
/// entry. Members that join must not get the log from its beginning, because the entry is missing there.
#[actix_rt::test]
async fn log_continues_after_recovered_state() {
    for writes in 1..4 {
        let disk = SimDisk::new(1);
        let mut client = SessionClient::default();
        let raft = start(&disk).await.expect("starts");
        raft.read(Get(0)).await.expect("it leads");
        client.write_many(&raft, writes).await;
        raft.shutdown().await;
        damage_entry(&disk, &b"x".repeat(40), writes - 1);
        let recovery = recover_on(&disk.process(), "/data", 5).expect("it can be recovered");
        assert!(recovery.groups[0].lost.is_some(), "{recovery:?}");
        let raft = start(&disk).await.expect("the state machine has everything");
        client.check_applied_once(&raft).await;
        let status = raft.status();
        assert!(status.first_log_index > status.snapshot_index && status.snapshot_index > LogIndex::ZERO, "{status:?}");
        raft.shutdown().await;
    }
}
