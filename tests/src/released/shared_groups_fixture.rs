//! Three hosts that share several groups, and a backup of each group.
//!
//! | group | history |
//! |---|---|
//! | 1 | bootstrapped on host 1, which has added the other hosts |
//! | 2 | created with `members`, so version 0.1.2 records no disks in its configuration |
//! | 3 | like group 2, and a snapshot has replaced its first entries on all hosts |
//! | 4 | like group 2, but host 3 was down, and has not created it yet |

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;
use raft_actor::backup::{BackupFile, NewCluster};
use raft_actor::internal::backup::restore_on;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, GroupOptions, HostBuilder, RaftHandle, RaftHost, Settings};
use serde_json::json;

use super::client_answers::WAIT_MAX;
use super::data_dir_contents::DATA;
use super::disk_archive::write_file;
use super::{ClientView, Disks};
use crate::register::Register;

pub(super) const HOSTS: [u64; 3] = [1, 2, 3];
const GROWN: u64 = 1;
const IN_LOG: u64 = 2;
const IN_SNAPSHOT: u64 = 3;
const INCOMPLETE: u64 = 4;

fn addresses(hosts: impl IntoIterator<Item = u64>) -> Vec<(u64, String)> {
    hosts.into_iter().map(|host| (host, format!("local:{host}"))).collect()
}

/// Returns the builder of one host, in a cluster that has a host on each disk.
pub(super) fn host_builder(node: u64, disks: &Disks, network: &LocalNetwork) -> HostBuilder {
    RaftHost::builder()
        .node(node)
        .cluster("released")
        .disk(disks[&node].process())
        .data_dir(DATA)
        .log_segment_bytes(16 << 10)
        .transport(network.transport(node))
        .peers(addresses(disks.keys().copied()))
        .found_if_empty()
        .settings(Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() })
}

fn options() -> GroupOptions {
    GroupOptions::default().log_tail(0)
}

fn backup_path(group: u64) -> PathBuf {
    format!("/backups/{group}").into()
}

struct Host {
    host: RaftHost,
    groups: BTreeMap<u64, RaftHandle<Register>>,
}

impl Host {
    /// Starts these hosts, and opens the groups on their disks.
    async fn start_all(nodes: &[u64], disks: &Disks) -> Vec<Self> {
        let network = LocalNetwork::default();
        let start = async |node: &u64| {
            let host = host_builder(*node, disks, &network).start_host().await.expect("the host starts");
            let mut groups = BTreeMap::new();
            for group in host.groups().keys() {
                let raft = host.open_group(*group, Register::default(), options()).await.expect("it opens");
                groups.insert(group.get(), raft);
            }
            Self { host, groups }
        };
        join_all(nodes.iter().map(start)).await
    }

    async fn create(&mut self, group: u64, options: GroupOptions) {
        let raft = self.host.create_group(group, Register::default(), options).await.expect("it is new");
        self.groups.insert(group, raft.with_timeout(WAIT_MAX));
    }
}

pub(super) async fn write() -> (Disks, BTreeMap<u64, ClientView>) {
    let disks = Disks::from(HOSTS.map(|node| (node, SimDisk::new(node))));
    let (mut hosts, mut told) = (Host::start_all(&HOSTS, &disks).await, BTreeMap::<u64, ClientView>::new());
    for group in [IN_LOG, IN_SNAPSHOT] {
        join_all(hosts.iter_mut().map(|host| host.create(group, founded_by_majority(options(), addresses(HOSTS)))))
            .await;
        told.entry(group).or_default().write(&hosts[0].groups[&group], group).await;
    }
    for (node, host) in (1..).zip(&mut hosts) {
        told[&IN_SNAPSHOT].check(&host.groups[&IN_SNAPSHOT]).await;
        host.groups[&IN_SNAPSHOT].snapshot().await.expect("there is space");
        host.create(GROWN, if node == 1 { founded_by_majority(options(), addresses([1])) } else { options().join() })
            .await;
    }
    let all = DesiredMembership::of_voters(HOSTS).address(2, "local:2").address(3, "local:3");
    hosts[0].groups[&GROWN].change_membership(all).await.expect("the hosts are added");
    hosts.pop().expect("host 3").host.shutdown().await;
    join_all(hosts.iter_mut().map(|host| host.create(INCOMPLETE, founded_by_majority(options(), addresses(HOSTS)))))
        .await;
    let mut backups = Vec::new();
    for (group, raft) in &hosts[0].groups {
        // Each group gets another number of commands, so that no group can pass for another one.
        told.entry(*group).or_default().write(raft, 2 * group + 1).await;
        let mut bytes = Vec::new();
        raft.admin().backup().await.expect("it serves").read_to_end(&mut bytes).expect("it can be read");
        backups.push((backup_path(*group), bytes));
    }
    join_all(hosts.iter().map(|host| host.host.shutdown())).await;
    backups.iter().for_each(|(path, bytes)| write_file(&disks[&1], path, bytes));
    (disks, told)
}

/// Checks the groups and the backups of [`Scenario::SharedGroups`](super::Scenario::SharedGroups). Any two hosts must be
/// a majority of each group.
///
/// # Panics
/// If a group has other members, values or sessions than its clients were told, or a request fails.
pub async fn continue_shared_groups(disks: &Disks, told: &mut BTreeMap<u64, ClientView>) {
    let process = disks[&1].process();
    let open = |group: &u64| BackupFile::open_on(&*process, &backup_path(*group), |_| ());
    let backups: Vec<_> = told.keys().map(|group| open(group).expect("it is intact")).collect();
    let (restored, mut in_backups) = (Disks::from([(1, SimDisk::new(11))]), told.clone());
    restore_on(&restored[&1].process(), &backups, Path::new(DATA), &NewCluster::of(1)).expect("the disk is empty");
    in_backups.values_mut().for_each(|told| told.members = json!({ "voters": [1], "learners": [] }));
    check_and_write(Host::start_all(&[1], &restored).await, &mut in_backups).await;

    let mut hosts = Host::start_all(&[2, 3], disks).await;
    hosts[1].create(INCOMPLETE, founded_by_majority(options(), addresses(HOSTS))).await;
    check_and_write(hosts, told).await;
    for nodes in [&[1, 3][..], &[1, 2], &HOSTS] {
        check_and_write(Host::start_all(nodes, disks).await, told).await;
    }
}

async fn check_and_write(hosts: Vec<Host>, told: &mut BTreeMap<u64, ClientView>) {
    for (group, told) in told {
        for host in &hosts {
            told.check(&host.groups[group]).await;
        }
        told.retry_commands(&hosts[0].groups[group]).await;
        told.write(&hosts[0].groups[group], 2).await;
    }
    join_all(hosts.iter().map(|host| host.host.shutdown())).await;
}
