//! Tells the transport the addresses of the other members, from the latest configuration of the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use litemap::LiteMap;
use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, NodeId, Raft, Time};

use crate::node::context::PartContext;
use crate::node::parts::Part;
use crate::node::{MemberSetup, MembersChanged};
use crate::transport::Outbound;

/// Differs whenever the members may have changed. It is cheap enough to be compared after every step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::node) struct ConfigurationMark {
    latest: LogPosition,
    is_committed: bool,
    is_log_damaged: bool,
}

impl ConfigurationMark {
    pub(in crate::node) fn of(raft: &Raft) -> Self {
        let latest = raft.log().configured_at();
        Self { latest, is_committed: raft.commit() >= latest.index, is_log_damaged: raft.is_damaged() }
    }
}

/// The addresses of the other members.
///
/// Members may move while this host is down, and the operator's list may be as outdated as the log. So the transport
/// gets both addresses of a member. It first tries the address that it gets last, so that has to be the more promising
/// one. At the start, this is the operator's address. Later, it is the address in a configuration that moves the
/// member.
pub(crate) struct PeerAddresses {
    /// The addresses given at the start, of members that have not moved since.
    operator: BTreeMap<NodeId, String>,
    /// The members other than this node, with their addresses in the log.
    members: BTreeMap<NodeId, String>,
    /// Removed members, and when to close the connections to them. Not at once, because the last messages to them are
    /// still in flight.
    leaving: LiteMap<NodeId, Time>,
    /// The index of the last committed configuration that was handled, in this run of the node or an earlier one.
    committed: LogIndex,
}

impl PeerAddresses {
    /// `operator`: the addresses given at the start. `committed`: the last committed configuration that this host
    /// handled in an earlier run.
    fn new(operator: BTreeMap<NodeId, String>, committed: LogIndex) -> Self {
        Self { operator, members: BTreeMap::new(), leaving: LiteMap::new(), committed }
    }

    /// Handles a new configuration, and returns what has changed.
    pub(in crate::node) fn follow(
        &mut self,
        group: GroupId,
        raft: &Raft,
        now: Time,
        outbound: &dyn Outbound,
    ) -> MembersChanged {
        let log = raft.log();
        let commit = raft.commit();
        // A configuration that is not committed may be overwritten, so the members of the one before it remain members.
        let members = log.members_from(commit);
        let mut left = self.take_removed_members(raft);
        left.extend(self.members.keys().filter(|peer| !members.contains(peer)));
        for peer in &left {
            if self.members.remove(peer).is_some() {
                self.operator.remove(peer);
                self.leaving.insert(*peer, now.after(disconnect_delay(raft)));
            }
        }
        self.update_addresses(raft.id(), log.configuration(), outbound);
        MembersChanged::new(group, log, self.committed, members, left, raft.is_damaged())
    }

    /// Returns the members that were removed by configurations committed since the last call. They may have been added
    /// again: this node may learn of both at once.
    fn take_removed_members(&mut self, raft: &Raft) -> BTreeSet<NodeId> {
        let log = raft.log();
        let mut left = BTreeSet::new();
        let before = log.configurations(LogIndex::ZERO, self.committed).last();
        let mut members = before.map(|(_, configuration)| configuration.members()).unwrap_or_default();
        for (index, configuration) in log.configurations(self.committed.next(), raft.commit()) {
            let remaining = configuration.members();
            left.extend(members.difference(&remaining));
            members = remaining;
            self.committed = index;
        }
        left
    }

    fn update_addresses(&mut self, own: NodeId, latest: &Configuration, outbound: &dyn Outbound) {
        for (peer, address) in latest.addresses.iter().filter(|(peer, _)| **peer != own) {
            let before = self.members.insert(*peer, address.clone());
            if before.as_ref() == Some(address) {
                continue;
            }
            if self.leaving.remove(peer).is_some() {
                // The member was added again. The transport must forget what it knows from before the removal.
                outbound.forget(*peer);
            }
            if before.is_some() {
                // The member has moved to another address.
                self.operator.remove(peer);
            }
            outbound.set_address(*peer, address);
            if let Some(operator) = self.operator.get(peer).filter(|operator| *operator != address) {
                outbound.set_address(*peer, operator);
            }
        }
    }

    /// Closes the connections to members that were removed long enough ago.
    fn disconnect_removed(&mut self, now: Time, outbound: &dyn Outbound) {
        self.leaving.iter().filter(|(_, at)| **at <= now).for_each(|(peer, _)| outbound.forget(*peer));
        self.leaving.retain(|_, at| *at > now);
    }

    fn next_disconnect(&self) -> Time {
        self.leaving.values().copied().min().unwrap_or(Time::NEVER)
    }

    pub(in crate::node) fn run(&mut self, cx: &PartContext<'_>, outbound: &dyn Outbound) {
        self.disconnect_removed(cx.now, outbound);
    }
}

impl Part for PeerAddresses {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self::new(setup.addresses.clone(), setup.configured)
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.next_disconnect()
    }
}

/// Returns how long the connection to a removed member stays open. This is enough for messages in flight, and this host
/// does not try for ever to reach one that was switched off.
fn disconnect_delay(raft: &Raft) -> Duration {
    raft.settings().election_timeout_min() * 2
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use raft_actor_core::{HardState, Log, Settings, StartState, Term};

    use super::*;
    use crate::envelope::Envelope;

    const GROUP: GroupId = GroupId::new(1);

    /// A transport that records its calls.
    #[derive(Default)]
    struct RecordingTransport(RefCell<Vec<String>>);

    impl Outbound for RecordingTransport {
        fn send(&self, _: Envelope) -> bool {
            false
        }

        fn set_address(&self, peer: NodeId, address: &str) {
            self.0.borrow_mut().push(format!("{peer} at {address}"));
        }

        fn forget(&self, peer: NodeId) {
            self.0.borrow_mut().push(format!("forget {peer}"));
        }
    }

    impl RecordingTransport {
        fn take(&self) -> Vec<String> {
            self.0.take()
        }
    }

    fn of(members: &[(u64, &str)]) -> Configuration {
        Configuration::of_voters(members.iter().map(|(id, address)| (NodeId::from(*id), *address)))
    }

    /// Returns node 1, whose log holds these configurations and is committed through `commit`.
    fn node(configurations: &[Configuration], commit: u64) -> Raft {
        let mut log = Log::new(LogPosition::ZERO, Configuration::default());
        for (index, configuration) in (1..).zip(configurations) {
            log.push_metadata(LogPosition::new(Term::new(1), LogIndex::new(index)), 50, Some(configuration));
        }
        Raft::new(StartState {
            id: NodeId::from(1),
            settings: Settings::default(),
            hard_state: HardState { term: Term::new(1), vote: None, damage: None },
            log,
            snapshot: None,
            applied: LogIndex::new(commit),
            suffrage: true,
            directory: None,
            seed: 1,
            now: Time::ZERO,
        })
    }

    #[test]
    fn transport_gets_all_addresses_best_last() {
        let transport = RecordingTransport::default();
        let mut peers = PeerAddresses::new([(NodeId::from(2), "flag".to_owned())].into(), LogIndex::ZERO);
        let first = of(&[(1, "a"), (2, "log"), (3, "c")]);
        peers.follow(GROUP, &node(std::slice::from_ref(&first), 1), Time::ZERO, &transport);
        assert_eq!(transport.take(), ["2 at log", "2 at flag", "3 at c"]);
        let joined = of(&[(1, "a"), (2, "log"), (3, "c"), (4, "d")]);
        peers.follow(GROUP, &node(&[first.clone(), joined.clone()], 1), Time::ZERO, &transport);
        assert_eq!(transport.take(), ["4 at d"], "nothing is said twice, and the flag holds");
        let moved = of(&[(1, "a"), (2, "new"), (3, "c"), (4, "d")]);
        peers.follow(GROUP, &node(&[first, joined, moved], 1), Time::ZERO, &transport);
        assert_eq!(transport.take(), ["2 at new"]);
    }

    fn removed_members(changed: MembersChanged) -> Vec<u64> {
        changed.left.into_iter().map(NodeId::get).collect()
    }

    #[test]
    fn removed_member_is_forgotten_soon_after_commit() {
        let transport = RecordingTransport::default();
        let mut peers = PeerAddresses::new(BTreeMap::new(), LogIndex::ZERO);
        let configurations = [of(&[(1, "a"), (2, "b"), (3, "c")]), of(&[(1, "a"), (2, "b")])];
        peers.follow(GROUP, &node(&configurations[..1], 1), Time::ZERO, &transport);
        assert_eq!(
            removed_members(peers.follow(GROUP, &node(&configurations, 1), Time::ZERO, &transport)),
            [0_u64; 0],
            "it may be rolled back"
        );
        let changed = peers.follow(GROUP, &node(&configurations, 2), Time::ZERO, &transport);
        assert_eq!((changed.committed, changed.members.len()), (LogIndex::new(2), 2));
        assert_eq!(removed_members(changed), [3]);
        assert_eq!(transport.take(), ["2 at b", "3 at c"]);
        let at = peers.next_disconnect();
        assert!(at > Time::ZERO && at < Time::NEVER);
        peers.disconnect_removed(at, &transport);
        assert_eq!(transport.take(), ["forget 3"]);
        assert_eq!(peers.next_disconnect(), Time::NEVER);
    }

    /// A member that was removed and added again is met again, even if the node learns of both at once.
    #[test]
    fn readded_member_is_met_again() {
        let with = of(&[(1, "a"), (3, "c")]);
        let configurations = [with.clone(), of(&[(1, "a")]), with];
        for steps in [vec![1, 2, 3], vec![1, 3]] {
            let transport = RecordingTransport::default();
            let mut peers = PeerAddresses::new(BTreeMap::new(), LogIndex::ZERO);
            for count in steps {
                let changed =
                    peers.follow(GROUP, &node(&configurations[..count], count as u64), Time::ZERO, &transport);
                assert_eq!(changed.is_gone(NodeId::new(3)), count == 2);
            }
            assert_eq!(transport.take(), ["3 at c", "forget 3", "3 at c"]);
            assert_eq!(peers.next_disconnect(), Time::NEVER);
        }
    }

    /// After a restart the node commits its log from the beginning again. Removals in it were handled long ago.
    #[test]
    fn no_removal_is_handled_twice() {
        let transport = RecordingTransport::default();
        let with = of(&[(1, "a"), (3, "c")]);
        let configurations = [with.clone(), of(&[(1, "a")]), with];
        let mut peers = PeerAddresses::new(BTreeMap::new(), LogIndex::new(3));
        peers.follow(GROUP, &node(&configurations, 0), Time::ZERO, &transport);
        assert_eq!(removed_members(peers.follow(GROUP, &node(&configurations, 3), Time::ZERO, &transport)), [0_u64; 0]);
        assert_eq!(transport.take(), ["3 at c"]);
    }
}
