//! The addresses of a cluster's nodes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::{SocketAddr, TcpListener};

use crate::process::lock_out_forks;
use crate::{Client, eventually};

/// Maximum number of nodes. Each has a port for HTTP, for Raft and for its application.
const NODES_MAX: u16 = 8;
const PORTS: u16 = 3 * NODES_MAX;

/// A block of neighbouring ports that no other test uses while this value exists, even if a node of this test is down
/// and its port is free. The ports are below the range for outgoing connections. Nodes are counted from 0.
pub struct PortBlock {
    /// The address at which one founder reaches another one, if a proxy stands between them.
    pub proxies: BTreeMap<(usize, usize), SocketAddr>,
    first: u16,
    /// Holds the port before the block. While it is bound, other tests use another block.
    _guard: TcpListener,
}

impl PortBlock {
    /// Finds a free block, and reserves it.
    pub fn reserve() -> Self {
        eventually("free ports are found", || {
            let _no_child_inherits_them = lock_out_forks();
            let random = RandomState::new().build_hasher().finish() % 900;
            let guard = 10_000 + u16::try_from(random).expect("small") * (PORTS + 1);
            let bind = |port| TcpListener::bind(("127.0.0.1", port));
            let ports = Self { proxies: BTreeMap::new(), first: guard + 1, _guard: bind(guard).ok()? };
            (0..PORTS).all(|at| bind(ports.first + at).is_ok()).then_some(ports)
        })
    }

    /// Returns the first node's ports for HTTP, for Raft and for its application.
    pub fn bases(&self) -> [u16; 3] {
        [0, 1, 2].map(|kind| self.first + kind * NODES_MAX)
    }

    fn address(&self, kind: usize, at: usize) -> String {
        assert!(at < usize::from(NODES_MAX), "a block has ports for {NODES_MAX} nodes");
        format!("127.0.0.1:{}", usize::from(self.bases()[kind]) + at)
    }

    /// Returns the HTTP address of a node.
    pub fn http(&self, at: usize) -> String {
        self.address(0, at)
    }

    /// Returns the address where a node listens for other nodes and for remote clients.
    pub fn raft(&self, at: usize) -> String {
        self.address(1, at)
    }

    /// Returns the address for a node's option `--app`.
    pub fn app(&self, at: usize) -> String {
        self.address(2, at)
    }

    /// Returns a new client of a node's HTTP port.
    pub fn client(&self, at: usize) -> Client {
        Client::new(&format!("http://{}", self.http(at)))
    }

    /// Returns a new client of the port of a node's application.
    pub fn app_client(&self, at: usize) -> Client {
        Client::new(&format!("http://{}", self.app(at)))
    }

    pub(crate) fn route(&self, from: usize, to: usize) -> String {
        self.proxies.get(&(from, to)).map_or_else(|| self.raft(to), SocketAddr::to_string)
    }
}
