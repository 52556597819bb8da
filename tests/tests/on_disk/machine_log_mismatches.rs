//! A state machine, a log and snapshots that do not match. The host corrects the mismatch if possible, and otherwise
//! refuses to start and says what to do.

use std::path::Path;
use std::sync::Arc;

use raft_actor::internal::founded_by_majority;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::{GroupError, GroupOptions, MachineError, StartError};
use raft_tests::register::{DiskRegister, Get};

use crate::register_host::{SessionClient, kill, read_file, single_host, snapshotting_host, start, write_file};

const JOURNAL: &str = "/machine/journal";

fn read_machine_file(disk: &SimDisk) -> Vec<u8> {
    read_file(disk.process().as_ref(), JOURNAL)
}

/// Replaces the state machine's file, like an operator who confuses backups.
fn replace_machine_file(disk: &SimDisk, bytes: &[u8]) {
    write_file(disk.process().as_ref(), JOURNAL, bytes);
}

async fn run_host(disk: &SimDisk, client: &mut SessionClient, writes: usize) {
    let raft = start(disk).await.expect("starts");
    raft.read(Get(0)).await.expect("it leads");
    client.write_many(&raft, writes).await;
    kill(disk, raft).await;
}

/// Takes a snapshot, and waits until the log on the disk is compacted through it. A node that is killed may not have
/// finished the snapshots that it began by itself.
async fn compact_log(disk: &SimDisk, client: &mut SessionClient) {
    let raft = start(disk).await.expect("starts");
    raft.read(Get(0)).await.expect("it leads");
    let through = raft.snapshot().await.expect("there is room");
    raft.watch().wait_for(|status| status.first_log_index > through).await.expect("it runs");
    // The sync of this write also makes the compaction durable.
    client.write(&raft).await.expect("it works");
    kill(disk, raft).await;
}

async fn start_error(disk: &SimDisk) -> StartError {
    match start(disk).await {
        Ok(raft) => panic!("it starts: {:?}", raft.status()),
        Err(error) => error,
    }
}

#[actix_rt::test]
async fn machine_ahead_of_log_is_refused_with_advice() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    run_host(&disk, &mut client, 3).await;
    let backup = disk.fork();
    run_host(&disk, &mut client, 3).await;
    replace_machine_file(&backup, &read_machine_file(&disk));
    let error = start_error(&backup).await;
    assert!(matches!(error, StartError::MachineMismatch { .. }), "{error}");
    assert!(error.to_string().contains("with both empty and add it again"), "{error}");
}

#[actix_rt::test]
async fn machine_behind_log_loads_snapshot() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    run_host(&disk, &mut client, 3).await;
    let backup = read_machine_file(&disk);
    run_host(&disk, &mut client, 40).await;
    compact_log(&disk, &mut client).await;
    replace_machine_file(&disk, &backup);
    let raft = start(&disk).await.expect("the snapshot covers the compacted entries");
    assert!(raft.status().first_log_index.get() > 20);
    client.check_applied_once(&raft).await;
    kill(&disk, raft).await;
    // Start again with the same snapshot and a state machine that has lost everything.
    replace_machine_file(&disk, &[]);
    let raft = start(&disk).await.expect("the same snapshot is enough");
    client.check_applied_once(&raft).await;
    kill(&disk, raft).await;
}

#[actix_rt::test]
async fn machine_behind_log_without_snapshot_is_refused() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    run_host(&disk, &mut client, 3).await;
    let backup = read_machine_file(&disk);
    run_host(&disk, &mut client, 40).await;
    compact_log(&disk, &mut client).await;
    replace_machine_file(&disk, &backup);
    let process = disk.process();
    let directory = Path::new("/data/snapshots/1");
    for name in process.list(directory).expect("it is there") {
        process.remove(&directory.join(name)).expect("it is there");
    }
    process.sync_directory(directory).expect("it works");
    let error = start_error(&disk).await;
    assert!(matches!(error, StartError::SnapshotMissing { .. }), "{error}");
    assert!(error.to_string().contains("put the snapshot back"), "{error}");
}

#[actix_rt::test]
async fn machine_of_another_history_is_refused_by_name() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    run_host(&disk, &mut client, 3).await;
    // Create a different log. Each start leads to an election, so its entries have other terms at the same indexes.
    let other = SimDisk::new(2);
    let mut another = SessionClient::default();
    for writes in [0, 0, 10] {
        // This host takes no snapshot, because a snapshot that is newer than the state machine would simply replace it.
        let process = other.process();
        let raft = single_host(Arc::clone(&process)).start(DiskRegister::open(process)).await.expect("starts");
        raft.read(Get(0)).await.expect("it leads");
        another.write_many(&raft, writes).await;
        kill(&other, raft).await;
    }
    replace_machine_file(&other, &read_machine_file(&disk));
    let error = start_error(&other).await;
    assert!(matches!(error, StartError::MachineDiverges { .. }), "{error}");
    assert!(error.to_string().contains("belongs to another cluster or was restored from another time"), "{error}");
}

#[actix_rt::test]
async fn machine_of_another_group_is_refused_by_name() {
    let disk = SimDisk::new(1);
    let process = disk.process();
    let host = single_host(Arc::clone(&process)).start_host().await.expect("starts");
    let mut client = SessionClient::default();
    let open = || DiskRegister::open(Arc::clone(&process));
    let raft = host
        .create_group(7, open(), founded_by_majority(GroupOptions::default(), [(1, "local:1")]))
        .await
        .expect("it is new");
    client.write(&raft).await.expect("it works");
    raft.shutdown().await;
    let error = host
        .create_group(8, open(), founded_by_majority(GroupOptions::default(), [(1, "local:1")]))
        .await
        .expect_err("it is the machine of group 7");
    let GroupError::Start(StartError::Machine(MachineError::OtherGroup { .. })) = &error else { panic!("{error}") };
    let raft = host.open_group(7, open(), GroupOptions::default()).await.expect("it is its own");
    client.check_applied_once(&raft).await;
    drop(raft);
    host.shutdown().await;
}

#[actix_rt::test]
async fn unreadable_machine_is_refused_with_disk_error() {
    let disk = SimDisk::new(1);
    let mut client = SessionClient::default();
    run_host(&disk, &mut client, 3).await;
    let process = disk.process();
    // The state machine is the next to read the disk, so its read fails.
    disk.fail_next_read();
    let machine = DiskRegister::open(Arc::clone(&process));
    let error = snapshotting_host(process).start(machine).await.map(|raft| raft.status()).expect_err("it has no state");
    assert!(matches!(error, StartError::Machine(MachineError::Failed { .. })), "{error}");
    let raft = start(&disk).await.expect("only that read fails");
    client.check_applied_once(&raft).await;
    kill(&disk, raft).await;
}
