//! Decides when the leader writes a member's new address to the log.
//!
//! The addresses in the log do not matter for safety, because a connection shows which server answers. But servers that
//! start later know no other addresses. So the leader replaces an address only after it has connected to the member at
//! the new one, and has found that the member no longer answers at the old one.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Configuration, DesiredMembership, NodeId, Time};

/// Minimum time between two configurations that record new addresses, so that a member whose address changes all the
/// time does not fill the log.
const RECORD_EVERY: Duration = Duration::from_secs(60);

/// A member that runs at another address than before.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MovedServer {
    /// The id of the member whose address has changed.
    pub id: NodeId,
    /// The member's new address. The member has reported this address itself, and answers at it.
    pub address: String,
    /// The member's former addresses, at which it no longer answers.
    pub left: Vec<String>,
}

/// The members that have a new address, and to which this server is connected.
#[derive(Debug, Clone, Hash, Default)]
pub(crate) struct MovedMembers {
    moved: BTreeMap<NodeId, MovedServer>,
    recorded_at: Option<Time>,
}

impl MovedMembers {
    pub(crate) fn insert(&mut self, server: MovedServer) {
        self.moved.insert(server.id, server);
    }

    pub(crate) fn remove(&mut self, id: NodeId) {
        self.moved.remove(&id);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.moved.is_empty()
    }

    /// Returns the current membership with the members' new addresses, if it is time to write any to the log. A change
    /// that waits for future voters goes on. `configuration` must be the latest one, and not joint.
    pub(crate) fn next_membership_to_record(
        &mut self,
        configuration: &Configuration,
        now: Time,
    ) -> Option<DesiredMembership> {
        let Configuration { learners, addresses, wish, .. } = configuration;
        let voters = configuration.next_voters();
        let learners = wish.as_ref().map_or(learners, |wish| &wish.learners);
        self.moved.retain(|id, server| addresses.get(id).is_some_and(|recorded| server.left.contains(recorded)));
        if self.moved.is_empty() || self.recorded_at.is_some_and(|at| now < at.after(RECORD_EVERY)) {
            return None;
        }
        self.recorded_at = Some(now);
        let same = DesiredMembership::of_voters(voters.iter().copied()).learners(learners.iter().copied());
        Some(self.moved.values().fold(same, |membership, server| membership.address(server.id, &server.address)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{configuration, id};

    fn moved_server(n: u64, to: &str, left: &[&str]) -> MovedServer {
        MovedServer {
            id: id(n),
            address: to.to_owned(),
            left: left.iter().map(|address| (*address).to_owned()).collect(),
        }
    }

    fn recorded_addresses(moves: &mut MovedMembers, configuration: &Configuration, seconds: u64) -> Vec<(u64, String)> {
        let membership = moves.next_membership_to_record(configuration, Time::from_millis(seconds * 1_000));
        assert!(membership.as_ref().is_none_or(|same| {
            configuration.leads_to(&DesiredMembership { addresses: BTreeMap::new(), ..same.clone() })
        }));
        membership.into_iter().flat_map(|same| same.addresses).map(|(id, address)| (id.get(), address)).collect()
    }

    #[test]
    fn new_address_is_recorded_only_if_old_one_fails() {
        let mut moves = MovedMembers::default();
        let members = configuration(1..=3);
        moves.insert(moved_server(2, "new", &["n2", "older"]));
        moves.insert(moved_server(3, "proxy", &["another"]));
        moves.insert(moved_server(4, "stranger", &["n4"]));
        assert_eq!(
            recorded_addresses(&mut moves, &members, 1),
            [(2, "new".to_owned())],
            "n3 still works, and 4 is no member"
        );
        let mut changed = members;
        changed.addresses.insert(id(2), "new".to_owned());
        assert_eq!(recorded_addresses(&mut moves, &changed, 100), []);
        assert!(moves.is_empty(), "nothing is left to do");
    }

    #[test]
    fn address_is_recorded_at_most_once_a_minute() {
        let mut moves = MovedMembers::default();
        let mut members = configuration(1..=3);
        let mut entries = 0;
        for second in 0..600 {
            let before = members.addresses[&id(2)].clone();
            let now = format!("place {second}");
            moves.insert(moved_server(2, &now, &[&before]));
            if recorded_addresses(&mut moves, &members, second) == [(2, now.clone())] {
                members.addresses.insert(id(2), now);
                entries += 1;
            }
        }
        assert_eq!(entries, 10);
    }

    #[test]
    fn member_unreachable_at_new_address_keeps_recorded_one() {
        let mut moves = MovedMembers::default();
        moves.insert(moved_server(2, "new", &["n2"]));
        moves.remove(id(2));
        assert_eq!(recorded_addresses(&mut moves, &configuration(1..=3), 1), []);
    }
}
