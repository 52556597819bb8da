//! One host whose groups remember idempotency keys: one in a snapshot and the log after it, and one in the records of a state
//! machine on disk. Released builds have written data with these commands, so they must never change.

use std::ops::Range;
use std::sync::Arc;

use raft_actor::internal::disk::Disk;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupOptions, RaftHandle, RaftHost, WriteError};

use super::client_answers::WAIT_MAX;
use super::shared_groups_fixture::host_builder;
use super::{AnyRegister, Disks};
use crate::register::{Command, DiskRegister, Get, Register, Response};

/// The number of keys before the snapshot, and in all.
const IN_SNAPSHOT: u64 = 3;
const WRITTEN: u64 = 5;

/// Sends the commands with these numbers, each under its own key. Each gets the value of the one before, also if it is a repeat.
async fn put<S: AnyRegister>(raft: &RaftHandle<S>, numbers: Range<u64>) {
    for value in numbers {
        let keyed = raft.with_timeout(WAIT_MAX).once(Some(format!("key-{value}")));
        let response = keyed.apply_once(Command::Put { key: 0, value, filler: String::new() }).await;
        assert_eq!(response.expect("it is answered"), Response::Changed { previous: value.checked_sub(1) });
    }
}

/// Returns the host, and its access to the disk, which the state machine on disk shares.
async fn start(disks: &Disks) -> (RaftHost, Arc<dyn Disk>) {
    let builder = host_builder(1, disks, &LocalNetwork::default());
    let process = disks[&1].process();
    (builder.disk(Arc::clone(&process)).start_host().await.expect("the host starts"), process)
}

async fn write_group<S: AnyRegister>(raft: RaftHandle<S>) {
    put(&raft, 0..IN_SNAPSHOT).await;
    raft.with_timeout(WAIT_MAX).snapshot().await.expect("there is space");
    put(&raft, IN_SNAPSHOT..WRITTEN).await;
}

pub(super) async fn write() -> Disks {
    let (disks, options) = (Disks::from([(1, SimDisk::new(1))]), || {
        founded_by_majority(GroupOptions::default().log_tail(0), [(1, "local:1")])
    });
    let (host, process) = start(&disks).await;
    write_group(host.create_group(1, Register::default(), options()).await.expect("it is new")).await;
    write_group(host.create_group(2, DiskRegister::open(process), options()).await.expect("it is new")).await;
    host.shutdown().await;
    disks
}

async fn check_and_put<S: AnyRegister>(raft: RaftHandle<S>, written: u64) {
    let raft = raft.with_timeout(WAIT_MAX);
    put(&raft, 0..written).await;
    for number in 0..written {
        let other = raft.once(Some(format!("key-{number}"))).apply_once(Command::Delete { key: 0 }).await;
        assert!(matches!(other, Err(WriteError::KeyReused { .. })), "key {number}: {other:?}");
    }
    assert_eq!(raft.read(Get(0)).await.expect("it is answered"), Some(written - 1));
    put(&raft, written..written + 1).await;
    raft.snapshot().await.expect("there is space");
}

/// Checks the groups of [`Scenario::Keys`](super::Scenario::Keys), and again with a snapshot of this build.
///
/// # Panics
/// If a repeat is applied or gets another response, or a request fails.
pub async fn continue_keys(disks: &Disks) {
    for written in [WRITTEN, WRITTEN + 1] {
        let ((host, process), options) = (start(disks).await, GroupOptions::default);
        let in_memory = host.open_group(1, Register::default(), options()).await.expect("it opens");
        let on_disk = host.open_group(2, DiskRegister::open(process), options()).await.expect("it opens");
        check_and_put(in_memory, written).await;
        check_and_put(on_disk, written).await;
        host.shutdown().await;
    }
}
