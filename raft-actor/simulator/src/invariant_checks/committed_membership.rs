//! Tells the simulated operator who the members are, from the logs that the checks have seen.

use raft_actor::consensus::{Configuration, GroupId, NodeId};

use super::ClusterChecks;

impl ClusterChecks {
    /// Returns the last committed configuration of a group.
    pub(crate) fn configuration(&self, group: GroupId) -> Configuration {
        self.lock_state().group_checks(group).checker.configurations().next().cloned().unwrap_or_default()
    }

    /// Returns the smallest number of voters that a group has or may soon have.
    pub(crate) fn voters_min(&self, group: GroupId) -> usize {
        let state = &mut *self.lock_state();
        let sets = state.group_checks(group).checker.configurations().flat_map(Configuration::voter_sets);
        sets.map(std::collections::BTreeSet::len).min().unwrap_or(0)
    }

    /// Returns whether a server is a voter of a group, or is being made one.
    pub(crate) fn may_be_voter(&self, group: GroupId, node: NodeId) -> bool {
        let is_wanted = |of: &Configuration| of.wish.as_ref().is_some_and(|wish| wish.voters.contains(&node));
        self.lock_state().group_checks(group).checker.configurations().any(|of| of.is_voter(node) || is_wanted(of))
    }

    /// Records that a server with a new disk creates its groups again, instead of joining them.
    pub(crate) fn on_groups_recreated(&self, node: NodeId) {
        self.lock_state().cases.iter_mut().for_each(|case| case.checker.record_group_recreation(node));
    }
}
