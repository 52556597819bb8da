//! One host with several groups, killed while they were running.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_actor::internal::disk::Disk;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupError, GroupOptions, RaftHandle, RaftHost};

use super::data_dir_contents::DATA;
use super::{ClientView, Disks};
use crate::register::{DiskRegister, Register};

const IN_MEMORY: u64 = 1;
const ON_DISK: u64 = 2;
const DESTROYED: u64 = 3;

/// The host and its groups while they are running.
pub struct RunningGroups {
    disk: SimDisk,
    host: RaftHost,
    /// Group 1, whose state machine is in memory.
    pub in_memory: RaftHandle<Register>,
    /// Group 2, whose state machine is on the disk.
    pub on_disk: RaftHandle<DiskRegister>,
}

impl RunningGroups {
    /// Starts the host, and opens its groups.
    ///
    /// # Panics
    /// If the host or a group does not start, or the groups are not the expected ones.
    pub async fn start(disks: &Disks) -> Self {
        let disk = disks[&1].clone();
        let process = disk.process();
        let host = start_host(&process).await;
        let groups: Vec<u64> = host.groups().keys().map(|group| group.get()).collect();
        assert_eq!(groups, [IN_MEMORY, ON_DISK], "these groups were written");
        let again = host.create_group(DESTROYED, Register::default(), GroupOptions::default()).await;
        assert!(matches!(again, Err(GroupError::Destroyed { .. })), "group {DESTROYED} stays destroyed: {again:?}");
        let in_memory = host.open_group(IN_MEMORY, Register::default(), options()).await.expect("it opens");
        let on_disk = host.open_group(ON_DISK, DiskRegister::open(process), options()).await;
        Self { disk, host, in_memory, on_disk: on_disk.expect("it opens") }
    }

    /// Kills the process of the host, as with SIGKILL.
    pub async fn kill(self) {
        self.disk.kill_process();
        let stopped = self.host.stopped();
        drop(self);
        stopped.await;
    }
}

fn options() -> GroupOptions {
    founded_by_majority(GroupOptions::default().snapshot_every(25).log_tail(5), [(1, "local:1")])
}

async fn start_host(process: &Arc<dyn Disk>) -> RaftHost {
    let builder = RaftHost::builder()
        .node(1)
        .cluster("released-groups")
        .disk(Arc::clone(process))
        .data_dir(DATA)
        .log_segment_bytes(16 << 10)
        .transport(LocalNetwork::default().transport(1))
        .peers([(1, "local:1")])
        .found_if_empty();
    builder.start_host().await.expect("the host starts")
}

pub(super) async fn write() -> (Disks, BTreeMap<u64, ClientView>) {
    let disk = SimDisk::new(1);
    let process = disk.process();
    let host = start_host(&process).await;
    let destroyed = host.create_group(DESTROYED, Register::default(), options()).await.expect("it is new");
    ClientView::default().write(&destroyed, 5).await;
    // Drop the handle, because the host continues as long as a handle exists.
    drop(destroyed);
    host.destroy_group(DESTROYED).await.expect("it is there");
    let in_memory = host.create_group(IN_MEMORY, Register::default(), options()).await.expect("it is new");
    let on_disk = host.create_group(ON_DISK, DiskRegister::open(process), options()).await.expect("it is new");
    let (mut in_memory_told, mut on_disk_told) = (ClientView::default(), ClientView::default());
    for round in 0..4 {
        if round == 3 {
            // The snapshots that the groups begin by themselves may not be finished when the host is killed.
            in_memory.snapshot().await.expect("there is space");
            on_disk.snapshot().await.expect("there is space");
        }
        in_memory_told.write(&in_memory, 16).await;
        on_disk_told.write(&on_disk, 16).await;
    }
    RunningGroups { disk: disk.clone(), host, in_memory, on_disk }.kill().await;
    (Disks::from([(1, disk)]), BTreeMap::from([(IN_MEMORY, in_memory_told), (ON_DISK, on_disk_told)]))
}
