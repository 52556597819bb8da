//! The measured cluster of one group, with all its nodes in this process.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, select_all};
use raft_actor::{HostBuilder, NodeThread, RaftHandle, Role};
use tempfile::TempDir;

use super::BenchError;
use super::heartbeat_gaps::LeaderContact;
use super::host_setup::HostSetup;
use super::options::{RaftBench, ReadKind, ThreadLayout, Timing};
use super::write_counter::WriteCounter;

/// Election timeout and heartbeat for measuring throughput. The timeout is long, so that a busy processor alone does
/// not cause an election.
pub(super) const SLOW_TIMING: Timing = Timing { election_timeout_ms: 1000, heartbeat_ms: 100 };

/// How long a killed node may take to release its port and its data directory.
const RESTART_TIMEOUT: Duration = Duration::from_secs(5);

/// Clock drift that lease reads allow, in percent. All nodes here use the same clock, so any value works.
const LEASE_DRIFT_PERCENT: u8 = 10;

/// How long to wait for a leader.
const ELECTION: Duration = Duration::from_secs(30);

/// The measured nodes, with the threads, the network and the data directory that they use.
pub(super) struct Cluster {
    nodes: BTreeMap<u64, RaftHandle<WriteCounter>>,
    setup: HostSetup,
}

impl Cluster {
    pub(super) async fn start(options: &RaftBench, timing: Timing) -> Result<Self, BenchError> {
        let (setup, founders) = HostSetup::new(options, options.settings(timing), 1)?;
        let mut cluster = Self { nodes: BTreeMap::new(), setup };
        for (id, builder) in (1..).zip(founders) {
            cluster.start_node(id, builder).await?;
        }
        Ok(cluster)
    }

    /// Returns the nodes' thread if the clients have to run on it as well.
    pub(super) fn clients_thread(&self) -> Option<&NodeThread> {
        self.setup.threads.first().filter(|_| self.setup.options.threads() == ThreadLayout::One)
    }

    pub(super) fn handle(&self, id: u64) -> &RaftHandle<WriteCounter> {
        &self.nodes[&id]
    }

    /// Returns the term of each node, and the longest time that it has waited for its leader. Leaves out the node that
    /// is slow on purpose, because it receives every message late.
    pub(super) fn leader_contacts(&self) -> Vec<Vec<LeaderContact>> {
        let heard = self.nodes.iter().filter(|(id, _)| !self.is_slow(**id));
        vec![heard.map(|(_, raft)| LeaderContact::from(&*raft.status())).collect()]
    }

    /// Returns whether this node is slow on purpose.
    pub(super) fn is_slow(&self, id: u64) -> bool {
        self.setup.is_slow(id)
    }

    /// Returns the nodes that are running.
    pub(super) fn running_nodes(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    /// Waits for a leader, and returns its id.
    pub(super) async fn leader(&self) -> Result<u64, BenchError> {
        let watches = self.nodes.iter().map(|(id, raft)| {
            let mut status = raft.watch();
            Box::pin(async move {
                let leads = status.wait_for(|status| status.role == Role::Leader).await.map(|_| *id);
                leads.map_err(|reason| BenchError::Stopped { node: *id, reason })
            })
        });
        match tokio::time::timeout(ELECTION, select_all(watches)).await {
            Ok((leader, _, _)) => leader,
            Err(_) => Err(BenchError::NoLeader { seconds: ELECTION.as_secs() }),
        }
    }

    /// Waits until every node has applied everything that any node knows to be committed now.
    pub(super) async fn wait_until_applied(&self) {
        let committed = self.nodes.values().map(|raft| raft.status().commit_index).max();
        join_all(self.nodes.values().map(|raft| {
            let mut status = raft.watch();
            async move {
                // This fails if the node stops meanwhile. Ignore that, because the next request to the node will report
                // it.
                let _ = status.wait_for(|status| Some(status.last_applied) >= committed).await;
            }
        }))
        .await;
    }

    /// Stops a node at once, without a message to the others. Returns when it has stopped.
    pub(super) async fn kill(&mut self, id: u64) {
        if let Some(raft) = self.nodes.remove(&id) {
            let stopped = raft.stopped();
            drop(raft); // the last handle
            stopped.await;
        }
    }

    /// Starts a killed node again, with its former data and address.
    pub(super) async fn restart(&mut self, id: u64) -> Result<(), BenchError> {
        let give_up = Instant::now() + RESTART_TIMEOUT;
        loop {
            let started = match self.setup.restarting_host(id) {
                Ok(builder) => self.start_node(id, builder).await,
                Err(error) => Err(error.into()),
            };
            if started.is_ok() || Instant::now() > give_up {
                return started;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Stops all nodes cleanly. Dropping the result removes the directory.
    pub(super) async fn shutdown(self) -> TempDir {
        join_all(self.nodes.values().map(RaftHandle::shutdown)).await;
        self.setup.directory
    }

    async fn start_node(&mut self, id: u64, builder: HostBuilder) -> Result<(), BenchError> {
        let options = &self.setup.options;
        let builder = builder
            .queue_limits(options.queue_limits())
            .lease_reads((options.read_kind == ReadKind::Lease).then_some(LEASE_DRIFT_PERCENT))
            .snapshot_every(options.entries_between_snapshots());
        let raft =
            builder.start(WriteCounter::default()).await.map_err(|source| BenchError::Start { node: id, source })?;
        self.nodes.insert(id, raft);
        Ok(())
    }
}
