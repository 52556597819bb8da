//! Clusters of `raft-kv` processes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use raft_tests::kv::checks;
use raft_tests::kv::load::Load;
use raft_tests::proxy::ProxyMesh;
use tempfile::TempDir;

use crate::client::{Client, eventually};
use crate::process::{PortBlock, Process, node_args};

const PROGRAM: &str = env!("CARGO_BIN_EXE_raft-kv");
const ELECTION_TIMEOUT_MS: u64 = 300;
/// The election timeout for tests that need their leaders to stay. A busy machine stalls a process or a sync for less.
pub(crate) const STEADY_TIMEOUT_MS: u64 = 3_000;

/// Starts `raft-kv` with these arguments. Its output goes to `output`.
pub(crate) fn start_kv(args: Vec<String>, output: &Path) -> Process {
    let mut process = Process::new(PROGRAM, args, output);
    process.restart();
    process
}

/// A cluster whose nodes are processes.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Process>,
    /// The data and the output of the nodes. It must be dropped after `nodes`, because the nodes print their output at
    /// the end of a failed test.
    pub(crate) dir: TempDir,
    pub(crate) clients: Vec<Client>,
    /// The proxies between the nodes, if there are any.
    pub(crate) mesh: Option<ProxyMesh>,
    /// The number of the cluster's initial members.
    size: usize,
    ports: PortBlock,
    /// The ports of the nodes that joined later.
    more_ports: Vec<PortBlock>,
    /// Additional command-line options for the initial members.
    options: Vec<String>,
    election_timeout_ms: u64,
}

impl Cluster {
    /// Starts `size` nodes, and waits until they have a leader.
    pub(crate) fn start(size: usize) -> Self {
        Self::start_with(size, &[])
    }

    /// Like `start`, with [`STEADY_TIMEOUT_MS`].
    pub(crate) fn start_steady(size: usize) -> Self {
        let mut cluster = Self::without_processes(size);
        cluster.election_timeout_ms = STEADY_TIMEOUT_MS;
        cluster.spawn_first(size);
        cluster.await_first_leader();
        cluster
    }

    /// Like `start`, with additional command-line options for the initial members.
    pub(crate) fn start_with(size: usize, options: &[&str]) -> Self {
        let mut cluster = Self::without_processes(size);
        cluster.options = options.iter().map(ToString::to_string).collect();
        cluster.spawn_first(size);
        cluster.await_first_leader();
        cluster
    }

    /// Starts up to five more nodes that know the address of the first one, and wait until they are added. Returns their
    /// Raft addresses.
    pub(crate) fn start_joining_nodes(&mut self, count: usize) -> Vec<String> {
        let ports = PortBlock::reserve();
        let addresses = (0..count).map(|at| {
            let id = self.nodes.len() + 1;
            self.clients.push(ports.client(at));
            let mut args =
                node_args(id, &self.data_dir(id - 1), &ports.raft(at), &ports.http(at), self.election_timeout_ms);
            args.extend(["--join".to_owned(), self.ports.raft(0)]);
            let output = self.dir.path().join(format!("node-{id}.txt"));
            self.nodes.push(start_kv(args, &output));
            ports.raft(at)
        });
        let addresses = addresses.collect();
        self.more_ports.push(ports);
        addresses
    }

    /// Like `start`, with a proxy between each pair of nodes. The nodes also survive a full disk.
    pub(crate) fn start_with_proxies(size: usize) -> Self {
        let mut cluster = Self::without_processes(size);
        let address = |at| cluster.ports.raft(at).parse().expect("an address");
        let targets: Vec<SocketAddr> = (0..size).map(address).collect();
        cluster.mesh = Some(ProxyMesh::start(&targets).expect("ports"));
        cluster.spawn_first(size);
        cluster.await_first_leader();
        cluster
    }

    /// Starts `size` nodes without waiting.
    pub(crate) fn spawn(size: usize) -> Self {
        let mut cluster = Self::without_processes(size);
        cluster.spawn_first(size);
        cluster
    }

    /// Starts all initial members except the last one, which the test can start later with [`Process::restart`].
    pub(crate) fn spawn_without_the_last(size: usize) -> Self {
        let mut cluster = Self::without_processes(size);
        cluster.spawn_first(size - 1);
        cluster
    }

    fn without_processes(size: usize) -> Self {
        let dir = TempDir::new().expect("a temporary directory");
        let ports = PortBlock::reserve();
        let clients = (0..size).map(|at| ports.client(at)).collect();
        let (nodes, more_ports) = (Vec::new(), Vec::new());
        Self {
            dir,
            nodes,
            clients,
            mesh: None,
            size,
            ports,
            more_ports,
            options: Vec::new(),
            election_timeout_ms: ELECTION_TIMEOUT_MS,
        }
    }

    /// Starts the first `count` of the initial members.
    fn spawn_first(&mut self, count: usize) {
        for at in 0..self.size {
            let mut node = Process::new(PROGRAM, self.args(at), &self.dir.path().join(format!("node-{}.txt", at + 1)));
            node.survives_file_size_limit = self.mesh.is_some();
            self.nodes.push(node);
        }
        self.nodes[..count].iter_mut().for_each(Process::restart);
    }

    fn await_first_leader(&mut self) {
        eventually("a leader is elected", || {
            for node in &mut self.nodes {
                assert!(node.is_running(), "a node did not start:\n{}", node.printed());
            }
            self.leader()
        });
    }

    /// Returns the command line of an initial member of the cluster.
    pub(crate) fn args(&self, at: usize) -> Vec<String> {
        let mut args =
            node_args(at + 1, &self.data_dir(at), &self.ports.raft(at), &self.ports.http(at), self.election_timeout_ms);
        args.extend((at == 1).then(|| "--host-threads=8".to_owned()));
        for peer in 0..self.size {
            let address = match &self.mesh {
                Some(mesh) if peer != at => mesh.link(at, peer).address().to_string(),
                Some(_) | None => self.ports.raft(peer),
            };
            args.extend(["--peer".to_owned(), format!("{}={address}", peer + 1)]);
        }
        args.extend(self.options.iter().cloned());
        args
    }

    pub(crate) fn data_dir(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("data-{}", at + 1))
    }

    /// Returns the address where node `at`, counted from 0, listens for other nodes and for remote clients.
    pub(crate) fn raft_address(&self, at: usize) -> String {
        self.ports.raft(at)
    }

    /// Returns the position in `nodes` of the leader with the highest term, if a node reports that it leads.
    pub(crate) fn leader(&self) -> Option<usize> {
        let statuses = self.clients.iter().map(|client| client.status().ok());
        let leading = statuses.enumerate().filter_map(|(at, status)| {
            let status = status?;
            (status["role"] == "leader").then(|| (status["term"].as_u64(), at))
        });
        leading.max().map(|(_, at)| at)
    }

    /// Waits until all running nodes report the same leader in the same term.
    pub(crate) fn await_leader(&mut self) -> usize {
        eventually("all nodes agree on a leader", || {
            let mut named = Vec::new();
            for (node, client) in self.nodes.iter_mut().zip(&self.clients) {
                if node.is_running() {
                    let status = client.status().ok()?;
                    named.push((status["leader_id"].as_u64()?, status["term"].as_u64()?));
                }
            }
            named.dedup();
            let (leader, _) = (named.len() == 1).then(|| named[0])?;
            usize::try_from(leader - 1).ok()
        })
    }

    /// Stops the clients. Checks that their answers are linearizable, and that all nodes have the same data.
    pub(crate) fn stop_and_check(&mut self, load: Load) {
        self.await_leader();
        println!("{}", load.summary());
        let nodes = &self.clients;
        let record = load.stop(nodes);
        eventually("all nodes have applied everything", || checks::have_applied_all(nodes).then_some(()));
        let wrong = [checks::differing_values(nodes, &record), checks::wrong_answers(&record)].concat();
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }

    /// Stops a node with SIGTERM, and checks that it exits without an error.
    #[track_caller]
    pub(crate) fn terminate(&mut self, at: usize) {
        let status = self.nodes[at].terminate();
        assert!(status.success(), "{status}: {}", self.nodes[at].printed());
    }

    /// Repeats a write through all nodes until one accepts it.
    pub(crate) fn write_until_accepted(&self, key: &str, value: &str) {
        eventually("a write is accepted", || {
            self.clients.iter().any(|node| node.put(key, value, 1000).is_ok_and(|a| a.status == 200)).then_some(())
        });
    }
}
