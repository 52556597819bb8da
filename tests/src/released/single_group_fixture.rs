//! Hosts with one group, and the scenario with three voters and one learner.

use std::collections::BTreeMap;

use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, LeaseReadsChange, RaftHandle, RaftHost, Settings};

use super::client_answers::WAIT_MAX;
use super::data_dir_contents::DATA;
use super::{ClientView, Disks};
use crate::register::Register;

/// The id of the group on a host with a single group.
pub(super) const GROUP: u64 = 1;
pub(super) const FOUNDERS: [u64; 3] = [1, 2, 3];
const LEARNER: u64 = 4;

/// The hosts while they are running.
pub struct RunningHosts {
    /// The handle of each running node, by its node id.
    pub nodes: BTreeMap<u64, RaftHandle<Register>>,
    network: LocalNetwork,
    /// The peers that each host is started with. A host that is not among them joins.
    founders: &'static [u64],
}

impl RunningHosts {
    /// Starts a host on each disk, for a cluster with three founders.
    ///
    /// # Panics
    /// If a host does not start.
    pub async fn start(disks: &Disks) -> Self {
        Self::start_with(disks, &FOUNDERS).await
    }

    /// Starts a host on each disk, for a cluster that began with node 1 alone.
    ///
    /// # Panics
    /// If a host does not start.
    pub async fn start_grown(disks: &Disks) -> Self {
        Self::start_with(disks, &[1]).await
    }

    async fn start_with(disks: &Disks, founders: &'static [u64]) -> Self {
        let mut members = Self { nodes: BTreeMap::new(), network: LocalNetwork::default(), founders };
        for (node, disk) in disks {
            members.nodes.insert(*node, start_host(*node, disk, &members.network, founders).await);
        }
        members
    }

    /// Starts a host of the old cluster with three founders, in the network of this cluster.
    ///
    /// # Panics
    /// If the host does not start.
    pub async fn start_old_member(&self, node: u64, disk: &SimDisk) -> RaftHandle<Register> {
        start_host(node, disk, &self.network, &FOUNDERS).await
    }

    /// Starts a host on an empty disk, and makes it a voter. Returns the disk.
    ///
    /// # Panics
    /// If the host does not start, or is not added.
    pub async fn add_voter(&mut self, node: u64) -> SimDisk {
        let disk = SimDisk::new(node + self.nodes[&1].status().last_log_index.get() * 100);
        self.nodes.insert(node, start_host(node, &disk, &self.network, self.founders).await);
        let wanted = self.membership(|_| true, Some(node)).address(node, format!("local:{node}"));
        self.nodes[&1].with_timeout(WAIT_MAX).change_membership(wanted).await.expect("the voter is added");
        disk
    }

    /// Removes a voter, and shuts its host down.
    pub(super) async fn remove_voter(&mut self, node: u64) {
        let wanted = self.membership(|voter| voter != node, None);
        self.nodes[&1].with_timeout(WAIT_MAX).change_membership(wanted).await.expect("the voter is removed");
        self.nodes.remove(&node).expect("it runs").shutdown().await;
    }

    fn membership(&self, stays: impl Fn(u64) -> bool, new_voter: Option<u64>) -> DesiredMembership {
        let status = self.nodes[&1].status();
        let voters = status.voters.iter().map(|voter| voter.get()).filter(|voter| stays(*voter));
        DesiredMembership::of_voters(voters.chain(new_voter)).learners(status.learners.iter().copied())
    }

    /// Shuts down all hosts in order.
    pub async fn stop(self) {
        let stopping: Vec<_> = self.nodes.values().map(RaftHandle::shutdown).collect();
        for stopped in stopping {
            stopped.await;
        }
    }

    /// Waits until all hosts have the same log.
    pub(super) async fn await_equal_logs(&self) {
        let last = self.nodes.values().map(|raft| raft.status().last_log_index).max();
        for raft in self.nodes.values() {
            let agrees = raft.watch().wait_for(|status| Some(status.last_applied) >= last).await;
            agrees.expect("it runs");
        }
    }
}

async fn start_host(node: u64, disk: &SimDisk, network: &LocalNetwork, founders: &[u64]) -> RaftHandle<Register> {
    let builder = RaftHost::builder()
        .node(node)
        .cluster("released")
        .disk(disk.process())
        .data_dir(DATA)
        .log_segment_bytes(16 << 10)
        .transport(network.transport(node))
        .peers(founders.iter().map(|peer| (*peer, format!("local:{peer}"))))
        .found_if_empty()
        .settings(Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() })
        .lease_reads(10)
        .log_tail(8);
    let builder = if founders.contains(&node) { builder } else { builder.join() };
    builder.start(Register::default()).await.expect("the host starts")
}

pub(super) async fn write() -> (Disks, BTreeMap<u64, ClientView>) {
    let disks: Disks = FOUNDERS.into_iter().chain([LEARNER]).map(|node| (node, SimDisk::new(node))).collect();
    let members = RunningHosts::start(&disks).await;
    let (raft, mut told) = (&members.nodes[&1].with_timeout(WAIT_MAX), ClientView::default());
    told.write(raft, 30).await;
    let membership = DesiredMembership::of_voters(FOUNDERS).learners([LEARNER]).address(LEARNER, "local:4");
    raft.change_membership(membership).await.expect("the learner is added");
    told.write(raft, 30).await;
    members.await_equal_logs().await;
    for raft in members.nodes.values() {
        raft.with_timeout(WAIT_MAX).snapshot().await.expect("there is something to take a snapshot of");
    }
    let membership = DesiredMembership::of_voters(FOUNDERS).learners([LEARNER]).lease_reads(LeaseReadsChange::Off);
    raft.change_membership(membership).await.expect("lease reads are switched off");
    told.write(raft, 30).await;
    members.await_equal_logs().await;
    members.stop().await;
    (disks, BTreeMap::from([(GROUP, told)]))
}
