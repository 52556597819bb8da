//! Hosts on the loopback interface, with logs on disk.

use std::collections::BTreeMap;

use raft_actor::RaftHandle;
use raft_actor::test_counter::Counter;
use raft_transport::{RemoteClient, Tcp};
use tempfile::TempDir;

use super::sum_hosts::{bind_three, host_builder};

/// Hosts 1, 2 and 3, except those that were stopped.
pub(crate) struct TestCluster {
    pub(crate) running: BTreeMap<u64, RaftHandle<Counter>>,
    pub(crate) addresses: BTreeMap<u64, String>,
    directory: TempDir,
}

impl TestCluster {
    pub(crate) async fn start() -> Self {
        let (transports, addresses) = bind_three();
        let mut hosts = Self { running: BTreeMap::new(), addresses, directory: TempDir::new().unwrap() };
        for (id, tcp) in transports {
            hosts.start_host(id, tcp).await;
        }
        hosts
    }

    async fn start_host(&mut self, id: u64, tcp: Tcp) {
        let directory = self.directory.path().join(id.to_string());
        let builder = host_builder(id, tcp).data_dir(directory).peers(self.addresses.clone());
        self.running.insert(id, builder.start(Counter::default()).await.unwrap());
    }

    /// Starts a host again at the same address.
    pub(crate) async fn restart(&mut self, id: u64) {
        let tcp = Tcp::bind(&self.addresses[&id]).unwrap();
        self.start_host(id, tcp).await;
    }

    pub(crate) async fn stop(&mut self, id: u64) {
        self.running.remove(&id).unwrap().shutdown().await;
    }

    /// Crashes a host. It neither transfers its leadership nor answers its callers.
    pub(crate) async fn crash(&mut self, id: u64) {
        let raft = self.running.remove(&id).unwrap();
        let mut watch = raft.watch();
        drop(raft);
        // Wait until the node has ended, which closes the channel of this watcher.
        while watch.changed().await.is_ok() {}
    }

    pub(crate) async fn leader(&self) -> u64 {
        let (_, raft) = self.running.first_key_value().unwrap();
        let mut watch = raft.watch();
        let led = watch.wait_for(|status| status.leader_id.is_some()).await.unwrap();
        led.leader_id.unwrap().get()
    }

    pub(crate) async fn client(&self) -> RemoteClient<Counter> {
        RemoteClient::connect("sum", self.addresses.values().cloned()).await.unwrap()
    }

    pub(crate) async fn shut_down(mut self) {
        for id in self.running.keys().copied().collect::<Vec<_>>() {
            self.stop(id).await;
        }
    }
}
