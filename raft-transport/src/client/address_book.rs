//! The addresses of nodes.

use std::collections::BTreeMap;

use litemap::LiteMap;
use raft_actor::NodeId;
use tokio::time::Instant;

use super::error::AttemptError;
use crate::tcp::handshake::ClientWelcome;

/// Maximum number of addresses to remember. No cluster has that many members.
const ADDRESSES_MAX: usize = 256;

/// The addresses from the user and from nodes, and the result of the last attempt at each.
#[derive(Clone)]
pub(super) struct AddressBook {
    /// The addresses, which are tried in turn.
    addresses: Vec<String>,
    /// Number of addresses that the user gave. The addresses after them are replaced when a node sends the current
    /// members.
    given: usize,
    next: usize,
    nodes: BTreeMap<NodeId, String>,
    failures: LiteMap<String, (Instant, AttemptError)>,
}

impl AddressBook {
    pub(super) fn new(mut given: Vec<String>) -> Self {
        given.truncate(ADDRESSES_MAX);
        Self { given: given.len(), addresses: given, next: 0, nodes: BTreeMap::new(), failures: LiteMap::new() }
    }

    /// Returns the next address in turn, or `None` if there is no address.
    pub(super) fn next(&mut self) -> Option<String> {
        let count = self.addresses.len();
        let address = self.addresses.get(self.next.checked_rem(count)?)?;
        self.next = (self.next + 1) % count;
        Some(address.clone())
    }

    /// Returns the address of a node. Returns `None` if the address is unknown, or if connecting to it has failed at
    /// `since` or later.
    pub(super) fn address_of(&self, node: NodeId, since: Instant) -> Option<&String> {
        let address = self.nodes.get(&node)?;
        let failed = self.failures.get(address).is_some_and(|(at, _)| *at >= since);
        (!failed).then_some(address)
    }

    /// Records the addresses that the node at `address` has sent when it accepted the client.
    pub(super) fn record_members(&mut self, address: &str, welcome: &ClientWelcome) {
        self.failures.remove(address);
        self.addresses.truncate(self.given);
        self.nodes.clone_from(&welcome.members);
        // The address that the node reports for itself may not be reachable from here. `address` has just worked, so
        // store that one.
        self.nodes.insert(welcome.hello.node, address.to_owned());
        for told in self.nodes.values() {
            if self.addresses.len() < ADDRESSES_MAX && !self.addresses.contains(told) {
                self.addresses.push(told.clone());
            }
        }
        self.failures.retain(|failed, _| self.addresses.contains(failed));
    }

    pub(super) fn record_failure(&mut self, address: &str, at: Instant, error: AttemptError) {
        self.failures.insert(address.to_owned(), (at, error));
    }

    /// Returns the result of the last attempt at each address.
    pub(super) fn failures(&self) -> Vec<(String, AttemptError)> {
        self.failures.iter().map(|(address, (_, error))| (address.clone(), error.clone())).collect()
    }

    /// Returns whether every address has failed in a way that another attempt would only repeat.
    pub(super) fn all_failed_permanently(&self) -> bool {
        let is_final = |address| self.failures.get(address).is_some_and(|(_, error)| error.is_final());
        self.addresses.iter().all(is_final)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use raft_actor::transport::Refusal;

    use super::*;

    #[test]
    fn addresses_are_tried_round_robin() {
        let mut book = AddressBook::new(vec!["a".to_owned(), "b".to_owned()]);
        let turns: Vec<_> = (0..3).filter_map(|_| book.next()).collect();
        assert_eq!(turns, ["a", "b", "a"]);
        assert_eq!(AddressBook::new(Vec::new()).next(), None);
    }

    #[test]
    fn client_gives_up_only_when_all_addresses_refuse() {
        let mut book = AddressBook::new(vec!["a".to_owned(), "b".to_owned()]);
        let refused = || AttemptError::Refused(Refusal::Cluster { ours: "other".to_owned() });
        book.record_failure("a", Instant::now(), refused());
        assert!(!book.all_failed_permanently());
        book.record_failure("b", Instant::now(), AttemptError::Unanswered(Duration::ZERO));
        assert!(!book.all_failed_permanently());
        book.record_failure("b", Instant::now(), refused());
        assert!(book.all_failed_permanently());
    }
}
