//! Four hosts with one group: three voters and one learner.

use std::collections::BTreeMap;

use raft_actor::log_storage::sim_disk::SimDisk;
use raft_actor::transport::LocalNetwork;
use raft_actor::{LeaseChange, Membership, RaftHandle, RaftHost, Settings};

use super::contents::DATA;
use super::told::PATIENCE;
use super::{Disks, Told};
use crate::register::Register;

/// The id of the group on a host with a single group.
const GROUP: u64 = 1;
const FOUNDERS: [u64; 3] = [1, 2, 3];
const LEARNER: u64 = 4;

/// The hosts while they are running.
pub struct Members {
    /// The handle of each running node, by its node id.
    pub nodes: BTreeMap<u64, RaftHandle<Register>>,
}

impl Members {
    /// Starts a host on each disk.
    ///
    /// # Panics
    /// If a host does not start.
    pub async fn start(disks: &Disks) -> Self {
        let (network, mut nodes) = (LocalNetwork::default(), BTreeMap::new());
        for (node, disk) in disks {
            nodes.insert(*node, start_one(*node, disk, &network).await);
        }
        Self { nodes }
    }

    /// Shuts down all hosts in order.
    pub async fn stop(self) {
        let stopping: Vec<_> = self.nodes.values().map(RaftHandle::shutdown).collect();
        for stopped in stopping {
            stopped.await;
        }
    }

    /// Waits until all hosts have the same log.
    async fn agree(&self) {
        let last = self.nodes.values().map(|raft| raft.status().last_log_index).max();
        for raft in self.nodes.values() {
            let agrees = raft.watch().wait_for(|status| Some(status.last_applied) >= last).await;
            agrees.expect("it runs");
        }
    }
}

async fn start_one(node: u64, disk: &SimDisk, network: &LocalNetwork) -> RaftHandle<Register> {
    let builder = RaftHost::builder()
        .node(node)
        .cluster("released")
        .disk(disk.process())
        .data_dir(DATA)
        .log_segment_bytes(16 << 10)
        .transport(network.transport(node))
        .peers(FOUNDERS.map(|peer| (peer, format!("local:{peer}"))))
        .settings(Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() })
        .lease_reads(10)
        .log_tail(8);
    let builder = if node == LEARNER { builder.join() } else { builder };
    builder.start(Register::default()).await.expect("the host starts")
}

pub(super) async fn write() -> (Disks, BTreeMap<u64, Told>) {
    let disks: Disks = FOUNDERS.into_iter().chain([LEARNER]).map(|node| (node, SimDisk::new(node))).collect();
    let members = Members::start(&disks).await;
    let (raft, mut told) = (&members.nodes[&1].with_timeout(PATIENCE), Told::default());
    told.write(raft, 30).await;
    let membership = Membership::of_voters(FOUNDERS).learners([LEARNER]).address(LEARNER, "local:4");
    raft.change_membership(membership).await.expect("the learner is added");
    told.write(raft, 30).await;
    members.agree().await;
    for raft in members.nodes.values() {
        raft.with_timeout(PATIENCE).snapshot().await.expect("there is something to take a snapshot of");
    }
    let membership = Membership::of_voters(FOUNDERS).learners([LEARNER]).lease_reads(LeaseChange::Off);
    raft.change_membership(membership).await.expect("lease reads are switched off");
    told.write(raft, 30).await;
    members.agree().await;
    members.stop().await;
    (disks, BTreeMap::from([(GROUP, told)]))
}
