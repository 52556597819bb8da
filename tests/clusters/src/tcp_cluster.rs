//! Hosts in the test's own process, on the loopback interface.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::try_join_all;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, RaftHandle, RaftHost, Settings, StartError, StateMachine};
use raft_transport::{Tcp, TcpCounters, TcpOptions};
use tempfile::TempDir;

use crate::{PortBlock, eventually_async};

/// Hosts with the ids from 1, which keep their addresses and directories when they restart. A test starts each host from
/// a prepared [`HostBuilder`], and `H` is the result. Hosts after the founders wait to be added.
pub struct TcpCluster<H> {
    /// The hosts that run.
    pub running: BTreeMap<u64, H>,
    /// The counters of each host's transport, since its last start.
    pub counters: BTreeMap<u64, Arc<TcpCounters>>,
    /// The settings of the hosts that start from now on.
    pub settings: Settings,
    /// The options of their transports.
    pub options: TcpOptions,
    /// Replaces TCP, for stored data whose members have addresses such as `local:1`.
    pub local_network: Option<LocalNetwork>,
    /// The addresses. Host 1 is their node 0.
    pub ports: PortBlock,
    /// Contains the data directories.
    pub dir: TempDir,
    name: &'static str,
    founders: u64,
}

fn position(id: u64) -> usize {
    usize::try_from(id - 1).expect("few hosts")
}

impl<H> TcpCluster<H> {
    /// Returns a cluster whose hosts do not run yet.
    pub fn new(name: &'static str, founders: u64) -> Self {
        let ports = PortBlock::reserve();
        let dir = TempDir::new().expect("a temporary directory");
        let (running, counters, settings, options, local_network) = Default::default();
        Self { running, counters, settings, options, local_network, ports, dir, name, founders }
    }

    /// Returns the address at which a host listens.
    pub fn address(&self, id: u64) -> String {
        self.route(id, id)
    }

    /// Returns the addresses of the founders.
    pub fn addresses(&self) -> Vec<String> {
        (1..=self.founders).map(|id| self.address(id)).collect()
    }

    fn route(&self, from: u64, to: u64) -> String {
        match self.local_network {
            Some(_) => format!("local:{to}"),
            None => self.ports.route(position(from), position(to)),
        }
    }

    /// Returns the data directory of a host.
    pub fn data_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    fn builder(&mut self, id: u64) -> HostBuilder {
        assert!(!self.running.contains_key(&id), "host {id} still runs");
        let host = RaftHost::builder().node(id).cluster(self.name).data_dir(self.data_dir(id));
        let host = host
            .settings(self.settings.clone())
            .peers((1..=self.founders).map(|to| (to, self.route(id, to))))
            .found_if_empty();
        let host = if id > self.founders { host.join() } else { host };
        if let Some(network) = &self.local_network {
            return host.transport(network.transport(id));
        }
        let tcp = Tcp::bind(self.address(id)).expect("the port is reserved").options(self.options.clone());
        self.counters.insert(id, tcp.counters());
        host.transport(tcp)
    }

    /// Starts a host, for the first time or again.
    pub async fn start(&mut self, id: u64, start: impl AsyncFnOnce(HostBuilder) -> Result<H, StartError>) -> &H {
        let host = start(self.builder(id)).await.expect("the host starts");
        self.running.entry(id).or_insert(host)
    }

    /// Starts all founders at the same time.
    pub async fn found(mut self, start: impl AsyncFn(HostBuilder) -> Result<H, StartError>) -> Self {
        let starts: Vec<_> = (1..=self.founders).map(|id| start(self.builder(id))).collect();
        self.running.extend((1..).zip(try_join_all(starts).await.expect("the hosts start")));
        self
    }

    /// Returns a host that runs.
    pub fn host(&self, id: u64) -> &H {
        &self.running[&id]
    }
}

impl<H: RunningHost> TcpCluster<H> {
    /// Shuts a host down, if it runs.
    pub async fn stop(&mut self, id: u64) {
        if let Some(host) = self.running.remove(&id) {
            host.stop().await;
        }
    }

    /// Shuts all hosts down.
    pub async fn shut_down(mut self) {
        while let Some((_, host)) = self.running.pop_first() {
            host.stop().await;
        }
    }
}

impl<S: StateMachine> TcpCluster<RaftHandle<S>> {
    /// Crashes a host of which the test has no handle. It neither transfers its leadership nor answers its callers.
    pub async fn crash(&mut self, id: u64) {
        let mut watch = self.running.remove(&id).expect("it runs").watch();
        // Wait until the node has ended, which closes the channel of this watcher.
        while watch.changed().await.is_ok() {}
    }

    /// Waits until all running hosts agree on one of them as leader, and returns its id.
    pub async fn leader(&self) -> u64 {
        self.leader_among(&Vec::from_iter(self.running.keys().copied())).await.0
    }

    /// Waits until these hosts agree on one of them as leader. Returns its id and its term.
    pub async fn leader_among(&self, ids: &[u64]) -> (u64, u64) {
        eventually_async("the hosts agree on one of them as leader", async || {
            let statuses = ids.iter().map(|id| self.host(*id).status());
            let mut named = statuses.map(|status| Some((status.leader_id?.get(), status.term.get())));
            named.next()?.filter(|first| ids.contains(&first.0) && named.all(|other| other == Some(*first)))
        })
        .await
    }
}

/// A host that a [`TcpCluster`] can stop.
pub trait RunningHost {
    /// Shuts the host down.
    fn stop(&self) -> impl Future<Output = ()>;
}

impl RunningHost for RaftHost {
    fn stop(&self) -> impl Future<Output = ()> {
        self.shutdown()
    }
}

impl<S: StateMachine> RunningHost for RaftHandle<S> {
    fn stop(&self) -> impl Future<Output = ()> {
        self.shutdown()
    }
}
