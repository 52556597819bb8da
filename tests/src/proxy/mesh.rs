//! The proxies for all connections between the nodes of a cluster.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use raft_test_clusters::PortBlock;

use super::{Link, LinkCounts, LinkFaults, ProxyRuntime};

/// A link for every ordered pair of nodes. The nodes are numbered from 0.
#[derive(Debug)]
pub struct ProxyMesh {
    links: BTreeMap<(usize, usize), Link>,
    _proxies: ProxyRuntime,
}

impl ProxyMesh {
    /// Opens links between nodes that listen at `targets`.
    ///
    /// # Errors
    /// If there are no free ports.
    pub fn start(targets: &[SocketAddr]) -> io::Result<Self> {
        let proxies = ProxyRuntime::start()?;
        let mut links = BTreeMap::new();
        for from in 0..targets.len() {
            for (to, target) in targets.iter().enumerate().filter(|(to, _)| *to != from) {
                links.insert((from, to), proxies.link(*target)?);
            }
        }
        Ok(Self { links, _proxies: proxies })
    }

    /// Opens links between the founders of a cluster, which use them from their start on.
    ///
    /// # Panics
    /// If there are no free ports.
    pub fn between(ports: &mut PortBlock, founders: usize) -> Self {
        let targets = Vec::from_iter((0..founders).map(|at| ports.raft(at).parse().expect("an address")));
        let mesh = Self::start(&targets).expect("free ports");
        ports.proxies = mesh.links().map(|(from, to, link)| ((from, to), link.address())).collect();
        mesh
    }

    /// Returns the link over which `from` connects to `to`.
    ///
    /// # Panics
    /// If `from` and `to` are the same node, or one of them does not exist.
    #[track_caller]
    pub fn link(&self, from: usize, to: usize) -> &Link {
        self.links.get(&(from, to)).expect("two different nodes of the mesh")
    }

    /// Returns all links with their two nodes.
    pub fn links(&self) -> impl Iterator<Item = (usize, usize, &Link)> + Clone {
        self.links.iter().map(|((from, to), link)| (*from, *to, link))
    }

    /// Sets the behaviour of each link.
    pub fn set(&self, faults: impl Fn(usize, usize) -> LinkFaults) {
        for (from, to, link) in self.links() {
            link.set(faults(from, to));
        }
    }

    /// Ends the faults of all links.
    pub fn heal(&self) {
        self.set(|_, _| LinkFaults::default());
    }

    /// Returns the counters summed over all links.
    pub fn counts(&self) -> LinkCounts {
        let mut sum = LinkCounts::default();
        for link in self.links.values() {
            sum += link.counts();
        }
        sum
    }
}
