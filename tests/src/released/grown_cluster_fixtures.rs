//! Clusters that begin with node 1 alone, because it was the only founder, or was restored or recovered.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use raft_actor::backup::{BackupFile, BackupWriter, NewCluster};
use raft_actor::internal::backup::restore_on;
use raft_actor::internal::recovery::recover_on;
use raft_actor::internal::sim_disk::SimDisk;

use super::client_answers::WAIT_MAX;
use super::data_dir_contents::DATA;
use super::single_group_fixture::{FOUNDERS, GROUP};
use super::{ClientView, Disks, RunningHosts};

/// The key in [`Expected::told`](super::Expected::told) of the content of the backup.
pub const IN_BACKUP: u64 = 0;
const BACKUP_FILE: &str = "/released.backup";

pub(super) async fn write_founded() -> (Disks, BTreeMap<u64, ClientView>) {
    let (mut disks, mut told) = (Disks::from([(1, SimDisk::new(1))]), ClientView::default());
    let mut members = add_voters(&mut disks, &mut told).await;
    members.add_voter(6).await;
    members.remove_voter(6).await;
    disks.insert(6, members.add_voter(6).await);
    finish_cluster(members, &mut told).await;
    (disks, BTreeMap::from([(GROUP, told)]))
}

pub(super) async fn write_restored() -> (Disks, BTreeMap<u64, ClientView>) {
    let (old, members, in_backup) = start_old_cluster().await;
    let backup = members.nodes[&3].with_timeout(WAIT_MAX).admin().backup().await.expect("it serves");
    let mut bytes = Vec::new();
    { backup }.read_to_end(&mut bytes).expect("it can be read");
    // The old cluster goes on, so its members have entries that the new one lacks.
    finish_cluster(members, &mut in_backup.clone()).await;
    save_backup(&old[&3], &bytes);
    let (disks, told) = begin_new_cluster(restore_backup(&old[&3]), &old, in_backup.clone()).await;
    (disks, BTreeMap::from([(GROUP, told), (IN_BACKUP, in_backup)]))
}

pub(super) async fn write_recovered() -> (Disks, BTreeMap<u64, ClientView>) {
    let (old, members, mut told) = start_old_cluster().await;
    members.nodes[&1].with_timeout(WAIT_MAX).snapshot().await.expect("there is space");
    finish_cluster(members, &mut told).await;
    recover_on(&old[&1].process(), DATA, 1).expect("it is intact");
    let (disks, told) = begin_new_cluster(old[&1].clone(), &old, told).await;
    (disks, BTreeMap::from([(GROUP, told)]))
}

pub(super) fn save_backup(disk: &SimDisk, bytes: &[u8]) {
    let mut writer = BackupWriter::create_on(disk.process(), Path::new(BACKUP_FILE), false).expect("it is new");
    writer.append(bytes).expect("there is space");
    writer.finish().expect("it is complete");
}

/// Restores the backup that is on `disk`. Returns the new disk of node 1.
///
/// # Panics
/// If the backup cannot be restored.
pub fn restore_backup(disk: &SimDisk) -> SimDisk {
    restore_backup_as(disk, &NewCluster::of(1))
}

pub(super) fn restore_backup_as(disk: &SimDisk, cluster: &NewCluster) -> SimDisk {
    let backup = BackupFile::open_on(&*disk.process(), Path::new(BACKUP_FILE), |_| ()).expect("it is intact");
    let restored = SimDisk::new(11);
    restore_on(&restored.process(), &[backup], Path::new(DATA), cluster).expect("the disk is empty");
    restored
}

async fn start_old_cluster() -> (Disks, RunningHosts, ClientView) {
    let disks: Disks = FOUNDERS.into_iter().map(|node| (node, SimDisk::new(node))).collect();
    let (members, mut told) = (RunningHosts::start(&disks).await, ClientView::default());
    told.write(&members.nodes[&1], 20).await;
    (disks, members, told)
}

/// Grows a cluster from the disk of node 1. Returns its disks, and that of node 3 of the old cluster.
async fn begin_new_cluster(first: SimDisk, old: &Disks, mut told: ClientView) -> (Disks, ClientView) {
    let mut disks = Disks::from([(1, first)]);
    let members = add_voters(&mut disks, &mut told).await;
    finish_cluster(members, &mut told).await;
    disks.insert(3, old[&3].clone());
    (disks, told)
}

async fn add_voters(disks: &mut Disks, told: &mut ClientView) -> RunningHosts {
    let mut members = RunningHosts::start_grown(disks).await;
    told.write(&members.nodes[&1], 10).await;
    disks.insert(5, members.add_voter(5).await);
    members
}

async fn finish_cluster(members: RunningHosts, told: &mut ClientView) {
    told.write(&members.nodes[&1], 10).await;
    members.await_equal_logs().await;
    members.stop().await;
}
