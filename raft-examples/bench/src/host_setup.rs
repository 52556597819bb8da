//! Prepares hosts for many groups in this process. Plain groups and shards get the same hosts, so that they can be compared.

use std::io;

use raft_actor::transport::{LocalNetwork, Transport as _};
use raft_actor::{HostBuilder, NodeThread, Placement, RaftHost};
use raft_transport::Tcp;
use tempfile::TempDir;

use super::cluster::SLOW_TIMING;
use super::options::{LogStorageKind, RaftBench, ThreadLayout, Transport};

/// The threads, the network and the data directory of the hosts.
pub(super) struct HostSetup {
    /// The threads that all hosts share, if they do.
    pub(super) threads: Vec<NodeThread>,
    group_threads: usize,
    options: RaftBench,
    network: LocalNetwork,
    founders: Vec<(u64, String)>,
    directory: TempDir,
}

impl HostSetup {
    /// Returns the setup, and the builders of the founders, which have the ids 1, 2, 3 and so on.
    pub(super) fn new(options: &RaftBench, group_threads: usize) -> io::Result<(Self, Vec<HostBuilder>)> {
        let parent = options.data_dir.clone().unwrap_or_else(std::env::temp_dir);
        let directory = tempfile::Builder::new().prefix("raft-bench-").tempdir_in(parent)?;
        let threads = match options.threads() {
            ThreadLayout::Separate | ThreadLayout::Processes => Vec::new(),
            ThreadLayout::Nodes | ThreadLayout::One => {
                (0..group_threads).map(|_| NodeThread::spawn("raft-nodes")).collect::<Result<_, _>>()?
            }
        };
        let (network, founders) = (LocalNetwork::default(), Vec::new());
        let mut setup = Self { threads, group_threads, options: options.clone(), network, founders, directory };
        // Open all ports first, because every host has to know all addresses.
        let mut builders = Vec::new();
        for id in 1..=options.nodes() {
            let (address, builder) = setup.bind(id)?;
            setup.founders.push((id, address));
            builders.push(builder);
        }
        let builders = builders.into_iter().map(|builder| builder.peers(setup.founders.clone())).collect();
        Ok((setup, builders))
    }

    /// Returns the address and the builder of a further host, which waits until it is added.
    pub(super) fn joining_host(&self, id: u64) -> io::Result<(String, HostBuilder)> {
        let (address, builder) = self.bind(id)?;
        Ok((address, builder.peers(self.founders.clone()).join()))
    }

    fn bind(&self, id: u64) -> io::Result<(String, HostBuilder)> {
        let placement = Placement::on_threads(&self.threads).group_threads(self.group_threads).apply_inline();
        let builder = RaftHost::builder().node(id).cluster("bench").placement(placement);
        let builder = builder.settings(self.options.settings(SLOW_TIMING));
        let builder = match self.options.store {
            LogStorageKind::Memory => builder.in_memory(),
            LogStorageKind::Wal => builder.data_dir(self.directory.path().join(id.to_string())),
        };
        Ok(match self.options.transport {
            Transport::Local => (format!("local:{id}"), builder.transport(self.network.transport(id))),
            Transport::Tcp => {
                let transport = Tcp::bind("127.0.0.1:0")?;
                (transport.address(), builder.transport(transport))
            }
        })
    }
}
