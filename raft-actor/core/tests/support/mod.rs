//! A test cluster of Raft cores in one thread. The test plays the disk, the state machine, the network and the clock.
//! After every step a checker examines the whole cluster, using only what can be observed from outside.
// Each test binary uses only a part of this module. `pub` means that tests may use an item.
#![allow(dead_code, unreachable_pub, unused_imports)]

pub mod checker;
pub mod cluster;
pub mod disk;
mod local_changes;
pub mod member;
pub mod network;
pub mod setup;
pub mod single_node;
pub mod snapshots;
pub mod state_machine;

pub use cluster::Cluster;
pub use network::Packet;
pub use setup::ClusterSetup;
pub use single_node::SingleNode;

use bytes::Bytes;
use raft_actor_core::{Configuration, DesiredMembership, Entry, LogIndex, LogPosition, NodeId, Payload, Term};

pub fn node(n: u64) -> NodeId {
    NodeId::from(n)
}

pub fn term(n: u64) -> Term {
    Term::new(n)
}

pub fn index(n: u64) -> LogIndex {
    LogIndex::new(n)
}

/// Returns the position with this index and term, in the order in which traces print it: `index@term`.
pub fn at(index: u64, term: u64) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

/// Returns a command entry. The command contains its position, so that mixed-up entries are noticed.
pub fn entry(index: u64, term: u64) -> Entry {
    let command = Bytes::from(format!("{index}@{term}"));
    Entry { position: at(index, term), payload: Payload::Command(command) }
}

/// Returns command entries with these terms, starting at index 1.
pub fn log_of_terms(terms: &[u64]) -> Vec<Entry> {
    (1..).zip(terms).map(|(index, term)| entry(index, *term)).collect()
}

/// Returns a configuration whose voters are the servers 1 to `count`.
pub fn voters(count: u64) -> Configuration {
    Configuration::of_voters((1..=count).map(|n| (node(n), format!("n{n}"))))
}

/// Returns a membership with these voters and learners. Each server's name is its address.
pub fn membership(voters: &[u64], learners: &[u64]) -> DesiredMembership {
    let address = |n: &u64| (node(*n), format!("n{n}"));
    DesiredMembership {
        voters: voters.iter().copied().map(node).collect(),
        learners: learners.iter().copied().map(node).collect(),
        addresses: voters.iter().chain(learners).map(address).collect(),
        ..DesiredMembership::default()
    }
}
