//! Prepares the hosts of every measured cluster in this process, so that the results can be compared.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use clap::Parser;
use raft_actor::transport::{self, LocalNetwork};
use raft_actor::{HostBuilder, NodeThread, Placement, RaftHost, Settings};
use raft_transport::Tcp;
use tempfile::TempDir;

use super::options::{LogStorageKind, RaftBench, ThreadLayout, Transport};
use super::slow_transport::SlowTransport;
use super::temporary_directory;

const ANY_PORT: &str = "127.0.0.1:0";

/// The threads, the network and the data directory of the hosts.
pub(super) struct HostSetup {
    /// The threads that all hosts share, if they do.
    pub(super) threads: Vec<NodeThread>,
    placement: Placement,
    pub(super) options: RaftBench,
    settings: Settings,
    network: LocalNetwork,
    founders: BTreeMap<u64, String>,
    pub(super) directory: TempDir,
}

impl HostSetup {
    /// Returns the setup, and the builders of the founders, which have the ids 1, 2, 3 and so on. Their state machines
    /// run on the threads of their nodes.
    pub(super) fn new(
        options: &RaftBench,
        settings: Settings,
        group_threads: usize,
    ) -> io::Result<(Self, Vec<HostBuilder>)> {
        let threads = match options.threads() {
            ThreadLayout::Separate | ThreadLayout::Processes => Vec::new(),
            ThreadLayout::Nodes | ThreadLayout::One => {
                (0..group_threads).map(|_| NodeThread::spawn("raft-nodes")).collect::<Result<_, _>>()?
            }
        };
        let placement = Placement::on_threads(&threads).group_threads(group_threads);
        let mut setup = Self {
            threads,
            placement: placement.apply_inline().busy_poll(options.busy_poll()),
            options: options.clone(),
            settings,
            network: LocalNetwork::default(),
            founders: BTreeMap::new(),
            directory: temporary_directory(options.data_dir.as_deref())?,
        };
        // Open all ports first, because every host has to know all addresses.
        let mut builders = Vec::new();
        for id in 1..=options.nodes() {
            let (address, builder) = setup.bind(id, ANY_PORT)?;
            setup.founders.insert(id, address);
            builders.push(builder);
        }
        let builders = builders.into_iter().map(|builder| builder.peers(setup.founders.clone()).found()).collect();
        Ok((setup, builders))
    }

    /// Like [`new`](Self::new), for three hosts with the library's default settings and a thread each.
    pub(super) fn three_over_tcp(
        store: LogStorageKind,
        data_dir: Option<PathBuf>,
    ) -> io::Result<(Self, Vec<HostBuilder>)> {
        let transport = Transport::Tcp;
        let threads = Some(ThreadLayout::Separate);
        let options = RaftBench { store, transport, threads, data_dir, ..RaftBench::parse_from(["raft-bench"]) };
        let snapshot_entries = options.entries_between_snapshots();
        Self::new(&options, Settings { snapshot_entries, ..Settings::default() }, 1)
    }

    /// Returns the address and the builder of a further host, which waits until it is added.
    pub(super) fn joining_host(&self, id: u64) -> io::Result<(String, HostBuilder)> {
        let (address, builder) = self.bind(id, ANY_PORT)?;
        Ok((address, builder.peers(self.founders.clone()).join()))
    }

    /// Returns the builder of a founder that has stopped, with its former data and address.
    pub(super) fn restarting_host(&self, id: u64) -> io::Result<HostBuilder> {
        let (_, builder) = self.bind(id, &self.founders[&id])?;
        Ok(builder.peers(self.founders.clone()))
    }

    /// Returns the ids and the addresses of the founders.
    pub(super) fn founders(&self) -> BTreeMap<u64, String> {
        self.founders.clone()
    }

    /// Returns whether this is the slow host. If one host is slow, it is the last founder.
    pub(super) fn is_slow(&self, id: u64) -> bool {
        self.options.slow_follower.is_some() && id == self.options.nodes()
    }

    /// Returns the host's address for the other hosts, and its builder. Only TCP uses `address`.
    fn bind(&self, id: u64, address: &str) -> io::Result<(String, HostBuilder)> {
        Ok(match self.options.transport {
            Transport::Local => self.host_with(id, self.network.transport(id)),
            Transport::Tcp => self.host_with(id, Tcp::bind(address)?),
        })
    }

    fn host_with(&self, id: u64, transport: impl transport::Transport) -> (String, HostBuilder) {
        let builder = RaftHost::builder().node(id).cluster("bench");
        let builder = builder.placement(self.placement.clone()).settings(self.settings.clone());
        let builder = match self.options.store {
            LogStorageKind::Memory => builder.in_memory(),
            LogStorageKind::Wal => builder.data_dir(self.directory.path().join(id.to_string())),
        };
        let address = transport.address();
        match self.options.slow_follower.filter(|_| self.is_slow(id)) {
            Some(factor) => (address, builder.transport(SlowTransport { transport, factor }).election_priority(0)),
            None => (address, builder.transport(transport)),
        }
    }
}
