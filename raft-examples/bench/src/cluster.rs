//! The measured cluster, with all its nodes in this process.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, select_all};
use raft_actor::transport::{LocalNetwork, Transport as _};
use raft_actor::{HostBuilder, NodeThread, Placement, RaftHandle, RaftHost, Role, Settings};
use raft_transport::Tcp;
use tempfile::TempDir;

use super::BenchError;
use super::heartbeat_gaps::LeaderContact;
use super::options::{LogStorageKind, RaftBench, ReadKind, ThreadLayout, Timing, Transport};
use super::slow_transport::SlowTransport;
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
    options: RaftBench,
    settings: Settings,
    network: LocalNetwork,
    /// The thread that the nodes share, unless each has its own.
    thread: Option<NodeThread>,
    addresses: BTreeMap<u64, String>,
    nodes: BTreeMap<u64, RaftHandle<WriteCounter>>,
    directory: TempDir,
}

impl Cluster {
    pub(super) async fn start(options: &RaftBench, timing: Timing) -> Result<Self, BenchError> {
        let parent = options.data_dir.clone().unwrap_or_else(std::env::temp_dir);
        let mut cluster = Self {
            options: options.clone(),
            settings: options.settings(timing),
            network: LocalNetwork::default(),
            thread: match options.threads() {
                ThreadLayout::Separate | ThreadLayout::Processes => None,
                ThreadLayout::Nodes | ThreadLayout::One => Some(NodeThread::spawn("raft-nodes")?),
            },
            addresses: BTreeMap::new(),
            nodes: BTreeMap::new(),
            directory: tempfile::Builder::new().prefix("raft-bench-").tempdir_in(parent)?,
        };
        // Open all ports first, because every node has to know all addresses.
        let mut transports = Vec::new();
        for id in 1..=options.nodes() {
            let (address, builder) = cluster.with_transport(id, "127.0.0.1:0")?;
            cluster.addresses.insert(id, address);
            transports.push((id, builder));
        }
        for (id, builder) in transports {
            cluster.start_node(id, builder).await?;
        }
        Ok(cluster)
    }

    /// Returns the nodes' thread if the clients have to run on it as well.
    pub(super) fn clients_thread(&self) -> Option<&NodeThread> {
        self.thread.as_ref().filter(|_| self.options.threads() == ThreadLayout::One)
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

    /// Returns whether this is the slow node. If one node is slow, it is the last one.
    pub(super) fn is_slow(&self, id: u64) -> bool {
        self.options.slow_follower.is_some() && id == self.options.nodes()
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
        let address = self.addresses[&id].clone();
        let give_up = Instant::now() + RESTART_TIMEOUT;
        loop {
            let started = match self.with_transport(id, &address) {
                Ok((_, builder)) => self.start_node(id, builder).await,
                Err(error) => Err(error),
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
        self.directory
    }

    /// Returns the address for the other nodes, and a builder with a transport at `address`. Local nodes do not need an
    /// address.
    fn with_transport(&self, id: u64, address: &str) -> Result<(String, HostBuilder), BenchError> {
        let builder = RaftHost::builder().node(id);
        Ok(match self.options.transport {
            Transport::Local => {
                let transport = self.network.transport(id);
                (transport.address(), self.apply_slowdown(id, builder, transport))
            }
            Transport::Tcp => {
                let transport = Tcp::bind(address)?;
                (transport.address(), self.apply_slowdown(id, builder, transport))
            }
        })
    }

    /// Makes the transport of the slow node slow, and prevents that node from leading.
    fn apply_slowdown<T: raft_actor::transport::Transport>(
        &self,
        id: u64,
        builder: HostBuilder,
        transport: T,
    ) -> HostBuilder {
        match self.options.slow_follower {
            Some(factor) if self.is_slow(id) => {
                builder.transport(SlowTransport { transport, factor }).election_priority(0)
            }
            Some(_) | None => builder.transport(transport),
        }
    }

    async fn start_node(&mut self, id: u64, builder: HostBuilder) -> Result<(), BenchError> {
        let placement = self.thread.as_ref().map_or_else(Placement::own_threads, Placement::on_thread);
        let builder = builder
            .cluster("bench")
            .peers(self.addresses.clone())
            .settings(self.settings.clone())
            .queue_limits(self.options.queue_limits())
            .lease_reads((self.options.read_kind == ReadKind::Lease).then_some(LEASE_DRIFT_PERCENT))
            .snapshot_every(self.options.snapshot_every.unwrap_or(0))
            .placement(placement.apply_inline().busy_poll(self.options.busy_poll()));
        let builder = match self.options.store {
            LogStorageKind::Memory => builder.in_memory(),
            LogStorageKind::Wal => builder.data_dir(self.directory.path().join(id.to_string())),
        };
        let raft =
            builder.start(WriteCounter::default()).await.map_err(|source| BenchError::Start { node: id, source })?;
        self.nodes.insert(id, raft);
        Ok(())
    }
}
