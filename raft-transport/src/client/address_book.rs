//! The addresses of nodes, which the clients of all groups share.
//!
//! Each host knows only the hosts with which it shares a group, and a removed host knows only those of its time. So a
//! list of members adds to the book, and never replaces it. An address that is probably out of use stays, but only one
//! of those is tried in each round, so that they do not delay a failover.

use std::collections::BTreeMap;

use raft_actor::NodeId;
use tokio::time::Instant;

use super::error::AttemptError;

/// Maximum number of addresses to remember.
const ADDRESSES_MAX: usize = 512;

/// The addresses from the user and from nodes, in the order in which they became known.
pub(super) struct AddressBook {
    entries: Vec<Entry>,
}

#[derive(Default)]
struct Entry {
    address: String,
    /// The node that has answered at this address, or is said to be there.
    node: Option<NodeId>,
    /// Whether the user gave the address. Then it is never forgotten.
    is_given: bool,
    /// Whether the last attempt to connect has succeeded.
    has_answered: bool,
    /// The failure of the last attempt to connect.
    failure: Option<(Instant, AttemptError)>,
    /// Whether the latest list of members, from whichever node, names the address.
    is_listed: bool,
    /// The node that has named the address last.
    named_by: Option<NodeId>,
    /// Whether that node has stopped naming it.
    is_withdrawn: bool,
}

/// How far the client of one group has come in trying the addresses.
#[derive(Debug, Clone, Default)]
pub(super) struct Round {
    next: usize,
    next_doubtful: usize,
}

impl Entry {
    /// Returns whether the address is probably out of use.
    fn is_doubtful(&self) -> bool {
        !self.is_listed && (self.is_withdrawn || self.failure.is_some())
    }
}

impl AddressBook {
    pub(super) fn new(given: Vec<String>) -> Self {
        let mut book = Self { entries: Vec::new() };
        for address in given.iter().take(ADDRESSES_MAX / 2) {
            book.entry(address).into_iter().for_each(|entry| entry.is_given = true);
        }
        book
    }

    /// Returns the next address in turn, or `None` if there is no address.
    pub(super) fn next(&self, round: &mut Round) -> Option<&str> {
        let find = |from: usize, is_doubtful: bool| {
            (from..self.entries.len()).find(|at| self.entries[*at].is_doubtful() == is_doubtful)
        };
        if find(round.next, false).is_none() {
            round.next = 0;
            if let Some(at) = find(round.next_doubtful, true).or_else(|| find(0, true)) {
                round.next_doubtful = at + 1;
                return Some(&self.entries[at].address);
            }
        }
        let at = find(round.next, false)?;
        round.next = at + 1;
        Some(&self.entries[at].address)
    }

    /// Returns the address of a node. Returns `None` if the address is unknown, or if connecting to it has failed at
    /// `since` or later.
    pub(super) fn address_of(&self, node: NodeId, since: Instant) -> Option<&str> {
        let failed_at = |entry: &Entry| entry.failure.as_ref().map(|(at, _)| *at);
        let known = self.entries.iter().filter(|entry| entry.node == Some(node));
        // The address that others name may not be reachable from here, so prefer one that has worked.
        let best = known.min_by_key(|entry| (!entry.has_answered, failed_at(entry), !entry.is_listed))?;
        failed_at(best).is_none_or(|at| at < since).then_some(&best.address)
    }

    /// Records the members that `node` has named on the connection to `address`.
    pub(super) fn record_members(&mut self, address: &str, node: NodeId, members: &BTreeMap<NodeId, String>) {
        for entry in &mut self.entries {
            entry.is_listed = false;
            entry.is_withdrawn |= entry.named_by == Some(node);
        }
        let others = members.iter().take(ADDRESSES_MAX).map(|(member, address)| (*member, address.as_str()));
        for (member, named) in others.chain([(node, address)]) {
            let Some(entry) = self.entry(named) else { continue };
            entry.node = Some(member);
            entry.named_by = Some(node);
            entry.is_listed = true;
            entry.is_withdrawn = false;
            if named == address {
                entry.has_answered = true;
                entry.failure = None;
            }
        }
    }

    /// Returns the entry of an address, and adds it if it is new. A full book forgets an address that is not listed,
    /// preferably one that has failed. Returns `None` if there is none.
    fn entry(&mut self, address: &str) -> Option<&mut Entry> {
        if let Some(at) = self.entries.iter().position(|entry| entry.address == address) {
            return self.entries.get_mut(at);
        }
        if self.entries.len() >= ADDRESSES_MAX {
            let spare = self.entries.iter().enumerate().filter(|(_, entry)| !entry.is_given && !entry.is_listed);
            let (at, _) = spare.min_by_key(|(_, entry)| (entry.failure.is_none(), !entry.is_withdrawn))?;
            self.entries.remove(at);
        }
        self.entries.push(Entry { address: address.to_owned(), ..Entry::default() });
        self.entries.last_mut()
    }

    pub(super) fn record_failure(&mut self, address: &str, at: Instant, error: AttemptError) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.address == address) {
            entry.has_answered = false;
            entry.failure = Some((at, error));
        }
    }

    /// Returns the result of the last attempt at each address.
    pub(super) fn failures(&self) -> Vec<(String, AttemptError)> {
        let failure = |entry: &Entry| Some((entry.address.clone(), entry.failure.as_ref()?.1.clone()));
        self.entries.iter().filter_map(failure).collect()
    }

    /// Returns whether every address has failed in a way that another attempt would only repeat.
    pub(super) fn all_failed_permanently(&self) -> bool {
        self.entries.iter().all(|entry| entry.failure.as_ref().is_some_and(|(_, error)| error.is_final()))
    }

    /// Returns whether `holds` is true of every node, except former members that have not answered at `since` or later.
    pub(super) fn holds_for_all_nodes(&self, since: Instant, holds: impl Fn(NodeId) -> bool) -> bool {
        let is_gone = |entry: &Entry| entry.is_withdrawn && entry.failure.as_ref().is_some_and(|(at, _)| *at >= since);
        self.entries.iter().all(|entry| entry.node.is_some_and(&holds) || is_gone(entry))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use raft_actor::transport::Refusal;

    use super::*;

    const SILENT: AttemptError = AttemptError::Unanswered(Duration::ZERO);

    /// Lets a node name these members. The address of each node is its id.
    fn tell(book: &mut AddressBook, node: u64, members: impl IntoIterator<Item = u64>) {
        let members = members.into_iter().map(|id| (NodeId::new(id), id.to_string())).collect();
        book.record_members(&node.to_string(), NodeId::new(node), &members);
    }

    fn turns(book: &AddressBook, count: usize) -> String {
        let mut round = Round::default();
        (0..count).filter_map(|_| book.next(&mut round)).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn addresses_are_tried_round_robin() {
        assert_eq!(turns(&AddressBook::new(vec!["a".to_owned(), "b".to_owned()]), 3), "a b a");
        assert_eq!(turns(&AddressBook::new(Vec::new()), 3), "");
    }

    #[test]
    fn list_of_one_host_does_not_erase_that_of_another() {
        let mut book = AddressBook::new(vec!["1".to_owned()]);
        tell(&mut book, 1, [2, 4, 5]);
        tell(&mut book, 2, [1]);
        assert_eq!(turns(&book, 5), "1 2 4 5 1");
    }

    #[test]
    fn each_round_has_one_address_of_a_former_member() {
        let mut book = AddressBook::new(vec!["1".to_owned()]);
        tell(&mut book, 1, [2, 3]);
        tell(&mut book, 1, [4, 5]);
        assert_eq!(turns(&book, 12), "1 4 5 2 1 4 5 3 1 4 5 2");
    }

    #[test]
    fn full_book_keeps_given_and_present_addresses() {
        let mut book = AddressBook::new(vec!["given".to_owned()]);
        (2..2_000).for_each(|member| tell(&mut book, 1, [member]));
        assert_eq!((book.entries.len(), turns(&book, 3).as_str()), (ADDRESSES_MAX, "given 1 1999"));
    }

    #[test]
    fn node_is_sought_where_it_has_answered_until_that_fails() {
        let mut book = AddressBook::new(Vec::new());
        let node = NodeId::new(2);
        let now = Instant::now();
        book.record_members("proxy", node, &BTreeMap::new());
        tell(&mut book, 1, [2]);
        assert_eq!(book.address_of(node, now), Some("proxy"));
        book.record_failure("proxy", now, SILENT);
        assert_eq!(book.address_of(node, now), Some("2"));
        book.record_failure("2", now, SILENT);
        assert_eq!(book.address_of(node, now), None);
    }

    #[test]
    fn only_a_former_member_that_has_just_failed_need_not_be_asked() {
        let mut book = AddressBook::new(Vec::new());
        let now = Instant::now();
        let is_first = |node| node == NodeId::new(1);
        tell(&mut book, 1, [2]);
        book.record_failure("2", now, SILENT);
        assert!(!book.holds_for_all_nodes(now, is_first));
        tell(&mut book, 1, []);
        assert!(book.holds_for_all_nodes(now, is_first));
        assert!(!book.holds_for_all_nodes(now + Duration::from_secs(1), is_first), "it may be back");
    }

    #[test]
    fn client_gives_up_only_when_all_addresses_refuse() {
        let mut book = AddressBook::new(vec!["a".to_owned(), "b".to_owned()]);
        let refused = || AttemptError::Refused(Refusal::Cluster { ours: "other".to_owned() });
        book.record_failure("a", Instant::now(), refused());
        assert!(!book.all_failed_permanently());
        book.record_failure("b", Instant::now(), SILENT);
        assert!(!book.all_failed_permanently());
        book.record_failure("b", Instant::now(), refused());
        assert!(book.all_failed_permanently());
    }
}
